//! Splitting a byte stream into frames (§2.3, §4.2.3), and the protocol header that precedes them
//! (§4.2.2). [`super::encode`] writes frames.
//!
//! ```text
//! u8 type | u16 channel | u32 size | payload of `size` bytes | u8 end = 0xCE
//! ```

/// The first bytes a client sends. A server replies with them, then closes, if it receives any
/// other header.
pub const PROTOCOL_HEADER: [u8; 8] = *b"AMQP\x00\x00\x09\x01";
/// The last byte of every frame.
pub const FRAME_END: u8 = 0xCE;
/// Bytes before the payload.
pub const FRAME_HEADER_BYTES: usize = 7;
/// Bytes a frame adds to its payload.
pub const FRAME_OVERHEAD_BYTES: usize = FRAME_HEADER_BYTES + 1;
/// `FRAME_OVERHEAD_BYTES` in the type of `frame_max`.
const FRAME_OVERHEAD: u32 = 8;
const _: () = assert!(FRAME_OVERHEAD as usize == FRAME_OVERHEAD_BYTES);
/// The smallest `frame_max` a peer may negotiate, and the frame limit before negotiation (§4.2.3).
pub const FRAME_MIN_SIZE: u32 = 4096;
/// A complete heartbeat frame.
pub const HEARTBEAT_FRAME: [u8; FRAME_OVERHEAD_BYTES] =
    [FrameType::Heartbeat.to_wire(), 0, 0, 0, 0, 0, 0, FRAME_END];

/// The result of checking the first bytes of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProtocolHeader {
    /// [`PROTOCOL_HEADER`]; frames follow.
    Accepted,
    /// A prefix of the header; more bytes are needed.
    Incomplete,
    /// Another version or protocol.
    Refused,
}

/// Compares the first bytes of a connection with [`PROTOCOL_HEADER`].
#[must_use]
pub fn protocol_header(buffer: &[u8]) -> ProtocolHeader {
    if buffer.starts_with(&PROTOCOL_HEADER) {
        ProtocolHeader::Accepted
    } else if PROTOCOL_HEADER.starts_with(buffer) {
        ProtocolHeader::Incomplete
    } else {
        ProtocolHeader::Refused
    }
}

/// The type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum FrameType {
    /// A method and its arguments.
    Method = 1,
    /// A content header.
    Header = 2,
    /// A part of a content body.
    Body = 3,
    /// A heartbeat, with no payload.
    Heartbeat = 8,
}

impl FrameType {
    /// Every type.
    pub const ALL: &'static [Self] = &[Self::Method, Self::Header, Self::Body, Self::Heartbeat];

    /// Parses a wire value.
    #[inline]
    #[must_use]
    pub const fn from_wire(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Method),
            2 => Some(Self::Header),
            3 => Some(Self::Body),
            8 => Some(Self::Heartbeat),
            _ => None,
        }
    }

    /// The wire value.
    #[inline]
    #[must_use]
    pub const fn to_wire(self) -> u8 {
        self as u8
    }
}

/// One frame at the front of a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The frame type.
    pub frame_type: FrameType,
    /// The channel; 0 is the connection.
    pub channel: u16,
    /// The payload.
    pub payload: &'a [u8],
}

impl Frame<'_> {
    /// The frame's total size in bytes.
    #[inline]
    #[must_use]
    pub const fn consumed(&self) -> usize {
        FRAME_OVERHEAD_BYTES + self.payload.len()
    }
}

/// The result of parsing the front of a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Split<'a> {
    /// A complete frame; the next one starts after [`Frame::consumed`] bytes.
    Frame(Frame<'a>),
    /// A partial frame. Try again once the buffer holds `need_bytes`, which is the frame's size if
    /// known, and never exceeds the limit.
    Incomplete {
        /// Bytes from the start of the buffer.
        need_bytes: usize,
    },
}

/// An invalid frame. The next frame boundary is unknown, so the response is connection.close with
/// [`super::ReplyCode::FrameError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// An unknown frame type.
    #[error("there is no frame of type {number}")]
    UnknownType {
        /// The number found.
        number: u8,
    },
    /// A payload over the limit.
    #[error(
        "a frame with a payload of {payload_bytes} bytes is too large: \
         {payload_bytes_max} at most"
    )]
    TooLarge {
        /// The frame type.
        frame_type: FrameType,
        /// The channel.
        channel: u16,
        /// The declared payload size, in bytes.
        payload_bytes: u32,
        /// The payload limit: the frame limit minus 8.
        payload_bytes_max: u32,
    },
    /// The frame does not end with [`FRAME_END`].
    #[error("a frame ends with 0x{found:02X} instead of 0x{FRAME_END:02X}")]
    BadEnd {
        /// The frame type.
        frame_type: FrameType,
        /// The channel.
        channel: u16,
        /// The byte found.
        found: u8,
    },
}

/// Converts a negotiated `frame_max` to a limit; 0 means no limit (§1.4.2.5).
#[must_use]
pub const fn effective_frame_max(frame_max: u32) -> u32 {
    if frame_max == 0 { u32::MAX } else { frame_max }
}

/// Parses the frame at the front of `buffer`.
///
/// The type and size are validated as soon as they arrive, before the payload is awaited or
/// allocated. `frame_max` is the negotiated frame size limit in bytes (see
/// [`effective_frame_max`]).
///
/// # Errors
/// Fails if the frame is malformed or exceeds the limit.
#[inline]
pub fn split_frame(buffer: &[u8], frame_max: u32) -> Result<Split<'_>, FrameError> {
    let Some((header, rest)) = buffer.split_first_chunk::<FRAME_HEADER_BYTES>() else {
        return split_short(buffer);
    };
    let [number, c0, c1, s0, s1, s2, s3] = *header;
    let Some(frame_type) = FrameType::from_wire(number) else {
        return Err(FrameError::UnknownType { number });
    };
    let channel = u16::from_be_bytes([c0, c1]);
    let payload_bytes = u32::from_be_bytes([s0, s1, s2, s3]);
    let payload_bytes_max = frame_max.saturating_sub(FRAME_OVERHEAD);
    if payload_bytes > payload_bytes_max {
        return Err(FrameError::TooLarge {
            frame_type,
            channel,
            payload_bytes,
            payload_bytes_max,
        });
    }
    let payload_len = payload_bytes as usize;
    match rest.split_at_checked(payload_len) {
        Some((payload, [FRAME_END, ..])) => Ok(Split::Frame(Frame {
            frame_type,
            channel,
            payload,
        })),
        Some((_, [found, ..])) => Err(FrameError::BadEnd {
            frame_type,
            channel,
            found: *found,
        }),
        Some((_, [])) | None => Ok(Split::Incomplete {
            need_bytes: FRAME_OVERHEAD_BYTES.saturating_add(payload_len),
        }),
    }
}

/// Handles a buffer shorter than the seven-byte frame header.
#[cold]
fn split_short(buffer: &[u8]) -> Result<Split<'_>, FrameError> {
    match buffer.first() {
        Some(number) if FrameType::from_wire(*number).is_none() => {
            Err(FrameError::UnknownType { number: *number })
        }
        _ => Ok(Split::Incomplete {
            need_bytes: FRAME_OVERHEAD_BYTES,
        }),
    }
}
