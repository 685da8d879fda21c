//! Findings about dead letters: those of a source queue, and those that a queue holds.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    DeadLetterProblem, DeadLetterReason,
    settings::{Setting, SettingValue},
};
use tanda_text::{counted, grouped};

use super::{
    Draft, Facts,
    text::{exact_flag, quoted},
};

pub(super) const STORED_ENDS: &str =
    "Dead letters stay until they are redriven or consumed, or a limit removes them.";

/// Where a queue's dead letters go.
#[derive(Clone, Copy)]
pub(super) enum Target<'a> {
    Queue(&'a str),
    Exchange(&'a str),
    /// A queue that the caller may not see.
    Hidden,
}

impl<'a> Target<'a> {
    pub(super) fn of(facts: &'a Facts<'_>) -> Option<Self> {
        let queue = match facts.setting(Setting::DeadLetterQueue) {
            Some(SettingValue::Flag(true)) => {
                facts.details().dead_letter_queue.as_ref()?.0.as_str()
            }
            Some(SettingValue::Text(name)) => &**name,
            _ => return Self::of_exchange(facts),
        };
        Some(match facts.visibility.can_see(queue) {
            true => Self::Queue(queue),
            false => Self::Hidden,
        })
    }

    fn of_exchange(facts: &'a Facts<'_>) -> Option<Self> {
        let name = facts.text(Setting::DeadLetterExchange)?;
        let queue = facts
            .text(Setting::DeadLetterRoutingKey)
            .filter(|_| name.is_empty());
        Some(match queue.is_none_or(|it| facts.visibility.can_see(it)) {
            true => Self::Exchange(name),
            false => Self::Hidden,
        })
    }

    fn describe(self) -> String {
        match self {
            Self::Queue(name) => format!("queue {}", quoted(name)),
            Self::Exchange(name) => format!("exchange {}", quoted(name)),
            Self::Hidden => "queue".to_owned(),
        }
    }

    fn set_object(self, draft: Draft) -> Draft {
        match self {
            Self::Queue(name) => draft.object(ObjectKind::Queue, name),
            Self::Exchange(name) => draft.object(ObjectKind::Exchange, name),
            Self::Hidden => draft,
        }
    }
}

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let (counts, details) = (&facts.queue.counts, facts.details());
    let mut findings = Vec::new();
    if counts.dead_letters_waiting > 0 {
        let waiting = counted(counts.dead_letters_waiting, "dead letter");
        findings.push(unsent(facts, &waiting));
    }
    findings.extend(dropped(facts));
    match &details.dead_letter_queue {
        Some((name, count @ 1..)) if facts.visibility.can_see(name) => {
            let count = counted(*count, "job");
            let cause = format!("The dead-letter queue {} holds {count}.", quoted(name));
            findings.push(stored(facts, name, cause));
        }
        Some(_) => {}
        None => findings.extend(own(facts)),
    }
    findings.extend(sent(facts));
    findings.extend(redrive(facts));
    findings
}

/// The dead letters in the explained queue itself.
pub(super) fn own(facts: &Facts<'_>) -> Option<Finding> {
    let (details, counts) = (facts.details(), &facts.queue.counts);
    let has_any = details.is_dead_letter_queue && counts.depth + counts.in_flight > 0;
    let is_all = has_any && facts.queue.message.is_none();
    let cause = "The queue holds dead letters.".to_owned();
    (is_all || details.dead_letter.is_some()).then(|| stored(facts, &facts.queue.name, cause))
}

/// Dead letters in `queue`. The recorded cause of one of them is appended to `cause`.
pub(super) fn stored(facts: &Facts<'_>, queue: &str, mut cause: String) -> Finding {
    let mut severity = Severity::Warning;
    if let Some((id, it)) = &facts.details().dead_letter {
        let source = it.queue.as_deref();
        // Applications route expired and rejected messages to consumers on purpose.
        if source.is_some() && facts.queue.counts.active_consumers > 0 {
            severity = Severity::Info;
        }
        let source = source.filter(|it| facts.visibility.can_see(it));
        let source = source.map(|it| format!(" from queue {}", quoted(it)));
        let (source, why) = (source.unwrap_or_default(), because(it.reason));
        cause.push_str(&format!(" Job {id} was dead-lettered{source} {why}."));
        // An error often quotes the payload.
        cause.push_str(&match &it.error {
            Some(error) if facts.visibility.can_read(queue) => {
                format!(" The last error was {}.", quoted(error))
            }
            Some(_) => " Seeing its last error needs permission to consume.".to_owned(),
            None => String::new(),
        });
    }
    let peek = facts.commands().queue("queue peek", &[queue], "");
    let redrive = redrive_command(facts, queue, "--dry-run");
    Draft::new("dead_letters", severity, cause)
        .object(ObjectKind::Queue, queue)
        .advice(format!(
            "{peek} shows each job with its reason. Once the cause is fixed, {redrive} shows \
             what a redrive would move back."
        ))
        .ends(STORED_ENDS)
}

/// The redrive that takes messages from the queue or from its dead-letter queue.
fn redrive(facts: &Facts<'_>) -> Option<Finding> {
    let dead_letters = facts.details().dead_letter_queue.as_ref();
    let names = [Some(&facts.queue.name), dead_letters.map(|(name, _)| name)];
    let task = facts
        .redrives
        .iter()
        .find(|it| names.contains(&Some(&it.queue)) && facts.visibility.can_see(&it.queue))?;
    let cause = format!(
        "A redrive of {} is running: it has examined {} of {}, and moved {}.",
        quoted(&task.queue),
        grouped(task.examined),
        counted(task.total, "job"),
        grouped(task.moved),
    );
    let cancel = redrive_command(facts, &task.queue, "--cancel");
    let finding = Draft::new("redrive", Severity::Info, cause)
        .object(ObjectKind::Redrive, &task.id)
        .advice(format!(
            "{cancel} stops it, and leaves the remaining jobs in their queue."
        ))
        .ends("It ends when it has examined those jobs or reached its count.");
    Some(finding)
}

fn redrive_command(facts: &Facts<'_>, queue: &str, flag: &str) -> String {
    let exact = exact_flag(queue);
    facts
        .commands()
        .queue("redrive", &[queue], &format!("{exact} {flag}"))
}

/// `held` names messages that wait for the dead-letter target.
pub(super) fn unsent(facts: &Facts<'_>, held: &str) -> Finding {
    let target = Target::of(facts).map(|it| match it {
        Target::Hidden => " to a queue that you may not see".to_owned(),
        Target::Queue(_) | Target::Exchange(_) => format!(" to {}", it.describe()),
    });
    let cause = format!(
        "The queue has not yet sent {held}{}.",
        target.unwrap_or_default()
    );
    let draft = Draft::new("dead_letters_waiting", Severity::Warning, cause);
    with_problem(facts, draft, facts.queue.dead_letter_problem)
        .ends("The broker keeps each dead letter and retries until its target queues accept it.")
}

fn dropped(facts: &Facts<'_>) -> Option<Finding> {
    let (count, details) = (facts.queue.counts.dead_letters_dropped, facts.details());
    let cause = format!(
        "Since the broker started, {} did not reach every target queue.",
        counted(count, "dead letter")
    );
    let draft = Draft::new("dead_letters_dropped", Severity::Warning, cause);
    let finding = with_problem(facts, draft, details.last_dead_letter_drop)
        .ends("Those jobs are lost, and so are later ones until the cause is fixed.");
    (count > 0).then_some(finding)
}

fn with_problem(facts: &Facts<'_>, draft: Draft, problem: Option<DeadLetterProblem>) -> Draft {
    let Some(target) = Target::of(facts) else {
        return draft;
    };
    let (draft, commands) = (target.set_object(draft), facts.commands());
    let advice = match (target, problem) {
        (_, None) => return draft,
        (Target::Hidden, Some(_)) => "Ask an administrator to check the target queue.".to_owned(),
        (Target::Queue(name), Some(DeadLetterProblem::Refused)) => format!(
            "That queue is full or refuses them, and {} shows why. Redrive or consume its \
             jobs, or raise its limit.",
            commands.queue("queue explain", &[name], "")
        ),
        (Target::Queue(name), Some(DeadLetterProblem::NoRoute)) => format!(
            "The queue {} does not exist. Create it, or name another {}.",
            quoted(name),
            facts.where_to_set(Setting::DeadLetterQueue, "NAME")
        ),
        (Target::Queue(_), Some(DeadLetterProblem::Cycle | DeadLetterProblem::Limit)) => format!(
            "The dead-letter targets form a loop. Name another queue {}.",
            facts.where_to_set(Setting::DeadLetterQueue, "NAME")
        ),
        (_, Some(problem)) => format!("Fix the cause: {}.", problem.advice()),
    };
    draft.advice(advice)
}

/// What the queue has sent to a target other than its automatic dead-letter queue.
fn sent(facts: &Facts<'_>) -> Option<Finding> {
    let (count, details) = (facts.queue.counts.dead_lettered, facts.details());
    let target =
        Target::of(facts).filter(|_| count > 0 && details.dead_letter_exchange.is_some())?;
    let cause = format!(
        "Since the broker started, the queue has sent {} to the dead-letter {}, the last one {}.",
        counted(count, "job"),
        target.describe(),
        because(details.last_dead_letter_reason?)
    );
    let draft = target.set_object(Draft::new("dead_lettered", Severity::Info, cause));
    Some(match target {
        Target::Hidden => draft.ends("The dead letters stay in that queue."),
        Target::Queue(name) => {
            let peek = facts.commands().queue("queue peek", &[name], "");
            draft
                .advice(format!("{peek} shows each job with its reason."))
                .ends("The dead letters stay in that queue.")
        }
        Target::Exchange(name) => {
            let bindings = facts.commands().bindings(name);
            draft
                .advice(format!(
                    "{bindings} shows the queues that the exchange can route to."
                ))
                .ends("The dead letters stay in the queues that the exchange routed them to.")
        }
    })
}

/// A clause about one message, with the reason's code.
pub(super) fn because(reason: DeadLetterReason) -> String {
    let clause = match reason {
        DeadLetterReason::Rejected => "a consumer rejected it",
        DeadLetterReason::Expired => "its TTL expired",
        DeadLetterReason::MaxLength => "the queue was full",
        DeadLetterReason::DeliveryLimit => "it was requeued too often",
        DeadLetterReason::MaxAttempts => "its last attempt failed",
        DeadLetterReason::LeaseExpired => "the lease of its last attempt expired",
        DeadLetterReason::OnFailure => "the on_failure script decided so",
        DeadLetterReason::Unclassified => "the on_enqueue script failed on it",
    };
    format!("because {clause} ({})", reason.name())
}
