//! Reads the settings in Fila's requests.

use super::{Changes, QueueDefinition, Setting, SettingValue};
use crate::{
    DeliveryDurability, MaxLength, MissingOrderingKey, Ordering, Overflow, QueueChanges,
    QueueConfig, ScriptFailure,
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
        }
        queue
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
