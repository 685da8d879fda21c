//! The codec for the Fila Binary Protocol, version 1: every frame in both directions, the code
//! tables, framing and continuation frames. It holds no connection state and does not check whether
//! values are allowed.
//!
//! A body struct borrows from the bytes it was decoded from. `decode` ignores trailing bytes, as
//! schema evolution requires. Enumerated fields stay `u8`, with a separate enum for their values,
//! because an unknown value is a request error and not a malformed frame.
//!
//! | module | opcodes |
//! |---|---|
//! | [`control`] | `Handshake`, `HandshakeOk`, `Ping`, `Pong`, `Disconnect` |
//! | [`enqueue`] | `Enqueue` ([`enqueue::EnqueueBatch`], [`enqueue::EnqueueWriter`]) |
//! | [`consume`] | `Consume`, `ConsumeOk`, `Credit`, `CancelConsume` |
//! | [`delivery`] | `Delivery` ([`delivery::DeliveryBatch`], [`delivery::DeliveryWriter`]) |
//! | [`settle`] | `Ack`, `Nack`, `ExtendLease` (`AckBatch`, `AckWriter` and so on) |
//! | [`queue_admin`] | `CreateQueue`, `UpdateQueue`, `DeleteQueue`, `ListQueues` |
//! | [`stats`] | `GetStats` |
//! | [`config`] | `SetConfig`, `GetConfig`, `ListConfig` |
//! | [`redrive`] | `Redrive` |
//! | [`keys`] | `CreateApiKey`, `RevokeApiKey`, `ListApiKeys`, `SetAcl`, `GetAcl` |
//! | [`throttle`] | `GetThrottleStats`, `GetThrottleBucket` |
//! | [`cluster`] | `GetRoutes`, `DrainNode`, `MoveQueueLeader` and other cluster requests |
//! | [`error`] | `Error` ([`error::ErrorFrame`]) |
//!
//! Each module also holds the results of its requests. Structs are named after their opcodes,
//! except where shown. [`headers`] (a message's headers map) and [`property_key`] (the `key`
//! primitive) are shared, and [`resume`] is an extension.

mod layout;
mod table;
mod wire_struct;

pub mod batch;
pub mod capability;
pub mod cluster;
pub mod config;
pub mod consume;
pub mod continuation;
pub mod control;
pub mod delivery;
pub mod enqueue;
pub mod error;
pub mod error_code;
pub mod field;
pub mod frame;
pub mod headers;
pub mod keys;
pub mod opcode;
pub mod property_key;
pub mod queue_admin;
pub mod redrive;
pub mod resume;
pub mod settle;
mod settle_value;
pub mod stats;
pub mod throttle;

pub use capability::Capabilities;
pub use error_code::ErrorCode;
pub use field::{EncodeError, STRING_BYTES_MAX};
pub use headers::Headers;
pub use opcode::{Direction, Opcode};

/// The only protocol version.
pub const PROTOCOL_VERSION: u16 = 1;

/// The TCP port of the protocol.
pub const DEFAULT_PORT: u16 = 5555;

/// A Tanda extension: a nack with this error and a retry delay of 0 uses no attempt.
pub const REQUEUE_ERROR: &str = "tanda:requeue";

/// A Tanda extension: a nack whose error starts with this, and whose retry delay is 0, dead-letters
/// the message with the rest of the error.
pub const REJECT_PREFIX: &str = "tanda:reject:";

/// A Tanda extension: a nack whose error starts with this, and whose retry delay is above 0, uses
/// no attempt.
pub const POSTPONE_PREFIX: &str = "tanda:postpone:";

/// A Tanda extension: like [`POSTPONE_PREFIX`], and the message's fairness key starts no delivery
/// during the delay.
pub const COOLDOWN_PREFIX: &str = "tanda:cooldown:";

/// A Tanda extension: a nack whose error starts with this is exempt from a default `max-attempts`,
/// because its consumer limits the attempts.
pub const RETRY_PREFIX: &str = "tanda:retry:";

/// A message ID: a UUIDv7 in network byte order.
pub type MessageId = [u8; 16];

/// A struct that is the complete body of one opcode.
pub trait Body<'a>: field::Field<'a> {
    /// The opcode of its frame.
    const OPCODE: Opcode;
}

/// The error for an unknown value in a one-byte enumerated field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{} has no value {}", .field, .value)]
pub struct UnknownValue {
    /// The field's type.
    pub field: &'static str,
    /// The number found.
    pub value: u8,
}
