//! The limits on the number and the memory of buckets.

use tanda_model::EngineConfig;

use super::registry::Throttles;

/// A throttle is small if it has fewer than 1/`SMALL_SHARE` of the bucket limit.
const SMALL_SHARE: usize = 1024;

#[derive(Clone, Copy)]
pub(crate) struct BucketBudget {
    buckets_max: usize,
    bytes_max: usize,
    vhosts: usize,
}

impl BucketBudget {
    pub(crate) const fn new(config: &EngineConfig, vhosts: usize) -> Self {
        Self {
            buckets_max: config.limits.throttle_buckets_max,
            bytes_max: config.limits.throttle_bytes_max,
            vhosts,
        }
    }

    /// Whether the limits prevent a charge of one of a throttle's buckets.
    pub(crate) fn refuses(self, throttles: &Throttles, throttle: u32, is_new: bool) -> bool {
        let buckets = &throttles.buckets;
        let is_over = |times: usize| {
            buckets.memory_bytes() / times >= self.bytes_max
                || is_new && buckets.len() / times >= self.buckets_max
        };
        let Some(it) = throttles.at(throttle).filter(|_| is_over(1)) else {
            return false;
        };
        // The others get twice the limit, so that one large throttle cannot stop them all.
        let adds_to_large = is_new && it.buckets as usize >= self.buckets_max / SMALL_SHARE;
        // A virtual host can always use an equal part, whatever the others hold.
        let (count, bytes) = buckets.usage_of(it.vhost);
        let is_in_reserve = self.vhosts > 1
            && count < self.buckets_max / self.vhosts
            && bytes < self.bytes_max / self.vhosts;
        (adds_to_large || is_over(2)) && !is_in_reserve
    }
}
