//! Transports: TCP, TLS, and custom ones through [`Dial`].

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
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
    /// The only IP address to try, if the caller has resolved the name.
    pub(crate) resolved: Option<SocketAddr>,
    /// The idle time before keepalive probes; zero disables them.
    pub(super) keepalive: Duration,
}

impl TcpDial {
    pub(crate) const fn new(address: String) -> Self {
        Self {
            address,
            resolved: None,
            keepalive: KEEPALIVE_DEFAULT,
        }
    }
}

impl Dial for TcpDial {
    type Stream = TcpStream;

    async fn dial(&mut self) -> io::Result<TcpStream> {
        let addresses = match self.resolved {
            Some(address) => vec![address],
            None => lookup_host(self.address.as_str()).await?.collect(),
        };
        let stream = first_success(addresses.into_iter().map(TcpStream::connect)).await?;
        // Output is already batched, so Nagle's algorithm would only add latency.
        stream.set_nodelay(true)?;
        if !self.keepalive.is_zero() {
            SockRef::from(&stream).set_tcp_keepalive(&keepalive(self.keepalive))?;
        }
        Ok(stream)
    }
}

/// The probes take as long as the idle time. The kernel counts whole seconds.
fn keepalive(idle: Duration) -> TcpKeepalive {
    const PROBES: u32 = 3;
    let rounded_up = |time: Duration| Duration::from_secs_f64(time.as_secs_f64().ceil());
    TcpKeepalive::new()
        .with_time(rounded_up(idle))
        .with_interval(rounded_up(idle / PROBES))
        .with_retries(PROBES)
}

pub(super) const KEEPALIVE_DEFAULT: Duration = Duration::from_secs(30);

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
pub(crate) const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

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

    #[tokio::test]
    async fn tcp_keepalive_is_on_unless_its_time_is_zero() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut dial = TcpDial::new(listener.local_addr().unwrap().to_string());
        for (idle_ms, expected_s) in [(30_000, Some(30)), (1, Some(1)), (0, None)] {
            dial.keepalive = Duration::from_millis(idle_ms);
            let stream = dial.dial().await.unwrap();
            let socket = SockRef::from(&stream);
            let idle_s = socket.tcp_keepalive_time().unwrap().as_secs();
            assert_eq!(socket.keepalive().unwrap().then_some(idle_s), expected_s);
        }
    }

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
