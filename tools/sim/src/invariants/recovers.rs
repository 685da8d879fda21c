//! The broker reopens and becomes idle after every fault that it guarantees to survive.
//!
//! Source: `docs/development/formats/log.md`, "Recovery" and "Errors": a torn tail is not
//! corruption; a failed write or sync poisons the log until restart; a full disk is an alarm.

use tanda_node::{NodeStats, OpenError};

use crate::failure::Violation;
use crate::host::StartError;

pub(crate) const NAME: &str = "the broker recovers";

/// Startup may fail with an injected I/O error, but never with corruption. A conversion also
/// writes to the log.
pub(crate) fn on_start_failed(
    error: &StartError,
    disk_is_sound: bool,
    is_converting: bool,
) -> Result<(), Violation> {
    let is_disk = match error {
        StartError::Open(error) | StartError::Member(tanda_cluster::OpenError::Node(error)) => {
            matches!(error, OpenError::Log(tanda_wal::OpenError::Disk(_)))
        }
        StartError::Member(
            tanda_cluster::OpenError::Refused(_) | tanda_cluster::OpenError::Removed,
        ) => is_converting,
        StartError::Keys => true,
    };
    if is_disk && !disk_is_sound {
        return Ok(());
    }
    Err(Violation {
        invariant: NAME,
        detail: format!("the node does not open: {error}"),
    })
}

/// An empty broker accepts publishes again, and restricts no queue or virtual host.
pub(crate) fn has_room(stats: &NodeStats) -> Result<(), Violation> {
    if !stats.memory_full && !stats.storage_full && stats.restrictions.is_empty() {
        return Ok(());
    }
    Err(Violation {
        invariant: NAME,
        detail: format!("an empty broker refuses publishes: {stats:?}"),
    })
}

pub(crate) fn stuck(detail: &str) -> Violation {
    Violation {
        invariant: NAME,
        detail: detail.to_owned(),
    }
}
