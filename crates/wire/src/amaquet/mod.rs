//! The codec for the Amaquet protocol, version 1: frames, code tables, JSON, payloads, the response
//! envelope and the command table. It holds no connection state and does not execute commands.
//!
//! ```text
//!  bytes ──► frame ──► json ──► command::Command ──► session
//!  bytes ◄── frame ◄── envelope ◄── json::Writer ◄── session
//! ```
//!
//! Where the specification is silent:
//!
//! - Header fields are validated in order, and the first error is reported. An unknown opcode is
//!   not a framing error.
//! - JSON may nest [`json::INCOMING_DEPTH_MAX`] levels deep. The last of duplicate fields wins.
//!   Unpaired surrogates are rejected. A number without a fraction or exponent must fit 64 bits;
//!   any other must be in the range of a double.
//! - A `json` payload is preserved verbatim.
//! - Base64 uses the standard alphabet with padding, and its unused bits must be zero.

pub mod command;
pub mod envelope;
pub mod error_code;
pub mod frame;
pub mod json;
pub mod opcode;
pub mod payload;

pub use error_code::ErrorCode;
pub use frame::{Frame, FrameError, FrameFault, Header, Kind, Sender, Split, split_frame};
pub use json::{Json, JsonError};
pub use opcode::Opcode;
pub use payload::Payload;

/// The only protocol version.
pub const PROTOCOL_VERSION: u8 = 1;
