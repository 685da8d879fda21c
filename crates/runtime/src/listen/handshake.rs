//! What precedes a connection's protocol: the PROXY header and the TLS handshake.

use std::{io, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use rustls::{CertificateError, Error};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout_at},
};
use tokio_rustls::TlsAcceptor;

use super::{
    ClientAddr, DeadPeerDetector, ListenerConfig, Proxies, Socket,
    connection_limit::RejectionCounter,
};

pub(super) struct Handshake {
    listener: &'static str,
    peer: SocketAddr,
    proxies: Option<Arc<Proxies>>,
    tls: Option<TlsAcceptor>,
    deadline: Instant,
    refused_certificates: Arc<Mutex<RejectionCounter>>,
}

impl Handshake {
    pub(super) fn new(
        config: &ListenerConfig,
        peer: SocketAddr,
        refused_certificates: Arc<Mutex<RejectionCounter>>,
    ) -> Self {
        let tls = config.tls.as_ref();
        Self {
            listener: config.name,
            peer,
            proxies: config.proxies.clone(),
            tls: tls.map(|tls| TlsAcceptor::from(Arc::clone(&tls.borrow().server))),
            deadline: Instant::now() + config.handshake_timeout,
            refused_certificates,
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
                tracing::debug!(%peer, %error, listener, "a TLS handshake failed");
                if let Some(cause) = certificate_problem(&error)
                    && let Some(refused) = self.refused_certificates.lock().note(Instant::now())
                {
                    let text = "refused a client certificate";
                    tracing::warn!(%peer, listener, refused, "{text}: {cause}");
                }
                None
            }
        }
    }
}

/// Why the handshake refused the client's certificate, if that is what happened.
fn certificate_problem(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<Error>()?;
    if *error == Error::NoCertificatesPresented {
        return Some(
            "the client sent none that it can use, and tls.client_auth is required".into(),
        );
    }
    let Error::InvalidCertificate(problem) = error else {
        return None;
    };
    let text = problem.to_string();
    Some(if *problem == CertificateError::UnknownIssuer {
        "no CA in tls.client_ca has signed it".to_owned()
    } else if text.contains("UnsupportedCertVersion") {
        "it has X.509 version 1; issue it with an extension, which gives it version 3".to_owned()
    } else {
        text
    })
}
