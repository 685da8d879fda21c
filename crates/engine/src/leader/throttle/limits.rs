//! The memory limits of buckets and wait lists.

use tanda_model::EngineConfig;

use super::wanted::{Scratch, Wanted};
use crate::leader::queue::Queue;
use crate::throttle::registry::Throttles;

/// The limit of wait lists and of their unpaged messages, as a multiple of `throttled_hot`.
const KEPT_PER_HOT: u64 = 4;
/// That limit leaves room for the messages of a few turns, since pages are written afterwards.
const KEPT_MIN: u64 = 4096;

/// A throttle is small if it has fewer than 1/`SMALL_SHARE` of the bucket limit.
const SMALL_SHARE: usize = 1024;

#[derive(derive_more::Constructor)]
pub(super) struct ThrottleLimits<'a> {
    config: &'a EngineConfig,
    throttles: &'a Throttles,
    vhosts: usize,
}

impl ThrottleLimits<'_> {
    /// Whether the bucket count or memory limit prevents this charge.
    pub(super) fn lacks_memory(&self, scratch: &Scratch) -> bool {
        let limits = &self.config.limits;
        let buckets = &self.throttles.buckets;
        let fresh = scratch.wanted.iter().any(|it| it.bucket.is_none());
        let is_over = |times: usize| {
            buckets.memory_bytes() / times >= limits.throttle_bytes_max
                || fresh && buckets.len() / times >= limits.throttle_buckets_max
        };
        // Small throttles get twice the limit, so that one large throttle cannot stop them all.
        let is_large = |it: &Wanted| {
            let few = limits.throttle_buckets_max / SMALL_SHARE;
            let throttle = self.throttles.at(it.throttle);
            throttle.is_some_and(|it| it.buckets as usize >= few)
        };
        // A virtual host can always use an equal part, whatever the others hold.
        let is_in_reserve = |it: &Wanted| {
            let vhost = self.throttles.at(it.throttle).and_then(|it| it.vhost);
            let (count, bytes) = buckets.usage_of(vhost);
            self.vhosts > 1
                && count < limits.throttle_buckets_max / self.vhosts
                && bytes < limits.throttle_bytes_max / self.vhosts
        };
        let must_wait = |it| (is_large(it) || is_over(2)) && !is_in_reserve(it);
        is_over(1) && scratch.wanted.iter().any(must_wait)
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
