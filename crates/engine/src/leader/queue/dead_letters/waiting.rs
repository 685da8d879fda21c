//! The letters of a queue that have not reached all their targets, and which to send next.
//!
//! New letters alternate with retries. A retry takes the first letters that wait for one obstacle,
//! so its cost does not grow with the backlog. Once a second, probes try some of the others, whose
//! routes may have changed. An attempt that finds a new target starts a [`Sweep`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::dead_letter::relay::{LetterBatchStamp, Obstacle, Outcome, RouteVersion};
use tanda_model::manage::browse::Load;
use tanda_model::settings::QueueSettings;
use tanda_model::{DeadLetterProblem, Millis};

use super::blocked::{BlockedLists, RETRY_MS_MAX, RETRY_MS_MIN};
use super::sweep::Sweep;
use super::waiter::{Waiter, WaiterState};

/// The work that failed probes may cost in a second. The lower budget applies once every letter
/// has failed, until one is sent or the topology changes.
const PROBES_WORK: usize = 256;
const PROBES_WORK_MIN: usize = 2;

/// Letters to send together. The sender may shorten the list.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) positions: Vec<u64>,
    kind: AttemptKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptKind {
    First,
    Retry(Obstacle),
    Probe,
    Sweep(Sweep),
}

#[derive(Debug, Default)]
struct Probes {
    due: Millis,
    work_left: usize,
    next_position: u64,
    /// Failed probes since one succeeded or the topology changed.
    failed: usize,
    topology_version: Option<u64>,
    /// The last round had the lower budget.
    is_idle: bool,
}

impl Probes {
    fn begin_round(&mut self, now: Millis, version: Option<u64>, letter_count: usize) {
        if core::mem::replace(&mut self.topology_version, version) != version || version.is_none() {
            self.failed = 0;
        }
        let was_idle = core::mem::replace(&mut self.is_idle, self.failed >= letter_count);
        // A new target gets the oldest letter first. To start again at every change would never
        // reach the end of a long backlog.
        if was_idle && !self.is_idle {
            self.next_position = 0;
        }
        self.work_left = if self.is_idle {
            PROBES_WORK_MIN
        } else {
            PROBES_WORK
        };
        self.due = now.after_ms(RETRY_MS_MAX);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Waiting {
    by_position: BTreeMap<u64, Waiter>,
    body_bytes: u64,
    /// The letters in [`WaiterState::New`].
    new: Load,
    new_by_lane: BTreeMap<u32, u64>,
    /// The letters without an outcome, in the order in which they left the schedule.
    untried: VecDeque<u64>,
    blocked: BlockedLists,
    probes: Probes,
    pub(crate) sweep: Sweep,
    prefers_retry: bool,
    /// Retries alternate with the attempts of a sweep.
    may_interrupt_sweep: bool,
    /// The pause after a batch that got no answer; 0 if the last one got one.
    stall_ms: u64,
    paused_until: Millis,
    /// A sender will call [`Self::next_attempt`], so no timer is needed.
    is_sending: bool,
    /// The batch that is on its way to other groups.
    pub(crate) in_flight: Option<LetterBatchStamp>,
}

impl Waiting {
    pub(crate) fn len(&self) -> usize {
        self.by_position.len()
    }

    /// The letters whose first attempt has failed, or that an earlier leader has left.
    pub(crate) fn held_up(&self) -> Load {
        let in_transit = if self.stall_ms == 0 {
            self.new
        } else {
            Load::default()
        };
        Load {
            messages: self.len() as u64 - in_transit.messages,
            bytes: self.body_bytes - in_transit.bytes,
        }
    }

    /// The number of the other letters in each lane.
    pub(super) fn in_transit_by_lane(&self) -> impl Iterator<Item = (u32, u64)> {
        let lanes = self.new_by_lane.iter().take_while(|_| self.stall_ms == 0);
        lanes.map(|(lane, count)| (*lane, *count))
    }

    pub(crate) fn problem(&self) -> Option<DeadLetterProblem> {
        let stall = (self.stall_ms > 0).then_some(DeadLetterProblem::Storage);
        stall.or_else(|| self.blocked.problem())
    }

    pub(crate) fn at(&self, position: u64) -> Option<&Waiter> {
        self.by_position.get(&position)
    }

    /// Corrects the size of a letter whose body was measured after it began to wait.
    pub(crate) fn set_body_bytes(&mut self, position: u64, bytes: u64) {
        let Some(waiter) = self.by_position.get_mut(&position) else {
            return;
        };
        let before = core::mem::replace(&mut waiter.body_bytes, bytes);
        self.body_bytes = self.body_bytes - before + bytes;
        if waiter.state == WaiterState::New {
            self.new.bytes = self.new.bytes - before + bytes;
        }
    }

    /// The positions from `from` on, in order.
    pub(crate) fn positions(&self, from: u64) -> impl Iterator<Item = u64> {
        self.by_position
            .range(from..)
            .map(|(position, _)| *position)
    }

    /// The obstacles that the letters of an attempt, or a new letter, must not pass.
    pub(crate) fn obstacles(&self, attempt: Option<&Attempt>) -> BTreeSet<Obstacle> {
        self.blocked.obstacles(match attempt.map(|it| it.kind) {
            Some(AttemptKind::Retry(obstacle)) => obstacle,
            Some(AttemptKind::First | AttemptKind::Probe | AttemptKind::Sweep(_)) | None => {
                Obstacle::Other
            }
        })
    }

    /// `None` if no letter waits that a later one could overtake on a new route.
    pub(crate) fn known_routes(&self) -> Option<RouteVersion> {
        (!self.blocked.is_empty()).then_some(self.sweep.routes)
    }

    pub(crate) fn has_untried(&self) -> bool {
        !self.untried.is_empty()
    }

    /// Adds a letter for its first attempt.
    pub(crate) fn push(&mut self, position: u64, waiter: Waiter, now: Millis) {
        self.put(position, waiter);
        self.untried.push_back(position);
        self.paused_until = self.paused_until.max(now);
    }

    /// Keeps a letter whose outcome has waits.
    pub(crate) fn hold(&mut self, position: u64, waiter: Waiter, outcome: &Outcome, now: Millis) {
        if self.blocked.is_empty() {
            self.probes = Probes {
                due: now.after_ms(RETRY_MS_MAX),
                ..Probes::default()
            };
        }
        self.put(position, waiter.after(outcome));
        self.blocked.set(position, outcome, now);
    }

    /// Call when a letter leaves for other groups.
    pub(crate) fn set_in_doubt(&mut self, position: u64) {
        if let Some(waiter) = self.by_position.get_mut(&position) {
            waiter.is_in_doubt = true;
        }
    }

    pub(crate) fn remove(&mut self, position: u64) -> Option<Waiter> {
        let waiter = self.by_position.remove(&position)?;
        self.uncount(waiter);
        if self.by_position.is_empty() {
            *self = Self {
                in_flight: self.in_flight,
                ..Self::default()
            };
        } else if waiter.is_tried() {
            self.blocked.remove(position, &[]);
        }
        Some(waiter)
    }

    fn put(&mut self, position: u64, waiter: Waiter) {
        self.body_bytes += waiter.body_bytes;
        if waiter.state == WaiterState::New {
            self.new.messages += 1;
            *self.new_by_lane.entry(waiter.lane).or_default() += 1;
            self.new.bytes += waiter.body_bytes;
        }
        if let Some(old) = self.by_position.insert(position, waiter) {
            self.uncount(old);
        }
    }

    fn uncount(&mut self, waiter: Waiter) {
        self.body_bytes -= waiter.body_bytes;
        if waiter.state == WaiterState::New {
            self.new.messages -= 1;
            if let Some(count @ 2..) = self.new_by_lane.remove(&waiter.lane) {
                self.new_by_lane.insert(waiter.lane, count - 1);
            }
            self.new.bytes -= waiter.body_bytes;
        }
    }

    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        if self.by_position.is_empty() || self.is_sending || self.in_flight.is_some() {
            return None;
        }
        let retry = self.blocked.next_time().map(|it| it.min(self.probes.due));
        let due = retry
            .filter(|_| !self.has_untried() && !self.sweep.is_running())
            .unwrap_or_default();
        Some(due.max(self.paused_until))
    }

    /// If this starts the sending, the caller must list the queue for a sender.
    pub(crate) fn wake(&mut self, now: Millis) {
        self.is_sending |= self.next_deadline().is_some_and(|due| due <= now);
    }

    pub(crate) const fn is_sending(&self) -> bool {
        self.is_sending
    }

    /// Up to `most` letters. After `None`, the caller must arm the queue's timer. A data group
    /// does not know the `topology_version`.
    pub(crate) fn next_attempt(
        &mut self,
        now: Millis,
        most: usize,
        topology_version: Option<u64>,
    ) -> Option<Attempt> {
        let mut attempt = None;
        if self.in_flight.is_none() && self.paused_until <= now {
            self.drop_tried();
            attempt = self.next_of_sweep(now, most);
            if attempt.is_none() && (self.prefers_retry || !self.has_untried()) {
                attempt = self.next_retry(now, most, topology_version);
            }
            self.prefers_retry = attempt.is_none();
            attempt = attempt.or_else(|| {
                let first = self.untried.iter().take(most).copied();
                Attempt::of(AttemptKind::First, first.filter(|it| self.is_untried(*it)))
            });
        }
        self.is_sending = attempt.is_some();
        attempt
    }

    /// Makes the next attempt of the same kind, so that it uses the content being fetched.
    pub(crate) const fn postpone(&mut self, attempt: &Attempt) {
        self.prefers_retry = !matches!(attempt.kind, AttemptKind::First);
    }

    /// The letters that the sweep has passed are still retried, so a long sweep stops no target.
    fn next_of_sweep(&mut self, now: Millis, most: usize) -> Option<Attempt> {
        let sweep = self.sweep;
        let from = sweep.next_position?;
        let retry = self.blocked.next_due(now).and_then(|(obstacle, first)| {
            let passed = first.take(most).take_while(|it| sweep.has_passed(*it));
            Attempt::of(AttemptKind::Retry(obstacle), passed)
        });
        let attempt = retry.filter(|_| self.may_interrupt_sweep).or_else(|| {
            Attempt::of(
                AttemptKind::Sweep(sweep),
                self.blocked.positions(from, most),
            )
        });
        if attempt.is_none() {
            self.sweep.next_position = None;
        }
        attempt
    }

    fn next_retry(&mut self, now: Millis, most: usize, version: Option<u64>) -> Option<Attempt> {
        if self.blocked.is_empty() {
            return None;
        }
        let probes = &mut self.probes;
        if probes.due <= now {
            probes.begin_round(now, version, self.by_position.len());
            // If all letters have gained a route, they leave in order.
            self.blocked.schedule(Obstacle::Other, now);
        }
        if let Some((obstacle, first)) = self.blocked.next_due(now) {
            return Attempt::of(AttemptKind::Retry(obstacle), first.take(most));
        }
        if probes.work_left == 0 {
            return None;
        }
        let next = self
            .by_position
            .range(probes.next_position..)
            .take(most.min(probes.work_left));
        let tried = next.filter_map(|(position, it)| it.is_tried().then_some(*position));
        let attempt = Attempt::of(AttemptKind::Probe, tried);
        if attempt.is_none() {
            (probes.next_position, probes.work_left) = (0, 0);
        }
        attempt
    }

    /// Call when each letter of an attempt has been removed or held. `work` is the cost of one.
    pub(crate) fn on_answered(&mut self, attempt: &Attempt, now: Millis, work: usize) {
        self.stall_ms = 0;
        let positions = &attempt.positions;
        self.may_interrupt_sweep = matches!(attempt.kind, AttemptKind::Sweep(_));
        match attempt.kind {
            AttemptKind::First => self.drop_tried(),
            AttemptKind::Sweep(sweep) => {
                if sweep == self.sweep {
                    self.sweep.next_position = positions.last().map(|it| it + 1);
                }
            }
            AttemptKind::Retry(obstacle) => self.blocked.on_retried(obstacle, positions, now),
            AttemptKind::Probe => {
                let failed = positions.iter().filter_map(|it| self.at(*it)).count();
                let probes = &mut self.probes;
                probes.work_left = probes.work_left.saturating_sub(failed * work);
                probes.next_position = positions.last().map_or(0, |it| it + 1);
                probes.failed = if failed == positions.len() {
                    probes.failed + failed
                } else {
                    0
                };
            }
        }
    }

    /// The queue's new settings may give any letter another route.
    pub(crate) fn on_settings_changed(&mut self, settings: &QueueSettings) {
        if !self.blocked.is_empty() && settings.has_dead_letter_target() {
            self.sweep.start();
        }
        (self.probes.failed, self.probes.next_position) = (0, 0);
    }

    /// Pauses all attempts, because the meta group did not answer one.
    pub(crate) fn on_unanswered(&mut self, now: Millis) {
        if self.len() > 0 {
            self.stall_ms = (self.stall_ms * 2).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
            self.paused_until = now.after_ms(self.stall_ms);
        }
    }

    fn is_untried(&self, position: u64) -> bool {
        self.at(position).is_some_and(|it| !it.is_tried())
    }

    fn drop_tried(&mut self) {
        while self.untried.front().is_some_and(|it| !self.is_untried(*it)) {
            self.untried.pop_front();
            self.untried.shrink_if_sparse();
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.len() * (size_of::<(u64, Waiter)>() + 16)
            + self.untried.capacity() * size_of::<u64>()
            + self.blocked.memory_bytes()
    }
}

impl Attempt {
    fn of(kind: AttemptKind, positions: impl Iterator<Item = u64>) -> Option<Self> {
        let positions: Vec<_> = positions.collect();
        (!positions.is_empty()).then_some(Self { positions, kind })
    }
}
