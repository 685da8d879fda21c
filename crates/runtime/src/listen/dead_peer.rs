//! Detects a peer whose machine has stopped answering.
//!
//! TCP keepalive covers an idle connection, but the kernel sends no keepalive probe while it holds
//! data for the peer. A timer therefore checks the connection until that data is acknowledged.
//! `TCP_USER_TIMEOUT` would also close the connection of a live peer that does not read.

use std::{
    io,
    os::fd::AsFd,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    net::TcpStream,
    time::{Sleep, sleep},
};

use crate::host::platform::{self, TcpInfo};

/// A live peer may have missed one retransmission or probe, or its answer may be on the way.
const UNANSWERED_MIN: u8 = 2;
const CHECKS_PER_TIMEOUT: u32 = 4;

#[derive(Debug)]
pub(super) struct DeadPeerDetector {
    /// Zero if detection is disabled.
    timeout_ms: u32,
    /// `None` while keepalive suffices.
    next_check: Option<Pin<Box<Sleep>>>,
}

impl DeadPeerDetector {
    /// Enables keepalive after `idle`, unless that is zero.
    pub(super) fn new(stream: &TcpStream, idle: Duration) -> io::Result<Self> {
        let timeout_ms = idle.as_millis().next_multiple_of(1_000) * 2;
        let detector = Self {
            timeout_ms: timeout_ms.try_into().unwrap_or(u32::MAX),
            next_check: None,
        };
        if timeout_ms > 0 {
            tanda_http::tcp::set_keepalive(stream, idle)?;
            platform::limit_tcp_backoff(stream.as_fd(), detector.interval());
        }
        Ok(detector)
    }

    /// Schedules a check, unless one is pending.
    #[inline]
    pub(super) fn schedule(&mut self) {
        if self.next_check.is_none() && self.timeout_ms > 0 {
            self.next_check = Some(Box::pin(sleep(self.interval())));
        }
    }

    /// Runs the check if it is due, and is ready if the peer is dead.
    pub(super) fn poll_dead(
        &mut self,
        cx: &mut Context<'_>,
        sample: impl Fn() -> Option<Sample>,
    ) -> Poll<()> {
        while let Some(timer) = &mut self.next_check {
            ready!(timer.as_mut().poll(cx));
            let sample = sample().unwrap_or_default();
            if sample.is_dead(self.timeout_ms) {
                return Poll::Ready(());
            }
            self.next_check = None;
            if sample.needs_checks() {
                self.schedule();
            }
        }
        Poll::Pending
    }

    fn interval(&self) -> Duration {
        Duration::from_millis((self.timeout_ms / CHECKS_PER_TIMEOUT).into())
    }
}

/// The state of a connection at one check.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sample {
    pub(super) info: TcpInfo,
    /// The kernel has ended the connection.
    pub(super) is_closed: bool,
    /// The broker does not read the socket, so it would not see a keepalive failure.
    pub(super) is_reading_paused: bool,
}

impl Sample {
    fn is_dead(&self, timeout_ms: u32) -> bool {
        let unanswered = self.info.retransmits.max(self.info.probes);
        self.info.silence_ms >= timeout_ms && (self.is_closed || unanswered >= UNANSWERED_MIN)
    }

    const fn needs_checks(&self) -> bool {
        self.info.unacked > 0 || self.info.notsent_bytes > 0 || self.is_reading_paused
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::poll_fn};

    use tokio::time::{Instant, timeout};

    use super::*;

    /// Runs for ten minutes after a write, with a peer that is silent unless `change` says
    /// otherwise. Returns the second at which the peer counts as dead, and the number of checks.
    async fn run(timeout_ms: u32, change: impl Fn(&mut Sample)) -> (Option<u64>, u32) {
        let start = Instant::now();
        let checks = Cell::new(0);
        let sample = || {
            checks.set(checks.get() + 1);
            let mut sample = Sample::default();
            sample.info.silence_ms = start.elapsed().as_millis().try_into().unwrap();
            change(&mut sample);
            Some(sample)
        };
        let mut detector = DeadPeerDetector {
            timeout_ms,
            next_check: None,
        };
        detector.schedule();
        let dead = poll_fn(|cx| detector.poll_dead(cx, sample));
        let dead = timeout(Duration::from_secs(601), dead).await;
        (dead.ok().map(|()| start.elapsed().as_secs()), checks.get())
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_peer_is_detected_at_the_timeout_unless_that_is_zero() {
        let states: [fn(&mut Sample); 3] = [
            |it| (it.info.unacked, it.info.retransmits) = (1, 5),
            |it| (it.info.notsent_bytes, it.info.probes) = (1, 2),
            |it| (it.is_reading_paused, it.is_closed) = (true, true),
        ];
        for state in states {
            assert_eq!(run(60_000, state).await, (Some(60), 4));
            assert_eq!(run(0, state).await, (None, 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_lossy_or_blocked_peer_is_not_dead() {
        let states: [fn(&mut Sample); 4] = [
            // Zero-window probes can be further apart than the timeout.
            |it| it.info.notsent_bytes = 1,
            |it| (it.info.notsent_bytes, it.info.probes) = (1, 1),
            |it| (it.info.unacked, it.info.retransmits, it.info.silence_ms) = (1, 5, 59_999),
            |it| it.is_reading_paused = true,
        ];
        for state in states {
            assert_eq!(run(60_000, state).await, (None, 40));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_peer_is_checked_once() {
        assert_eq!(run(60_000, |_| ()).await, (None, 1));
    }
}
