//! The peers that must start their connections with a PROXY header.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    time::{Instant, timeout_at},
};

use super::{
    ClientAddr,
    proxy_header::{self, ProxyHeader},
};
use crate::{
    config::{Config, Networks},
    listen::connection_limit::RejectionCounter,
};

/// How long the protocol waits for the first bytes of a peer that is not trusted. A proxy sends its
/// header at once.
const PEEK_WAIT: Duration = Duration::from_secs(1);

/// The trusted proxies of one listener.
#[derive(Debug)]
pub struct Proxies {
    listener: &'static str,
    trusted: Networks,
    refusals: Mutex<RejectionCounter>,
    untrusted_headers: Mutex<RejectionCounter>,
}

impl Proxies {
    /// `None` unless the listener with this name, such as `amqp tls`, accepts PROXY headers.
    pub fn of(config: &Config, listener: &'static str) -> Option<Arc<Self>> {
        let key = listener.replace([' ', '-'], "_");
        config.is_proxied(&key).then(|| {
            Arc::new(Self {
                listener,
                trusted: config.proxy_protocol_trusted.clone(),
                refusals: Mutex::default(),
                untrusted_headers: Mutex::default(),
            })
        })
    }

    /// Reads the header if `peer` is a proxy. Returns `None` if the connection must be closed.
    pub(super) async fn identify(
        &self,
        stream: &mut TcpStream,
        peer: SocketAddr,
        deadline: Instant,
    ) -> Option<ClientAddr> {
        if !self.trusted.contains(peer.ip()) {
            self.report_untrusted_header(stream, peer, deadline).await;
            return Some(ClientAddr::direct(peer));
        }
        let error = match timeout_at(deadline, read_header(stream)).await {
            Ok(Ok(header)) => {
                return Some(ClientAddr::proxied(header.client.unwrap_or(peer), peer));
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => error.to_string(),
            // A load balancer's health check connects and closes.
            Ok(Err(_closed)) => return None,
            Err(_elapsed) => "no PROXY header arrived within limits.handshake_timeout".to_owned(),
        };
        let refused = self.refusals.lock().note(Instant::now())?;
        tracing::warn!(
            %peer,
            refused,
            error,
            listener = self.listener,
            "refused connections from a trusted proxy: enable the PROXY protocol there, or remove \
             its address from proxy_protocol.trusted"
        );
        None
    }

    /// The protocol refuses such a header as malformed input, which does not tell the operator why.
    async fn report_untrusted_header(
        &self,
        stream: &TcpStream,
        peer: SocketAddr,
        deadline: Instant,
    ) {
        let mut start = [0; 16];
        let deadline = deadline.min(Instant::now() + PEEK_WAIT);
        let peeked = timeout_at(deadline, stream.peek(&mut start)).await;
        if matches!(peeked, Ok(Ok(_)))
            && proxy_header::has_signature(&start)
            && let Some(refused) = self.untrusted_headers.lock().note(Instant::now())
        {
            tracing::warn!(
                %peer,
                refused,
                listener = self.listener,
                "refused PROXY headers from a peer that is not in proxy_protocol.trusted: add the \
                 proxy's address, or stop the proxy from preserving its clients' addresses"
            );
        }
    }
}

/// Leaves the bytes after the header in the socket, for TLS or the protocol.
async fn read_header(stream: &mut TcpStream) -> io::Result<ProxyHeader> {
    let (mut input, mut piece) = (Vec::new(), Vec::new());
    loop {
        let consumed = input.len();
        piece.resize(proxy_header::BYTES_MAX - consumed, 0);
        match stream.peek(&mut piece).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => piece.truncate(count),
        }
        input.extend(&piece);
        let header = ProxyHeader::parse(&input)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        piece.truncate(header.map_or(input.len(), |it| it.bytes) - consumed);
        stream.read_exact(&mut piece).await?;
        if let Some(header) = header {
            return Ok(header);
        }
    }
}
