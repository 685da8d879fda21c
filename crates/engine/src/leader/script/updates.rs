//! Updates that wait while their queue's leases are logged, or for an earlier update.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::{ReplyTo, VhostId};

/// The updates that may wait for one queue.
const WAITING_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct WaitingUpdates {
    /// A queue has an entry while an update is in progress. The key is its name, because an update
    /// applies to the queue that has the name when it ends.
    later: BTreeMap<(VhostId, String), VecDeque<(ReplyTo, ChangeSettings)>>,
    /// Updates to committed durability that wait until the existing leases are logged.
    pub(crate) committing: Vec<(ReplyTo, ChangeSettings)>,
}

/// What [`WaitingUpdates::admit`] did with an update.
pub(crate) enum Admission {
    Ready(ChangeSettings),
    Waiting,
    TooMany,
}

impl WaitingUpdates {
    pub(crate) fn admit(&mut self, to: ReplyTo, update: ChangeSettings) -> Admission {
        match self.later.get_mut(&key_of(&update)) {
            None => Admission::Ready(update),
            Some(waiting) if waiting.len() == WAITING_MAX => Admission::TooMany,
            Some(waiting) => {
                waiting.push_back((to, update));
                Admission::Waiting
            }
        }
    }

    pub(crate) fn begin_check(&mut self, update: &ChangeSettings) {
        self.later.entry(key_of(update)).or_default();
    }

    /// Returns the updates that have waited for this one, in order, unless it is still committing.
    pub(crate) fn end_check(
        &mut self,
        update: &ChangeSettings,
    ) -> VecDeque<(ReplyTo, ChangeSettings)> {
        let key = key_of(update);
        if self.committing.iter().any(|it| key_of(&it.1) == key) {
            return VecDeque::new();
        }
        self.later.remove(&key).unwrap_or_default()
    }

    pub(super) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.later
            .values()
            .flatten()
            .chain(&self.committing)
            .map(|(to, _)| *to)
    }
}

fn key_of(update: &ChangeSettings) -> (VhostId, String) {
    (update.vhost, update.name.clone())
}
