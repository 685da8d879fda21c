//! Performs the handshake on a stream, and moves bytes between it and a [`ConnectionCore`].

use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::protocol::{ConnectionCore, Loss, OpenError};

/// The read buffer size. Payloads are slices of this buffer.
const READ_BYTES: usize = 128 * 1024;
/// A new buffer is reserved when less space than this remains.
const READ_BYTES_MIN: usize = 16 * 1024;

/// A stream and its unparsed input.
#[derive(Debug)]
pub(super) struct BufferedStream<S> {
    stream: S,
    input: BytesMut,
    is_flushed: bool,
    has_failed_write: bool,
    has_failed_read: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> BufferedStream<S> {
    /// Performs the handshake on a new stream.
    pub(super) async fn open<E: ConnectionCore>(
        stream: S,
        config: &E::Config,
        now_ms: u64,
    ) -> Result<(Self, E), E::OpenError> {
        let mut connection = E::begin(config, now_ms)?;
        let mut opened = Self {
            stream,
            input: BytesMut::with_capacity(READ_BYTES),
            is_flushed: true,
            has_failed_write: false,
            has_failed_read: false,
        };
        loop {
            opened.exchange(&mut connection, now_ms).await?;
            let received = connection.receive(now_ms, &mut opened.input);
            if connection.is_accepted()? {
                return Ok((opened, connection));
            }
            received.map_err(|error| E::OpenError::foreign(error.to_string()))?;
        }
    }

    /// Waits until [`ConnectionCore::is_ready`] has the node's answer.
    pub(super) async fn ask_readiness<E: ConnectionCore>(
        &mut self,
        connection: &mut E,
        now_ms: u64,
    ) -> io::Result<()> {
        connection.ask_readiness();
        while connection.is_ready().is_none() {
            self.exchange(connection, now_ms).await?;
            let received = connection.receive(now_ms, &mut self.input);
            received.map_err(|error| io::Error::other(error.to_string()))?;
        }
        Ok(())
    }

    /// Sends all output, and reads once.
    async fn exchange<E: ConnectionCore>(
        &mut self,
        connection: &mut E,
        now_ms: u64,
    ) -> io::Result<()> {
        let bytes = connection.output().len();
        if bytes > 0 {
            self.stream.write_all(connection.output()).await?;
            self.stream.flush().await?;
            connection.on_sent(bytes, now_ms);
        }
        if self.stream.read_buf(&mut self.input).await? == 0 {
            let error = io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the server closed the connection before it answered the handshake",
            );
            return Err(error);
        }
        Ok(())
    }

    /// Whether a large frame has arrived in part.
    pub(super) fn is_downloading(&self) -> bool {
        self.input.len() > READ_BYTES
    }

    /// Whether replies may still arrive although the connection can send no more requests.
    pub(super) fn must_drain(&self, connection: &impl ConnectionCore) -> bool {
        !self.has_failed_read && (self.has_failed_write || connection.is_peer_closing())
    }

    /// Writes as much output as the stream accepts. Returns whether any was written.
    pub(super) fn poll_send<E: ConnectionCore>(
        &mut self,
        cx: &mut Context<'_>,
        connection: &mut E,
        now_ms: u64,
    ) -> Result<bool, Loss> {
        let sent = self.poll_write(cx, connection, now_ms);
        self.has_failed_write |= sent.is_err();
        sent
    }

    fn poll_write<E: ConnectionCore>(
        &mut self,
        cx: &mut Context<'_>,
        connection: &mut E,
        now_ms: u64,
    ) -> Result<bool, Loss> {
        let mut has_sent = false;
        while !connection.output().is_empty() {
            match Pin::new(&mut self.stream).poll_write(cx, connection.output()) {
                Poll::Pending => return Ok(has_sent),
                Poll::Ready(Ok(0)) => {
                    return Err(Loss::new("the connection is closed for writing"));
                }
                Poll::Ready(Ok(bytes)) => connection.on_sent(bytes, now_ms),
                Poll::Ready(Err(error)) => return Err(Loss::new(error)),
            }
            has_sent = true;
            self.is_flushed = false;
        }
        if !self.is_flushed {
            match Pin::new(&mut self.stream).poll_flush(cx) {
                Poll::Pending => {}
                Poll::Ready(Ok(())) => self.is_flushed = true,
                Poll::Ready(Err(error)) => return Err(Loss::new(error)),
            }
        }
        Ok(has_sent)
    }

    /// Reads once and passes the bytes to the connection. Returns whether any were read.
    pub(super) fn poll_receive<E: ConnectionCore>(
        &mut self,
        cx: &mut Context<'_>,
        connection: &mut E,
        now_ms: u64,
    ) -> Result<bool, Loss> {
        let missing = connection.missing_bytes(&self.input).max(READ_BYTES_MIN);
        if self.input.capacity() - self.input.len() < missing {
            self.input.reserve(missing.max(READ_BYTES));
        }
        let received = match pin!(self.stream.read_buf(&mut self.input)).poll(cx) {
            Poll::Pending => Ok(false),
            Poll::Ready(Ok(0)) => Err(Loss::new("the server closed the connection")),
            Poll::Ready(Ok(_)) => {
                let received = connection.receive(now_ms, &mut self.input);
                received.map(|()| true).map_err(Loss::new)
            }
            Poll::Ready(Err(error)) => Err(Loss::new(error)),
        };
        self.has_failed_read |= received.is_err();
        received
    }

    /// Shuts down the write side. Errors no longer matter.
    pub(super) async fn shutdown(mut self) {
        drop(self.stream.shutdown().await);
    }
}
