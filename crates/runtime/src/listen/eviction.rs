//! Evicts idle connections at the connection limit.
//!
//! A connection is idle before its handshake is complete and between HTTP requests, when it costs
//! its peer nothing to keep open. At the limit, the connection that has been idle longest is
//! evicted.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use parking_lot::Mutex;

use crate::listen::connection_limit::Permit;

/// The connection is active.
const BUSY: u64 = 0;
/// The connection was evicted.
const EVICTED: u64 = u64::MAX;

/// A logical clock that orders connections by when they became idle. It never yields `BUSY`, and
/// cannot reach `EVICTED` in practice.
#[derive(Debug, Default)]
pub(super) struct IdleClock(Arc<AtomicU64>);

impl IdleClock {
    /// Creates the slot of a new connection, which starts idle.
    pub(super) fn slot(&self, permit: Permit) -> Arc<ConnectionSlot> {
        let ticks = Arc::clone(&self.0);
        Arc::new(ConnectionSlot {
            since: AtomicU64::new(next(&ticks)),
            ticks,
            permit: Mutex::new(Some(permit)),
        })
    }
}

fn next(ticks: &AtomicU64) -> u64 {
    ticks.fetch_add(1, Ordering::Relaxed) + 1
}

/// A connection's permit and idle state.
#[derive(Debug)]
pub struct ConnectionSlot {
    ticks: Arc<AtomicU64>,
    /// `BUSY`, `EVICTED`, or the tick at which the connection became idle.
    since: AtomicU64,
    /// Released when the connection closes, or passed to the connection that evicts it.
    permit: Mutex<Option<Permit>>,
}

/// Protects the connection from eviction while it exists.
#[derive(Debug)]
pub struct Busy(Arc<ConnectionSlot>);

impl ConnectionSlot {
    /// Marks the connection as active. `None` if it has already been evicted.
    pub fn begin(self: &Arc<Self>) -> Option<Busy> {
        let busy = |since: u64| (since != EVICTED).then_some(BUSY);
        self.since
            .try_update(Ordering::Relaxed, Ordering::Relaxed, busy)
            .ok()
            .map(|_before| Busy(Arc::clone(self)))
    }

    /// Takes the connection's permit, because it is being evicted or has one from another limit.
    pub fn take_permit(&self) -> Option<Permit> {
        let mut permit = self.permit.lock();
        permit.take()
    }

    fn has_permit(&self) -> bool {
        let permit = self.permit.lock();
        permit.is_some()
    }

    /// `None` if the connection is not idle or has no permit to take over.
    pub(super) fn idle_since(&self) -> Option<u64> {
        if !self.has_permit() {
            return None;
        }
        let since = self.since.load(Ordering::Relaxed);
        (since != BUSY && since != EVICTED).then_some(since)
    }

    /// Returns false if the connection has been active since `since` was read.
    pub(super) fn evict(&self, since: u64) -> bool {
        self.since
            .compare_exchange(since, EVICTED, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok()
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let ConnectionSlot { ticks, since, .. } = &*self.0;
        since.store(next(ticks), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listen::connection_limit::ConnectionLimit;

    fn slot(idle_clock: &IdleClock) -> Arc<ConnectionSlot> {
        idle_clock.slot(ConnectionLimit::new(1).try_acquire().unwrap())
    }

    #[test]
    fn a_busy_connection_is_not_evicted_and_its_idle_time_restarts() {
        let idle_clock = IdleClock::default();
        let first = slot(&idle_clock);
        let second = slot(&idle_clock);
        assert!(first.idle_since() < second.idle_since());
        let asked = first.idle_since().unwrap();
        let busy = first.begin().unwrap();
        assert_eq!(first.idle_since(), None);
        assert!(!first.evict(asked));
        drop(busy);
        assert!(first.idle_since() > second.idle_since());
    }

    #[test]
    fn an_evicted_connection_cannot_become_busy() {
        let slot = slot(&IdleClock::default());
        assert!(slot.evict(slot.idle_since().unwrap()));
        assert!(slot.begin().is_none());
        assert_eq!(slot.idle_since(), None);
    }

    #[test]
    fn a_connection_without_a_permit_is_not_evicted() {
        let connection_limit = ConnectionLimit::new(1);
        let slot = IdleClock::default().slot(connection_limit.try_acquire().unwrap());
        assert_eq!(connection_limit.now(), 1);
        drop(slot.take_permit());
        assert_eq!(connection_limit.now(), 0);
        assert_eq!(slot.idle_since(), None);
        assert!(slot.begin().is_some());
    }
}
