//! Parked (unclassified) messages and their retry schedule, and the messages of an ordered queue
//! that are stopped behind them.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{MessageId, Millis, Ordering};

use crate::leader::queue::Queue;
use crate::leader::queue::retention::expiry::ExpiryLocation;
use crate::state::queue::entries::{Entries, Flags, Location, Slot};

/// When classification is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextTry {
    /// At the next opportunity.
    Soon,
    /// Not before this time.
    At(Millis),
    /// When the script changes.
    OnChange,
    /// An attempt is in progress.
    Running,
}

/// One unclassified message.
#[derive(Debug)]
pub(crate) struct Parked {
    pub(crate) slot: Slot,
    next: NextTry,
    /// The last attempt's error.
    pub(crate) error: Box<str>,
}

/// The unclassified messages of a queue.
#[derive(Debug, Default)]
pub(crate) struct Parking {
    /// Messages dropped since startup because late classification made them duplicates.
    pub(crate) late_duplicates: u64,
    /// By position.
    parked: BTreeMap<u64, Parked>,
    /// Ids, oldest first.
    ids: BTreeSet<MessageId>,
    /// Positions by kind of [`NextTry`].
    soon: BTreeSet<u64>,
    timed: BTreeSet<(Millis, u64)>,
    on_change: BTreeSet<u64>,
    /// Set while messages are being rescheduled after a script change.
    retry: Option<Retry>,
    /// Classified messages behind the first unclassified one, by position. Ordered queues only.
    stopped: BTreeMap<u64, Slot>,
}

/// Progress of rescheduling after a script change.
#[derive(Debug)]
struct Retry {
    /// Positions below this are done.
    next: u64,
    /// Positions from here on were enqueued after the change.
    end: u64,
}

/// Approximate memory per message.
const PARKED_BYTES: usize = 256;
const STOPPED_BYTES: usize = 128;

impl Parking {
    pub(crate) fn unclassified(&self) -> usize {
        self.parked.len()
    }

    pub(crate) fn stopped(&self) -> usize {
        self.stopped.len()
    }

    /// The oldest unclassified message.
    pub(crate) fn oldest(&self) -> Option<MessageId> {
        self.ids.first().copied()
    }

    /// The unclassified message with the lowest position.
    pub(crate) fn first(&self) -> Option<Slot> {
        self.parked.first_key_value().map(|(_, it)| it.slot)
    }

    /// The unclassified message with the highest position.
    pub(crate) fn newest(&self) -> Option<Slot> {
        self.parked.last_key_value().map(|(_, it)| it.slot)
    }

    pub(crate) fn get(&self, position: u64) -> Option<&Parked> {
        self.parked.get(&position)
    }

    pub(crate) fn next_try(&self, position: u64) -> Option<NextTry> {
        let next = self.parked.get(&position)?.next;
        let retry = self.retry.as_ref();
        let soon = retry.is_some_and(|it| (it.next..it.end).contains(&position));
        Some(match next {
            NextTry::At(_) | NextTry::OnChange if soon => NextTry::Soon,
            NextTry::At(_) | NextTry::OnChange | NextTry::Soon | NextTry::Running => next,
        })
    }

    /// When the next timed retry is due.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.timed.first().map(|(at, _)| *at)
    }

    /// Makes at most `budget` due retries runnable.
    pub(crate) fn release_timed(&mut self, now: Millis, budget: usize) {
        for _ in 0..budget {
            let Some((_, position)) = self.timed.pop_first_if_due(now) else {
                break;
            };
            self.set_next(position, NextTry::Soon);
        }
    }

    /// Whether any message is runnable or awaits rescheduling.
    pub(crate) fn has_soon(&self) -> bool {
        !self.soon.is_empty() || self.retry.is_some()
    }

    /// Takes the next runnable message's position and slot. It stays `Running` until
    /// [`Self::set_next`].
    pub(crate) fn begin_try(&mut self) -> Option<(u64, Slot)> {
        let position = *self.soon.first()?;
        if self.retry.as_ref().is_some_and(|it| position >= it.next) {
            // Wait for rescheduling to pass this position, or the message would run out of order
            // and twice.
            return None;
        }
        self.soon.remove(&position);
        let it = self.parked.get_mut(&position)?;
        it.next = NextTry::Running;
        Some((position, it.slot))
    }

    pub(crate) fn set_next(&mut self, position: u64, next: NextTry) {
        self.unlist(position);
        if let Some(it) = self.parked.get_mut(&position) {
            it.next = next;
            self.list(position, next);
        }
    }

    pub(crate) fn set_error(&mut self, position: u64, error: &str) {
        if let Some(it) = self.parked.get_mut(&position) {
            it.error = error.into();
        }
    }

    /// After a script change, starts rescheduling all idle messages below `end`. Continue with
    /// [`Self::retry_some`].
    pub(crate) fn try_all_soon(&mut self, end: u64) {
        if !self.parked.is_empty() {
            self.retry = Some(Retry { next: 0, end });
        }
    }

    /// Reschedules at most `budget` more messages after a script change.
    pub(crate) fn retry_some(&mut self, budget: usize) {
        let Some(retry) = self.retry.take() else {
            return;
        };
        let some = self.parked.range(retry.next..retry.end).take(budget);
        let some: Vec<_> = some.map(|(position, it)| (*position, it.next)).collect();
        for (position, next) in &some {
            match next {
                NextTry::At(_) | NextTry::OnChange => self.set_next(*position, NextTry::Soon),
                NextTry::Soon | NextTry::Running => {}
            }
        }
        if some.len() == budget
            && let Some((last, _)) = some.last()
        {
            let next = last + 1;
            self.retry = Some(Retry { next, ..retry });
        }
    }

    fn list(&mut self, position: u64, next: NextTry) {
        match next {
            NextTry::Soon => _ = self.soon.insert(position),
            NextTry::At(at) => _ = self.timed.insert((at, position)),
            NextTry::OnChange => _ = self.on_change.insert(position),
            NextTry::Running => {}
        }
    }

    /// Removes a parked or stopped message.
    pub(in crate::leader::queue) fn remove(&mut self, position: u64, id: MessageId) {
        self.unlist(position);
        self.parked.remove(&position);
        self.stopped.remove(&position);
        self.ids.remove(&id);
    }

    fn unlist(&mut self, position: u64) {
        self.soon.remove(&position);
        self.on_change.remove(&position);
        if let Some(NextTry::At(at)) = self.parked.get(&position).map(|it| it.next) {
            self.timed.remove(&(at, position));
        }
    }

    fn is_before(&self, position: u64) -> bool {
        let parked = self.parked.first_key_value().map(|(at, _)| *at);
        let stopped = self.stopped.first_key_value().map(|(at, _)| *at);
        [parked, stopped]
            .into_iter()
            .flatten()
            .any(|it| it < position)
    }

    /// Whether a stopped message no longer has an unclassified one ahead of it.
    pub(crate) fn has_passable(&self) -> bool {
        self.first_passable().is_some()
    }

    fn first_passable(&self) -> Option<u64> {
        let (first, _) = self.stopped.first_key_value()?;
        let barrier = self.parked.first_key_value().map(|(at, _)| *at);
        barrier.is_none_or(|at| *first < at).then_some(*first)
    }

    pub(in crate::leader::queue) fn is_unused(&self) -> bool {
        let is_empty = self.parked.is_empty() && self.stopped.is_empty();
        is_empty && self.retry.is_none() && self.late_duplicates == 0
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.parked.len() * PARKED_BYTES + self.stopped.len() * STOPPED_BYTES
    }

    fn assert_invariants(&self, entries: &Entries) {
        for (position, it) in &self.parked {
            let entry = entries.at(it.slot);
            assert_eq!(entry.position, *position, "position of {}", entry.id);
            assert_eq!(entry.location, Location::Parked, "location of {}", entry.id);
            assert!(self.ids.contains(&entry.id), "{} is not listed", entry.id);
            let lists = [
                self.soon.contains(position),
                self.on_change.contains(position),
                matches!(it.next, NextTry::At(at) if self.timed.contains(&(at, *position))),
            ];
            let expected = usize::from(it.next != NextTry::Running);
            let listed = lists.into_iter().filter(|is_there| *is_there).count();
            assert_eq!(listed, expected, "lists that {} is on", entry.id);
        }
        let listed = self.soon.len() + self.on_change.len() + self.timed.len();
        assert!(
            listed <= self.parked.len(),
            "retries are scheduled for missing messages"
        );
        assert_eq!(self.ids.len(), self.parked.len(), "ids of messages");
        for (position, slot) in &self.stopped {
            let entry = entries.at(*slot);
            assert_eq!(entry.position, *position, "position of {}", entry.id);
            assert_eq!(
                entry.location,
                Location::Stopped,
                "location of {}",
                entry.id
            );
        }
    }
}

/// Pops the first element of a set if it is due.
trait PopDue {
    fn pop_first_if_due(&mut self, now: Millis) -> Option<(Millis, u64)>;
}

impl PopDue for BTreeSet<(Millis, u64)> {
    fn pop_first_if_due(&mut self, now: Millis) -> Option<(Millis, u64)> {
        self.first().filter(|(at, _)| *at <= now)?;
        self.pop_first()
    }
}

impl Queue {
    /// A message at `position` must wait for an unclassified one before it.
    pub(crate) fn is_stopped(&self, position: u64) -> bool {
        self.settings().ordering != Ordering::None && self.parking.is_before(position)
    }

    /// Parks a new message for classification, retaining its group and not-before time.
    /// `error` is the last attempt's error.
    pub(crate) fn park(&mut self, slot: Slot, due: Option<Millis>, next: NextTry, error: &str) {
        self.state.entries.set_location(slot, Location::Parked);
        let entry = self.entries.at(slot);
        let (lane, position, id) = (entry.lane, entry.position, entry.id);
        self.lanes.add_pending(lane, &self.state.keys);
        self.keep_due(slot, due);
        self.list_expiry(slot, ExpiryLocation::Known);
        let parked = Parked {
            slot,
            next,
            error: error.into(),
        };
        self.parking.parked.insert(position, parked);
        self.parking.ids.insert(id);
        self.parking.list(position, next);
    }

    /// Admits a message that has been classified.
    pub(crate) fn unpark(&mut self, slot: Slot) {
        let entry = self.state.entries.at(slot);
        self.parking.remove(entry.position, entry.id);
        let due = self.behind_due.remove(&slot);
        self.enter(slot, due);
    }

    /// Holds a pending message back behind an unclassified one.
    pub(in crate::leader::queue) fn stop(&mut self, slot: Slot, due: Option<Millis>) {
        self.state.entries.set_location(slot, Location::Stopped);
        self.keep_due(slot, due);
        self.list_expiry(slot, ExpiryLocation::Known);
        self.parking
            .stopped
            .insert(self.state.entries.at(slot).position, slot);
    }

    pub(in crate::leader::queue) fn keep_due(&mut self, slot: Slot, due: Option<Millis>) {
        if let Some(due) = due {
            self.behind_due.insert(slot, due);
        }
    }

    /// Admits at most `budget` messages that are no longer stopped.
    pub(crate) fn release_stopped(&mut self, budget: usize) {
        for _ in 0..budget {
            let Some(position) = self.parking.first_passable() else {
                break;
            };
            let Some(slot) = self.parking.stopped.remove(&position) else {
                break;
            };
            let due = self.behind_due.remove(&slot);
            self.enter(slot, due);
        }
    }

    /// Lists, without removing, stopped and parked messages with a position below `limit`.
    pub(crate) fn parked_below(&self, limit: u64, most: usize) -> Vec<Slot> {
        let stopped = self.parking.stopped.range(..limit);
        let parked = self.parking.parked.range(..limit);
        let slots = stopped.map(|(_, slot)| *slot);
        let slots = slots.chain(parked.map(|(_, it)| it.slot));
        slots.take(most).collect()
    }

    /// Holds a dead letter, already taken from its lane or the delayed set, until a redrive
    /// ends.
    pub(crate) fn hold_for_redrive(&mut self, slot: Slot, due: Option<Millis>) {
        self.state
            .entries
            .set_location(slot, Location::HeldForRedrive);
        self.held_for_redrive += 1;
        self.keep_due(slot, due);
    }

    /// Restores a message held by a redrive.
    pub(crate) fn put_back(&mut self, slot: Slot) {
        self.held_for_redrive -= 1;
        let due = self.behind_due.remove(&slot);
        self.make_ready_or_delayed(slot, due);
    }

    /// Hands a failed delivery to `on_failure`. The logged lease remains in effect until
    /// the decision.
    pub(crate) fn begin_deciding(&mut self, slot: Slot) {
        self.state.entries.set_location(slot, Location::Deciding);
        let lease = self.end_lease(self.state.entries.at(slot).id);
        let recorded = lease.filter(|lease| !lease.is_reclaim());
        let end = recorded.map(|lease| lease.expires_at);
        self.deciding.insert(slot, end);
    }

    pub(in crate::leader::queue) fn assert_parking(&self) {
        self.parking.assert_invariants(&self.state.entries);
        let (mut deciding, mut held_for_redrive, mut parked) = (0, 0, 0);
        for slot in self.entries.live_slots(0, self.entries.slots()) {
            let entry = self.entries.at(slot);
            let is_unclassified = entry.flags.has(Flags::UNCLASSIFIED);
            match entry.location {
                Location::Deciding => {
                    deciding += 1;
                    assert!(
                        self.deciding.contains_key(&slot),
                        "{} is missing from `deciding`",
                        entry.id
                    );
                }
                Location::HeldForRedrive => held_for_redrive += 1,
                Location::Parked => parked += 1,
                Location::Free
                | Location::New
                | Location::Ready
                | Location::Delayed
                | Location::Behind
                | Location::Throttled
                | Location::Leased
                | Location::DeadLettering
                | Location::Stopped => {}
            }
            let must_be_parked = is_unclassified
                && !self.is_dead_letter()
                && entry.location != Location::DeadLettering;
            let is_parked = entry.location == Location::Parked;
            assert_eq!(is_parked, must_be_parked, "{} parked", entry.id);
        }
        let counts = (
            self.deciding.len(),
            self.held_for_redrive,
            self.parking.unclassified(),
        );
        assert_eq!(
            (deciding, held_for_redrive, parked),
            counts,
            "deciding, aside, parked"
        );
        for slot in self.tried_slots() {
            let entry = self.entries.at(slot);
            let known = entry.flags.has(Flags::UNCLASSIFIED);
            assert!(known, "slot {slot} is classified");
            let redriven = !self.is_dead_letter() || entry.location == Location::HeldForRedrive;
            assert!(redriven, "{} is a dead letter with tries", entry.id);
        }
        if self.settings().ordering == Ordering::None {
            assert_eq!(self.parking.stopped(), 0, "stopped in an unordered queue");
        }
    }
}
