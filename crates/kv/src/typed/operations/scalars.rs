//! Scalars and JSON documents. Except for the string types, a value is stored as GET returns it.

use core::fmt::Display;

use crate::change::Change;
use crate::datum::{Datum, DatumForm};
use crate::object;
use crate::op::KvError;
use crate::typed::data_type::Initial;
use crate::typed::target::Target;
use crate::typed::text::{DIGITS_MAX, Decimal, format_duration, parse_duration};
use crate::typed::{Arguments, DataType, Document, Done, State, done, invalid};

/// GET returns no larger binary string.
const INLINE_BYTES_MAX: usize = 32 << 20;

pub(crate) fn no_create(_options: &Arguments) -> Initial {
    invalid("CREATE cannot create a key of this type; use SET")
}

pub(crate) fn new_json(_options: &Arguments) -> Initial {
    let (version, datum) = (0, Datum::new(DatumForm::Json, b"{}"));
    Ok((State::None, Some(Change::Value { version, datum })))
}

pub(crate) fn get(target: &mut Target<'_, '_>) -> Done {
    let value = target.space.store.value(target.key()?);
    let value = value.ok_or(KvError::NotFound)?;
    let size = value.bytes.len();
    match value.form == DatumForm::Bytes && size > INLINE_BYTES_MAX {
        true => done(object! { chunked: true, size: size, read_command: "BLOB_READ" }),
        false => done(Document::plain(&value)),
    }
}

/// The session also passes the argument `value` as `document`, in plain JSON.
pub(crate) fn set_json(target: &mut Target<'_, '_>) -> Done {
    let Ok(document) = target.arguments.value("document") else {
        return target.arguments.refuse("value", "a JSON value");
    };
    let (version, datum) = (target.found.version.saturating_add(1), document.clone());
    target.add(Change::Value { version, datum })?;
    done(true)
}

pub(crate) fn add_integer(target: &mut Target<'_, '_>) -> Done {
    let value: i64 = target.value()?.text().parse().unwrap_or_default();
    store(
        target,
        value.wrapping_add(target.arguments.integer("delta")?),
    )
}

pub(crate) fn add_unsigned(target: &mut Target<'_, '_>) -> Done {
    let value: u64 = target.value()?.text().parse().unwrap_or_default();
    store(
        target,
        value.wrapping_add(target.arguments.unsigned("delta")?),
    )
}

pub(crate) fn add_float(target: &mut Target<'_, '_>) -> Done {
    let value: f64 = target.value()?.text().parse().unwrap_or_default();
    let sum = value + target.arguments.number("delta")?;
    match sum.is_finite() {
        true => store(target, format_args!("{sum:?}")),
        false => invalid(format!(
            "adding delta to {value:?} exceeds the range of a float"
        )),
    }
}

pub(crate) fn toggle(target: &mut Target<'_, '_>) -> Done {
    store(target, target.value()?.text() != "true")
}

pub(crate) fn add_duration(target: &mut Target<'_, '_>) -> Done {
    let value = parse_duration(unquoted(target)?).unwrap_or_default();
    let sum = i128::from(value) + target.arguments.nanos("delta_ms").unwrap_or(0);
    match i64::try_from(sum) {
        Ok(sum) => store(target, format_args!("\"{}\"", format_duration(sum))),
        Err(_) => invalid("adding delta_ms exceeds 64 bits of nanoseconds"),
    }
}

pub(crate) fn add_decimal(target: &mut Target<'_, '_>) -> Done {
    store_decimal(target, &sum(target, false)?)
}

pub(crate) fn subtract(target: &mut Target<'_, '_>) -> Done {
    store_decimal(target, &sum(target, true)?)
}

pub(crate) fn compare(target: &mut Target<'_, '_>) -> Done {
    done(sum(target, true)?.signum())
}

fn sum(target: &Target<'_, '_>, negate: bool) -> Result<Decimal, KvError> {
    let has_point = target.found.data_type != DataType::BigInteger;
    let value = Decimal::parse(unquoted(target)?, has_point);
    let other = Decimal::parse(target.arguments.text("value")?, has_point);
    let Some((value, other)) = value.zip(other) else {
        let name = target.found.data_type.name();
        let wanted = format!("a {name} of at most {DIGITS_MAX} digits, in a string");
        return target.arguments.refuse("value", &wanted);
    };
    Ok(value.add(&other, negate))
}

fn store_decimal(target: &mut Target<'_, '_>, sum: &Decimal) -> Done {
    let text = sum.to_string();
    if Decimal::parse(&text, true).is_none() {
        return invalid(format!(
            "with this value, the result exceeds {DIGITS_MAX} digits"
        ));
    }
    store(target, format_args!("\"{text}\""))
}

fn unquoted<'a>(target: &'a Target<'_, '_>) -> Result<&'a str, KvError> {
    Ok(target.value()?.text().trim_matches('"'))
}

/// Stores and returns the new value.
fn store(target: &mut Target<'_, '_>, json: impl Display) -> Done {
    let datum = Datum::typed(target.found.data_type, json.to_string().as_bytes());
    let (version, reply) = (
        target.found.version.saturating_add(1),
        Document::plain(&datum),
    );
    target.add(Change::Value { version, datum })?;
    done(reply)
}
