//! Converts values, headers and properties between AMQP, FireMQ and Fila. Routing keys and bodies
//! are not handled here.
//!
//! | FireMQ | AMQP | Fila, as text |
//! |---|---|---|
//! | nil | `V` | `null` |
//! | bool | `t` | `true`, `false` |
//! | int | `l`; above 2^63-1, `S` with its digits | digits |
//! | float | `d` | shortest decimal that round-trips: `1.5`, `2.0`, `1e300`, `NaN` |
//! | str | `S` | unchanged |
//! | bin | `x` | unchanged if UTF-8, otherwise base64 |
//! | array, map | `A`, `F` | JSON, with bytes as above and non-finite floats as null |
//! | timestamp | `T` in whole seconds; `l` before 1970 | whole seconds |
//! | other ext | `x` with its data | like bin |
//! | int | `b`, `B`, `s`, `u`, `I`, `i`, `l`, `T` | digits |
//! | float, of the same width | `f`, `d` | as above |
//! | float | `D` | exact decimal: `12.34` |
//! | bin | `S` that is not UTF-8 | base64 |
//!
//! Non-string keys, at any depth, are converted as in the last column, and table keys that are not
//! UTF-8 become base64. Of duplicate keys, the last is kept from a map and the first from a table.
//! These entries are omitted:
//!
//! - for AMQP, a key or property over 255 bytes, since truncation would change it;
//! - for Fila, a header whose name or value exceeds 65,535 bytes;
//! - a key that itself contains an array or map as a key.
//!
//! FireMQ uses 0 for an absent expiration or timestamp, so an AMQP value of 0 is lost. So are a
//! non-numeric expiration, `cluster-id`, and delivery modes other than 2 (persistent).
//!
//! For Fila, properties become headers named `amqp.content_type` and so on. They precede the
//! application's headers, which therefore cannot spoof them (the first of a name wins).
//!
//! Every function takes a size limit that applies to both its input and its output, so a conversion
//! cannot use disproportionate memory. On failure, `out` is left unchanged.

use crate::amqp::TooLong;
use crate::cursor::DecodeError;
use crate::fila::EncodeError;

mod amqp_to_fire;
mod entries;
mod fila;
mod fire_to_amqp;
mod json;
mod properties;
mod scalar;
mod string_keys;
mod texts;

pub use amqp_to_fire::write_fire_map;
pub use fila::FilaMessage;
pub use fire_to_amqp::write_amqp_table;
pub use properties::{FireMessage, write_amqp_properties, write_fire_props};
pub use string_keys::with_string_keys;
pub use texts::{
    TextPair, amqp_text, amqp_texts, fire_text, fire_texts, write_fila_headers_of_amqp,
    write_fila_headers_of_fire,
};

/// The reason a message cannot be converted. It is not delivered to consumers of the target
/// protocol.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MapError {
    /// A table is malformed.
    #[error("a table of the headers is malformed: {error}", error = .0)]
    Table(DecodeError),
    /// The headers exceed the limit, before or after conversion.
    #[error("the headers exceed the limit of {bytes_max} bytes")]
    TooLarge {
        /// The limit in bytes.
        bytes_max: usize,
    },
    /// A string or array exceeds an AMQP field's limit.
    #[error("a header does not fit AMQP: {error}", error = .0)]
    TooLong(TooLong),
    /// A name or value exceeds Fila's string limit, or there are too many headers.
    #[error("a header does not fit Fila: {error}", error = .0)]
    Fila(EncodeError),
}

impl From<DecodeError> for MapError {
    fn from(error: DecodeError) -> Self {
        Self::Table(error)
    }
}

impl From<TooLong> for MapError {
    fn from(error: TooLong) -> Self {
        Self::TooLong(error)
    }
}

impl From<EncodeError> for MapError {
    fn from(error: EncodeError) -> Self {
        Self::Fila(error)
    }
}

/// The size limit of one conversion.
#[derive(Debug, Clone, Copy)]
struct Limit {
    /// The offset at which this conversion's output starts.
    start: usize,
    bytes_max: usize,
}

impl Limit {
    const fn new(start: usize, bytes_max: usize) -> Self {
        Self { start, bytes_max }
    }

    const fn check_input(&self, bytes: &[u8]) -> Result<(), MapError> {
        self.check(bytes.len())
    }

    /// Checks the output written up to `out_len`.
    const fn check_output(&self, out_len: usize) -> Result<(), MapError> {
        self.check(out_len.saturating_sub(self.start))
    }

    const fn check(&self, bytes: usize) -> Result<(), MapError> {
        if bytes > self.bytes_max {
            return Err(MapError::TooLarge {
                bytes_max: self.bytes_max,
            });
        }
        Ok(())
    }

    /// Checks the output size, and truncates the output on any error.
    fn or_roll_back(
        &self,
        out: &mut Vec<u8>,
        result: Result<(), MapError>,
    ) -> Result<(), MapError> {
        let result = result.and_then(|()| self.check_output(out.len()));
        if result.is_err() {
            out.truncate(self.start);
        }
        result
    }
}
