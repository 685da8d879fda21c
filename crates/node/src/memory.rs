//! Memory thresholds and the interval at which memory is measured.

use tanda_model::Millis;

/// Minimum measuring interval. What a fast publisher adds in this time must fit between the short
/// and full thresholds.
const INTERVAL_MS: u64 = 5;
/// Measuring interval of an idle node that is short of memory.
const IDLE_INTERVAL_MS: u64 = 100;
/// After the limit is reached, publishes resume below this percentage of it.
const LOW_PERCENT: u64 = 95;
/// Memory is short from this percentage of the limit until it falls below `EASED_PERCENT`, so that
/// publishers are blocked before any must be rejected.
const SHORT_PERCENT: u64 = 90;
const EASED_PERCENT: u64 = 85;
/// The most that the caches and all other shared memory take from the virtual hosts' shares.
const CACHES_PERCENT_MAX: u64 = 50;
const BUFFERS_PERCENT_MAX: u64 = 25;

/// Tracks memory use against the limit.
#[derive(Debug)]
pub(crate) struct MemoryWatch {
    /// 0 = no limit.
    pub(crate) limit_bytes: u64,
    /// The limit is reached and publishes are rejected.
    pub(crate) is_full: bool,
    /// The limit is near.
    pub(crate) is_short: bool,
    /// Memory used by the script host.
    pub(crate) script_bytes: u64,
    /// See [`crate::Node::reserve_memory`].
    pub(crate) reserved_bytes: u64,
    /// The memory of the other groups on this node.
    pub(crate) other_bytes: u64,
    /// When memory was last measured.
    at: Option<Millis>,
}

impl MemoryWatch {
    pub(crate) const fn new(limit_bytes: u64) -> Self {
        Self {
            limit_bytes,
            is_full: false,
            is_short: false,
            script_bytes: 0,
            reserved_bytes: 0,
            other_bytes: 0,
            at: None,
        }
    }

    /// Whether memory should be measured now.
    pub(crate) fn is_due(&self, now: Millis) -> bool {
        let due = self.at.map(|at| at.after_ms(INTERVAL_MS));
        self.limit_bytes > 0 && due.is_none_or(|due| now >= due)
    }

    /// Records a measurement.
    pub(crate) const fn note(&mut self, now: Millis, used_bytes: u64) {
        self.at = Some(now);
        let used_bytes = used_bytes + self.other_bytes;
        let short_percent = if self.is_short {
            EASED_PERCENT
        } else {
            SHORT_PERCENT
        };
        self.is_short = used_bytes > self.share(short_percent);
        self.is_full = if self.is_full {
            used_bytes > self.share(LOW_PERCENT)
        } else {
            used_bytes > self.limit_bytes
        };
    }

    /// The memory that virtual hosts cannot have. The caches count as full, so that a restart does
    /// not change the answer. Buffers count only up to a point, so that no virtual host is
    /// restricted for memory that is not its own.
    pub(crate) fn shared_bytes(&self, cache_bytes_max: u64, buffer_bytes: u64) -> u64 {
        cache_bytes_max.min(self.share(CACHES_PERCENT_MAX))
            + buffer_bytes.min(self.share(BUFFERS_PERCENT_MAX))
            + self.reserved_bytes
            + self.other_bytes
    }

    const fn share(&self, percent: u64) -> u64 {
        self.limit_bytes / 100 * percent
    }

    /// When an idle node that is short of memory measures it again.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.next_idle_measurement()
            .filter(|_| self.is_short || self.is_full)
    }

    pub(crate) fn next_idle_measurement(&self) -> Option<Millis> {
        self.at.map(|at| at.after_ms(IDLE_INTERVAL_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_precedes_full_and_both_clear_with_hysteresis() {
        let mut watch = MemoryWatch::new(1000);
        assert!(watch.is_due(Millis(5)));
        let used = [900, 901, 1000, 1001, 951, 950, 851, 850, 900];
        let states = used.map(|bytes| {
            watch.note(Millis(5), bytes);
            (watch.is_short, watch.is_full, watch.next_deadline())
        });
        let again = Some(Millis(105));
        let expected = [
            (false, false, None),
            (true, false, again),
            (true, false, again),
            (true, true, again),
            (true, true, again),
            (true, false, again),
            (true, false, again),
            (false, false, None),
            (false, false, None),
        ];
        assert_eq!(states, expected);
        assert!(!watch.is_due(Millis(9)) && watch.is_due(Millis(10)));
        assert!(!MemoryWatch::new(0).is_due(Millis(1)), "no limit");
    }
}
