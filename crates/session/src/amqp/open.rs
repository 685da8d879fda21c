//! Frame validation and dispatch for an open connection.

use tanda_model::{AdminRequest, SettleItem};
use tanda_wire::amqp::{
    Arguments, Frame, FrameType, Method, MethodError, MethodId, ReplyCode, basic, channel,
    connection, tx,
};
use tanda_wire::cursor::Reader;

use super::channel::{Batch, Channel, ChannelState, Channels, Phase};
use super::consume::Consumers;
use super::fault::Fault;
use super::link::Link;
use super::pending::{Call, Waiting};
use super::publish::{NO_BODY, NO_HEADER, unexpected};
use super::repeat::Repeat;
use super::sasl;
use crate::reasons::PendingReasons;

/// A frame's effect on the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameEffect {
    Stay,
    /// The peer sent `connection.close`.
    Closed,
}

/// The method that an engine request was sent for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallOrigin {
    pub(super) channel: u16,
    pub(super) method: MethodId,
    pub(super) no_wait: bool,
}

impl CallOrigin {
    pub(super) const fn new(channel: u16, method: MethodId, no_wait: bool) -> Self {
        Self {
            channel,
            method,
            no_wait,
        }
    }
}

/// A connection after its handshake.
#[derive(Debug, Default)]
pub(crate) struct Open {
    pub(super) channels: Channels,
    pub(super) consumers: Consumers,
    /// Messages from the current read.
    pub(super) batch: Batch,
    /// The channel whose partial message is at the end of the batch.
    pub(super) tail: Option<u16>,
    /// Bytes of partial messages in separate buffers.
    pub(super) partial_bytes: usize,
    /// The cached last publish, for the fast path.
    pub(super) repeat: Repeat,
    /// Settlements from the current read.
    pub(super) settled: Vec<SettleItem>,
    /// Messages settled in the current read, per consumer.
    pub(super) freed: Vec<(u32, u32)>,
    /// Consumer messages settled in the current read, per channel.
    pub(super) pool_freed: Vec<(u16, i64)>,
    pub(super) reasons: PendingReasons,
    pub(super) is_publisher: bool,
    /// The peer was notified of the current alarm.
    pub(super) sent_blocked: bool,
}

impl Open {
    #[inline]
    pub(super) fn on_frame(
        &mut self,
        link: &mut Link,
        frame: Frame<'_>,
    ) -> Result<FrameEffect, Fault> {
        let number = frame.channel;
        if number == 0 {
            return on_connection_frame(link, frame);
        }
        if frame.frame_type == FrameType::Heartbeat {
            return Err(unexpected("a heartbeat belongs to channel 0"));
        }
        let Some(channel) = self.channels.find(number) else {
            return self.on_unopened(link, frame);
        };
        if channel.state == ChannelState::Closing {
            if frame.frame_type == FrameType::Method {
                self.on_closing_method(link, number, frame.payload);
            }
            return Ok(FrameEffect::Stay);
        }
        match frame.frame_type {
            FrameType::Body => self.on_body(link, number, frame.payload)?,
            FrameType::Header => self.on_header(link, number, frame.payload)?,
            FrameType::Method => {
                match channel.partial.phase {
                    Phase::Idle => {}
                    Phase::Header => return Err(unexpected(NO_HEADER)),
                    Phase::Body(_) => return Err(unexpected(NO_BODY)),
                }
                self.on_method_frame(link, number, frame.payload)?;
            }
            FrameType::Heartbeat => {}
        }
        Ok(FrameEffect::Stay)
    }

    /// Dispatches a method, with fast paths for `basic.publish` and `basic.ack`.
    #[inline]
    fn on_method_frame(
        &mut self,
        link: &mut Link,
        number: u16,
        payload: &[u8],
    ) -> Result<(), Fault> {
        let Some((id, arguments)) = payload.split_first_chunk::<4>() else {
            return Err(bad_method(&MethodError::NoId { len: payload.len() }));
        };
        let mut reader = Reader::new(arguments);
        if *id == const { basic::Publish::ID.to_bytes() } {
            let publish = basic::Publish::read_arguments(&mut reader)
                .map_err(|error| Fault::of_layout("basic.publish", error))?;
            return self
                .on_publish(link, number, &publish)
                .map_err(|fault| fault.by(basic::Publish::ID));
        }
        if *id == const { basic::Ack::ID.to_bytes() } {
            let ack = basic::Ack::read_arguments(&mut reader)
                .map_err(|error| Fault::of_layout("basic.ack", error))?;
            return self
                .on_ack(link, number, &ack)
                .map_err(|fault| fault.by(basic::Ack::ID));
        }
        let method = Method::decode(payload).map_err(|error| bad_method(&error))?;
        if !is_settlement(&method) && self.defer(link, number, payload) {
            if let Method::Channel(channel::Method::Close(_)) = method {
                // The client discards deliveries from now on.
                self.flush(link);
                self.end_consumers(link, number);
            }
            return Ok(());
        }
        self.run_method(link, number, &method)
    }

    fn run_method(
        &mut self,
        link: &mut Link,
        number: u16,
        method: &Method<'_>,
    ) -> Result<(), Fault> {
        if configures_channel(method) {
            self.channels.revision = self.channels.revision.wrapping_add(1);
        }
        self.on_method(link, number, method)
            .map_err(|fault| fault.by(method.id()))
    }

    /// Keeps a method for later, and returns true, if its channel has unanswered publishes.
    fn defer(&mut self, link: &mut Link, number: u16, payload: &[u8]) -> bool {
        self.send_batch(link);
        let channel = self.channels.find(number);
        let Some(channel) = channel.filter(|it| it.barrier.has_unanswered()) else {
            return false;
        };
        channel.barrier.deferred = Some(payload.to_vec());
        true
    }

    /// Runs a channel's deferred method, if it has one.
    pub(super) fn run_deferred(&mut self, link: &mut Link, number: u16) -> Result<(), Fault> {
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let Some(payload) = channel.barrier.deferred.take() else {
            return Ok(());
        };
        if channel.state == ChannelState::Closing {
            self.on_closing_method(link, number, &payload);
            return Ok(());
        }
        let method = Method::decode(&payload).map_err(|error| bad_method(&error))?;
        let done = self.run_method(link, number, &method);
        self.flush(link);
        done.or_else(|fault| self.fail(link, number, fault))
    }

    /// An unopened channel accepts only `channel.open`.
    fn on_unopened(&mut self, link: &mut Link, frame: Frame<'_>) -> Result<FrameEffect, Fault> {
        if frame.frame_type != FrameType::Method {
            return Err(unexpected(
                "expected method frame, got non method frame instead",
            ));
        }
        let method = Method::decode(frame.payload).map_err(|error| bad_method(&error))?;
        match method {
            Method::Channel(channel::Method::Open(_)) => {
                let max = link.protocol.channel_max;
                let count = self.channels.count();
                // Like RabbitMQ, limit the count and not the number: some clients never reuse
                // numbers.
                if count >= usize::from(max) {
                    let text = format!(
                        "number of channels opened ({count}) has reached the negotiated \
                         channel_max ({max})"
                    );
                    return Err(Fault::new(ReplyCode::NotAllowed, text).by(method.id()));
                }
                link.quota.open_channel().map_err(|error| {
                    Fault::new(ReplyCode::NotAllowed, error.to_string()).by(method.id())
                })?;
                self.channels.open(frame.channel);
                link.outbound.method(frame.channel, channel::OpenOk {});
                Ok(FrameEffect::Stay)
            }
            // The reply to a server close that crossed the peer's own.
            Method::Channel(channel::Method::CloseOk(_)) => Ok(FrameEffect::Stay),
            Method::Connection(_)
            | Method::Channel(_)
            | Method::Access(_)
            | Method::Exchange(_)
            | Method::Queue(_)
            | Method::Basic(_)
            | Method::Confirm(_)
            | Method::Tx(_) => {
                let text = "expected 'channel.open'";
                Err(Fault::new(ReplyCode::ChannelError, text).by(method.id()))
            }
        }
    }

    /// Handles a method on a channel that the server has closed.
    fn on_closing_method(&mut self, link: &mut Link, number: u16, payload: &[u8]) {
        if payload.starts_with(&channel::CloseOk::ID.to_bytes()) {
            self.remove_channel(link, number);
        } else if payload.starts_with(&channel::Close::ID.to_bytes()) {
            // Both sides closed at once; reply so that neither waits for the other.
            link.outbound.method(number, channel::CloseOk {});
            self.remove_channel(link, number);
        }
    }

    /// Frees the number of an existing channel.
    pub(super) fn remove_channel(&mut self, link: &mut Link, number: u16) {
        self.channels.remove(number);
        link.quota.close_channel();
    }

    /// Closes a channel with an error and requeues its messages.
    pub(super) fn fail_channel(&mut self, link: &mut Link, number: u16, fault: &Fault) {
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        if channel.state == ChannelState::Closing {
            return;
        }
        link.close_channel(number, fault);
        self.end_channel(link, number);
        if let Some(channel) = self.channels.find(number) {
            channel.state = ChannelState::Closing;
        }
    }

    /// Releases a channel's resources, whichever side closed it.
    pub(super) fn end_channel(&mut self, link: &mut Link, number: u16) {
        self.drop_partial(number);
        self.flush(link);
        if let Some(channel) = self.channels.find(number) {
            channel.forget_tx();
        }
        self.end_consumers(link, number);
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        let is_busy = channel.is_busy;
        let epoch = channel.epoch;
        let mut ended = core::mem::replace(channel, Channel::new(number, epoch));
        // An outstanding engine reply must still find the channel, and block its frames until then.
        channel.is_busy = is_busy;
        channel.barrier = core::mem::take(&mut ended.barrier);
        self.requeue_all(link, ended);
    }

    /// Sends the current read's requests. Publishes go first, so that a forwarded message is stored
    /// before its original is acked.
    pub(super) fn flush(&mut self, link: &mut Link) {
        self.send_batch(link);
        link.flush_settlements(&mut self.settled);
        self.grant(link);
    }

    /// Sends a method's admin request and blocks its channel until the reply.
    pub(super) fn call_for(
        &mut self,
        link: &mut Link,
        caller: CallOrigin,
        call: Call,
        request: AdminRequest,
    ) {
        self.flush(link);
        self.occupy(caller.channel);
        link.ask(Waiting::Call(caller, call), request);
    }

    /// Blocks a channel's frames.
    pub(super) fn occupy(&mut self, number: u16) {
        if let Some(channel) = self.channels.find(number) {
            channel.is_busy = true;
        }
    }

    /// Whether the frame must wait: its channel is blocked, or it is a publish during an alarm.
    #[inline]
    pub(super) fn must_wait(&self, link: &Link, frame: &Frame<'_>) -> bool {
        if link.is_paused() && is_publish(frame) {
            return true;
        }
        frame.channel != 0 && self.is_busy(frame.channel)
    }

    /// Whether the channel is waiting for the engine.
    pub(super) fn is_busy(&self, number: u16) -> bool {
        self.channels.peek(number).is_some_and(Channel::is_blocked)
    }
}

#[inline]
pub(super) fn is_publish(frame: &Frame<'_>) -> bool {
    let id = const { basic::Publish::ID.to_bytes() };
    frame.frame_type == FrameType::Method && frame.payload.starts_with(&id)
}

/// Settlements have no reply, and a client may send one for each message that it publishes.
const fn is_settlement(method: &Method<'_>) -> bool {
    matches!(
        method,
        Method::Basic(basic::Method::Ack(_) | basic::Method::Nack(_) | basic::Method::Reject(_))
    )
}

const fn configures_channel(method: &Method<'_>) -> bool {
    matches!(
        method,
        Method::Basic(basic::Method::Qos(_) | basic::Method::Consume(_))
            | Method::Confirm(_)
            | Method::Tx(tx::Method::Select(_))
    )
}

/// Handles a frame on channel 0.
fn on_connection_frame(link: &mut Link, frame: Frame<'_>) -> Result<FrameEffect, Fault> {
    match frame.frame_type {
        FrameType::Heartbeat => return Ok(FrameEffect::Stay),
        FrameType::Method => {}
        FrameType::Header | FrameType::Body => {
            return Err(unexpected("content belongs to a channel"));
        }
    }
    let method = Method::decode(frame.payload).map_err(|error| bad_method(&error))?;
    match method {
        Method::Connection(connection::Method::Close(_)) => Ok(FrameEffect::Closed),
        Method::Connection(connection::Method::UpdateSecret(it)) => {
            if core::mem::replace(&mut link.protocol.is_renewing, true) {
                let text = "a new secret is being checked already";
                let fault = Fault::new(ReplyCode::CommandInvalid, text);
                return Err(fault.by(connection::UpdateSecret::ID));
            }
            link.access.login = Some(sasl::renewal(&*link.access.identity, it.new_secret));
            Ok(FrameEffect::Stay)
        }
        Method::Connection(_)
        | Method::Channel(_)
        | Method::Access(_)
        | Method::Exchange(_)
        | Method::Queue(_)
        | Method::Basic(_)
        | Method::Confirm(_)
        | Method::Tx(_) => {
            let text = "unexpected method in connection state running";
            Err(Fault::new(ReplyCode::ChannelError, text).by(method.id()))
        }
    }
}

/// The error for an undecodable method frame.
pub(super) fn bad_method(error: &MethodError) -> Fault {
    match error {
        MethodError::Unknown { id } => {
            let text = format!("unknown method ({},{})", id.class, id.method);
            Fault::new(ReplyCode::NotImplemented, text).by(*id)
        }
        MethodError::NoId { .. } => Fault::new(ReplyCode::FrameError, error.to_string()),
        MethodError::Malformed { id, error } => {
            let what = id.name().unwrap_or("method");
            Fault::of_layout(what, *error).by(*id)
        }
    }
}
