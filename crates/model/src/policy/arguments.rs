//! Reads a queue's settings from the arguments of its declaration.
//!
//! Errors about RabbitMQ's arguments have the wording of RabbitMQ 4.x (`rabbit_amqqueue`). Unknown
//! arguments are kept.

use core::fmt;

use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use crate::settings::{
    Format, KeyTable, QueueDefinition, QueueType, Reach, Setting, SettingValue, ValueType, Values,
};
use crate::topology::args::{display_value, quoted};
use crate::{DeclareQueue, Defaults, TopologyCode, TopologyError};

/// RabbitMQ's arguments that are checked, but have no effect.
const UNUSED: [(&str, ValueType); 6] = [
    ("x-max-in-memory-length", ValueType::Bytes),
    ("x-max-in-memory-bytes", ValueType::Bytes),
    ("x-queue-mode", ValueType::Choice(&["default", "lazy"])),
    ("x-queue-version", ValueType::Integer { min: 1, max: 2 }),
    (
        "x-quorum-initial-group-size",
        ValueType::Integer {
            min: 1,
            max: i64::MAX,
        },
    ),
    (
        "x-initial-cluster-size",
        ValueType::Integer {
            min: 1,
            max: i64::MAX,
        },
    ),
];

/// Displays as "queue 'q' in vhost '/'".
pub struct QueueText<'a> {
    /// The queue's name.
    pub name: &'a str,
    /// The name of its virtual host.
    pub vhost: &'a str,
}

/// Creates a [`QueueText`].
pub const fn queue_text<'a>(name: &'a str, vhost: &'a str) -> QueueText<'a> {
    QueueText { name, vhost }
}

impl fmt::Display for QueueText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "queue '{}' in vhost '{}'", self.name, self.vhost)
    }
}

impl DeclareQueue {
    /// The declaration of a new queue, with its keys as [`KeyTable::stored`].
    ///
    /// # Errors
    /// A key is invalid.
    pub fn with_stored_keys(&self, text: &QueueText<'_>) -> Result<Self, TopologyError> {
        let args = with_released_names(&self.args, text)?;
        let args = KeyTable::Arguments(&args).stored(&Values::default());
        let args = args.map_err(|it| {
            refused(format!(
                "invalid args for {text}: {}",
                it.with_argument_names()
            ))
        })?;
        Ok(Self {
            args,
            ..self.clone()
        })
    }

    /// The definition of the new queue that `text` names.
    ///
    /// # Errors
    /// An argument is invalid, or two contradict each other.
    pub fn definition(
        &self,
        text: &QueueText<'_>,
        defaults: &Defaults,
    ) -> Result<QueueDefinition, TopologyError> {
        let args = Args::read(&self.args, text)?;
        let (queue_type, values) = args.checked()?;
        let temporary = [
            (self.auto_delete, "auto-delete"),
            (self.exclusive, "exclusive-owner"),
            (!self.durable, "non-durable"),
        ];
        if queue_type == QueueType::Quorum
            && let Some((_, property)) = temporary.into_iter().find(|(is_set, _)| *is_set)
        {
            return Err(refused(format!("invalid property '{property}' for {text}")));
        }
        let is_legacy = |(setting, value): (Setting, &SettingValue)| {
            setting.spec().is_legacy_argument && !matches!(value, SettingValue::List(_))
        };
        let queue = QueueDefinition {
            queue_type,
            durable: self.durable && !self.exclusive,
            exclusive: self.exclusive,
            auto_delete: self.auto_delete,
            format: match queue_type != QueueType::Fila && values.iter().all(is_legacy) {
                true => Format::V4,
                false => Format::V5,
            },
            // A copy, so that the queue does not retain the connection's read buffer.
            args: KeyTable::Arguments(&self.args).written(),
            ..QueueDefinition::default()
        };
        queue.with_first_values(&values, defaults).map_err(|it| {
            refused(format!(
                "invalid args for {text}: {}",
                it.with_argument_names()
            ))
        })
    }
}

/// The argument of [`TENANT_HEADER`](crate::settings::TENANT_HEADER).
pub(super) const TENANT_ARGUMENT: &str = "x-tenant-header";

/// Renames [`TENANT_ARGUMENT`] to the argument that every release reads.
pub(super) fn with_released_names(
    bytes: &[u8],
    text: &QueueText<'_>,
) -> Result<Vec<u8>, TopologyError> {
    const RELEASED: &str = "x-fairness-key";
    let args = Args::read(bytes, text)?;
    let Ok(Some(value)) = args.find(TENANT_ARGUMENT) else {
        return Ok(bytes.to_vec());
    };
    if args.find(RELEASED)?.is_some() {
        return Err(refused(format!(
            "invalid args for {text}: '{TENANT_ARGUMENT}' and '{RELEASED}' are the same setting; \
             remove one"
        )));
    }
    let mut renamed = Vec::new();
    for entry in args.table.iter() {
        let entry = entry.map_err(|error| refused(error.to_string()))?;
        if entry.key.as_bytes() != TENANT_ARGUMENT.as_bytes() {
            renamed.extend_from_slice(entry.raw);
        }
    }
    TableWriter::new(&mut renamed).value(ShortStr::clip(RELEASED), &value);
    Ok(renamed)
}

/// A declaration's arguments, with the queue name for error messages.
pub(crate) struct Args<'a> {
    table: Table<'a>,
    text: &'a QueueText<'a>,
}

impl<'a> Args<'a> {
    pub(crate) fn read(bytes: &'a [u8], text: &'a QueueText<'a>) -> Result<Self, TopologyError> {
        let table = Table::new(bytes).map_err(|error| refused(error.to_string()))?;
        Ok(Self { table, text })
    }

    /// The first value of an argument.
    pub(crate) fn find(&self, key: &str) -> Result<Option<Value<'a>>, TopologyError> {
        let found = self.table.find(key.as_bytes());
        found.map_err(|error| refused(format!("arguments of {}: {error}", self.text)))
    }

    /// The first value of each argument that is a setting, except for the type.
    pub(crate) fn settings(&self) -> Vec<(Setting, Value<'a>)> {
        let entries = self.table.iter().map_while(Result::ok);
        let known =
            entries.filter_map(|it| Some((Setting::from_argument(it.key.as_bytes())?, it.value)));
        let mut all: Vec<_> = known
            .filter(|(setting, _)| *setting != Setting::QueueType)
            .collect();
        all.sort_by_key(|(setting, _)| *setting);
        all.dedup_by_key(|(setting, _)| *setting);
        all
    }

    pub(crate) fn queue_type(&self) -> Result<QueueType, TopologyError> {
        const KEY: &str = "x-queue-type";
        let Some(value) = self.find(KEY)? else {
            return Ok(QueueType::Classic);
        };
        match value.as_long_string() {
            // Definitions exported by RabbitMQ use "undefined" for the default.
            Some(b"undefined") => Ok(QueueType::Classic),
            Some(b"stream") => {
                let text = format!(
                    "{} cannot be a stream: streams are not supported",
                    self.text
                );
                Err(TopologyError::new(TopologyCode::NotImplemented, text))
            }
            _ => {
                let name = self.parse(KEY, Setting::QueueType.spec().value_type, &value)?;
                Ok(name
                    .as_text()
                    .and_then(QueueType::from_name)
                    .unwrap_or_default())
            }
        }
    }

    /// The values of a queue that release 0.1.1 could have stored.
    pub(crate) fn stored_values(&self) -> Result<Values, TopologyError> {
        let (mut values, mut has_invalid_retry) = (Values::default(), false);
        let is_retry = |it: Setting| it.spec().reach == Reach::Quorum;
        for (setting, value) in self.settings() {
            match self.value(setting, &value) {
                _ if !setting.spec().is_legacy_argument => {}
                Ok(SettingValue::List(_)) => return Err(self.invalid("x-ordering-key", "an array")),
                Ok(value) => _ = values.set(setting, Some(value)),
                // Earlier releases stored these arguments unchecked.
                Err(_) if is_retry(setting) => has_invalid_retry = true,
                Err(_)
                    if matches!(setting, Setting::ConsumerTimeout | Setting::MaxLengthPerKey) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(values.filtered(|it| !(has_invalid_retry && is_retry(it))))
    }

    fn checked(&self) -> Result<(QueueType, Values), TopologyError> {
        const EXCHANGE: &str = "x-dead-letter-exchange";
        let exchange = self.find(EXCHANGE)?;
        if let Some(value) = exchange.filter(|it| it.as_long_string().is_none()) {
            let (kind, text) = (value.type_name(), self.text);
            return Err(refused(format!(
                "invalid type '{kind}' for arg '{EXCHANGE}' in {text}"
            )));
        }
        let (queue_type, mut values) = (self.queue_type()?, Values::default());
        for (setting, value) in self.settings() {
            values.set(setting, Some(self.value(setting, &value)?));
        }
        if values.has(Setting::DeadLetterRoutingKey) && exchange.is_none() {
            return Err(self.invalid(
                "x-dead-letter-routing-key",
                "routing_key_but_no_dlx_defined",
            ));
        }
        for (key, value_type) in UNUSED {
            if let Some(value) = self.find(key)? {
                self.parse(key, value_type, &value)?;
            }
        }
        Ok((queue_type, values))
    }

    fn value(&self, setting: Setting, value: &Value<'_>) -> Result<SettingValue, TopologyError> {
        let (spec, key) = (setting.spec(), format!("x-{}", setting.name()));
        if !spec.is_legacy_argument || spec.reach == Reach::Quorum {
            let invalid = |advice| self.invalid(&key, &format!("{}; {advice}", quoted(value)));
            return spec.value_type.parse(value).map_err(invalid);
        }
        // Applications declare the largest integer to mean "never".
        let ValueType::Duration { min, .. } = spec.value_type else {
            return self.parse(&key, spec.value_type, value);
        };
        self.parse(&key, ValueType::Duration { min, max: i64::MAX }, value)
    }

    fn parse(
        &self,
        key: &str,
        value_type: ValueType,
        value: &Value<'_>,
    ) -> Result<SettingValue, TopologyError> {
        value_type.parse(value).map_err(|advice| {
            self.invalid(
                key,
                &rabbitmq_wording(key, value_type, value).unwrap_or(advice),
            )
        })
    }

    fn invalid(&self, key: &str, problem: &str) -> TopologyError {
        refused(format!("invalid arg '{key}' for {}: {problem}", self.text))
    }
}

/// A `PreconditionFailed` error.
pub const fn refused(text: String) -> TopologyError {
    TopologyError::new(TopologyCode::PreconditionFailed, text)
}

/// RabbitMQ's Erlang term or quoted text for an invalid value.
fn rabbitmq_wording(key: &str, wanted: ValueType, value: &Value<'_>) -> Option<String> {
    use ValueType::{Bytes, Choice, Duration, Flag, Integer, Key, Limit, Text};
    let (kind, shown) = (value.type_name(), display_value(value));
    let unsupported = format!(
        "\"unsupported {} '{shown}'\"",
        key.get(2..)?.replace('-', " ")
    );
    Some(match (wanted, value.as_long_string()) {
        (Integer { .. } | Limit { .. } | Duration { .. } | Bytes, _) => match value.as_i64() {
            None => format!("\"expected integer, got {kind}\""),
            Some(..0) => format!("{{value_negative,{shown}}}"),
            Some(_) if key == "x-queue-version" => unsupported,
            Some(0) => "{value_zero,0}".to_owned(),
            Some(_) => format!("{{max_value_exceeded,{shown}}}"),
        },
        (Key { .. }, _) if matches!(value, Value::Array(_)) => return None,
        (Flag, _) | (_, None) => format!("{{unacceptable_type,{kind}}}"),
        (_, Some(bytes)) if core::str::from_utf8(bytes).is_err() => "\"expected UTF-8\"".to_owned(),
        (Choice(_), _) if key == "x-overflow" => "invalid_overflow".to_owned(),
        (Choice(_), _) if key == "x-dead-letter-strategy" => "invalid_dlx_strategy".to_owned(),
        (Choice(_), _) => unsupported,
        (Text { bytes_min: 0 }, Some(bytes)) => {
            format!("\"expected at most 255 bytes, not {}\"", bytes.len())
        }
        _ => "\"expected the name of a header, 1 to 255 bytes\"".to_owned(),
    })
}
