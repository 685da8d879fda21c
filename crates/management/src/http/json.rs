//! Engine values as JSON.

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use tanda_api::ledger::Ledger;
use tanda_api::{explain, node, queue};
use tanda_model::{
    Backoff, DeliveryDurability, KeyKind, KeyPart, KeyStats, MissingOrderingKey,
    MissingThrottleKey, Ordering, Overflow, QueueConfig, QueueCounts, QueueDetails,
    QueueExplanation, QueueLedger, QueueStats, QueueSummary, ScriptFailure, ThrottleLimit,
    ThrottleSummary, WallOffset,
};
use tanda_node::NodeStats;
use tanda_runtime::{alarms::Alarms, platform, shard::ShardStatus};

use super::{ApiState, message_state::place};

pub(super) fn node(state: &ApiState, snapshot: &ShardStatus) -> node::Metrics {
    let node = &snapshot.node;
    let log = &node.log;
    node::Metrics {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime_ms: state.clock.uptime_ms(),
        resident_bytes: platform::resident_bytes(),
        connections: node::Connections {
            fila: state.messaging_limit.now(),
            fila_max: state.messaging_limit.max(),
            http: state.http_limits.iter().map(|it| it.now()).sum(),
            http_max: state.http_limits.iter().map(|it| it.max()).sum(),
        },
        log: node::Log {
            segments: log.segments,
            spare_segments: log.spare,
            bytes_on_disk: log.bytes_on_disk,
            cached_bytes: log.cached_bytes,
            undurable_bytes: log.undurable_bytes,
            durable: node.durable.0,
            end: node.end.0,
        },
        effects: node::Effects {
            waiting: node.waiting_effects,
            waiting_bytes: node.waiting_bytes,
            released_events: node.released_events,
            released_messages: node.released_messages,
            returned_messages: node.returned_messages,
        },
        memory: node::Memory {
            bytes: node.memory_bytes,
            script_bytes: node.script_bytes,
            limit_bytes: node.memory_limit_bytes,
            alarm: snapshot.local_alarms.memory,
            full: node.memory_full,
        },
        snapshot: snapshot_of(node, state.clock.wall_offset()),
        pages: node::Pages {
            count: node.pages,
            file_bytes: node.page_file_bytes,
            errors: node.page_errors,
            last_error: node.last_page_error.clone(),
        },
        delivery_journal: node::DeliveryJournal {
            errors: node.note_errors,
            last_error: node.last_note_error.clone(),
        },
        reclaim: node::Reclaim {
            kept_bytes: node.pinned.file_bytes,
            live_bytes: node.pinned.live_bytes,
            pinned_bytes: node
                .pinned
                .file_bytes
                .saturating_sub(node.pinned.live_bytes),
            oldest_kept_segment: node.oldest_kept_segment,
            copied_messages: node.copied.messages,
            copied_bytes: node.copied.bytes,
            failures: node.copy_failures,
            last_error: node.last_copy_error.clone(),
        },
        read_errors: node.read_errors,
        last_read_error: node.last_read_error.clone(),
        unreadable_messages: node.unreadable_messages,
        storage_full: node.storage_full,
        storage_low: snapshot.alarms.disk_low,
        failed: snapshot.failed.clone(),
        limits: limits(state),
    }
}

fn snapshot_of(node: &NodeStats, offset: WallOffset) -> node::Snapshots {
    let newest = node.snapshot.map(|it| node::Snapshot {
        sequence: it.sequence,
        at: it.at.0,
        taken_at_ms: offset.to_wall(it.taken_at).0,
        bytes: it.bytes,
        took_ms: it.took_ms,
    });
    node::Snapshots {
        newest,
        taking: node.taking_snapshot,
        failures: node.snapshot_failures,
        last_error: node.last_snapshot_error.clone(),
    }
}

fn limits(state: &ApiState) -> node::Limits {
    let config = &state.config;
    node::Limits {
        connections_max: config.limits_connections_max,
        max_frame_bytes: config.limits_max_frame.0,
        max_body_bytes: config.limits_max_body.0,
        max_message_bytes: config.limits_max_message.0,
        unfinished_max: config.limits_unfinished_max,
        requests_max: config.limits_requests_max,
        subscriptions_max: config.limits_subscriptions_max,
        outbound_bytes: config.limits_outbound.0,
        queues_max: config.limits_queues_max,
        vhosts_max: config.limits_vhosts_max,
        exchanges_max: config.limits_exchanges_max,
        bindings_max: config.limits_bindings_max,
        waiting_max: config.limits_waiting_max,
        waiting_bytes: config.limits_waiting.0,
    }
}

pub(super) fn queues(queues: &[QueueSummary]) -> queue::List {
    let queue = |queue: &QueueSummary| queue::Summary {
        name: queue.name.clone(),
        counts: Some(counts(&queue.counts)),
        unavailable: false,
        controls: None,
    };
    queue::List {
        queues: queues.iter().map(queue).collect(),
    }
}

pub(super) fn details(vhost: &str, details: &QueueDetails, alarms: Alarms) -> queue::Details {
    queue::Details {
        name: details.name.clone(),
        vhost: vhost.to_owned(),
        id: details.id.clone(),
        dead_letter_queue: details.dead_letter_queue.clone(),
        parent: details.parent.clone(),
        config: config(&details.config),
        counts: counts(&details.counts),
        ledger: None,
        alarms: alarms.names().into_iter().map(str::to_owned).collect(),
    }
}

pub(super) fn ledger(QueueLedger { length, ledger }: &QueueLedger) -> Ledger {
    let reasons = ledger.departures().map(|(reason, _)| reason);
    Ledger {
        arrived: ledger.arrived,
        length: *length,
        departed: reasons
            .map(|it| (it.name().to_owned(), ledger.departed(it)))
            .collect(),
        refused: ledger.refused,
        duplicates: ledger.duplicates,
    }
}

pub(super) fn counts(counts: &QueueCounts) -> queue::Counts {
    queue::Counts {
        depth: counts.depth,
        ready: counts.ready,
        delayed: counts.delayed,
        behind: counts.behind,
        throttled: counts.throttled,
        in_flight: counts.in_flight,
        active_fairness_keys: counts.active_fairness_keys,
        active_consumers: counts.active_consumers,
        bytes: counts.bytes,
        remembered_keys: counts.remembered_keys,
        unclassified: counts.unclassified,
        oldest_unclassified_at_ms: counts.oldest_unclassified_at.map(|at| at.0),
        stopped: counts.stopped,
        late_duplicates: counts.late_duplicates,
        expired: counts.expired,
        dead_lettering: counts.dead_lettering,
        dead_lettered: counts.dead_lettered,
        dead_letters_waiting: counts.dead_letters_waiting,
        dead_letters_dropped: counts.dead_letters_dropped,
    }
}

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

fn key(parts: &[KeyPart]) -> Vec<queue::KeyPart> {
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

pub(super) fn stats(stats: &QueueStats) -> queue::Stats {
    let key = |it: &KeyStats| queue::FairnessKey {
        key: it.key.clone(),
        pending: it.pending,
        weight: it.weight,
        deficit: it.deficit,
        ..queue::FairnessKey::default()
    };
    queue::Stats {
        counts: counts(&stats.counts),
        quantum: stats.quantum,
        fairness_keys_omitted: 0,
        fairness_keys: stats.keys.iter().map(key).collect(),
        throttles: stats.throttles.iter().map(throttle).collect(),
    }
}

pub(super) fn explanation(explanation: &QueueExplanation) -> explain::Explanation {
    let memory = explanation.details.memory;
    explain::Explanation {
        name: explanation.name.clone(),
        counts: counts(&explanation.counts),
        memory: explain::Memory {
            message_bytes: memory.messages,
            dedup_key_bytes: memory.dedup_keys,
            throttled_bytes: memory.throttled,
            unacknowledged_bytes: memory.unacknowledged,
            dead_letter_queue_bytes: memory.dead_letters,
            restricted: explanation.details.restriction.is_some(),
        },
        consumers_ready: explanation.consumers_ready,
        consumers_without_credit: explanation.consumers_without_credit,
        consumers_with_full_buffer: explanation.consumers_with_full_buffer,
        next_due_at_ms: explanation.next_due_at.map(|at| at.0),
        next_lease_end_at_ms: explanation.next_lease_end_at.map(|at| at.0),
        groups_held: explanation.groups_held,
        last_script_error: explanation.last_script_error.clone(),
        dead_letter_problem: explanation.dead_letter_problem.map(|problem| {
            explain::DeadLetterProblem {
                code: problem.name().to_owned(),
                hint: problem.advice().to_owned(),
            }
        }),
        oversized_messages: explanation.oversized,
        first_oversized_message: explanation.first_oversized.map(|id| id.to_string()),
        throttles: explanation.throttles.iter().map(throttle).collect(),
        message: explanation.message.as_ref().map(place),
        ..explain::Explanation::default()
    }
}

pub(super) fn throttle(summary: &ThrottleSummary) -> queue::Throttle {
    let limit = |limit: &ThrottleLimit| queue::ThrottleLimit {
        max_deliveries: limit.max_deliveries,
        window_ms: limit.window_ms,
    };
    let missing = match summary.missing {
        MissingThrottleKey::SharedBucket => queue::MissingThrottleKey::SharedBucket,
        MissingThrottleKey::Unthrottled => queue::MissingThrottleKey::Unthrottled,
    };
    queue::Throttle {
        name: summary.name.clone(),
        limits: summary.limits.iter().map(limit).collect(),
        key: key(&summary.key),
        missing,
        declaring_subscribers: summary.subscribers,
    }
}
