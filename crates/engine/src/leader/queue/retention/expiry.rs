//! Tracks which message of a queue expires next.
//!
//! A message expires at its own time or by the queue's TTL. A delayed message's TTL starts when the
//! delay ends, so it always has its own time. Ready messages under the queue's TTL need no index:
//! lanes are ordered by position, so the next to expire is the first such message of some lane.
//!
//! All other pending messages are indexed: those with their own time and those outside their lane.
//! A message with its own time is never linked into a FIFO, so it can be removed from anywhere.
//! A mixed page is loaded when its first message expires.

use std::collections::BTreeMap;

use tanda_model::{MessageId, Millis};

use crate::leader::queue::Queue;
use crate::leader::queue::delayed::DueKey;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::pages::index::PageIndex;
use crate::leader::queue::throttled::waking::Waker;
use crate::record::lifetime::Lifetime;
use crate::state::lazy::Lazy;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Flags, Location, Slot};

/// A queue's expiry state.
#[derive(Debug)]
pub(crate) struct Expiry {
    /// Messages expired since startup.
    pub(in crate::leader::queue) expired: u64,
    /// The queue's TTL. With 0, messages expire unless delivered immediately.
    pub(in crate::leader::queue) ttl_ms: Option<u64>,
    /// Pending messages that cannot be found by position, with their locations. May include
    /// messages leased since.
    index: Index,
    /// The same for messages under the queue's TTL. They are listed by its start, so that a
    /// policy can change the TTL.
    by_age: Index,
    /// Set while the messages that preceded a new TTL are being listed.
    indexing: Option<Indexing>,
    /// When the oldest ready message reaches the queue's TTL; `Millis(0)` if a page must be read to
    /// find out.
    oldest: Option<Millis>,
}

type Index = BTreeMap<Key, ExpiryLocation>;

/// Messages in memory that expire at the same time do so in the order of their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    at: Millis,
    /// The low bits, which fit beside the slot.
    position: u32,
    slot: Slot,
}

impl Key {
    #[expect(clippy::cast_possible_truncation, reason = "it only breaks ties")]
    fn new(state: &QueueState, at: Millis, slot: Slot) -> Self {
        let position = state.entries.at(slot).position as u32;
        Self { at, position, slot }
    }
}

/// An indexed message, with the time at which it expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Listed {
    key: Key,
    /// The time is the message's own, not the end of the queue's TTL.
    is_own: bool,
}

/// The messages that are listed next.
#[derive(Clone, Copy, Debug)]
enum Indexing {
    DelayedAfter(Option<DueKey>),
    SlotsFrom(Slot),
}

/// The extra information needed to remove an indexed message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpiryLocation {
    /// The entry is sufficient.
    Known,
    /// Delayed until this time.
    Delayed(Millis),
}

/// The result of looking for an expired message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expired {
    /// This message was taken from its lane or list.
    Message(Slot),
    /// The lane's next page must be read.
    InPage(u32),
    /// This mixed page must be read.
    InMixedPage(u64),
    /// The message is leased or cannot be removed now; it is checked again when requeued.
    NotNow,
    Nothing,
}

/// Maximum messages walked to remove one from the middle of an ordering group. One further back
/// expires when it becomes the head.
const WALK_MAX: usize = 1024;

impl Expiry {
    /// The messages that have expired since startup.
    pub(crate) const fn expired(&self) -> u64 {
        self.expired
    }

    pub(crate) const fn on_expired(&mut self, count: usize) {
        self.expired += count as u64;
    }

    pub(crate) const fn ttl_ms(&self) -> Option<u64> {
        self.ttl_ms
    }

    pub(in crate::leader::queue) const fn new() -> Self {
        Self {
            expired: 0,
            ttl_ms: None,
            index: BTreeMap::new(),
            by_age: BTreeMap::new(),
            indexing: None,
            oldest: None,
        }
    }

    /// Sets the queue's TTL. If the queue has messages, [`Self::start_indexing`] must follow.
    pub(in crate::leader::queue) fn set_ttl(&mut self, ttl_ms: Option<u64>) {
        if ttl_ms.is_none() {
            (self.by_age, self.indexing, self.oldest) = (Index::new(), None, None);
        }
        self.ttl_ms = ttl_ms;
    }

    /// Makes [`Expirer::index_backlog`] list the existing messages.
    pub(crate) const fn start_indexing(&mut self) {
        self.indexing = Some(Indexing::DelayedAfter(None));
    }

    /// The listed message that expires first.
    fn first(&self) -> Option<Listed> {
        let listed = |key, is_own| Listed { key, is_own };
        let own = self.index.keys().next();
        let own = own.map(|key| listed(*key, true));
        let aged = self.by_age.keys().next().zip(self.ttl_ms);
        let aged = aged.map(|(key, ttl_ms)| {
            let at = key.at.after_ms(ttl_ms);
            listed(Key { at, ..*key }, false)
        });
        own.into_iter().chain(aged).min()
    }

    const fn index_mut(&mut self, is_own: bool) -> &mut Index {
        if is_own {
            &mut self.index
        } else {
            &mut self.by_age
        }
    }

    /// When the next message expires, or a page must be read to find out.
    #[inline]
    pub(crate) fn next(&self, pages: &PageIndex) -> Option<Millis> {
        let listed = self.first().map(|first| first.key.at);
        let paged = pages.next_expiry(self.ttl_ms).map(|(at, _)| at);
        [listed, self.oldest, paged].into_iter().flatten().min()
    }

    pub(in crate::leader::queue) fn is_unused(&self) -> bool {
        let has_work = self.indexing.is_some() || !self.index.is_empty();
        !has_work && self.ttl_ms.is_none() && self.expired == 0
    }

    /// Approximate memory usage.
    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        let node = size_of::<(Key, ExpiryLocation)>() + 8;
        (self.index.len() + self.by_age.len()) * node
    }

    /// The lifetime of a new message with this `ttl_ms` that is delayed until `due`; `None` when
    /// its enqueue time and the queue's TTL are enough.
    #[inline]
    pub(crate) fn lifetime_of(
        &self,
        state: &QueueState,
        id: MessageId,
        ttl_ms: Option<u64>,
        due: Option<Millis>,
    ) -> Option<Lifetime> {
        // Only the queue's own TTL can stand in for the message's, since a policy may be removed.
        let is_shorter = |ms| state.own_settings().message_ttl_ms.is_none_or(|it| ms < it);
        let start = due.or_else(|| ttl_ms.is_some_and(is_shorter).then(|| id.enqueued_at()))?;
        self.lifetime_from(start, ttl_ms)
    }

    /// The lifetime of a message whose own TTL and the queue's count from `start`.
    pub(crate) fn lifetime_from(&self, start: Millis, ttl_ms: Option<u64>) -> Option<Lifetime> {
        let shortest = [ttl_ms, self.ttl_ms].into_iter().flatten().min()?;
        if ttl_ms == Some(shortest) {
            return Some(Lifetime::fixed(start.after_ms(shortest)));
        }
        Some(Lifetime {
            ends_at: ttl_ms.map_or(Millis::NEVER, |ms| start.after_ms(ms)),
            ttl_from: start,
        })
    }

    /// A message's effective expiry time.
    pub(crate) fn expires_at(&self, state: &QueueState, slot: Slot) -> Option<Millis> {
        let entry = state.entries.at(slot);
        if entry.flags.has(Flags::EXPIRES) {
            return state.own_expiry(slot)?.end(self.ttl_ms);
        }
        let ttl_ms = self.ttl_ms?;
        Some(entry.id.enqueued_at().after_ms(ttl_ms))
    }

    /// The times under which a message is listed, and whether each is its own expiry time.
    fn listed_at(&self, state: &QueueState, slot: Slot) -> [Option<(Millis, bool)>; 2] {
        let entry = state.entries.at(slot);
        if !entry.flags.has(Flags::EXPIRES) {
            return [None, self.ttl_ms.map(|_| (entry.id.enqueued_at(), false))];
        }
        let lifetime = state.own_expiry(slot);
        let own = lifetime.map(|it| (it.ends_at, true));
        let aged = self.ttl_ms.and(lifetime).map(|it| (it.ttl_from, false));
        [own, aged].map(|it| it.filter(|(at, _)| *at != Millis::NEVER))
    }
}

/// These methods allocate only if there is a message to list.
impl Lazy<Expiry> {
    /// Indexes a pending message.
    pub(crate) fn list(&mut self, state: &QueueState, slot: Slot, expiry_location: ExpiryLocation) {
        for (at, is_own) in self.listed_at(state, slot).into_iter().flatten() {
            let index = self.index_mut(is_own);
            index.insert(Key::new(state, at, slot), expiry_location);
        }
    }

    /// Indexes a delayed message only if it expires before `due`. Otherwise it is indexed once
    /// ready, so that consumers get a chance to take it.
    pub(crate) fn list_delayed(&mut self, state: &QueueState, slot: Slot, due: Millis) {
        if self.expires_at(state, slot).is_some_and(|at| at < due) {
            self.list(state, slot, ExpiryLocation::Delayed(due));
        } else {
            self.unlist(state, slot);
        }
    }

    /// Updates the index for a message that entered its lane.
    pub(crate) fn list_ready(&mut self, state: &QueueState, slot: Slot) {
        if state.entries.at(slot).flags.has(Flags::EXPIRES) {
            self.list(state, slot, ExpiryLocation::Known);
        } else {
            self.unlist(state, slot);
        }
    }

    #[inline(always)]
    pub(crate) fn unlist(&mut self, state: &QueueState, slot: Slot) {
        if self.is_allocated() {
            self.unlist_listed(state, slot);
        }
    }

    fn unlist_listed(&mut self, state: &QueueState, slot: Slot) {
        if self.index.is_empty() && self.by_age.is_empty() {
            return;
        }
        for (at, is_own) in self.listed_at(state, slot).into_iter().flatten() {
            self.index_mut(is_own).remove(&Key::new(state, at, slot));
        }
    }
}

/// Finds the messages that expire in the lists of a queue, and takes them out.
pub(crate) struct Expirer<'a>(pub(crate) &'a mut Queue);

impl Expirer<'_> {
    /// Lists at most `budget` of the messages that preceded a new TTL or length limit. Returns true
    /// when done.
    pub(crate) fn index_backlog(&mut self, budget: u32) -> bool {
        let queue = &mut *self.0;
        if queue.delayed.is_indexing() {
            queue.delayed.index_slice();
            return false;
        }
        queue.expiry.indexing = match queue.expiry.indexing {
            None => None,
            Some(Indexing::DelayedAfter(after)) => {
                let most = budget as usize / 16;
                let some: Vec<_> = queue.delayed.after(after).take(most).collect();
                for ((due, _), slot) in &some {
                    queue.expiry.list_delayed(&queue.state, *slot, *due);
                }
                if some.len() < most {
                    queue.expiry.indexing = Some(Indexing::SlotsFrom(0));
                    return self.index_backlog(budget);
                }
                Some(Indexing::DelayedAfter(some.last().map(|(key, _)| *key)))
            }
            Some(Indexing::SlotsFrom(from)) => {
                use Location::{Behind, Parked, Ready, Stopped, Throttled};
                let budget = budget / 4;
                for slot in queue.entries.live_slots(from, budget).collect::<Vec<_>>() {
                    let entry = queue.entries.at(slot);
                    if matches!(entry.location, Behind | Parked | Stopped | Throttled)
                        || entry.location == Ready && entry.flags.has(Flags::EXPIRES)
                    {
                        queue.expiry.list(&queue.state, slot, ExpiryLocation::Known);
                    }
                }
                let next = from.saturating_add(budget);
                (next < queue.entries.slots()).then_some(Indexing::SlotsFrom(next))
            }
        };
        queue.expiry.indexing.is_none()
    }

    /// Recomputes when the oldest ready message expires.
    #[inline]
    pub(crate) fn refresh_oldest(&mut self) {
        let queue = &mut *self.0;
        let Some(ttl_ms) = queue.expiry.ttl_ms else {
            return;
        };
        let oldest = queue
            .lanes
            .peek_oldest(&queue.state.entries, Subset::QueueTtl);
        queue.expiry.oldest = oldest.map(|(_, slot)| {
            slot.map_or(Millis(0), |slot| {
                let id = queue.entries.at(slot).id;
                id.enqueued_at().after_ms(ttl_ms)
            })
        });
    }

    /// Takes a message that has expired by `now` from its lane or list.
    pub(crate) fn take_expired(&mut self, now: Millis) -> Expired {
        self.refresh_oldest();
        let ready = self.oldest_ready();
        let queue = &mut *self.0;
        if let Some((at, page)) = queue.paged.next_expiry(queue.expiry.ttl_ms)
            && at <= now
            && queue.expiry.first().is_none_or(|first| at < first.key.at)
        {
            return Expired::InMixedPage(page);
        }
        // A group's head that is in memory must not expire after the messages behind it.
        let is_next = |it: &Listed| it.key.at <= now && ready.is_none_or(|ready| it.key <= ready);
        if let Some(Listed { key, is_own }) = queue.expiry.first().filter(is_next)
            && let Some((_, expiry_location)) = queue.expiry.index_mut(is_own).pop_first()
        {
            let slot = key.slot;
            // The message may be in the other index too.
            queue.expiry.unlist_listed(&queue.state, slot);
            return if self.take_listed(slot, expiry_location) {
                Expired::Message(slot)
            } else {
                Expired::NotNow
            };
        }
        if self.0.expiry.oldest.is_none_or(|at| at > now) {
            return Expired::Nothing;
        }
        let (lanes, entries) = (&mut self.0.lanes, &self.0.state.entries);
        match lanes.peek_oldest(entries, Subset::QueueTtl) {
            Some((lane, None)) => Expired::InPage(lane),
            Some((_, Some(slot))) if lanes.take_slot(entries, slot) => Expired::Message(slot),
            Some(_) | None => Expired::Nothing,
        }
    }

    /// The oldest ready message under the queue's TTL, if it is in memory.
    fn oldest_ready(&mut self) -> Option<Key> {
        let (at, state) = (self.0.expiry.oldest?, &self.0.state);
        let (_, slot) = self.0.lanes.peek_oldest(&state.entries, Subset::QueueTtl)?;
        Some(Key::new(state, at, slot?))
    }

    fn take_listed(&mut self, slot: Slot, expiry_location: ExpiryLocation) -> bool {
        let queue = &mut *self.0;
        let entry = queue.entries.at(slot);
        match (entry.location, expiry_location) {
            (Location::Ready, _) => queue.lanes.take_slot(&queue.state.entries, slot),
            (Location::Delayed, ExpiryLocation::Delayed(due)) => {
                queue.delayed.remove(&queue.state.entries, due, slot)
            }
            (Location::Throttled, _) => Waker::new(queue).take_from_wait_list(slot),
            (Location::Behind, _) => {
                let group = entry.group;
                queue
                    .groups
                    .take_waiting(&mut queue.state.entries, group, slot, WALK_MAX)
            }
            // These are unlisted when the message is removed.
            (Location::Parked | Location::Stopped, _) => true,
            (
                Location::Delayed
                | Location::New
                | Location::Leased
                | Location::Deciding
                | Location::DeadLettering
                | Location::HeldForRedrive,
                _,
            ) => false,
        }
    }
}

/// Panics if a pending message would not expire on time.
pub(crate) fn assert_invariants(queue: &Queue) {
    let name = &queue.identity().name;
    let slots = || queue.entries.live_slots(0, queue.entries.slots());
    let own = queue.expiry.index.keys().map(|key| (key, true));
    let aged = queue.expiry.by_age.keys().map(|key| (key, false));
    for (Key { at, slot, .. }, is_own) in own.chain(aged) {
        let is_there = queue.entries.live(*slot).is_some();
        assert!(is_there, "{name}: slot {slot} expires and is free");
        let listed = queue.expiry.listed_at(queue, *slot);
        assert!(
            listed.contains(&Some((*at, is_own))),
            "{name}: {slot} expires"
        );
    }
    let delayed = queue.delayed.after(None);
    let due: BTreeMap<_, _> = delayed.map(|((due, _), slot)| (slot, due)).collect();
    for slot in slots() {
        let Some(at) = queue.expiry.expires_at(queue, slot) else {
            continue;
        };
        let entry = queue.entries.at(slot);
        let lifetime = queue.own_expiry(slot);
        let is_own = lifetime.is_some_and(|it| it.ends_at == at);
        let ttl_from = lifetime.map_or_else(|| entry.id.enqueued_at(), |it| it.ttl_from);
        let listed = match entry.location {
            _ if !is_own && queue.expiry.indexing.is_some() => false,
            Location::Ready => lifetime.is_some(),
            Location::Delayed => due.get(&slot).is_none_or(|due| at < *due),
            Location::Parked | Location::Stopped | Location::Throttled => true,
            // A message too far back was dropped from the index.
            Location::Behind => queue.groups.waiting() <= WALK_MAX as u64,
            Location::New
            | Location::Leased
            | Location::Deciding
            | Location::DeadLettering
            | Location::HeldForRedrive => false,
        };
        let found = queue.expiry.index.contains_key(&Key::new(queue, at, slot))
            || queue
                .expiry
                .by_age
                .contains_key(&Key::new(queue, ttl_from, slot));
        assert!(
            found || !listed,
            "{name}: {} is missing from the expiry index",
            entry.id
        );
    }
    if let Some(ttl_ms) = queue.expiry.ttl_ms {
        let oldest = slots().filter(|slot| {
            let entry = queue.entries.at(*slot);
            // A message that moved here before the TTL was set expires after those ahead of it.
            let has_moved = queue.is_dead_letter() || entry.redrives > 0;
            entry.location == Location::Ready && !entry.flags.has(Flags::EXPIRES) && !has_moved
        });
        let oldest = oldest.map(|slot| queue.entries.at(slot).id.enqueued_at());
        if let Some(oldest) = oldest.min()
            && queue.paged.stalled.is_empty()
        {
            let noted = queue.expiry.oldest;
            let in_time = noted.is_some_and(|at| at <= oldest.after_ms(ttl_ms));
            assert!(
                in_time,
                "{name}: the oldest message expires before the tracked time {noted:?}"
            );
        }
    }
}
