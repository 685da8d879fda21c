//! Converts from and to [`QueueConfig`], the form of settings in Fila's requests and in the records
//! of format versions 1 to 4.

use super::{
    Changes, DeadLetterTarget, DefaultValue, QueueDefinition, QueueSettings, QueueType, Setting,
    SettingValue,
};
use crate::policy::arguments::{Args, queue_text};
use crate::{
    AmqpPolicy, Backoff, Defaults, DeliveryDurability, MaxLength, MissingOrderingKey, Ordering,
    Overflow, QueueChanges, QueueConfig, RetryPolicy, ScriptFailure, TopologyError,
};

const IMMEDIATE_RETRY: RetryPolicy = RetryPolicy {
    max_attempts: u32::MAX,
    backoff: Backoff::None,
    initial_ms: 0,
    max_ms: 0,
};

impl QueueDefinition {
    /// The definition of a queue without a declaration.
    pub fn of_fila(config: &QueueConfig) -> Self {
        let mut queue = Self {
            durable: true,
            is_paired: true,
            ..Self::default()
        }
        .with_config(config);
        let mut set = |setting, value| queue.values.set(setting, value);
        let word = |condition: bool, word: &str| condition.then(|| word.into());
        set(
            Setting::Durability,
            word(config.durability == DeliveryDurability::Fast, "fast"),
        );
        set(
            Setting::ScriptFailure,
            word(config.script_failure == ScriptFailure::Park, "park"),
        );
        set(
            Setting::ParkDeadLetterAfter,
            positive(config.park_dead_letter_after.into()),
        );
        set(
            Setting::OnEnqueue,
            config.on_enqueue.clone().map(SettingValue::Text),
        );
        set(
            Setting::OnFailure,
            config.on_failure.clone().map(SettingValue::Text),
        );
        set(
            Setting::DedupKey,
            config.dedup_key.as_deref().map(SettingValue::of_key),
        );
        set(
            Setting::Ordering,
            word(config.ordering == Ordering::Queue, "queue"),
        );
        if let Ordering::Key { key, missing } = &config.ordering {
            let is_optional = *missing == MissingOrderingKey::Unordered;
            set(Setting::OrderingKey, Some(SettingValue::of_key(key)));
            set(Setting::MissingOrderingKey, word(is_optional, "unordered"));
        }
        if let Some(MaxLength { messages, overflow }) = config.max_length {
            let overflow = match overflow {
                Overflow::DropHead => "drop-head",
                Overflow::Reject => "reject-publish",
            };
            set(Setting::MaxLength, Some(messages.into()));
            set(Setting::Overflow, Some(overflow.into()));
            set(Setting::DeadLetterOn, Some("failure".into()));
        }
        queue
    }

    /// The definition of a stored queue. Of its declaration, only the flags and arguments count,
    /// and arguments that release 0.1.1 ignored stay without effect.
    ///
    /// # Errors
    /// An argument is invalid.
    pub fn of_stored(config: &QueueConfig) -> Result<Self, TopologyError> {
        let Some(declared) = &config.amqp else {
            return Ok(Self::of_fila(config));
        };
        let text = queue_text("", "");
        let args = Args::read(&declared.args, &text)?;
        let queue = Self {
            queue_type: args.queue_type()?,
            durable: declared.durable,
            exclusive: declared.exclusive,
            auto_delete: declared.auto_delete,
            args: declared.args.clone(),
            values: args.stored_values()?,
            ..Self::default()
        };
        Ok(queue.with_config(config))
    }

    /// Those of the settings `it` that a [`QueueConfig`] can hold.
    pub fn to_config(&self, it: &QueueSettings) -> QueueConfig {
        let limit = it.max_messages.zip(it.overflow());
        QueueConfig {
            lease_ms: it.lease_ms,
            ordering: it.ordering.clone(),
            dedup_key: it.dedup_key.clone(),
            dedup_window_ms: it.dedup_window_ms,
            script_failure: it.script_failure,
            park_dead_letter_after: it.park_dead_letter_after,
            retry: RetryPolicy {
                max_attempts: it.max_attempts.unwrap_or(u32::MAX),
                ..it.retry.unwrap_or(IMMEDIATE_RETRY)
            },
            durability: it.durability,
            reclaim_grace_ms: it.reclaim_grace_ms,
            max_length: limit.map(|(messages, overflow)| MaxLength { messages, overflow }),
            on_enqueue: it.on_enqueue.clone(),
            on_failure: it.on_failure.clone(),
            script_version: it.script_version,
            amqp: (self.queue_type != QueueType::Fila).then(|| Box::new(self.declaration(it))),
        }
    }

    fn declaration(&self, it: &QueueSettings) -> AmqpPolicy {
        let (exchange, key) = match &it.dead_letter_target {
            DeadLetterTarget::Exchange { name, routing_key } => {
                (Some(&**name), routing_key.as_deref())
            }
            DeadLetterTarget::None | DeadLetterTarget::Paired => (None, None),
        };
        AmqpPolicy {
            durable: self.durable,
            exclusive: self.exclusive,
            auto_delete: self.auto_delete,
            args: self.args.clone(),
            kind: self.queue_type.kind(),
            message_ttl_ms: it.message_ttl_ms,
            expires_ms: it.expires_ms,
            max_messages: it.max_messages,
            max_bytes: it.max_bytes,
            max_key_messages: it.max_key_messages,
            overflow: it.overflow,
            dead_letter_exchange: exchange.map(str::to_owned),
            dead_letter_routing_key: key.map(str::to_owned),
            dead_letters_at_least_once: it.dead_letters_at_least_once,
            max_priority: it
                .max_priority
                .filter(|it| *it > 0 || self.values.has(Setting::MaxPriority)),
            single_active_consumer: it.single_active_consumer,
            delivery_limit: it.delivery_limit,
            consumer_timeout_ms: it.consumer_timeout_ms,
            fairness_key: it.fairness_key.as_deref().map(str::to_owned),
        }
    }

    fn with_config(mut self, config: &QueueConfig) -> Self {
        let stored = Defaults {
            lease_ms: config.lease_ms,
            dedup_window_ms: config.dedup_window_ms,
            retry: config.retry,
            reclaim_grace_ms: config.reclaim_grace_ms,
        };
        for &setting in Setting::ALL {
            if let DefaultValue::Broker(_) = setting.default_in(self.queue_type) {
                self.values.set(setting, stored.value(setting));
            }
        }
        Self {
            is_legacy: true,
            reads_fila_config: config.on_enqueue.is_some() || config.on_failure.is_some(),
            ordering: config.ordering.clone(),
            script_version: config.script_version,
            ..self
        }
    }
}

impl From<&QueueChanges> for Changes {
    fn from(it: &QueueChanges) -> Self {
        let script = |it: &Option<String>| it.as_deref().map(Into::into);
        let count = |it: u32| positive(it.into());
        let durability = |it| match it {
            DeliveryDurability::Committed => Some("committed".into()),
            DeliveryDurability::Fast => Some("fast".into()),
        };
        let all = [
            (Setting::OnEnqueue, it.on_enqueue.as_ref().map(script)),
            (Setting::OnFailure, it.on_failure.as_ref().map(script)),
            (Setting::VisibilityTimeout, it.lease_ms.map(positive)),
            (Setting::DedupWindow, it.dedup_window_ms.map(positive)),
            (Setting::MaxAttempts, it.max_attempts.map(count)),
            (
                Setting::RetryBackoff,
                it.backoff.map(|it| Some(it?.name().into())),
            ),
            (Setting::RetryInitial, it.backoff_initial_ms.map(positive)),
            (Setting::RetryMax, it.backoff_max_ms.map(positive)),
            (Setting::Durability, it.durability.map(durability)),
            (Setting::ReclaimGrace, it.reclaim_grace_ms.map(positive)),
            (
                Setting::ParkDeadLetterAfter,
                it.park_dead_letter_after.map(count),
            ),
        ];
        Self(
            all.into_iter()
                .filter_map(|(setting, value)| Some((setting, value?)))
                .collect(),
        )
    }
}

/// In Fila's requests, zero stands for the default.
fn positive(number: u64) -> Option<SettingValue> {
    (number > 0).then(|| number.into())
}
