//! Findings about messages that are not ready, or that no consumer can receive.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    BucketStats, HeldGroup, KeyKind, KeyPart, MessageId, ThrottleLimit, ThrottleSummary,
    ThrottleUnit,
};
use tanda_text::{counted, durations::exact, grouped};

use super::{Draft, Facts, delays, message, text::quoted};

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let (queue, details) = (facts.queue, facts.details());
    let mut findings = Vec::new();
    if let Some(at) = details.unreadable_page_retry_at {
        let cause = "The broker cannot read a part of the backlog from the disk.";
        let finding = Draft::new("backlog_unreadable", Severity::Critical, cause)
            .advice("Check the disk. The broker's log has the error.")
            .ends_at(Some(at))
            .ends(format!("The broker tries again {}.", facts.when(at)));
        findings.push(finding);
    }
    if queue.oversized > 0 {
        let verb = if queue.oversized == 1 {
            "exceeds"
        } else {
            "exceed"
        };
        let subject = format!("{} {verb}", counted(queue.oversized, "job"));
        findings.push(oversized(subject, queue.first_oversized));
    }
    findings.extend(throttles(facts));
    findings.extend(groups(facts));
    findings.extend(delays::findings(facts));
    findings
}

/// `start` is the subject and the verb of the sentence.
pub(super) fn oversized(start: String, first: Option<MessageId>) -> Finding {
    let cause = start + " the frame size of every consumer.";
    let mut draft = Draft::new("oversized", Severity::Warning, cause);
    if let Some(id) = first {
        draft = draft.object(ObjectKind::Message, id);
    }
    let advice = first.map(|id| format!(" for job {id}")).unwrap_or_default();
    draft
        .advice(format!(
            "Connect a consumer with a larger frame size, or a Fila consumer{advice}."
        ))
        .ends("Other jobs are delivered meanwhile, and no attempt is used.")
}

fn throttles(facts: &Facts<'_>) -> Vec<Finding> {
    let buckets = facts.details().buckets.iter();
    let describe = |(throttle, bucket): &(String, BucketStats)| {
        throttled(facts, &counted(bucket.waiting, "job"), throttle, bucket)
    };
    let mut findings: Vec<_> = buckets.clone().map(describe).collect();
    let named: u64 = buckets.map(|(_, bucket)| bucket.waiting).sum();
    if let rest @ 1.. = facts.queue.counts.throttled.saturating_sub(named) {
        let cause = format!(
            "Throttles hold back {} in other buckets.",
            counted(rest, "job")
        );
        let finding = Draft::new("throttled", Severity::Info, cause)
            .ends("Each job is delivered when its bucket has capacity.");
        findings.push(finding);
    }
    findings
}

/// `held` names the messages that wait for `bucket`.
pub(super) fn throttled(
    facts: &Facts<'_>,
    held: &str,
    name: &str,
    bucket: &BucketStats,
) -> Finding {
    let summary = facts.queue.throttles.iter().find(|it| it.name == name);
    let limits = summary
        .map(|it| limits(facts, it, bucket))
        .unwrap_or_default();
    let turn = facts
        .turns
        .iter()
        .find(|it| it.throttle == name && it.values == bucket.values);
    let turn = turn.map_or_else(String::new, |it| match it.message {
        Some(id) => format!(" Job {id} goes next, and costs {}.", it.cost),
        None => format!(" A job of another queue goes next, and costs {}.", it.cost),
    });
    let parts = summary.map_or(&[][..], |it| &it.key).iter();
    let values = bucket.values.iter().map(|it| Some(it.as_str()));
    let place = match key(parts.zip(values)) {
        _ if bucket.shared => " in the bucket for jobs without its key".to_owned(),
        key if key.is_empty() => key,
        key => format!(" in the bucket for {key}"),
    };
    let cause = format!(
        "Throttle {}{limits} holds back {held}{place}.{turn}",
        quoted(name)
    );
    let at = bucket.next_room_at;
    Draft::new("throttled", Severity::Info, cause)
        .object(ObjectKind::Throttle, name)
        .ends_at(Some(at))
        .ends(format!("The bucket has capacity {}.", facts.when(at)))
}

fn limits(facts: &Facts<'_>, throttle: &ThrottleSummary, bucket: &BucketStats) -> String {
    let mut overridden = facts.overridden.iter();
    let (limits, source) =
        match overridden.find(|it| it.throttle == throttle.name && it.bucket == bucket.values) {
            Some(it) if it.limits.is_empty() => return String::new(),
            Some(it) => (&it.limits, ", with an override"),
            None => (&throttle.limits, ""),
        };
    let unit = match throttle.counts {
        ThrottleUnit::Deliveries => "",
        ThrottleUnit::Cost => "a cost of ",
    };
    let limit = |it: &ThrottleLimit| format!("{} in {}", it.max_deliveries, exact(it.window_ms));
    let limits = limits.iter().map(limit).collect::<Vec<_>>().join(" and ");
    format!(" ({unit}at most {limits}{source})")
}

fn groups(facts: &Facts<'_>) -> Vec<Finding> {
    let groups = &facts.details().groups;
    let describe = |it: &HeldGroup| {
        let head = message::state(facts, it.head, &it.head_status);
        behind(facts, &counted(it.waiting, "job"), Some(it), head)
    };
    let mut findings: Vec<_> = groups.iter().map(describe).collect();
    let named: u64 = groups.iter().map(|it| it.waiting).sum();
    if let rest @ 1.. = facts.queue.counts.behind.saturating_sub(named) {
        let all = grouped(facts.queue.groups_held);
        let rest = counted(rest, "more job");
        let cause = format!("The rest of the {all} waiting ordering groups hold back {rest}.");
        let finding = Draft::new("ordering_group", Severity::Info, cause)
            .ends("Each group advances when its first job is acknowledged or dead-lettered.");
        findings.push(finding);
    }
    findings
}

/// `held` names the messages that wait in `group`, and `head` is the state of its first message.
pub(super) fn behind(
    facts: &Facts<'_>,
    held: &str,
    group: Option<&HeldGroup>,
    head: Finding,
) -> Finding {
    // The values of headers and attributes are message content.
    let can_read = facts.visibility.can_read(&facts.queue.name);
    let parts = group.map_or(&[][..], |it| &it.key).iter();
    let name = key(parts.map(|(part, value)| {
        let is_shown = can_read || part.kind == KeyKind::FairnessKey;
        (part, value.as_deref().filter(|_| is_shown))
    }));
    let (subject, name) = match name.as_str() {
        "" => ("The queue".to_owned(), facts.queue.name.clone()),
        _ => (format!("The ordering group with {name}"), name),
    };
    let cause = format!("{subject} has {held} waiting for order. {}", head.cause);
    let ends = "The group advances when its first job is acknowledged or dead-lettered.";
    let finding = Draft::new("ordering_group", head.severity, cause)
        .object(ObjectKind::OrderingGroup, name)
        .ends(format!("{ends} {}", head.ends));
    Finding {
        ends_at_ms: head.ends_at_ms,
        advice: head.advice,
        message_id: group.map(|it| it.head.to_string()),
        ..finding
    }
}

/// `header "account" = "a1"` for each part.
fn key<'a>(parts: impl Iterator<Item = (&'a KeyPart, Option<&'a str>)>) -> String {
    let parts = parts.map(|(part, value)| {
        let name = match part.kind {
            KeyKind::Header => format!("header {}", quoted(&part.name)),
            KeyKind::Attribute => format!("attribute {}", quoted(&part.name)),
            KeyKind::FairnessKey => "tenant".to_owned(),
            KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders => "key".to_owned(),
        };
        let value = value.map_or_else(|| "(not shown)".to_owned(), quoted);
        format!("{name} = {value}")
    });
    parts.collect::<Vec<_>>().join(", ")
}
