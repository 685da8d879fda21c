//! Updates that wait while the scripts of an earlier update of their queue are checked.

use std::collections::{BTreeMap, VecDeque};

use crate::manage::settings::ChangeSettings;
use crate::{ReplyTo, VhostId};

/// The updates that may wait for one queue.
const WAITING_MAX: usize = 256;

/// A queue has an entry while a check runs. The key is its name, because an update applies to the
/// queue that has the name when the check ends.
#[derive(Debug, Default)]
pub(crate) struct WaitingUpdates(BTreeMap<(VhostId, String), VecDeque<(ReplyTo, ChangeSettings)>>);

/// What [`WaitingUpdates::admit`] did with an update.
pub(crate) enum Admission {
    Ready(ChangeSettings),
    Waiting,
    TooMany,
}

impl WaitingUpdates {
    pub(crate) fn admit(&mut self, to: ReplyTo, update: ChangeSettings) -> Admission {
        match self.0.get_mut(&key_of(&update)) {
            None => Admission::Ready(update),
            Some(waiting) if waiting.len() == WAITING_MAX => Admission::TooMany,
            Some(waiting) => {
                waiting.push_back((to, update));
                Admission::Waiting
            }
        }
    }

    pub(crate) fn begin_check(&mut self, update: &ChangeSettings) {
        self.0.insert(key_of(update), VecDeque::new());
    }

    /// Returns the updates that have waited for this one, in order.
    pub(crate) fn end_check(
        &mut self,
        update: &ChangeSettings,
    ) -> VecDeque<(ReplyTo, ChangeSettings)> {
        self.0.remove(&key_of(update)).unwrap_or_default()
    }

    pub(super) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.values().flatten().map(|(to, _)| *to)
    }
}

fn key_of(update: &ChangeSettings) -> (VhostId, String) {
    (update.vhost, update.name.clone())
}
