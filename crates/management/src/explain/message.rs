//! Findings about one message.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    MessageId, MessageStatus, Millis,
    manage::{
        browse::MessageState,
        consumers::{ConsumerInfo, ConsumerStatus},
    },
    settings::Setting,
};
use tanda_text::{counted, grouped};

use super::{
    Draft, Facts, arrivals, consumers, controls, cooldowns, dead_letters, delays, history,
    text::quoted, waiting,
};

/// Any pause or limit, then the message's state, followed by what that state depends on.
pub(super) fn findings(facts: &Facts<'_>, id: MessageId, status: &MessageStatus) -> Vec<Finding> {
    let mut findings = holds(facts, status);
    if let Some(pause) = waiting_key(facts).and_then(|it| controls::key_pause(facts, it))
        && findings
            .iter()
            .all(|it| paused_key(it) != paused_key(&pause))
    {
        findings.push(pause);
    }
    if findings.iter().all(|it| it.code != "cooling_down") {
        findings.extend(waiting_key(facts).and_then(|it| cooldowns::of_key(facts, it)));
    }
    let is_held = !findings.is_empty();
    findings.push(state(facts, id, status));
    if let MessageStatus::Ready {
        is_oversized: false,
        ..
    } = status
        && !is_held
    {
        findings.extend(consumers::delivery(facts));
        findings.extend(consumers::standby(facts));
    }
    if !matches!(status, MessageStatus::DeadLettered { .. }) {
        findings.extend(dead_letters::own(facts));
    }
    findings.extend(history::last_failure(facts, id));
    findings
}

fn paused_key(finding: &Finding) -> Option<&str> {
    let object = finding.object.as_ref()?;
    (finding.code == "paused" && object.kind == ObjectKind::FairnessKey).then_some(&object.name)
}

/// The pauses and limits that a message waits for. Only the status of a ready one has its key.
fn holds(facts: &Facts<'_>, status: &MessageStatus) -> Vec<Finding> {
    if let MessageStatus::Ready { fairness_key, .. } = status {
        controls::of_message(facts, fairness_key)
    } else if let MessageStatus::Behind { head_place, .. } = status {
        holds(facts, head_place)
    } else if let MessageStatus::Delayed { .. } | MessageStatus::Throttled { .. } = status {
        controls::of_queue(facts).into_iter().collect()
    } else {
        Vec::new()
    }
}

/// The key of a message that waits for a delivery, and is not ready.
fn waiting_key<'a>(facts: &Facts<'a>) -> Option<&'a str> {
    let message = facts.message?.message.as_ref()?;
    let waits = matches!(
        message.state,
        MessageState::Delayed
            | MessageState::Throttled
            | MessageState::Behind
            | MessageState::Stopped
    );
    waits.then_some(&message.fairness_key)
}

const STOPPED: &str = "is waiting for order after a parked job, whose ordering group is unknown";

/// Where a message is.
pub(super) fn state(facts: &Facts<'_>, id: MessageId, status: &MessageStatus) -> Finding {
    let draft = |code: &str, state: &str| {
        let cause = format!("Job {id} {state}.");
        Draft::new(code, Severity::Info, cause).object(ObjectKind::Message, id)
    };
    let holder = || facts.state().holder(status);
    match status {
        MessageStatus::Unknown => {
            draft("message_not_found", "is not in this queue").ends(history::departure(facts))
        }
        MessageStatus::Ready {
            is_oversized: true, ..
        } => waiting::oversized(format!("Job {id} exceeds"), Some(id)),
        MessageStatus::Ready {
            fairness_key: key,
            ahead_in_key,
            keys_in_ring,
            ..
        } => draft("message_ready", &ready(key, *ahead_in_key, *keys_in_ring)).ends(turn(facts)),
        MessageStatus::Delayed { due_at, attempts } => {
            delays::of_message(facts, id, *due_at, *attempts)
        }
        MessageStatus::Throttled {
            throttle, bucket, ..
        } => waiting::throttled(facts, &format!("job {id}"), throttle, bucket),
        MessageStatus::Behind { head, head_place } => {
            let group = facts.details().groups.iter().find(|it| it.head == *head);
            let head = state(facts, *head, head_place);
            waiting::behind(facts, &format!("job {id}"), group, head)
        }
        MessageStatus::Leased {
            expires_at,
            attempts,
            ..
        } => leased(facts, id, *expires_at, *attempts, holder()),
        MessageStatus::Parked {
            tries,
            error,
            next_try_at,
            ..
        } => {
            let tries = counted((*tries).into(), "time");
            let cause = format!("Job {id} is parked: on_enqueue failed on it {tries}.");
            parked(facts, &cause, error.as_deref(), *next_try_at)
        }
        MessageStatus::Stopped {
            first_unclassified,
            place,
        } => {
            let mut first = state(facts, *first_unclassified, place);
            first.cause = format!("Job {id} {STOPPED}. {}", first.cause);
            first
        }
        MessageStatus::Deciding { attempts } => {
            let attempts = counted((*attempts).into(), "time");
            draft("script_deciding", &format!("has failed {attempts}"))
                .ends("The on_failure script is deciding whether to retry or dead-letter it.")
        }
        MessageStatus::Redriving => draft("redrive", "is held by a redrive")
            .ends("It is moved or released before the redrive ends."),
        MessageStatus::DeadLettering { reason } => {
            dead_letters::unsent(facts, &format!("job {id} ({reason})"))
        }
        MessageStatus::DeadLettered { queue } => dead_lettered(facts, id, queue),
    }
}

fn dead_lettered(facts: &Facts<'_>, id: MessageId, queue: &str) -> Finding {
    if !facts.visibility.can_see(queue) {
        let cause = format!("Job {id} is in a dead-letter queue that you may not see.");
        let draft = Draft::new("dead_letters", Severity::Warning, cause);
        return draft.ends(dead_letters::STORED_ENDS);
    }
    let name = quoted(queue);
    let cause = format!("Job {id} is in the dead-letter queue {name}.");
    dead_letters::stored(facts, queue, cause)
}

fn turn(facts: &Facts<'_>) -> &'static str {
    match facts.text(Setting::PriorityScope) {
        Some("key") => "It is delivered in its tenant's turn, within which its priority applies.",
        Some(_) | None => "It is delivered in its turn, when a consumer can take it.",
    }
}

fn ready(fairness_key: &str, ahead: u64, keys: u64) -> String {
    let lane = match fairness_key {
        "" => "without a tenant".to_owned(),
        key => format!("of tenant {}", quoted(key)),
    };
    let turns = match keys {
        0 | 1 => String::new(),
        keys => format!("; {} tenants take turns", grouped(keys)),
    };
    format!("is ready, after {} {lane}{turns}", counted(ahead, "job"))
}

fn leased(
    facts: &Facts<'_>,
    id: MessageId,
    expires_at: Option<Millis>,
    attempt: u32,
    holder: Option<&ConsumerInfo>,
) -> Finding {
    let name = match holder.map(|it| (it.status, consumers::identity(facts, it))) {
        None => "a consumer that has unsubscribed or disconnected".to_owned(),
        Some((ConsumerStatus::Fetching, name)) => format!("a client that fetched it, {name}"),
        Some((ConsumerStatus::Cancelled, name)) => format!("the cancelled consumer {name}"),
        Some((_, name)) => format!("consumer {name}"),
    };
    let ends = match expires_at {
        Some(at) => format!(
            "The lease ends {}, unless it is settled or extended.",
            facts.when(at)
        ),
        None => format!(
            "The job stays there until the consumer settles it or disconnects.{}",
            holder
                .map(|it| consumers::ack_timeout(facts, it))
                .unwrap_or_default()
        ),
    };
    let cause = format!("Job {id} is in flight to {name}, on attempt {attempt}.");
    let draft = Draft::new("in_flight", Severity::Info, cause).ends_at(expires_at);
    match holder {
        Some(holder) => draft.object(ObjectKind::Consumer, &holder.tag).ends(ends),
        None => draft.object(ObjectKind::Message, id).ends(ends),
    }
}

fn parked(facts: &Facts<'_>, cause: &str, error: Option<&str>, next: Option<Millis>) -> Finding {
    let also = next.map(|at| format!(" {}, and", facts.when(at)));
    let also = also.unwrap_or_default();
    arrivals::parked(facts, cause, error)
        .ends_at(next)
        .ends(format!(
            "The broker tries again{also} when the script changes."
        ))
}
