//! Findings about messages that wait for a time.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{MessageId, Millis, settings::Setting};
use tanda_text::{counted, durations::exact, grouped};

use super::{Draft, Facts, history, text::quoted};

const PACING_ADVICE: &str = "The broker paces the retries of a job that Fila or Amaquet \
    consumers keep failing. The setting `retry-backoff` sets the delays, and `max-attempts` \
    ends the retries.";

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let all = [
        debouncing(facts),
        delayed(facts),
        invalid_due_headers(facts),
    ];
    all.into_iter().flatten().collect()
}

/// The state of one delayed message.
pub(super) fn of_message(
    facts: &Facts<'_>,
    id: MessageId,
    due_at: Millis,
    attempts: u32,
) -> Finding {
    let debounce_ms = debounce_ms(facts).filter(|ms| *ms > 0);
    let (code, state) = if history::is_postponed(facts, id) {
        (
            "delayed",
            "was postponed by a consumer, which used no attempt".to_owned(),
        )
    } else if attempts > 0 {
        let times = counted(attempts.into(), "time");
        (
            "delayed",
            format!("has failed {times} and waits for its retry"),
        )
    } else if let Some(ms) = debounce_ms {
        let state = "and a later job of its ordering group can replace it";
        (
            "debouncing",
            format!("waits for the debounce of {}, {state}", exact(ms)),
        )
    } else {
        let header = facts.text(Setting::DueHeader);
        let header = header.map(|it| format!(" or a time in its header {}", quoted(it)));
        let postponed = match facts.work.stats.postponed {
            0 => "",
            _ => ", or a consumer postponed it",
        };
        let header = header.unwrap_or_default();
        (
            "delayed",
            format!("was published with a delay{header}{postponed}"),
        )
    };
    Draft::new(code, Severity::Info, format!("Job {id} {state}."))
        .object(ObjectKind::Message, id)
        .ends_at(Some(due_at))
        .ends(format!("It is due {}.", facts.when(due_at)))
}

fn debouncing(facts: &Facts<'_>) -> Option<Finding> {
    let (wait_ms, counts) = (debounce_ms(facts)?, &facts.queue.counts);
    let (waiting, wait, ends) = match wait_ms {
        0 => (
            counts.behind,
            String::new(),
            "Each group delivers its latest job next.".into(),
        ),
        _ => {
            let max = exact(number(facts, Setting::DebounceMax)?.max(wait_ms));
            let ends = format!("A group is due at most {max} after its first replaced job.");
            (
                counts.behind + counts.delayed,
                format!("waits {}, and ", exact(wait_ms)),
                ends,
            )
        }
    };
    let cause = format!(
        "Debounce is on, with {} waiting. A new job {wait}replaces the waiting one of its \
         ordering group.",
        counted(waiting, "job")
    );
    let draft = Draft::new("debouncing", Severity::Info, cause);
    (waiting > 0).then(|| draft.ends(ends))
}

fn delayed(facts: &Facts<'_>) -> Option<Finding> {
    let (due, count) = (facts.queue.next_due_at?, facts.queue.counts.delayed);
    let is_debounced = debounce_ms(facts).is_some_and(|ms| ms > 0);
    let header = facts.text(Setting::DueHeader);
    let others = [
        is_debounced.then(|| ", the debounce".to_owned()),
        header.map(|it| format!(", the time in header {}", quoted(it))),
        (facts.work.stats.postponed > 0).then(|| ", a postponement".to_owned()),
    ];
    let others: String = others.into_iter().flatten().collect();
    let count = counted(count, "job");
    let mut cause = format!("A publisher's delay{others} or a retry backoff holds back {count}.");
    if let retrying @ 1.. = facts.jobs.outcomes.retrying {
        cause.push_str(&format!(
            " Retries account for {} of them.",
            grouped(retrying)
        ));
    }
    if let Some(percent @ 1..) = number(facts, Setting::RetryJitter) {
        cause.push_str(&format!(" Each retry's delay varies by up to {percent}%."));
    }
    let mut draft = Draft::new("delayed", Severity::Info, cause).ends_at(Some(due));
    if facts.setting(Setting::RetryBackoff).is_none() {
        draft = draft.advice(PACING_ADVICE);
    }
    Some(draft.ends(format!("The next one is due {}.", facts.when(due))))
}

fn invalid_due_headers(facts: &Facts<'_>) -> Option<Finding> {
    let count = Some(facts.work.stats.invalid_due_headers).filter(|it| *it > 0)?;
    let cause = format!(
        "The header {} had an invalid time in {} of the jobs, which were not delayed.",
        quoted(facts.text(Setting::DueHeader)?),
        grouped(count)
    );
    let finding = Draft::new("due_header_invalid", Severity::Info, cause)
        .advice("Have the publisher send ISO 8601, an AMQP timestamp or a Unix time.")
        .ends("The count starts again when the queue gets a new leader.");
    Some(finding)
}

/// `None` unless `debounce` is in effect.
fn debounce_ms(facts: &Facts<'_>) -> Option<u64> {
    let pending = &facts.details().policy.pending;
    number(facts, Setting::Debounce).filter(|_| !pending.iter().any(|it| it == "debounce"))
}

fn number(facts: &Facts<'_>, setting: Setting) -> Option<u64> {
    facts.setting(setting)?.as_integer()?.try_into().ok()
}
