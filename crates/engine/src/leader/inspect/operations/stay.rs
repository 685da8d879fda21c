//! Why a redrive leaves a message in its queue.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{Load, Skip};

use super::taker::NotTaken;
use crate::leader::queue::dead_letters::failed_in::FailedIn;
use crate::leader::store::QueueStore;

/// Why a message has not moved.
pub(super) enum Stay {
    Filtered,
    Skipped(Skip, Option<String>),
    /// The message is visited again, in this slice or the next.
    Again,
    /// The step continues when a background read has completed.
    Fetching,
    /// The message is visited again when other groups have answered for those before it.
    AfterRelay,
    /// The next step visits the message again.
    EndOfStep,
}

impl From<NotTaken> for Stay {
    fn from(why: NotTaken) -> Self {
        match why {
            NotTaken::Loaded | NotTaken::Walking => Self::Again,
            NotTaken::Fetching => Self::Fetching,
            NotTaken::PageLimit => Self::EndOfStep,
            NotTaken::InUse => Self::Skipped(Skip::InUse, None),
            NotTaken::Unreadable => Self::Skipped(Skip::Unreadable, None),
        }
    }
}

/// Whether a dead letter that has moved may be outside its job batch. That is unknown for a batch
/// of another group.
pub(super) fn check_job_batch(
    store: &QueueStore,
    failed_in: Option<FailedIn>,
) -> Result<bool, Stay> {
    let Some(it) = failed_in else {
        return Ok(false);
    };
    let index = store.lookup().served(it.queue);
    match index.and_then(|index| store.queue(index).job_batches().get(it.job_batch)) {
        Some(it) if it.state.is_cancelled() => Err(Stay::Skipped(Skip::CancelledBatch, None)),
        batch => Ok(batch.is_none_or(|it| it.state.has_ended())),
    }
}

/// Why the queue `to` cannot take `added` from the queue `from`.
pub(super) fn refusal(
    store: &QueueStore,
    from: QueueIndex,
    to: QueueIndex,
    added: Load,
) -> Option<Skip> {
    let (queues, queue) = (store.queues(), store.queue(to));
    if to == from || queue.is_dead_letter() {
        return Some(Skip::Refused);
    }
    // A queue and its dead-letter queue are one user of memory.
    let may_move = queues.dedup_owner(from) == to || store.pressure().allows_move(queues, to);
    (!queue.limits().has_room_for(added) || !may_move).then_some(Skip::Full)
}
