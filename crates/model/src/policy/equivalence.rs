//! Checks that a redeclaration is equivalent to the existing queue, as RabbitMQ does
//! (`rabbit_misc`).

use core::fmt;

use tanda_wire::amqp::{Table, Value};

use super::arguments::{Args, QueueText, TENANT_ARGUMENT, refused, with_released_names};
use crate::settings::{KeyTable, QueueDefinition, QueueType, Resolver, Setting, SettingValue};
use crate::{DeclareQueue, Defaults, TopologyError};

/// The arguments that a redeclaration must repeat, in comparison order.
const COMPARED: [&str; 16] = [
    "x-expires",
    "x-message-ttl",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-max-length",
    "x-max-length-bytes",
    "x-max-priority",
    "x-overflow",
    "x-queue-mode",
    "x-queue-version",
    "x-single-active-consumer",
    "x-delivery-limit",
    "x-fairness-key",
    "x-ordering-key",
    "x-dedup-window",
    "x-max-length-per-key",
];

/// Checks that a declaration is equivalent to the queue. The caller checks exclusive access first.
/// An argument may have the declared value, the current one, or one that an update has replaced.
///
/// # Errors
/// The same errors as RabbitMQ; `text` names the queue.
pub fn check_same(
    current: &QueueDefinition,
    spec: &DeclareQueue,
    text: &QueueText<'_>,
    defaults: &Defaults,
) -> Result<(), TopologyError> {
    let durable = spec.durable && !spec.exclusive;
    check_property("durable", durable, current.durable, text)?;
    check_property("auto_delete", spec.auto_delete, current.auto_delete, text)?;
    let old = Args::read(&current.args, text)?;
    // An earlier release has stored the argument, and ignored it.
    let args = match old.find(TENANT_ARGUMENT) {
        Ok(Some(_)) => spec.args.to_vec(),
        Ok(None) | Err(_) => with_released_names(&spec.args, text)?,
    };
    let args = KeyTable::Arguments(&args).written();
    let new = Args::read(&args, text)?;
    let (received, is) = (new.queue_type()?, current.queue_type);
    // RabbitMQ's clients see the type `fila` as classic.
    if received != is && (received, is) != (QueueType::Classic, QueueType::Fila) {
        let [received, is] = [received, is].map(|it| ArgValue::Plain(Value::text(it.name())));
        return Err(differs("x-queue-type", received, is, text));
    }
    let is_known = |setting, value: Option<Value<'_>>| match value {
        Some(value) => {
            SettingValue::from_amqp(&value).is_some_and(|it| current.has_had(setting, &it))
        }
        None => !current.values.has(setting),
    };
    for key in COMPARED {
        let received = new.find(key)?;
        if !Setting::from_argument(key.as_bytes()).is_some_and(|it| is_known(it, received)) {
            check_argument(key, received, old.find(key)?, text)?;
        }
    }
    for (setting, received) in new.settings() {
        // A client that asks for less than the queue guarantees loses nothing.
        let asks_more =
            setting == Setting::DeadLetterStrategy && received == Value::text("at-least-once");
        if setting.spec().is_legacy_argument && !asks_more || is_known(setting, Some(received)) {
            continue;
        }
        let (key, value) = (
            format!("x-{}", setting.name()),
            Resolver::new(current, None, defaults).get(setting),
        );
        if value.is_none_or(|it| !is_same(&it.to_amqp(), &received)) {
            let is = old
                .find(&key)?
                .or_else(|| current.values.get(setting).map(SettingValue::to_amqp));
            check_argument(&key, Some(received), is, text).map_err(|error| {
                match setting.is_script() {
                    true => refused(format!(
                        "inequivalent arg '{key}' for {text}: the script differs"
                    )),
                    false => error,
                }
            })?;
        }
    }
    Ok(())
}

fn check_property(
    name: &str,
    received: bool,
    is: bool,
    text: &QueueText<'_>,
) -> Result<(), TopologyError> {
    if received == is {
        return Ok(());
    }
    let problem = format!(
        "inequivalent arg '{name}' for {text}: received '{received}' but current is '{is}'"
    );
    Err(refused(problem))
}

fn check_argument(
    key: &str,
    received: Option<Value<'_>>,
    is: Option<Value<'_>>,
    text: &QueueText<'_>,
) -> Result<(), TopologyError> {
    let (received, is) = match (received, is) {
        (None, None) => return Ok(()),
        (Some(received), Some(is)) if is_same(&received, &is) => return Ok(()),
        (Some(received), Some(is)) => (ArgValue::Plain(received), ArgValue::Plain(is)),
        (received, is) => (ArgValue::of(received), ArgValue::of(is)),
    };
    Err(differs(key, received, is, text))
}

fn differs(
    key: &str,
    received: ArgValue<'_>,
    is: ArgValue<'_>,
    text: &QueueText<'_>,
) -> TopologyError {
    refused(format!(
        "inequivalent arg '{key}' for {text}: received {received} but current is {is}"
    ))
}

/// Compares values, ignoring integer width.
fn is_same(a: &Value<'_>, b: &Value<'_>) -> bool {
    match (a.as_i64(), b.as_i64()) {
        (Some(a), Some(b)) => a == b,
        (None, None) => a == b,
        _ => false,
    }
}

/// An argument value in an error message.
enum ArgValue<'a> {
    None,
    /// Printed when both sides have a value.
    Plain(Value<'a>),
    /// Printed with its type when the other side has none.
    Typed(Value<'a>),
}

impl<'a> ArgValue<'a> {
    fn of(value: Option<Value<'a>>) -> Self {
        value.map_or(Self::None, Self::Typed)
    }
}

impl fmt::Display for ArgValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Plain(value) => write!(f, "'{}'", DisplayValue(value)),
            Self::Typed(value) => {
                write!(
                    f,
                    "the value '{}' of type '{}'",
                    DisplayValue(value),
                    value.type_name()
                )
            }
        }
    }
}

/// Formats a value like RabbitMQ, abbreviating tables and arrays.
struct DisplayValue<'a>(&'a Value<'a>);

impl fmt::Display for DisplayValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(number) = self.0.as_i64() {
            return write!(f, "{number}");
        }
        match self.0 {
            Value::Bool(value) => write!(f, "{value}"),
            Value::LongString(text) | Value::Bytes(text) => {
                f.write_str(&String::from_utf8_lossy(text.as_bytes()))
            }
            Value::F32(number) => write!(f, "{number:?}"),
            Value::F64(number) => write!(f, "{number:?}"),
            Value::Timestamp(seconds) => write!(f, "{seconds}"),
            Value::Void => f.write_str("undefined"),
            Value::Decimal { scale, value } => write!(f, "{{{scale},{value}}}"),
            Value::Table(table) => write!(f, "{} entries", count(table)),
            Value::Array(array) => write!(f, "{} items", array.iter().count()),
            Value::I8(_)
            | Value::U8(_)
            | Value::I16(_)
            | Value::U16(_)
            | Value::I32(_)
            | Value::U32(_)
            | Value::I64(_) => Ok(()),
        }
    }
}

fn count(table: &Table<'_>) -> usize {
    table.iter().count()
}
