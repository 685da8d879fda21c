//! Splitting and writing frames, in byte streams and WebSocket messages (`Transports`, `Frame
//! format`).
//!
//! ```text
//! TCP, TLS    "FMQ1" once, by the client
//!             u32 len | u8 op | u32 hlen | header | payload
//!                     '--------- len counts these ---------'
//! WebSocket           u8 op | u32 hlen | header | payload      one binary message each
//! ```
//!
//! On both transports, limits apply to the bytes that `len` counts, because the specification gives
//! a single limit for both.

use core::fmt;

use super::op::Op;
use super::{Header, ReplyCode};

/// What a client sends first over TCP and TLS.
pub const PREAMBLE: [u8; 4] = *b"FMQ1";
/// Bytes of the length of a frame in a stream.
pub const LENGTH_BYTES: usize = 4;
/// Bytes of the op and the length of the header.
pub const HEAD_BYTES: usize = 5;
/// The largest frame before `welcome`, in bytes.
pub const MAX_FRAME_BEFORE_WELCOME: u32 = 65_536;
/// The default frame size limit after `welcome`, in bytes.
pub const MAX_FRAME_DEFAULT: u32 = 16 * 1024 * 1024;

/// One frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The op.
    pub op: Op,
    /// The header: a MessagePack map, or empty.
    pub header: &'a [u8],
    /// The payload.
    pub payload: &'a [u8],
    /// Bytes from the start of the buffer to the payload.
    pub payload_at: usize,
    /// The frame's total size in bytes.
    pub consumed: usize,
}

/// The result of parsing the front of a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Split<'a> {
    /// A complete frame.
    Frame(Frame<'a>),
    /// A partial frame.
    Incomplete {
        /// The total buffer length to reach before trying again; never more than the frame's size.
        need_bytes: usize,
    },
}

/// An invalid frame. The next frame boundary is unknown, so the reply is a fatal error with
/// [`FrameError::CODE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The stream does not start with [`PREAMBLE`].
    NotFireMq {
        /// The first bytes; fewer than 4 if a mismatch was found earlier.
        found: [u8; 4],
        /// The number of valid bytes in `found`.
        found_bytes: usize,
    },
    /// Larger than the limit.
    TooLarge {
        /// The length found.
        len: u64,
        /// The limit.
        len_max: u32,
    },
    /// Too small for the op and the length of the header.
    TooSmall {
        /// The length found.
        len: usize,
    },
    /// The header would end after the frame.
    HeaderTooLong {
        /// The length of the header.
        hlen: u32,
        /// The bytes available for it.
        hlen_max: usize,
    },
}

impl FrameError {
    /// The reply code for this error.
    pub const CODE: ReplyCode = ReplyCode::FrameError;
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFireMq { found, found_bytes } => {
                let found = found.get(..*found_bytes).unwrap_or_default();
                write!(f, "the stream starts with \"{}\": ", found.escape_ascii())?;
                f.write_str("a FireMQ client sends \"FMQ1\" first")
            }
            Self::TooLarge { len, len_max } => {
                write!(
                    f,
                    "a frame of {len} bytes is larger than the limit of {len_max}"
                )
            }
            Self::TooSmall { len } => write!(
                f,
                "a frame of {len} bytes is too short for its op and header length \
                 ({HEAD_BYTES} bytes)"
            ),
            Self::HeaderTooLong { hlen, hlen_max } => write!(
                f,
                "a header of {hlen} bytes exceeds the {hlen_max} bytes left in its frame"
            ),
        }
    }
}

/// Checks the start of a client's stream. Returns `true` if the preamble is complete (the caller
/// must remove it), or `false` if more bytes are needed.
///
/// # Errors
/// Fails at the first byte that differs.
pub fn check_preamble(buffer: &[u8]) -> Result<bool, FrameError> {
    let start = buffer.get(..PREAMBLE.len()).unwrap_or(buffer);
    if PREAMBLE.starts_with(start) {
        return Ok(start.len() == PREAMBLE.len());
    }
    let mut found = [0; 4];
    for (to, from) in found.iter_mut().zip(start) {
        *to = *from;
    }
    Err(FrameError::NotFireMq {
        found,
        found_bytes: start.len(),
    })
}

/// Parses the frame at the front of a stream.
///
/// Lengths are validated as soon as they arrive, before the rest is awaited or allocated. `len_max`
/// is [`MAX_FRAME_BEFORE_WELCOME`] at first, then the limit from `welcome`.
///
/// # Errors
/// Fails if the frame is too large, too small, or shorter than its header.
#[inline]
pub fn split_frame(buffer: &[u8], len_max: u32) -> Result<Split<'_>, FrameError> {
    let Some((len, rest)) = buffer.split_first_chunk::<LENGTH_BYTES>() else {
        return Ok(Split::Incomplete {
            need_bytes: LENGTH_BYTES,
        });
    };
    let len = u32::from_be_bytes(*len);
    check_len(len.into(), len_max)?;
    let len = len as usize;
    let Some(head) = Head::parse(rest) else {
        return Ok(Split::Incomplete {
            need_bytes: LENGTH_BYTES + HEAD_BYTES,
        });
    };
    let hlen = head.checked_hlen(len)?;
    let Some(frame) = rest.get(..len) else {
        return Ok(Split::Incomplete {
            need_bytes: LENGTH_BYTES + len,
        });
    };
    Ok(Split::Frame(head.frame(frame, hlen, LENGTH_BYTES)))
}

/// Parses a WebSocket message as a frame.
///
/// # Errors
/// Fails if the frame is too large, too small, or shorter than its header.
#[inline]
pub fn split_message(message: &[u8], len_max: u32) -> Result<Frame<'_>, FrameError> {
    check_len(message.len() as u64, len_max)?;
    let too_small = FrameError::TooSmall { len: message.len() };
    let head = Head::parse(message).ok_or(too_small)?;
    let hlen = head.checked_hlen(message.len())?;
    Ok(head.frame(message, hlen, 0))
}

const fn check_len(len: u64, len_max: u32) -> Result<(), FrameError> {
    if len > len_max as u64 {
        return Err(FrameError::TooLarge { len, len_max });
    }
    if len < HEAD_BYTES as u64 {
        #[expect(clippy::cast_possible_truncation, reason = "it is less than 5")]
        let len = len as usize;
        return Err(FrameError::TooSmall { len });
    }
    Ok(())
}

/// The op and the length of the header.
struct Head {
    op: Op,
    hlen: u32,
}

impl Head {
    const fn parse(bytes: &[u8]) -> Option<Self> {
        match bytes.first_chunk::<HEAD_BYTES>() {
            Some(&[op, a, b, c, d]) => Some(Self {
                op: Op::from_wire(op),
                hlen: u32::from_be_bytes([a, b, c, d]),
            }),
            None => None,
        }
    }

    /// The length of the header, known to fit in a frame of `len` bytes.
    const fn checked_hlen(&self, len: usize) -> Result<usize, FrameError> {
        let hlen_max = len.saturating_sub(HEAD_BYTES);
        if self.hlen as usize > hlen_max {
            return Err(FrameError::HeaderTooLong {
                hlen: self.hlen,
                hlen_max,
            });
        }
        Ok(self.hlen as usize)
    }

    /// Builds the frame from `bytes`, which start at its op, `at` bytes into the buffer. `hlen` is
    /// already validated.
    fn frame(self, bytes: &[u8], hlen: usize, at: usize) -> Frame<'_> {
        let rest = bytes.get(HEAD_BYTES..).unwrap_or_default();
        let (header, payload) = rest.split_at_checked(hlen).unwrap_or_default();
        Frame {
            op: self.op,
            header,
            payload,
            payload_at: at + HEAD_BYTES + hlen,
            consumed: at + bytes.len(),
        }
    }
}

/// Whether frames carry their length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    /// A byte stream: frames have a `len` prefix.
    Stream,
    /// One WebSocket message per frame, with no prefix.
    Message,
}

/// The error for a frame that exceeds the peer's limit. Nothing is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a frame of {len} bytes is larger than the peer's limit of {len_max}")]
pub struct FrameTooLarge {
    /// The frame's `len`.
    pub len: usize,
    /// The limit.
    pub len_max: u32,
}

/// The start of a frame being written. Pass it to [`end_frame`].
#[derive(Debug)]
#[must_use = "the frame has no length until it is ended"]
pub struct FrameStart {
    at: usize,
    framing: Framing,
}

impl FrameStart {
    /// Removes the frame from `out`.
    pub fn cancel(self, out: &mut Vec<u8>) {
        out.truncate(self.at);
    }
}

/// Starts a frame with the op and placeholder lengths. Append only the header before calling
/// [`end_frame`].
#[inline]
pub fn begin_frame(out: &mut Vec<u8>, framing: Framing, op: Op) -> FrameStart {
    let at = out.len();
    if framing == Framing::Stream {
        out.extend_from_slice(&[0; LENGTH_BYTES]);
    }
    out.extend_from_slice(&[op.to_wire(), 0, 0, 0, 0]);
    FrameStart { at, framing }
}

/// Ends a frame by writing its lengths. Everything appended since the start is its header. The
/// caller then appends or sends a payload of `payload_bytes`.
///
/// # Errors
/// Fails if the frame exceeds `len_max`; it is then removed.
#[inline]
pub fn end_frame(
    out: &mut Vec<u8>,
    start: FrameStart,
    payload_bytes: usize,
    len_max: u32,
) -> Result<(), FrameTooLarge> {
    let head_at = match start.framing {
        Framing::Stream => start.at + LENGTH_BYTES,
        Framing::Message => start.at,
    };
    let head_and_header = out.len().saturating_sub(head_at);
    let len = head_and_header.saturating_add(payload_bytes);
    let fits = u32::try_from(len).ok().filter(|len| *len <= len_max);
    let hlen = u32::try_from(head_and_header.saturating_sub(HEAD_BYTES));
    let (Some(len), Ok(hlen)) = (fits, hlen) else {
        start.cancel(out);
        return Err(FrameTooLarge { len, len_max });
    };
    if start.framing == Framing::Stream {
        write_at(out, start.at, len);
    }
    write_at(out, head_at + 1, hlen);
    Ok(())
}

/// Overwrites four bytes that are already in `out`.
#[inline]
fn write_at(out: &mut [u8], at: usize, value: u32) {
    let target = out.get_mut(at..at + 4);
    debug_assert!(target.is_some(), "4 bytes at {at} were reserved earlier");
    if let Some(target) = target {
        target.copy_from_slice(&value.to_be_bytes());
    }
}

/// Appends a frame without its payload of `payload_bytes`, which the caller sends next.
///
/// # Errors
/// Fails if the frame exceeds `len_max`; `out` is left unchanged.
#[inline]
pub fn write_head<'a, H: Header<'a>>(
    out: &mut Vec<u8>,
    framing: Framing,
    header: &H,
    payload_bytes: usize,
    len_max: u32,
) -> Result<(), FrameTooLarge> {
    let start = begin_frame(out, framing, H::OP);
    header.write_map(out);
    end_frame(out, start, payload_bytes, len_max)
}

/// Appends a frame that has no payload.
///
/// # Errors
/// Fails if the frame exceeds `len_max`; `out` is left unchanged.
#[inline]
pub fn write_frame<'a, H: Header<'a>>(
    out: &mut Vec<u8>,
    framing: Framing,
    header: &H,
    len_max: u32,
) -> Result<(), FrameTooLarge> {
    write_head(out, framing, header, 0, len_max)
}
