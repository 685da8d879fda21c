//! Connects FireMQ to the shared [lifecycle](crate::lifecycle).

use bytes::{Buf, BytesMut};
use tanda_model::Event;
use tanda_wire::firemq::frame::{
    Frame, FrameError, LENGTH_BYTES, PREAMBLE, Split, check_preamble, split_frame,
};
use tanda_wire::firemq::session::Flow;
use tanda_wire::firemq::{Op, ReplyCode};

use super::fault::Fault;
use super::handshake::Handshake;
use super::link::Link;
use super::open::{Next, Open};
use super::outbound::Outbound;
use super::pending::Waiting;
use super::{Fire, FireConfig};
use crate::lifecycle::{OpenState, Protocol, Stall, Stop, Turn};

/// What a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocker {
    /// The end of an earlier subscription.
    Unsubscribe,
    /// The results of earlier publishes without confirms.
    Publishes,
}

impl Protocol for Fire {
    type Config = FireConfig;
    type Waiting = Waiting;
    type Outbound = Outbound;
    type Frame<'a> = Frame<'a>;
    type Fault = Fault;
    type Handshake = Handshake;
    type Open = Open;
    type Blocker = Blocker;

    const CLOSING: Waiting = Waiting::Closing;
    const SHUTDOWN_REASON: &'static str = "the server shuts down";
    const CONFIRMS_FAULTS: bool = false;
    const STOPS_WAITING_AT_EOF: bool = true;

    /// Reads the four-byte preamble.
    fn take_preamble(_link: &mut Link, input: &mut BytesMut) -> Turn<Self> {
        match check_preamble(input) {
            Ok(false) => Turn::Continue,
            Ok(true) => {
                input.advance(PREAMBLE.len());
                Turn::Started(Handshake::new())
            }
            Err(error) => {
                input.clear();
                Turn::Failed(frame_fault(&error))
            }
        }
    }

    #[inline]
    fn split(input: &[u8], frame_max: u32) -> Result<Option<(Frame<'_>, usize)>, Fault> {
        match split_frame(input, frame_max) {
            Ok(Split::Frame(frame)) => Ok(Some((frame, frame.consumed))),
            Ok(Split::Incomplete { .. }) => Ok(None),
            Err(error) => Err(frame_fault(&error)),
        }
    }

    fn announced_bytes(input: &[u8], frame_max: u32) -> Option<usize> {
        let (len, _) = input.split_first_chunk::<LENGTH_BYTES>()?;
        split_frame(input, frame_max).ok()?;
        Some(LENGTH_BYTES + u32::from_be_bytes(*len) as usize)
    }

    fn on_closing_frame(_link: &mut Link, frame: Frame<'_>) -> bool {
        frame.op == Op::Close
    }

    fn access_refused(text: String) -> Fault {
        Fault::refused(text)
    }

    fn not_allowed(text: String) -> Fault {
        Fault::new(ReplyCode::NotAllowed, text)
    }

    fn resource_error(text: &str) -> Fault {
        Fault::new(ReplyCode::ResourceError, text)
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
    fn read_frames(&mut self, link: &mut Link, input: &[u8], at: &mut usize) -> Stop<Fire> {
        loop {
            let rest = input.get(*at..).unwrap_or_default();
            if !link.has_capacity() {
                return Stop::Stalled(Stall::Capacity);
            }
            let (frame, consumed) = match Fire::split(rest, link.frame_max) {
                Ok(Some(found)) => found,
                Ok(None) if self.must_pause_early(rest) => return Stop::Stalled(Stall::Alarm),
                Ok(None) => return Stop::Stalled(Stall::None),
                Err(fault) => return Stop::Aborted(fault),
            };
            if frame.op == Op::Publish && self.must_pause(rest, link.frame_max) {
                return Stop::Stalled(Stall::Alarm);
            }
            if link.quota.is_paced()
                && frame.op == Op::Publish
                && let Some(stop) = link.pace()
            {
                return stop;
            }
            if is_request(frame.op) {
                Self::send_batch(self, link);
                if link.pending.delays_requests() {
                    return Stop::Stalled(Stall::Engine(Blocker::Publishes));
                }
            }
            match self.on_frame(link, &frame) {
                Ok(Next::Stay) => {}
                Ok(Next::Wait) => return Stop::Stalled(Stall::Engine(Blocker::Unsubscribe)),
                Ok(Next::Closed) => {
                    *at += consumed;
                    return Stop::Draining;
                }
                Err(fault) if fault.fatal => return Stop::Aborted(fault),
                Err(fault) => link.outbound.error(&fault),
            }
            *at += consumed;
        }
    }

    fn send_batch(&mut self, link: &mut Link) {
        self.flush(link);
    }

    fn on_engine_event(&mut self, link: &mut Link, event: Event) -> Result<(), Fault> {
        self.on_event(link, event)
    }

    fn forget_permissions(&mut self) {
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
        }
    }

    fn has_unanswered(&self) -> bool {
        self.subs.are_starting()
    }

    fn held_bytes(&self) -> usize {
        self.batch.data.len() + self.unacked.held_bytes() + self.confirms.held_bytes()
    }

    fn assert_invariants(&self) {
        self.unacked.assert_invariants();
        self.subs.assert_invariants();
        self.confirms.assert_invariants();
        let segments = self.batch.segments.iter().map(|segment| segment.count);
        assert_eq!(segments.sum::<usize>(), self.batch.items.len(), "messages");
    }
}

/// Whether the peer expects a reply. That of `close` waits for all earlier requests anyway.
const fn is_request(op: Op) -> bool {
    !matches!(
        op,
        Op::Publish | Op::Ack | Op::Nack | Op::Credit | Op::Pong | Op::Close
    )
}

fn frame_fault(error: &FrameError) -> Fault {
    Fault::new(FrameError::CODE, error.to_string()).fatal()
}
