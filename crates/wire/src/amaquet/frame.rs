//! Splitting, validating and writing frames (`Binary framing`).
//!
//! ```text
//! "AMQT" | u8 version | u8 kind | u16 flags | u16 opcode | u16 0 | u64 id | u32 len | payload
//! '-------------------------------- 24 bytes --------------------------------'
//! ```
//!
//! A header is validated as soon as it is complete, before the payload is awaited or allocated. The
//! magic is rejected at its first wrong byte.

use core::fmt;

use super::opcode::Opcode;
use super::{ErrorCode, PROTOCOL_VERSION};

/// The first bytes of every frame.
pub const MAGIC: [u8; 4] = *b"AMQT";
/// Bytes of a header.
pub const HEADER_BYTES: usize = 24;
/// The largest payload that can be configured, in bytes.
pub const PAYLOAD_BYTES_HARD_MAX: u32 = 64 << 20;
/// The default payload limit, in bytes.
pub const PAYLOAD_BYTES_DEFAULT: u32 = 16 << 20;

const _: () = assert!(PAYLOAD_BYTES_DEFAULT <= PAYLOAD_BYTES_HARD_MAX);

/// The kind of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// A request from a client.
    Request,
    /// A response from the server.
    Response,
    /// A subscription event from the server.
    Event,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Request, Self::Response, Self::Event];

    /// Parses a wire value.
    #[must_use]
    pub const fn from_wire(number: u8) -> Option<Self> {
        Some(match number {
            1 => Self::Request,
            2 => Self::Response,
            3 => Self::Event,
            _ => return None,
        })
    }

    /// The wire value.
    #[must_use]
    pub const fn to_wire(self) -> u8 {
        match self {
            Self::Request => 1,
            Self::Response => 2,
            Self::Event => 3,
        }
    }

    /// The name, for error messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Response => "response",
            Self::Event => "event",
        }
    }
}

/// The peer whose frames are being read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sender {
    /// Requests only.
    Client,
    /// Responses and events.
    Server,
}

impl Sender {
    const fn may_send(self, kind: Kind) -> bool {
        matches!(self, Self::Client) == matches!(kind, Kind::Request)
    }

    const fn kinds(self) -> &'static str {
        match self {
            Self::Client => "request (1)",
            Self::Server => "response (2) or event (3)",
        }
    }
}

/// A frame header. Flags are ignored, as the specification requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// The frame kind.
    pub kind: Kind,
    /// The operation.
    pub opcode: Opcode,
    /// The id that matches a response to its request.
    pub request_id: u64,
    /// Bytes of the payload that follows.
    pub payload_bytes: u32,
}

impl Header {
    /// Creates a request header.
    #[must_use]
    pub const fn request(opcode: Opcode, request_id: u64) -> Self {
        Self::new(Kind::Request, opcode, request_id)
    }

    /// Creates the header of the response to this opcode and id.
    #[must_use]
    pub const fn response(opcode: Opcode, request_id: u64) -> Self {
        Self::new(Kind::Response, opcode, request_id)
    }

    /// Creates an event header for the subscription opened by `request_id`.
    #[must_use]
    pub const fn event(request_id: u64) -> Self {
        Self::new(Kind::Event, Opcode::Subscribe, request_id)
    }

    const fn new(kind: Kind, opcode: Opcode, request_id: u64) -> Self {
        Self {
            kind,
            opcode,
            request_id,
            payload_bytes: 0,
        }
    }

    /// Encodes the header.
    #[must_use]
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        let opcode = self.opcode.to_wire().to_be_bytes();
        let parts: [(usize, &[u8]); 5] = [
            (0, &MAGIC),
            (4, &[PROTOCOL_VERSION, self.kind.to_wire()]),
            (8, &opcode),
            (12, &self.request_id.to_be_bytes()),
            (20, &self.payload_bytes.to_be_bytes()),
        ];
        for (at, part) in parts {
            if let Some(target) = bytes.get_mut(at..at + part.len()) {
                target.copy_from_slice(part);
            }
        }
        bytes
    }

    /// The error to send if the peer closes or stalls within this frame's payload.
    #[must_use]
    pub const fn cut_off(&self, have_bytes: usize) -> FrameError {
        FrameError {
            opcode: self.opcode,
            request_id: self.request_id,
            fault: FrameFault::CutOff {
                payload_bytes: self.payload_bytes,
                have_bytes,
            },
        }
    }
}

/// One frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The header.
    pub header: Header,
    /// The payload.
    pub payload: &'a [u8],
}

impl Frame<'_> {
    /// The frame's total size in bytes.
    #[must_use]
    pub const fn consumed(&self) -> usize {
        HEADER_BYTES + self.payload.len()
    }
}

/// The result of parsing the front of a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Split<'a> {
    /// A complete frame.
    Frame(Frame<'a>),
    /// A partial frame.
    Incomplete {
        /// The header, if it is complete.
        header: Option<Header>,
        /// The total buffer length to reach before trying again; never more than the frame's size.
        need_bytes: usize,
    },
}

/// An invalid frame. The connection must close, because neither the next frame boundary nor the
/// peer's protocol can be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub struct FrameError {
    /// The opcode to echo in the response.
    pub opcode: Opcode,
    /// The request id for the response.
    pub request_id: u64,
    /// The problem.
    pub fault: FrameFault,
}

/// The reason a frame is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameFault {
    /// The frame does not start with [`MAGIC`]. No response is sent.
    Magic {
        /// The first bytes; fewer than 4 if a mismatch was found earlier.
        found: [u8; 4],
        /// The number of valid bytes in `found`.
        found_bytes: usize,
    },
    /// Another version of the protocol.
    Version {
        /// The version.
        found: u8,
    },
    /// A kind that the sender may not send.
    Kind {
        /// The wire value of the kind.
        found: u8,
        /// The sender.
        sender: Sender,
    },
    /// The reserved field is not zero.
    Reserved {
        /// The field's value.
        found: u16,
    },
    /// The payload exceeds the limit.
    TooLarge {
        /// The declared length.
        payload_bytes: u32,
        /// The limit.
        payload_bytes_max: u32,
    },
    /// The peer closed or stalled within the payload.
    CutOff {
        /// The declared length.
        payload_bytes: u32,
        /// The bytes received.
        have_bytes: usize,
    },
}

impl FrameError {
    /// The code to send before closing; `None` if no response is sent.
    #[must_use]
    pub const fn code(&self) -> Option<ErrorCode> {
        match self.fault {
            FrameFault::Magic { .. } => None,
            FrameFault::Version { .. } => Some(ErrorCode::UnsupportedVersion),
            FrameFault::Kind { .. } | FrameFault::Reserved { .. } | FrameFault::CutOff { .. } => {
                Some(ErrorCode::BadFrame)
            }
            FrameFault::TooLarge { .. } => Some(ErrorCode::PayloadTooLarge),
        }
    }
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fault {
            FrameFault::Magic { found, found_bytes } => {
                let found = found.get(..found_bytes).unwrap_or_default();
                let found = found.escape_ascii();
                write!(
                    f,
                    "a frame starts with \"{found}\" in place of \"AMQT\": this is not Amaquet"
                )
            }
            FrameFault::Version { found } => {
                write!(f, "version {found}; this server speaks {PROTOCOL_VERSION}")
            }
            FrameFault::Kind { found, sender } => {
                write!(f, "kind {found}, not {}", sender.kinds())
            }
            FrameFault::Reserved { found } => {
                write!(f, "the reserved field is {found:#06x}, not zero")
            }
            FrameFault::TooLarge {
                payload_bytes,
                payload_bytes_max,
            } => write!(
                f,
                "a payload of {payload_bytes} bytes is over the limit of {payload_bytes_max}"
            ),
            FrameFault::CutOff {
                payload_bytes,
                have_bytes,
            } => write!(
                f,
                "the frame was cut off: {have_bytes} of {payload_bytes} bytes of its payload \
                 arrived"
            ),
        }
    }
}

/// Parses the frame at the front of `buffer`.
///
/// # Errors
/// Fails if the frame is invalid. Respond with [`FrameError::code`], if any, and close.
#[inline]
pub fn split_frame(
    buffer: &[u8],
    sender: Sender,
    payload_bytes_max: u32,
) -> Result<Split<'_>, FrameError> {
    let Some((head, rest)) = buffer.split_first_chunk::<HEADER_BYTES>() else {
        check_magic(buffer)?;
        return Ok(Split::Incomplete {
            header: None,
            need_bytes: HEADER_BYTES,
        });
    };
    let header = decode_header(head, sender, payload_bytes_max)?;
    Ok(match rest.get(..header.payload_bytes as usize) {
        Some(payload) => Split::Frame(Frame { header, payload }),
        None => Split::Incomplete {
            header: Some(header),
            need_bytes: HEADER_BYTES + header.payload_bytes as usize,
        },
    })
}

fn check_magic(bytes: &[u8]) -> Result<(), FrameError> {
    let start = bytes.get(..MAGIC.len()).unwrap_or(bytes);
    if MAGIC.starts_with(start) {
        return Ok(());
    }
    let mut found = [0; 4];
    for (to, from) in found.iter_mut().zip(start) {
        *to = *from;
    }
    Err(FrameError {
        opcode: Opcode::Unknown(0),
        request_id: 0,
        fault: FrameFault::Magic {
            found,
            found_bytes: start.len(),
        },
    })
}

fn decode_header(
    head: &[u8; HEADER_BYTES],
    sender: Sender,
    payload_bytes_max: u32,
) -> Result<Header, FrameError> {
    check_magic(head)?;
    let [_, _, _, _, version, kind, _, _, o1, o2, r1, r2, rest @ ..] = *head;
    let (request_id, payload_bytes) = split_tail(rest);
    let opcode = Opcode::from_wire(u16::from_be_bytes([o1, o2]));
    let refuse = |fault| FrameError {
        opcode,
        request_id,
        fault,
    };
    if version != PROTOCOL_VERSION {
        return Err(refuse(FrameFault::Version { found: version }));
    }
    let found = Kind::from_wire(kind).filter(|kind| sender.may_send(*kind));
    let Some(kind) = found else {
        return Err(refuse(FrameFault::Kind {
            found: kind,
            sender,
        }));
    };
    let reserved = u16::from_be_bytes([r1, r2]);
    if reserved != 0 {
        return Err(refuse(FrameFault::Reserved { found: reserved }));
    }
    if payload_bytes > payload_bytes_max {
        return Err(refuse(FrameFault::TooLarge {
            payload_bytes,
            payload_bytes_max,
        }));
    }
    Ok(Header {
        kind,
        opcode,
        request_id,
        payload_bytes,
    })
}

/// Request id and length.
const fn split_tail(tail: [u8; 12]) -> (u64, u32) {
    let [a, b, c, d, e, f, g, h, len @ ..] = tail;
    let id = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
    (id, u32::from_be_bytes(len))
}

/// The error for a payload that exceeds the peer's limit. Nothing is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an answer of {payload_bytes} bytes is over the limit of {payload_bytes_max}")]
pub struct PayloadTooLarge {
    /// The payload length.
    pub payload_bytes: usize,
    /// The limit.
    pub payload_bytes_max: u32,
}

/// Appends a frame whose payload is written by `write`.
///
/// # Errors
/// Fails if the payload exceeds the limit; `out` is left unchanged.
pub fn write_frame(
    out: &mut Vec<u8>,
    header: Header,
    payload_bytes_max: u32,
    write: impl FnOnce(&mut Vec<u8>),
) -> Result<(), PayloadTooLarge> {
    let at = out.len();
    out.extend_from_slice(&[0; HEADER_BYTES]);
    write(out);
    let payload_bytes = out.len().saturating_sub(at + HEADER_BYTES);
    let fits = u32::try_from(payload_bytes).ok();
    let Some(fitting) = fits.filter(|len| *len <= payload_bytes_max) else {
        out.truncate(at);
        return Err(PayloadTooLarge {
            payload_bytes,
            payload_bytes_max,
        });
    };
    let header = Header {
        payload_bytes: fitting,
        ..header
    };
    if let Some(target) = out.get_mut(at..at + HEADER_BYTES) {
        target.copy_from_slice(&header.encode());
    }
    Ok(())
}
