//! Says why a schedule has not stored a message.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    PublishError,
    manage::schedules::{Refusal, ScheduleReport},
    schedule::MissCause,
};
use tanda_text::{counted, durations::exact, utc};

use super::{
    Draft, Facts,
    text::{Commands, quoted},
};

pub(super) fn finding(facts: &Facts<'_>) -> Option<Finding> {
    let (queue, count) = (&facts.queue.name, facts.work.stats.missed_schedules);
    let (cause, advice) = cause_and_advice(facts.missed?, count, facts.commands(), queue)?;
    let finding = Draft::new("schedule_missed", Severity::Warning, cause)
        .object(ObjectKind::Queue, queue)
        .advice(advice)
        .ends("The warning ends when the schedule stores a job, or is paused.");
    Some(finding)
}

/// Describes the miss of `report`, which is one of `count` in its queue.
pub(crate) fn cause_and_advice(
    report: &ScheduleReport,
    count: u64,
    commands: Commands<'_>,
    queue: &str,
) -> Option<(String, String)> {
    let (miss, name) = (report.progress.miss?, quoted(&report.name));
    let mut cause = format!(
        "Schedule {name} did not store its job of {}: {}.",
        utc(miss.at.0),
        miss_text(report, miss.cause)
    );
    let run = commands.queue("schedule run", &[queue, &report.name], "");
    let mut advice = match miss.cause {
        MissCause::Refused => match &report.refusal {
            Some(it) if lacks_room(it.error) => {
                "The broker keeps trying. Make room in the queue.".to_owned()
            }
            Some(_) => "The broker keeps trying. Correct the schedule or the queue.".to_owned(),
            None => format!("Once the queue accepts jobs, {run} stores one now."),
        },
        MissCause::Late => format!("{run} stores one now; a longer --catch-up allows more delay."),
        MissCause::Duplicate => "Look for an earlier job or dead letter with the same key. To run \
            every occurrence, give the schedule a key of its own, such as a header from \
            --id-header that the queue's dedup-key includes."
            .to_owned(),
        MissCause::ClockReset => format!("Check the nodes' clocks. {run} stores a job now."),
    };
    if count > 1 {
        let more = counted(count - 1, "more schedule");
        cause.push_str(&format!(" The queue has {more} with a miss."));
        let list = commands.queue("schedule list", &[queue], " --missed");
        advice.push_str(&format!(" {list} shows all."));
    }
    Some((cause, advice))
}

const fn lacks_room(error: PublishError) -> bool {
    use PublishError::{Limited, Overloaded, QueueFull, Storage};
    matches!(error, Limited(_) | Overloaded | QueueFull | Storage)
}

/// The cause of a schedule's miss, as a clause.
pub(crate) fn miss_text(report: &ScheduleReport, cause: MissCause) -> String {
    let catch_up = exact(report.spec.catch_up_ms);
    match (cause, &report.refusal) {
        (MissCause::Refused, Some(refusal)) => refusal_text(refusal).to_owned(),
        (MissCause::Refused, None) => {
            format!("the queue refused the job for longer than the catch-up of {catch_up}")
        }
        (MissCause::Late, _) => {
            format!(
                "the catch-up of {catch_up} had passed, because the queue was not in service or \
                 the spread had changed"
            )
        }
        (MissCause::Duplicate, _) => {
            "the queue's dedup-key made the job a duplicate of an earlier one".to_owned()
        }
        (MissCause::ClockReset, _) => {
            "the clock was set back by more than 3 hours, so the schedule started again".to_owned()
        }
    }
}

pub(crate) fn refusal_text(Refusal { error, reasons }: &Refusal) -> &str {
    match *error {
        PublishError::Limited(limit) => reasons.of_limit(limit),
        PublishError::QueueFull => "the queue is at its maximum length and rejects new jobs",
        PublishError::Storage => "the broker is out of memory or storage",
        PublishError::Overloaded => "too many jobs wait for the queue's on_enqueue script",
        PublishError::InvalidHeader => PublishError::INVALID_HEADER,
        PublishError::Ignored(option) => option.refusal(),
        PublishError::OrderingKeyMissing => "the job lacks the queue's ordering key",
        PublishError::TooLarge => "the job is too large",
        PublishError::ScriptFailed => "the queue's on_enqueue script failed",
        PublishError::ScriptTimedOut => "the queue's on_enqueue script timed out",
        PublishError::QueueNotFound
        | PublishError::ReservedQueueName
        | PublishError::Forbidden
        | PublishError::ExchangeNotFound
        | PublishError::ExchangeInternal
        | PublishError::ExchangeNotTopic
        | PublishError::TooManyExchanges
        | PublishError::RouteTooCostly => "the queue does not accept the job",
    }
}
