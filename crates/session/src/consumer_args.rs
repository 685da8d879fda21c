//! Parses consumer arguments from AMQP field tables.
//!
//! `x-priority` is a number; higher is served first. `x-consumer-timeout` is the time in
//! milliseconds to settle a delivery. The engine parses and validates `x-throttles`.

use tanda_model::{ThrottleArgumentError, ThrottleSpec, ThrottleUnit, parse_throttles};
use tanda_wire::amqp::{Table, Value};
use tanda_wire::cursor::DecodeError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ArgumentError {
    /// The table is malformed.
    Layout(DecodeError),
    /// An argument has the wrong type or value.
    Invalid(String),
}

impl From<DecodeError> for ArgumentError {
    fn from(error: DecodeError) -> Self {
        Self::Layout(error)
    }
}

/// `x-priority`, or 0 if absent. `queue` describes the queue in errors.
///
/// # Errors
/// It is not a number.
pub(crate) fn priority(arguments: Table<'_>, queue: &str) -> Result<i32, ArgumentError> {
    let Some(value) = arguments.find(b"x-priority")? else {
        return Ok(0);
    };
    let number = value.as_i64().filter(|_| !matches!(value, Value::Bool(_)));
    let number = number.ok_or_else(|| {
        let kind = value.type_name();
        let text = format!("invalid arg 'x-priority' for {queue}: {{unacceptable_type,{kind}}}");
        ArgumentError::Invalid(text)
    })?;
    let clamped = number.clamp(i64::from(i32::MIN), i64::from(i32::MAX));
    Ok(i32::try_from(clamped).unwrap_or(0))
}

/// `x-consumer-timeout` in milliseconds, for a consumer of this queue.
///
/// # Errors
/// It is not a positive integer.
pub(crate) fn timeout_ms(arguments: Table<'_>, queue: &str) -> Result<Option<u64>, ArgumentError> {
    let Some(value) = arguments.find(b"x-consumer-timeout")? else {
        return Ok(None);
    };
    let number = value.as_i64().filter(|_| !matches!(value, Value::Bool(_)));
    if let Some(ms @ 1..) = number {
        return Ok(Some(ms.unsigned_abs()));
    }
    let got = number.map_or_else(|| value.type_name().to_owned(), |it| it.to_string());
    Err(ArgumentError::Invalid(format!(
        "invalid arg 'x-consumer-timeout' for {queue}: expected a positive number of \
         milliseconds, got {got}"
    )))
}

/// Parses `x-throttles`.
///
/// # Errors
/// It does not have the documented form.
pub(crate) fn throttles(arguments: Table<'_>) -> Result<Vec<ThrottleSpec>, ArgumentError> {
    let value = arguments.find(b"x-throttles")?;
    let Some(value) = value else {
        return Ok(Vec::new());
    };
    let checked = parse_throttles(value).and_then(|specs| {
        if specs.iter().any(|it| it.counts == ThrottleUnit::Cost) {
            return Err(ThrottleArgumentError::Invalid(
                "a consumer's throttle cannot count cost; declare it on the queue or in a policy",
            ));
        }
        Ok(specs)
    });
    checked.map_err(|error| match error {
        ThrottleArgumentError::Layout(error) => ArgumentError::Layout(error),
        ThrottleArgumentError::Invalid(reason) => {
            ArgumentError::Invalid(format!("invalid arg 'x-throttles': {reason}"))
        }
    })
}
