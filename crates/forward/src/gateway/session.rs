//! One forwarder's session on the gateway.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::{
    AdminRequest, ConnId, ConnRequest, DeliveryBatch, Event, Millis, NodeId, Origin, PublishBatch,
    QueueEvent, QueueRequest, Request, manage,
};

use crate::packet::{ForwarderMessage, GatewayMessage, SessionId};
use crate::stream::{Broken, DataPacket, SessionStream, StreamMessage};
use crate::undo::undo_request;

/// The bits of a connection ID below its prefix.
const PREFIX_SHIFT: u32 = 40;
/// The limit per session. A process needs one prefix for its clients and a few for reserved IDs.
const PREFIXES_MAX: usize = 64;
const CONNECTIONS_MAX: usize = 1 << 20;
/// The gateway stops taking a session's requests while its unsent events exceed this size.
const OUTBOX_BYTES_MAX: usize = 8 << 20;

/// Issues the prefixes of the engine's connection IDs. The lowest and the highest are reserved.
#[derive(Debug, Default)]
pub(super) struct Prefixes {
    issued: u64,
}

impl Prefixes {
    const COUNT: u64 = (1 << (64 - PREFIX_SHIFT)) - 2;

    pub(super) fn is_forwarded(conn: ConnId) -> bool {
        (1..=Self::COUNT).contains(&(conn.0 >> PREFIX_SHIFT))
    }

    const fn issue(&mut self) -> u64 {
        self.issued = self.issued % Self::COUNT + 1;
        self.issued
    }
}

#[derive(Clone, Copy, Debug)]
struct Prefix {
    forwarder: u64,
    engine: u64,
}

#[derive(Debug)]
pub(super) struct GatewaySession {
    pub(super) node: NodeId,
    pub(super) id: SessionId,
    pub(super) stream: SessionStream<GatewayMessage, ForwarderMessage>,
    prefixes: Vec<Prefix>,
    /// The attached connections, by their IDs in the engine.
    conns: BTreeSet<ConnId>,
    /// The messages that wait for the window, with their weights.
    outbox: VecDeque<(GatewayMessage, usize)>,
    outbox_bytes: usize,
    has_paused: bool,
}

impl GatewaySession {
    pub(super) const fn new(now: Millis, node: NodeId, id: SessionId, is_local: bool) -> Self {
        Self {
            node,
            id,
            stream: SessionStream::new(now, is_local),
            prefixes: Vec::new(),
            conns: BTreeSet::new(),
            outbox: VecDeque::new(),
            outbox_bytes: 0,
            has_paused: false,
        }
    }

    pub(super) fn next_request(
        &mut self,
        prefixes: &mut Prefixes,
    ) -> Result<Option<Request>, Broken> {
        while self.outbox_bytes <= OUTBOX_BYTES_MAX
            && let Some(message) = self.stream.next_message()
        {
            match message {
                ForwarderMessage::Request(request) => {
                    return self.admit(request, prefixes).map(Some);
                }
                ForwarderMessage::Quiet => self.has_paused = true,
            }
        }
        Ok(None)
    }

    /// Checks a request, and replaces its connection ID with the engine's.
    fn admit(&mut self, mut request: Request, prefixes: &mut Prefixes) -> Result<Request, Broken> {
        let id = match &mut request {
            Request::Conn(conn, _) => conn,
            Request::Queue(reply, _) | Request::Kv(reply, _) | Request::Admin { reply, .. } => {
                &mut reply.conn
            }
            Request::Sub(sub, _) | Request::Watch(sub, _) => &mut sub.conn,
            Request::ScriptDone { .. } => return Err(Broken),
        };
        let (own, conn) = (*id, self.engine_conn(*id, prefixes)?);
        *id = conn;
        if let Request::Conn(_, request) = &mut request {
            self.admit_conn_request(own, conn, request)?;
        } else if let Request::Queue(
            _,
            QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _),
        ) = &mut request
        {
            batch.blockable = batch.blockable.and(Some(conn));
            if !self.stream.is_local() && !has_valid_spans(batch) {
                return Err(Broken);
            }
        } else if let Request::Admin { request, .. } = &request
            && let AdminRequest::Manage(request) = request
            && let manage::Request::Import(manage::import::Request::ImportMessages(it)) = &**request
            && !has_valid_spans(&it.batch)
        {
            return Err(Broken);
        }
        Ok(request)
    }

    fn admit_conn_request(
        &mut self,
        own: ConnId,
        conn: ConnId,
        request: &mut ConnRequest,
    ) -> Result<(), Broken> {
        match request {
            ConnRequest::Attach(attachment) => {
                if self.conns.len() >= CONNECTIONS_MAX || !self.conns.insert(conn) {
                    return Err(Broken);
                }
                attachment.origin = Origin {
                    node: self.node,
                    incarnation: self.id.incarnation,
                    conn: own,
                };
            }
            ConnRequest::Disconnect => _ = self.conns.remove(&conn),
            ConnRequest::Connect(_) | ConnRequest::Detach => return Err(Broken),
            ConnRequest::Drained(_)
            | ConnRequest::Adopt(_)
            | ConnRequest::Pool(..)
            | ConnRequest::CancelWait(_)
            | ConnRequest::GotUndelivered(_) => {}
        }
        Ok(())
    }

    fn engine_conn(&mut self, conn: ConnId, prefixes: &mut Prefixes) -> Result<ConnId, Broken> {
        let forwarder = conn.0 >> PREFIX_SHIFT;
        if let Some(known) = self.prefixes.iter().find(|it| it.forwarder == forwarder) {
            return Ok(with_prefix(conn, known.engine));
        }
        if self.prefixes.len() == PREFIXES_MAX {
            return Err(Broken);
        }
        let engine = prefixes.issue();
        self.prefixes.push(Prefix { forwarder, engine });
        Ok(with_prefix(conn, engine))
    }

    /// The forwarder's ID for a connection of the engine; `None` if another session owns it.
    pub(super) fn forwarder_conn(&self, conn: ConnId) -> Option<ConnId> {
        let engine = conn.0 >> PREFIX_SHIFT;
        let known = self.prefixes.iter().find(|it| it.engine == engine)?;
        Some(with_prefix(conn, known.forwarder))
    }

    pub(super) fn push(&mut self, message: GatewayMessage) {
        let bytes = message.weight_bytes();
        self.outbox_bytes += bytes;
        self.outbox.push_back((message, bytes));
    }

    pub(super) fn take_packet(
        &mut self,
        now: Millis,
    ) -> Result<Option<DataPacket<GatewayMessage>>, Broken> {
        let is_local = self.stream.is_local();
        self.stream.take_packet(now, || {
            let (mut message, bytes) = self.outbox.pop_front()?;
            self.outbox_bytes -= bytes;
            if !is_local && let GatewayMessage::Event(_, Event::Queue(_, event)) = &mut message {
                trim_chunks(event);
            }
            Some(message)
        })
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.has_paused && !self.stream.has_messages()
    }

    /// Appends to `cleanup` the request `last` for each connection, and an undo request for each
    /// unsent event.
    pub(super) fn end(self, last: &ConnRequest, cleanup: &mut VecDeque<Request>) {
        cleanup.extend(self.conns.iter().map(|it| Request::Conn(*it, last.clone())));
        // Newest first, so that list items regain their order.
        for (message, _) in self.outbox.iter().rev() {
            if let GatewayMessage::Event(conn, event) = message
                && let Some(prefix) =
                    (self.prefixes.iter()).find(|it| it.forwarder == conn.0 >> PREFIX_SHIFT)
            {
                cleanup.extend(undo_request(with_prefix(*conn, prefix.engine), event));
            }
        }
    }
}

const fn with_prefix(conn: ConnId, prefix: u64) -> ConnId {
    ConnId((prefix << PREFIX_SHIFT) | (conn.0 & ((1 << PREFIX_SHIFT) - 1)))
}

fn has_valid_spans(batch: &PublishBatch) -> bool {
    let mut contents = batch.items.iter().map(|item| item.content);
    contents.all(|span| u64::from(span.start) + u64::from(span.len) <= batch.data.len() as u64)
}

/// Cuts the chunks of a delivery down to its contents. A chunk is a piece of the log, and most of
/// it may belong to other messages.
fn trim_chunks(event: &mut QueueEvent) {
    let batch = if let QueueEvent::Delivery(batch) = event {
        Some(batch)
    } else if let QueueEvent::Got(Ok(got)) = event {
        got.batch.as_mut()
    } else {
        None
    };
    let Some(DeliveryBatch { items, chunks, .. }) = batch else {
        return;
    };
    let old = core::mem::take(chunks);
    let mut small = Vec::new();
    // The first chunk holds the contents that are too small for a chunk of their own.
    chunks.push(bytes::Bytes::new());
    for item in items {
        let chunk = old.get(item.chunk as usize);
        let range = item.start as usize..item.start as usize + item.len as usize;
        let Some((chunk, content)) = chunk.and_then(|it| Some((it, it.get(range)?))) else {
            item.chunk = u32::MAX;
            continue;
        };
        match u32::try_from(small.len()) {
            Ok(start) if !item.is_shared() => {
                (item.chunk, item.start) = (0, start);
                small.extend_from_slice(content);
            }
            Ok(_) | Err(_) => {
                (item.chunk, item.start) = (u32::try_from(chunks.len()).unwrap_or(u32::MAX), 0);
                chunks.push(chunk.slice_ref(content));
            }
        }
    }
    if let Some(first) = chunks.first_mut() {
        *first = small.into();
    }
}
