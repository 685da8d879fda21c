//! The client side of an AMQP 0-9-1 connection with one channel: the handshake, frames and replies.
//!
//! The caller owns the socket and the buffers, so blocking and asynchronous clients share this
//! code. Contents stay encoded, whereas a client library would reorder headers or change their
//! types.

mod handshake;
#[cfg(test)]
mod tests;

use std::io::{self, Read};

use bytes::{Bytes, BytesMut};
use tanda_wire::amqp::{
    Arguments, FrameError, FrameType, Method, MethodError, MethodId, Split, channel, connection,
    frame::FRAME_HEADER_BYTES, split_frame,
};
use tanda_wire::cursor::Reader;

pub use handshake::{Handshake, Login};

/// The channel that the handshake opens.
pub const CHANNEL: u16 = 1;
/// The default frame size of Tanda and RabbitMQ.
pub const FRAME_MAX: u32 = 128 << 10;

/// Why a client cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A frame is malformed or too large.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A method is malformed.
    #[error(transparent)]
    Method(#[from] MethodError),
    /// Another method came in place of this one.
    #[error("{} is missing", .0.name().unwrap_or("a reply"))]
    Missing(MethodId),
    /// The server closed the channel or the connection.
    #[error("the server closed with {code}: {text}")]
    Closed {
        /// The reply code.
        code: u16,
        /// The reply text.
        text: String,
    },
}

/// A received frame that owns its payload.
#[derive(Debug)]
pub struct Frame {
    /// The frame type.
    pub kind: FrameType,
    /// The channel; 0 is the connection.
    pub channel: u16,
    /// The payload.
    pub payload: Bytes,
}

impl Frame {
    /// Removes the first frame from `input`, if it is complete.
    ///
    /// # Errors
    /// The frame is malformed, or exceeds `frame_max` bytes.
    pub fn take(input: &mut BytesMut, frame_max: u32) -> Result<Option<Self>, Error> {
        let Split::Frame(frame) = split_frame(input, frame_max)? else {
            return Ok(None);
        };
        let (kind, channel, len) = (frame.frame_type, frame.channel, frame.consumed());
        let frame = input.split_to(len).freeze();
        let payload = frame.slice(FRAME_HEADER_BYTES..len - 1);
        Ok(Some(Self {
            kind,
            channel,
            payload,
        }))
    }

    /// Blocks until the next frame is complete. `input` keeps the bytes after it.
    ///
    /// # Errors
    /// The stream fails or ends, or the frame is malformed or exceeds [`FRAME_MAX`].
    pub fn read(stream: &mut impl Read, input: &mut BytesMut) -> io::Result<Self> {
        loop {
            if let Some(frame) = Self::take(input, FRAME_MAX).map_err(io::Error::other)? {
                return Ok(frame);
            }
            let mut buffer = [0; 4096];
            match stream.read(&mut buffer)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => input.extend_from_slice(buffer.get(..count).unwrap_or_default()),
            }
        }
    }
}

/// Decodes the payload of a method frame.
///
/// # Errors
/// The method is malformed, or closes the channel or the connection.
#[inline]
pub fn decode_method(payload: &[u8]) -> Result<Method<'_>, Error> {
    let method = Method::decode(payload)?;
    let (code, text) = if let Method::Connection(connection::Method::Close(close)) = method {
        (close.reply_code, close.reply_text.to_string())
    } else if let Method::Channel(channel::Method::Close(close)) = method {
        (close.reply_code, close.reply_text.to_string())
    } else {
        return Ok(method);
    };
    Err(Error::Closed { code, text })
}

/// Decodes a method that must be an `M`.
///
/// # Errors
/// Those of [`decode_method`], or the method is another one.
pub fn decode_reply<'a, M: Arguments<'a>>(payload: &'a [u8]) -> Result<M, Error> {
    decode_method(payload)?;
    let arguments = payload.strip_prefix(&M::ID.to_bytes());
    let reply = arguments.and_then(|bytes| M::read_arguments(&mut Reader::new(bytes)).ok());
    reply.ok_or(Error::Missing(M::ID))
}
