//! The wait that lets the acks of a worker's quick handlers share a write, so that the broker needs
//! one sync for these acks and the next deliveries.

use std::thread;
use std::time::{Duration, Instant};

use super::subscriber::Subscriber;

/// The limits of the wait.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Linger {
    /// The longest run of a quick handler, and the longest wait for the next settlement.
    pub(crate) gap: Duration,
    pub(crate) total: Duration,
}

impl Linger {
    pub(crate) const DEFAULT: Self = Self {
        gap: Duration::from_micros(50),
        total: Duration::from_micros(500),
    };

    /// Waits while other threads keep settling messages.
    ///
    /// The connection task keeps its thread meanwhile. If it yielded to the runtime, handlers that
    /// block could take every thread, and the finished jobs would lose their leases.
    pub(super) fn wait(self, subscriber: Option<&Subscriber>) {
        let unsettled = || subscriber.map_or(0, |it| it.feed.unsettled());
        let started_at = Instant::now();
        let mut settled_at = started_at;
        let mut left = unsettled();
        while left > 0 && settled_at.elapsed() < self.gap && started_at.elapsed() < self.total {
            thread::yield_now();
            let previous = std::mem::replace(&mut left, unsettled());
            if left < previous {
                settled_at = Instant::now();
            }
        }
    }
}
