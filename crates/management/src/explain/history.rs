//! What a message's history adds to its findings.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    MessageId,
    manage::messages::{EventKind, HistoryEvent},
};
use tanda_text::{durations::rough, utc};

use super::{Draft, Facts, text::quoted};

/// Why a message is not in its queue.
pub(super) fn departure(facts: &Facts<'_>) -> String {
    match events(facts).last().map(|it| (it.kind, utc(it.at.0))) {
        Some((EventKind::Cancelled, time)) => format!("It was cancelled at {time}."),
        Some((EventKind::Replaced, time)) => {
            format!("A later job of its ordering group replaced it at {time}.")
        }
        Some(_) | None => {
            "It was acknowledged, expired, removed or moved, or was never in this queue.".to_owned()
        }
    }
}

/// Whether the last event of message `id` is known to be a postponement.
pub(super) fn is_postponed(facts: &Facts<'_>, id: MessageId) -> bool {
    facts.message.is_some_and(|it| it.id == id)
        && events(facts)
            .last()
            .is_some_and(|it| it.kind == EventKind::Postponed)
}

pub(super) fn last_failure(facts: &Facts<'_>, id: MessageId) -> Option<Finding> {
    const FAILURES: [(EventKind, &str); 3] = [
        (EventKind::Nacked, "failed"),
        (EventKind::Rejected, "was rejected"),
        (EventKind::LeaseExpired, "timed out"),
    ];
    let (event, (_, verb)) = events(facts).iter().rev().find_map(|event| {
        Some(event).zip(FAILURES.into_iter().find(|(kind, _)| *kind == event.kind))
    })?;
    let (attempt, age) = (event.attempt, rough(facts.age_ms(event.at)));
    let tag = event.consumer.as_ref().and_then(|it| it.tag.as_deref());
    let consumer = tag
        .map(|it| format!(" in consumer {}", quoted(it)))
        .unwrap_or_default();
    let error = event
        .error
        .as_deref()
        .map(|it| format!(" The error was {}.", quoted(it)));
    let cause = format!(
        "Attempt {attempt} {verb} {age} ago{consumer}.{}",
        error.unwrap_or_default()
    );
    let command = facts
        .commands()
        .queue("message show", &[&facts.queue.name, &id.to_string()], "");
    let finding = Draft::new("last_failure", Severity::Info, cause)
        .object(ObjectKind::Message, id)
        .advice(format!("{command} shows the job's history."))
        .ends(format!("That attempt ended at {}.", utc(event.at.0)));
    Some(finding)
}

/// Empty for a caller who may not consume, because an error can quote the payload.
fn events<'a>(facts: &Facts<'a>) -> &'a [HistoryEvent] {
    let (name, visibility) = (&facts.queue.name, facts.visibility);
    // A dead-letter queue shares its parent's history, also of messages that never reached it.
    let parent = name
        .strip_suffix(".dlq")
        .filter(|_| facts.details().is_dead_letter_queue);
    let sees_all = parent.is_none_or(|it| visibility.can_read(it));
    let report = facts
        .message
        .filter(|it| visibility.can_read(name) && (sees_all || it.message.is_some()));
    report.map_or(&[], |it| &it.history.events)
}
