//! Renders arrays and maps as JSON text.
//!
//! Infinities and NaN become null. Numbers keep all their digits, even beyond the 53 bits that some
//! JSON readers support.

use super::entries::{amqp_entries, fire_entries};
use super::scalar::{Scalar, Shape, amqp_shape, bytes_text, fire_shape};
use super::{Limit, MapError};
use crate::amaquet::json::{Writer, escape};
use crate::{amqp, firemq};

pub(super) fn of_fire(value: &firemq::Value<'_>, bytes_max: usize) -> Result<String, MapError> {
    render(|out| write_fire(out, value, Limit::new(0, bytes_max)))
}

pub(super) fn of_amqp(value: &amqp::Value<'_>, bytes_max: usize) -> Result<String, MapError> {
    render(|out| write_amqp(out, value, Limit::new(0, bytes_max)))
}

type Written = Result<(), MapError>;

fn render(write: impl FnOnce(&mut Writer<'_>) -> Written) -> Result<String, MapError> {
    let mut text = Vec::new();
    write(&mut Writer::new(&mut text))?;
    // The writer's output is always UTF-8.
    Ok(String::from_utf8(text).unwrap_or_default())
}

fn write_fire(out: &mut Writer<'_>, value: &firemq::Value<'_>, limit: Limit) -> Written {
    limit.check_output(out.next_offset())?;
    match fire_shape(value) {
        Shape::Scalar(scalar) => write_scalar(out, &scalar),
        Shape::Array(items) => out.between(b"[]", |out| {
            items.iter().try_for_each(|it| write_fire(out, &it, limit))
        })?,
        Shape::Map(map) => out.between(b"{}", |out| {
            fire_entries(map).try_for_each(|(key, value)| {
                write_text(out, &key);
                write_fire(out.colon(), &value, limit)
            })
        })?,
    }
    Ok(())
}

fn write_amqp(out: &mut Writer<'_>, value: &amqp::Value<'_>, limit: Limit) -> Written {
    limit.check_output(out.next_offset())?;
    match amqp_shape(value) {
        Shape::Scalar(scalar) => write_scalar(out, &scalar),
        Shape::Array(items) => out.between(b"[]", |out| {
            let mut items = items.iter();
            items.try_for_each(|it| write_amqp(out, &it?.value, limit))
        })?,
        Shape::Map(table) => out.between(b"{}", |out| {
            amqp_entries(table).try_for_each(|entry| {
                let (key, value) = entry?;
                write_text(out, &key);
                write_amqp(out.colon(), &value, limit)
            })
        })?,
    }
    Ok(())
}

fn write_scalar(out: &mut Writer<'_>, scalar: &Scalar<'_>) {
    match *scalar {
        Scalar::Text(bytes) | Scalar::Bin(bytes) => write_text(out, &bytes_text(bytes)),
        Scalar::Nil => out.null(),
        Scalar::Bool(value) => out.bool(value),
        Scalar::Uint(value) | Scalar::Timestamp(value) => out.u64(value),
        Scalar::Int(value) => out.i64(value),
        Scalar::F64(value) => out.f64(value),
        Scalar::F32(value) if !value.is_finite() => out.null(),
        Scalar::F32(_) | Scalar::Decimal { .. } => out.raw(&scalar.text()),
    }
}

/// Header values are compared as text, so backspace and form feed keep their long escapes.
fn write_text(out: &mut Writer<'_>, text: &str) {
    out.quoted(|out| {
        for part in text.split_inclusive(['\x08', '\x0c']) {
            let (before, last): (_, &[u8]) = match part.as_bytes() {
                [before @ .., 0x08] => (before, b"\\u0008"),
                [before @ .., 0x0c] => (before, b"\\u000c"),
                all => (all, b""),
            };
            escape(out, before);
            out.extend_from_slice(last);
        }
    });
}
