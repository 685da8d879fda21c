//! Durations in fixed buckets.

use core::ops::AddAssign;

use serde::{Deserialize, Serialize};

/// The inclusive upper bound of each bucket. One more bucket holds all longer durations.
pub const BOUNDS_MS: [u64; 18] = [
    5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 120_000, 300_000,
    900_000, 3_600_000, 21_600_000,
];

/// Counts durations by [`BOUNDS_MS`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// It ends with the last bucket in use, because most queues have only short times.
    counts: Box<[u64]>,
    /// The sum of the durations.
    pub total_ms: u64,
}

impl Histogram {
    /// Adds a duration, and returns the bytes by which the histogram has grown.
    #[inline]
    pub fn add(&mut self, ms: u64) -> usize {
        let bucket = BOUNDS_MS.iter().take_while(|it| ms > **it).count();
        self.total_ms = self.total_ms.saturating_add(ms);
        match self.counts.get_mut(bucket) {
            Some(count) => *count += 1,
            None => return self.add_bucket(bucket),
        }
        0
    }

    #[cold]
    fn add_bucket(&mut self, bucket: usize) -> usize {
        let added = bucket + 1 - self.counts.len();
        let counts = self.buckets().map(|it| it.1).take(bucket);
        self.counts = counts.chain([1]).collect();
        added * size_of::<u64>()
    }

    /// The number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().copied().fold(0, u64::saturating_add)
    }

    /// Every bucket's bound and count. The last bound is `u64::MAX`.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        let counts = self.counts.iter().copied().chain(core::iter::repeat(0));
        BOUNDS_MS.into_iter().chain([u64::MAX]).zip(counts)
    }

    /// The bound of the bucket that holds a percentile; `None` without durations. Beyond the last
    /// bound, it is twice that bound.
    #[must_use]
    pub fn percentile_ms(&self, percent: u64) -> Option<u64> {
        let rank = self.count().saturating_mul(percent).div_ceil(100).max(1);
        let mut seen = 0_u64;
        let (bound, _) = self.buckets().find(|(_, count)| {
            seen = seen.saturating_add(*count);
            seen >= rank
        })?;
        Some(bound.min(2 * BOUNDS_MS.last()?))
    }

    /// The durations that were added after `earlier` was copied.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let pairs = self.counts.iter().zip(earlier.buckets());
        Self {
            counts: pairs.map(|(now, it)| now.saturating_sub(it.1)).collect(),
            total_ms: self.total_ms.saturating_sub(earlier.total_ms),
        }
    }

    /// The memory outside of the struct.
    #[must_use]
    pub const fn heap_bytes(&self) -> usize {
        self.counts.len() * size_of::<u64>()
    }
}

impl AddAssign<&Self> for Histogram {
    fn add_assign(&mut self, other: &Self) {
        let len = self.counts.len().max(other.counts.len());
        let pairs = self.buckets().zip(other.buckets()).take(len);
        self.counts = pairs.map(|(a, b)| a.1.saturating_add(b.1)).collect();
        self.total_ms = self.total_ms.saturating_add(other.total_ms);
    }
}
