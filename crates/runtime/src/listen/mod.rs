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
mod grace;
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
    task::{Id, JoinError, JoinSet},
    time::{Instant, sleep, timeout_at},
};

use crate::{
    host::open_files,
    listen::connection_limit::{ConnectionLimit, Permit, RejectionCounter},
};

use dead_peer::DeadPeerDetector;
use grace::Grace;
use handshake::Handshake;

/// Pause after a failed accept, which usually means too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How often a full listener looks for a permit, which can also become free without a task ending.
const PERMIT_INTERVAL: Duration = Duration::from_millis(10);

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
    tasks: JoinSet<()>,
    slots: HashMap<Id, Arc<ConnectionSlot>>,
    grace: Grace,
    delays: RejectionCounter,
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
    /// What happens to a new connection at the limit.
    pub when_full: WhenFull,
    /// The certificates, if this is a TLS listener.
    pub tls: Option<watch::Receiver<TlsConfig>>,
    /// Set if the listener accepts PROXY headers.
    pub proxies: Option<Arc<Proxies>>,
    /// Timeout for the PROXY header and the TLS handshake together.
    pub handshake_timeout: Duration,
}

/// What happens to a new connection at the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// It evicts an idle connection at once, and is closed if there is none. For connections that
    /// stay open, so that waiting would not help.
    Refuse,
    /// It waits until a connection ends, or has been idle for so long that it may be evicted. Later
    /// connections wait in the accept backlog.
    Wait,
}

/// The certificates and TLS settings for new connections.
#[derive(Debug)]
pub struct TlsConfig {
    /// The settings of each handshake.
    pub server: Arc<ServerConfig>,
    /// The earliest expiry in the certificate chain.
    pub expires_at: Millis,
}

impl<S: Service> AcceptLoop<S> {
    /// Accepts nothing until [`Self::run`].
    pub fn new(config: ListenerConfig, service: Arc<S>, listener: TcpListener) -> Self {
        Self {
            config,
            service,
            listener,
            keepalive_idle: Duration::ZERO,
            tasks: JoinSet::new(),
            slots: HashMap::new(),
            grace: Grace::new(Instant::now()),
            delays: RejectionCounter::default(),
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
        let for_connections = stop.clone();
        tokio::select! {
            () = self.accept(&for_connections) => {}
            () = stop_requested(&mut stop) => {}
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

    /// Never returns.
    async fn accept(&mut self, stop: &watch::Receiver<bool>) {
        loop {
            tokio::select! {
                accepted = self.listener.accept() => match accepted {
                    Ok((stream, peer)) => self.on_accepted(stream, peer, stop).await,
                    Err(error) => {
                        let name = self.config.name;
                        tracing::warn!(%error, listener = name, "cannot accept a connection");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(ended) = self.tasks.join_next_with_id() => self.on_ended(ended),
            }
        }
    }

    async fn on_accepted(
        &mut self,
        stream: TcpStream,
        peer: SocketAddr,
        stop: &watch::Receiver<bool>,
    ) {
        if open_files::is_reserved(&stream) {
            self.refuse(peer, "the limit of open files (ulimit -n)");
            return;
        }
        let Some(permit) = self.permit().await else {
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
                tracing::debug!(%peer, %error, "a connection closed as it was accepted");
                return;
            }
        };
        let slot = ConnectionSlot::new(permit);
        let service = Arc::clone(&self.service);
        let stop = stop.clone();
        let tracked = Arc::clone(&slot);
        let handshake = Handshake::new(&self.config, peer, Arc::clone(&self.refused_certificates));
        let task = self.tasks.spawn(async move {
            let serve = async {
                if let Some(socket) = handshake.receive(stream, detector).await {
                    service.serve(socket, Arc::clone(&slot), stop).await;
                }
            };
            tokio::select! {
                biased;
                () = serve => {}
                () = slot.evicted() => {}
            }
        });
        self.slots.insert(task.id(), tracked);
    }

    /// Waits for a permit; `None` refuses the connection. An evicted connection's permit is free
    /// only once its socket is closed, or a burst would take the log's file descriptors.
    async fn permit(&mut self) -> Option<Permit> {
        if let Some(permit) = self.try_permit() {
            return Some(permit);
        }
        if self.config.when_full == WhenFull::Wait {
            self.log_delay();
        }
        loop {
            let start = Instant::now();
            let idle = self.evict(start);
            if idle == 0 && self.config.when_full == WhenFull::Refuse {
                return None;
            }
            tokio::select! {
                Some(ended) = self.tasks.join_next_with_id() => self.on_ended(ended),
                () = sleep(PERMIT_INTERVAL) => {}
            }
            // A few are idle in any burst, and a peer may hold half by keeping them alive.
            if idle > self.config.connection_limit.max() / 4 {
                self.grace.on_delay(start, Instant::now());
            }
            if let Some(permit) = self.try_permit() {
                return Some(permit);
            }
        }
    }

    fn try_permit(&mut self) -> Option<Permit> {
        // Reap closed connections first, to free their permits.
        while let Some(ended) = self.tasks.try_join_next_with_id() {
            self.on_ended(ended);
        }
        self.config.connection_limit.try_acquire()
    }

    /// Evicts the connection that has been idle longest, if its grace period is over, so that idle
    /// peers cannot lock others out. Returns the number of idle connections.
    fn evict(&self, now: Instant) -> usize {
        let grace = match self.config.when_full {
            WhenFull::Refuse => Duration::ZERO,
            WhenFull::Wait => self.grace.period(now),
        };
        let idle = self
            .slots
            .values()
            .filter_map(|it| Some((it.idle_time(now)?, it)));
        let idle: Vec<_> = idle.collect();
        if let Some((time, slot)) = idle.iter().max_by_key(|(time, _)| *time)
            && *time >= grace
        {
            slot.request_eviction(grace);
        }
        idle.len()
    }

    fn log_delay(&mut self) {
        let Some(delayed) = self.delays.note(Instant::now()) else {
            return;
        };
        let limit = self.config.limit_option;
        tracing::warn!(
            delayed,
            max = self.config.connection_limit.max(),
            listener = self.config.name,
            "delayed connections: {limit} is reached"
        );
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
        tracing::warn!(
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
        drop(self.slots.remove(&id).and_then(|it| it.take_permit()));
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
        tracing::error!(%error, "bug: a connection task panicked; other connections continue");
    }
}
