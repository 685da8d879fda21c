//! The pauses of tenants in whole virtual hosts. They reach the queues as policies do.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::{Millis, VhostId};

use crate::record::control::Pause;
use crate::state::parameters::Parameters;

/// The pauses of one virtual host by fairness key. Its queues share them.
pub(crate) type SharedPauses = Arc<BTreeMap<Box<str>, Pause>>;

/// An index of the parameters that hold the pauses.
#[derive(Debug, Default)]
pub(crate) struct VhostPauses(BTreeMap<VhostId, SharedPauses>);

impl VhostPauses {
    pub(crate) fn of(&self, vhost: VhostId) -> Option<&SharedPauses> {
        self.0.get(&vhost)
    }

    /// Unchanged pauses keep their address, by which the queues recognize them.
    pub(crate) fn reload(&mut self, vhost: VhostId, parameters: &Parameters) {
        let mut all = BTreeMap::new();
        all.extend((parameters.pauses_of(vhost)).map(|(key, pause)| (key.into(), pause)));
        if all.is_empty() {
            self.remove(vhost);
        } else if self.of(vhost).is_none_or(|it| **it != all) {
            self.0.insert(vhost, Arc::new(all));
        }
    }

    pub(super) fn remove(&mut self, vhost: VhostId) {
        self.0.remove(&vhost);
    }

    /// The pauses that end by themselves, with their ends.
    pub(crate) fn timed(&self) -> impl Iterator<Item = (VhostId, &str, Millis)> {
        let all = self
            .0
            .iter()
            .flat_map(|(vhost, pauses)| pauses.iter().map(|(key, it)| (*vhost, &**key, it.until)));
        all.filter(|(.., until)| *until != Millis::NEVER)
    }
}
