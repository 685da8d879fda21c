//! Finds the queues that are too large to move by themselves. Only messages count, because keys,
//! batches and schedules are copied before the queue pauses, and need no work during the pause.

use std::sync::Arc;

use tanda_model::VhostId;
use tanda_model::ids::QueueIndex;

use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;

/// The most messages of a queue whose move only improves the balance.
pub(crate) const BALANCE_MESSAGES_MAX: u64 = 1_000;
/// The most content of a queue that moves, for each message that it may have.
const BYTES_PER_MESSAGE: u64 = 2 << 10;

/// Whether a queue and its dead-letter queue are too large for a move with this limit.
pub(crate) fn exceeds(store: &QueueStore, index: QueueIndex, messages_max: u64) -> bool {
    let both = || (store.lookup().with_dead_letters(index)).map(|it| store.queue(it));
    both().map(|it| it.messages()).sum::<u64>() > messages_max
        || both().map(|it| it.bytes()).sum::<u64>() > messages_max.saturating_mul(BYTES_PER_MESSAGE)
}

/// The virtual host and name of a queue that the balancer leaves where it is.
pub(super) fn report(store: &QueueStore, queue: &Queue) -> Option<(VhostId, Arc<str>)> {
    let identity = queue.identity();
    let may_move = !queue.is_dead_letter() && !queue.is_transient();
    let index = store.index_of(identity.id).filter(|_| may_move)?;
    exceeds(store, index, BALANCE_MESSAGES_MAX)
        .then(|| (identity.vhost, Arc::clone(&identity.name)))
}
