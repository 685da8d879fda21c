//! Chooses which thread syncs the log (ADR-0008).
//!
//! A round trip to the sync thread costs two context switches. It pays off when the shard has other
//! work to do meanwhile, or when the disk is slow.

use std::{collections::VecDeque, time::Duration};

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use tanda_model::{ConnRequest, QueueRequest, Request, SubRequest};

/// Maximum size of an inline flush for a single request.
const SINGLE_BYTES_MAX: usize = 64 << 10;
/// Maximum size of an inline flush for several requests.
const SHARED_BYTES_MAX: usize = 16 << 10;
/// A disk is quick if its flushes average less than this, which is about how long other requests
/// may wait for an inline flush.
const QUICK: Duration = Duration::from_micros(500);
/// The latest flush has a weight of 1/N in the average.
const SMOOTHING: u32 = 16;

/// What the shard did since it last took requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Round {
    /// It handled one request or [completion](is_completion), and no other is waiting.
    Single,
    /// It handled requests for this long.
    Took(Duration),
    /// It has more work to do immediately.
    Unfinished,
    /// No output waits for the flush, so it could only delay the next request.
    Answered,
}

/// Whether the requests settle one delivery and replace its credit, on one connection. The
/// settlement alone could already make other connections wait for a flush.
pub(super) fn is_completion(requests: &VecDeque<Request>) -> bool {
    let count = |is_kind: fn(&Request) -> bool| requests.iter().filter(|it| is_kind(it)).count();
    let conn = requests.front().and_then(Request::conn);
    // The session adds its report of the written delivery to the next requests.
    requests.len() <= 3
        && requests.len() == 2 + count(|it| matches!(it, Request::Conn(_, ConnRequest::Drained(_))))
        && count(|it| matches!(it, Request::Sub(_, SubRequest::Grant(_)))) == 1
        && count(settles_one) == 1
        && requests.iter().all(|it| it.conn() == conn)
}

fn settles_one(request: &Request) -> bool {
    matches!(request, Request::Queue(_, QueueRequest::Settle(batch)) if batch.items.len() == 1)
}

/// The moving average of flush times.
#[derive(Debug)]
pub(super) struct FlushPace {
    average: Duration,
    /// Every flush time, in seconds.
    pub(super) histogram: Histogram,
}

/// An empty histogram of flush times. Its clones share their counts.
pub(super) fn histogram() -> Histogram {
    Histogram::new(exponential_buckets(0.000_125, 2.0, 17))
}

impl FlushPace {
    /// Assumes a slow disk until measurements show otherwise.
    pub(super) fn new() -> Self {
        Self {
            average: 4 * QUICK,
            histogram: histogram(),
        }
    }

    /// Records a flush time.
    pub(super) fn note(&mut self, took: Duration) {
        self.histogram.observe(took.as_secs_f64());
        self.average = (self.average * (SMOOTHING - 1) + took) / SMOOTHING;
    }

    /// Whether flushing `bytes` is quick enough for other requests to wait.
    pub(super) fn is_quick_for(&self, bytes: usize) -> bool {
        bytes <= SHARED_BYTES_MAX && self.average < QUICK
    }

    /// Whether the shard thread should flush `bytes` itself.
    pub(super) fn flushes_inline(&self, round: Round, bytes: usize) -> bool {
        match round {
            Round::Single => bytes <= SINGLE_BYTES_MAX,
            Round::Took(work) => self.is_quick_for(bytes) && work < self.average,
            Round::Unfinished | Round::Answered => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Round = Round::Took(Duration::from_micros(20));

    fn of_flushes_of(micros: u64) -> FlushPace {
        let mut pace = FlushPace::new();
        (0..100).for_each(|_| pace.note(Duration::from_micros(micros)));
        pace
    }

    #[test]
    fn others_never_wait_for_a_disk_that_is_slow_or_unknown() {
        for pace in [FlushPace::new(), of_flushes_of(600)] {
            assert!(!pace.flushes_inline(SHORT, 4096));
            assert!(pace.flushes_inline(Round::Single, 4096));
        }
    }

    #[test]
    fn a_quick_disk_is_waited_for_when_there_is_little_to_do_and_to_write() {
        let pace = of_flushes_of(100);
        assert!(pace.flushes_inline(SHORT, SHARED_BYTES_MAX));
        assert!(!pace.flushes_inline(SHORT, SHARED_BYTES_MAX + 1));
        assert!(!pace.flushes_inline(Round::Took(Duration::from_micros(200)), 4096));
        assert!(!pace.flushes_inline(Round::Unfinished, 4096));
        assert!(!pace.flushes_inline(Round::Answered, 4096));
        assert!(!pace.flushes_inline(Round::Single, SINGLE_BYTES_MAX + 1));
    }

    #[test]
    fn one_slow_flush_stops_inline_flushing() {
        let mut pace = of_flushes_of(100);
        pace.note(Duration::from_millis(10));
        assert!(!pace.flushes_inline(SHORT, 4096));
    }
}
