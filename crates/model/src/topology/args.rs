//! Validation, canonical ordering and comparison of argument tables.

use tanda_wire::amqp::{Table, Value};

use crate::{TopologyCode, TopologyError};

/// Maximum size of an exchange's or binding's arguments.
pub const BYTES_MAX: usize = 64 << 10;

/// Parses and validates a table.
///
/// # Errors
/// If the table is too large or malformed.
pub fn table(args: &[u8]) -> Result<Table<'_>, TopologyError> {
    let refused = |text| TopologyError::new(TopologyCode::PreconditionFailed, text);
    if args.len() > BYTES_MAX {
        let len = args.len();
        let text = format!("arguments of {len} bytes, more than {BYTES_MAX}");
        return Err(refused(text));
    }
    let table = Table::new(args).map_err(|error| refused(format!("invalid arguments: {error}")))?;
    let checked = table.validate();
    checked.map_err(|error| refused(format!("invalid arguments: {error}")))?;
    Ok(table)
}

/// Sorts entries by key, stably, as bindings store them.
pub fn canonical(table: Table<'_>) -> Box<[u8]> {
    let mut entries: Vec<_> = table.iter().map_while(Result::ok).collect();
    entries.sort_by_key(|entry| entry.key.as_bytes());
    let parts: Vec<_> = entries.iter().map(|entry| entry.raw).collect();
    parts.concat().into()
}

/// The normal form of a table, equal for tables that mean the same: at every depth, entries are
/// ordered by key and numbers have 64 bits.
pub(crate) fn normal(table: Table<'_>) -> Box<[u8]> {
    let mut out = Vec::new();
    write_normal_entries(&mut out, table);
    out.into()
}

/// The items of an array in normal form.
pub(crate) fn normal_items(array: tanda_wire::amqp::Array<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    for item in array.iter().map_while(Result::ok) {
        write_normal_value(&mut out, &item.value);
    }
    out
}

/// Appends an entry of a table in normal form.
pub fn write_normal_entry(out: &mut Vec<u8>, key: &[u8], value: &Value<'_>) {
    out.push(u8::try_from(key.len()).unwrap_or(u8::MAX));
    out.extend_from_slice(key);
    write_normal_value(out, value);
}

fn write_normal_entries(out: &mut Vec<u8>, table: Table<'_>) {
    let mut entries: Vec<_> = table.iter().map_while(Result::ok).collect();
    entries.sort_by_key(|entry| entry.key.as_bytes());
    for entry in entries {
        write_normal_entry(out, entry.key.as_bytes(), &entry.value);
    }
}

fn write_normal_value(out: &mut Vec<u8>, value: &Value<'_>) {
    if let Value::Table(table) = value {
        write_nested(out, value.tag(), |out| write_normal_entries(out, *table));
    } else if let Value::Array(array) = value {
        write_nested(out, value.tag(), |out| {
            for item in array.iter().map_while(Result::ok) {
                write_normal_value(out, &item.value);
            }
        });
    } else if let Value::F32(number) = value {
        Value::F64(f64::from(*number)).write(out);
    } else {
        value.as_i64().map_or(*value, Value::I64).write(out);
    }
}

/// Appends a tag, a length, and what `inner` appends.
fn write_nested(out: &mut Vec<u8>, tag: u8, inner: impl FnOnce(&mut Vec<u8>)) {
    out.extend_from_slice(&[tag, 0, 0, 0, 0]);
    let start = out.len();
    inner(out);
    let len = u32::try_from(out.len() - start).unwrap_or(u32::MAX);
    if let Some(place) = out.get_mut(start - 4..start) {
        place.copy_from_slice(&len.to_be_bytes());
    }
}

/// Formats an argument value as RabbitMQ does.
pub fn display_value(value: &Value<'_>) -> String {
    match value {
        Value::LongString(text) | Value::Bytes(text) => {
            String::from_utf8_lossy(text.as_bytes()).into_owned()
        }
        Value::Bool(truth) => truth.to_string(),
        Value::F32(number) => number.to_string(),
        Value::F64(number) => number.to_string(),
        Value::Timestamp(number) => number.to_string(),
        Value::Decimal { scale, value } => format!("{{{scale},{value}}}"),
        Value::Void => "undefined".to_owned(),
        Value::Array(_) => "[..]".to_owned(),
        Value::Table(_) => "[..]".to_owned(),
        Value::I8(_)
        | Value::U8(_)
        | Value::I16(_)
        | Value::U16(_)
        | Value::I32(_)
        | Value::U32(_)
        | Value::I64(_) => {
            let number = value.as_i64();
            number.map_or_else(String::new, |number| number.to_string())
        }
    }
}

/// Like [`display_value`], with a string in quotes.
pub(crate) fn quoted(value: &Value<'_>) -> String {
    let shown = display_value(value);
    match value.as_long_string() {
        Some(_) => format!("{shown:?}"),
        None => shown,
    }
}

/// Formats a value with its type, or "none".
fn described(value: Option<&Value<'_>>) -> String {
    value.map_or_else(
        || "none".to_owned(),
        |value| {
            let (display_value, name) = (display_value(value), value.type_name());
            format!("the value '{display_value}' of type '{name}'")
        },
    )
}

/// Fails if an argument differs from the existing declaration, which `of` names.
///
/// # Errors
/// If the two values differ.
pub fn check_same(
    current: Table<'_>,
    received: Table<'_>,
    key: &str,
    of: &str,
) -> Result<(), TopologyError> {
    let current = current.find(key.as_bytes()).ok().flatten();
    let received = received.find(key.as_bytes()).ok().flatten();
    let (was, is) = match (&current, &received) {
        (None, None) => return Ok(()),
        (Some(was), Some(is)) if display_value(was) == display_value(is) => return Ok(()),
        (Some(was), Some(is)) => (
            format!("'{}'", display_value(was)),
            format!("'{}'", display_value(is)),
        ),
        (was, is) => (described(was.as_ref()), described(is.as_ref())),
    };
    Err(inequivalent(key, of, &was, &is))
}

/// The error for an inequivalent redeclaration. Both values are already formatted.
pub fn inequivalent(key: &str, of: &str, current: &str, received: &str) -> TopologyError {
    let text =
        format!("inequivalent arg '{key}' for {of}: received {received} but current is {current}");
    TopologyError::new(TopologyCode::PreconditionFailed, text)
}
