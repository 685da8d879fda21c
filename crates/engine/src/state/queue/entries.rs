//! One queue's messages in memory: 64 bytes each.
//!
//! Three fields of an entry (`next`, `group` and `location`) belong to the leader, which links
//! messages into its lists through them. They share the entry so that a message costs one cache
//! line. The leader's `Unready` index is here too.

use tanda_base::collections::{BATCH_RESERVE, ShrinkIfSparse, Slab, SparseVec};
use tanda_model::{Form, Lsn, MessageId};

use super::unready::Unready;
use crate::storage::page::PagedMessage;
pub(crate) use tanda_model::ids::NIL;

/// Index of a message in its queue's [`Entries`].
pub(crate) type Slot = u32;

/// Values by slot, for optional properties that do not fit into an entry.
pub(super) type Column<T> = SparseVec<T, BATCH_RESERVE>;

/// Where a message is in its queue; always exactly one of these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Location {
    /// Stored but not yet admitted; occurs only within a step and during replay.
    #[default]
    New,
    /// In its lane, deliverable.
    Ready,
    /// In the queue's `delayed` set.
    Delayed,
    /// Behind the head of its ordering group.
    Behind,
    /// Out of its lane, waiting for a throttle bucket. Messages in a blocked lane stay `Ready`.
    Throttled,
    /// In the queue's `leases`.
    Leased,
    /// Unclassified: waits for a script. In the queue's `parking`.
    Parked,
    /// Behind the first unclassified message of an ordered queue. In the queue's `parking`.
    Stopped,
    /// The delivery failed and a script is deciding what happens next. In the queue's `deciding`.
    Deciding,
    /// Being sent to a dead-letter exchange. In the queue's `pending_dead_letters`.
    DeadLettering,
    /// A dead letter held by a redrive: waiting for a script, or skipped.
    HeldForRedrive,
}

/// A message's metadata.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Entry {
    pub(crate) id: MessageId,
    /// Order within the queue; unlike `id` it changes when the message moves.
    pub(crate) position: u64,
    /// The content's log position. For a transient message, its buffer location; see
    /// [`super::transient`].
    pub(crate) at: Lsn,
    /// Content length.
    pub(crate) len: u32,
    /// The lane of the fairness key.
    pub(crate) lane: u32,
    /// The next slot in the lane or the group's wait list.
    pub(crate) next: Slot,
    pub(crate) weight: u32,
    /// The ordering group; `NIL` = none.
    pub(crate) group: u32,
    /// Deliveries, excluding unsent ones.
    pub(crate) deliveries: u32,
    /// Failed deliveries.
    pub(crate) failures: u32,
    pub(crate) redrives: u16,
    pub(crate) location: Location,
    pub(crate) flags: Flags,
}

impl Entry {
    /// [`tanda_model::SettleQueue::delivery`] of the attempt and the redrives that a consumer sees.
    pub(crate) const fn attempt(&self) -> u32 {
        tanda_model::SettleQueue::delivery(self.failures.saturating_add(1), self.redrives as u32)
    }

    /// A `fast` queue does not log its deliveries, and a requeue may count no failure.
    pub(crate) const fn has_used_attempt(&self) -> bool {
        self.deliveries > 0 || self.failures > 0
    }
}

const _: () = assert!(
    size_of::<Option<Entry>>() == 64,
    "a queued message costs one cache line"
);

/// Per-message flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flags(u8);

impl Flags {
    /// The message has a deduplication key.
    pub(crate) const DEDUP: Self = Self(1);
    /// The content is only in memory.
    pub(crate) const TRANSIENT: Self = Self(2);
    /// The snapshot generation bit.
    pub(crate) const GENERATION: Self = Self(4);
    /// The message awaits classification by a script.
    pub(crate) const UNCLASSIFIED: Self = Self(8);
    /// Script attributes follow the payload.
    pub(crate) const ATTRIBUTES: Self = Self(16);
    /// The message has its own expiry time; see `leader::queue::retention::expiry`.
    pub(crate) const EXPIRES: Self = Self(128);
    const AMQP: Self = Self(32);
    const FIRE: Self = Self(64);

    pub(crate) const fn of_form(form: Form) -> Self {
        match form {
            Form::Fila => Self(0),
            Form::Amqp => Self::AMQP,
            Form::Fire => Self::FIRE,
        }
    }

    pub(crate) const fn form(self) -> Form {
        if self.has(Self::AMQP) {
            Form::Amqp
        } else if self.has(Self::FIRE) {
            Form::Fire
        } else {
            Form::Fila
        }
    }

    /// The flags without the generation bit.
    pub(crate) const fn bits(self) -> u8 {
        self.0 & !Self::GENERATION.0
    }

    pub(crate) const fn from_bits(bits: u8) -> Self {
        Self(bits)
    }

    /// Combines the flags whose condition is true.
    pub(crate) fn of(flags: &[(bool, Self)]) -> Self {
        let set = flags.iter().filter(|(is_set, _)| *is_set);
        set.fold(Self::default(), |flags, (_, flag)| flags.with(*flag))
    }

    pub(crate) const fn has(self, flag: Self) -> bool {
        self.0 & flag.0 != 0
    }

    pub(crate) const fn with(self, flag: Self) -> Self {
        Self(self.0 | flag.0)
    }

    pub(crate) const fn without(self, flag: Self) -> Self {
        Self(self.0 & !flag.0)
    }
}

/// The entries of a queue, by slot.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    slab: Slab<Entry, BATCH_RESERVE>,
    /// Only on the leader, with `drop-largest`. It is here to follow every change of a location.
    pub(crate) unready: Option<Box<Unready>>,
}

impl ShrinkIfSparse for Entries {
    fn shrink_if_sparse(&mut self) {
        self.slab.shrink_if_sparse();
    }
}

impl Entries {
    #[expect(clippy::cast_possible_truncation, reason = "slots are u32")]
    pub(crate) fn len(&self) -> u32 {
        self.slab.len() as u32
    }

    /// The upper bound for a scan of all slots.
    pub(crate) fn slots(&self) -> u32 {
        self.slab.end()
    }

    /// Memory usage.
    pub(crate) fn bytes(&self) -> usize {
        self.slab.memory_bytes()
    }

    pub(super) fn is_sparse(&self) -> bool {
        self.slab.is_sparse()
    }

    pub(super) fn insert(&mut self, entry: Entry) -> Slot {
        self.slab.insert(entry)
    }

    pub(super) fn remove(&mut self, slot: Slot) -> Entry {
        let Some(entry) = self.slab.remove(slot) else {
            unreachable!("slot {slot} is freed twice")
        };
        if let Some(unready) = &mut self.unready {
            unready.remove(&entry);
        }
        entry
    }

    /// The entry of a slot, or `None` if it is unused.
    #[inline]
    pub(crate) fn live(&self, slot: Slot) -> Option<&Entry> {
        self.slab.get(slot)
    }

    #[inline]
    pub(crate) fn at(&self, slot: Slot) -> &Entry {
        self.slab.at(slot)
    }

    #[inline]
    pub(super) fn at_mut(&mut self, slot: Slot) -> &mut Entry {
        self.slab.at_mut(slot)
    }

    pub(crate) fn set_next(&mut self, slot: Slot, next: Slot) {
        self.at_mut(slot).next = next;
    }

    pub(crate) fn set_group(&mut self, slot: Slot, group: u32) {
        self.at_mut(slot).group = group;
    }

    #[inline]
    pub(crate) fn set_location(&mut self, slot: Slot, location: Location) {
        if self.unready.is_some() {
            self.move_in_index(slot, location);
        }
        self.at_mut(slot).location = location;
    }

    #[cold]
    fn move_in_index(&mut self, slot: Slot, location: Location) {
        let entry = *self.at(slot);
        if let Some(unready) = &mut self.unready {
            unready.remove(&entry);
            unready.insert(slot, &Entry { location, ..entry });
        }
    }

    /// Adds `budget` slots to [`Self::unready`], which it creates. Returns true if none is left.
    pub(crate) fn index_unready(&mut self, budget: u32) -> bool {
        let mut unready = (self.unready.take()).unwrap_or_else(|| Box::new(Unready::new()));
        if let Some(from) = unready.unindexed {
            for slot in self.live_slots(from, budget) {
                unready.insert(slot, self.at(slot));
            }
            unready.unindexed = Some(from.saturating_add(budget)).filter(|it| *it < self.slots());
        }
        self.unready.insert(unready).unindexed.is_none()
    }

    /// The live slots among at most `budget` slots from `from` on.
    pub(crate) fn live_slots(&self, from: Slot, budget: u32) -> impl Iterator<Item = Slot> {
        (from..self.slots().min(from.saturating_add(budget)))
            .filter(|slot| self.live(*slot).is_some())
    }

    /// After a restart: all messages in position order.
    pub(crate) fn slots_in_order(&self) -> Vec<Slot> {
        let live = self.live_slots(0, self.slots());
        let mut order: Vec<_> = live.map(|slot| (self.at(slot).position, slot)).collect();
        order.sort_unstable();
        order.into_iter().map(|(_, slot)| slot).collect()
    }
}

impl From<&Entry> for PagedMessage {
    fn from(entry: &Entry) -> Self {
        Self {
            position: entry.position,
            id: entry.id,
            at: entry.at,
            len: entry.len,
            weight: entry.weight,
            deliveries: entry.deliveries,
            failures: entry.failures,
            redrives: entry.redrives,
            flags: entry.flags.bits(),
        }
    }
}
