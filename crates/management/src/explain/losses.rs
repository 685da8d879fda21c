//! The ways in which a queue loses work, with their causes and remedies.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{DepartureReason as Reason, JobOption, Ledger, Limit, PublishError};
use tanda_text::counted;

use super::{Draft, Facts, text::Commands};

/// How a message has failed to be completed. An operator's removals, duplicates and debounced
/// messages are no losses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Expired,
    Overflowed,
    Rejected,
    /// No target took the dead letter.
    Unrouted,
    Refused,
    DeadLetteredFailed,
    DeadLetteredExpired,
    DeadLetteredOverflowed,
}

impl Loss {
    pub(crate) const ALL: [Self; 8] = [
        Self::Expired,
        Self::Overflowed,
        Self::Rejected,
        Self::Unrouted,
        Self::Refused,
        Self::DeadLetteredFailed,
        Self::DeadLetteredExpired,
        Self::DeadLetteredOverflowed,
    ];

    pub(crate) fn count(self, ledger: &Ledger) -> u64 {
        let reasons: &[_] = match self {
            Self::Expired => &[Reason::DroppedExpired],
            Self::Overflowed => &[Reason::DroppedOverflow],
            Self::Rejected => &[Reason::DroppedRejected, Reason::DroppedDeliveryLimit],
            Self::Unrouted => &[Reason::DeadLetterDropped],
            Self::Refused => return ledger.refused,
            Self::DeadLetteredFailed => &[
                Reason::DeadLetteredRejected,
                Reason::DeadLetteredDeliveryLimit,
            ],
            Self::DeadLetteredExpired => &[Reason::DeadLetteredExpired],
            Self::DeadLetteredOverflowed => &[Reason::DeadLetteredOverflow],
        };
        reasons.iter().map(|it| ledger.departed(*it)).sum()
    }

    pub(crate) const fn is_dead_lettered(self) -> bool {
        matches!(
            self,
            Self::DeadLetteredFailed | Self::DeadLetteredExpired | Self::DeadLetteredOverflowed
        )
    }

    /// Whether `expect-drops` covers the loss. `refusal` is the queue's last one.
    pub(crate) fn can_be_expected(self, refusal: Option<PublishError>) -> bool {
        let is_full = matches!(
            refusal,
            Some(PublishError::QueueFull | PublishError::Limited(Limit::KeyLength(..)))
        );
        self != Self::Unrouted && (self != Self::Refused || is_full)
    }
}

/// The sentences about one kind of loss.
pub(crate) struct LossText<'a> {
    pub(crate) loss: Loss,
    pub(crate) refusal: Option<PublishError>,
    pub(crate) queue: &'a str,
    pub(crate) commands: Commands<'a>,
}

impl LossText<'_> {
    pub(crate) fn cause(&self, count: u64) -> String {
        let (verb, why) = match self.loss {
            Loss::Expired => ("dropped", "their TTL ended before a consumer took them"),
            Loss::Overflowed => ("dropped", "it was full"),
            Loss::Rejected => ("dropped", "they failed and it has no dead-letter target"),
            Loss::Unrouted => ("dropped", "no queue took them as dead letters"),
            Loss::Refused => ("refused", self.refusal().0),
            Loss::DeadLetteredFailed => ("dead-lettered", "they failed"),
            Loss::DeadLetteredExpired => ("dead-lettered", "their TTL ended"),
            Loss::DeadLetteredOverflowed => ("dead-lettered", "it was full"),
        };
        let count = counted(count, "job");
        format!("The queue has {verb} {count}, because {why}.")
    }

    pub(crate) fn advice(&self) -> String {
        let command = |verb, flags| self.commands.queue(verb, &[self.queue], flags);
        let explain = command("queue explain", "");
        let remedy = match self.loss {
            Loss::Expired | Loss::DeadLetteredExpired => {
                "Start more consumers, or raise message-ttl or the jobs' own TTL.".to_owned()
            }
            Loss::Overflowed | Loss::DeadLetteredOverflowed => {
                "Start more consumers, or raise max-length or max-length-bytes.".to_owned()
            }
            Loss::Rejected => {
                "Fix the consumer, and set dead-letter-queue to keep such jobs.".to_owned()
            }
            Loss::Unrouted => {
                format!("Create, bind or empty the dead-letter target. {explain} names it.")
            }
            Loss::Refused => format!("{} {explain} shows the details.", self.refusal().1),
            Loss::DeadLetteredFailed => {
                format!("Fix the consumer. {explain} shows where the dead letters go.")
            }
        };
        if !self.loss.can_be_expected(self.refusal) {
            return remedy;
        }
        let accept = command("queue update", " --expect-drops=true");
        format!("{remedy} If the loss is intended, run {accept}.")
    }

    /// The cause and the remedy.
    const fn refusal(&self) -> (&'static str, &'static str) {
        use PublishError as E;
        match self.refusal {
            Some(E::QueueFull) => (
                "it was full",
                "Start more consumers, or raise max-length or max-length-bytes.",
            ),
            Some(E::Limited(Limit::KeyLength(..))) => (
                "their tenant was at its length limit",
                "Start more consumers, or raise max-length-per-key.",
            ),
            Some(E::Limited(Limit::StoredBytes(_))) => (
                "a quota of stored bytes was reached",
                "Start more consumers, or raise the quota's max-stored-bytes.",
            ),
            Some(E::Limited(Limit::KeyJobBatches)) => (
                "their tenant had too many unfinished batches",
                "Have the application close or cancel its batches.",
            ),
            Some(E::Limited(_)) => (
                "memory was short",
                "Start more consumers, or raise memory.limit.",
            ),
            Some(E::ScriptFailed) => ("its on_enqueue script failed", "Correct the script."),
            Some(E::ScriptTimedOut | E::Overloaded) => {
                ("its on_enqueue script was too slow", "Speed up the script.")
            }
            Some(E::OrderingKeyMissing) => (
                "they lacked its ordering key",
                "Correct the publisher or ordering-key.",
            ),
            Some(E::InvalidHeader) => (
                "the header with their priority, TTL or batch was invalid",
                "Correct the publisher.",
            ),
            Some(E::Ignored(JobOption::Priority)) => (
                "it would have ignored their priority",
                "Set priority-header to tanda-priority, and max-priority above 0.",
            ),
            Some(E::Ignored(JobOption::Ttl)) => (
                "it would have ignored their TTL",
                "Set ttl-header to tanda-ttl-ms.",
            ),
            Some(E::Ignored(JobOption::IdempotencyKey)) => (
                "its dedup-key would have overridden their idempotency key",
                "Correct the publisher, or unset dedup-key.",
            ),
            Some(E::Ignored(JobOption::DueTime)) => (
                "their due time was invalid",
                "Correct the publisher or due-header.",
            ),
            Some(E::TooLarge) => (
                "they were too large",
                "Send smaller jobs, or raise limits.max_message.",
            ),
            Some(E::Storage) => ("the disk was full or had failed", "Check the disk."),
            _ => ("it could not accept them", "Check the publishers' errors."),
        }
    }
}

/// What the queue has dropped since its creation. Other findings cover dead letters and limits.
pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    const WARNING_PERCENT: u64 = 5;
    let outcomes = &facts.jobs.outcomes;
    let describe = |loss: Loss| {
        let count = Some(loss.count(&outcomes.ledger)).filter(|it| *it > 0)?;
        let text = LossText {
            loss,
            refusal: None,
            queue: &facts.queue.name,
            commands: facts.commands(),
        };
        let is_common = 100 * count >= WARNING_PERCENT * outcomes.ledger.arrived;
        let draft = match (outcomes.expectations.expects_drops, is_common) {
            (true, _) => Draft::new("dropped", Severity::Info, text.cause(count)),
            (false, false) => {
                Draft::new("dropped", Severity::Info, text.cause(count)).advice(text.advice())
            }
            (false, true) => {
                Draft::new("dropped", Severity::Warning, text.cause(count)).advice(text.advice())
            }
        };
        let arrived = counted(outcomes.ledger.arrived, "job");
        let ends = format!("The count covers the queue's whole life, with {arrived} in all.");
        Some(draft.object(ObjectKind::Queue, text.queue).ends(ends))
    };
    let all = [Loss::Expired, Loss::Overflowed, Loss::Rejected];
    let mut findings = Vec::from_iter(all.into_iter().filter_map(describe));
    // A nack and most results of Fila have no text.
    if let Some(PublishError::Ignored(option)) = outcomes.refusal {
        let cause = format!("The queue has refused a job: {}.", option.refusal());
        let draft = Draft::new("refusing", Severity::Info, cause);
        findings.push(draft.ends("The finding ends with another refusal, or a new leader."));
    }
    findings
}
