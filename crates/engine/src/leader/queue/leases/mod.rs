//! Leases and their expiry times.

mod owners;
pub(crate) mod retry;

use std::collections::BTreeSet;

use ahash::RandomState;
use tanda_base::collections::{BATCH_RESERVE, ChunkedDeque, IncrementalMap, ShrinkIfSparse};
use tanda_model::{HeldLease, LeaseOwner, MessageId, Millis, SettleItem, SettleQueue};

use self::owners::OwnerIndex;
use self::retry::RetryRules;
use super::Queue;
use super::consumers::awaited::GRACE_MS;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Location, Slot};

/// A message's holder and lease period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    pub(crate) slot: Slot,
    /// The consumer's number; 0 = from before a restart.
    pub(crate) consumer: u64,
    pub(crate) since: Millis,
    /// `Millis(u64::MAX)` = when the connection closes.
    pub(crate) expires_at: Millis,
    pub(crate) holder: Holder,
}

impl Lease {
    /// The message is held for a grace, and then delivered without counting a failure: a fast
    /// queue's message after a restart, or in a cluster the message of a detached connection.
    pub(crate) fn is_reclaim(&self) -> bool {
        self.holder == Holder::RECLAIM
    }

    const fn end(&self) -> End {
        let (at, slot) = (self.expires_at, self.slot);
        End { at, slot }
    }

    /// Whether the lease outlives its connection.
    pub(crate) fn is_timed(&self) -> bool {
        self.expires_at != Millis::NEVER && !self.is_reclaim()
    }

    /// A lease whose connection is detached. It is requeued unless a consumer claims it in time.
    pub(crate) const fn unclaimed(slot: Slot, now: Millis) -> Self {
        Self {
            slot,
            consumer: 0,
            since: now,
            expires_at: now.after_ms(GRACE_MS),
            holder: Holder::RECLAIM,
        }
    }

    /// Whether the lease is that of this consumer, delivery count and redrive count. The consumer
    /// of an inherited lease is not known, so if it has an owner, only that can name the delivery.
    pub(crate) fn is_delivery(
        &self,
        state: &QueueState,
        consumer: u64,
        deliveries: u32,
        redrives: u32,
    ) -> bool {
        let entry = state.entries.at(self.slot);
        (self.consumer == consumer || self.consumer == 0 && state.lease_owner(self.slot).is_none())
            && (entry.deliveries, u32::from(entry.redrives)) == (deliveries, redrives)
    }

    /// Whether a node that returns this delivery as unsent means this lease. If a resumption counts
    /// unsent deliveries, no later one has the same counts, so they identify an inherited lease.
    pub(crate) fn is_unsent_delivery(
        &self,
        queue: &Queue,
        consumer: u64,
        deliveries: u32,
        redrives: u32,
    ) -> bool {
        let counts_suffice = self.consumer == 0 && !RetryRules(queue).limits_deliveries();
        let consumer = if counts_suffice { 0 } else { consumer };
        self.is_delivery(&queue.state, consumer, deliveries, redrives)
    }
}

/// When the lease of a message expires. It is stale once that lease has ended or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct End {
    at: Millis,
    slot: Slot,
}

/// Chunks of `ends` swept per step; more than one step can settle.
const SWEEP_CHUNKS: usize = 4;

/// A queue's leases, by message id and by expiry time.
///
/// Expiry times mostly arrive in order (one timeout per queue), so they are kept in a list; the
/// others (extensions) go to a set. Entries of settled leases are skipped at the front and swept
/// incrementally once they are the majority.
#[derive(Debug)]
pub(crate) struct Leases {
    by_id: IncrementalMap<MessageId, Lease, BATCH_RESERVE>,
    ends: ChunkedDeque<End>,
    unordered_ends: BTreeSet<End>,
    by_owner: Option<OwnerIndex>,
}

impl Leases {
    pub(crate) fn new(hasher: RandomState) -> Self {
        Self {
            by_id: IncrementalMap::new(hasher),
            ends: ChunkedDeque::new(),
            unordered_ends: BTreeSet::new(),
            by_owner: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) const fn is_sparse(&self) -> bool {
        self.by_id.is_sparse()
    }

    pub(crate) fn find(&self, id: MessageId) -> Option<Lease> {
        self.by_id.get(&id).copied()
    }

    /// Iterates in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&MessageId, &Lease)> {
        self.by_id.iter()
    }

    /// Adds or replaces the lease of message `id`.
    pub(crate) fn insert(&mut self, id: MessageId, lease: Lease) {
        if let Some(before) = self.by_id.insert(id, lease) {
            self.remove_unordered_end(&before);
        }
        if lease.expires_at == Millis::NEVER {
            return;
        }
        let end = lease.end();
        if self.ends.back().is_none_or(|last| last.at <= end.at) {
            self.ends.push_back(end);
        } else {
            self.unordered_ends.insert(end);
        }
    }

    /// Call for each new lease that has an owner.
    pub(crate) fn note_owner(&mut self, id: MessageId, owner: LeaseOwner) {
        if let Some(it) = &mut self.by_owner {
            it.add(owner, id);
        }
    }

    /// The leases of the worker's subscriptions before `later`, with their owners.
    pub(crate) fn owned_before(
        &mut self,
        state: &QueueState,
        later: LeaseOwner,
    ) -> Vec<(LeaseOwner, Lease)> {
        let mut index = (self.by_owner.take()).unwrap_or_else(|| OwnerIndex::of(self, state));
        let found = index.before(later, self, state);
        self.by_owner = Some(index);
        found
    }

    pub(crate) fn owners_memory_bytes(&self) -> usize {
        self.by_owner.as_ref().map_or(0, OwnerIndex::memory_bytes)
    }

    pub(crate) fn remove(&mut self, id: MessageId) -> Option<Lease> {
        let gone = self.by_id.remove(&id)?;
        self.remove_unordered_end(&gone);
        Some(gone)
    }

    fn remove_unordered_end(&mut self, lease: &Lease) {
        if !self.unordered_ends.is_empty() {
            self.unordered_ends.remove(&lease.end());
        }
    }

    fn is_live(&self, entries: &Entries, end: End) -> bool {
        self.of_slot(entries, end.slot)
            .is_some_and(|lease| lease.expires_at == end.at)
    }

    #[inline]
    fn of_slot(&self, entries: &Entries, slot: Slot) -> Option<&Lease> {
        let entry = entries.live(slot);
        let entry = entry.filter(|it| it.location == Location::Leased)?;
        self.by_id.get(&entry.id).filter(|lease| lease.slot == slot)
    }

    /// Drops stale entries from the front, and some others while they are the majority.
    pub(crate) fn sweep(&mut self, entries: &Entries) {
        (self.by_owner).take_if(|it| it.is_mostly_stale(self.by_id.len()));
        while let Some(end) = self.ends.front() {
            if self.is_live(entries, *end) {
                break;
            }
            self.ends.pop_front();
        }
        if self.ends.len() > 2 * self.by_id.len() + 1024 {
            let mut ends = core::mem::take(&mut self.ends);
            for _ in 0..SWEEP_CHUNKS {
                ends.sweep_some(|end| self.is_live(entries, *end));
            }
            self.ends = ends;
        }
    }

    /// When the next lease ends. Call after [`Leases::sweep`].
    pub(crate) fn next_end(&self) -> Option<Millis> {
        let unordered = self.unordered_ends.first().map(|end| end.at);
        let ordered = self.ends.front().map(|end| end.at);
        match (unordered, ordered) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    /// The next message whose lease has expired. The lease itself is not removed.
    pub(crate) fn pop_ended(&mut self, entries: &Entries, now: Millis) -> Option<Slot> {
        loop {
            let next = self.next_end().filter(|at| *at <= now)?;
            let end = if self.ends.front().is_some_and(|end| end.at == next) {
                self.ends.pop_front()
            } else {
                self.unordered_ends.pop_first()
            }?;
            if self.is_live(entries, end) {
                return Some(end.slot);
            }
        }
    }

    pub(crate) fn assert_invariants(&self, state: &QueueState) {
        if let Some(it) = &self.by_owner {
            it.assert_invariants(self, state);
        }
        let (entries, mut leased) = (&state.entries, 0);
        for slot in entries.live_slots(0, entries.slots()) {
            let entry = entries.at(slot);
            let lease = self.find(entry.id).filter(|lease| lease.slot == slot);
            assert_eq!(
                lease.is_some(),
                entry.location == Location::Leased,
                "lease of {}",
                entry.id
            );
            let Some(lease) = lease else { continue };
            leased += 1;
            let end = lease.end();
            let armed = end.at == Millis::NEVER
                || self.ends.iter().any(|it| *it == end)
                || self.unordered_ends.contains(&end);
            assert!(armed, "the lease of {} has no timer", entry.id);
        }
        assert_eq!(leased, self.len(), "leases without a message");
    }

    /// Whether the message leased to `consumer` at `at` is still leased to it.
    pub(crate) fn is_held(&self, entries: &Entries, consumer: u64, at: Millis, slot: Slot) -> bool {
        let lease = self.of_slot(entries, slot);
        lease.is_some_and(|it| it.consumer == consumer && it.since == at)
    }

    /// The lease that a settlement refers to.
    pub(crate) fn settled_by(&self, state: &QueueState, item: &SettleItem) -> Option<Lease> {
        self.find(item.id).filter(|lease| {
            let entry = || state.entries.at(lease.slot);
            if let SettleQueue::Owned { owner, attempt, .. } = item.queue {
                // A lease has no owner if it is older than format version 9.
                let present = state.lease_owner(lease.slot);
                return entry().attempt() == attempt && present.is_none_or(|it| it.tag() == owner);
            }
            (item.queue).matches_lease(lease.consumer, || entry().deliveries)
        })
    }

    /// Gives a lease to another consumer of the same worker.
    pub(crate) fn reassign(&mut self, id: MessageId, consumer: u64, holder: Holder) {
        if let Some(lease) = self.by_id.get_mut(&id) {
            lease.consumer = consumer;
            lease.holder = holder;
        }
    }

    /// The lease that is kept for this delivery.
    pub(crate) fn unclaimed(&self, state: &QueueState, held: &HeldLease) -> Option<Lease> {
        self.find(held.id).filter(|lease| {
            lease.is_reclaim() && lease.is_delivery(state, 0, held.deliveries, held.redrives)
        })
    }

    /// Changes a lease's expiry time.
    pub(crate) fn extend(&mut self, id: MessageId, lease: Lease, expires_at: Millis) {
        let renewed = Lease {
            expires_at,
            holder: match lease.is_reclaim() {
                true => Holder::UNKNOWN,
                false => lease.holder,
            },
            ..lease
        };
        self.insert(id, renewed);
    }
}

impl ShrinkIfSparse for Leases {
    fn shrink_if_sparse(&mut self) {
        self.by_id.shrink_if_sparse();
        self.ends.shrink_if_sparse();
    }
}

/// The connection that holds a lease. It is a hash, which fits in the padding of a [`Lease`] and
/// stays the same when a cluster node attaches the connection again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Holder(pub(crate) u32);

impl Holder {
    /// A connection that counts as open: that of an inherited lease, or of one that ends with it.
    pub(crate) const UNKNOWN: Self = Self(0);
    /// Like `UNKNOWN`; see [`Lease::is_reclaim`].
    pub(crate) const RECLAIM: Self = Self(1);
    /// Like `UNKNOWN`, for a no-ack delivery that has not been sent yet.
    pub(crate) const NO_ACK: Self = Self(2);
    pub(crate) const FIRST: Self = Self(3);
}

/// The longest lease or extension: about 317 years, so that it never ends at `Millis::NEVER`.
pub(crate) const LEASE_MS_MAX: u64 = 10_000_000_000_000;

/// The start of a consumer's error, as the leader remembers it.
pub(crate) fn error_text(error: &[u8]) -> String {
    const BYTES_MAX: usize = 256;
    // The extra bytes complete the last character.
    let mut text =
        String::from_utf8_lossy(error.get(..BYTES_MAX + 4).unwrap_or(error)).into_owned();
    text.truncate(text.floor_char_boundary(BYTES_MAX));
    text
}
