//! A publish that follows a confirmed bind or unbind sees it, on any node.
//!
//! Source: `docs/development/internals/invariants.md`, "Clusters".

use tanda_model::PublishResult;

use crate::coverage::{CheckCounter, Skippable};
use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "a confirmed binding applies on every node";

/// Checks a publish that was sent and answered while the key's binding did not change. `result` is
/// `None` if the request has failed.
pub(crate) fn on_published(
    checks: &CheckCounter,
    key: u64,
    is_bound: bool,
    result: Option<PublishResult>,
) -> Check {
    let has_failed = matches!(result, None | Some(PublishResult::Refused(_)));
    if checks.skips(Skippable::BINDINGS_APPLY, has_failed) {
        return Ok(());
    }
    ensure(
        is_bound != (result == Some(PublishResult::Unroutable)),
        NAME,
        || {
            let change = if is_bound { "bind" } else { "unbind" };
            format!("a publish after the {change} of key {key} got {result:?}")
        },
    )
}
