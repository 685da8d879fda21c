//! Remembers the jobs that were delivered although their entries count no delivery.

use std::collections::BTreeSet;

use tanda_model::MessageId;

use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// Beyond this number, the oldest job is forgotten, and its next delivery counts another wait.
const JOBS_MAX: usize = 4096;

/// The jobs that were released, until their next delivery. A postponed job needs no place here,
/// because its delay says that a consumer has had it.
#[derive(Debug, Default)]
pub(crate) struct ReturnedJobs(BTreeSet<MessageId>);

impl ReturnedJobs {
    #[cold]
    pub(crate) fn add(queue: &mut Queue, slot: Slot) {
        let entry = queue.state.entries.at(slot);
        if let Some(activity) = queue
            .activity
            .as_mut()
            .filter(|_| !entry.has_used_attempt())
        {
            let jobs = &mut activity.returned.get_or_insert_default().0;
            jobs.insert(entry.id);
            if jobs.len() > JOBS_MAX {
                jobs.pop_first();
            }
        }
    }

    /// Forgets a job, and returns whether it was remembered.
    #[inline]
    pub(super) fn remove(queue: &mut Queue, slot: Slot) -> bool {
        let this = queue.activity.as_mut().and_then(|it| it.returned.as_mut());
        this.is_some_and(|it| it.0.remove(&queue.state.entries.at(slot).id))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.0.len() * 2 * size_of::<MessageId>()
    }
}
