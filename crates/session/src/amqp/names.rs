//! Decodes names and arguments, and generates server-assigned names.

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use tanda_wire::amqp::{ReplyCode, ShortStr, Table};

use super::fault::Fault;
use super::link::Link;

/// Length of a generated name's random part, which holds 128 bits.
const UNIQUE_CHARS: usize = 22;

/// A short string as text. RabbitMQ treats invalid UTF-8 as a frame error.
///
/// # Errors
/// It is not UTF-8.
pub(super) fn text<'a>(value: ShortStr<'a>) -> Result<&'a str, Fault> {
    value.to_str().map_err(|_utf8| {
        let text = format!("\"{value}\" is not valid UTF-8");
        Fault::new(ReplyCode::FrameError, text)
    })
}

/// An exchange or queue name, with line breaks stripped as in RabbitMQ.
///
/// # Errors
/// It is not UTF-8.
pub(super) fn name(value: ShortStr<'_>) -> Result<String, Fault> {
    let name = text(value)?;
    Ok(name
        .chars()
        .filter(|it| !matches!(it, '\r' | '\n'))
        .collect())
}

/// Validates and copies an argument table.
///
/// # Errors
/// The table is malformed.
pub(super) fn arguments(table: Table<'_>) -> Result<Bytes, Fault> {
    table
        .validate()
        .map_err(|error| Fault::of_layout("arguments", error))?;
    Ok(Bytes::copy_from_slice(table.as_bytes()))
}

impl Link {
    /// Generates a unique name.
    pub(super) fn unique_name(&mut self, prefix: &str) -> String {
        let entropy = self.config.entropy.as_ref();
        let bits = entropy.and_then(|entropy| entropy.draw());
        let bits = bits.unwrap_or_else(|| {
            // Predictable but unique, because connection ids are.
            self.protocol.names_generated += 1;
            let mut bits = [0; 32];
            let (conn, generated) = (
                self.conn.0.to_be_bytes(),
                self.protocol.names_generated.to_be_bytes(),
            );
            for (bit, byte) in bits.iter_mut().zip(conn.iter().chain(&generated)) {
                *bit = *byte;
            }
            bits
        });
        let mut name = prefix.to_owned();
        BASE64URL_NOPAD.encode_append(&bits, &mut name);
        name.truncate(prefix.len() + UNIQUE_CHARS);
        name
    }
}
