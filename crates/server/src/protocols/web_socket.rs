//! A WebSocket that carries a protocol of length-prefixed frames.
//!
//! Each frame is one binary message without its length prefix. The prefix is stripped on writes and
//! added on reads, so the caller sees the same bytes as on a plain socket. `tungstenite` handles
//! masks, fragments, pings and the closing handshake.
//!
//! ```text
//!  socket ─► context ─► incoming: length, message ─► reader
//!  socket ◄─ outgoing: head, message ◄─────────────── writer
//!                  ▲── control (pongs, close), between two messages
//! ```

use std::{
    future::poll_fn,
    io::{self, Cursor, Read, Write},
    pin::Pin,
    task::{Context, Poll},
};

use bytes::{Buf, Bytes, BytesMut, buf::Chain};
use tanda_runtime::listen::{ClientAddr, Socket};
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tungstenite::{
    Error, Message,
    error::{CapacityError, ProtocolError},
    protocol::{
        CloseFrame, Role, WebSocketConfig, WebSocketContext,
        frame::{
            FrameHeader,
            coding::{CloseCode, Data, OpCode},
        },
    },
};

/// Size of a frame's length prefix.
const LENGTH_BYTES: usize = 4;
/// Bytes read from the socket at a time.
const READ_BYTES: usize = 16 << 10;
/// Maximum buffered output.
const OUT_BYTES_MAX: usize = 64 << 10;
/// Maximum buffered pongs; above it, reading pauses.
const CONTROL_BYTES_MAX: usize = 4 << 10;
/// Header size of a client's control frame: two bytes and the mask.
const CONTROL_HEAD_BYTES: usize = 6;

/// Maximum message sizes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageLimits {
    /// Before the peer has logged in.
    pub(crate) unauthenticated_bytes_max: usize,
    /// After it has logged in.
    pub(crate) bytes_max: usize,
}

#[derive(Debug)]
pub(crate) struct WebSocket {
    socket: Socket,
    context: WebSocketContext,
    limits: MessageLimits,
    /// Whether the peer is a program or a trusted web page.
    is_trusted: bool,
    /// The unread part of the latest message.
    incoming: Chain<Cursor<[u8; LENGTH_BYTES]>, Bytes>,
    /// Bytes received since the last complete message.
    unfinished: usize,
    /// `context` or `incoming` may hold data for which the socket does not signal readiness.
    unread: bool,
    /// Set when reading has ended, with the close code to send.
    end: Option<CloseCode>,
    outgoing: OutgoingMessages,
    /// Control frames to send between two messages.
    control: Vec<u8>,
    /// The write side is closed, and further input is discarded.
    is_shut: bool,
}

/// Messages waiting to be written to the socket.
#[derive(Debug, Default)]
struct OutgoingMessages {
    bytes: BytesMut,
    /// The bytes received so far of the next frame's length prefix.
    length: Vec<u8>,
    /// Bytes remaining in the current frame.
    missing: usize,
}

impl WebSocket {
    /// Creates the server side after the handshake. `read` holds the bytes that arrived with it.
    pub(crate) fn new(socket: Socket, read: &[u8], limits: MessageLimits, trusted: bool) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES)
            .write_buffer_size(0)
            .max_message_size(Some(limits.unauthenticated_bytes_max))
            .max_frame_size(Some(limits.unauthenticated_bytes_max));
        let read = read.to_vec();
        Self {
            socket,
            unfinished: read.len(),
            context: WebSocketContext::from_partially_read(read, Role::Server, Some(config)),
            limits,
            is_trusted: trusted,
            incoming: exhausted(),
            unread: true,
            end: None,
            outgoing: OutgoingMessages::default(),
            control: Vec::new(),
            is_shut: false,
        }
    }

    pub(super) const fn socket(&self) -> &Socket {
        &self.socket
    }

    pub(super) const fn socket_mut(&mut self) -> &mut Socket {
        &mut self.socket
    }

    pub(super) fn trusted_addr(&self) -> Option<ClientAddr> {
        self.is_trusted.then(|| self.socket.client_addr())
    }

    pub(super) fn on_handshake_done(&mut self) {
        let bytes_max = Some(self.limits.bytes_max);
        self.context.set_config(|config| {
            config.max_message_size = bytes_max;
            config.max_frame_size = bytes_max;
        });
    }

    pub(super) const fn unfinished_bytes(&self) -> usize {
        self.unfinished
    }

    pub(super) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.control.len() > CONTROL_BYTES_MAX {
            // Wait until the pongs are written; the writer registers that wakeup.
            return Poll::Pending;
        }
        if self.unread {
            return Poll::Ready(Ok(()));
        }
        self.socket.poll_readable(cx)
    }

    /// Fills the buffer with the available data. Ready with no data means EOF.
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_shut {
            return Pin::new(&mut self.socket).poll_read(cx, buffer);
        }
        let before = buffer.filled().len();
        loop {
            pass_on(&mut self.incoming, buffer);
            if buffer.remaining() == 0 {
                self.unread = true;
                return Poll::Ready(Ok(()));
            }
            if self.end.is_some() {
                // The socket may never signal again, and the reader must see the EOF.
                self.unread = true;
                return Poll::Ready(Ok(()));
            }
            let backlog = self.control.len() > CONTROL_BYTES_MAX;
            if backlog || self.receive(cx)?.is_pending() {
                self.unread = backlog;
                return if buffer.filled().len() > before {
                    Poll::Ready(Ok(()))
                } else {
                    Poll::Pending
                };
            }
        }
    }

    /// Reads one message of any type.
    fn receive(&mut self, cx: &mut Context<'_>) -> io::Result<Poll<()>> {
        let mut pipe = Pipe {
            source: Some((&mut self.socket, cx)),
            bytes_read: &mut self.unfinished,
            control: &mut self.control,
        };
        match self.context.read(&mut pipe) {
            Ok(Message::Binary(frame)) => self.begin_frame(frame),
            Ok(Message::Ping(contents) | Message::Pong(contents)) => {
                let bytes = contents.len() + CONTROL_HEAD_BYTES;
                self.unfinished = self.unfinished.saturating_sub(bytes);
            }
            Ok(Message::Text(_)) => self.end = Some(CloseCode::Unsupported),
            Ok(Message::Close(_)) => self.end = Some(CloseCode::Normal),
            // Reading never yields raw frames.
            Ok(Message::Frame(_)) => {}
            Err(Error::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                return Ok(Poll::Pending);
            }
            Err(Error::Io(error)) => return Err(error),
            Err(error) => self.on_broken(&error),
        }
        Ok(Poll::Ready(()))
    }

    fn begin_frame(&mut self, frame: Bytes) {
        self.unfinished = 0;
        // The message size limit fits in a u32.
        let length = u32::try_from(frame.len()).unwrap_or(u32::MAX);
        self.incoming = Buf::chain(Cursor::new(length.to_be_bytes()), frame);
    }

    fn on_broken(&mut self, error: &Error) {
        tracing::debug!(%error, "WebSocket protocol error");
        self.unfinished = 0;
        self.end = Some(match error {
            Error::Capacity(too_long) => {
                if let CapacityError::MessageTooLong { size, .. } = too_long {
                    // Pass the length on, so that the session reports the error in its own
                    // protocol.
                    let length = u32::try_from(*size).unwrap_or(u32::MAX);
                    self.incoming = Buf::chain(Cursor::new(length.to_be_bytes()), Bytes::new());
                }
                CloseCode::Size
            }
            Error::Utf8(_) => CloseCode::Invalid,
            // The peer is gone, so the code does not matter.
            Error::Protocol(ProtocolError::ResetWithoutClosingHandshake)
            | Error::ConnectionClosed
            | Error::AlreadyClosed => CloseCode::Normal,
            Error::Protocol(_)
            | Error::Io(_)
            | Error::Tls(_)
            | Error::WriteBufferFull(_)
            | Error::AttackAttempt
            | Error::Url(_)
            | Error::Http(_)
            | Error::HttpFormat(_) => CloseCode::Protocol,
        });
    }

    pub(super) fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.try_flush()?;
        let taken = self.outgoing.take(bytes, &mut self.control)?;
        match self.try_flush() {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            Ok(()) | Err(_) => Ok(taken),
        }
    }

    pub(super) fn try_flush(&mut self) -> io::Result<()> {
        self.outgoing.take_control(&mut self.control);
        let bytes = &mut self.outgoing.bytes;
        while !bytes.is_empty() {
            match self.socket.try_write(bytes)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                count => bytes.advance(count),
            }
        }
        *bytes = BytesMut::new();
        self.socket.try_flush()
    }

    pub(super) fn is_flushed(&self) -> bool {
        let control = self.control.is_empty() || !self.outgoing.is_between();
        control && self.outgoing.bytes.is_empty() && self.socket.is_flushed()
    }

    /// Sends a close frame, or replies to the peer's.
    pub(super) async fn shutdown(&mut self) -> io::Result<()> {
        self.queue_close_frame();
        loop {
            match self.try_flush() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                other => {
                    other?;
                    break;
                }
            }
            poll_fn(|cx| self.socket.poll_writable(cx)).await?;
        }
        self.is_shut = true;
        self.socket.shutdown().await
    }

    fn queue_close_frame(&mut self) {
        let mut pipe = Pipe {
            source: None,
            bytes_read: &mut self.unfinished,
            control: &mut self.control,
        };
        let close_frame = CloseFrame {
            code: self.end.unwrap_or(CloseCode::Normal),
            reason: "".into(),
        };
        // Replying to the peer's close frame returns an expected error.
        drop(self.context.close(&mut pipe, Some(close_frame)));
    }
}

fn exhausted() -> Chain<Cursor<[u8; LENGTH_BYTES]>, Bytes> {
    let mut length = Cursor::new([0; LENGTH_BYTES]);
    length.advance(LENGTH_BYTES);
    Buf::chain(length, Bytes::new())
}

fn pass_on(incoming: &mut impl Buf, buffer: &mut ReadBuf<'_>) {
    while incoming.has_remaining() && buffer.remaining() > 0 {
        let chunk = incoming.chunk();
        let count = chunk.len().min(buffer.remaining());
        buffer.put_slice(chunk.get(..count).unwrap_or_default());
        incoming.advance(count);
    }
}

impl OutgoingMessages {
    /// Whether the output is at a message boundary.
    const fn is_between(&self) -> bool {
        self.missing == 0 && self.length.is_empty()
    }

    fn take_control(&mut self, control: &mut Vec<u8>) {
        if self.is_between() && !control.is_empty() {
            self.bytes.extend_from_slice(control);
            control.clear();
        }
    }

    /// Buffers as much of the length-prefixed `frames` as fits.
    fn take(&mut self, frames: &[u8], control: &mut Vec<u8>) -> io::Result<usize> {
        let mut rest = frames;
        while !rest.is_empty() && self.bytes.len() < OUT_BYTES_MAX {
            self.take_control(control);
            let wanted = if self.missing == 0 {
                LENGTH_BYTES - self.length.len()
            } else {
                self.missing.min(OUT_BYTES_MAX - self.bytes.len())
            };
            let (piece, after) = rest.split_at(wanted.min(rest.len()));
            rest = after;
            if self.missing > 0 {
                self.bytes.extend_from_slice(piece);
                self.missing -= piece.len();
                continue;
            }
            self.length.extend_from_slice(piece);
            if let Ok(length) = <[u8; LENGTH_BYTES]>::try_from(self.length.as_slice()) {
                self.length.clear();
                self.begin(u32::from_be_bytes(length))?;
            }
        }
        Ok(frames.len() - rest.len())
    }

    fn begin(&mut self, length: u32) -> io::Result<()> {
        let header = FrameHeader {
            opcode: OpCode::Data(Data::Binary),
            ..FrameHeader::default()
        };
        let mut head = Vec::with_capacity(header.len(length.into()));
        header
            .format(length.into(), &mut head)
            .map_err(io::Error::other)?;
        self.bytes.extend_from_slice(&head);
        self.missing = usize::try_from(length).map_err(io::Error::other)?;
        Ok(())
    }
}

/// The socket as `tungstenite` sees it: reads never block, and writes are buffered.
struct Pipe<'a, 'b> {
    source: Option<(&'a mut Socket, &'a mut Context<'b>)>,
    bytes_read: &'a mut usize,
    control: &'a mut Vec<u8>,
}

impl Read for Pipe<'_, '_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let Some((socket, cx)) = &mut self.source else {
            return Err(io::ErrorKind::WouldBlock.into());
        };
        let mut buffer = ReadBuf::new(bytes);
        match Pin::new(&mut **socket).poll_read(cx, &mut buffer) {
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
            Poll::Ready(outcome) => {
                outcome?;
                let count = buffer.filled().len();
                *self.bytes_read += count;
                Ok(count)
            }
        }
    }
}

impl Write for Pipe<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.control.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The socket output for `frames` written in chunks of size `piece`, with a pong after the
    /// first chunk.
    fn written(frames: &[u8], piece: usize) -> Vec<u8> {
        let mut outgoing = OutgoingMessages::default();
        let mut control = Vec::new();
        let mut written = Vec::new();
        for (number, mut bytes) in frames.chunks(piece).enumerate() {
            if number == 1 {
                control.extend(b"\x8a\x00");
            }
            while !bytes.is_empty() {
                let taken = outgoing.take(bytes, &mut control).unwrap();
                assert!(taken > 0 && outgoing.bytes.len() <= OUT_BYTES_MAX + 16);
                bytes = &bytes[taken..];
                written.extend_from_slice(&outgoing.bytes);
                outgoing.bytes.clear();
            }
        }
        outgoing.take_control(&mut control);
        assert!(outgoing.is_between() && control.is_empty());
        written.extend_from_slice(&outgoing.bytes);
        written
    }

    #[test]
    fn each_frame_is_a_message_however_it_is_cut_and_pongs_go_between() {
        let large = vec![7; 70_000];
        let mut frames = b"\x00\x00\x00\x02ab\x00\x00\x00\x00\x00\x01\x11\x70".to_vec();
        frames.extend(&large);
        let mut messages = vec![b"\x82\x02ab".to_vec(), b"\x82\x00".to_vec()];
        messages.push([&b"\x82\x7f\x00\x00\x00\x00\x00\x01\x11\x70"[..], &large].concat());
        let pong = b"\x8a\x00".to_vec();
        for (piece, permit) in [(1, 1), (3, 1), (5, 1), (8, 2), (12, 3), (100_000, 3)] {
            let mut expected = messages.clone();
            if piece < frames.len() {
                expected.insert(permit, pong.clone());
            }
            assert!(
                written(&frames, piece) == expected.concat(),
                "in pieces of {piece}"
            );
        }
    }
}
