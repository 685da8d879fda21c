//! The memory limits of buckets and wait lists.

use tanda_model::EngineConfig;

use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;
use crate::throttle::registry::Throttles;

/// The limit of wait lists and of their unpaged messages, as a multiple of `throttled_hot`.
const KEPT_PER_HOT: u64 = 4;
/// That limit leaves room for the messages of a few turns, since pages are written afterwards.
const KEPT_MIN: u64 = 4096;

/// A throttle is small if it has fewer than 1/`SMALL_SHARE` of the bucket limit.
const SMALL_SHARE: usize = 1024;

pub(crate) struct ThrottleLimits<'a> {
    config: &'a EngineConfig,
    throttles: &'a Throttles,
    vhosts: usize,
}

impl<'a> ThrottleLimits<'a> {
    pub(crate) fn new(store: &'a QueueStore, throttles: &'a Throttles) -> Self {
        Self {
            config: store.config(),
            throttles,
            vhosts: store.topology().vhosts().len(),
        }
    }

    /// Whether the limits on the number and memory of buckets prevent a charge of one bucket.
    pub(crate) fn lacks_memory(&self, throttle: u32, is_new: bool) -> bool {
        let limits = &self.config.limits;
        let buckets = &self.throttles.buckets;
        let is_over = |times: usize| {
            self.throttles.bucket_bytes() / times >= limits.throttle_bytes_max
                || is_new && buckets.len() / times >= limits.throttle_buckets_max
        };
        let Some(it) = self.throttles.at(throttle).filter(|_| is_over(1)) else {
            return false;
        };
        // The others get twice the limit, so that one large throttle cannot stop them all.
        let adds_to_large =
            is_new && it.buckets as usize >= limits.throttle_buckets_max / SMALL_SHARE;
        // A virtual host can always use an equal part, whatever the others hold.
        let (count, bytes) = buckets.usage_of(it.vhost);
        let is_in_reserve = self.vhosts > 1
            && count < limits.throttle_buckets_max / self.vhosts
            && bytes < limits.throttle_bytes_max / self.vhosts;
        (adds_to_large || is_over(2)) && !is_in_reserve
    }

    /// Whether there are too many wait lists, or their pages cannot be written.
    pub(super) fn wait_lists_are_full(&self, queue: &Queue) -> bool {
        let lists = &queue.throttled.lists;
        let unwritten =
            lists.surplus().saturating_sub(self.config.pageable_hot) * u64::from(queue.is_hot);
        lists.kept() + unwritten
            >= (KEPT_PER_HOT * u64::from(self.config.throttled_hot)).max(KEPT_MIN)
    }
}
