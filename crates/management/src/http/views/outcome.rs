//! Says how a job ended.

use tanda_api::message::{MessageOutcome, OutcomeKind as Kind};
use tanda_model::{DepartureReason as Reason, manage::messages::KeyOutcome};

const UNRECORDED: (Kind, &str) = (
    Kind::Unknown,
    "it left before the upgrade to a release that records outcomes",
);

pub(crate) fn describe(outcome: KeyOutcome) -> MessageOutcome {
    let (kind, summary) = outcome.reason().map_or(UNRECORDED, meaning);
    // An ack in the dead-letter queue does not mean that the job has succeeded.
    let (kind, summary) = match outcome.from_dead_letter_queue {
        true => (
            Kind::DeadLettered,
            format!("it left the dead-letter queue, because {summary}"),
        ),
        false => (kind, summary.to_owned()),
    };
    MessageOutcome {
        kind,
        reason: outcome.reason().map(|it| it.name().to_owned()),
        from_dead_letter_queue: outcome.from_dead_letter_queue,
        at_ms: outcome.at.0,
        summary,
    }
}

pub(crate) const fn meaning(reason: Reason) -> (Kind, &'static str) {
    const REJECTED: &str = "it was rejected or had used up its attempts";
    const EXPIRED: &str = "its TTL had passed";
    const OVERFLOW: &str = "the queue was full";
    const LIMIT: &str = "it was requeued, or failed on_enqueue, too often";
    match reason {
        Reason::Acknowledged => (Kind::Completed, "a consumer acknowledged it"),
        Reason::DeliveredNoAck => (
            Kind::Delivered,
            "it went to a consumer that does not acknowledge",
        ),
        Reason::DeadLetteredRejected => (Kind::DeadLettered, REJECTED),
        Reason::DeadLetteredExpired => (Kind::DeadLettered, EXPIRED),
        Reason::DeadLetteredOverflow => (Kind::DeadLettered, OVERFLOW),
        Reason::DeadLetteredDeliveryLimit => (Kind::DeadLettered, LIMIT),
        Reason::DroppedRejected => (Kind::Failed, REJECTED),
        Reason::DroppedDeliveryLimit => (Kind::Failed, LIMIT),
        Reason::DroppedExpired => (Kind::Expired, EXPIRED),
        Reason::DroppedOverflow => (Kind::Dropped, OVERFLOW),
        Reason::DeadLetterDropped => (Kind::Dropped, "no queue took its dead letter"),
        Reason::LateDuplicate => (Kind::Dropped, "on_enqueue gave it another job's key"),
        Reason::NotRecovered => (Kind::Dropped, "the broker could not recover it"),
        Reason::QueueDeleted | Reason::QueueExpired => (Kind::Dropped, "the queue was deleted"),
        Reason::Purged => (Kind::Purged, "the queue was purged"),
        Reason::Cancelled => (Kind::Cancelled, "a request cancelled or removed it"),
        Reason::Redriven => (Kind::Redriven, "a redrive moved it to another queue"),
        Reason::Replaced => (
            Kind::Replaced,
            "a later job of its ordering group replaced it",
        ),
        Reason::Other => (Kind::Unknown, "a later release has recorded a new reason"),
    }
}
