//! The keys of a policy: validation, and the merge of a policy with an operator policy.

use bytes::Bytes;
use tanda_wire::amqp::table::Entry;
use tanda_wire::amqp::{Table, Value};

use crate::args::{self, display_value};
use crate::policy::delayed_retry::DelayedRetry;
use crate::throttle::check_declarations;
use crate::throttle_args::{check_throttle_fields, parse_throttles};
use crate::{AmqpOverflow, Backoff, Limits, PolicyKind, SubscribeError, ThrottleSpec};

const DEFINITION_BYTES_MAX: usize = 16 << 10;
/// About 317 years, far from overflowing a timestamp.
const DURATION_MS_MAX: u64 = 10_000_000_000_000;

/// The objects on which a key has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// All queues.
    Queues,
    /// Queues declared over AMQP or FireMQ.
    DeclaredQueues,
    /// Queues of the type `quorum`.
    QuorumQueues,
    /// All exchanges.
    Exchanges,
    /// The key is accepted and ignored.
    None,
}

const KEYS: [(Effect, &[&str]); 5] = [
    (
        Effect::Queues,
        &[
            "max-length",
            "max-length-per-key",
            "overflow",
            "fairness-key",
            "dedup-window",
            "throttles",
            "retry-backoff",
            "retry-initial-ms",
            "retry-max-ms",
        ],
    ),
    (
        Effect::DeclaredQueues,
        &[
            "message-ttl",
            "expires",
            "max-length-bytes",
            "dead-letter-exchange",
            "dead-letter-routing-key",
            "dead-letter-strategy",
            "delivery-limit",
            "consumer-timeout",
            "ordering-key",
        ],
    ),
    (Effect::QuorumQueues, &DelayedRetry::KEYS),
    (Effect::Exchanges, &["alternate-exchange"]),
    (
        Effect::None,
        &[
            "queue-mode",
            "queue-version",
            "max-in-memory-length",
            "max-in-memory-bytes",
            "ha-mode",
            "ha-params",
            "ha-sync-mode",
            "ha-sync-batch-size",
            "ha-promote-on-shutdown",
            "ha-promote-on-failure",
            "queue-master-locator",
            "queue-leader-locator",
            "initial-cluster-size",
            "target-group-size",
            "consumer-disconnected-timeout",
            "max-age",
            "stream-max-segment-size-bytes",
            "stream-filter-size-bytes",
            "federation-upstream",
            "federation-upstream-set",
            "federation-upstream-pattern",
        ],
    ),
];

/// The keys that an operator policy may have, besides those without effect.
const OPERATOR_KEYS: [&str; 10] = [
    "message-ttl",
    "expires",
    "max-length",
    "max-length-bytes",
    "max-length-per-key",
    "overflow",
    "delivery-limit",
    "delayed-retry-type",
    "delayed-retry-min",
    "delayed-retry-max",
];

/// A validated definition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "a field holds the policy key of that name")]
pub struct Definition {
    /// The field table.
    pub table: Bytes,
    /// The keys in the table, each with the objects that it affects.
    pub keys: Vec<(&'static str, Effect)>,
    pub message_ttl_ms: Option<u64>,
    pub expires_ms: Option<u64>,
    pub max_messages: Option<u64>,
    pub max_bytes: Option<u64>,
    pub max_key_messages: Option<u64>,
    pub overflow: Option<AmqpOverflow>,
    pub dead_letter_exchange: Option<String>,
    pub dead_letter_routing_key: Option<String>,
    pub dead_letters_at_least_once: Option<bool>,
    /// Negative = unlimited.
    pub delivery_limit: Option<i64>,
    pub consumer_timeout_ms: Option<u64>,
    pub alternate_exchange: Option<String>,
    pub fairness_key: Option<String>,
    pub ordering_key: Option<String>,
    pub dedup_window_ms: Option<u64>,
    pub throttles: Vec<ThrottleSpec>,
    pub backoff: Option<Backoff>,
    pub retry_initial_ms: Option<u64>,
    pub retry_max_ms: Option<u64>,
    pub delayed_retry: DelayedRetry,
}

impl Definition {
    /// Parses a new or stored definition, so it must accept all that any release has stored.
    ///
    /// # Errors
    /// If the definition is empty or malformed, or has an invalid key or value.
    pub fn parse(bytes: &Bytes, kind: PolicyKind) -> Result<Self, String> {
        let len = bytes.len();
        if len == 0 {
            return Err("the definition is empty; give it at least one key".to_owned());
        }
        if len > DEFINITION_BYTES_MAX {
            return Err(format!(
                "a definition may have at most {DEFINITION_BYTES_MAX} bytes, but this one has {len}"
            ));
        }
        let table = args::table(bytes).map_err(|error| error.text)?;
        let mut definition = Self {
            table: bytes.clone(),
            ..Self::default()
        };
        for entry in table.iter().map_while(Result::ok) {
            let (key, effect) = find_key(entry.key.as_bytes(), kind)?;
            if definition.has(key) {
                return Err(format!("the key '{key}' appears twice"));
            }
            definition.keys.push((key, effect));
            definition
                .set(key, &entry.value)
                .map_err(|problem| invalid(key, &entry.value, &problem))?;
        }
        if let (Some(initial), Some(max)) = (definition.retry_initial_ms, definition.retry_max_ms)
            && initial > max
        {
            return Err(format!(
                "'retry-max-ms' is {max}, but must be at least 'retry-initial-ms', {initial}"
            ));
        }
        Ok(definition)
    }

    /// The checks that a stored definition may fail.
    ///
    /// # Errors
    /// If a value is not allowed in a new policy.
    pub fn check_new(&self) -> Result<(), String> {
        let mut retry = DelayedRetry::default();
        for ((key, _), entry) in self.keys.iter().zip(self.entries()) {
            retry
                .set(key, &entry.value)
                .map_err(|problem| invalid(key, &entry.value, &problem))?;
        }
        retry.check("")
    }

    /// This policy under an operator policy. Of two limits the stricter applies, and of two other
    /// values the operator's.
    pub fn capped_by(&self, operator: &Self) -> Self {
        let (own, caps) = (self.entries(), operator.entries());
        let is_stricter = |it: &Entry<'_>, cap: &Entry<'_>| {
            let both = it.value.as_i64().zip(cap.value.as_i64());
            if it.key.as_bytes() == DelayedRetry::MIN.as_bytes() {
                return both.is_some_and(|(it, cap)| it > cap);
            }
            it.key.as_bytes() != b"queue-version"
                && both.is_some_and(|(it, cap)| lower_limit(it, cap) == it)
        };
        let mut merged = Self::default();
        let mut table = Vec::new();
        let winners = own.iter().filter(|it| {
            let cap = caps.iter().find(|cap| cap.key == it.key);
            cap.is_none_or(|cap| is_stricter(it, cap))
        });
        for entry in winners.chain(&caps) {
            if let Ok((key, effect)) = find_key(entry.key.as_bytes(), PolicyKind::Regular)
                && !merged.has(key)
                && merged.set(key, &entry.value).is_ok()
            {
                merged.keys.push((key, effect));
                table.extend_from_slice(entry.raw);
            }
        }
        merged.table = table.into();
        merged
    }

    /// Whether the definition sets this key.
    pub fn has(&self, key: &str) -> bool {
        self.keys.iter().any(|(it, _)| *it == key)
    }

    pub(crate) fn unused_keys(&self) -> Vec<&'static str> {
        self.keys_except(&[
            Effect::Queues,
            Effect::DeclaredQueues,
            Effect::QuorumQueues,
            Effect::Exchanges,
        ])
    }

    /// The keys that have none of these effects.
    pub fn keys_except(&self, effects: &[Effect]) -> Vec<&'static str> {
        let others = self.keys.iter().filter(|(_, it)| !effects.contains(it));
        others.map(|(key, _)| *key).collect()
    }

    fn entries(&self) -> Vec<Entry<'_>> {
        let table = Table::new(&self.table).unwrap_or_default();
        table.iter().map_while(Result::ok).collect()
    }

    fn set(&mut self, key: &str, value: &Value<'_>) -> Result<(), String> {
        use AmqpOverflow::{DropHead, Reject, RejectDeadLetter};
        match key {
            "message-ttl" => self.message_ttl_ms = Some(duration(value, 0)?),
            "expires" => self.expires_ms = Some(duration(value, 1)?),
            "max-length" => self.max_messages = Some(count(value)?),
            "max-length-bytes" => self.max_bytes = Some(count(value)?),
            "max-length-per-key" => {
                let max = count(value).ok().filter(|max| *max > 0);
                self.max_key_messages = Some(max.ok_or("use an integer of 1 or more")?);
            }
            "overflow" => {
                let choices = [
                    ("drop-head", DropHead),
                    ("reject-publish", Reject),
                    ("reject-publish-dlx", RejectDeadLetter),
                ];
                self.overflow = Some(choice(value, &choices)?);
            }
            "dead-letter-exchange" => self.dead_letter_exchange = Some(text(value, 0)?),
            "dead-letter-routing-key" => self.dead_letter_routing_key = Some(text(value, 0)?),
            "dead-letter-strategy" => {
                let choices = [("at-most-once", false), ("at-least-once", true)];
                self.dead_letters_at_least_once = Some(choice(value, &choices)?);
            }
            "delivery-limit" => {
                let limit = value.as_i64().ok_or("use an integer, or -1 for no limit")?;
                self.delivery_limit = Some(limit);
            }
            "consumer-timeout" => self.consumer_timeout_ms = Some(duration(value, 1)?),
            "alternate-exchange" => self.alternate_exchange = Some(text(value, 0)?),
            "fairness-key" => self.fairness_key = Some(text(value, 1)?),
            "ordering-key" => self.ordering_key = Some(text(value, 1)?),
            "dedup-window" => self.dedup_window_ms = Some(duration(value, 1)?),
            "throttles" => self.throttles = throttles(value)?,
            "retry-backoff" => {
                let choices = [
                    ("none", Backoff::None),
                    ("fixed", Backoff::Fixed),
                    ("exponential", Backoff::Exponential),
                ];
                self.backoff = Some(choice(value, &choices)?);
            }
            "retry-initial-ms" => self.retry_initial_ms = Some(duration(value, 1)?),
            "retry-max-ms" => self.retry_max_ms = Some(duration(value, 1)?),
            "queue-mode" => choice(value, &[("default", ()), ("lazy", ())])?,
            "queue-version" if !matches!(value.as_i64(), Some(1 | 2)) => {
                return Err("use 1 or 2".to_owned());
            }
            "max-in-memory-length" | "max-in-memory-bytes" => _ = count(value)?,
            // Earlier releases stored `delayed-retry-*` unchecked.
            _ => drop(self.delayed_retry.set(key, value)),
        }
        Ok(())
    }
}

/// The stricter of two limits, where a negative one is unlimited.
pub fn lower_limit(a: i64, b: i64) -> i64 {
    if a < 0 || b < 0 { a.max(b) } else { a.min(b) }
}

fn find_key(name: &[u8], kind: PolicyKind) -> Result<(&'static str, Effect), String> {
    let all = || {
        KEYS.into_iter()
            .flat_map(|(effect, keys)| keys.iter().map(move |key| (*key, effect)))
    };
    let Some((key, effect)) = all().find(|(key, _)| key.as_bytes() == name) else {
        let name = String::from_utf8_lossy(name);
        let bare = name.strip_prefix("x-");
        if let Some((key, _)) = all().find(|(key, _)| Some(*key) == bare) {
            return Err(format!("'{name}' is the name of an argument; use '{key}'"));
        }
        let known = all().filter(|(_, effect)| *effect != Effect::None);
        let known = known.map(|(key, _)| key).collect::<Vec<_>>().join(", ");
        return Err(format!("'{name}' is not a policy key; use one of {known}"));
    };
    if kind == PolicyKind::Operator && effect != Effect::None && !OPERATOR_KEYS.contains(&key) {
        return Err(format!(
            "'{key}' needs a policy; an operator policy can set {}",
            OPERATOR_KEYS.join(", ")
        ));
    }
    Ok((key, effect))
}

fn invalid(key: &str, value: &Value<'_>, problem: &str) -> String {
    format!("{} is not a valid '{key}': {problem}", quoted(value))
}

pub(crate) fn quoted(value: &Value<'_>) -> String {
    let shown = display_value(value);
    match value.as_long_string() {
        Some(_) => format!("{shown:?}"),
        None => shown,
    }
}

fn count(value: &Value<'_>) -> Result<u64, String> {
    let number = value.as_i64().and_then(|it| u64::try_from(it).ok());
    number.ok_or_else(|| "use an integer of 0 or more".to_owned())
}

pub(crate) fn duration(value: &Value<'_>, min: u64) -> Result<u64, String> {
    let ms = count(value).ok();
    ms.filter(|ms| (min..=DURATION_MS_MAX).contains(ms))
        .ok_or_else(|| format!("use an integer of {min} to {DURATION_MS_MAX} milliseconds"))
}

fn text(value: &Value<'_>, bytes_min: usize) -> Result<String, String> {
    let bytes = value.as_long_string();
    let bytes = bytes.filter(|it| (bytes_min..=255).contains(&it.len()));
    let text = bytes.and_then(|it| core::str::from_utf8(it).ok());
    text.map(str::to_owned)
        .ok_or_else(|| format!("use a string of {bytes_min} to 255 bytes"))
}

pub(crate) fn choice<T: Copy>(value: &Value<'_>, choices: &[(&str, T)]) -> Result<T, String> {
    let given = value.as_long_string();
    let found = choices.iter().find(|it| Some(it.0.as_bytes()) == given);
    found.map(|(_, it)| *it).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(|(name, _)| *name).collect();
        format!("use one of {}", names.join(", "))
    })
}

fn throttles(value: &Value<'_>) -> Result<Vec<ThrottleSpec>, String> {
    check_throttle_fields(value)?;
    let specs = parse_throttles(*value).map_err(|error| error.to_string())?;
    // The default limits, so that a stored policy stays valid when the configuration changes.
    match check_declarations(&specs, &Limits::default()) {
        Err(SubscribeError::InvalidThrottle { name, problem }) => {
            Err(format!("throttle '{name}': {problem}"))
        }
        _ => Ok(specs),
    }
}
