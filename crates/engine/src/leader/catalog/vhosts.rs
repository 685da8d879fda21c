//! Opens, lists and creates virtual hosts.

use tanda_model::{Limits, TopologyCode, TopologyError, VhostId, VhostInfo};
use tanda_routing::exchange::NAME_BYTES_MAX;
use tanda_routing::{Topology, TopologyRecord};

use super::Decision;
use crate::leader::context::Space;

pub(crate) struct VhostAdmin<'a> {
    pub(super) topology: &'a Topology,
    pub(super) limits: &'a Limits,
    pub(super) space: Space,
}

impl VhostAdmin<'_> {
    pub(crate) fn open(&self, name: &str) -> Result<VhostId, TopologyError> {
        let found = self.topology.find_vhost(name);
        found.ok_or_else(|| not_found(name))
    }

    pub(crate) fn list(&self) -> Vec<VhostInfo> {
        let all = self.topology.vhosts().iter();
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
        if self.topology.find_vhost(name).is_some() {
            return Ok(Decision::unchanged(()));
        }
        let refused = |code, text| Err(TopologyError::new(code, text));
        let len = name.len();
        if len == 0 || len > NAME_BYTES_MAX {
            let text = format!("a vhost name has 1 to {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        if self.space.is_full {
            return refused(TopologyCode::Storage, self.space.shortage.to_owned());
        }
        let max = self.limits.vhosts_max;
        if self.topology.vhosts().len() >= max as usize {
            let text = format!(
                "cannot create vhost '{name}': vhost limit of {max} \
                 (limits.vhosts_max) is reached"
            );
            return refused(TopologyCode::ResourceError, text);
        }
        let record = TopologyRecord::VhostCreated(self.topology.next_vhost(), name.into());
        Ok(Decision::new([record], ()))
    }
}

fn not_found(name: &str) -> TopologyError {
    let text = format!("vhost {name} not found");
    TopologyError::new(TopologyCode::NotAllowed, text)
}
