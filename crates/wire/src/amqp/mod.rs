//! The codec for AMQP 0-9-1 with RabbitMQ's extensions: frames, all methods in both directions,
//! content headers, field tables and reply codes. It holds no connection or channel state.
//!
//! Sections (§) refer to the 0-9-1 specification, and the methods follow its XML. Where RabbitMQ
//! differs, the codec follows RabbitMQ:
//!
//! - Field values use its tags: `s` is 16 bits, and `l` and `L` are the same ([`value`]).
//! - Bytes after the last argument or property are rejected; unknown packed bits are ignored.
//! - Short strings may hold any bytes. [`ShortStr::to_str`] checks for UTF-8.
//!
//! Tables and properties are views of the received bytes, so they can be forwarded unchanged.
//! Writing a method cannot fail, because the field types enforce the length limits.
//!
//! ```text
//! bytes ─ split_frame ─► Frame ─┬─ Method::decode ───────► Method ─ write_method ──────┐
//!                               ├─ ContentHeader::decode ► Properties ─ write_content ─┼─► bytes
//!                               └─ payload ──────────────► body ─ write_body ──────────┘
//! ```
//!
//! Decoding does not allocate.
//!
//! | module | contents |
//! |---|---|
//! | [`frame`] | frame splitting and the protocol header |
//! | [`encode`] | writing complete frames |
//! | [`method`] | all methods: [`Method`], [`MethodId`] |
//! | [`connection`], [`channel`], [`access`], [`exchange`] | one class each: a struct per method |
//! | [`queue`], [`basic`], [`confirm`], [`tx`] | one class each: a struct per method |
//! | [`header`], [`properties`], [`property`] | content headers and properties |
//! | [`table`], [`value`], [`table_writer`] | field tables and arrays |
//! | [`strings`], [`field`] | argument types |
//! | [`reply_code`] | reply codes |

mod methods;

pub mod access;
pub mod basic;
pub mod channel;
pub mod confirm;
pub mod connection;
pub mod encode;
pub mod exchange;
pub mod field;
pub mod frame;
pub mod header;
pub mod method;
pub mod properties;
pub mod property;
pub mod queue;
pub mod reply_code;
pub mod strings;
pub mod table;
pub mod table_writer;
pub mod tx;
pub mod value;

pub use frame::{Frame, FrameError, FrameType, Split, split_frame};
pub use header::ContentHeader;
pub use method::{Arguments, Method, MethodError, MethodId};
pub use properties::Properties;
pub use property::{Property, PropertyKind, PropertyValues};
pub use reply_code::{ReplyCode, Scope};
pub use strings::{LongStr, ShortStr, TooLong};
pub use table::{Array, Table};
pub use table_writer::{ArrayWriter, Edit, TableWriter};
pub use value::Value;

/// The TCP port of the protocol.
pub const DEFAULT_PORT: u16 = 5672;
