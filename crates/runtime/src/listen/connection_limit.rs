//! Connection limits, and rate-limited counting of rejected connections.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

/// A limit on concurrent connections.
#[derive(Debug)]
pub struct ConnectionLimit {
    now: AtomicUsize,
    max: usize,
}

/// One connection's permit. Released when dropped.
#[derive(Debug)]
pub struct Permit(Arc<ConnectionLimit>);

impl ConnectionLimit {
    /// Admits `max` connections at a time.
    pub fn new(max: usize) -> Arc<Self> {
        let now = AtomicUsize::new(0);
        Arc::new(Self { now, max })
    }

    /// `None` if the limit is reached.
    pub fn try_acquire(self: &Arc<Self>) -> Option<Permit> {
        let increment = |now: usize| (now < self.max).then_some(now + 1);
        let acquired = self
            .now
            .try_update(Ordering::Relaxed, Ordering::Relaxed, increment);
        acquired.ok().map(|_before| Permit(Arc::clone(self)))
    }

    /// The number of open connections.
    pub fn now(&self) -> usize {
        self.now.load(Ordering::Relaxed)
    }

    /// The limit.
    pub const fn max(&self) -> usize {
        self.max
    }
}

impl Permit {
    pub(super) fn limit(&self) -> &ConnectionLimit {
        &self.0
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.now.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counts rejected connections, and reports them at most once a second so that they cannot flood
/// the log.
#[derive(Debug, Default)]
pub struct RejectionCounter {
    reported_at: Option<Instant>,
    unreported: u64,
}

impl RejectionCounter {
    /// Counts a rejection. If a report is due, returns the number since the last one.
    pub fn note(&mut self, now: Instant) -> Option<u64> {
        self.unreported += 1;
        let recent = |at: Instant| now.duration_since(at) < Duration::from_secs(1);
        if self.reported_at.is_some_and(recent) {
            return None;
        }
        self.reported_at = Some(now);
        Some(std::mem::take(&mut self.unreported))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_are_reported_once_a_second() {
        let mut refusals = RejectionCounter::default();
        let start = Instant::now();
        assert_eq!(refusals.note(start), Some(1));
        for ms in 0..1000 {
            assert_eq!(refusals.note(start + Duration::from_millis(ms)), None);
        }
        assert_eq!(refusals.note(start + Duration::from_secs(1)), Some(1001));
    }

    #[test]
    fn dropped_permits_can_be_acquired_again() {
        let limit = ConnectionLimit::new(2);
        let first = limit.try_acquire().unwrap();
        let second = limit.try_acquire().unwrap();
        assert!(limit.try_acquire().is_none());
        drop(first);
        let third = limit.try_acquire().unwrap();
        assert_eq!(limit.now(), 2);
        drop((second, third));
        assert_eq!(limit.now(), 0);
    }
}
