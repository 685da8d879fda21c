//! Compares the numbers of queues in the groups.

use std::sync::Arc;

use tanda_model::cluster::copy::MoveProgress;
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupId, Millis, QueueId, QueueMove, QueuesByGroup};

use super::running_move::RunningMove;
use super::table::Moves;
use crate::leader::groups::placement::directory::Directory;
use crate::leader::store::QueueStore;

/// The queues that one search for a queue to move visits.
const SEARCH_QUEUES: u32 = 4096;

const IDLE_MS: u64 = 1_000;

const BALANCE_EVERY_MS: u64 = 20;

/// Chooses queues to move out of crowded groups.
#[derive(derive_more::Constructor)]
pub(crate) struct Balancer<'a> {
    store: &'a QueueStore,
    directory: &'a Directory,
    moves: &'a mut Moves,
}

impl Balancer<'_> {
    /// Returns the next queue to move and its destination, if a search is due and finds one.
    pub(super) fn next_move(&mut self, now: Millis) -> Option<(QueueIndex, GroupId)> {
        self.moves.balance_at.filter(|at| *at <= now)?;
        let (found, has_more) = self.balance(now);
        let pause_ms = if has_more { BALANCE_EVERY_MS } else { IDLE_MS };
        self.moves.balance_at = Some(now.after_ms(pause_ms));
        found
    }

    /// Finds a queue to move out of the meta group, or away from a node that leads over 10 % more
    /// than another. Also returns whether to search again soon: the pause after each round limits
    /// the attempts to move queues that are too long.
    fn balance(&mut self, now: Millis) -> (Option<(QueueIndex, GroupId)>, bool) {
        if !self.moves.running.is_empty() {
            return (None, true);
        }
        let is_paused = now < self.moves.held_until.max(self.moves.pinned_until);
        let (directory, hints) = (&self.directory, &self.directory.hints);
        let Some(to) = directory.emptiest(hints, None).filter(|_| !is_paused) else {
            return (None, false);
        };
        let is_above = |count: u32, fewest: u32| count > fewest + (fewest / 10).max(1);
        let is_crowded = |group: GroupId| {
            let hint = hints.iter().find(|it| it.group == group && it.is_open);
            hint.is_some_and(|it| match it.leader == to.leader {
                true => is_above(directory.queues_in(group), directory.queues_in(to.group)),
                false => is_above(
                    directory.led_by(hints, it.leader),
                    directory.led_by(hints, to.leader),
                ),
            })
        };
        let crowded: Vec<_> = hints
            .iter()
            .map(|it| it.group)
            .filter(|it| is_crowded(*it))
            .collect();
        if crowded.is_empty() && directory.queues_in(GroupId::META) == 0 {
            return (None, false);
        }
        let (queues, start) = (self.store.queues(), self.moves.cursor);
        let end = queues.end().min(start.saturating_add(SEARCH_QUEUES));
        let found = (start..end).find(|index| {
            let queue = queues.get(*index).filter(|it| !it.is_dead_letter());
            queue.is_some_and(|it| match it.placement() {
                QueuePlacement::In(group) => {
                    crowded.contains(&group) && self.directory.is_settled(self.store, *index)
                }
                home @ (QueuePlacement::Here { .. }
                | QueuePlacement::Frozen
                | QueuePlacement::Copying
                | QueuePlacement::Creating(_)
                | QueuePlacement::Moving { .. }
                | QueuePlacement::Activating(_)) => home.is_here() && !it.is_transient(),
            })
        });
        let next = found.map_or(end, |index| index + 1);
        let has_wrapped = next >= queues.end();
        self.moves.cursor = if has_wrapped { 0 } else { next };
        (found.map(|index| (index, to.group)), !has_wrapped)
    }

    pub(crate) fn queues_by_group(&self) -> QueuesByGroup {
        if !self.store.config().has_groups {
            let count = u32::try_from(self.store.queues().sources().total()).unwrap_or(u32::MAX);
            let (queues, moves) = (vec![count], Vec::new());
            return QueuesByGroup { queues, moves };
        }
        let counts = &self.directory.counts;
        let last = counts.last_key_value().map_or(0, |(group, _)| group.0);
        let queues = (0..=last).map(|it| self.directory.queues_in(GroupId(it)));
        QueuesByGroup {
            queues: queues.collect(),
            moves: self.describe_moves(),
        }
    }

    pub(crate) fn move_progress(&self) -> Vec<MoveProgress> {
        let describe = |(id, it): (&QueueId, &RunningMove)| {
            let identity = self.store.queue(self.store.index_of(*id)?).identity();
            Some(MoveProgress {
                vhost: self.store.lookup().vhost_text(identity.vhost),
                queue: Arc::clone(&identity.name),
                progress: it.pace.last.map(|_| it.pace.progress)?,
                is_paused: it.is_paused(),
            })
        };
        self.moves.running.iter().filter_map(describe).collect()
    }

    fn describe_moves(&self) -> Vec<QueueMove> {
        let describe = |(id, it): (&QueueId, &RunningMove)| {
            let identity = self.store.queue(self.store.index_of(*id)?).identity();
            Some(QueueMove {
                vhost: self.store.lookup().vhost_text(identity.vhost),
                queue: Arc::clone(&identity.name),
                from: it.from,
                to: it.to,
            })
        };
        self.moves.running.iter().filter_map(describe).collect()
    }
}
