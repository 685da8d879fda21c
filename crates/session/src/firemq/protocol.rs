//! Connects FireMQ to the shared [lifecycle](crate::lifecycle).

use bytes::{Buf, BytesMut};
use tanda_model::Event;
use tanda_wire::firemq::frame::{Frame, FrameError, LENGTH_BYTES, Split, split_frame};
use tanda_wire::firemq::session::Flow;
use tanda_wire::firemq::{Op, ReplyCode};

use super::fault::Fault;
use super::handshake::Handshake;
use super::link::Link;
use super::open::{FrameEffect, Open};
use super::outbound::Encoder;
use super::pending::{Call, Confirmed, Waiting};
use super::{Fire, FireConfig, renewal};
use crate::Buffers;
use crate::amqp_family::{AmqpFamily, CloseHandshake, Opening};
use crate::heartbeat::Heartbeat;
use crate::lifecycle::{CloseReason, OpenState, Protocol, Stall, Transition, UserAccess};
use crate::login::LoginResult;
use crate::pending::Pending;
use crate::status::Status;

/// What a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocker {
    /// The end of an earlier subscription.
    Unsubscribe,
    /// The results of earlier publishes without confirms.
    Publishes,
    /// A declaration with a script, whose queue exists only once the script is checked.
    ScriptCheck,
}

impl Protocol for Fire {
    type Config = FireConfig;
    type Access = UserAccess;
    type Pending = Pending<Waiting>;
    type Undelivered = ();
    type Encoder = Encoder;
    type Fault = Fault;
    type Timer = Heartbeat;
    type Handshake = Opening<Handshake>;
    type Open = Open;
    type Closing = CloseHandshake;
    type Blocker = Blocker;

    const STALLS: bool = true;

    #[inline]
    fn has_capacity(link: &Link) -> bool {
        link.has_capacity()
    }

    fn announced_bytes(link: &Link, input: &[u8]) -> Option<usize> {
        let (len, _) = input.split_first_chunk::<LENGTH_BYTES>()?;
        split_frame(input, link.frame_max).ok()?;
        Some(LENGTH_BYTES + u32::from_be_bytes(*len) as usize)
    }

    fn held_bytes(_link: &Link, open: Option<&Open>) -> usize {
        let Some(open) = open else { return 0 };
        open.batch.data.len() + open.unacked.held_bytes() + open.confirms.held_bytes()
    }

    #[inline]
    fn buffers(link: &Link, open: Option<&Open>) -> Buffers {
        Buffers {
            unanswered_bytes: open.map_or(0, |_| link.pending.published_bytes()),
            ..Buffers::default()
        }
    }

    fn status(link: &Link, _open: Option<&Open>) -> Status {
        link.status()
    }

    fn assert_invariants(_link: &Link, open: Option<&Open>) {
        let Some(open) = open else { return };
        open.unacked.assert_invariants();
        open.subs.assert_invariants();
        open.confirms.assert_invariants();
        let segments = open.batch.segments.iter().map(|segment| segment.count);
        assert_eq!(segments.sum::<usize>(), open.batch.items.len(), "messages");
    }
}

impl AmqpFamily for Fire {
    type Frame<'a> = Frame<'a>;
    type SegmentKind = Confirmed;
    type Origin = u64;
    type Call = Call;

    const AWAITS_UNCONFIRMED: bool = true;
    const SHUTDOWN_REASON: &'static str = "the server shuts down";
    const CONFIRMS_FAULTS: bool = false;

    fn restricts_throttles(config: &Self::Config) -> bool {
        config.restricts_throttles
    }

    #[inline]
    fn split(input: &[u8], frame_max: u32) -> Result<Option<(Frame<'_>, usize)>, Fault> {
        match split_frame(input, frame_max) {
            Ok(Split::Frame(frame)) => Ok(Some((frame, frame.consumed))),
            Ok(Split::Incomplete { .. }) => Ok(None),
            Err(error) => Err(frame_fault(&error)),
        }
    }

    fn on_closing_frame(_link: &mut Link, frame: Frame<'_>) -> bool {
        frame.op == Op::Close
    }

    fn fault(code: tanda_wire::amqp::ReplyCode, text: String) -> Fault {
        Fault::new(ReplyCode::from_wire(code.to_wire()), text)
    }

    fn is_get(call: &Call) -> bool {
        matches!(call, Call::Get { .. })
    }

    fn write_heartbeat(link: &mut Link) {
        link.outbound.ping();
    }

    fn write_fault(link: &mut Link, fault: &Fault) {
        link.outbound.error(&fault.clone().fatal());
    }

    fn write_forced_close(link: &mut Link, reason: &str) {
        link.outbound.close(ReplyCode::ConnectionForced, reason);
    }

    fn write_close_ok(link: &mut Link) {
        link.outbound.close(ReplyCode::Success, "");
    }
}

impl OpenState<Fire> for Open {
    fn new(_link: &Link) -> Self {
        Self::default()
    }

    /// Bodies are copied once, into the request.
    fn read_frames(&mut self, link: &mut Link, input: &mut BytesMut) -> Transition<Fire> {
        let mut at = 0;
        link.quota.refresh();
        let transition = read_frames(self, link, input, &mut at);
        input.advance(at);
        self.flush(link);
        transition
    }

    fn send_rest(&mut self, link: &mut Link) {
        self.flush(link);
    }

    fn on_engine_event(&mut self, link: &mut Link, event: Event) -> Result<(), Fault> {
        self.on_event(link, event)
    }

    fn on_new_secret(&mut self, link: &mut Link, answer: LoginResult) -> Result<(), Fault> {
        renewal::finish(self, link, answer);
        Ok(())
    }

    fn on_permissions_changed(&mut self, link: &mut Link) {
        renewal::cancel_forbidden_subscriptions(self, link);
        self.written = None;
    }

    /// Notifies the peer of each change, since it may start publishing at any time.
    fn on_alarm(&mut self, link: &mut Link) {
        let pause = link.is_paused();
        if self.is_paused != pause {
            self.is_paused = pause;
            link.outbound.frame(&Flow { pause });
        }
    }

    fn is_blocked_by(&self, link: &Link, blocker: Blocker) -> bool {
        match blocker {
            Blocker::Unsubscribe => self.subs.are_ending(),
            Blocker::Publishes => link.pending.delays_requests(),
            Blocker::ScriptCheck => link
                .pending
                .iter()
                .any(|it| matches!(it, Waiting::Call(_, Call::DeclareQueue))),
        }
    }

    fn has_unanswered(&self, link: &Link) -> bool {
        link.pending.len() > 0 || self.subs.are_starting()
    }
}

/// Advances `at` past the frames that it consumes.
fn read_frames(open: &mut Open, link: &mut Link, input: &[u8], at: &mut usize) -> Transition<Fire> {
    loop {
        let rest = input.get(*at..).unwrap_or_default();
        if !link.has_capacity() {
            return Transition::Stall(Stall::Capacity);
        }
        let (frame, consumed) = match Fire::split(rest, link.frame_max) {
            Ok(Some(found)) => found,
            Ok(None) if open.must_pause_early(rest) => return Transition::Stall(Stall::Alarm),
            Ok(None) => return Transition::Stall(Stall::None),
            Err(fault) => return Transition::Close(CloseReason::Aborted(fault)),
        };
        if open.awaits_script_check {
            if open.is_blocked_by(link, Blocker::ScriptCheck) {
                return Transition::Stall(Stall::Engine(Blocker::ScriptCheck));
            }
            open.awaits_script_check = false;
        }
        if frame.op == Op::Publish && open.must_pause(rest, link.frame_max) {
            return Transition::Stall(Stall::Alarm);
        }
        if link.quota.is_paced()
            && frame.op == Op::Publish
            && let Some(stop) = link.pace()
        {
            return stop;
        }
        if is_request(frame.op) {
            open.send_batch(link);
            if link.pending.delays_requests() {
                return Transition::Stall(Stall::Engine(Blocker::Publishes));
            }
        }
        match open.on_frame(link, &frame) {
            Ok(FrameEffect::Stay) => {}
            Ok(FrameEffect::Wait) => return Transition::Stall(Stall::Engine(Blocker::Unsubscribe)),
            Ok(FrameEffect::Closed) => {
                *at += consumed;
                return Transition::Drain;
            }
            Err(fault) if fault.fatal => return Transition::Close(CloseReason::Aborted(fault)),
            Err(fault) => link.outbound.error(&fault),
        }
        *at += consumed;
    }
}

/// Whether the peer expects a reply. That of `close` waits for all earlier requests anyway.
const fn is_request(op: Op) -> bool {
    !matches!(
        op,
        Op::Publish | Op::Ack | Op::Nack | Op::Credit | Op::Pong | Op::Close
    )
}

pub(super) fn frame_fault(error: &FrameError) -> Fault {
    Fault::new(FrameError::CODE, error.to_string()).fatal()
}
