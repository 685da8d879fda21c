//! The broker reopens and becomes idle after every fault that it guarantees to survive.
//!
//! Source: `docs/development/formats/log.md`, "Recovery" and "Errors": a torn tail is not
//! corruption; a failed write or sync poisons the log until restart; a full disk is an alarm.

use tanda_node::{NodeStats, OpenError};

use crate::cluster::ClusterCounts;
use crate::failure::{Check, Violation, ensure};
use crate::host::StartError;

pub(crate) const NAME: &str = "the broker recovers";

/// The queue for which dead letters wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LetterTarget {
    pub(crate) is_restricted: bool,
    pub(crate) ready: u64,
}

/// One attempt to back up the idle broker.
pub(crate) struct IdleBackup {
    pub(crate) is_done: bool,
    pub(crate) is_repeat: bool,
    pub(crate) before: ClusterCounts,
    pub(crate) after: ClusterCounts,
}

impl IdleBackup {
    /// Rebalancing may move a leadership or a replica, which excuses the first failure.
    pub(crate) fn needs_repeat(&self) -> Result<bool, Violation> {
        let moves = |it: &ClusterCounts| it.leaders + it.discards;
        let is_excused = !self.is_repeat && moves(&self.after) > moves(&self.before);
        ensure(self.is_done || is_excused, NAME, || {
            "an idle broker takes no backup".to_owned()
        })?;
        Ok(!self.is_done)
    }
}

/// A queue that is restricted for its memory takes no dead letters until it has been consumed.
pub(crate) fn on_waiting_letters(source: &str, count: u64, target: Option<LetterTarget>) -> Check {
    let is_excused = target.is_some_and(|it| it.is_restricted && it.ready > 0);
    ensure(is_excused, NAME, || {
        format!("{count} dead letters of {source:?} do not leave")
    })
}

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
