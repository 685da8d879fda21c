//! Transports: TCP, TLS, and custom ones through [`Dial`].

use std::future::Future;
use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use crate::tls::Tls;

/// A transport that opens streams to one server. TCP and TLS are built in; implement this for
/// others, such as a Unix socket or an in-memory pipe.
pub trait Dial: Send + 'static {
    /// The stream it opens.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Opens a stream. Called for the first connection and for each reconnect. The client stops
    /// reconnecting after an error from `io::Error::new(ErrorKind::PermissionDenied, ..)`.
    fn dial(&mut self) -> impl Future<Output = io::Result<Self::Stream>> + Send;
}

/// TCP to an address, resolved anew for each connection.
#[derive(Debug)]
pub(crate) struct TcpDial {
    pub(crate) address: String,
}

impl Dial for TcpDial {
    type Stream = TcpStream;

    async fn dial(&mut self) -> io::Result<TcpStream> {
        let addresses: Vec<_> = lookup_host(self.address.as_str()).await?.collect();
        let stream = first_success(addresses.into_iter().map(TcpStream::connect)).await?;
        // Output is already batched, so Nagle's algorithm would only add latency.
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

/// Starts an attempt after each failure or [`ATTEMPT_DELAY`], so that a silent address does not
/// use up the connect timeout.
async fn first_success<T: Send + 'static>(
    mut attempts: impl Iterator<Item: Future<Output = io::Result<T>> + Send + 'static>,
) -> io::Result<T> {
    let mut running = JoinSet::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        if let Some(attempt) = attempts.next() {
            running.spawn(attempt);
        }
        match timeout(ATTEMPT_DELAY, running.join_next()).await {
            Ok(Some(joined)) => match joined? {
                Ok(stream) => return Ok(stream),
                Err(error) => failure = error,
            },
            Ok(None) => return Err(failure),
            Err(_elapsed) => {}
        }
    }
}

/// RFC 8305, section 5.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// TLS over TCP. The certificate must match the address's host, unless the settings override the
/// name.
#[derive(Debug)]
pub(crate) struct TlsDial {
    pub(crate) tcp: TcpDial,
    pub(crate) tls: Tls,
}

impl Dial for TlsDial {
    type Stream = TlsStream<TcpStream>;

    async fn dial(&mut self) -> io::Result<Self::Stream> {
        let stream = self.tcp.dial().await?;
        let address = self.tcp.address.as_str();
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        self.tls.encrypt(host, stream).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_and_refusing_addresses_are_passed() {
        let connect = |address| async move {
            match address {
                "silent" => std::future::pending().await,
                "refusing" => Err(io::ErrorKind::ConnectionRefused.into()),
                _ => Ok(address),
            }
        };
        let attempts = ["silent", "refusing", "up"].map(connect);
        assert_eq!(first_success(attempts.into_iter()).await.unwrap(), "up");
    }
}
