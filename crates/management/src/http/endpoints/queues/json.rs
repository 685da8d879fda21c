//! The engine's descriptions of a queue as JSON.

use tanda_api::{explain, ledger::Ledger, queue};
use tanda_model::{
    KeyStats, QueueCounts, QueueDetails, QueueExplanation, QueueLedger, QueueStats, QueueSummary,
};
use tanda_runtime::host::alarms::Alarms;

use super::message_state::place;
use crate::http::views::throttles;
use crate::queue_config;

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
        config: queue_config::config(&details.config),
        counts: counts(&details.counts),
        tail: None,
        ledger: None,
        demand: None,
        schedules: None,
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
        fairness: None,
        fairness_keys_omitted: 0,
        fairness_keys: stats.keys.iter().map(key).collect(),
        throttles: stats.throttles.iter().map(throttles::describe).collect(),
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
        throttles: explanation
            .throttles
            .iter()
            .map(throttles::describe)
            .collect(),
        message: explanation.message.as_ref().map(place),
        ..explain::Explanation::default()
    }
}
