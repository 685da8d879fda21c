//! Waits for a connection's next event.

use std::{
    io,
    task::{Context, Poll, ready},
};

use tanda_session::{Session, earlier};
use tokio::time::{Duration, Instant};

use super::{
    Connection,
    task::{End, Steps},
};
use crate::protocols::{login, protocol::Protocol, stream::Stream};

/// An event may cause long work in a session that holds more, such as a suspended batch.
const IDLE_BYTES_MAX: usize = 16 << 10;

/// What woke the task. Several fields may be set.
#[derive(Debug, Default)]
pub(super) struct Woken {
    /// The socket is readable, or writable while output is pending.
    pub(super) socket: bool,
    /// Events or a broadcast arrived.
    pub(super) mail: bool,
    /// The login check has finished.
    pub(super) login: Option<login::LoginResult>,
    pub(super) timer: bool,
}

impl<P: Protocol> Steps for Connection<P> {
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        loop {
            let woken = ready!(self.poll_woken(cx));
            if woken.and_then(|it| self.on_woken(cx, it)).is_err() {
                return Poll::Ready(End::Gone);
            }
            if let Some(end) = self.finish_round() {
                return Poll::Ready(end);
            }
        }
    }

    fn is_idle(&mut self) -> bool {
        matches!(self.stream, Stream::Socket(_))
            && self.input.is_empty()
            && self.session.wants_read()
            && !self.ended
            && !self.login.is_running()
            && self.is_written()
            && self.session.held_bytes() <= IDLE_BYTES_MAX
    }

    fn receive(&mut self) -> Option<End> {
        let now = self.begin_round();
        self.on_mail(now);
        self.finish_round()
    }
}

impl<P: Protocol> Connection<P> {
    /// Resets the timer only if it must fire earlier. Deadlines mostly move later, and one spurious
    /// wakeup is cheaper than a reset on every read.
    pub(super) fn arm(&mut self) {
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
        if self.timer.is_elapsed() || next < self.timer.deadline() {
            self.timer.as_mut().reset(next);
        }
    }

    /// Polls every source, so that each pending one registers the waker.
    fn poll_woken(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Woken>> {
        let reads = self.session.wants_read() && !self.ended;
        let writes = !self.is_written();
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
        woken.timer = self.timer.as_mut().poll(cx).is_ready();
        let any = woken.mail || woken.socket || woken.login.is_some() || woken.timer;
        if any {
            Poll::Ready(Ok(woken))
        } else {
            Poll::Pending
        }
    }
}
