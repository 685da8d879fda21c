//! Decides whether this node's disk is much slower than those of the other nodes.
//!
//! A leader confirms nothing before its own sync, whereas a majority can commit without one
//! follower. A node with a slow disk therefore follows.

use std::collections::VecDeque;

use tanda_model::Millis;

/// A sync is slow if it takes this many times as long as the other nodes' syncs, and at least
/// `SLOW_MS_MIN`. It must take less than half as long to count as fast again.
const SLOW_FACTOR: u32 = 4;
const SLOW_MS_MIN: u32 = 100;
/// The time to write a batch at this rate does not count, because a leader's batches may be larger
/// than its followers'.
const WRITE_BYTES_PER_MS: usize = 16 << 10;
/// The median of this many samples is the typical sync time.
const SAMPLES: usize = 5;
/// The verdict changes after this many samples against it, while the median agrees with them.
const CONFIRMATIONS: u32 = 3;
/// Those samples must span this time.
const CONFIRM_MS: u64 = 5_000;
/// A slow disk that has been idle for this long gets a write, so that it can recover.
const PROBE_MS: u64 = 2_000;

/// One flush of any of the node's logs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SyncSample {
    pub(crate) took_ms: u32,
    pub(crate) bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct SlowDiskDetector {
    samples: VecDeque<SyncSample>,
    sampled_at: Millis,
    /// The sync time that a majority of the nodes achieves without this one, if it is known.
    pub(crate) majority_ms: Option<u32>,
    is_slow: bool,
    /// The time of the first sample against the verdict, and the number of such samples.
    doubt: Option<(Millis, u32)>,
}

impl SyncSample {
    fn latency_ms(self) -> u32 {
        let write_ms = u32::try_from(self.bytes / WRITE_BYTES_PER_MS).unwrap_or(u32::MAX);
        self.took_ms.saturating_sub(write_ms)
    }
}

impl SlowDiskDetector {
    pub(crate) fn on_sample(&mut self, now: Millis, sample: SyncSample) {
        if self.samples.len() == SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
        self.sampled_at = now;
        let typical_ms = self.median(SyncSample::latency_ms);
        if !typical_ms.is_some_and(|ms| self.contradicts(ms)) {
            self.doubt = None;
        } else if self.contradicts(sample.latency_ms()) {
            self.confirm_doubt(now);
        }
    }

    fn contradicts(&self, latency_ms: u32) -> bool {
        let slow_ms = |ms: u32| SLOW_MS_MIN.max(ms.saturating_mul(SLOW_FACTOR));
        let limit_ms = self.majority_ms.map(slow_ms);
        if self.is_slow {
            latency_ms < limit_ms.unwrap_or(SLOW_MS_MIN) / 2
        } else {
            limit_ms.is_some_and(|it| latency_ms >= it)
        }
    }

    fn confirm_doubt(&mut self, now: Millis) {
        let (since, count) = self.doubt.unwrap_or((now, 0));
        self.doubt = Some((since, count.saturating_add(1)));
        if count >= CONFIRMATIONS && since.until(now) >= CONFIRM_MS {
            (self.is_slow, self.doubt) = (!self.is_slow, None);
        }
    }

    pub(crate) const fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// The typical duration of the latest syncs.
    pub(crate) fn sync_ms(&self) -> Option<u32> {
        self.median(|it| it.took_ms)
    }

    /// Whether the caller should write something to get a sample.
    pub(crate) fn take_probe(&mut self, now: Millis) -> bool {
        let is_due = self.is_slow && self.sampled_at.after_ms(PROBE_MS) <= now;
        if is_due {
            self.sampled_at = now;
        }
        is_due
    }

    fn median(&self, value: fn(SyncSample) -> u32) -> Option<u32> {
        let mut values: Vec<_> = self.samples.iter().copied().map(value).collect();
        values.sort_unstable();
        values.get(values.len() / 2).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Disk(SlowDiskDetector, Millis);

    impl Disk {
        fn beside(majority_ms: Option<u32>) -> Self {
            let detector = SlowDiskDetector {
                majority_ms,
                ..SlowDiskDetector::default()
            };
            Self(detector, Millis(0))
        }

        /// Repeats the sync times until the verdict changes. Returns the seconds that this took.
        fn run(&mut self, times_ms: &[u32], bytes: usize) -> Option<u64> {
            let (began, was_slow) = (self.1, self.0.is_slow());
            for &took_ms in times_ms.iter().cycle().take(20_000) {
                self.1 = self.1.after_ms(took_ms.max(100).into());
                self.0.on_sample(self.1, SyncSample { took_ms, bytes });
                if self.0.is_slow() != was_slow {
                    return Some(began.until(self.1) / 1_000);
                }
            }
            None
        }
    }

    #[test]
    fn a_disk_is_slow_only_if_most_syncs_take_long_and_much_longer_than_elsewhere() {
        for (majority_ms, times_ms, bytes, seconds) in [
            (Some(1), &[2_000][..], 100, Some(12)),
            (Some(1), &[300], 100, Some(6)),
            (Some(1), &[300, 300, 300, 1], 100, Some(5)),
            (Some(1), &[2_000], 16 << 20, Some(12)),
            (Some(1), &[99], 100, None),
            (Some(1), &[1_000], 16 << 20, None),
            (Some(1), &[4_000, 1, 1], 100, None),
            (Some(1), &[4_000, 4_000, 4_000, 1, 1, 1], 100, None),
            (Some(600), &[2_000], 100, None),
            (None, &[2_000], 100, None),
        ] {
            let mut disk = Disk::beside(majority_ms);
            assert_eq!(disk.run(&[1], 100), None);
            assert_eq!(disk.run(times_ms, bytes), seconds, "{times_ms:?}");
        }
    }

    #[test]
    fn a_disk_recovers_only_well_below_the_limit() {
        let mut disk = Disk::beside(Some(1));
        disk.run(&[300], 100).unwrap();
        assert_eq!(disk.run(&[60], 100), None);
        assert_eq!(disk.run(&[1], 100), Some(5));
    }
}
