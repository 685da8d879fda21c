//! Whether a connection reads, and the heartbeats, which count silence only while it does.

use tanda_model::Millis;

use super::state::State;
use super::{HandshakeState, Link, OpenState, Protocol, Stall};
use crate::earlier;
use crate::heartbeat::{Due, Heartbeat};

/// Bytes to read ahead while blocked, to detect that the peer closes.
const READ_AHEAD_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Reading<P: Protocol> {
    /// Used from the negotiation of the interval until the connection closes.
    pub(super) heartbeat: Heartbeat,
    /// The deadline of the preamble and the handshake together.
    pub(super) open_by: Millis,
    /// After the peer's `close`: the deadline for answering its earlier requests.
    pub(super) closes_at: Option<Millis>,
    /// Why complete frames may remain in the input.
    stall: Stall<P::Blocker>,
    /// Input bytes left over from the previous call.
    pub(super) seen_bytes: usize,
    /// See [`crate::Session::pause_reading`].
    pub(super) lacks_memory: bool,
}

impl<P: Protocol> Reading<P> {
    pub(super) fn new(link: &Link<P>) -> Self {
        Self {
            heartbeat: Heartbeat::new(link.now, 0),
            open_by: link.now.after_ms(link.limits.handshake_timeout_ms),
            closes_at: None,
            stall: Stall::None,
            seen_bytes: 0,
            lacks_memory: false,
        }
    }

    /// See [`crate::Session::wants_read`].
    pub(super) fn wants_read(&self, state: &State<P>, link: &Link<P>) -> bool {
        if self.lacks_memory && state.is_open() {
            return false;
        }
        state.is_open() && self.stall == Stall::Alarm && self.seen_bytes < READ_AHEAD_BYTES
            || self.wants_input(state, link)
    }

    /// See [`crate::Session::wants_input`].
    pub(super) fn wants_input(&self, state: &State<P>, link: &Link<P>) -> bool {
        match state {
            State::Preamble | State::Closing(_) => true,
            // A client pipelines at most one frame here, which can wait in the socket.
            State::Handshake(handshake) => handshake.takes_frames(),
            // Input after a `close` is discarded.
            State::Open(_) if self.closes_at.is_some() => true,
            State::Open(open) => {
                link.has_capacity()
                    && match self.stall {
                        Stall::None | Stall::Capacity => true,
                        Stall::Engine(blocker) => !open.is_blocked_by(link, blocker),
                        Stall::Alarm => !link.is_paused(),
                        Stall::Rate(until) => until <= link.now,
                    }
            }
            State::Gone => false,
        }
    }

    /// Whether the next frame waits for the end of an alarm or a limit.
    pub(super) fn is_blocked(&self, link: &Link<P>) -> bool {
        self.stall == Stall::Alarm && link.is_paused()
    }

    pub(super) const fn start_heartbeat(&mut self, now: Millis, interval_ms: u64) {
        self.heartbeat = Heartbeat::new(now, interval_ms);
    }

    /// The connection's next timer.
    pub(super) fn deadline(&self, state: &State<P>, now: Millis) -> Option<Millis> {
        match state {
            State::Preamble | State::Handshake(_) => {
                earlier(Some(self.open_by), self.heartbeat.deadline())
            }
            State::Open(_) => self.deadline_while_open(now),
            State::Closing(closing) => Some(closing.give_up_at).filter(|_| !closing.is_done(now)),
            State::Gone => None,
        }
    }

    fn deadline_while_open(&self, now: Millis) -> Option<Millis> {
        let own = earlier(self.heartbeat.deadline(), self.closes_at);
        let Stall::Rate(until) = self.stall else {
            return own;
        };
        earlier(own, (until > now).then_some(until))
    }

    pub(super) fn on_stalled(&mut self, link: &mut Link<P>, stall: Stall<P::Blocker>) {
        if stall == Stall::None {
            link.quota.on_input_used();
        }
        self.stall = stall;
    }

    /// Sends a heartbeat if one is due. Returns false if the peer has timed out.
    pub(super) fn check_heartbeat(&mut self, link: &mut Link<P>) -> bool {
        let due = self.heartbeat.due(link.now, link.outbound.queued());
        if due == Due::Send {
            link.outbound.on_idle();
            P::write_heartbeat(link);
            self.heartbeat.on_sent(link.outbound.queued());
        }
        due != Due::Dead
    }

    /// Tells the heartbeat timers about new output, and whether the socket is read.
    pub(super) fn update_heartbeat(&mut self, state: &State<P>, link: &Link<P>) {
        self.heartbeat.on_output(link.now, link.outbound.queued());
        // The handshake has its own timeout.
        let is_reading = state.is_open() && self.wants_read(state, link);
        self.heartbeat.on_reading(link.now, is_reading);
    }
}
