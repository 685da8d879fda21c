//! Combines a queue's own settings with the definition of its policies.

use std::sync::Arc;

use tanda_model::parameter::definition::{Definition, Effect, lower_limit};
use tanda_wire::amqp::{Table, Value};

use super::set::Matched;
use crate::{
    AmqpOverflow, AmqpPolicy, Backoff, Defaults, KeyKind, KeyPart, MaxLength, MissingOrderingKey,
    Ordering, Overflow, QueueConfig, QueueKind, RetryPolicy,
};

/// Keys that the argument of the same name overrides. `overflow` depends on the queue type.
const ARGUMENT_WINS: [&str; 6] = [
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "dead-letter-strategy",
    "fairness-key",
    "ordering-key",
    "dedup-window",
];

/// A queue's effective configuration under its policies.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Overlay {
    pub(crate) matched: Arc<Matched>,
    pub(crate) config: QueueConfig,
    pub(crate) without_effect: Vec<&'static str>,
}

impl Overlay {
    pub(crate) fn new(own: &QueueConfig, matched: Arc<Matched>, defaults: &Defaults) -> Self {
        let definition = &matched.definition;
        let mut config = own.clone();
        let without_effect = match &mut config.amqp {
            Some(declared) => {
                let unused = overlay_declared(declared, definition);
                config.max_length = max_length(declared.max_messages, declared.overflow);
                unused
            }
            None => overlay_created(&mut config, definition),
        };
        if !without_effect.contains(&"dedup-window") {
            config.dedup_window_ms = definition.dedup_window_ms.unwrap_or(own.dedup_window_ms);
        }
        if sets_retry(definition) {
            let declared = RetryPolicy {
                backoff: Backoff::Exponential,
                ..defaults.retry
            };
            let base = if own.amqp.is_some() {
                declared
            } else {
                own.retry
            };
            config.retry = retry(own.retry.max_attempts, base, definition);
        }
        Self {
            matched,
            config,
            without_effect,
        }
    }
}

/// The ordering that a policy, or the lack of one, asks for; `None` if the queue sets its own.
pub(crate) fn wanted_ordering(own: &QueueConfig, matched: Option<&Matched>) -> Option<Ordering> {
    if argument(own.amqp.as_ref()?, "ordering-key").is_some() {
        return None;
    }
    let name = matched.and_then(|it| it.definition.ordering_key.clone());
    Some(name.map_or(Ordering::None, |name| Ordering::Key {
        key: vec![KeyPart {
            kind: KeyKind::Header,
            name,
        }],
        missing: MissingOrderingKey::Unordered,
    }))
}

/// Applies RabbitMQ's precedence of arguments and keys. Returns the keys without effect.
fn overlay_declared(queue: &mut AmqpPolicy, policy: &Definition) -> Vec<&'static str> {
    let mut unused = policy.keys_except(&[Effect::Queues, Effect::DeclaredQueues]);
    if queue.kind == QueueKind::Quorum {
        queue.delayed_retry = queue.delayed_retry.under(policy.delayed_retry);
        unused.retain(|key| !policy.keys.contains(&(key, Effect::QuorumQueues)));
    }
    let overflow = (queue.kind == QueueKind::Classic).then_some("overflow");
    let overridden = ARGUMENT_WINS.into_iter().chain(overflow);
    unused.extend(overridden.filter(|key| policy.has(key) && argument(queue, key).is_some()));
    for (own, limit) in [
        (&mut queue.message_ttl_ms, policy.message_ttl_ms),
        (&mut queue.expires_ms, policy.expires_ms),
        (&mut queue.max_messages, policy.max_messages),
        (&mut queue.max_bytes, policy.max_bytes),
        (&mut queue.max_key_messages, policy.max_key_messages),
        (&mut queue.consumer_timeout_ms, policy.consumer_timeout_ms),
    ] {
        *own = lower(*own, limit);
    }
    for (own, value) in [
        (
            &mut queue.dead_letter_exchange,
            &policy.dead_letter_exchange,
        ),
        (
            &mut queue.dead_letter_routing_key,
            &policy.dead_letter_routing_key,
        ),
        (&mut queue.fairness_key, &policy.fairness_key),
    ] {
        *own = own.take().or_else(|| value.clone());
    }
    if let Some(overflow) = policy.overflow.filter(|_| !unused.contains(&"overflow")) {
        queue.overflow = overflow;
    }
    if let Some(at_least_once) = policy.dead_letters_at_least_once
        && !unused.contains(&"dead-letter-strategy")
    {
        queue.dead_letters_at_least_once = at_least_once;
    }
    if let Some(limit) = policy.delivery_limit {
        // The argument, since a policy replaces the default limit of a quorum queue.
        let own = argument(queue, "delivery-limit").and_then(|it| it.as_i64());
        let limit = own.map_or(limit, |own| lower_limit(own, limit));
        queue.delivery_limit = (limit >= 0).then(|| u32::try_from(limit).unwrap_or(u32::MAX));
    }
    if queue.dead_letter_exchange.is_none() {
        queue.dead_letter_routing_key = None;
        for key in ["dead-letter-routing-key", "dead-letter-strategy"] {
            unused.extend((policy.has(key) && !unused.contains(&key)).then_some(key));
        }
    }
    unused
}

/// Applies the length limit to a queue created through Fila. Returns the keys without effect.
fn overlay_created(config: &mut QueueConfig, policy: &Definition) -> Vec<&'static str> {
    let mut unused = policy.keys_except(&[Effect::Queues]);
    if let Some(own) = &mut config.max_length {
        own.messages = own.messages.min(policy.max_messages.unwrap_or(u64::MAX));
        unused.extend(policy.overflow.map(|_| "overflow"));
    } else {
        config.max_length = max_length(policy.max_messages, policy.overflow.unwrap_or_default());
    }
    unused
}

fn max_length(messages: Option<u64>, overflow: AmqpOverflow) -> Option<MaxLength> {
    let overflow = match overflow {
        AmqpOverflow::DropHead => Overflow::DropHead,
        AmqpOverflow::Reject | AmqpOverflow::RejectDeadLetter => Overflow::Reject,
    };
    messages.map(|messages| MaxLength { messages, overflow })
}

pub(crate) const fn sets_retry(policy: &Definition) -> bool {
    policy.backoff.is_some() || policy.retry_initial_ms.is_some() || policy.retry_max_ms.is_some()
}

/// A delay that the policy leaves open never contradicts one that it sets.
fn retry(max_attempts: u32, base: RetryPolicy, policy: &Definition) -> RetryPolicy {
    let cap_ms = policy.retry_max_ms.unwrap_or(u64::MAX);
    let initial_ms = policy
        .retry_initial_ms
        .unwrap_or(base.initial_ms)
        .min(cap_ms);
    let implied = match base.backoff {
        Backoff::None | Backoff::Exponential => Backoff::Exponential,
        Backoff::Fixed => Backoff::Fixed,
    };
    RetryPolicy {
        max_attempts,
        backoff: policy.backoff.unwrap_or(implied),
        initial_ms,
        max_ms: policy.retry_max_ms.unwrap_or(base.max_ms).max(initial_ms),
    }
}

fn lower(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    a.into_iter().chain(b).min()
}

/// The declared argument that corresponds to a policy key.
fn argument<'a>(queue: &'a AmqpPolicy, key: &str) -> Option<Value<'a>> {
    let mut entries = Table::new(&queue.args).ok()?.iter().map_while(Result::ok);
    let found = entries.find(|it| it.key.as_bytes().strip_prefix(b"x-") == Some(key.as_bytes()));
    found.map(|it| it.value)
}
