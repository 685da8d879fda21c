//! The codec for the FireMQ protocol, version 1: stream and WebSocket framing, the header of every
//! op in both directions, the code tables and connection URLs. It holds no connection state and
//! does not check whether values are allowed.
//!
//! A header struct borrows from the bytes it was decoded from. These rules come from the
//! specification, or fill its gaps:
//!
//! - An omitted or nil field has its zero value, and zero fields are not written. Unknown keys are
//!   ignored but must be well-formed. The last of duplicate keys wins.
//! - Integers may use any encoding, including a signed one if they are not negative. There is no
//!   coercion from float to integer, bin to str, or 1 to bool.
//! - Keys of the header, `props`, `auth` and `server` are strings. `headers`, `args` and `client`
//!   may have keys of any type and are kept as raw bytes. They must be well-formed, nest at most
//!   [`DEPTH_MAX`] levels, and hold only UTF-8 strings, because they are forwarded to clients that
//!   could not decode anything else.
//! - Nothing is allocated for a count until the bytes for it have arrived.
//!
//! | module | ops |
//! |---|---|
//! | [`session`] | `hello`, `welcome`, `ping`, `pong`, `close`, `flow` |
//! | [`reply`] | `ok`: [`reply::OkReply`], `error`: [`reply::ErrorReply`] |
//! | [`topology`] | `declare_exchange` to `unbind` |
//! | [`publish`] | `publish`, `confirm`, `return`: [`publish::Returned`] |
//! | [`consume`] | `subscribe` to `get_ok` |
//! | [`message`] | all ops, as [`message::ToServer`] and [`message::ToClient`] |
//!
//! Structs are named after their ops, except where shown. [`props`] (message properties), [`value`]
//! (raw maps and arrays) and [`writer`] (building them) are shared.

mod field;
mod header_struct;
mod token;

pub mod capability;
pub mod consume;
pub mod frame;
pub mod message;
pub mod op;
pub mod props;
pub mod publish;
pub mod reply;
pub mod reply_code;
pub mod session;
pub mod syntax;
pub mod topology;
pub mod url;
pub mod value;
pub mod writer;

pub use field::peek_uint;
pub use op::{Direction, Op};
pub use props::{Properties, Props};
pub use reply_code::ReplyCode;
pub use syntax::{SyntaxError, SyntaxErrorKind};
pub use token::DEPTH_MAX;
pub use url::{Scheme, Url, UrlError};
pub use value::{RawArray, RawMap, Value};

/// The only protocol version.
pub const PROTOCOL_VERSION: u64 = 1;

/// A struct that is the complete header of one op.
#[expect(private_bounds, reason = "only this module has headers")]
pub trait Header<'a>: field::Fields<'a> {
    /// The op of its frame.
    const OP: Op;
}
