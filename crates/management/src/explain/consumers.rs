//! Findings about consumers: why they take no message, and what they hold.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    MessageStatus, Millis,
    manage::consumers::{ConsumerInfo, ConsumerStatus},
};
use tanda_text::{counted, durations::rough, grouped};

use super::{Draft, Facts, message, text::quoted};

/// A busy consumer is always at its limit, so only an older delivery is a warning.
const SLOW_MS: u64 = 30_000;

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let counts = &facts.queue.counts;
    let mut findings = Vec::new();
    if facts.state().is_delivery_stopped() {
        return in_flight(facts).into_iter().collect();
    }
    if counts.depth + counts.in_flight + counts.dead_lettering == 0 {
        let consumers = counted(counts.active_consumers.into(), "consumer");
        let cause = format!("The queue is empty, and has {consumers}.");
        let draft = Draft::new("empty", Severity::Ok, cause);
        findings.push(draft.ends("Delivery starts when a job is published."));
    } else if counts.ready > facts.queue.oversized {
        findings.extend(delivery(facts));
    } else if counts.active_consumers == 0 && counts.depth > 0 {
        findings.extend(no_consumer(facts, Severity::Info));
    } else if counts.depth == 0 && facts.queue.consumers_ready > 0 {
        findings.push(delivering(facts));
    }
    findings.extend(standby(facts));
    findings.extend(in_flight(facts));
    findings
}

/// Whether ready messages are being delivered, and if not, why.
pub(super) fn delivery(facts: &Facts<'_>) -> Vec<Finding> {
    let at_share = facts
        .details()
        .is_at_unacked_share
        .then(|| at_unacked_share(facts));
    if facts.queue.counts.active_consumers == 0 {
        let severity = match &facts.details().dead_letter {
            Some((_, cause)) if cause.queue.is_some() => Severity::Info,
            Some(_) | None => Severity::Warning,
        };
        return at_share
            .into_iter()
            .chain(no_consumer(facts, severity))
            .collect();
    }
    if facts.queue.consumers_ready > 0 {
        return at_share.into_iter().chain([delivering(facts)]).collect();
    }
    let longest_blocked = |status: ConsumerStatus| {
        let all = facts.details().consumers.iter();
        let blocked = all.filter(|it| it.status == status);
        blocked.min_by_key(|it| it.oldest_unacked.map_or(Millis(u64::MAX), |it| it.since))
    };
    let findings = [
        at_share,
        longest_blocked(ConsumerStatus::WaitsForMemory).map(|it| waits_for_memory(facts, it)),
        longest_blocked(ConsumerStatus::AtPrefetch).map(|it| at_prefetch(facts, it)),
        longest_blocked(ConsumerStatus::AtSharedPrefetch).map(|it| at_shared_prefetch(facts, it)),
        longest_blocked(ConsumerStatus::NotReading).map(|it| not_reading(facts, it)),
    ];
    findings.into_iter().flatten().collect()
}

/// `"tag" (connection, channel)`, as far as the caller may know.
pub(super) fn identity(facts: &Facts<'_>, consumer: &ConsumerInfo) -> String {
    let tag = quoted(&consumer.tag);
    match (
        facts.visibility.connection_name(consumer.conn),
        consumer.channel,
    ) {
        (None, _) => tag,
        (Some(name), 0) => format!("{tag} (connection {name})"),
        (Some(name), channel) => format!("{tag} (connection {name}, channel {channel})"),
    }
}

/// A dead-letter queue normally has no consumer.
fn no_consumer(facts: &Facts<'_>, severity: Severity) -> Option<Finding> {
    let name = facts.queue.name.as_str();
    let peek = facts.commands().queue("queue peek", &[name], "");
    let finding = Draft::new("no_consumer", severity, "The queue has no consumer.")
        .object(ObjectKind::Queue, name)
        .advice(format!(
            "Start the application that consumes from it. {peek} shows the jobs and leaves \
             them in the queue."
        ))
        .ends("Delivery starts when a consumer subscribes.");
    (!facts.details().is_dead_letter_queue).then_some(finding)
}

fn delivering(facts: &Facts<'_>) -> Finding {
    let ready = grouped(facts.queue.consumers_ready.into());
    let all = counted(facts.queue.counts.active_consumers.into(), "consumer");
    let cause = format!("The queue is delivering: {ready} of {all} can take more jobs.");
    Draft::new("delivering", Severity::Ok, cause).ends("No action is needed.")
}

fn at_prefetch(facts: &Facts<'_>, consumer: &ConsumerInfo) -> Finding {
    let limit = match consumer.prefetch {
        Some(prefetch) if consumer.unacked >= prefetch && prefetch > 0 => {
            format!("has reached its prefetch limit of {prefetch}")
        }
        // A Fila client renews its credit in batches.
        Some(prefetch) if prefetch > 0 => {
            format!("has used the credit of its prefetch of {prefetch}")
        }
        Some(_) | None => "has no credit".to_owned(),
    };
    let ends = match consumer.unacked {
        0 => "Delivery resumes when the consumer grants more credit.".to_owned(),
        _ => format!(
            "Delivery resumes when the consumer settles a job.{}",
            ack_timeout(facts, consumer)
        ),
    };
    blocked(facts, "prefetch_limit", consumer, &limit)
        .advice(
            "Check that the consumer acknowledges its jobs. If it is only slow, raise its \
             prefetch or start more consumers.",
        )
        .ends(ends)
}

fn at_shared_prefetch(facts: &Facts<'_>, consumer: &ConsumerInfo) -> Finding {
    let scope = match consumer.channel {
        0 => "connection",
        _ => "channel",
    };
    let prefetch = consumer.shared_prefetch.unwrap_or_default();
    let limit = format!("is on a {scope} that has reached its shared prefetch limit of {prefetch}");
    blocked(facts, "shared_prefetch_limit", consumer, &limit)
        .advice(format!(
            "Check every consumer on that {scope}, including those of other queues, or give this \
             consumer a {scope} of its own."
        ))
        .ends(format!(
            "Delivery resumes when any consumer on that {scope} settles a job.{}",
            ack_timeout(facts, consumer)
        ))
}

fn not_reading(facts: &Facts<'_>, consumer: &ConsumerInfo) -> Finding {
    let state = "is not reading from its socket, and the connection's send buffer is full";
    blocked(facts, "socket_full", consumer, state)
        .advice(
            "Check whether the client is paused or its network is slow, and set a prefetch limit.",
        )
        .ends("Delivery resumes when the client reads the earlier deliveries.")
}

/// Also applies to a queue without subscriptions, whose clients get or pop messages.
fn at_unacked_share(facts: &Facts<'_>) -> Finding {
    let held = counted(facts.queue.counts.in_flight, "job");
    let mut cause = format!(
        "The queue has {held} in flight, which is its share of memory.limit. Only consumers that \
         hold few jobs may receive more."
    );
    let all = facts.details().consumers.iter();
    let most = all.filter(|it| it.unacked > 0).max_by_key(|it| it.unacked);
    if let Some(most) = most {
        let least = if most.is_partial { "at least " } else { "" };
        let (name, count) = (identity(facts, most), grouped(most.unacked.into()));
        cause.push_str(&format!(" Consumer {name} holds {least}{count} of them."));
    }
    let draft = Draft::new("unacked_memory", Severity::Warning, cause);
    let draft = match most {
        Some(most) => draft.object(ObjectKind::Consumer, &most.tag),
        None => draft.object(ObjectKind::Queue, &facts.queue.name),
    };
    let timeout = most.map(|it| ack_timeout(facts, it)).unwrap_or_default();
    draft
        .advice("Check that the consumers acknowledge their jobs, and set a prefetch limit.")
        .ends_at(
            most.and_then(ack_deadline)
                .or(facts.queue.next_lease_end_at),
        )
        .ends(format!(
            "Delivery resumes when jobs are settled or their leases end.{timeout}"
        ))
}

fn waits_for_memory(facts: &Facts<'_>, consumer: &ConsumerInfo) -> Finding {
    let state = "waits for memory for the next job, because clients have not yet read other \
                 large deliveries";
    blocked(facts, "outbound_memory", consumer, state)
        .advice("Look for consumers in the state not_reading, or raise memory.limit.")
        .ends("Delivery resumes when those clients read their deliveries or are disconnected.")
}

/// The start of a finding about a consumer that can take no message.
fn blocked(facts: &Facts<'_>, code: &str, consumer: &ConsumerInfo, state: &str) -> Draft {
    let mut cause = format!("Consumer {} {state}.", identity(facts, consumer));
    let mut age_ms = 0;
    if let Some(oldest) = consumer.oldest_unacked {
        age_ms = facts.age_ms(oldest.since);
        let least = if consumer.is_partial { "at least " } else { "" };
        cause.push_str(&format!(
            " It has {least}{} in flight; the oldest is {}, delivered {} ago.",
            counted(consumer.unacked.into(), "job"),
            oldest.id,
            rough(age_ms),
        ));
    }
    if let all @ 2.. = facts.queue.counts.active_consumers {
        let all = grouped(all.into());
        cause.push_str(&format!(
            " None of the queue's {all} consumers can take a job."
        ));
    }
    Draft::new(code, severity_of_age(age_ms), cause)
        .object(ObjectKind::Consumer, &consumer.tag)
        .ends_at(ack_deadline(consumer))
}

pub(super) const fn severity_of_age(age_ms: u64) -> Severity {
    match age_ms {
        0..SLOW_MS => Severity::Info,
        SLOW_MS.. => Severity::Warning,
    }
}

fn ack_deadline(consumer: &ConsumerInfo) -> Option<Millis> {
    let since = consumer.oldest_unacked?.since;
    Some(since.after_ms(consumer.ack_timeout_ms?))
}

/// A sentence with a leading space, or nothing if the consumer has no timeout.
pub(super) fn ack_timeout(facts: &Facts<'_>, consumer: &ConsumerInfo) -> String {
    ack_deadline(consumer).map_or_else(String::new, |at| {
        let when = facts.when(at);
        format!(" Otherwise the broker cancels the consumer and requeues its jobs {when}.")
    })
}

/// Who is active in a queue with a single active consumer, if others wait.
pub(super) fn standby(facts: &Facts<'_>) -> Option<Finding> {
    let consumers = &facts.details().consumers;
    let waiting = consumers
        .iter()
        .find(|it| it.status == ConsumerStatus::Standby)?;
    let active = consumers.iter().find(|it| it.is_single_active);
    let is_serving = active.is_some_and(|it| it.status != ConsumerStatus::Cancelled);
    let count = facts.queue.counts.active_consumers;
    let count = counted(count.saturating_sub(is_serving.into()).into(), "consumer");
    let waiting = format!(
        "The queue has {count} on standby, such as {}.",
        quoted(&waiting.tag)
    );
    let settled = "A standby consumer becomes active when those jobs are settled or requeued.";
    let Some(active) = active else {
        let cause = format!("The last single active consumer left jobs in flight. {waiting}");
        let draft = Draft::new("consumer_handover", Severity::Warning, cause);
        return Some(draft.ends_at(facts.queue.next_lease_end_at).ends(settled));
    };
    let name = identity(facts, active);
    let finding = if is_serving {
        let cause = format!("Only the single active consumer {name} receives jobs. {waiting}");
        Draft::new("single_active_consumer", Severity::Info, cause)
            .object(ObjectKind::Consumer, &active.tag)
            .ends("A standby consumer takes over when the active one is cancelled or disconnects.")
    } else {
        let held = counted(active.unacked.into(), "job");
        let cause = format!(
            "The single active consumer {name} was cancelled and still has {held} in flight. \
             {waiting}"
        );
        Draft::new("consumer_handover", Severity::Warning, cause)
            .object(ObjectKind::Consumer, &active.tag)
            .advice("Have that client settle its jobs or close its channel.")
            .ends(settled)
    };
    Some(finding)
}

fn in_flight(facts: &Facts<'_>) -> Option<Finding> {
    let oldest = facts.details().oldest_lease.as_ref()?;
    let MessageStatus::Leased { .. } = oldest.status else {
        return None;
    };
    let age_ms = facts.state().oldest_lease_ms()?;
    let mut finding = message::state(facts, oldest.id, &oldest.status);
    finding.severity = severity_of_age(age_ms);
    finding.cause = format!(
        "Consumers hold {}, the oldest for {}. {}",
        counted(facts.queue.counts.in_flight, "job"),
        rough(age_ms),
        finding.cause
    );
    Some(finding)
}
