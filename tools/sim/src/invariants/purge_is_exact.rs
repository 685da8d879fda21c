//! A purge deletes exactly the pending messages and reports their number. Leased messages stay.
//!
//! Source: `docs/reference/http-api.md`, purge.

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "a purge is exact";

/// Compares an idle queue's `pending` messages with the number that the purge reported.
pub(crate) fn when_idle(queue: &str, pending: u64, deleted: u64) -> Check {
    ensure(pending == deleted, NAME, || {
        format!("{queue:?} held {pending} messages, and a purge says that it deleted {deleted}")
    })
}
