//! Waits for a connection's next event.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tanda_session::{Session, earlier};
use tokio::time::{Duration, Instant, Sleep};

use super::Connection;
use crate::protocols::{login, protocol::Protocol, throttle_check::CheckResult};

/// What woke the task. Several fields may be set.
#[derive(Debug, Default)]
pub(super) struct Woken {
    /// The socket is readable, or writable while output is pending.
    pub(super) socket: bool,
    /// Events or a broadcast arrived.
    pub(super) mail: bool,
    /// The login check has finished.
    pub(super) login: Option<login::LoginResult>,
    /// The check of a subscription's throttles has finished.
    pub(super) throttles: Option<CheckResult>,
    pub(super) timer: bool,
}

impl<P: Protocol> Connection<P> {
    /// Resets the timer only if it must fire earlier. Deadlines mostly move later, and one spurious
    /// wakeup is cheaper than a reset on every read.
    pub(super) fn arm(&mut self, timer: Pin<&mut Sleep>) {
        let session = earlier(self.session.next_deadline(), self.credentials_expiry());
        let session = earlier(session, self.presence.deadline());
        let session = earlier(session, self.lease_guard.deadline());
        let session = session.map(|at| Instant::from_std(self.service.clock.instant_of(at)));
        let next = earlier(
            earlier(session, self.probe_at),
            earlier(self.frame_deadline(), self.write_deadline()),
        );
        let next = earlier(next, self.reservation.deadline(self.woke_at));
        let next = next.unwrap_or_else(|| self.woke_at + Duration::from_hours(1));
        if timer.is_elapsed() || next < timer.deadline() {
            timer.reset(next);
        }
    }

    pub(super) async fn wait(&mut self, mut timer: Pin<&mut Sleep>) -> io::Result<Woken> {
        let reads = self.wants_read();
        let writes = !self.is_written();
        self.stream.socket_mut().set_reading_paused(!reads);
        poll_fn(|cx| self.poll_woken(cx, reads, writes, timer.as_mut())).await
    }

    /// Polls every source, so that each pending one registers the waker.
    fn poll_woken(
        &mut self,
        cx: &mut Context<'_>,
        reads: bool,
        writes: bool,
        timer: Pin<&mut Sleep>,
    ) -> Poll<io::Result<Woken>> {
        self.stream.socket_mut().check_peer(cx)?;
        let mut woken = Woken {
            mail: self.mailbox.poll_arrived(cx).is_ready(),
            ..Woken::default()
        };
        if reads && let Poll::Ready(ready) = self.stream.poll_readable(cx) {
            ready?;
            woken.socket = true;
        }
        if writes && let Poll::Ready(ready) = self.stream.poll_writable(cx) {
            ready?;
            woken.socket = true;
        }
        if let Poll::Ready(answer) = self.login.poll_answer(cx) {
            woken.login = Some(answer);
        }
        if let Poll::Ready(result) = self.throttle_checks.poll_result(cx) {
            woken.throttles = Some(result);
        }
        woken.timer = timer.poll(cx).is_ready();
        let is_checked = woken.login.is_some() || woken.throttles.is_some();
        if woken.mail || woken.socket || is_checked || woken.timer {
            Poll::Ready(Ok(woken))
        } else {
            Poll::Pending
        }
    }
}
