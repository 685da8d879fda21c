//! A socket with or without TLS.

use std::{
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    task::{Context, Poll, Waker},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, Interest, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::{
    rustls::{CipherSuite, ProtocolVersion, ServerConnection, pki_types::CertificateDer},
    server::TlsStream,
};

use super::{
    ClientAddr,
    dead_peer::{DeadPeerDetector, Sample},
};
use crate::host::platform;

/// An accepted connection, after its TLS handshake if it has one.
#[derive(Debug)]
pub struct Socket {
    kind: Kind,
    client: ClientAddr,
    /// TLS may have buffered input, for which the TCP socket does not signal readiness.
    unread: bool,
    is_reading_paused: bool,
    detector: DeadPeerDetector,
}

#[derive(Debug)]
enum Kind {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// The negotiated parameters of a TLS connection.
#[derive(Clone, Copy, Debug)]
pub struct TlsDetails {
    /// The TLS version.
    pub version: ProtocolVersion,
    /// The cipher suite.
    pub cipher: CipherSuite,
}

impl Socket {
    pub(super) const fn plain(
        stream: TcpStream,
        client: ClientAddr,
        detector: DeadPeerDetector,
    ) -> Self {
        Self {
            client,
            kind: Kind::Plain(stream),
            unread: false,
            is_reading_paused: false,
            detector,
        }
    }

    pub(super) fn tls(
        stream: TlsStream<TcpStream>,
        client: ClientAddr,
        detector: DeadPeerDetector,
    ) -> Self {
        Self {
            client,
            kind: Kind::Tls(Box::new(stream)),
            // Data may have arrived with the end of the handshake.
            unread: true,
            is_reading_paused: false,
            detector,
        }
    }

    /// The peer's verified TLS certificate.
    pub fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        match &self.kind {
            Kind::Plain(_) => None,
            Kind::Tls(stream) => stream.get_ref().1.peer_certificates()?.first(),
        }
    }

    /// Whether the connection uses TLS.
    pub const fn is_tls(&self) -> bool {
        matches!(self.kind, Kind::Tls(_))
    }

    /// Where the client connects from.
    pub const fn client_addr(&self) -> ClientAddr {
        self.client
    }

    /// The broker's address.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.socket().local_addr().ok()
    }

    /// `None` without TLS.
    pub fn tls_details(&self) -> Option<TlsDetails> {
        let Kind::Tls(stream) = &self.kind else {
            return None;
        };
        let session = stream.get_ref().1;
        Some(TlsDetails {
            version: session.protocol_version()?,
            cipher: session.negotiated_cipher_suite()?.suite(),
        })
    }

    /// Ready when a read may return data.
    pub fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unread {
            return Poll::Ready(Ok(()));
        }
        self.socket().poll_read_ready(cx)
    }

    /// Whether the peer has closed its side, even if data is still unread.
    pub fn is_read_closed(&self) -> bool {
        let ready = pin!(self.socket().ready(Interest::READABLE));
        let polled = ready.poll(&mut Context::from_waker(Waker::noop()));
        matches!(polled, Poll::Ready(Ok(ready)) if ready.is_read_closed())
    }

    /// Notes whether the task has stopped reading, for [`Socket::check_peer`].
    pub fn set_reading_paused(&mut self, is_paused: bool) {
        self.is_reading_paused = is_paused;
        if is_paused {
            self.detector.schedule();
        }
    }

    /// Wakes the task when the peer must be checked again. A task that uses [`Socket::try_write`]
    /// calls this whenever it waits; `AsyncRead` and `AsyncWrite` call it themselves.
    ///
    /// # Errors
    /// If the peer's machine has stopped answering.
    pub fn check_peer(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let socket = self.kind.socket();
        let sample = || {
            Some(Sample {
                info: platform::tcp_info(socket)?,
                is_closed: socket.peer_addr().is_err(),
                is_reading_paused: self.is_reading_paused,
            })
        };
        if self.detector.poll_dead(cx, sample).is_pending() {
            return Ok(());
        }
        let peer = self.client.addr;
        tracing::debug!(%peer, "closed a connection whose peer stopped answering");
        // The kernel would otherwise keep sending deliveries that the broker has requeued.
        socket.set_zero_linger()?;
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Ready when a write may make progress.
    pub fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket().poll_write_ready(cx)
    }

    /// Writes at least one byte without blocking, or returns `WouldBlock`. The data may still be
    /// buffered: see [`Socket::try_flush`].
    ///
    /// # Errors
    /// Also if the connection has failed.
    pub fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.detector.schedule();
        match &mut self.kind {
            Kind::Plain(socket) => socket.try_write(bytes),
            Kind::Tls(stream) => {
                let (socket, session) = stream.get_mut();
                flush(socket, session)?;
                let count = io::Write::write(&mut session.writer(), bytes)?;
                match flush(socket, session) {
                    Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
                    Ok(()) | Err(_) => Ok(count),
                }
            }
        }
    }

    /// Writes buffered data, or returns `WouldBlock`.
    ///
    /// # Errors
    /// Also if the connection has failed.
    pub fn try_flush(&mut self) -> io::Result<()> {
        match &mut self.kind {
            Kind::Plain(_) => Ok(()),
            Kind::Tls(stream) => {
                let (socket, session) = stream.get_mut();
                flush(socket, session)
            }
        }
    }

    /// Whether no data is left for [`Socket::try_flush`].
    pub fn is_flushed(&self) -> bool {
        match &self.kind {
            Kind::Plain(_) => true,
            Kind::Tls(stream) => !stream.get_ref().1.wants_write(),
        }
    }

    fn socket(&self) -> &TcpStream {
        self.kind.socket()
    }
}

impl Kind {
    fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }
}

fn flush(socket: &TcpStream, session: &mut ServerConnection) -> io::Result<()> {
    while session.wants_write() {
        if session.write_tls(&mut NoWait(socket))? == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
    }
    Ok(())
}

/// A non-blocking `Write` adapter.
struct NoWait<'a>(&'a TcpStream);

impl io::Write for NoWait<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, bytes: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = match &mut self.kind {
            Kind::Plain(socket) => Pin::new(socket).poll_read(cx, buffer),
            Kind::Tls(stream) => {
                let polled = Pin::new(stream.as_mut()).poll_read(cx, buffer);
                self.unread = polled.is_ready() && buffer.remaining() == 0;
                polled
            }
        };
        if polled.is_pending() {
            self.check_peer(cx)?;
        }
        polled
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.detector.schedule();
        self.check_peer(cx)?;
        match &mut self.kind {
            Kind::Plain(socket) => Pin::new(socket).poll_write(cx, bytes),
            Kind::Tls(stream) => Pin::new(stream.as_mut()).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.detector.schedule();
        self.check_peer(cx)?;
        match &mut self.kind {
            Kind::Plain(socket) => Pin::new(socket).poll_write_vectored(cx, bytes),
            Kind::Tls(stream) => Pin::new(stream.as_mut()).poll_write_vectored(cx, bytes),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_peer(cx)?;
        match &mut self.kind {
            Kind::Plain(socket) => Pin::new(socket).poll_flush(cx),
            Kind::Tls(stream) => Pin::new(stream.as_mut()).poll_flush(cx),
        }
    }

    /// With TLS, this sends `close_notify`.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.kind {
            Kind::Plain(socket) => Pin::new(socket).poll_shutdown(cx),
            Kind::Tls(stream) => Pin::new(stream.as_mut()).poll_shutdown(cx),
        }
    }
}
