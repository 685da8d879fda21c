//! Backpressure: whether a connection reads its socket and decodes its input.

use tanda_model::Millis;

use super::state::State;
use super::{HandshakeState, Link, OpenState, Protocol};
use crate::earlier;

/// Bytes to read ahead while blocked, to detect that the peer closes.
const READ_AHEAD_BYTES: usize = 256 << 10;
/// At least one in this many probes sends a heartbeat.
const PROBES_APART_MAX: u32 = 32;

/// What the frame at the front of the input waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stall<B> {
    /// The frame is incomplete.
    None,
    /// The engine's response to an earlier request.
    Engine(B),
    /// The end of an alarm, or of the limit that blocks the connection.
    Alarm,
    /// This time, because of the publish rate.
    Rate(Millis),
    /// Request or output capacity.
    Capacity,
}

#[derive(Debug)]
pub(super) struct Reading<P: Protocol> {
    /// After the peer's `close`: the deadline for answering its earlier requests.
    pub(super) closes_at: Option<Millis>,
    /// Why complete frames may remain in the input.
    stall: Stall<P::Blocker>,
    /// Input bytes left over from the previous call.
    pub(super) seen_bytes: usize,
    /// See [`crate::Session::pause_reading`].
    pub(super) lacks_memory: bool,
    /// Probes in the current pause.
    pub(super) probes: u32,
}

impl<P: Protocol> Reading<P> {
    pub(super) const fn new() -> Self {
        Self {
            probes: 0,
            closes_at: None,
            stall: Stall::None,
            seen_bytes: 0,
            lacks_memory: false,
        }
    }

    /// See [`crate::Session::wants_read`].
    pub(super) fn wants_read(&self, state: &State<P>, link: &Link<P>) -> bool {
        match state {
            State::Open(_) if self.lacks_memory => false,
            State::Open(_)
                if self.stall() == Stall::Alarm && self.seen_bytes < READ_AHEAD_BYTES =>
            {
                true
            }
            State::Handshake(_) if P::Handshake::IS_PAUSABLE && self.lacks_memory => false,
            State::Handshake(_) | State::Open(_) | State::Closing(_) | State::Gone => {
                self.wants_input(state, link)
            }
        }
    }

    /// See [`crate::Session::wants_input`].
    pub(super) fn wants_input(&self, state: &State<P>, link: &Link<P>) -> bool {
        match state {
            State::Closing(_) => true,
            State::Handshake(handshake) => handshake.wants_input(link),
            // Input after a `close` is discarded.
            State::Open(_) if self.drain_deadline().is_some() => true,
            State::Open(open) => {
                P::has_capacity(link)
                    && match self.stall() {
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
        self.stall() == Stall::Alarm && link.is_paused()
    }

    /// The end of a drain, or of a wait for the publish rate.
    pub(super) fn deadline(&self, now: Millis) -> Option<Millis> {
        let Stall::Rate(until) = self.stall() else {
            return self.drain_deadline();
        };
        earlier(self.drain_deadline(), (until > now).then_some(until))
    }

    pub(super) const fn drain_deadline(&self) -> Option<Millis> {
        if P::STALLS { self.closes_at } else { None }
    }

    const fn stall(&self) -> Stall<P::Blocker> {
        if P::STALLS { self.stall } else { Stall::None }
    }

    /// Counts a probe, and returns whether to send it. The intervals double, because a steady
    /// stream would keep the read timeout of a blocked client from ever expiring.
    pub(super) const fn take_probe(&mut self) -> bool {
        self.probes = self.probes.wrapping_add(1);
        self.probes.is_power_of_two() || self.probes.is_multiple_of(PROBES_APART_MAX)
    }

    pub(super) fn on_stalled(&mut self, link: &mut Link<P>, stall: Stall<P::Blocker>) {
        if stall == Stall::None {
            link.quota.on_input_used();
        }
        self.stall = stall;
    }
}
