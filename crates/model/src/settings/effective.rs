//! The effective settings of a queue, as the engine reads them.

use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::{Resolver, Setting, SettingValue, Source};
use crate::manage::outcomes::Expectations;
use crate::{
    AmqpOverflow, DelayedRetry, DeliveryDurability, KeyKind, KeyPart, Ordering, Overflow,
    RetryPolicy, ScriptFailure, ThrottleSpec, ThrottleUnit,
};

/// The events that the leader remembers of a queue's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryMode {
    /// None.
    Off,
    /// Failures, and what follows them.
    Failures,
    /// Also publishes, deliveries and acknowledgements.
    All,
}

/// Where a queue's dead letters go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeadLetterTarget {
    /// They are dropped.
    None,
    /// They move to the queue's automatic dead-letter queue.
    Paired,
    /// They are published to an exchange. The default exchange reaches a queue by its name.
    Exchange {
        /// The exchange's name.
        name: Arc<str>,
        /// `None` = the message's own routing keys.
        routing_key: Option<Arc<str>>,
    },
}

/// When failures make a fairness key cool down, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CooldownRule {
    /// `cooldown-after`
    pub failures: u32,
    /// At most `max_ms`.
    pub initial_ms: u64,
    /// `cooldown-max`
    pub max_ms: u64,
    /// How often in a row one message may be the trial. It exceeds the limits on attempts.
    pub trials_max: u32,
}

/// How a queue whose throttles or fairness count costs gets and uses them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostRule {
    /// `cost-header`. Without it, every cost is 1.
    pub header: Option<Arc<str>>,
    /// `fairness` is `cost`.
    pub shares_cost: bool,
}

/// How long a new message of an ordering group waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DebounceRule {
    /// `debounce`
    pub wait_ms: u64,
    /// At least `wait_ms`.
    pub max_ms: u64,
}

/// The effective settings. They say nothing about the queue's type or creator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "a field holds the `Setting` of that name")]
pub struct QueueSettings {
    pub expires_ms: Option<u64>,
    pub message_ttl_ms: Option<u64>,
    pub ttl_header: Option<Arc<str>>,
    pub max_messages: Option<u64>,
    pub max_bytes: Option<u64>,
    pub max_key_messages: Option<u64>,
    pub overflow: AmqpOverflow,
    /// `overflow` is `drop-largest`, which is `DropHead` with another choice of the message.
    pub drops_largest: bool,
    pub always_checks_overflow: bool,
    /// `None` = the two levels of RabbitMQ's quorum queues.
    pub max_priority: Option<u8>,
    pub default_priority: u8,
    pub priority_header: Option<Arc<str>>,
    /// `priority-scope` is `key`.
    pub prioritizes_by_key: bool,
    pub due_header: Option<Arc<str>>,
    pub single_active_consumer: bool,
    /// `None` = the defaults.
    pub expectations: Option<Box<Expectations>>,
    pub lease_ms: u64,
    pub consumer_timeout_ms: Option<u64>,
    pub default_consumer_timeout: bool,
    pub delivery_count_header: bool,
    pub max_in_flight: Option<u32>,
    pub max_key_in_flight: Option<u32>,
    /// The operator policy's value, which also caps the limits of single keys.
    pub key_in_flight_cap: Option<u32>,
    pub shares_time: bool,
    /// `None` if nothing counts costs.
    pub costs: Option<Arc<CostRule>>,
    pub history: HistoryMode,
    pub type_header: Option<Arc<str>>,
    pub throttles: Option<Arc<Vec<ThrottleSpec>>>,
    pub durability: DeliveryDurability,
    pub reclaim_grace_ms: u64,
    pub persists_all: bool,
    /// `None` = requeues by AMQP and FireMQ consumers are no failures.
    pub max_attempts: Option<u32>,
    /// A consumer with its own limit may exceed `max_attempts`.
    pub has_default_attempts: bool,
    pub delivery_limit: Option<u32>,
    /// `delivery-limit-counts` is `failures`.
    pub counts_only_failures: bool,
    /// The retry delays.
    pub retry: Option<RetryPolicy>,
    pub retry_jitter_percent: u8,
    pub requeue_backoff: bool,
    pub delayed_retry: DelayedRetry,
    pub cooldown: Option<Box<CooldownRule>>,
    pub dead_letter_target: DeadLetterTarget,
    pub dead_letters_at_least_once: bool,
    pub dead_letters_all: bool,
    pub fairness_key: Option<Arc<str>>,
    /// The ordering of the stored messages, which may lag behind the settings.
    pub ordering: Ordering,
    pub debounce: Option<Box<DebounceRule>>,
    pub dedup_key: Option<Vec<KeyPart>>,
    pub dedup_window_ms: u64,
    pub dedup_dead_letters: bool,
    pub batch_header: Option<Arc<str>>,
    pub batch_retention_ms: u64,
    pub result_retention_ms: u64,
    pub max_results: u64,
    pub max_results_bytes: u64,
    pub on_enqueue: Option<Arc<str>>,
    pub on_failure: Option<Arc<str>>,
    /// Identifies `on_enqueue`.
    pub script_version: u64,
    pub script_failure: ScriptFailure,
    pub park_dead_letter_after: u32,
}

impl QueueSettings {
    /// Resolves every setting.
    #[expect(clippy::too_many_lines, reason = "each setting has a line")]
    pub fn new(from: &Resolver<'_>) -> Self {
        use Setting as S;
        let number = |it| number(from, it);
        let count = |it| number(it).map(|it| u32::try_from(it).unwrap_or(u32::MAX));
        let byte = |it| u8::try_from(number(it)?).ok();
        let flag = |it| from.get(it) == Some(SettingValue::Flag(true));
        let attempts = count(S::MaxAttempts).unwrap_or(u32::MAX);
        Self {
            expires_ms: number(S::Expires),
            message_ttl_ms: number(S::MessageTtl),
            ttl_header: header(from, S::TtlHeader),
            max_messages: number(S::MaxLength),
            max_bytes: number(S::MaxLengthBytes),
            max_key_messages: number(S::MaxLengthPerKey),
            overflow: overflow(from),
            drops_largest: from.is(S::Overflow, "drop-largest"),
            always_checks_overflow: from.is(S::OverflowCheck, "always"),
            max_priority: byte(S::MaxPriority),
            default_priority: byte(S::DefaultPriority).unwrap_or(0),
            priority_header: header(from, S::PriorityHeader),
            prioritizes_by_key: from.is(S::PriorityScope, "key"),
            due_header: header(from, S::DueHeader),
            single_active_consumer: flag(S::SingleActiveConsumer),
            expectations: expectations(from).map(Box::new),
            lease_ms: number(S::VisibilityTimeout).unwrap_or(0),
            consumer_timeout_ms: number(S::ConsumerTimeout),
            default_consumer_timeout: flag(S::DefaultConsumerTimeout),
            delivery_count_header: flag(S::DeliveryCountHeader),
            max_in_flight: count(S::MaxInFlight),
            max_key_in_flight: count(S::MaxInFlightPerKey),
            key_in_flight_cap: from.policy.and_then(|it| it.key_in_flight_cap),
            shares_time: from.is(S::Fairness, "time"),
            costs: costs(from).map(Arc::new),
            history: history_mode(from),
            type_header: header(from, S::TypeHeader),
            throttles: throttles(from),
            durability: match from.is(S::Durability, "fast") {
                true => DeliveryDurability::Fast,
                false => DeliveryDurability::Committed,
            },
            reclaim_grace_ms: number(S::ReclaimGrace).unwrap_or(0),
            persists_all: flag(S::PersistAll),
            max_attempts: from.get(S::MaxAttempts).map(|_| attempts),
            has_default_attempts: from.queue.has_default_attempts(from.source(S::MaxAttempts)),
            delivery_limit: count(S::DeliveryLimit),
            counts_only_failures: from.is(S::DeliveryLimitCounts, "failures"),
            retry: from.retry(),
            retry_jitter_percent: byte(S::RetryJitter).unwrap_or(0),
            requeue_backoff: flag(S::RequeueBackoff),
            delayed_retry: delayed_retry(from),
            cooldown: cooldown(from).map(Box::new),
            dead_letter_target: dead_letter_target(from),
            dead_letters_at_least_once: from.is(S::DeadLetterStrategy, "at-least-once"),
            dead_letters_all: from.is(S::DeadLetterOn, "all"),
            fairness_key: header(from, S::FairnessKey),
            ordering: from.queue.ordering.clone(),
            debounce: debounce(from).map(Box::new),
            dedup_key: from.get(S::DedupKey).and_then(|it| it.to_key()),
            dedup_window_ms: number(S::DedupWindow).unwrap_or(0),
            dedup_dead_letters: flag(S::DedupDeadLetters),
            batch_header: header(from, S::BatchHeader),
            batch_retention_ms: number(S::BatchRetention).unwrap_or(0),
            result_retention_ms: number(S::ResultRetention).unwrap_or(0),
            max_results: number(S::MaxResults).unwrap_or(u64::MAX),
            max_results_bytes: number(S::MaxResultsBytes).unwrap_or(u64::MAX),
            on_enqueue: text(from, S::OnEnqueue),
            on_failure: text(from, S::OnFailure),
            script_version: script_version(from),
            script_failure: match from.is(S::ScriptFailure, "park") {
                true => ScriptFailure::Park,
                false => ScriptFailure::Reject,
            },
            park_dead_letter_after: count(S::ParkDeadLetterAfter).unwrap_or(0),
        }
    }

    /// What a full queue does; `None` if it has no length limit.
    #[inline]
    pub const fn overflow(&self) -> Option<Overflow> {
        match self.overflow {
            _ if self.max_messages.is_none() && self.max_bytes.is_none() => None,
            AmqpOverflow::DropHead => Some(Overflow::DropHead),
            AmqpOverflow::Reject | AmqpOverflow::RejectDeadLetter => Some(Overflow::Reject),
        }
    }

    /// Whether dead letters move to the automatic dead-letter queue.
    pub const fn moves_dead_letters(&self) -> bool {
        matches!(self.dead_letter_target, DeadLetterTarget::Paired)
    }

    /// Whether the queue has a dead-letter queue or exchange.
    pub const fn has_dead_letter_target(&self) -> bool {
        !matches!(self.dead_letter_target, DeadLetterTarget::None)
    }

    /// Whether a message that debounce replaces frees its deduplication key. Its content never
    /// ran, so that may come again. A repeated idempotency key is a late resend, which must not
    /// replace a newer message.
    pub fn frees_replaced_keys(&self) -> bool {
        let parts = self.dedup_key.as_ref().filter(|_| self.debounce.is_some());
        parts.is_some_and(|it| !it.iter().any(KeyPart::is_idempotency_key))
    }

    /// Whether the deduplication key depends on the result of `on_enqueue`.
    pub fn dedup_needs_script(&self) -> bool {
        let mut parts = self.dedup_key.iter().flatten();
        self.on_enqueue.is_some()
            && parts.any(|it| matches!(it.kind, KeyKind::FairnessKey | KeyKind::Attribute))
    }
}

fn number(from: &Resolver<'_>, setting: Setting) -> Option<u64> {
    from.get(setting)?.as_integer()?.try_into().ok()
}

fn overflow(from: &Resolver<'_>) -> AmqpOverflow {
    match text(from, Setting::Overflow).as_deref() {
        Some("reject-publish") => AmqpOverflow::Reject,
        Some("reject-publish-dlx") => AmqpOverflow::RejectDeadLetter,
        _ => AmqpOverflow::DropHead,
    }
}

fn expectations(from: &Resolver<'_>) -> Option<Expectations> {
    let flag = |it| from.get(it).map(|it| it == SettingValue::Flag(true));
    let expectations = Expectations {
        max_wait_ms: number(from, Setting::MaxWait),
        expects_drops: flag(Setting::ExpectDrops) == Some(true),
        needs_consumer: flag(Setting::NeedsConsumer),
    };
    (expectations != Expectations::default()).then_some(expectations)
}

fn cooldown(from: &Resolver<'_>) -> Option<CooldownRule> {
    const TRIALS_MIN: u32 = 10;
    let failures = number(from, Setting::CooldownAfter)?;
    let max_ms = number(from, Setting::CooldownMax)?;
    Some(CooldownRule {
        failures: failures.try_into().ok()?,
        initial_ms: number(from, Setting::CooldownInitial)?.min(max_ms),
        max_ms,
        trials_max: TRIALS_MIN.max(from.highest_attempt_limit()? + 1),
    })
}

fn costs(from: &Resolver<'_>) -> Option<CostRule> {
    let shares_cost = from.is(Setting::Fairness, "cost");
    let counts_cost = |it: &ThrottleSpec| it.counts == ThrottleUnit::Cost;
    let is_used = shares_cost || throttles(from).is_some_and(|it| it.iter().any(counts_cost));
    is_used.then(|| CostRule {
        header: header(from, Setting::CostHeader),
        shares_cost,
    })
}

fn debounce(from: &Resolver<'_>) -> Option<DebounceRule> {
    let wait_ms = number(from, Setting::Debounce).filter(|_| !from.is_debounce_pending())?;
    let max_ms = number(from, Setting::DebounceMax)?.max(wait_ms);
    Some(DebounceRule { wait_ms, max_ms })
}

fn text(from: &Resolver<'_>, setting: Setting) -> Option<Arc<str>> {
    if let SettingValue::Text(text) = from.get(setting)? {
        Some(text)
    } else {
        None
    }
}

fn header(from: &Resolver<'_>, setting: Setting) -> Option<Arc<str>> {
    Some(from.get(setting)?.to_key()?.pop()?.name.into())
}

fn dead_letter_target(from: &Resolver<'_>) -> DeadLetterTarget {
    let (name, routing_key) = match (
        from.get(Setting::DeadLetterQueue),
        text(from, Setting::DeadLetterExchange),
    ) {
        (Some(SettingValue::Flag(true)), _) => return DeadLetterTarget::Paired,
        (Some(SettingValue::Text(queue)), _) => ("".into(), Some(queue)),
        (_, Some(exchange)) => (exchange, text(from, Setting::DeadLetterRoutingKey)),
        (_, None) => return DeadLetterTarget::None,
    };
    DeadLetterTarget::Exchange { name, routing_key }
}

/// The policy's throttles and the queue's. Those that differ in their key or unit both apply.
fn throttles(from: &Resolver<'_>) -> Option<Arc<Vec<ThrottleSpec>>> {
    let mut all = from
        .policy
        .map(|it| it.throttles.clone())
        .unwrap_or_default();
    let own = from.queue.values.get(Setting::Throttles);
    for own in own.into_iter().flat_map(SettingValue::to_throttles) {
        let is_same = |it: &ThrottleSpec| it.name == own.name && it.signature() == own.signature();
        match all.iter_mut().find(|it| is_same(it)) {
            Some(namesake) => namesake.limits.extend(own.limits),
            None => all.push(own),
        }
    }
    (!all.is_empty()).then(|| Arc::new(all))
}

/// No record counts the changes of a policy's script, so its hash stands in for the count.
fn script_version(from: &Resolver<'_>) -> u64 {
    let script = text(from, Setting::OnEnqueue);
    let script = script.filter(|_| from.source(Setting::OnEnqueue) == Source::Policy);
    let hash = script.and_then(|it| Sha256::digest(&*it).first_chunk().copied());
    hash.map_or(from.queue.script_version, |it| {
        u64::from_be_bytes(it) | 1 << 63
    })
}

fn delayed_retry(from: &Resolver<'_>) -> DelayedRetry {
    DelayedRetry::new(
        text(from, Setting::DelayedRetryType).as_deref(),
        number(from, Setting::DelayedRetryMin),
        number(from, Setting::DelayedRetryMax),
    )
}

fn history_mode(from: &Resolver<'_>) -> HistoryMode {
    if from.is(Setting::History, "off") {
        HistoryMode::Off
    } else if from.is(Setting::History, "all") {
        HistoryMode::All
    } else {
        HistoryMode::Failures
    }
}
