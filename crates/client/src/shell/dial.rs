//! Transports: TCP, TLS, and custom ones through [`Dial`].

use std::future::Future;
use std::io;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::tls::Tls;

/// A transport that opens streams to one server. TCP and TLS are built in; implement this for
/// others, such as a Unix socket or an in-memory pipe.
pub trait Dial: Send + 'static {
    /// The stream it opens.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Opens a stream. Called for the first connection and for each reconnect.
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
        let stream = TcpStream::connect(self.address.as_str()).await?;
        // Output is already batched, so Nagle's algorithm would only add latency.
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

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
