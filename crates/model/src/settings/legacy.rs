//! Converts from and to [`QueueConfig`], the settings in the records of format versions 1 to 4.

use super::{
    DeadLetterTarget, DefaultValue, Format, QueueDefinition, QueueSettings, QueueType, Setting,
};
use crate::policy::arguments::{Args, queue_text};
use crate::{AmqpPolicy, Backoff, Defaults, MaxLength, QueueConfig, RetryPolicy, TopologyError};

const IMMEDIATE_RETRY: RetryPolicy = RetryPolicy {
    max_attempts: u32::MAX,
    backoff: Backoff::None,
    initial_ms: 0,
    max_ms: 0,
};

impl QueueDefinition {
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

    pub(super) fn with_config(mut self, config: &QueueConfig) -> Self {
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
            format: Format::V4,
            reads_fila_config: config.on_enqueue.is_some() || config.on_failure.is_some(),
            ordering: config.ordering.clone(),
            script_version: config.script_version,
            ..self
        }
    }
}
