//! The transport of a messaging connection.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tanda_runtime::{
    listen::{ClientAddr, Socket},
    registry::Transport,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf},
    time::timeout,
};
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::web_socket::WebSocket;

/// How long to discard the peer's input after the last response.
const LINGER: Duration = Duration::from_secs(1);

/// How long a peer may take to close the socket, if the protocol leaves that to it.
const PEER_CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A protocol's byte stream, over a socket or a WebSocket.
#[derive(Debug)]
pub(crate) enum Stream {
    Socket(Socket),
    /// Each frame is one WebSocket message.
    Web(Box<WebSocket>),
}

impl Stream {
    /// The peer's verified TLS certificate.
    pub(crate) fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        match self {
            Self::Socket(socket) => socket.peer_certificate(),
            // A browser presents its user's certificate for any page, so it proves nothing.
            Self::Web(_) => None,
        }
    }

    pub(crate) const fn client_addr(&self) -> ClientAddr {
        self.socket().client_addr()
    }

    /// Describes the stream for operators. `None` once the socket is disconnected.
    pub(crate) fn transport(&self, protocol: &'static str) -> Option<Transport> {
        // A listener on `[::]` sees IPv4 clients as `::ffff:a.b.c.d`.
        let canonical = |addr: SocketAddr| SocketAddr::new(addr.ip().to_canonical(), addr.port());
        let socket = self.socket();
        Some(Transport {
            protocol,
            peer: canonical(socket.client_addr().addr),
            proxy: socket.client_addr().proxy.map(canonical),
            local: canonical(socket.local_addr()?),
            tls: socket.tls_details(),
        })
    }

    pub(crate) const fn is_tls(&self) -> bool {
        self.socket().is_tls()
    }

    /// The peer's address, if it can be used for access control. `None` for an untrusted web page.
    pub(crate) fn trusted_addr(&self) -> Option<ClientAddr> {
        match self {
            Self::Socket(socket) => Some(socket.client_addr()),
            Self::Web(web) => web.trusted_addr(),
        }
    }

    /// Lifts the message size limit for unauthenticated peers.
    pub(crate) fn on_handshake_done(&mut self) {
        match self {
            Self::Socket(_) => {}
            Self::Web(web) => web.on_handshake_done(),
        }
    }

    /// Bytes received of an incomplete message, which cannot be read yet.
    pub(crate) const fn unfinished_bytes(&self) -> usize {
        match self {
            Self::Socket(_) => 0,
            Self::Web(web) => web.unfinished_bytes(),
        }
    }

    pub(crate) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Socket(socket) => socket.poll_readable(cx),
            Self::Web(web) => web.poll_readable(cx),
        }
    }

    /// Whether the peer has closed its side, even if data is still unread.
    pub(crate) fn is_read_closed(&self) -> bool {
        self.socket().is_read_closed()
    }

    pub(crate) fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket().poll_writable(cx)
    }

    /// Writes at least one byte without blocking, or returns `WouldBlock`. The data may still be
    /// buffered: see [`Stream::try_flush`].
    pub(crate) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Socket(socket) => socket.try_write(bytes),
            Self::Web(web) => web.try_write(bytes),
        }
    }

    /// Writes buffered data, or returns `WouldBlock`.
    pub(crate) fn try_flush(&mut self) -> io::Result<()> {
        match self {
            Self::Socket(socket) => socket.try_flush(),
            Self::Web(web) => web.try_flush(),
        }
    }

    /// Whether no data is left for [`Stream::try_flush`].
    pub(crate) fn is_flushed(&self) -> bool {
        match self {
            Self::Socket(socket) => socket.is_flushed(),
            Self::Web(web) => web.is_flushed(),
        }
    }

    /// Discards the peer's input until it closes the socket, or its time for that is over.
    pub(crate) async fn wait_for_close(&mut self) {
        // After a failure or a timeout, the broker closes the socket itself.
        drop(timeout(PEER_CLOSE_TIMEOUT, self.discard_input()).await);
    }

    /// Shuts down the write side and discards the peer's remaining input. Closing a socket with
    /// unread data resets it, and the peer might miss the last response.
    pub(crate) async fn linger(&mut self) {
        let drain = async {
            match self {
                Self::Socket(socket) => socket.shutdown().await?,
                Self::Web(web) => web.shutdown().await?,
            }
            self.discard_input().await
        };
        // The socket is closed whether or not the drain finished.
        drop(timeout(LINGER, drain).await);
    }

    async fn discard_input(&mut self) -> io::Result<()> {
        let mut dropped = [0; 4096];
        while self.read(&mut dropped).await? > 0 {}
        Ok(())
    }

    pub(super) const fn socket_mut(&mut self) -> &mut Socket {
        match self {
            Self::Socket(socket) => socket,
            Self::Web(web) => web.socket_mut(),
        }
    }

    const fn socket(&self) -> &Socket {
        match self {
            Self::Socket(socket) => socket,
            Self::Web(web) => web.socket(),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Socket(socket) => Pin::new(socket).poll_read(cx, buffer),
            Self::Web(web) => web.poll_read(cx, buffer),
        }
    }
}
