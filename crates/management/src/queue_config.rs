//! A queue's configuration as JSON.

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use tanda_api::queue;
use tanda_model::{
    Backoff, DeliveryDurability, KeyKind, KeyPart, MissingOrderingKey, Ordering, Overflow,
    QueueConfig, ScriptFailure,
};

pub(crate) fn config(config: &QueueConfig) -> queue::Config {
    let durability = match config.durability {
        DeliveryDurability::Committed => queue::DeliveryDurability::Committed,
        DeliveryDurability::Fast => queue::DeliveryDurability::Fast,
    };
    let script_failure = match config.script_failure {
        ScriptFailure::Reject => queue::ScriptFailure::Reject,
        ScriptFailure::Park => queue::ScriptFailure::Park,
    };
    let max_length = config.max_length.map(|max| {
        let overflow = match max.overflow {
            Overflow::DropHead => queue::Overflow::DropHead,
            Overflow::Reject => queue::Overflow::Reject,
        };
        queue::MaxLength {
            messages: max.messages,
            overflow,
        }
    });
    queue::Config {
        visibility_timeout_ms: config.lease_ms,
        ordering: ordering(&config.ordering),
        dedup_key: config.dedup_key.as_deref().map(key),
        dedup_window_ms: config.dedup_window_ms,
        on_enqueue: config.on_enqueue.as_deref().map(script),
        on_failure: config.on_failure.as_deref().map(script),
        script_failure,
        park_dead_letter_after: config.park_dead_letter_after,
        retry: queue::Retry {
            max_attempts: config.retry.max_attempts,
            backoff: backoff(config.retry.backoff),
            initial_ms: config.retry.initial_ms,
            max_ms: config.retry.max_ms,
        },
        delivery_durability: durability,
        reclaim_grace_ms: config.reclaim_grace_ms,
        max_length,
    }
}

/// A script with its size and hash. `sha256` matches `sha256sum` of its file.
fn script(text: &str) -> queue::Script {
    let sha256 = HEXLOWER.encode(&Sha256::digest(text));
    queue::Script {
        bytes: text.len() as u64,
        sha256,
        text: text.to_owned(),
    }
}

const fn backoff(backoff: Backoff) -> queue::Backoff {
    match backoff {
        Backoff::None => queue::Backoff::None,
        Backoff::Fixed => queue::Backoff::Fixed,
        Backoff::Exponential => queue::Backoff::Exponential,
    }
}

fn ordering(ordering: &Ordering) -> queue::Ordering {
    let (by, key, missing) = match ordering {
        Ordering::None => (queue::OrderBy::None, None, None),
        Ordering::Queue => (queue::OrderBy::Queue, None, None),
        Ordering::Key {
            key: parts,
            missing,
        } => {
            let missing = match missing {
                MissingOrderingKey::Reject => queue::MissingOrderingKey::Reject,
                MissingOrderingKey::Unordered => queue::MissingOrderingKey::Unordered,
            };
            (queue::OrderBy::Key, Some(key(parts)), Some(missing))
        }
    };
    queue::Ordering { by, key, missing }
}

pub(crate) fn key(parts: &[KeyPart]) -> Vec<queue::KeyPart> {
    let part = |part: &KeyPart| {
        let kind = match part.kind {
            KeyKind::Header => queue::KeyKind::Header,
            KeyKind::FairnessKey => queue::KeyKind::FairnessKey,
            KeyKind::Attribute => queue::KeyKind::Attribute,
            KeyKind::IdempotencyKey => queue::KeyKind::IdempotencyKey,
            KeyKind::Payload => queue::KeyKind::Payload,
            KeyKind::AllHeaders => queue::KeyKind::AllHeaders,
        };
        queue::KeyPart {
            kind,
            name: part.public_name().to_owned(),
        }
    };
    parts.iter().map(part).collect()
}
