//! Parses and validates queue declaration arguments.
//!
//! Error texts and the order of checks follow RabbitMQ 4.x (`rabbit_amqqueue`). Classic and quorum
//! arguments are accepted for both types, since they share one implementation. Unknown arguments
//! are kept.

use core::fmt;

use tanda_wire::amqp::{Table, Value};

use super::delayed_retry::DelayedRetry;
use super::{AmqpOverflow, AmqpPolicy, QueueKind};
use crate::parameter::definition::quoted;
use crate::{
    Backoff, DeclareQueue, Defaults, DeliveryDurability, KeyKind, KeyPart, MaxLength,
    MissingOrderingKey, Ordering, Overflow, QueueConfig, QueueSpec, RetryPolicy, TopologyCode,
    TopologyError,
};

/// The default `x-delivery-limit` of a quorum queue.
const QUORUM_DELIVERY_LIMIT: u32 = 20;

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

/// A validated queue declaration.
#[derive(Clone, Debug)]
pub struct Declared {
    /// The settings that only declared queues have.
    pub policy: AmqpPolicy,
    /// How the queue orders its messages.
    pub ordering: Ordering,
    /// How long the queue remembers deduplication keys.
    pub dedup_window_ms: u64,
}

/// Why an argument was rejected, in RabbitMQ's wording.
enum ArgError {
    /// Printed verbatim, like an Erlang atom or tuple.
    Term(String),
    /// A string, printed in quotes.
    Text(String),
}

impl fmt::Display for ArgError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Term(term) => f.write_str(term),
            Self::Text(text) => write!(f, "\"{text}\""),
        }
    }
}

impl Declared {
    /// Validates the arguments of a new queue.
    ///
    /// # Errors
    /// The same errors as RabbitMQ; `text` names the queue.
    pub fn check(spec: &DeclareQueue, text: &QueueText<'_>) -> Result<Self, TopologyError> {
        let declared = Self::read(spec, text)?;
        let args = Args::read(&spec.args, text)?;
        args.checked("x-consumer-timeout", positive)?;
        args.checked("x-max-length-per-key", positive)?;
        let retry = args.delayed_retry()?.check("x-");
        retry.map_err(|problem| refused(format!("invalid args for {text}: {problem}")))?;
        Ok(declared)
    }

    /// Parses the arguments of a new or stored queue. This must accept everything that any release
    /// has stored, so new checks belong in [`Self::check`].
    ///
    /// # Errors
    /// If an argument is invalid.
    pub fn read(spec: &DeclareQueue, text: &QueueText<'_>) -> Result<Self, TopologyError> {
        let args = Args::read(&spec.args, text)?;
        if let Some(value) = args.find("x-dead-letter-exchange")?
            && value.as_long_string().is_none()
        {
            let (kind, arg) = (value.type_name(), "x-dead-letter-exchange");
            let problem = format!("invalid type '{kind}' for arg '{arg}' in {text}");
            return Err(refused(problem));
        }
        let kind = args.kind()?;
        let mut policy = AmqpPolicy {
            durable: spec.durable && !spec.exclusive,
            exclusive: spec.exclusive,
            auto_delete: spec.auto_delete,
            // A copy, so that the queue does not retain the connection's read buffer.
            args: bytes::Bytes::copy_from_slice(&spec.args),
            kind,
            expires_ms: args.checked("x-expires", positive)?,
            message_ttl_ms: args.checked("x-message-ttl", not_negative)?,
            dead_letter_exchange: args.checked("x-dead-letter-exchange", short_string)?,
            ..AmqpPolicy::default()
        };
        policy.dead_letter_routing_key = args.checked("x-dead-letter-routing-key", |value| {
            let key = short_string(value)?;
            let has_exchange = policy.dead_letter_exchange.is_some();
            has_exchange
                .then_some(key)
                .ok_or_else(|| term("routing_key_but_no_dlx_defined"))
        })?;
        policy.dead_letters_at_least_once = args.is_at_least_once()?;
        policy.max_messages = args.checked("x-max-length", not_negative)?;
        policy.max_bytes = args.checked("x-max-length-bytes", not_negative)?;
        args.checked("x-max-in-memory-length", not_negative)?;
        args.checked("x-max-in-memory-bytes", not_negative)?;
        policy.max_priority = args.checked("x-max-priority", max_priority)?;
        policy.overflow = args.checked("x-overflow", overflow)?.unwrap_or_default();
        args.checked("x-queue-mode", queue_mode)?;
        args.checked("x-queue-version", queue_version)?;
        let single = args.checked("x-single-active-consumer", boolean)?;
        policy.single_active_consumer = single.unwrap_or(false);
        args.checked("x-quorum-initial-group-size", positive)?;
        args.checked("x-initial-cluster-size", positive)?;
        policy.delivery_limit = args.delivery_limit(kind)?;
        let timeout = args
            .find("x-consumer-timeout")?
            .and_then(|value| value.as_i64());
        policy.consumer_timeout_ms = timeout
            .and_then(|ms| u64::try_from(ms).ok())
            .filter(|ms| *ms > 0);
        check_quorum(&policy, spec, text)?;
        let (ordering, dedup_window_ms) = args.extensions(&mut policy)?;
        Ok(Self {
            policy,
            ordering,
            dedup_window_ms,
        })
    }

    /// The effective queue configuration.
    pub fn resolve(self, defaults: &Defaults) -> QueueConfig {
        let policy = self.policy;
        let max_length = policy.max_messages.map(|messages| MaxLength {
            messages,
            overflow: match policy.overflow {
                AmqpOverflow::DropHead => Overflow::DropHead,
                AmqpOverflow::Reject | AmqpOverflow::RejectDeadLetter => Overflow::Reject,
            },
        });
        let spec = QueueSpec {
            ordering: self.ordering,
            dedup_window_ms: self.dedup_window_ms,
            durability: DeliveryDurability::Fast,
            max_length,
            ..QueueSpec::default()
        };
        QueueConfig {
            retry: RetryPolicy {
                max_attempts: u32::MAX,
                backoff: Backoff::None,
                initial_ms: 0,
                max_ms: 0,
            },
            reclaim_grace_ms: 0,
            amqp: Some(Box::new(policy)),
            ..spec.resolve(defaults)
        }
    }
}

/// As in RabbitMQ, quorum queues must be durable, non-exclusive and not auto-delete.
fn check_quorum(
    policy: &AmqpPolicy,
    spec: &DeclareQueue,
    text: &QueueText<'_>,
) -> Result<(), TopologyError> {
    if policy.kind != QueueKind::Quorum {
        return Ok(());
    }
    let refusals = [
        (spec.auto_delete, "auto-delete"),
        (spec.exclusive, "exclusive-owner"),
        (!policy.durable, "non-durable"),
    ];
    let refusal = refusals.into_iter().find(|(is_asked, _)| *is_asked);
    refusal.map_or(Ok(()), |(_, property)| {
        Err(refused(format!("invalid property '{property}' for {text}")))
    })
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

    fn checked<T>(
        &self,
        key: &str,
        check: impl FnOnce(&Value<'a>) -> Result<T, ArgError>,
    ) -> Result<Option<T>, TopologyError> {
        let Some(value) = self.find(key)? else {
            return Ok(None);
        };
        let checked = check(&value);
        checked
            .map(Some)
            .map_err(|wrong| refused(format!("invalid arg '{key}' for {}: {wrong}", self.text)))
    }

    /// Parses `x-queue-type`.
    pub(crate) fn kind(&self) -> Result<QueueKind, TopologyError> {
        let kind = self.checked("x-queue-type", |value| match string(value)?.as_str() {
            // Definitions exported by RabbitMQ use "undefined" for the default.
            "classic" | "undefined" => Ok(Some(QueueKind::Classic)),
            "quorum" => Ok(Some(QueueKind::Quorum)),
            "stream" => Ok(None),
            other => Err(ArgError::Text(format!("unsupported queue type '{other}'"))),
        })?;
        match kind {
            None => Ok(QueueKind::Classic),
            Some(Some(kind)) => Ok(kind),
            Some(None) => {
                let text = format!(
                    "{} cannot be a stream: streams are not supported",
                    self.text
                );
                Err(TopologyError::new(TopologyCode::NotImplemented, text))
            }
        }
    }

    pub(crate) fn is_at_least_once(&self) -> Result<bool, TopologyError> {
        let strategy = self.checked("x-dead-letter-strategy", |value| {
            let known = ["at-most-once", "at-least-once"];
            one_of(value, &known, "invalid_dlx_strategy")
        })?;
        Ok(strategy.as_deref() == Some("at-least-once"))
    }

    /// A negative limit means unlimited.
    fn delivery_limit(&self, kind: QueueKind) -> Result<Option<u32>, TopologyError> {
        let limit = self.checked("x-delivery-limit", integer)?;
        Ok(match (limit, kind) {
            (None, QueueKind::Classic) => None,
            (None, QueueKind::Quorum) => Some(QUORUM_DELIVERY_LIMIT),
            (Some(limit), _) => (limit >= 0).then(|| u32::try_from(limit).unwrap_or(u32::MAX)),
        })
    }

    fn delayed_retry(&self) -> Result<DelayedRetry, TopologyError> {
        let mut retry = DelayedRetry::default();
        for key in DelayedRetry::KEYS {
            self.checked(&format!("x-{key}"), |value| {
                let invalid = |advice| ArgError::Term(format!("{}; {advice}", quoted(value)));
                retry.set(key, value).map_err(invalid)
            })?;
        }
        Ok(retry)
    }

    /// Parses Tanda's extension arguments; returns the ordering and the deduplication window.
    fn extensions(&self, policy: &mut AmqpPolicy) -> Result<(Ordering, u64), TopologyError> {
        policy.fairness_key = self.checked("x-fairness-key", header_name)?;
        // Earlier releases stored these arguments unchecked.
        policy.delayed_retry = self.delayed_retry().unwrap_or_default();
        let per_key = self.checked("x-max-length-per-key", positive);
        policy.max_key_messages = per_key.ok().flatten();
        let ordering = match self.checked("x-ordering-key", header_name)? {
            None => Ordering::None,
            Some(name) => Ordering::Key {
                key: vec![KeyPart {
                    kind: KeyKind::Header,
                    name,
                }],
                missing: MissingOrderingKey::Unordered,
            },
        };
        let window = self.checked("x-dedup-window", positive)?;
        Ok((ordering, window.unwrap_or(0)))
    }
}

/// A `PreconditionFailed` error.
pub const fn refused(text: String) -> TopologyError {
    TopologyError::new(TopologyCode::PreconditionFailed, text)
}

fn term(text: &str) -> ArgError {
    ArgError::Term(text.to_owned())
}

fn unacceptable(value: &Value<'_>) -> ArgError {
    ArgError::Term(format!("{{unacceptable_type,{}}}", value.type_name()))
}

fn string(value: &Value<'_>) -> Result<String, ArgError> {
    let bytes = value.as_long_string().ok_or_else(|| unacceptable(value))?;
    let text = core::str::from_utf8(bytes);
    text.map(str::to_owned)
        .map_err(|error| ArgError::Text(error.to_string()))
}

/// A string that fits a delivery's exchange or routing key field.
fn short_string(value: &Value<'_>) -> Result<String, ArgError> {
    let text = string(value)?;
    match text.len() {
        0..=255 => Ok(text),
        len => Err(ArgError::Text(format!(
            "expected at most 255 bytes, not {len}"
        ))),
    }
}

fn header_name(value: &Value<'_>) -> Result<String, ArgError> {
    let name = string(value)?;
    if name.is_empty() || name.len() > 255 {
        return Err(ArgError::Text(
            "expected the name of a header, 1 to 255 bytes".to_owned(),
        ));
    }
    Ok(name)
}

fn integer(value: &Value<'_>) -> Result<i64, ArgError> {
    let number = value.as_i64();
    number.ok_or_else(|| ArgError::Text(format!("expected integer, got {}", value.type_name())))
}

fn not_negative(value: &Value<'_>) -> Result<u64, ArgError> {
    let number = integer(value)?;
    u64::try_from(number)
        .map_err(|_negative| ArgError::Term(format!("{{value_negative,{number}}}")))
}

fn positive(value: &Value<'_>) -> Result<u64, ArgError> {
    match not_negative(value)? {
        0 => Err(term("{value_zero,0}")),
        number => Ok(number),
    }
}

fn max_priority(value: &Value<'_>) -> Result<u8, ArgError> {
    let number = not_negative(value)?;
    u8::try_from(number)
        .map_err(|_large| ArgError::Term(format!("{{max_value_exceeded,{number}}}")))
}

fn boolean(value: &Value<'_>) -> Result<bool, ArgError> {
    let Value::Bool(boolean) = value else {
        return Err(unacceptable(value));
    };
    Ok(*boolean)
}

fn one_of(value: &Value<'_>, known: &[&str], wrong: &str) -> Result<String, ArgError> {
    let text = string(value)?;
    if known.contains(&text.as_str()) {
        Ok(text)
    } else {
        Err(term(wrong))
    }
}

fn overflow(value: &Value<'_>) -> Result<AmqpOverflow, ArgError> {
    match string(value)?.as_str() {
        "drop-head" => Ok(AmqpOverflow::DropHead),
        "reject-publish" => Ok(AmqpOverflow::Reject),
        "reject-publish-dlx" => Ok(AmqpOverflow::RejectDeadLetter),
        _ => Err(term("invalid_overflow")),
    }
}

fn queue_mode(value: &Value<'_>) -> Result<(), ArgError> {
    match string(value)?.as_str() {
        "default" | "lazy" => Ok(()),
        other => Err(ArgError::Text(format!("unsupported queue mode '{other}'"))),
    }
}

fn queue_version(value: &Value<'_>) -> Result<(), ArgError> {
    match not_negative(value)? {
        1 | 2 => Ok(()),
        other => Err(ArgError::Text(format!(
            "unsupported queue version '{other}'"
        ))),
    }
}
