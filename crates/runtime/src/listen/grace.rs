//! How long a connection may be idle in a listener that makes new connections wait.

use std::time::Duration;

use tokio::time::Instant;

/// A client that opens many connections at once may need this long to send their requests.
const GRACE: Duration = Duration::from_secs(2);
/// A backlog of 4,096 idle connections passes through 256 permits in under 2 s.
const GRACE_MIN: Duration = Duration::from_millis(100);

/// Shortens the grace period while idle connections keep new ones waiting.
///
/// It is a leaky bucket, whose level rises during such a wait and falls at all other times. A burst
/// of requests does not fill it, however long the broker takes to serve them.
#[derive(Debug)]
pub(super) struct Grace {
    empty_at: Instant,
}

impl Grace {
    pub(super) const fn new(now: Instant) -> Self {
        Self { empty_at: now }
    }

    /// Notes that idle connections have kept a new one waiting from `start` until `now`.
    pub(super) fn on_delay(&mut self, start: Instant, now: Instant) {
        let level = self.empty_at.duration_since(start) + now.duration_since(start);
        self.empty_at = now + level.min(2 * GRACE);
    }

    /// The idle time after which a connection may be evicted.
    pub(super) fn period(&self, now: Instant) -> Duration {
        if self.empty_at.duration_since(now) > GRACE {
            GRACE_MIN
        } else {
            GRACE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_is_short_only_during_lasting_delays() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let mut grace = Grace::new(start);
        for second in (0..10).step_by(2) {
            grace.on_delay(at(second), at(second + 1));
            assert_eq!(grace.period(at(second + 1)), GRACE);
        }
        grace.on_delay(at(10), at(12));
        assert_eq!(grace.period(at(12)), GRACE);
        grace.on_delay(at(12), at(60));
        assert_eq!(grace.period(at(61)), GRACE_MIN);
        assert_eq!(grace.period(at(62)), GRACE);
    }
}
