//! The meta group's running moves, and the times at which others may begin.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::cluster::copy::CopyRequest;
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{Millis, QueueId, RemainingGraces};

use super::running_move::RunningMove;

/// Balancing starts once the groups' leaders have stayed in place for this long.
const CALM_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Moves {
    pub(super) running: BTreeMap<QueueId, RunningMove>,
    /// The number of moves that have paused their queue.
    pub(super) pauses: u64,
    /// `None` while balancing is off.
    pub(super) balance_at: Option<Millis>,
    pub(super) pinned_until: Millis,
    /// Where the search for a queue to move continues.
    pub(super) cursor: QueueIndex,
    /// Nothing moves between groups until then, because a backup is starting.
    pub(crate) held_until: Millis,
    /// The number of holds that have begun.
    pub(super) holds: u64,
    /// The engine takes these after each call of the [`super::coordinator::Mover`].
    pub(crate) local: VecDeque<LocalStep>,
}

impl Moves {
    pub(crate) fn on_hints(&mut self, now: Millis, may_balance: bool, has_changed: bool) {
        if !may_balance {
            self.balance_at = None;
        } else if has_changed || self.balance_at.is_none() {
            self.balance_at = Some(now.after_ms(CALM_MS));
        }
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let retries = self.running.values().filter_map(|it| it.retry_at);
        retries.chain(self.balance_at).min()
    }
}

/// A step of a move that the meta group must take itself, because it holds the queue.
#[derive(Debug)]
pub(crate) enum LocalStep {
    /// The request, and the placement that the queue gets when it is frozen.
    Read(CopyRequest, QueuePlacement),
    EndCopy(QueueId),
    Thaw(QueueIndex, RemainingGraces),
}
