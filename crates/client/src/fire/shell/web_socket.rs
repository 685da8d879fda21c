//! Adapts FireMQ over WebSocket (`firemq.md`, Transports) to the TCP byte stream format: strips the
//! preamble and length prefixes on write, and adds length prefixes on read.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_core::Stream;
use futures_sink::Sink;
use tanda_wire::firemq::frame::{LENGTH_BYTES, PREAMBLE};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::header::{HeaderValue, SEC_WEBSOCKET_PROTOCOL};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use crate::driver::dial::Dial;
use crate::fire::core::ConnectionConfig;

/// Opens a WebSocket over another transport.
#[derive(Debug)]
pub(crate) struct WebDial<D> {
    pub(crate) below: D,
    /// The handshake URL, without credentials.
    pub(crate) url: String,
}

impl<D: Dial> Dial for WebDial<D> {
    type Stream = WebStream<D::Stream>;

    async fn dial(&mut self) -> io::Result<Self::Stream> {
        let socket = self.open().await;
        Ok(WebStream {
            socket: Box::pin(socket.map_err(io_error)?),
            preamble_left: PREAMBLE.len(),
            unsent: BytesMut::new(),
            unread: BytesMut::new(),
        })
    }
}

impl<D: Dial> WebDial<D> {
    async fn open(&mut self) -> Result<WebSocketStream<D::Stream>, Error> {
        let stream = self.below.dial().await?;
        let bytes_max = Some(ConnectionConfig::default().frame_bytes_max as usize);
        let config = WebSocketConfig::default()
            .max_message_size(bytes_max)
            .max_frame_size(bytes_max);
        let mut request = self.url.as_str().into_client_request()?;
        let name = HeaderValue::from_static("firemq.v1");
        request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, name);
        let opening = client_async_with_config(request, stream, Some(config));
        Ok(Box::pin(opening).await?.0)
    }
}

/// A WebSocket presented as a stream of length-prefixed frames.
#[derive(Debug)]
pub(crate) struct WebStream<S> {
    socket: Pin<Box<WebSocketStream<S>>>,
    /// Preamble bytes still to be discarded.
    preamble_left: usize,
    /// Length-prefixed frames; the last may be incomplete.
    unsent: BytesMut,
    /// The unread part of the latest message, including its length prefix.
    unread: BytesMut,
}

impl<S: AsyncRead + AsyncWrite + Unpin> WebStream<S> {
    /// Ready once every complete frame has been handed to the socket.
    fn poll_send_frames(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.socket.as_mut().poll_ready(cx)).map_err(io_error)?;
            let Some(frame) = self.next_frame() else {
                return Poll::Ready(Ok(()));
            };
            let message = Message::Binary(frame);
            self.socket.as_mut().start_send(message).map_err(io_error)?;
        }
    }

    fn next_frame(&mut self) -> Option<Bytes> {
        let (len, rest) = self.unsent.split_first_chunk::<LENGTH_BYTES>()?;
        let len = u32::from_be_bytes(*len) as usize;
        (rest.len() >= len).then(|| {
            self.unsent.advance(LENGTH_BYTES);
            self.unsent.split_to(len).freeze()
        })
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for WebStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            let message = ready!(self.socket.as_mut().poll_next(cx));
            match message.transpose().map_err(io_error)? {
                Some(Message::Binary(frame)) => {
                    let len = u32::try_from(frame.len()).map_err(io::Error::other)?;
                    self.unread.put_u32(len);
                    self.unread.put(frame);
                }
                Some(Message::Text(_)) => {
                    let problem = "the peer sent a text message; FireMQ messages are binary";
                    return Poll::Ready(Err(io::Error::other(problem)));
                }
                Some(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
                Some(Message::Close(_)) | None => return Poll::Ready(Ok(())),
            }
        }
        let len = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(len));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for WebStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        // Backpressure: accept nothing until the socket has taken the earlier frames.
        ready!(self.poll_send_frames(cx))?;
        let (preamble, frames) = bytes.split_at(self.preamble_left.min(bytes.len()));
        self.preamble_left -= preamble.len();
        self.unsent.extend_from_slice(frames);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send_frames(cx))?;
        self.socket.as_mut().poll_flush(cx).map_err(io_error)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send_frames(cx))?;
        self.socket.as_mut().poll_close(cx).map_err(io_error)
    }
}

/// Passes I/O errors through unchanged, because callers inspect them for TLS errors.
fn io_error(error: Error) -> io::Error {
    if let Error::Io(error) = error {
        return error;
    }
    io::Error::other(error)
}
