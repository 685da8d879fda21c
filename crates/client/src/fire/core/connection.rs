//! The state of a FireMQ connection: pending requests and publishes, and which frames are valid in
//! each phase.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf, BytesMut};
use tanda_wire::firemq::consume::{Ack, Credit, Nack};
use tanda_wire::firemq::frame::{
    FrameTooLarge, Framing, MAX_FRAME_BEFORE_WELCOME, PREAMBLE, Split, begin_frame, end_frame,
    split_frame, write_frame,
};
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::session::{Auth, Close, Hello, MECHANISM_PLAIN, Ping};
use tanda_wire::firemq::writer::MapWriter;
use tanda_wire::firemq::{Header, Op, PROTOCOL_VERSION, RawMap, ReplyCode, Value, capability};

use super::config::ConnectionConfig;
use super::event::{Event, ProtocolError};
use super::heartbeat::{Due, Heartbeat};
use super::outstanding::Outstanding;
use super::request::{PublishWriter, RequestWriter};
use crate::fire::error::Rejection;
use crate::fire::fields::Fields;
use crate::outbox::Outbox;
use crate::token::TokenLogin;

mod inbound;

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    Handshaking,
    Open,
    /// `close` was sent: replies still arrive, but no requests are sent.
    Closing,
    /// The peer's `close` was received and ours is queued. Further input is ignored.
    Closed(Rejection),
}

/// The contexts still pending when a connection ends, in submission order.
#[derive(Debug)]
pub struct Unanswered<C> {
    /// Requests without a reply.
    pub requests: Vec<C>,
    /// Publishes without a confirm.
    pub publishes: Vec<C>,
}

/// A connection, starting with its handshake. `C` is a caller-defined context, passed with each
/// request or publish and returned with its outcome.
///
/// After [`receive`](Self::receive), call [`next_event`](Self::next_event) until it returns `None`.
/// Any call may produce [`output`](Self::output) to send.
#[derive(Debug)]
pub struct Connection<C> {
    phase: Phase,
    heartbeat: Heartbeat,
    requests: BTreeMap<u64, C>,
    newest_rid: u64,
    publishes: Outstanding<C>,
    is_paused: bool,
    /// The server's frame size limit.
    len_max: u32,
    /// The incoming frame size limit: now, and after `welcome`.
    frame_bytes_max: (u32, u32),
    output: Outbox,
    pub(crate) token_login: TokenLogin,
    events: VecDeque<Event<C>>,
}

impl<C> Connection<C> {
    /// Creates a connection with `hello` queued for sending.
    ///
    /// # Errors
    /// Fails if the credentials and names are too long for the protocol.
    pub fn new(config: &ConnectionConfig, now_ms: u64) -> Result<Self, FrameTooLarge> {
        let mut output = Outbox::default();
        output.buffer().extend_from_slice(&PREAMBLE);
        let mut about = Fields::new()
            .set("name", config.name.as_str())
            .set("lang", "rust")
            .set("version", env!("CARGO_PKG_VERSION"));
        if !config.name.is_empty() {
            // Connection lists show this property, as for AMQP.
            about = about.set("connection_name", config.name.as_str());
        }
        let about = about.encode();
        let hello = Hello {
            ver: PROTOCOL_VERSION,
            vhost: &config.vhost,
            auth: Auth {
                mech: MECHANISM_PLAIN,
                user: &config.user,
                pass: &config.password,
            },
            heartbeat: config.heartbeat_s.into(),
            client: RawMap::from_checked(&about),
            caps: capability::VERSION_1.to_vec(),
        };
        let len_max = MAX_FRAME_BEFORE_WELCOME;
        write_frame(output.buffer(), Framing::Stream, &hello, len_max)?;
        Ok(Self {
            phase: Phase::Handshaking,
            heartbeat: Heartbeat::new(now_ms),
            requests: BTreeMap::new(),
            newest_rid: 0,
            publishes: Outstanding::new(),
            is_paused: false,
            len_max,
            frame_bytes_max: (len_max, config.frame_bytes_max),
            output,
            token_login: TokenLogin::default(),
            events: VecDeque::new(),
        })
    }

    /// Whether requests can be sent.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Whether the server has paused publishers. Publishing while paused makes the server stop
    /// reading from this connection.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Whether every request is answered and every publish confirmed.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.publishes.is_empty()
    }

    /// Whether both sides have closed and all of the output is sent.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        matches!(self.phase, Phase::Closed(_)) && self.output().is_empty()
    }

    /// Queues a request. `write` encodes it from `subject`, and `context` converts `subject` into
    /// the value returned with the reply. Call only while [`is_open`](Self::is_open).
    ///
    /// # Errors
    /// Returns `subject` if the frame exceeds the server's limit; nothing is sent.
    pub fn request<T>(
        &mut self,
        subject: T,
        context: impl FnOnce(T) -> C,
        write: impl FnOnce(&T, RequestWriter<'_>) -> Result<(), FrameTooLarge>,
    ) -> Result<(), (T, FrameTooLarge)> {
        debug_assert!(
            self.is_open(),
            "request sent while the connection is not open"
        );
        let rid = self.newest_rid + 1;
        let writer = RequestWriter {
            rid,
            out: self.output.buffer(),
            len_max: self.len_max,
        };
        match write(&subject, writer) {
            Ok(()) => {
                self.newest_rid = rid;
                self.requests.insert(rid, context(subject));
                Ok(())
            }
            Err(error) => Err((subject, error)),
        }
    }

    /// Queues a publish that requests a confirm. `write` encodes it from `subject`, and `context`
    /// converts `subject` into the value returned with the confirm. Call only while
    /// [`is_open`](Self::is_open).
    ///
    /// # Errors
    /// Returns `subject` if the frame exceeds the server's limit; nothing is sent.
    pub fn publish<T>(
        &mut self,
        subject: T,
        context: impl FnOnce(T) -> C,
        write: impl FnOnce(&T, PublishWriter<'_>) -> Result<(), FrameTooLarge>,
    ) -> Result<(), (T, FrameTooLarge)> {
        let seq = self.publishes.next_seq();
        match write(&subject, self.message(seq)) {
            Ok(()) => {
                self.publishes.push(context(subject));
                Ok(())
            }
            Err(error) => Err((subject, error)),
        }
    }

    /// Queues a publish without a confirm. Call only while [`is_open`](Self::is_open).
    ///
    /// # Errors
    /// Fails if the frame exceeds the server's limit; nothing is sent.
    pub fn post(&mut self, publish: &Publish<'_>, body: &[u8]) -> Result<(), FrameTooLarge> {
        self.message(0).write(publish, body)
    }

    /// Queues the second `hello` that replaces the token of the login, and returns its `rid`.
    pub(crate) fn send_token(&mut self, token: &str) -> Result<u64, FrameTooLarge> {
        self.newest_rid += 1;
        let auth = Fields::new()
            .set("mech", MECHANISM_PLAIN)
            .set("pass", token);
        let out = self.output.buffer();
        let start = begin_frame(out, Framing::Stream, Op::Hello);
        let mut header = MapWriter::begin(out);
        Value::from(self.newest_rid).encode(header.key("rid"));
        header.key("auth").extend(auth.encode());
        header.finish();
        end_frame(out, start, 0, self.len_max)?;
        Ok(self.newest_rid)
    }

    /// The negotiated interval; 0 without heartbeats.
    pub(crate) const fn heartbeat_ms(&self) -> u64 {
        self.heartbeat.interval_ms
    }

    pub(crate) fn probe(&mut self) {
        if !self.is_paused && self.requests.is_empty() && self.heartbeat.take_probe() {
            self.write_small(&Ping {});
        }
    }

    /// The IDs of the pending requests. A probe has an ID above all of theirs.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = u64> {
        let probe = self.heartbeat.probed_ms.map(|at_ms| u64::MAX - at_ms);
        self.requests.keys().copied().chain(probe)
    }

    /// Grants a subscription additional credit.
    pub fn credit(&mut self, sub: u64, credit: u32) {
        let credit = u64::from(credit);
        self.write_small(&Credit { sub, credit });
    }

    /// Acknowledges a delivery, or all up to it.
    pub fn ack(&mut self, ack: &Ack) {
        self.write_small(ack);
    }

    /// Negatively acknowledges a delivery, or all up to it.
    pub fn nack(&mut self, nack: &Nack) {
        self.write_small(nack);
    }

    /// Sends `close`. The server replies and closes the connection.
    pub fn close(&mut self) {
        if self.is_open() {
            self.write_close();
            self.phase = Phase::Closing;
        }
    }

    /// Consumes all complete frames in `input`.
    ///
    /// # Errors
    /// Any error is fatal to the connection. Events from earlier frames must still be drained.
    pub fn receive(&mut self, now_ms: u64, input: &mut BytesMut) -> Result<(), ProtocolError> {
        self.heartbeat.on_heard(now_ms);
        while let Split::Frame(frame) = split_frame(input, self.frame_bytes_max.0)? {
            let (consumed, header_at) = (frame.consumed, frame.payload_at - frame.header.len());
            let arriving = self.on_frame(&frame)?;
            let mut whole = input.split_to(consumed).freeze();
            whole.advance(header_at);
            if let Some(arriving) = arriving {
                self.on_message(arriving, whole);
            }
        }
        Ok(())
    }

    /// Returns the next event.
    #[must_use = "an event that is not handled is lost"]
    pub fn next_event(&mut self) -> Option<Event<C>> {
        self.events.pop_front()
    }

    /// Returns the bytes to reserve so that the partial frame [`receive`](Self::receive) left in
    /// `input` can be read at once.
    #[must_use]
    pub fn missing_bytes(&self, input: &[u8]) -> usize {
        match split_frame(input, self.frame_bytes_max.0) {
            Ok(Split::Incomplete { need_bytes }) => need_bytes.saturating_sub(input.len()),
            // The next `receive` handles complete and invalid frames.
            Ok(Split::Frame(_)) | Err(_) => 0,
        }
    }

    /// The bytes to send.
    #[must_use]
    pub fn output(&self) -> &[u8] {
        self.output.unsent()
    }

    /// Records that `bytes` bytes of the output were sent.
    pub fn on_sent(&mut self, bytes: usize, now_ms: u64) {
        self.output.on_sent(bytes);
        self.heartbeat.on_sent(now_ms);
    }

    /// When to call [`on_timer`](Self::on_timer) next, if ever, in milliseconds on the caller's
    /// clock.
    #[must_use]
    pub fn next_deadline_ms(&self) -> Option<u64> {
        if self.is_finished() {
            return Some(0);
        }
        self.heartbeat.deadline_ms()
    }

    /// Pings if the output has been idle, and checks that the peer is alive.
    ///
    /// # Errors
    /// `Silent` if nothing was received for two heartbeats, `Closed` once the server's `close` has
    /// been answered.
    pub fn on_timer(&mut self, now_ms: u64) -> Result<(), ProtocolError> {
        if let Phase::Closed(refusal) = &self.phase
            && self.output().is_empty()
        {
            return Err(ProtocolError::Closed(refusal.clone()));
        }
        match self.heartbeat.on_timer(now_ms) {
            Due::Nothing => {}
            Due::Dead => return Err(ProtocolError::Silent),
            Due::Ping => self.write_small(&Ping {}),
        }
        Ok(())
    }

    /// Consumes the connection and returns the contexts of pending requests and publishes.
    #[must_use]
    pub fn into_unanswered(self) -> Unanswered<C> {
        Unanswered {
            requests: self.requests.into_values().collect(),
            publishes: self.publishes.into_contexts().collect(),
        }
    }

    fn message(&mut self, seq: u64) -> PublishWriter<'_> {
        debug_assert!(
            self.is_open(),
            "publish sent while the connection is not open"
        );
        PublishWriter {
            seq,
            out: self.output.buffer(),
            len_max: self.len_max,
        }
    }

    /// Writes a frame that is too small to exceed any limit.
    fn write_small<'a, H: Header<'a>>(&mut self, header: &H) {
        if matches!(self.phase, Phase::Open | Phase::Closing) {
            let out = self.output.buffer();
            let written = write_frame(out, Framing::Stream, header, MAX_FRAME_BEFORE_WELCOME);
            debug_assert!(written.is_ok(), "{} is small", H::OP);
        }
    }

    fn write_close(&mut self) {
        let code = ReplyCode::Success;
        self.write_small(&Close { code, msg: "" });
    }
}

#[cfg(test)]
mod tests;
