//! Evicts idle connections at the connection limit.
//!
//! A connection is idle while it waits for its peer, which costs the peer nothing: before its
//! handshake is complete, or in the middle of an HTTP request. Idle time adds up until the peer
//! makes progress, so a peer gains nothing by sending single bytes.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::Notify, task::yield_now, time::Instant};

use crate::listen::connection_limit::Permit;

/// A connection's permit and idle time.
#[derive(Debug)]
pub struct ConnectionSlot {
    state: Mutex<State>,
    eviction_requested: Notify,
}

#[derive(Debug)]
struct State {
    permit: Option<Permit>,
    /// `None` while the connection is busy.
    idle_since: Option<Instant>,
    /// The idle time between the peer's last progress and `idle_since`.
    idle_before: Duration,
    /// The idle time that the last request for eviction requires.
    evict_after: Duration,
}

/// Protects the connection from eviction while it exists.
#[derive(Debug)]
pub struct Busy(Arc<ConnectionSlot>);

impl ConnectionSlot {
    /// A new connection starts idle.
    pub(super) fn new(permit: Permit) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                permit: Some(permit),
                idle_since: Some(Instant::now()),
                idle_before: Duration::ZERO,
                evict_after: Duration::MAX,
            }),
            eviction_requested: Notify::new(),
        })
    }

    /// Marks the connection as busy.
    pub fn begin(self: &Arc<Self>) -> Busy {
        let mut state = self.state.lock();
        if let Some(since) = state.idle_since.take() {
            state.idle_before += since.elapsed();
        }
        Busy(Arc::clone(self))
    }

    /// Restarts the idle time.
    pub fn on_progress(&self) {
        let mut state = self.state.lock();
        state.idle_before = Duration::ZERO;
        state.idle_since = state.idle_since.map(|_| Instant::now());
    }

    /// Whether the connection's limit is more than half used.
    pub fn is_crowded(&self) -> bool {
        let state = self.state.lock();
        (state.permit.as_ref()).is_some_and(|it| it.limit().now() > it.limit().max() / 2)
    }

    /// Takes the connection's permit, because it has ended or has one from another limit.
    pub fn take_permit(&self) -> Option<Permit> {
        self.state.lock().permit.take()
    }

    /// `None` if the connection is busy or has no permit to give up.
    pub(super) fn idle_time(&self, now: Instant) -> Option<Duration> {
        self.state.lock().idle_time(now)
    }

    /// Asks the connection's task to end if it has been idle for `idle_min`.
    pub(super) fn request_eviction(&self, idle_min: Duration) {
        self.state.lock().evict_after = idle_min;
        self.eviction_requested.notify_one();
    }

    /// Returns when the connection is evicted. Its task polls this after it has read its input, so
    /// that a slow broker does not take a peer for idle.
    pub(super) async fn evicted(&self) {
        loop {
            self.eviction_requested.notified().await;
            // The runtime polls its sockets before it resumes the task.
            yield_now().await;
            let state = self.state.lock();
            if state.idle_time(Instant::now()) >= Some(state.evict_after) {
                return;
            }
        }
    }
}

impl State {
    fn idle_time(&self, now: Instant) -> Option<Duration> {
        self.permit.as_ref()?;
        Some(self.idle_before + now.duration_since(self.idle_since?))
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.state.lock().idle_since = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, timeout};

    use super::*;
    use crate::listen::connection_limit::ConnectionLimit;

    const SECOND: Duration = Duration::from_secs(1);

    fn slot() -> Arc<ConnectionSlot> {
        ConnectionSlot::new(ConnectionLimit::new(1).try_acquire().unwrap())
    }

    async fn is_evicted(slot: &ConnectionSlot, idle_min: Duration) -> bool {
        slot.request_eviction(idle_min);
        timeout(SECOND, slot.evicted()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn idle_time_adds_up_until_the_peer_makes_progress() {
        let slot = slot();
        advance(SECOND).await;
        let busy = slot.begin();
        advance(SECOND).await;
        assert_eq!(slot.idle_time(Instant::now()), None);
        drop(busy);
        advance(SECOND).await;
        assert_eq!(slot.idle_time(Instant::now()), Some(2 * SECOND));
        slot.on_progress();
        assert_eq!(slot.idle_time(Instant::now()), Some(Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_evicted_only_if_it_is_still_idle_for_long_enough() {
        let slot = slot();
        let busy = slot.begin();
        assert!(!is_evicted(&slot, Duration::ZERO).await);
        drop(busy);
        assert!(!is_evicted(&slot, SECOND).await);
        assert!(is_evicted(&slot, SECOND).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_without_a_permit_is_not_evicted() {
        let connection_limit = ConnectionLimit::new(1);
        let slot = ConnectionSlot::new(connection_limit.try_acquire().unwrap());
        assert_eq!(connection_limit.now(), 1);
        drop(slot.take_permit());
        assert_eq!(connection_limit.now(), 0);
        assert!(!is_evicted(&slot, Duration::ZERO).await);
    }
}
