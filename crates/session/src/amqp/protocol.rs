//! Connects AMQP to the shared [lifecycle](crate::lifecycle).

use bytes::{Buf, BytesMut};
use tanda_model::Event;
use tanda_wire::amqp::frame::FRAME_OVERHEAD_BYTES;
use tanda_wire::amqp::{Arguments, Frame, FrameType, ReplyCode, Split, connection, split_frame};

use super::channel::{Channel, ChannelEpoch, Mode, Phase};
use super::fault::Fault;
use super::handshake::Handshake;
use super::link::Link;
use super::open::{CallOrigin, Open};
use super::outbound::Encoder;
use super::pending::{Call, Waiting};
use super::{Amqp, AmqpConfig, input, renewal};
use crate::Buffers;
use crate::amqp_family::{AmqpFamily, CloseHandshake, Opening};
use crate::heartbeat::Heartbeat;
use crate::lifecycle::{CloseReason, OpenState, Protocol, Transition, UserAccess};
use crate::login::LoginResult;
use crate::pending::Pending;
use crate::status::{Status, Summary};

impl Protocol for Amqp {
    type Config = AmqpConfig;
    type Access = UserAccess;
    type Pending = Pending<Waiting>;
    type Undelivered = ();
    type Encoder = Encoder;
    type Fault = Fault;
    type Timer = Heartbeat;
    type Handshake = Opening<Handshake>;
    type Open = Open;
    type Closing = CloseHandshake;
    /// The engine's reply to a method on this channel.
    type Blocker = u16;

    const STALLS: bool = true;

    #[inline]
    fn has_capacity(link: &Link) -> bool {
        link.has_capacity()
    }

    fn announced_bytes(link: &Link, input: &[u8]) -> Option<usize> {
        match split_frame(input, link.frame_max) {
            Ok(Split::Incomplete { need_bytes }) if need_bytes > FRAME_OVERHEAD_BYTES => {
                Some(need_bytes)
            }
            Ok(Split::Frame(frame)) => Some(frame.consumed()),
            Ok(Split::Incomplete { .. }) | Err(_) => None,
        }
    }

    fn held_bytes(_link: &Link, open: Option<&Open>) -> usize {
        let Some(open) = open else { return 0 };
        let channels = open.channels.iter().map(Channel::held_bytes);
        open.batch.data.len() + channels.sum::<usize>()
    }

    fn buffers(link: &Link, open: Option<&Open>) -> Buffers {
        let mut buffers = Buffers::default();
        let Some(open) = open else { return buffers };
        buffers.unanswered_bytes = link.pending.published_bytes();
        for channel in open.channels.iter() {
            buffers.partial_bytes += channel.partial.own.len();
            if let Phase::Body(missing) = channel.partial.phase {
                buffers.missing_bytes += usize::try_from(missing).unwrap_or(0);
            }
            if let Mode::Tx(tx) = &channel.mode {
                buffers.partial_bytes += tx.batch.data.len();
            }
        }
        buffers
    }

    fn status(link: &Link, open: Option<&Open>) -> Status {
        let mut status = link.status();
        if let Some(open) = open {
            status.channel_max = link.protocol.channel_max;
            status.channels = open.channels.iter().map(Channel::status).collect();
        }
        status
    }

    fn assert_invariants(_link: &Link, open: Option<&Open>) {
        let Some(open) = open else { return };
        let own = open.channels.iter().map(|it| it.partial.own.len());
        assert_eq!(
            own.sum::<usize>(),
            open.partial_bytes,
            "bytes of unfinished messages"
        );
        for channel in open.channels.iter() {
            channel.unacked.assert_invariants();
            let at_tail = channel.partial.tail_at.is_some();
            let owns_tail = open.tail == Some(channel.number);
            assert_eq!(at_tail, owns_tail, "owner of the batch's tail");
            for (tag, token) in &channel.consumers {
                let consumer = open.consumers.by_token.get(token);
                let found = consumer.map(|it| (it.channel, &it.tag));
                assert_eq!(found, Some((channel.number, tag)), "consumer {token}");
            }
        }
        let segments = open.batch.segments.iter().map(|segment| segment.count);
        assert_eq!(segments.sum::<usize>(), open.batch.items.len(), "messages");
    }
}

impl AmqpFamily for Amqp {
    type Frame<'a> = Frame<'a>;
    type SegmentKind = ChannelEpoch;
    type Origin = CallOrigin;
    type Call = Call;

    const AWAITS_UNCONFIRMED: bool = false;
    const SHUTDOWN_REASON: &'static str = "broker forced connection closure with reason 'shutdown'";
    const CONFIRMS_FAULTS: bool = true;

    fn restricts_throttles(config: &Self::Config) -> bool {
        config.restricts_throttles
    }

    #[inline]
    fn split(input: &[u8], frame_max: u32) -> Result<Option<(Frame<'_>, usize)>, Fault> {
        match split_frame(input, frame_max) {
            Ok(Split::Frame(frame)) => Ok(Some((frame, frame.consumed()))),
            Ok(Split::Incomplete { .. }) => Ok(None),
            Err(error) => Err(Fault::new(ReplyCode::FrameError, error.to_string())),
        }
    }

    fn on_closing_frame(link: &mut Link, frame: Frame<'_>) -> bool {
        let close = const { connection::Close::ID.to_bytes() };
        let close_ok = const { connection::CloseOk::ID.to_bytes() };
        if frame.channel != 0 || frame.frame_type != FrameType::Method {
            return false;
        }
        if frame.payload.starts_with(&close) {
            Self::write_close_ok(link);
            return true;
        }
        frame.payload.starts_with(&close_ok)
    }

    fn fault(code: ReplyCode, text: String) -> Fault {
        Fault::new(code, text)
    }

    fn is_get(call: &Call) -> bool {
        matches!(call, Call::Get { .. })
    }

    fn write_heartbeat(link: &mut Link) {
        link.outbound.heartbeat();
    }

    fn write_fault(link: &mut Link, fault: &Fault) {
        link.close_connection(fault);
    }

    fn write_forced_close(link: &mut Link, reason: &str) {
        link.close_connection(&Fault::new(ReplyCode::ConnectionForced, reason));
    }

    fn write_close_ok(link: &mut Link) {
        link.outbound.method(0, connection::CloseOk {});
        // amqp091-go reports a failure if it reads the end of the stream before it has closed.
        link.peer_closes_socket = true;
    }
}

impl OpenState<Amqp> for Open {
    fn new(_link: &Link) -> Self {
        Self::default()
    }

    /// Bodies are copied once, into the request.
    fn read_frames(&mut self, link: &mut Link, input: &mut BytesMut) -> Transition<Amqp> {
        let mut at = 0;
        link.quota.refresh();
        let transition = match input::read_frames(self, link, input, &mut at) {
            Ok(transition) => transition,
            Err(fault) if fault.code == ReplyCode::FrameError => {
                Transition::Close(CloseReason::Aborted(fault))
            }
            Err(fault) => Transition::fail(fault),
        };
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

    fn resume(&mut self, link: &mut Link) -> Result<(), Fault> {
        while let Some(number) = self
            .channels
            .released
            .pop_front_if(|_| link.has_reply_capacity())
        {
            self.run_deferred(link, number)?;
        }
        Ok(())
    }

    fn on_end(&mut self, link: &mut Link) {
        for number in self.channels.numbers() {
            if !link.has_reply_capacity() || self.run_deferred(link, number).is_err() {
                return;
            }
        }
    }

    fn has_unanswered(&self, link: &Link) -> bool {
        link.pending.len() > 0 || !self.channels.released.is_empty()
    }

    fn on_new_secret(&mut self, link: &mut Link, answer: LoginResult) -> Result<(), Fault> {
        if !core::mem::take(&mut link.protocol.is_renewing) {
            return Ok(());
        }
        renewal::finish(self, link, answer).map_err(|fault| fault.by(connection::UpdateSecret::ID))
    }

    fn on_permissions_changed(&mut self, link: &mut Link) {
        renewal::cancel_forbidden_consumers(self, link);
        self.repeat.forget();
        for number in self.channels.numbers() {
            if let Some(channel) = self.channels.find(number) {
                channel.written = None;
            }
        }
    }

    fn on_alarm(&mut self, link: &mut Link) {
        self.report_alarm(link);
    }

    fn is_blocked_by(&self, _link: &Link, channel: u16) -> bool {
        self.is_busy(channel)
    }

    fn summary(&self) -> Summary {
        self.channels.summary()
    }
}
