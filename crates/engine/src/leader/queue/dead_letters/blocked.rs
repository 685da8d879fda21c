//! The letters that wait for each obstacle, and when to try the first of them again.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::dead_letter::relay::{Obstacle, Outcome, Wait};
use tanda_model::{DeadLetterProblem, Millis};

/// The pause after a retry that sends something. It doubles with each one that sends nothing.
pub(super) const RETRY_MS_MIN: u64 = 10;
pub(super) const RETRY_MS_MAX: u64 = 1_000;

/// Further obstacles count as [`Obstacle::Other`].
const OBSTACLES_MAX: usize = 1024;

/// A letter with several targets can be in several lists.
#[derive(Debug, Default)]
pub(super) struct BlockedLists {
    lists: BTreeMap<Obstacle, List>,
    due: BTreeSet<(Millis, Obstacle)>,
    entry_count: usize,
}

#[derive(Debug)]
struct List {
    positions: BTreeSet<u64>,
    problem: DeadLetterProblem,
    due: Millis,
    pause_ms: u64,
    /// The letters in the next retry. A target that stays full costs only one.
    window: usize,
}

impl BlockedLists {
    pub(super) fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// Replaces what a letter waits for.
    pub(super) fn set(&mut self, position: u64, outcome: &Outcome, now: Millis) {
        let waits = &outcome.waits;
        self.remove(position, waits);
        for &Wait { obstacle, problem } in waits {
            let fits = self.lists.len() < OBSTACLES_MAX || self.lists.contains_key(&obstacle);
            let obstacle = if fits { obstacle } else { Obstacle::Other };
            let list = self.lists.entry(obstacle).or_insert_with(|| {
                // A missing route or a shortage of space lasts longer than an election.
                let may_end_soon = outcome.is_in_doubt || problem == DeadLetterProblem::Refused;
                let pause_ms = if may_end_soon {
                    RETRY_MS_MIN
                } else {
                    RETRY_MS_MAX
                };
                let due = now.after_ms(pause_ms);
                self.due.insert((due, obstacle));
                List {
                    positions: BTreeSet::new(),
                    problem,
                    due,
                    pause_ms,
                    window: 1,
                }
            });
            self.entry_count += usize::from(list.positions.insert(position));
            if list.positions.first() == Some(&position) {
                list.problem = problem;
            }
        }
    }

    /// Removes a letter from all lists but those of `kept`.
    pub(super) fn remove(&mut self, position: u64, kept: &[Wait]) {
        self.lists.retain(|obstacle, list| {
            if list.positions.contains(&position) && kept.iter().all(|it| it.obstacle != *obstacle)
            {
                list.positions.remove(&position);
                self.entry_count -= 1;
            }
            if list.positions.is_empty() {
                self.due.remove(&(list.due, *obstacle));
            }
            !list.positions.is_empty()
        });
    }

    /// The first `most` letters of all lists from a position on, in order.
    pub(super) fn positions(&self, from: u64, most: usize) -> impl Iterator<Item = u64> {
        let mut first = BTreeSet::new();
        for list in self.lists.values() {
            for position in list.positions.range(from..).take(most) {
                first.insert(*position);
                if first.len() > most && first.pop_last() == Some(*position) {
                    break;
                }
            }
        }
        first.into_iter()
    }

    /// The problem of the oldest letter.
    pub(super) fn problem(&self) -> Option<DeadLetterProblem> {
        let oldest = self.lists.values().min_by_key(|it| it.positions.first());
        oldest.map(|it| it.problem)
    }

    /// The obstacles during a retry of `except`'s letters. Those of one key are older than the
    /// key's letters in the list of the whole target, so they pass that list too. The list of
    /// returning letters is not that of a key.
    pub(super) fn obstacles(&self, except: Obstacle) -> BTreeSet<Obstacle> {
        let of_key = except
            .queue()
            .filter(|it| except != Obstacle::returns_to(*it));
        let of_targets = self.lists.keys().filter(|it| it.queue().is_some());
        of_targets
            .filter(|it| **it != except && Some(**it) != of_key.map(Obstacle::Queue))
            .copied()
            .collect()
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        self.due.first().map(|(due, _)| *due)
    }

    /// The list that has been due for the longest, with the letters to retry.
    pub(super) fn next_due(&self, now: Millis) -> Option<(Obstacle, impl Iterator<Item = u64>)> {
        let (_, obstacle) = self.due.first().filter(|(due, _)| *due <= now)?;
        let list = self.lists.get(obstacle)?;
        Some((*obstacle, list.positions.iter().copied().take(list.window)))
    }

    pub(super) fn on_retried(&mut self, obstacle: Obstacle, positions: &[u64], now: Millis) {
        let Some(list) = self.lists.get_mut(&obstacle) else {
            return;
        };
        let sent = positions
            .iter()
            .filter(|it| !list.positions.contains(it))
            .count();
        list.window = (sent * 4).max(1);
        list.pause_ms = match sent {
            0 => (list.pause_ms * 2).min(RETRY_MS_MAX),
            _ => RETRY_MS_MIN,
        };
        let pause_ms = if sent == positions.len() {
            0
        } else {
            list.pause_ms
        };
        self.schedule(obstacle, now.after_ms(pause_ms));
    }

    pub(super) fn schedule(&mut self, obstacle: Obstacle, due: Millis) {
        if let Some(list) = self.lists.get_mut(&obstacle) {
            self.due.remove(&(list.due, obstacle));
            self.due.insert((due, obstacle));
            list.due = due;
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.entry_count * 2 * size_of::<u64>() + self.lists.len() * 4 * size_of::<List>()
    }
}
