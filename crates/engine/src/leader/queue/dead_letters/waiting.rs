//! The dead letters of a queue that could not be sent, and when to retry them.
//!
//! A round of retries sends messages in queue order until one fails, so its cost does not grow
//! with the backlog. It then probes some of the others, which may have another route. Probing
//! slows down once every message has failed, until one is sent or the topology changes.

use std::collections::BTreeMap;

use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::Slot;
use crate::{DeadLetterProblem, Millis};

/// The pause after a successful round or a rejection by a full queue. It doubles with each round
/// that sends nothing.
const RETRY_MS_MIN: u64 = 10;
const RETRY_MS_MAX: u64 = 1_000;

/// Work budget for failed probes: per second, and the minimum per round.
const PROBES_WORK_PER_S: u64 = 256;
const PROBES_WORK_MIN: u64 = 2;

/// A dead letter awaiting a retry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) slot: Slot,
    pub(crate) reason: Reason,
    /// Counts against `x-max-length-bytes`.
    pub(crate) body_bytes: u64,
    /// The dead-lettering is logged, so a restart does not redeliver the message.
    pub(crate) is_recorded: bool,
}

/// Progress of a round of retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Round {
    /// No message waits.
    #[default]
    Idle,
    /// The next round starts at this time.
    Paused(Millis),
    /// The first message is next.
    Head,
    /// The message after the cursor is next, while this much work is left.
    Probing(usize),
}

/// A queue's dead letters awaiting a retry.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    by_position: BTreeMap<u64, Waiter>,
    body_bytes: u64,
    /// The first message's most recent failure.
    problem: Option<DeadLetterProblem>,
    round: Round,
    pause_ms: u64,
    /// The position of the message that was probed last.
    cursor: u64,
    /// The position of the last probe that was sent: the next to become sendable is likely to
    /// follow it.
    sent_at: u64,
    /// Failed probes since a message was sent or the topology changed.
    failed_probes: usize,
    topology_version: u64,
}

impl Waiting {
    pub(crate) fn len(&self) -> usize {
        self.by_position.len()
    }

    pub(crate) const fn body_bytes(&self) -> u64 {
        self.body_bytes
    }

    pub(crate) const fn problem(&self) -> Option<DeadLetterProblem> {
        self.problem
    }

    pub(crate) fn at(&self, position: u64) -> Option<&Waiter> {
        self.by_position.get(&position)
    }

    /// The positions from `from` on, in order.
    pub(crate) fn positions(&self, from: u64) -> impl Iterator<Item = u64> {
        self.by_position
            .range(from..)
            .map(|(position, _)| *position)
    }

    /// Takes the result of a batch that went to other groups, and returns the previous problem.
    pub(crate) const fn set_problem(
        &mut self,
        problem: Option<DeadLetterProblem>,
        has_progress: bool,
    ) -> Option<DeadLetterProblem> {
        if has_progress {
            self.pause_ms = RETRY_MS_MIN;
        }
        core::mem::replace(&mut self.problem, problem)
    }

    /// Ends a round whose messages go to other groups.
    pub(crate) const fn pause(&mut self, now: Millis) {
        self.round = Round::Paused(now.after_ms(self.pause_ms));
    }

    pub(crate) const fn next_deadline(&self) -> Option<Millis> {
        match self.round {
            Round::Paused(until) => Some(until),
            Round::Idle | Round::Head | Round::Probing(_) => None,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.len() * (size_of::<(u64, Waiter)>() + 16)
    }

    /// Adds or replaces a message.
    pub(crate) fn insert(&mut self, position: u64, waiter: Waiter) {
        if self.by_position.insert(position, waiter).is_none() {
            self.body_bytes += waiter.body_bytes;
        }
    }

    /// Schedules the first round, unless one is scheduled or running.
    pub(crate) fn schedule(&mut self, now: Millis, problem: Option<DeadLetterProblem>) {
        if self.round == Round::Idle {
            self.problem = problem;
            self.pause_ms = match problem {
                None | Some(DeadLetterProblem::Refused) => RETRY_MS_MIN,
                Some(_) => RETRY_MS_MAX,
            };
            self.round = Round::Paused(now.after_ms(self.pause_ms));
        }
    }

    /// Removes the first message if its position is below `limit`.
    pub(crate) fn take_before(&mut self, limit: u64) -> Option<Slot> {
        let (position, _) = self.by_position.range(..limit).next()?;
        self.remove(*position).map(|waiter| waiter.slot)
    }

    /// Starts a round if one is due.
    pub(crate) fn wake(&mut self, now: Millis, topology_version: u64) {
        if self.next_deadline().is_none_or(|until| until > now) {
            return;
        }
        if core::mem::replace(&mut self.topology_version, topology_version) != topology_version {
            self.failed_probes = 0;
        }
        self.round = Round::Head;
        self.pause_ms = (self.pause_ms * 2).min(RETRY_MS_MAX);
        if self.pause_ms < RETRY_MS_MAX {
            self.cursor = self.sent_at;
        }
    }

    pub(crate) const fn is_retrying(&self) -> bool {
        matches!(self.round, Round::Head | Round::Probing(_))
    }

    /// The message to retry next, with its position; `None` ends the round.
    pub(crate) fn next(&mut self, now: Millis) -> Option<(u64, Waiter)> {
        let next = match self.round {
            Round::Idle | Round::Paused(_) => return None,
            Round::Probing(0) => None,
            Round::Head => self.by_position.first_key_value(),
            Round::Probing(_) => {
                let next = self
                    .by_position
                    .range(self.cursor.saturating_add(1)..)
                    .next();
                self.cursor = next.map_or(0, |(position, _)| *position);
                next
            }
        };
        if next.is_none() {
            self.round = Round::Paused(now.after_ms(self.pause_ms));
        }
        next.map(|(position, waiter)| (*position, *waiter))
    }

    /// Removes a sent dead letter if it was waiting.
    pub(crate) fn on_sent(&mut self, position: u64) {
        if self.remove(position).is_some() && self.is_retrying() {
            self.pause_ms = RETRY_MS_MIN;
            self.failed_probes = 0;
            self.sent_at = position;
        }
    }

    /// The message from [`Self::next`] failed again, at the cost of `work`.
    pub(crate) fn on_failed(&mut self, position: u64, problem: DeadLetterProblem, work: usize) {
        self.round = match self.round {
            Round::Head => {
                self.problem = Some(problem);
                self.cursor = self.cursor.max(position);
                Round::Probing(self.probes_work())
            }
            Round::Probing(left) => {
                self.failed_probes += 1;
                Round::Probing(left.saturating_sub(work))
            }
            round @ (Round::Idle | Round::Paused(_)) => round,
        };
    }

    fn probes_work(&self) -> usize {
        let have_all_failed = self.failed_probes >= self.len();
        let per_s = if have_all_failed {
            0
        } else {
            PROBES_WORK_PER_S
        };
        let work = (per_s * self.pause_ms / 1_000).max(PROBES_WORK_MIN);
        usize::try_from(work).unwrap_or(usize::MAX)
    }

    pub(crate) fn remove(&mut self, position: u64) -> Option<Waiter> {
        let waiter = self.by_position.remove(&position)?;
        self.body_bytes -= waiter.body_bytes;
        if self.by_position.is_empty() {
            *self = Self::default();
        }
        Some(waiter)
    }
}
