//! What precedes a connection's protocol: the PROXY header and the TLS handshake.

use std::{io, net::SocketAddr, sync::Arc};

use tokio::{
    net::TcpStream,
    time::{Instant, timeout_at},
};
use tokio_rustls::TlsAcceptor;

use super::{ClientAddr, DeadPeerDetector, ListenerConfig, Proxies, Socket};

pub(super) struct Handshake {
    listener: &'static str,
    peer: SocketAddr,
    proxies: Option<Arc<Proxies>>,
    tls: Option<TlsAcceptor>,
    deadline: Instant,
}

impl Handshake {
    pub(super) fn new(config: &ListenerConfig, peer: SocketAddr) -> Self {
        let tls = config.tls.as_ref();
        Self {
            listener: config.name,
            peer,
            proxies: config.proxies.clone(),
            tls: tls.map(|tls| TlsAcceptor::from(Arc::clone(&tls.borrow().server))),
            deadline: Instant::now() + config.handshake_timeout,
        }
    }

    /// Returns the socket, ready for the protocol, or `None` if the handshake failed.
    pub(super) async fn receive(
        self,
        mut stream: TcpStream,
        detector: DeadPeerDetector,
    ) -> Option<Socket> {
        let client = match &self.proxies {
            Some(it) => it.identify(&mut stream, self.peer, self.deadline).await?,
            None => ClientAddr::direct(self.peer),
        };
        let Some(acceptor) = self.tls else {
            return Some(Socket::plain(stream, client, detector));
        };
        let shaken = timeout_at(self.deadline, acceptor.accept(stream)).await;
        let late = |_elapsed| Err(io::ErrorKind::TimedOut.into());
        match shaken.unwrap_or_else(late) {
            Ok(stream) => Some(Socket::tls(stream, client, detector)),
            Err(error) => {
                let (listener, peer) = (self.listener, client.addr);
                crate::log!(debug, %peer, %error, listener, "a TLS handshake failed");
                None
            }
        }
    }
}
