//! Converts AMQP and FireMQ properties and headers to Fila's string headers.

use std::borrow::Cow;

use super::entries::{amqp_entries, fire_entries};
use super::properties::{DELIVERY_MODE_PERSISTENT, FireMessage};
use super::scalar::{Shape, amqp_shape, bytes_text, fire_shape};
use super::{Limit, MapError, json};
use crate::amqp::{self, PropertyValues, ShortStr};
use crate::fila::Headers;
use crate::firemq;

/// A name and a value.
pub type TextPair<'a> = (Cow<'a, str>, Cow<'a, str>);

/// Fila has 16 bits for the number of headers, and for the length of a name or value.
const FILA_LEN_MAX: usize = u16::MAX as usize;

/// Returns a FireMQ message's Fila headers, properties first.
///
/// `bytes_max` limits the input headers and the total size of the names and values.
///
/// # Errors
/// `TooLarge`.
pub fn fire_texts<'a>(
    message: &FireMessage<'a>,
    bytes_max: usize,
) -> Result<Vec<TextPair<'a>>, MapError> {
    fire_pairs(message, Pairs::new(bytes_max, usize::MAX))
}

fn fire_pairs<'a>(
    message: &FireMessage<'a>,
    mut pairs: Pairs<'a>,
) -> Result<Vec<TextPair<'a>>, MapError> {
    pairs.limit.check_input(message.headers.as_bytes())?;
    let props = message.props.fields();
    let delivery_mode = if message.persistent {
        DELIVERY_MODE_PERSISTENT
    } else {
        0
    };
    pairs.text("amqp.content_type", props.content_type)?;
    pairs.text("amqp.content_encoding", props.content_encoding)?;
    pairs.number("amqp.delivery_mode", delivery_mode.into())?;
    pairs.number("amqp.priority", props.priority.into())?;
    pairs.text("amqp.correlation_id", props.correlation_id)?;
    pairs.text("amqp.reply_to", props.reply_to)?;
    pairs.number("amqp.expiration", props.expiration_ms)?;
    pairs.text("amqp.message_id", props.message_id)?;
    pairs.number("amqp.timestamp", props.timestamp_s)?;
    pairs.text("amqp.type", props.kind)?;
    pairs.text("amqp.user_id", props.user_id)?;
    pairs.text("amqp.app_id", props.app_id)?;
    for (name, value) in fire_entries(message.headers) {
        pairs.push(name, fire_text(&value, pairs.limit.bytes_max)?)?;
    }
    Ok(pairs.pairs)
}

/// Returns an AMQP message's Fila headers, properties first.
///
/// `bytes_max` limits the input properties and the total size of the names and values.
///
/// # Errors
/// `Table` if the headers are malformed, or `TooLarge`.
pub fn amqp_texts<'a>(
    properties: &amqp::Properties<'a>,
    bytes_max: usize,
) -> Result<Vec<TextPair<'a>>, MapError> {
    amqp_pairs(properties, Pairs::new(bytes_max, usize::MAX))
}

fn amqp_pairs<'a>(
    properties: &amqp::Properties<'a>,
    mut pairs: Pairs<'a>,
) -> Result<Vec<TextPair<'a>>, MapError> {
    pairs.limit.check_input(properties.raw())?;
    let values = properties.values();
    for (name, value) in property_texts(&values) {
        if let Some(value) = value {
            pairs.push(name.into(), value)?;
        }
    }
    for entry in amqp_entries(values.headers.unwrap_or_default()) {
        let (name, value) = entry?;
        pairs.push(name, amqp_text(&value, pairs.limit.bytes_max)?)?;
    }
    Ok(pairs.pairs)
}

/// Converts a FireMQ value to a Fila header value.
///
/// # Errors
/// `TooLarge` if the text of an array or map exceeds `bytes_max`.
pub fn fire_text<'a>(
    value: &firemq::Value<'a>,
    bytes_max: usize,
) -> Result<Cow<'a, str>, MapError> {
    match fire_shape(value) {
        Shape::Scalar(scalar) => Ok(scalar.text()),
        Shape::Array(_) | Shape::Map(_) => json::of_fire(value, bytes_max).map(Cow::Owned),
    }
}

/// Converts an AMQP value to a Fila header value.
///
/// # Errors
/// `Table` if a nested table or array is malformed, or `TooLarge` if the text exceeds `bytes_max`.
pub fn amqp_text<'a>(value: &amqp::Value<'a>, bytes_max: usize) -> Result<Cow<'a, str>, MapError> {
    match amqp_shape(value) {
        Shape::Scalar(scalar) => Ok(scalar.text()),
        Shape::Array(_) | Shape::Map(_) => json::of_amqp(value, bytes_max).map(Cow::Owned),
    }
}

/// Appends a FireMQ message's Fila headers: the bytes of a [`Headers`].
///
/// # Errors
/// Same as [`fire_texts`].
pub fn write_fila_headers_of_fire(
    out: &mut Vec<u8>,
    message: &FireMessage<'_>,
    bytes_max: usize,
) -> Result<(), MapError> {
    write_pairs(
        out,
        fire_pairs(message, Pairs::new(bytes_max, FILA_LEN_MAX))?,
    )
}

/// Appends an AMQP message's Fila headers: the bytes of a [`Headers`].
///
/// # Errors
/// Same as [`amqp_texts`].
pub fn write_fila_headers_of_amqp(
    out: &mut Vec<u8>,
    properties: &amqp::Properties<'_>,
    bytes_max: usize,
) -> Result<(), MapError> {
    write_pairs(
        out,
        amqp_pairs(properties, Pairs::new(bytes_max, FILA_LEN_MAX))?,
    )
}

fn write_pairs(out: &mut Vec<u8>, pairs: Vec<TextPair<'_>>) -> Result<(), MapError> {
    let start = out.len();
    let written = Headers::encode_pairs(out, pairs);
    if written.is_err() {
        out.truncate(start);
    }
    Ok(written?)
}

/// Collects Fila headers within a size limit.
struct Pairs<'a> {
    pairs: Vec<TextPair<'a>>,
    /// The total size of all names and values.
    bytes: usize,
    limit: Limit,
    /// The most pairs, and the longest name or value. Others are skipped instead of losing all.
    len_max: usize,
}

impl<'a> Pairs<'a> {
    const fn new(bytes_max: usize, len_max: usize) -> Self {
        Self {
            pairs: Vec::new(),
            bytes: 0,
            limit: Limit::new(0, bytes_max),
            len_max,
        }
    }

    fn push(&mut self, name: Cow<'a, str>, value: Cow<'a, str>) -> Result<(), MapError> {
        self.bytes = self.bytes.saturating_add(name.len() + value.len());
        self.limit.check(self.bytes)?;
        if self.pairs.len() < self.len_max && name.len().max(value.len()) <= self.len_max {
            self.pairs.push((name, value));
        }
        Ok(())
    }

    /// Adds a property that is a text, unless it is empty.
    fn text(&mut self, name: &'static str, value: &'a str) -> Result<(), MapError> {
        if value.is_empty() {
            return Ok(());
        }
        self.push(name.into(), value.into())
    }

    /// Adds a property that is a number, unless it is 0.
    fn number(&mut self, name: &'static str, value: u64) -> Result<(), MapError> {
        if value == 0 {
            return Ok(());
        }
        self.push(name.into(), value.to_string().into())
    }
}

/// The properties other than headers, as strings. Empty and zero values are kept.
fn property_texts<'a>(values: &PropertyValues<'a>) -> [(&'static str, Option<Cow<'a, str>>); 13] {
    let text = |value: Option<ShortStr<'a>>| value.map(|value| bytes_text(value.as_bytes()));
    let number = |value: Option<u64>| value.map(|value| value.to_string().into());
    [
        ("amqp.content_type", text(values.content_type)),
        ("amqp.content_encoding", text(values.content_encoding)),
        (
            "amqp.delivery_mode",
            number(values.delivery_mode.map(u64::from)),
        ),
        ("amqp.priority", number(values.priority.map(u64::from))),
        ("amqp.correlation_id", text(values.correlation_id)),
        ("amqp.reply_to", text(values.reply_to)),
        ("amqp.expiration", text(values.expiration)),
        ("amqp.message_id", text(values.message_id)),
        ("amqp.timestamp", number(values.timestamp)),
        ("amqp.type", text(values.message_type)),
        ("amqp.user_id", text(values.user_id)),
        ("amqp.app_id", text(values.app_id)),
        ("amqp.cluster_id", text(values.cluster_id)),
    ]
}
