//! A common representation of AMQP and FireMQ scalars.

use std::borrow::Cow;

use crate::{amqp, firemq};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Scalar<'a> {
    Nil,
    Bool(bool),
    Uint(u64),
    /// Negative.
    Int(i64),
    F32(f32),
    F64(f64),
    Decimal {
        scale: u8,
        value: i32,
    },
    /// Nominally text, but from AMQP it may be any bytes.
    Text(&'a [u8]),
    Bin(&'a [u8]),
    /// Seconds since 1970.
    Timestamp(u64),
}

/// A value classified as a scalar, array or map.
pub(super) enum Shape<'a, Array, Map> {
    Scalar(Scalar<'a>),
    Array(Array),
    Map(Map),
}

pub(super) type FireShape<'a> = Shape<'a, firemq::RawArray<'a>, firemq::RawMap<'a>>;
pub(super) type AmqpShape<'a> = Shape<'a, amqp::Array<'a>, amqp::Table<'a>>;

pub(super) fn fire_shape<'a>(value: &firemq::Value<'a>) -> FireShape<'a> {
    Shape::Scalar(match *value {
        firemq::Value::Nil => Scalar::Nil,
        firemq::Value::Bool(value) => Scalar::Bool(value),
        firemq::Value::Uint(value) => Scalar::Uint(value),
        firemq::Value::Int(value) => Scalar::Int(value),
        firemq::Value::F32(value) => Scalar::F32(value),
        firemq::Value::F64(value) => Scalar::F64(value),
        firemq::Value::Str(text) => Scalar::Text(text.as_bytes()),
        firemq::Value::Bin(bytes) => Scalar::Bin(bytes),
        firemq::Value::Ext { data, .. } => match value.timestamp_s() {
            Some(seconds) => u64::try_from(seconds).map_or(Scalar::Int(seconds), Scalar::Timestamp),
            None => Scalar::Bin(data),
        },
        firemq::Value::Array(items) => return Shape::Array(items),
        firemq::Value::Map(entries) => return Shape::Map(entries),
    })
}

pub(super) fn amqp_shape<'a>(value: &amqp::Value<'a>) -> AmqpShape<'a> {
    Shape::Scalar(match *value {
        amqp::Value::Void => Scalar::Nil,
        amqp::Value::Bool(value) => Scalar::Bool(value),
        amqp::Value::I8(value) => integer(value.into()),
        amqp::Value::U8(value) => Scalar::Uint(value.into()),
        amqp::Value::I16(value) => integer(value.into()),
        amqp::Value::U16(value) => Scalar::Uint(value.into()),
        amqp::Value::I32(value) => integer(value.into()),
        amqp::Value::U32(value) => Scalar::Uint(value.into()),
        amqp::Value::I64(value) => integer(value),
        amqp::Value::F32(value) => Scalar::F32(value),
        amqp::Value::F64(value) => Scalar::F64(value),
        amqp::Value::Decimal { scale, value } => Scalar::Decimal { scale, value },
        amqp::Value::LongString(text) => Scalar::Text(text.as_bytes()),
        amqp::Value::Bytes(bytes) => Scalar::Bin(bytes.as_bytes()),
        amqp::Value::Timestamp(seconds) => Scalar::Timestamp(seconds),
        amqp::Value::Array(items) => return Shape::Array(items),
        amqp::Value::Table(entries) => return Shape::Map(entries),
    })
}

fn integer(value: i64) -> Scalar<'static> {
    u64::try_from(value).map_or(Scalar::Int(value), Scalar::Uint)
}

impl<'a> Scalar<'a> {
    pub(super) fn text(&self) -> Cow<'a, str> {
        Cow::Owned(match *self {
            Self::Nil => return Cow::Borrowed("null"),
            Self::Bool(value) => value.to_string(),
            Self::Uint(value) | Self::Timestamp(value) => value.to_string(),
            Self::Int(value) => value.to_string(),
            Self::F32(value) => format!("{value:?}"),
            Self::F64(value) => format!("{value:?}"),
            Self::Decimal { scale, value } => decimal_text(scale, value),
            Self::Text(bytes) | Self::Bin(bytes) => return bytes_text(bytes),
        })
    }
}

/// Returns UTF-8 bytes unchanged and anything else as base64. Unlike lossy conversion, this keeps
/// distinct binary names and correlation ids distinct.
pub(super) fn bytes_text(bytes: &[u8]) -> Cow<'_, str> {
    match core::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(base64(bytes)),
    }
}

/// The nearest float of a decimal.
pub(super) fn decimal_float(scale: u8, value: i32) -> f64 {
    // The text form is exact, and `parse` returns the nearest float.
    decimal_text(scale, value).parse().unwrap_or_default()
}

/// Formats a decimal exactly, with `scale` decimal places.
fn decimal_text(scale: u8, value: i32) -> String {
    let digits = value.unsigned_abs().to_string();
    let sign = if value < 0 { "-" } else { "" };
    let behind = usize::from(scale);
    if behind == 0 {
        return format!("{sign}{digits}");
    }
    let padded = format!("{digits:0>width$}", width = behind + 1);
    let (whole, fraction) = padded.split_at(padded.len().saturating_sub(behind));
    format!("{sign}{whole}.{fraction}")
}

/// Standard base64 with padding (RFC 4648, section 4).
fn base64(bytes: &[u8]) -> String {
    data_encoding::BASE64.encode(bytes)
}
