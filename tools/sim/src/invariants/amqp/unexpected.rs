//! The broker follows AMQP and FireMQ: frames parse, responses match requests, each confirm arrives
//! once, and channels and connections close only for reasons that a correct client may meet.
//!
//! Source: the AMQP 0-9-1 specification, `amqp0-9-1.pdf`; `docs/reference/amqp.md`, "Publish
//! errors"; `firemq.md`, "Replies" and "Publishing".

use tanda_model::Outcome;

use crate::failure::{Check, Violation, ensure};

pub(crate) const NAME: &str = "the broker speaks AMQP";

/// Part of the error for a commit whose acknowledgements have lost their leases.
pub(crate) const LOST_LEASE: &str = "a message that the broker has requeued";

pub(crate) fn of(detail: String) -> Violation {
    Violation {
        invariant: NAME,
        detail,
    }
}

/// The outcome that an error reports, if a cluster could not complete the request.
pub(crate) fn unavailable(text: &str) -> Option<Outcome> {
    let mut outcomes = [Outcome::NotExecuted, Outcome::Unknown, Outcome::Partial].into_iter();
    outcomes.find(|it| text.contains(&it.to_string()))
}

/// Checks the reason for which the broker closed a channel or connection.
pub(crate) fn on_close(code: u16, text: &str) -> Check {
    let is_allowed = match code {
        // The log has failed, or memory or disk are full.
        541 | 506 | 320 => true,
        406 => [
            "a message was not taken",
            "partial tx completion",
            "low on memory",
        ]
        .iter()
        .any(|it| text.contains(it)),
        _ => false,
    };
    ensure(is_allowed, NAME, || format!("closed with {code}: {text}"))
}
