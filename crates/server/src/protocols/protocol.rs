//! State shared by all connections of a protocol.

use std::{fmt, ops::Deref, sync::Arc, time::Duration};

use tanda_model::{ConnId, Millis};
use tanda_runtime::{
    client::LocalClient,
    clock::Clock,
    listen::{ConnectionSlot, Service, Socket},
    login::{audit::Audit, users::Authenticator},
    registry::Registry,
    shard::Shard,
};
use tanda_session::Session;
use tokio::sync::watch;

use super::{connection::Connection, memory::ConnectionMemory, stream::Stream};

/// A messaging protocol.
pub(crate) trait Protocol: fmt::Debug + Send + Sync + 'static {
    /// Per-connection state.
    type Session: Session + Send;

    /// The protocol's name for operators.
    const NAME: &'static str;

    /// Creates the session for a new connection.
    fn session(&self, conn: ConnId, now: Millis, stream: &Stream) -> Self::Session;
}

/// State shared by all connections of all protocols.
#[derive(Clone, Debug)]
pub(crate) struct SharedContext {
    pub(crate) shard: Shard,
    pub(crate) client: LocalClient,
    pub(crate) has_broker_wide_throttles: bool,
    pub(crate) clock: Clock,
    /// How long a connection may stall in the middle of a frame.
    pub(crate) frame_timeout: Duration,
    pub(crate) memory: Arc<ConnectionMemory>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) registry: Arc<Registry>,
}

impl SharedContext {
    /// Creates the service for `protocol`.
    pub(crate) fn service<P>(&self, protocol: P) -> ProtocolService<P> {
        ProtocolService {
            protocol,
            context: self.clone(),
        }
    }
}

/// Serves connections of one protocol.
#[derive(Debug)]
pub(crate) struct ProtocolService<P> {
    pub(super) protocol: P,
    pub(super) context: SharedContext,
}

impl<P> Deref for ProtocolService<P> {
    type Target = SharedContext;

    fn deref(&self) -> &SharedContext {
        &self.context
    }
}

impl<P: Protocol> ProtocolService<P> {
    /// Serves one connection over any transport until it closes.
    pub(crate) async fn serve_stream(
        self: Arc<Self>,
        stream: Stream,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) {
        Connection::new(self, stream, slot, stop).run().await;
    }
}

impl<P: Protocol> Service for ProtocolService<P> {
    async fn serve(
        self: Arc<Self>,
        socket: Socket,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) {
        self.serve_stream(Stream::Socket(socket), slot, stop).await;
    }
}
