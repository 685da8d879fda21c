//! Findings about messages that do not enter the queue, or are parked in it.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    Overflow, ReachedLimit,
    manage::routing::{RecentKey, UnroutableAt},
    settings::Setting,
};
use tanda_text::{counted, durations::rough, utc};

use super::{Draft, Facts, dead_letters::Target, text::quoted};

/// Unroutable messages older than this are no longer a warning.
const RECENT_MS: u64 = 10 * 60_000;
const KEYS_SHOWN: usize = 5;

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let details = facts.details();
    let mut findings: Vec<_> = facts.alarms.names().into_iter().map(alarm).collect();
    findings.extend(details.reached_limit.map(|it| length_limit(facts, it)));
    findings.extend(script(facts));
    if details.script_backlog > 0 {
        let backlog = counted(details.script_backlog, "new job");
        let cause = format!("The on_enqueue script has yet to classify {backlog}.");
        let finding = Draft::new("script_backlog", Severity::Info, cause)
            .object(ObjectKind::Script, "on_enqueue")
            .ends("Each job is stored and confirmed when the script has run on it.");
        findings.push(finding);
    }
    findings.extend(details.unroutable.iter().map(|it| unroutable(facts, it)));
    findings
}

fn alarm(resource: &str) -> Finding {
    let (ends, advice) = match resource {
        "memory" => (
            "memory use falls",
            "Start consumers for the longest queues, or raise memory.limit.",
        ),
        "disk" => (
            "the disk has free space again",
            "Enlarge the volume, or start consumers for the longest queues.",
        ),
        _ => (
            "the broker can open files again",
            "Raise the limit of open files of the broker's process.",
        ),
    };
    let name = resource.replace('_', " ");
    let cause = format!("The {name} alarm blocks publishers. Consumers keep running.");
    Draft::new("publishers_blocked", Severity::Critical, cause)
        .object(ObjectKind::Alarm, resource)
        .advice(format!("{advice} `tanda health` shows the alarm."))
        .ends(format!("Publishing resumes when {ends}."))
}

fn length_limit(facts: &Facts<'_>, limit: ReachedLimit) -> Finding {
    let max = counted(limit.max, if limit.is_bytes { "byte" } else { "job" });
    let is_kept = Target::of(facts).is_some() && facts.text(Setting::DeadLetterOn) == Some("all");
    let setting = if limit.is_bytes {
        Setting::MaxLengthBytes
    } else {
        Setting::MaxLength
    };
    let relief = match facts.details().is_dead_letter_queue {
        true => "Redrive or consume the dead letters",
        false => "Start more consumers",
    };
    let dropped = match facts.text(Setting::Overflow) {
        Some("drop-largest") => "a job of the tenant with the longest backlog",
        Some(_) | None => "its oldest job",
    };
    let effect = match (limit.overflow, is_kept) {
        (Overflow::Reject, _) => "rejects new jobs".to_owned(),
        (Overflow::DropHead, true) => format!("dead-letters {dropped} for each new one"),
        (Overflow::DropHead, false) => format!("discards {dropped} for each new one"),
    };
    let cause = format!("The queue has reached its length limit of {max}, and {effect}.");
    Draft::new("length_limit", Severity::Warning, cause)
        .object(ObjectKind::Queue, &facts.queue.name)
        .advice(format!(
            "{relief}, or raise the limit {}.",
            facts.where_to_set(setting, "N")
        ))
        .ends("The queue has room again when consumers take jobs.")
}

fn script(facts: &Facts<'_>) -> Option<Finding> {
    let (counts, error) = (
        &facts.queue.counts,
        facts.queue.last_script_error.as_deref(),
    );
    let Some(oldest) = counts.oldest_unclassified_at else {
        let cause = format!(
            "A script of the queue has failed. Its last error was {}.",
            quoted(error?)
        );
        let inspect = facts
            .commands()
            .queue("queue show", &[&facts.queue.name], "");
        let finding = Draft::new("script_error", Severity::Warning, cause)
            .object(ObjectKind::Queue, &facts.queue.name)
            .advice(format!(
                "Correct the script or the publisher. {inspect} lists the scripts."
            ))
            .ends("The same job fails again until the script changes.");
        return Some(finding);
    };
    let mut cause = format!(
        "The on_enqueue script failed, and the queue has parked {}, the oldest from {}.",
        counted(counts.unclassified, "job"),
        utc(oldest.0)
    );
    if counts.stopped > 0 {
        let stopped = counted(counts.stopped, "later job");
        cause.push_str(&format!(
            " The queue is ordered, so it also holds back {stopped}."
        ));
    }
    let ends = "The broker tries again when the script changes, and periodically after a timeout.";
    Some(parked(facts, &cause, error).ends(ends))
}

/// The start of a finding about parked messages.
pub(super) fn parked(facts: &Facts<'_>, cause: &str, error: Option<&str>) -> Draft {
    let error = error.map(|it| format!(" The last error was {}.", quoted(it)));
    let place = facts.where_to_set(Setting::OnEnqueue, "FILE");
    Draft::new(
        "parked",
        Severity::Warning,
        [cause, &error.unwrap_or_default()].concat(),
    )
    .object(ObjectKind::Script, "on_enqueue")
    .advice(format!("Correct the script, and install it {place}."))
}

fn unroutable(facts: &Facts<'_>, at: &UnroutableAt) -> Finding {
    let age_ms = at
        .recent_keys
        .first()
        .map_or(0, |it| facts.age_ms(it.last_at));
    let (last, counts) = (rough(age_ms), &at.counts);
    // The default exchange's counters cover every queue of the virtual host.
    let (name, mut cause) = match at.exchange.as_str() {
        "" => (
            "amq.default",
            format!("A job was published {last} ago to a missing queue with a similar name."),
        ),
        name => (
            name,
            format!(
                "Exchange {} is bound to this queue, and found no matching binding for {} ({} \
                 discarded, {} returned), last {last} ago.",
                quoted(name),
                counted(counts.dropped + counts.returned, "job"),
                counts.dropped,
                counts.returned,
            ),
        ),
    };
    if facts.visibility.can_read(name) {
        let key = |it: &RecentKey| format!("{} ({})", quoted(&it.key), it.count);
        let keys: Vec<_> = at.recent_keys.iter().take(KEYS_SHOWN).map(key).collect();
        cause.push_str(&format!(" Recent routing keys: {}.", keys.join(", ")));
    }
    let severity = if age_ms < RECENT_MS {
        Severity::Warning
    } else {
        Severity::Info
    };
    let bindings = facts.commands().bindings(&at.exchange);
    Draft::new("unroutable", severity, cause)
        .object(ObjectKind::Exchange, name)
        .advice(format!(
            "Correct the publisher's routing key, or add a binding. {bindings} shows what exists."
        ))
        .ends("Such jobs reach no queue until a binding matches them.")
}
