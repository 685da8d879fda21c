//! Code shared by all listeners: accepting, connection limits, TLS, eviction of idle connections,
//! and shutdown.
//!
//! It owns each socket until a [`Service`] takes it, and knows no protocol.
//!
//! ```text
//!  TcpListener ─► permit ─► task: PROXY header, TLS handshake (with a timeout) ─► Service::serve
//! ```

mod client_addr;
pub mod connection_limit;
mod dead_peer;
mod eviction;
mod handshake;
mod proxies;
pub mod proxy_header;
mod socket;
pub mod startup_gate;

pub use client_addr::ClientAddr;
pub use eviction::{Busy, ConnectionSlot};
pub use proxies::Proxies;
pub use socket::Socket;
pub use socket::TlsDetails;

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rustls::ServerConfig;
use tanda_model::Millis;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::{AbortHandle, Id, JoinError, JoinSet},
    time::{Instant, timeout_at},
};

use crate::{
    host::open_files,
    listen::connection_limit::{ConnectionLimit, Permit, RejectionCounter},
};

use dead_peer::DeadPeerDetector;
use eviction::IdleClock;
use handshake::Handshake;

/// Pause after a failed accept, which usually means too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves the connections of a listener.
pub trait Service: Send + Sync + 'static {
    /// Serves one connection until it closes, or soon after `stop` is set. Marks the slot as busy
    /// while the connection must not be evicted.
    fn serve(
        self: Arc<Self>,
        socket: Socket,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + Send;
}

/// The accept loop of one listener.
#[derive(Debug)]
pub struct AcceptLoop<S> {
    config: ListenerConfig,
    service: Arc<S>,
    listener: TcpListener,
    keepalive_idle: Duration,
    idle_clock: IdleClock,
    tasks: JoinSet<()>,
    connections: HashMap<Id, OpenConnection>,
    /// An evicted connection whose socket is still open. Accepting waits for it, or a burst of
    /// connections would exceed the limit and take the log's file descriptors.
    evicted: Option<Id>,
    refusals: RejectionCounter,
    refused_certificates: Arc<Mutex<RejectionCounter>>,
}

/// The settings of one accept loop.
#[derive(Debug)]
pub struct ListenerConfig {
    /// The listener's name in the log.
    pub name: &'static str,
    /// Several listeners may share it.
    pub connection_limit: Arc<ConnectionLimit>,
    /// The option that sets the limit.
    pub limit_option: &'static str,
    /// The certificates, if this is a TLS listener.
    pub tls: Option<watch::Receiver<TlsConfig>>,
    /// Set if the listener accepts PROXY headers.
    pub proxies: Option<Arc<Proxies>>,
    /// Timeout for the PROXY header and the TLS handshake together.
    pub handshake_timeout: Duration,
}

/// The certificates and TLS settings for new connections.
#[derive(Debug)]
pub struct TlsConfig {
    /// The settings of each handshake.
    pub server: Arc<ServerConfig>,
    /// The earliest expiry in the certificate chain.
    pub expires_at: Millis,
}

#[derive(Debug)]
struct OpenConnection {
    task: AbortHandle,
    slot: Arc<ConnectionSlot>,
}

impl<S: Service> AcceptLoop<S> {
    /// Accepts nothing until [`Self::run`].
    pub fn new(config: ListenerConfig, service: Arc<S>, listener: TcpListener) -> Self {
        Self {
            config,
            service,
            listener,
            keepalive_idle: Duration::ZERO,
            idle_clock: IdleClock::default(),
            tasks: JoinSet::new(),
            connections: HashMap::new(),
            evicted: None,
            refusals: RejectionCounter::default(),
            refused_certificates: Arc::default(),
        }
    }

    /// Enables TCP keepalive after `idle`, and closes the connections of peers that answer nothing
    /// for twice that time.
    #[must_use]
    pub const fn with_keepalive(mut self, idle: Duration) -> Self {
        self.keepalive_idle = idle;
        self
    }

    /// Accepts until `stop` is set, then gives open connections `grace` to finish.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>, grace: Duration) {
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if self.evicted.is_none() => match accepted {
                    Ok((stream, peer)) => self.on_accepted(stream, peer, &stop),
                    Err(error) => {
                        let name = self.config.name;
                        crate::log!(warn, %error, listener = name, "cannot accept a connection");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(ended) = self.tasks.join_next_with_id() => self.on_ended(ended),
                () = stop_requested(&mut stop) => break,
            }
        }
        let Self {
            listener,
            mut tasks,
            ..
        } = self;
        drop(listener);
        let until = Instant::now() + grace;
        while let Ok(Some(ended)) = timeout_at(until, tasks.join_next()).await {
            log_panic(ended.err());
        }
        tasks.shutdown().await;
    }

    fn on_accepted(&mut self, stream: TcpStream, peer: SocketAddr, stop: &watch::Receiver<bool>) {
        // Reap closed connections first, to free their permits.
        while let Some(ended) = self.tasks.try_join_next_with_id() {
            self.on_ended(ended);
        }
        if open_files::is_reserved(&stream) {
            self.refuse(peer, "the limit of open files (ulimit -n)");
            return;
        }
        let Some(permit) = self
            .config
            .connection_limit
            .try_acquire()
            .or_else(|| self.evict())
        else {
            self.refuse(peer, self.config.limit_option);
            return;
        };
        // Responses are written whole, so Nagle's algorithm would only delay them.
        let detector = stream
            .set_nodelay(true)
            .and_then(|()| DeadPeerDetector::new(&stream, self.keepalive_idle));
        let detector = match detector {
            Ok(detector) => detector,
            Err(error) => {
                crate::log!(debug, %peer, %error, "a connection closed as it was accepted");
                return;
            }
        };
        let slot = self.idle_clock.slot(permit);
        let service = Arc::clone(&self.service);
        let stop = stop.clone();
        let tracked = Arc::clone(&slot);
        let handshake = Handshake::new(&self.config, peer, Arc::clone(&self.refused_certificates));
        let task = self.tasks.spawn(async move {
            if let Some(socket) = handshake.receive(stream, detector).await {
                service.serve(socket, slot, stop).await;
            }
        });
        let connection = OpenConnection {
            task: task.clone(),
            slot: tracked,
        };
        self.connections.insert(task.id(), connection);
    }

    /// Evicts the connection that has been idle longest and returns its permit, so that half-open
    /// connections cannot lock others out.
    fn evict(&mut self) -> Option<Permit> {
        let waiting = self
            .connections
            .values()
            .filter_map(|connection| Some((connection.slot.idle_since()?, connection)));
        let (since, connection) = waiting.min_by_key(|(since, _)| *since)?;
        if !connection.slot.evict(since) {
            return None;
        }
        connection.task.abort();
        self.evicted = Some(connection.task.id());
        connection.slot.take_permit()
    }

    fn refuse(&mut self, peer: SocketAddr, limit: &str) {
        let Some(refused) = self.refusals.note(Instant::now()) else {
            return;
        };
        let ListenerConfig {
            name,
            connection_limit,
            ..
        } = &self.config;
        crate::log!(
            warn,
            %peer,
            refused,
            max = connection_limit.max(),
            listener = name,
            "refused connections: {limit} is reached"
        );
    }

    fn on_ended(&mut self, ended: Result<(Id, ()), JoinError>) {
        let id = match &ended {
            Ok((id, ())) => *id,
            Err(error) => error.id(),
        };
        self.connections.remove(&id);
        self.evicted.take_if(|evicted| *evicted == id);
        log_panic(ended.err());
    }
}

/// Returns once the broker has been asked to stop.
pub async fn stop_requested(stop: &mut watch::Receiver<bool>) {
    // An error means that the server was dropped, which also means stop.
    drop(stop.wait_for(|stop| *stop).await);
}

fn log_panic(error: Option<JoinError>) {
    if let Some(error) = error.filter(JoinError::is_panic) {
        crate::log!(error, %error, "bug: a connection task panicked; other connections continue");
    }
}
