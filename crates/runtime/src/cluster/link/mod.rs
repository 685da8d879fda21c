//! Links between nodes: they authenticate, encrypt, frame and limit opaque packets, and may drop
//! them.
//!
//! ```text
//!  shard ─► Outbox ─► Outgoing ══ TLS, one connection per class ══► Acceptor ─► the peer's shard
//! ```
//!
//! Links have their own threads, so that busy clients cannot delay heartbeats.

mod acceptor;
pub mod codec;
mod dialer;
mod endpoint;
mod failure;
mod identity;
mod metered;
mod outbox;
mod outgoing;
mod resolution;
mod settings;
#[cfg(test)]
mod tests;
mod tls;

use std::{fmt, io, sync::Arc, time::Duration};

use tanda_cluster::{Packet, TrafficClass};
use tokio::{
    net::TcpListener,
    runtime::{Builder, Handle, Runtime},
    sync::watch,
    time::timeout,
};

pub use self::acceptor::Receiver;
pub use self::dialer::Observer;
pub use self::settings::LinkSettings;
use self::{acceptor::Acceptor, dialer::Dialer, outbox::Destination, outgoing::OutgoingLink};
use crate::listen::{AcceptLoop, ListenerConfig, WhenFull, connection_limit::ConnectionLimit};

/// Unauthenticated connections. At the limit, a new one evicts the oldest.
const HANDSHAKES_MAX: usize = 64;
/// Time for the last packets at shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// A node's links. Dropping it closes them.
pub struct Links {
    settings: LinkSettings,
    dialer: Arc<Dialer>,
    handle: Handle,
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    stop: watch::Sender<bool>,
}

impl Links {
    /// Starts the threads.
    ///
    /// # Errors
    /// If TLS cannot be set up, or a thread cannot be spawned.
    pub fn start(settings: LinkSettings) -> io::Result<Self> {
        let dialer = Arc::new(Dialer::new(settings.clone())?);
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let runtime = Builder::new_multi_thread()
            .worker_threads((cores / 4).clamp(1, 4))
            .thread_name("tanda-link")
            .enable_all()
            .build()?;
        Ok(Self {
            settings,
            dialer,
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            stop: watch::Sender::new(false),
        })
    }

    /// A function that queues a packet without blocking, from any thread.
    pub fn sender(&self) -> impl Fn(Packet) + Send + Sync + use<> {
        let (dialer, handle) = (Arc::clone(&self.dialer), self.handle.clone());
        move |packet| {
            if let Some((destination, filled)) = dialer.outbox.push(packet) {
                let link = OutgoingLink {
                    dialer: Arc::clone(&dialer),
                    destination,
                    filled,
                };
                handle.spawn(link.run());
            }
        }
    }

    /// Accepts links on `listener`, and passes their packets to `receiver`. `address` is the one
    /// that this node advertises.
    ///
    /// # Errors
    /// If TLS cannot be set up, or the links' threads cannot take over the socket.
    pub fn listen(
        &self,
        listener: TcpListener,
        address: String,
        receiver: impl Receiver,
    ) -> io::Result<()> {
        let receiver = Arc::new(receiver);
        let weak = Arc::downgrade(&receiver);
        drop(self.dialer.observer.set(weak));
        self.handle.spawn(Arc::clone(&self.dialer).send_reports());
        let acceptor = Arc::new(Acceptor::new(self.settings.clone(), address, receiver)?);
        let config = ListenerConfig {
            name: "cluster",
            connection_limit: ConnectionLimit::new(HANDSHAKES_MAX),
            limit_option: "the limit of unauthenticated connections",
            when_full: WhenFull::Refuse,
            tls: None,
            proxies: None,
            handshake_timeout: self.settings.handshake_timeout,
        };
        let _context = self.handle.enter();
        let listener = TcpListener::from_std(listener.into_std()?)?;
        let accepting = AcceptLoop::new(config, acceptor, listener);
        self.handle
            .spawn(accepting.run(self.stop.subscribe(), Duration::ZERO));
        Ok(())
    }

    /// Closes the listener, and gives the queued packets a moment to reach their peers.
    pub async fn close(self) {
        self.stop.send_replace(true);
        self.dialer.outbox.close();
        let flushed = async {
            while !self.dialer.outbox.is_empty() {
                self.dialer.ended.notified().await;
            }
            self.stop.closed().await;
        };
        drop(timeout(FLUSH_TIMEOUT, flushed).await);
    }
}

/// Whether a node of release 0.1.6 or earlier answers at `address`.
pub(super) async fn has_earlier_release(settings: LinkSettings, address: &str) -> bool {
    let to = Destination {
        address: address.into(),
        class: TrafficClass::Control,
    };
    let Ok(dialer) = Dialer::new(settings) else {
        return false;
    };
    dialer
        .dial(&to)
        .await
        .is_ok_and(|(_, peer)| !peer.raises_version)
}

impl Drop for Links {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Links").finish_non_exhaustive()
    }
}
