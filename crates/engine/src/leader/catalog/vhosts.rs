//! Opens, lists and creates virtual hosts.

use tanda_model::{TopologyCode, TopologyError, VhostId, VhostInfo};
use tanda_routing::TopologyRecord;
use tanda_routing::exchange::NAME_BYTES_MAX;

use super::Decision;
use crate::leader::store::QueueStore;

pub(crate) struct VhostAdmin<'a>(pub(crate) &'a QueueStore);

impl VhostAdmin<'_> {
    pub(crate) fn open(&self, name: &str) -> Result<VhostId, TopologyError> {
        let found = self.0.topology().find_vhost(name);
        found.ok_or_else(|| not_found(name))
    }

    pub(crate) fn list(&self) -> Vec<VhostInfo> {
        let all = self.0.topology().vhosts().iter();
        let mut all: Vec<_> = all
            .map(|(id, name)| VhostInfo {
                id: *id,
                name: name.to_string(),
            })
            .collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    pub(crate) fn create(&self, name: &str) -> Result<Decision, TopologyError> {
        if self.0.topology().find_vhost(name).is_some() {
            return Ok(Decision::unchanged(()));
        }
        let refused = |code, text| Err(TopologyError::new(code, text));
        let len = name.len();
        if len == 0 || len > NAME_BYTES_MAX {
            let text = format!("a vhost name has 1 to {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        if self.0.space().is_full {
            return refused(TopologyCode::Storage, self.0.space().shortage.to_owned());
        }
        let max = self.0.config().limits.vhosts_max;
        if self.0.topology().vhosts().len() >= max as usize {
            let text = format!(
                "cannot create vhost '{name}': vhost limit of {max} \
                 (limits.vhosts_max) is reached"
            );
            return refused(TopologyCode::ResourceError, text);
        }
        let record = TopologyRecord::VhostCreated(self.0.topology().next_vhost(), name.into());
        Ok(Decision::new([record], ()))
    }
}

fn not_found(name: &str) -> TopologyError {
    let text = format!("vhost {name} not found");
    TopologyError::new(TopologyCode::NotAllowed, text)
}
