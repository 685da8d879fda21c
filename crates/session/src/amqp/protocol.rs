//! Connects AMQP to the shared [lifecycle](crate::lifecycle).

use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tanda_model::Event;
use tanda_wire::amqp::frame::{
    FRAME_OVERHEAD_BYTES, PROTOCOL_HEADER, ProtocolHeader, protocol_header,
};
use tanda_wire::amqp::{Arguments, Frame, FrameType, ReplyCode, Split, connection, split_frame};

use super::channel::{Channel, Mode, Phase};
use super::fault::Fault;
use super::handshake::Handshake;
use super::link::Link;
use super::open::Open;
use super::outbound::Outbound;
use super::pending::Waiting;
use super::{Amqp, AmqpConfig, input};
use crate::Buffers;
use crate::lifecycle::{OpenState, Protocol, Stop, Turn};
use crate::login::{Identity, LoginError};
use crate::status::{Status, Summary};

/// The AMQP 0-9 protocol header, which old clients send. Its frames are the same.
const OLD_HEADER: &[u8; 8] = b"AMQP\x01\x01\x00\x09";

impl Protocol for Amqp {
    type Config = AmqpConfig;
    type Waiting = Waiting;
    type Outbound = Outbound;
    type Frame<'a> = Frame<'a>;
    type Fault = Fault;
    type Handshake = Handshake;
    type Open = Open;
    /// The engine's reply to a method on this channel.
    type Blocker = u16;

    const CLOSING: Waiting = Waiting::Closing;
    const SHUTDOWN_REASON: &'static str = "broker forced connection closure with reason 'shutdown'";
    const CONFIRMS_FAULTS: bool = true;
    const STOPS_WAITING_AT_EOF: bool = false;

    /// Reads the eight-byte protocol header.
    fn take_preamble(link: &mut Link, input: &mut BytesMut) -> Turn<Self> {
        let is_old = input.starts_with(OLD_HEADER);
        match protocol_header(input) {
            ProtocolHeader::Incomplete => Turn::Continue,
            ProtocolHeader::Refused if OLD_HEADER.starts_with(input) && !is_old => Turn::Continue,
            ProtocolHeader::Refused if !is_old => {
                // Reply to an unsupported protocol with the supported header.
                link.outbound
                    .raw(|out| out.extend_from_slice(&PROTOCOL_HEADER));
                Turn::Silent
            }
            ProtocolHeader::Accepted | ProtocolHeader::Refused => {
                input.advance(PROTOCOL_HEADER.len().min(input.len()));
                Turn::Started(Handshake::begin(link))
            }
        }
    }

    #[inline]
    fn split(input: &[u8], frame_max: u32) -> Result<Option<(Frame<'_>, usize)>, Fault> {
        match split_frame(input, frame_max) {
            Ok(Split::Frame(frame)) => Ok(Some((frame, frame.consumed()))),
            Ok(Split::Incomplete { .. }) => Ok(None),
            Err(error) => Err(Fault::new(ReplyCode::FrameError, error.to_string())),
        }
    }

    fn announced_bytes(input: &[u8], frame_max: u32) -> Option<usize> {
        match split_frame(input, frame_max) {
            Ok(Split::Incomplete { need_bytes }) if need_bytes > FRAME_OVERHEAD_BYTES => {
                Some(need_bytes)
            }
            Ok(Split::Frame(frame)) => Some(frame.consumed()),
            Ok(Split::Incomplete { .. }) | Err(_) => None,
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
    }
}

impl OpenState<Amqp> for Open {
    fn read_frames(&mut self, link: &mut Link, input: &[u8], at: &mut usize) -> Stop<Amqp> {
        match input::read_frames(self, link, input, at) {
            Ok(stop) => stop,
            Err(fault) if fault.code == ReplyCode::FrameError => Stop::Aborted(fault),
            Err(fault) => Stop::Failed(fault),
        }
    }

    fn send_batch(&mut self, link: &mut Link) {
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

    fn has_unanswered(&self) -> bool {
        !self.channels.released.is_empty()
    }

    /// `connection.update-secret`: an authenticated client presents a new secret.
    fn on_new_secret(
        &mut self,
        link: &mut Link,
        answer: Result<Arc<dyn Identity>, LoginError>,
    ) -> Result<(), Fault> {
        if !core::mem::take(&mut link.protocol.is_renewing) {
            return Ok(());
        }
        match answer {
            Ok(identity) => {
                link.identity = identity;
                self.forget_permissions();
                // The new secret may be another API key.
                link.admit()
                    .map_err(|fault| fault.by(connection::UpdateSecret::ID))?;
            }
            // As with RabbitMQ's internal users, the identity stays unchanged.
            Err(_) if link.identity.needs_no_renewal() => {}
            Err(_) => {
                let text = "New secret was refused by one of the backends";
                let fault = Fault::new(ReplyCode::NotAllowed, text);
                return Err(fault.by(connection::UpdateSecret::ID));
            }
        }
        link.outbound.method(0, connection::UpdateSecretOk {});
        Ok(())
    }

    fn forget_permissions(&mut self) {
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

    fn describe_channels(&self, link: &Link, status: &mut Status) {
        status.channel_max = link.protocol.channel_max;
        status.channels = self.channels.iter().map(Channel::status).collect();
    }

    fn held_bytes(&self) -> usize {
        let channels = self.channels.iter().map(Channel::held_bytes);
        self.batch.data.len() + channels.sum::<usize>()
    }

    fn incomplete(&self) -> Buffers {
        let mut buffers = Buffers::default();
        for channel in self.channels.iter() {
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

    fn assert_invariants(&self) {
        let own = self.channels.iter().map(|it| it.partial.own.len());
        assert_eq!(
            own.sum::<usize>(),
            self.partial_bytes,
            "bytes of unfinished messages"
        );
        for channel in self.channels.iter() {
            channel.unacked.assert_invariants();
            let at_tail = channel.partial.tail_at.is_some();
            let owns_tail = self.tail == Some(channel.number);
            assert_eq!(at_tail, owns_tail, "owner of the batch's tail");
            for (tag, token) in &channel.consumers {
                let consumer = self.consumers.by_token.get(token);
                let found = consumer.map(|it| (it.channel, &it.tag));
                assert_eq!(found, Some((channel.number, tag)), "consumer {token}");
            }
        }
        let segments = self.batch.segments.iter().map(|segment| segment.count);
        assert_eq!(segments.sum::<usize>(), self.batch.items.len(), "messages");
    }
}
