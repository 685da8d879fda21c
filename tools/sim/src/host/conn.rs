//! The broker side of a connection, and the bytes in flight in both directions.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tanda_model::{
    ApiKeyTable, ClusterView, ConnRequest, DeliveryItem, Event, Got, Millis, QueueEvent,
    QueueRequest, Request, WatchEvent,
};
use tanda_session::{LeaseGuard, Session};

use crate::invariants::bounded_memory::Bounds;

pub(crate) struct Conn {
    pub(crate) session: Box<dyn Session>,
    /// Read from the socket, not yet taken by the session.
    pub(crate) input: BytesMut,
    pub(crate) to_broker: BytesMut,
    pub(crate) to_client: BytesMut,
    pub(crate) mail: VecDeque<Event>,
    /// The client's index in the world.
    pub(crate) client: usize,
    pub(crate) far_end: FarEnd,
    /// No bytes reach the broker before this time.
    pub(crate) to_broker_from: Millis,
    /// No bytes reach the client before this time.
    pub(crate) to_client_from: Millis,
    /// Bytes that the network buffers for a client that does not read.
    pub(crate) window_bytes: usize,
    /// Bytes sent so far.
    pub(crate) sent_bytes: u64,
    /// The API key table that the session last received.
    pub(super) keys: Option<Arc<ApiKeyTable>>,
    /// The view of the cluster that the session last received.
    pub(super) view: Option<Arc<ClusterView>>,
    /// The alarm that the session last received.
    pub(super) alarm: Option<&'static str>,
    pub(super) hears_alarms: bool,
    /// The engine has blocked the connection for the memory of its queues.
    pub(crate) is_restricted: bool,
    /// Whether the session detects dead peers.
    pub(crate) has_pings: bool,
    pub(crate) load: Load,
    pub(super) lease_guard: LeaseGuard,
    /// The connection's memory limits.
    pub(super) bounds: Bounds,
    /// A socket timeout has expired.
    pub(crate) is_given_up: bool,
    /// The connection must close without another write.
    pub(super) is_cut_off: bool,
    /// When bytes were last read.
    pub(super) read_at: Millis,
    /// Since when the output has made no progress.
    blocked_at: Option<Millis>,
}

/// The state of the client side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FarEnd {
    Open,
    /// The client has shut down sending and still reads. The broker has not noticed yet.
    HalfClosed,
    /// The connection is broken. The broker notices at its next poll.
    Cut,
    /// The client is gone without any signal to the broker.
    Vanished,
}

/// Deliveries buffered in the session, as the engine counts them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    /// Released, and not reported as drained.
    pub(crate) budget_bytes: u64,
    /// The largest single delivery so far.
    pub(crate) heaviest_bytes: u64,
    /// The largest get so far. Gets are exempt from the budget.
    pub(crate) got_bytes: u64,
    /// Items of the largest request so far.
    pub(crate) items_max: usize,
}

/// The server's timeout for an incomplete frame and for a peer that does not read.
pub(crate) const SOCKET_TIMEOUT_MS: u64 = 60_000;

impl Conn {
    pub(crate) fn new(
        client: usize,
        window_bytes: usize,
        session: Box<dyn Session>,
        bounds: Bounds,
        now: Millis,
    ) -> Self {
        Self {
            session,
            bounds,
            input: BytesMut::new(),
            to_broker: BytesMut::new(),
            to_client: BytesMut::new(),
            mail: VecDeque::new(),
            client,
            far_end: FarEnd::Open,
            to_broker_from: Millis(0),
            to_client_from: Millis(0),
            window_bytes,
            sent_bytes: 0,
            keys: None,
            view: None,
            alarm: None,
            hears_alarms: false,
            is_restricted: false,
            has_pings: true,
            load: Load::default(),
            lease_guard: LeaseGuard::default(),
            is_given_up: false,
            is_cut_off: false,
            read_at: now,
            blocked_at: None,
        }
    }

    /// Whether the client still reads.
    pub(crate) const fn is_read(&self) -> bool {
        matches!(self.far_end, FarEnd::Open | FarEnd::HalfClosed)
    }

    /// Whether the client will send nothing beyond the bytes in flight.
    pub(crate) const fn is_ended(&self) -> bool {
        matches!(self.far_end, FarEnd::Cut | FarEnd::HalfClosed)
    }

    /// Updates the load for a request to the engine.
    pub(crate) fn note(&mut self, request: &Request) {
        self.lease_guard.on_request(request);
        let items = match request {
            Request::Queue(_, QueueRequest::Publish(batch)) => batch.items.len(),
            Request::Queue(_, QueueRequest::Settle(batch)) => batch.items.len(),
            Request::Conn(_, ConnRequest::Drained(bytes)) => {
                let load = self.load.budget_bytes;
                self.load.budget_bytes = load.saturating_sub(*bytes);
                return;
            }
            Request::Conn(
                _,
                ConnRequest::Connect(_)
                | ConnRequest::Disconnect
                | ConnRequest::Pool(..)
                | ConnRequest::CancelWait(_)
                | ConnRequest::GotUndelivered(_)
                | ConnRequest::Attach(_)
                | ConnRequest::Adopt(_)
                | ConnRequest::Detach,
            )
            | Request::Sub(..)
            | Request::Queue(_, QueueRequest::Get(_) | QueueRequest::Transaction(..))
            | Request::Admin { .. }
            | Request::Kv(..)
            | Request::Watch(..)
            | Request::ScriptDone { .. } => return,
        };
        self.load.items_max = self.load.items_max.max(items);
    }

    /// Updates the load for an event from the engine.
    pub(crate) fn load_with(&mut self, event: &Event) {
        if let Event::Queue(
            _,
            QueueEvent::Got(Ok(Got {
                batch: Some(batch), ..
            })),
        ) = event
        {
            self.load.budget_bytes += batch.budget_bytes();
            self.load.got_bytes = self.load.got_bytes.max(batch.budget_bytes());
        }
        if let Event::Watch(_, WatchEvent::Message(message)) = event {
            self.load.budget_bytes += message.budget_bytes();
            self.load.heaviest_bytes = self.load.heaviest_bytes.max(message.budget_bytes());
        }
        if let Event::Queue(_, QueueEvent::Delivery(batch)) = event {
            self.load.budget_bytes += batch.budget_bytes();
            let items = batch.items.iter().map(DeliveryItem::budget_bytes);
            let heaviest = items.max().unwrap_or(0);
            self.load.heaviest_bytes = self.load.heaviest_bytes.max(heaviest);
        }
    }

    pub(crate) const fn on_read(&mut self, now: Millis) {
        self.read_at = now;
    }

    /// Records that the network accepted `count` bytes of output.
    pub(crate) fn on_taken(&mut self, now: Millis, count: usize) {
        if self.session.output().is_empty() {
            self.blocked_at = None;
        } else if count > 0 || self.blocked_at.is_none() {
            self.blocked_at = Some(now);
        }
    }

    /// The deadline for a peer that stopped mid-frame or does not read.
    pub(crate) fn socket_deadline(&self) -> Option<Millis> {
        let in_a_frame = !self.input.is_empty() && self.session.wants_read();
        let read = in_a_frame.then(|| self.read_at.after_ms(SOCKET_TIMEOUT_MS));
        let written = self.blocked_at.map(|at| at.after_ms(SOCKET_TIMEOUT_MS));
        read.into_iter().chain(written).min()
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let own = tanda_session::earlier(self.session.next_deadline(), self.lease_guard.deadline());
        own.into_iter().chain(self.socket_deadline()).min()
    }

    /// Decodes frames that were read while the session had no capacity.
    pub(crate) fn decode_rest(&mut self, now: Millis) {
        if !self.input.is_empty() && self.session.wants_input() {
            self.session.on_bytes(now, &mut self.input);
        }
    }

    /// Takes up to `most` bytes that are in flight to the client.
    pub(crate) fn take_for_client(&mut self, most: usize) -> Vec<u8> {
        let count = most.min(self.to_client.len());
        let mut bytes = vec![0; count];
        self.to_client.copy_to_slice(&mut bytes);
        bytes
    }

    /// Whether the session is closing and has sent all its output.
    pub(crate) fn is_finished(&mut self) -> bool {
        self.session.is_closing() && self.session.output().is_empty()
    }
}
