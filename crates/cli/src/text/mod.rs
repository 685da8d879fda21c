//! Parses and formats values, and writes notes to standard error.

pub(crate) mod key_parts;
mod note;
mod table;
pub(crate) mod timestamps;

pub(crate) use note::{note, note_lines};
pub(crate) use table::{Table, counted, grouped};

use serde_json::Value;
use tanda_text::escape_controls;

/// Bytes as one line of text: control characters escaped, invalid UTF-8 replaced.
pub(crate) fn printable(bytes: &[u8]) -> String {
    escape_controls(&String::from_utf8_lossy(bytes)).into_owned()
}

/// A value without the quotes of a JSON string.
pub(crate) fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// Parses a duration into milliseconds.
pub(crate) fn parse_ms(text: &str) -> Result<u64, String> {
    let duration = tanda_text::parse_duration(text).map_err(|error| error.to_string())?;
    Ok(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}
