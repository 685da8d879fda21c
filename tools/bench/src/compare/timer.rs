//! A precise timer. Tokio's own rounds up to a millisecond, which would count as latency.

use std::os::fd::OwnedFd;
use std::time::Instant;

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::unix::AsyncFd;

use crate::error::BenchError;

pub(super) struct Timer(AsyncFd<OwnedFd>);

impl Timer {
    pub(super) fn new() -> Result<Self, BenchError> {
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags);
        #[expect(
            deprecated,
            reason = "it is sound for an `OwnedFd`, and its successor is unsafe"
        )]
        let timer = AsyncFd::new(timer.map_err(BenchError::os("creating a timer"))?);
        timer.map(Self).map_err(BenchError::io("creating a timer"))
    }

    pub(super) async fn sleep_until(&self, due: Instant) -> Result<(), BenchError> {
        // The readiness may be that of an earlier sleep that was cancelled.
        while let Some(left) = due
            .checked_duration_since(Instant::now())
            .filter(|it| !it.is_zero())
        {
            let value = Itimerspec {
                it_interval: Timespec::default(),
                it_value: Timespec::try_from(left).unwrap_or_default(),
            };
            let set = timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &value);
            set.map_err(BenchError::os("setting a timer"))?;
            let ready = self.0.readable().await;
            ready
                .map_err(BenchError::io("waiting for a timer"))?
                .clear_ready();
        }
        Ok(())
    }
}
