//! Parked (unclassified) messages and their retry schedule, and the messages of an ordered queue
//! that are stopped behind them.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{MessageId, Millis};

use crate::state::queue::entries::{Entries, Entry, Location, Slot};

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
    pub(in crate::leader::queue) late_duplicates: u64,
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
    pub(crate) const fn on_late_duplicates(&mut self, count: usize) {
        self.late_duplicates += count as u64;
    }

    pub(crate) fn park(&mut self, slot: Slot, entry: &Entry, next: NextTry, error: &str) {
        let error = error.into();
        self.parked
            .insert(entry.position, Parked { slot, next, error });
        self.ids.insert(entry.id);
        self.list(entry.position, next);
    }

    pub(crate) fn stop(&mut self, slot: Slot, position: u64) {
        self.stopped.insert(position, slot);
    }

    /// Removes the message of [`Self::first_passable`].
    pub(crate) fn pop_passable(&mut self) {
        self.stopped.pop_first();
    }

    /// Lists, without removing, stopped and parked messages with a position below `limit`.
    pub(crate) fn below(&self, limit: u64, most: usize) -> Vec<Slot> {
        let stopped = self.stopped.range(..limit);
        let parked = self.parked.range(..limit);
        let slots = stopped.map(|(_, slot)| *slot);
        let slots = slots.chain(parked.map(|(_, it)| it.slot));
        slots.take(most).collect()
    }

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
            let Some(&(_, position)) = self.timed.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.timed.pop_first();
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
        let parked = self.parked.get_mut(&position)?;
        parked.next = NextTry::Running;
        Some((position, parked.slot))
    }

    pub(crate) fn set_next(&mut self, position: u64, next: NextTry) {
        self.unlist(position);
        if let Some(parked) = self.parked.get_mut(&position) {
            parked.next = next;
            self.list(position, next);
        }
    }

    pub(crate) fn set_error(&mut self, position: u64, error: &str) {
        if let Some(parked) = self.parked.get_mut(&position) {
            parked.error = error.into();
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

    pub(crate) fn is_before(&self, position: u64) -> bool {
        let parked = self.parked.first_key_value().map(|(at, _)| *at);
        let stopped = self.stopped.first_key_value().map(|(at, _)| *at);
        [parked, stopped]
            .into_iter()
            .flatten()
            .any(|it| it < position)
    }

    /// Whether a stopped message no longer has an unclassified one ahead of it.
    pub(super) fn has_passable(&self) -> bool {
        self.first_passable().is_some()
    }

    pub(crate) fn first_passable(&self) -> Option<Slot> {
        let (first, slot) = self.stopped.first_key_value()?;
        let barrier = self.parked.first_key_value().map(|(at, _)| *at);
        barrier.is_none_or(|at| *first < at).then_some(*slot)
    }

    pub(in crate::leader::queue) fn is_unused(&self) -> bool {
        let is_empty = self.parked.is_empty() && self.stopped.is_empty();
        is_empty && self.retry.is_none() && self.late_duplicates == 0
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.parked.len() * PARKED_BYTES + self.stopped.len() * STOPPED_BYTES
    }

    pub(crate) fn assert_invariants(&self, entries: &Entries) {
        for (position, parked) in &self.parked {
            let entry = entries.at(parked.slot);
            assert_eq!(entry.position, *position, "position of {}", entry.id);
            assert_eq!(entry.location, Location::Parked, "location of {}", entry.id);
            assert!(self.ids.contains(&entry.id), "{} is not listed", entry.id);
            let lists = [
                self.soon.contains(position),
                self.on_change.contains(position),
                matches!(parked.next, NextTry::At(at) if self.timed.contains(&(at, *position))),
            ];
            let expected = usize::from(parked.next != NextTry::Running);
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
