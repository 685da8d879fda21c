//! The task's clock and timers.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// Milliseconds since the client was created.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    epoch: Instant,
}

impl Clock {
    pub(super) fn start() -> Self {
        Self {
            epoch: Instant::now(),
        }
    }

    pub(super) fn now_ms(self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn instant(self, at_ms: u64) -> Instant {
        // On overflow, use a time that is effectively never.
        let far = self.epoch + Duration::from_hours(24 * 365);
        self.epoch
            .checked_add(Duration::from_millis(at_ms))
            .unwrap_or(far)
    }
}

/// A timer that is reset only when its deadline changes.
#[derive(Debug)]
pub(super) struct Timer {
    sleep: Pin<Box<Sleep>>,
    at_ms: u64,
    clock: Clock,
}

impl Timer {
    pub(super) fn new(clock: Clock) -> Self {
        let at_ms = clock.now_ms();
        Self {
            sleep: Box::pin(sleep_until(clock.instant(at_ms))),
            at_ms,
            clock,
        }
    }

    pub(super) fn poll_at(&mut self, cx: &mut Context<'_>, at_ms: u64) -> Poll<()> {
        if at_ms != self.at_ms {
            self.at_ms = at_ms;
            self.sleep.as_mut().reset(self.clock.instant(at_ms));
        }
        self.sleep.as_mut().poll(cx)
    }
}
