//! Parses throttles from the consumer argument `x-throttles` or the policy key `throttles`.
//!
//! The value is an array of tables, one per throttle:
//!
//! ```text
//! { "name": text, "key": [part, ...], "max_deliveries": n, "window_ms": n,
//!   "when_key_missing": "shared" | "unthrottled", "counts": "deliveries" | "cost" }
//! ```
//!
//! For several limits, use `limits`: an array of tables with `max_deliveries` and `window_ms`.

use tanda_wire::amqp::{Table, Value};
use tanda_wire::cursor::DecodeError;

use self::ThrottleArgumentError::Invalid;
use crate::keys::syntax::KeySyntax;
use crate::settings::key_text::KeyText;
use crate::{KeyPart, MissingThrottleKey, ThrottleLimit, ThrottleSpec, ThrottleUnit};

/// Bounds parsing; validation rejects more anyway.
const THROTTLES_MAX: usize = 64;

const FIELDS: [&str; 7] = [
    "name",
    "key",
    "max_deliveries",
    "window_ms",
    "limits",
    "when_key_missing",
    "counts",
];

/// Why a value does not describe throttles.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ThrottleArgumentError {
    /// A table is malformed.
    #[error(transparent)]
    Layout(#[from] DecodeError),
    /// A field has the wrong type or value.
    #[error("{0}")]
    Invalid(&'static str),
}

/// Parses throttles without checking that their values are consistent. A string in a key becomes
/// the name of a header.
///
/// # Errors
/// The value does not have the documented form.
pub fn parse_throttles(value: Value<'_>) -> Result<Vec<ThrottleSpec>, ThrottleArgumentError> {
    let Value::Array(items) = value else {
        return Err(Invalid("it must be an array of tables"));
    };
    let mut specs = Vec::new();
    for item in items {
        let Value::Table(table) = item?.value else {
            return Err(Invalid("it must be an array of tables"));
        };
        if specs.len() == THROTTLES_MAX {
            return Err(Invalid("too many throttles"));
        }
        specs.push(spec(table)?);
    }
    Ok(specs)
}

/// Rejects unknown fields, which [`parse_throttles`] skips.
pub(crate) fn check_throttle_fields(value: &Value<'_>) -> Result<(), String> {
    let tables = tables(*value).unwrap_or_default();
    let entries = tables.iter().flat_map(|it| it.iter().map_while(Result::ok));
    for entry in entries {
        let name = String::from_utf8_lossy(entry.key.as_bytes());
        if !FIELDS.contains(&&*name) {
            let known = FIELDS.join(", ");
            return Err(format!("a throttle has no field '{name}'; use {known}"));
        }
    }
    Ok(())
}

fn spec(table: Table<'_>) -> Result<ThrottleSpec, ThrottleArgumentError> {
    let name = text(table.find(b"name")?).ok_or(Invalid("each throttle needs a name"))?;
    let missing = match text(table.find(b"when_key_missing")?).as_deref() {
        None | Some("shared") => MissingThrottleKey::SharedBucket,
        Some("unthrottled") => MissingThrottleKey::Unthrottled,
        Some(_) => {
            return Err(Invalid(
                "when_key_missing must be \"shared\" or \"unthrottled\"",
            ));
        }
    };
    let counts = match table.find(b"counts")?.map(|it| it.as_long_string()) {
        None | Some(Some(b"deliveries")) => ThrottleUnit::Deliveries,
        Some(Some(b"cost")) => ThrottleUnit::Cost,
        Some(_) => return Err(Invalid("counts must be \"deliveries\" or \"cost\"")),
    };
    let mut limits = Vec::new();
    if let Some(value) = table.find(b"limits")? {
        for table in tables(value)? {
            limits.push(limit(table)?);
        }
    } else {
        limits.push(limit(table)?);
    }
    let mut key = Vec::new();
    match table.find(b"key")? {
        None => {}
        Some(Value::Array(names)) => {
            for item in names {
                let item = item?;
                key.extend(parts(item.value)?);
            }
        }
        Some(value) => key.extend(parts(value)?),
    }
    Ok(ThrottleSpec {
        name,
        limits,
        key,
        missing,
        counts,
    })
}

fn parts(value: Value<'_>) -> Result<Vec<KeyPart>, ThrottleArgumentError> {
    let parts = KeyText::of_item(value).and_then(|it| it.parts(KeySyntax::Grouping));
    let parts = parts.ok_or(Invalid(
        "key must be an array of header names, header:NAME, attribute:NAME or fairness-key",
    ))?;
    Ok(parts.iter().map(KeyPart::exact).collect())
}

fn tables(value: Value<'_>) -> Result<Vec<Table<'_>>, ThrottleArgumentError> {
    let Value::Array(items) = value else {
        return Err(Invalid("limits must be an array of tables"));
    };
    let mut tables = Vec::new();
    for item in items {
        let item = item?;
        let Value::Table(table) = item.value else {
            return Err(Invalid("limits must be an array of tables"));
        };
        if tables.len() == THROTTLES_MAX {
            return Err(Invalid("too many limits"));
        }
        tables.push(table);
    }
    Ok(tables)
}

fn limit(table: Table<'_>) -> Result<ThrottleLimit, ThrottleArgumentError> {
    let number = |key: &[u8]| -> Result<Option<u64>, ThrottleArgumentError> {
        let value = table.find(key)?.and_then(|value| value.as_i64());
        Ok(value.and_then(|number| u64::try_from(number).ok()))
    };
    match (number(b"max_deliveries")?, number(b"window_ms")?) {
        (Some(max_deliveries), Some(window_ms)) => Ok(ThrottleLimit {
            window_ms,
            max_deliveries,
        }),
        _ => Err(Invalid("a limit needs max_deliveries and window_ms")),
    }
}

fn text(value: Option<Value<'_>>) -> Option<String> {
    let bytes = value?.as_long_string()?;
    core::str::from_utf8(bytes).ok().map(str::to_owned)
}
