//! The state of a Fila connection: pending request IDs, and which frames are valid in each phase.

use std::collections::{BTreeMap, HashMap, VecDeque};

use bytes::{Bytes, BytesMut};
use tanda_wire::fila::consume::{CancelConsume, Credit};
use tanda_wire::fila::control::{
    CancelledPing, Disconnect, Handshake, HandshakeOk, NamePing, Ping, Pong,
};
use tanda_wire::fila::delivery::DeliveryBatch;
use tanda_wire::fila::frame::{
    FrameHeader, MAX_FRAME_DEFAULT, effective_max_frame, write_body, write_frame_split,
};
use tanda_wire::fila::{Body, Capabilities, EncodeError, ErrorCode, Opcode, PROTOCOL_VERSION};

use super::config::ConnectionConfig;
use super::event::{Event, Failure, ProtocolError};
use super::handshake::decode_response;
use super::inbound::{Inbound, Splitter};
use super::keepalive::{Due, Keepalive};
use super::readiness::Readiness;
use crate::error::Rejection;
use crate::outbox::Outbox;
use crate::token::TokenLogin;

/// Request ID of the handshake.
const HANDSHAKE_ID: u32 = 0;
/// The highest request ID a client may use; the lowest is 1.
const REQUEST_ID_MAX: u32 = 0x7FFF_FFFF;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Handshaking,
    Open,
    /// A `Disconnect` was sent or received: responses still arrive, but no requests are sent.
    Closing,
}

#[derive(Debug)]
enum RequestState<C> {
    Awaiting { context: C, answer: Opcode },
    Subscription,
}

/// A connection, starting with its handshake. `C` is a caller-defined context, passed with each
/// request and returned with its response or failure.
///
/// After [`receive`](Self::receive), call [`next_event`](Self::next_event) until it returns `None`.
/// Any call may produce [`output`](Self::output) to send.
#[derive(Debug)]
pub struct Connection<C> {
    phase: Phase,
    readiness: Readiness,
    splitter: Splitter,
    keepalive: Keepalive,
    entries: HashMap<u32, RequestState<C>>,
    newest_id: u32,
    pub(crate) peer_frame_bytes_max: u32,
    /// The server has the capability `RESUME`.
    pub(crate) has_resume: bool,
    /// The server has sent `Disconnect`.
    pub(crate) is_peer_closing: bool,
    output: Outbox,
    pub(crate) token_login: TokenLogin,
    events: VecDeque<Event<C>>,
}

impl<C> Connection<C> {
    /// Creates a connection with its handshake queued for sending.
    ///
    /// # Errors
    /// Fails if the API key is too long for the protocol.
    pub fn new(config: &ConnectionConfig, now_ms: u64) -> Result<Self, EncodeError> {
        Self::offering(Capabilities::CREDIT_FLOW_CONTROL, config, now_ms)
    }

    /// The caller must write the request bodies that these capabilities need.
    pub(crate) fn offering(
        client_capabilities: Capabilities,
        config: &ConnectionConfig,
        now_ms: u64,
    ) -> Result<Self, EncodeError> {
        let handshake = Handshake {
            protocol_version: PROTOCOL_VERSION,
            api_key: config.api_key.as_deref(),
            client_capabilities,
        };
        let mut output = Outbox::default();
        write_body(output.buffer(), HANDSHAKE_ID, MAX_FRAME_DEFAULT, &handshake)?;
        Ok(Self {
            phase: Phase::Handshaking,
            readiness: Readiness::Known { is_ready: true },
            splitter: Splitter::new(MAX_FRAME_DEFAULT, config.reassembly),
            keepalive: Keepalive::new(config.keepalive, now_ms),
            entries: HashMap::new(),
            newest_id: 0,
            peer_frame_bytes_max: MAX_FRAME_DEFAULT,
            has_resume: false,
            is_peer_closing: false,
            output,
            token_login: TokenLogin::default(),
            events: VecDeque::new(),
        })
    }

    /// Whether requests can be sent.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open)
    }

    /// Whether the connection is closing, with no pending requests and no unsent output.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.phase == Phase::Closing && self.entries.is_empty() && self.output().is_empty()
    }

    /// Appends a request's frames to the output. `body` writes the body; `context` is returned with
    /// the response. A `Consume` keeps its request ID until the subscription ends.
    ///
    /// Call only while [`is_open`](Self::is_open).
    ///
    /// # Errors
    /// Returns the context and the error of `body`; nothing is sent.
    pub fn request(
        &mut self,
        opcode: Opcode,
        context: C,
        body: impl FnOnce(&C, &mut Vec<u8>) -> Result<(), EncodeError>,
    ) -> Result<u32, (C, EncodeError)> {
        debug_assert!(
            self.is_open(),
            "request sent while the connection is not open"
        );
        let request_id = self.free_id();
        let header = FrameHeader::new(opcode, request_id);
        let written = write_frame_split(
            self.output.buffer(),
            header,
            self.peer_frame_bytes_max,
            |out| body(&context, out),
        );
        if let Err(error) = written {
            return Err((context, error));
        }
        if let Some(answer) = opcode.answer() {
            self.entries
                .insert(request_id, RequestState::Awaiting { context, answer });
        }
        Ok(request_id)
    }

    /// Names the connection. The caller has checked the name's length.
    pub(crate) fn send_name(&mut self, name: &str) {
        let request_id = self.free_id();
        self.write_control(request_id, &NamePing::new(name));
    }

    /// Asks a node of a cluster whether it can serve.
    pub(crate) fn ask_readiness(&mut self) {
        if self.readiness == Readiness::Unasked {
            let request_id = self.free_id();
            self.readiness = Readiness::ask(self.output.buffer(), request_id);
        }
    }

    pub(crate) const fn is_ready(&self) -> Option<bool> {
        self.readiness.is_ready()
    }

    /// The ID and the expected response of each pending request.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = (u32, Opcode)> {
        self.entries.iter().filter_map(|(id, entry)| match entry {
            RequestState::Awaiting { answer, .. } => Some((*id, *answer)),
            RequestState::Subscription => None,
        })
    }

    /// Asks the server to replace the token of the login, and returns the request ID.
    pub(crate) fn send_token(&mut self, token: &str) -> Result<u64, EncodeError> {
        let request_id = self.free_id();
        // This ping has the layout of the one that names a connection.
        let ping = NamePing {
            marker: "tanda:token",
            name: token,
        };
        write_body(
            self.output.buffer(),
            request_id,
            self.peer_frame_bytes_max,
            &ping,
        )?;
        Ok(request_id.into())
    }

    /// Grants credit to a live subscription; does nothing for another request ID.
    pub fn grant(&mut self, request_id: u32, additional_credit: u32) {
        if self.is_subscribed(request_id) && self.is_open() {
            self.write_control(request_id, &Credit { additional_credit });
        }
    }

    /// Cancels a subscription. Deliveries already in flight are ignored.
    pub fn cancel(&mut self, request_id: u32) {
        if self.is_subscribed(request_id) {
            self.entries.remove(&request_id);
            if self.is_open() {
                self.write_control(request_id, &CancelConsume {});
            }
        }
    }

    /// Like [`cancel`](Self::cancel), but deliveries already in flight are still reported.
    pub(crate) fn stop_deliveries(&mut self, request_id: u32) {
        self.write_control(request_id, &CancelConsume {});
    }

    /// Sends `Disconnect` and ends all subscriptions. The server responds to pending requests, then
    /// closes.
    pub fn disconnect(&mut self) {
        if self.is_open() {
            let request_id = self.free_id();
            self.write_control(request_id, &Disconnect {});
            self.phase = Phase::Closing;
            self.entries
                .retain(|_, entry| matches!(entry, RequestState::Awaiting { .. }));
        }
    }

    /// Consumes all complete frames in `input`.
    ///
    /// # Errors
    /// Any error is fatal to the connection. Events from earlier frames must still be drained.
    pub fn receive(&mut self, now_ms: u64, input: &mut BytesMut) -> Result<(), ProtocolError> {
        self.keepalive.on_heard(now_ms);
        while let Some(inbound) = self.splitter.next(input)? {
            self.on_frame(inbound)?;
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
        self.splitter.missing_bytes(input)
    }

    /// The bytes to send.
    #[must_use]
    pub fn output(&self) -> &[u8] {
        self.output.unsent()
    }

    /// Records that `bytes` bytes of the output were sent.
    pub fn on_sent(&mut self, bytes: usize) {
        self.output.on_sent(bytes);
        self.keepalive.on_sent(bytes);
    }

    /// When to call [`on_timer`](Self::on_timer) next, in milliseconds on the caller's clock.
    #[must_use]
    pub const fn next_deadline_ms(&self) -> u64 {
        self.keepalive.deadline_ms()
    }

    /// Pings an idle peer.
    ///
    /// # Errors
    /// `Silent` if the peer did not respond in time.
    pub fn on_timer(&mut self, now_ms: u64) -> Result<(), ProtocolError> {
        match self.keepalive.on_timer(now_ms, !self.output().is_empty()) {
            Due::Nothing => Ok(()),
            Due::Dead => Err(ProtocolError::Silent),
            Due::Ping => {
                // No pings are allowed during the handshake, but the deadline still applies.
                if self.phase != Phase::Handshaking {
                    let request_id = self.free_id();
                    self.write_control(request_id, &Ping {});
                }
                Ok(())
            }
        }
    }

    /// Consumes the connection and returns the contexts of pending requests, oldest first.
    #[must_use]
    pub fn into_unanswered(self) -> Vec<C> {
        let by_age: BTreeMap<u32, RequestState<C>> = self.entries.into_iter().collect();
        let contexts = by_age.into_values().filter_map(|entry| match entry {
            RequestState::Awaiting { context, .. } => Some(context),
            RequestState::Subscription => None,
        });
        contexts.collect()
    }

    fn is_subscribed(&self, request_id: u32) -> bool {
        matches!(
            self.entries.get(&request_id),
            Some(RequestState::Subscription)
        )
    }

    /// Allocates the next unused request ID.
    fn free_id(&mut self) -> u32 {
        loop {
            self.newest_id = if self.newest_id >= REQUEST_ID_MAX {
                1
            } else {
                self.newest_id + 1
            };
            let id = self.newest_id;
            if !self.entries.contains_key(&id) && !self.splitter.is_unfinished(id) {
                return id;
            }
        }
    }

    /// Encoding a control frame cannot fail.
    fn write_control<'b, B: Body<'b>>(&mut self, request_id: u32, body: &B) {
        let written = write_body(
            self.output.buffer(),
            request_id,
            self.peer_frame_bytes_max,
            body,
        );
        debug_assert!(written.is_ok(), "{} has a bounded size", B::OPCODE);
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "every other opcode is treated as a response"
    )]
    fn on_frame(&mut self, inbound: Inbound) -> Result<(), ProtocolError> {
        let Inbound { header, body } = inbound;
        if self.phase == Phase::Handshaking {
            match decode_response(header.opcode, &body)? {
                Ok(ok) => self.on_accepted(ok),
                Err(rejection) => {
                    self.phase = Phase::Closing;
                    self.events.push_back(Event::Refused(rejection));
                }
            }
            return Ok(());
        }
        let request_id = header.request_id;
        match header.opcode {
            Opcode::Delivery => self.on_delivery(request_id, body),
            Opcode::Ping => self.on_ping(request_id, &body),
            opcode if self.readiness.on_frame(opcode, request_id) => {}
            Opcode::Pong if self.token_login.on_reply(request_id.into()) => {}
            Opcode::Disconnect => {
                self.phase = Phase::Closing;
                self.is_peer_closing = true;
                self.events.push_back(Event::Closing);
            }
            Opcode::Error => return self.on_error_frame(request_id, &body),
            opcode => self.on_answer(request_id, opcode, body),
        }
        Ok(())
    }

    fn on_ping(&mut self, request_id: u32, body: &[u8]) {
        self.write_control(request_id, &Pong {});
        if let Ok(ping) = CancelledPing::decode(body)
            && ping.marker == CancelledPing::MARKER
        {
            self.events
                .push_back(Event::Cancelled(ping.subscription, ping.message_id));
        }
    }

    fn on_accepted(&mut self, ok: HandshakeOk) {
        self.peer_frame_bytes_max = effective_max_frame(ok.max_frame_size);
        self.splitter.allow_frame_bytes(self.peer_frame_bytes_max);
        self.has_resume = ok.server_capabilities.contains(Capabilities::RESUME);
        self.phase = Phase::Open;
        if ok.node_id != 0 {
            self.keepalive.on_cluster();
            self.readiness = Readiness::Unasked;
        }
        self.events.push_back(Event::Ready(ok));
    }

    /// Ignores deliveries for cancelled or unknown subscriptions.
    fn on_delivery(&mut self, request_id: u32, body: Bytes) {
        match self.entries.get(&request_id) {
            Some(RequestState::Subscription) => {}
            Some(RequestState::Awaiting { .. }) => {
                return self.on_answer(request_id, Opcode::Delivery, body);
            }
            None => return,
        }
        match DeliveryBatch::decode_header(&body) {
            Ok(batch) => {
                let messages = batch.item_count();
                self.events.push_back(Event::Delivery {
                    request_id,
                    messages,
                    body,
                });
            }
            Err(error) => {
                let failure = Failure::InvalidFrame(format!("Delivery cannot be read: {error}"));
                self.cancel(request_id);
                self.events.push_back(Event::SubscriptionEnded {
                    request_id,
                    failure,
                });
            }
        }
    }

    fn on_error_frame(&mut self, request_id: u32, body: &[u8]) -> Result<(), ProtocolError> {
        let decoded = Rejection::decode(body);
        let login = &mut self.token_login;
        let failure = match &decoded {
            Ok(it) if login.on_error(request_id.into(), it) => return Ok(()),
            Ok(it) if it.code == ErrorCode::Unauthorized && login.on_unauthenticated(it) => {
                return Ok(());
            }
            Ok(rejection) => Failure::Rejected(rejection.clone()),
            Err(error) => Failure::InvalidFrame(format!("Error cannot be read: {error}")),
        };
        if self.is_subscribed(request_id) {
            // Some errors leave the subscription open on the server; cancelling an ended one is
            // harmless.
            self.cancel(request_id);
            self.events.push_back(Event::SubscriptionEnded {
                request_id,
                failure,
            });
            return Ok(());
        }
        if let Some(RequestState::Awaiting { context, .. }) = self.entries.remove(&request_id) {
            self.events.push_back(Event::Failed { context, failure });
            return Ok(());
        }
        match decoded {
            Ok(rejection) => {
                self.events.push_back(Event::Complaint(rejection));
                Ok(())
            }
            Err(error) => Err(ProtocolError::Decode {
                opcode: Opcode::Error,
                error,
            }),
        }
    }

    /// Per `Handling Unknown Opcodes`: an unexpected opcode fails its request, so that the request
    /// never hangs. Frames for unknown requests are ignored.
    fn on_answer(&mut self, request_id: u32, opcode: Opcode, body: Bytes) {
        let Some(RequestState::Awaiting { context, answer }) = self.take_awaiting(request_id)
        else {
            return;
        };
        if opcode != answer {
            let failure = Failure::InvalidFrame(format!("received {opcode} instead of {answer}"));
            self.events.push_back(Event::Failed { context, failure });
            return;
        }
        if answer == Opcode::ConsumeOk {
            self.entries.insert(request_id, RequestState::Subscription);
        }
        self.events.push_back(Event::Answer {
            request_id,
            context,
            body,
        });
    }

    /// Removes a pending request's entry, but not a live subscription's.
    fn take_awaiting(&mut self, request_id: u32) -> Option<RequestState<C>> {
        if self.is_subscribed(request_id) {
            return None;
        }
        self.entries.remove(&request_id)
    }
}

#[cfg(test)]
mod tests;
