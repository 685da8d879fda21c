//! Splitting a byte stream into frames, and writing frames (`Frame Format`, `Frame Header`,
//! `Request ID Space`). [`super::continuation`] reassembles continuation frames.
//!
//! ```text
//! u32 length | u8 opcode | u8 flags | u32 request ID | body part
//!            '------------ length counts these -------------'
//! ```

use super::field::{EncodeError, prefix_u32};
use super::opcode::Opcode;
use super::{Body, continuation};

/// Bytes of the length prefix.
pub const LENGTH_BYTES: usize = 4;
/// Bytes of the header after the length prefix.
pub const HEADER_BYTES: usize = 6;
/// Bytes a frame adds to its body.
pub const FRAME_OVERHEAD_BYTES: usize = LENGTH_BYTES + HEADER_BYTES;
/// The default limit on a frame's length prefix.
pub const MAX_FRAME_DEFAULT: u32 = 16 * 1024 * 1024;
/// Flag bit 0: more frames of this body follow.
pub const FLAG_CONTINUATION: u8 = 0x01;

/// Converts the handshake's `max_frame_size` to a limit; 0 selects the default.
#[must_use]
pub const fn effective_max_frame(max_frame_size: u32) -> u32 {
    if max_frame_size == 0 {
        MAX_FRAME_DEFAULT
    } else {
        max_frame_size
    }
}

/// The range that a request ID belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestIdClass {
    /// ID 0, used by the handshake.
    Handshake,
    /// Bit 31 clear: assigned by a client.
    Client,
    /// Bit 31 and at least one other bit set: assigned by a server.
    Server,
    /// `0x80000000`: in neither range.
    Invalid,
}

/// Classifies a request ID.
#[must_use]
pub const fn request_id_class(request_id: u32) -> RequestIdClass {
    match request_id {
        0 => RequestIdClass::Handshake,
        0x0000_0001..=0x7FFF_FFFF => RequestIdClass::Client,
        0x8000_0000 => RequestIdClass::Invalid,
        0x8000_0001..=0xFFFF_FFFF => RequestIdClass::Server,
    }
}

/// The six bytes after the length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// The opcode.
    pub opcode: Opcode,
    /// The raw flags, including reserved bits.
    pub flags: u8,
    /// The request ID.
    pub request_id: u32,
}

impl FrameHeader {
    /// A header without flags.
    #[must_use]
    pub const fn new(opcode: Opcode, request_id: u32) -> Self {
        Self {
            opcode,
            flags: 0,
            request_id,
        }
    }

    /// Reads the header at the front of `bytes` (after the length prefix); `None` when there are
    /// fewer than [`HEADER_BYTES`].
    #[inline]
    #[must_use]
    pub const fn parse(bytes: &[u8]) -> Option<Self> {
        match bytes.first_chunk::<HEADER_BYTES>() {
            Some(&[opcode, flags, a, b, c, d]) => Some(Self {
                opcode: Opcode::from_wire(opcode),
                flags,
                request_id: u32::from_be_bytes([a, b, c, d]),
            }),
            None => None,
        }
    }

    /// The header as bytes.
    #[inline]
    #[must_use]
    pub const fn to_bytes(self) -> [u8; HEADER_BYTES] {
        let [a, b, c, d] = self.request_id.to_be_bytes();
        [self.opcode.to_wire(), self.flags, a, b, c, d]
    }

    /// Whether more frames of this body follow.
    #[inline]
    #[must_use]
    pub const fn is_continued(self) -> bool {
        self.flags & FLAG_CONTINUATION != 0
    }

    /// Whether a reserved flag is set.
    #[inline]
    #[must_use]
    pub const fn has_reserved_flags(self) -> bool {
        self.flags & !FLAG_CONTINUATION != 0
    }
}

/// One frame at the front of a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The header.
    pub header: FrameHeader,
    /// The body, or one part of it.
    pub body: &'a [u8],
    /// The frame's total size, including the length prefix.
    pub consumed: usize,
}

/// An invalid length prefix. The next frame boundary is unknown after this error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// Larger than the limit.
    #[error("a frame of {length} bytes is larger than the limit of {length_max}")]
    TooLarge {
        /// The length found.
        length: u32,
        /// The limit.
        length_max: u32,
        /// The header, if received, so that the error response can echo its request ID.
        header: Option<FrameHeader>,
    },
    /// Too small for a header.
    #[error("a frame of {length} bytes is too short for its {HEADER_BYTES}-byte header")]
    TooSmall {
        /// The length found.
        length: u32,
    },
}

impl FrameError {
    /// The request ID for the error response; 0 if unknown.
    #[must_use]
    pub const fn request_id(&self) -> u32 {
        match self {
            Self::TooLarge {
                header: Some(header),
                ..
            } => header.request_id,
            Self::TooLarge { header: None, .. } | Self::TooSmall { .. } => 0,
        }
    }
}

/// Parses the frame at the front of `buffer`; `None` if it is incomplete.
///
/// The length is validated as soon as it arrives, before the rest is awaited or allocated.
/// `length_max` is the negotiated limit and must not be 0 (see [`effective_max_frame`]).
///
/// # Errors
/// Fails if the length exceeds the limit or is too small for a header.
#[inline]
pub fn split_frame(buffer: &[u8], length_max: u32) -> Result<Option<Frame<'_>>, FrameError> {
    let Some((prefix, rest)) = buffer.split_first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*prefix);
    if length > length_max {
        return Err(FrameError::TooLarge {
            length,
            length_max,
            header: FrameHeader::parse(rest),
        });
    }
    let length_bytes = length as usize;
    if length_bytes < HEADER_BYTES {
        return Err(FrameError::TooSmall { length });
    }
    let Some(frame) = rest.get(..length_bytes) else {
        return Ok(None);
    };
    let (Some(header), Some(body)) = (FrameHeader::parse(frame), frame.get(HEADER_BYTES..)) else {
        return Err(FrameError::TooSmall { length });
    };
    Ok(Some(Frame {
        header,
        body,
        consumed: LENGTH_BYTES + length_bytes,
    }))
}

/// The total size of the frame at the front of `buffer`, including its length prefix; `None` until
/// the prefix arrives. The value is untrusted: bound it before allocating.
#[must_use]
pub fn frame_size(buffer: &[u8]) -> Option<usize> {
    let prefix = buffer.first_chunk::<LENGTH_BYTES>()?;
    Some(LENGTH_BYTES.saturating_add(u32::from_be_bytes(*prefix) as usize))
}

/// The start of a frame being written. Pass it to [`end_frame`] or [`end_frame_split`].
#[derive(Debug)]
#[must_use = "the frame's length stays 0 until it is ended"]
pub struct FrameStart {
    /// Offset in the output of the length prefix.
    pub(super) at: usize,
    /// The header of every frame of this body.
    pub(super) header: FrameHeader,
}

impl FrameStart {
    /// Offset in the output of the first byte of the body.
    #[must_use]
    pub const fn body_at(&self) -> usize {
        self.at + FRAME_OVERHEAD_BYTES
    }

    /// Removes the frame from `out`.
    pub fn cancel(self, out: &mut Vec<u8>) {
        out.truncate(self.at);
    }
}

/// Starts a frame with a placeholder length and the header. Append the body next.
#[inline]
pub fn begin_frame(out: &mut Vec<u8>, opcode: Opcode, request_id: u32) -> FrameStart {
    let start = FrameStart {
        at: out.len(),
        header: FrameHeader::new(opcode, request_id),
    };
    out.extend_from_slice(&[0; LENGTH_BYTES]);
    out.extend_from_slice(&start.header.to_bytes());
    start
}

/// Ends a frame by writing its length. Everything appended since the start is its body.
///
/// # Errors
/// Fails if the length exceeds `u32::MAX`; the frame is then removed.
#[inline]
pub fn end_frame(out: &mut Vec<u8>, start: FrameStart) -> Result<(), EncodeError> {
    let length = out.len().saturating_sub(start.at + LENGTH_BYTES);
    match prefix_u32(length, "frame") {
        Ok(length) => {
            write_at(out, start.at, &length.to_be_bytes());
            Ok(())
        }
        Err(error) => {
            start.cancel(out);
            Err(error)
        }
    }
}

/// Like [`end_frame`], but splits a body that exceeds the peer's limit into continuation frames.
///
/// # Errors
/// Currently never fails; the `Result` allows for a future body limit.
#[inline]
pub fn end_frame_split(
    out: &mut Vec<u8>,
    start: FrameStart,
    max_frame_size: u32,
) -> Result<(), EncodeError> {
    let length = out.len().saturating_sub(start.at + LENGTH_BYTES);
    if length <= effective_max_frame(max_frame_size) as usize {
        return end_frame(out, start);
    }
    continuation::split_in_place(out, &start, max_frame_size);
    Ok(())
}

/// Appends one frame whose body is written by `body`. On failure, `out` is left unchanged.
///
/// # Errors
/// Fails if `body` fails or the frame is too long for its length prefix.
#[inline]
pub fn write_frame(
    out: &mut Vec<u8>,
    opcode: Opcode,
    request_id: u32,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    let start = begin_frame(out, opcode, request_id);
    match body(out) {
        Ok(()) => end_frame(out, start),
        Err(error) => {
            start.cancel(out);
            Err(error)
        }
    }
}

/// Appends a body, split into several frames if it exceeds `max_frame_size` (0 = default).
///
/// # Errors
/// Returns the error of `body`; `out` is left unchanged.
#[inline]
pub fn write_frame_split(
    out: &mut Vec<u8>,
    header: FrameHeader,
    max_frame_size: u32,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    let start = begin_frame(out, header.opcode, header.request_id);
    match body(out) {
        Ok(()) => end_frame_split(out, start, max_frame_size),
        Err(error) => {
            start.cancel(out);
            Err(error)
        }
    }
}

/// Appends a body struct as one or more frames, with the opcode of its type.
///
/// # Errors
/// Fails if a field is too long; `out` is left unchanged.
pub fn write_body<'a, B: Body<'a>>(
    out: &mut Vec<u8>,
    request_id: u32,
    max_frame_size: u32,
    body: &B,
) -> Result<(), EncodeError> {
    let header = FrameHeader::new(B::OPCODE, request_id);
    out.reserve(FRAME_OVERHEAD_BYTES + body.size());
    write_frame_split(out, header, max_frame_size, |out| body.write(out))
}

/// Overwrites bytes that are already in `out`.
#[inline]
pub(super) fn write_at(out: &mut [u8], at: usize, bytes: &[u8]) {
    let target = at
        .checked_add(bytes.len())
        .and_then(|end| out.get_mut(at..end));
    debug_assert!(
        target.is_some(),
        "{} bytes at {at} were reserved earlier",
        bytes.len()
    );
    if let Some(target) = target {
        target.copy_from_slice(bytes);
    }
}
