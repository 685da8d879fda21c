//! Decides whether a get or pop that has found no message may answer that the queue is empty.

use tanda_model::ids::QueueIndex;

use crate::leader::paging::reads::ReadWait;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::throttle::groups::tokens::Tokens;
use crate::throttle::registry::Throttles;

/// A message asks for the tokens of its buckets one after another. The limit is needed because
/// other queues can keep the throttles busy.
const BUCKET_WAITS_MAX: u32 = 8;

pub(super) struct EmptyCheck {
    index: QueueIndex,
    in_wait_lists: u64,
    ready: u64,
}

impl EmptyCheck {
    /// Call before the request looks for a message.
    pub(super) fn begin(store: &QueueStore, index: QueueIndex) -> Self {
        Self {
            index,
            in_wait_lists: store.queue(index).throttled.in_wait_lists(),
            ready: store.queue(index).ready(),
        }
    }

    /// Whether the request must wait. If so, the queue's waiting gets will be retried.
    pub(super) fn must_wait(
        &self,
        store: &mut QueueStore,
        throttles: &Throttles,
        bucket_waits: &mut u32,
    ) -> bool {
        let index = self.index;
        if store.read_wait(index) != ReadWait::None {
            return true;
        }
        let QueueParts { queue, agenda, .. } = store.queue_parts(index);
        let gets = &mut agenda.gets;
        let throttled = &queue.throttled;
        // The request may have spent its budget on messages that it could not take.
        let has_skipped =
            throttled.in_wait_lists() > self.in_wait_lists || queue.ready() < self.ready;
        let has_unchecked = has_skipped && queue.ready() > 0;
        if has_unchecked
            || throttled.has_work()
            || throttled.is_any() && throttles.draining.contains(&index)
            || queue.groups.wants_page()
        {
            gets.await_pass(index);
            return true;
        }
        if throttled.is_fetching() {
            return true;
        }
        if *bucket_waits >= BUCKET_WAITS_MAX {
            return false;
        }
        let is_asking = throttles.tokens.as_deref().is_some_and(Tokens::is_asking);
        if is_asking && queue.counts().throttled > 0 {
            // The tokens would go back to the grantor before a polling client asks again.
            gets.await_tokens(index);
        } else if throttled.in_wait_lists() > 0 && throttles.buckets.has_open() {
            gets.await_pass(index);
        } else {
            return false;
        }
        *bucket_waits += 1;
        true
    }
}
