//! The reference for Fila's `UpdateQueue`.

use std::sync::Arc;

use tanda_model::{Defaults, QueueChanges, QueueConfig};

/// `config` with these changes.
pub(super) fn changed(
    changes: &QueueChanges,
    config: &QueueConfig,
    defaults: &Defaults,
) -> QueueConfig {
    let non_zero = |value, default| if value == 0 { default } else { value };
    let mut next = config.clone();
    if let Some(ms) = changes.lease_ms {
        next.lease_ms = non_zero(ms, defaults.lease_ms);
    }
    if let Some(ms) = changes.dedup_window_ms {
        next.dedup_window_ms = non_zero(ms, defaults.dedup_window_ms);
    }
    if let Some(n) = changes.max_attempts {
        next.retry.max_attempts = if n == 0 {
            defaults.retry.max_attempts
        } else {
            n
        };
    }
    if let Some(backoff) = changes.backoff {
        next.retry.backoff = backoff.unwrap_or(defaults.retry.backoff);
    }
    if let Some(ms) = changes.backoff_initial_ms {
        next.retry.initial_ms = non_zero(ms, defaults.retry.initial_ms);
    }
    if let Some(ms) = changes.backoff_max_ms {
        next.retry.max_ms = non_zero(ms, defaults.retry.max_ms);
    }
    if let Some(durability) = changes.durability {
        next.durability = durability;
    }
    if let Some(ms) = changes.reclaim_grace_ms {
        next.reclaim_grace_ms = non_zero(ms, defaults.reclaim_grace_ms);
    }
    if let Some(n) = changes.park_dead_letter_after {
        next.park_dead_letter_after = n;
    }
    if let Some(script) = &changes.on_enqueue {
        next.on_enqueue = script.as_deref().map(Arc::from);
        next.script_version = next.script_version.saturating_add(1);
    }
    if let Some(script) = &changes.on_failure {
        next.on_failure = script.as_deref().map(Arc::from);
    }
    next
}
