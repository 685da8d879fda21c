//! Which thread syncs the log (ADR-0008).
//!
//! The way to the sync thread and back is two changes of thread. They are worth it when the shard
//! has something to do meanwhile, or the disk takes long.

use std::time::Duration;

/// Most bytes of a lonely request that the shard's thread writes itself.
const LONELY_BYTES_MAX: usize = 64 << 10;
/// Most bytes of several requests.
const SHARED_BYTES_MAX: usize = 16 << 10;
/// A disk is quick while its flushes take less: about so long others may have to wait for one.
const QUICK: Duration = Duration::from_micros(500);
/// The newest flush is one part in so many of the average.
const SMOOTHING: u32 = 16;

/// What the shard did since it last took requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Round {
    /// One request, and no other waits.
    Lonely,
    /// Any number of them, in this time.
    Took(Duration),
    /// It has more to do at once.
    Unfinished,
}

/// How long flushes take lately.
#[derive(Debug)]
pub(super) struct Pace {
    average: Duration,
}

impl Pace {
    /// A disk is slow until it has shown otherwise.
    pub(super) fn new() -> Self {
        Self { average: 4 * QUICK }
    }

    /// A flush took so long.
    pub(super) fn note(&mut self, took: Duration) {
        self.average = (self.average * (SMOOTHING - 1) + took) / SMOOTHING;
    }

    /// Whether so many bytes are on disk in a time that everybody can wait for.
    pub(super) fn is_quick_for(&self, bytes: usize) -> bool {
        bytes <= SHARED_BYTES_MAX && self.average < QUICK
    }

    /// Whether the shard's thread writes so many bytes itself.
    pub(super) fn flushes_here(&self, round: Round, bytes: usize) -> bool {
        match round {
            Round::Lonely => bytes <= LONELY_BYTES_MAX,
            Round::Took(work) => self.is_quick_for(bytes) && work < self.average,
            Round::Unfinished => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Round = Round::Took(Duration::from_micros(20));

    fn of_flushes_of(micros: u64) -> Pace {
        let mut pace = Pace::new();
        (0..100).for_each(|_| pace.note(Duration::from_micros(micros)));
        pace
    }

    #[test]
    fn others_never_wait_for_a_disk_that_is_slow_or_unknown() {
        for pace in [Pace::new(), of_flushes_of(600)] {
            assert!(!pace.flushes_here(SHORT, 4096));
            assert!(pace.flushes_here(Round::Lonely, 4096));
        }
    }

    #[test]
    fn a_quick_disk_is_waited_for_when_there_is_little_to_do_and_to_write() {
        let pace = of_flushes_of(100);
        assert!(pace.flushes_here(SHORT, SHARED_BYTES_MAX));
        assert!(!pace.flushes_here(SHORT, SHARED_BYTES_MAX + 1));
        assert!(!pace.flushes_here(Round::Took(Duration::from_micros(200)), 4096));
        assert!(!pace.flushes_here(Round::Unfinished, 4096));
        assert!(!pace.flushes_here(Round::Lonely, LONELY_BYTES_MAX + 1));
    }

    #[test]
    fn one_long_flush_ends_that() {
        let mut pace = of_flushes_of(100);
        pace.note(Duration::from_millis(10));
        assert!(!pace.flushes_here(SHORT, 4096));
    }
}
