//! A planned change of leader fails no request.
//!
//! Source: `docs/operations/cluster.md`, "What clients see".

use tanda_model::{Event, Outcome};

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "a drain fails no request";

/// Checks an event that a member passes to a connection during or after a drain.
pub(crate) fn on_released(conn: u64, event: &Event) -> Check {
    // A queue causes a partial outcome, with or without a drain.
    let has_failed =
        matches!(event, Event::Unavailable { outcome, .. } if *outcome != Outcome::Partial);
    ensure(!has_failed, NAME, || format!("c{conn} got {event:?}"))
}
