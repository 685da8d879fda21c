//! One queue's messages in memory: 64 bytes each, in chunks that never move.
//!
//! Three fields of an entry (`next`, `group` and `location`) belong to the leader, which links
//! messages into its lists through them. They share the entry so that a message costs one cache
//! line; the replicated state only uses them to track free slots. The leader's `Unready` index is
//! here too.

use tanda_model::{Form, Lsn, MessageId};

use super::unready::Unready;
use crate::state::lazy::{Lazy, part};
use crate::storage::page::PagedMessage;
pub(crate) use tanda_model::ids::NIL;

/// Index of a message in its queue's [`Entries`].
pub(crate) type Slot = u32;

/// Where a message is in its queue; always exactly one of these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Location {
    /// Unused slot.
    #[default]
    Free,
    /// Stored but not yet admitted; occurs only within a step and during replay.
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
    /// The next slot in the lane, the group's wait list or the free list.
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
    /// A `fast` queue does not log its deliveries, and a requeue may count no failure.
    pub(crate) const fn has_used_attempt(&self) -> bool {
        self.deliveries > 0 || self.failures > 0
    }
}

const _: () = assert!(
    size_of::<Entry>() == 64,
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

const CHUNK: usize = 1024;

/// Initial size of the first chunk; a broker may have very many nearly empty queues.
const FIRST: usize = 8;

/// An empty queue keeps its first chunk up to this many entries.
const KEPT: usize = 64;

/// A slab of entries. The most recently used chunk is reused first and empty chunks are freed, so a
/// paged-out backlog costs no memory.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    /// Each has `CHUNK` entries, except the first while it is the only one.
    chunks: Vec<Chunk>,
    free: Lazy<FreeChunks>,
    /// High-water mark: all live slots are below it.
    used: u32,
    len: u32,
    /// Allocated entries.
    capacity: usize,
    /// Only on the leader, with `drop-largest`. It is here to follow every change of a location.
    pub(crate) unready: Option<Box<Unready>>,
}

#[derive(Debug, Default)]
struct FreeChunks {
    /// Chunks that had free slots when added; deallocated ones are skipped.
    open: Vec<u32>,
    /// Deallocated chunks.
    bare: Vec<u32>,
}

part!(FreeChunks);

#[derive(Debug)]
struct Chunk {
    /// Empty while the chunk is deallocated.
    entries: Box<[Entry]>,
    /// Head of the free list.
    free: Slot,
    live: u32,
    /// Whether the chunk is in `open`.
    listed: bool,
}

impl Entries {
    pub(crate) const fn len(&self) -> u32 {
        self.len
    }

    /// The upper bound for a scan of all slots.
    pub(crate) const fn slots(&self) -> u32 {
        self.used
    }

    /// Memory usage.
    pub(crate) const fn bytes(&self) -> usize {
        self.capacity * size_of::<Entry>()
    }

    pub(super) fn insert(&mut self, entry: Entry) -> Slot {
        let slot = match self.reuse() {
            Some(slot) => slot,
            None => self.extend(),
        };
        *self.at_mut(slot) = entry;
        self.len += 1;
        if let Some(chunk) = self.chunk_mut(slot) {
            chunk.live += 1;
        }
        slot
    }

    fn chunk_mut(&mut self, slot: Slot) -> Option<&mut Chunk> {
        self.chunks.get_mut(slot as usize / CHUNK)
    }

    /// Takes a slot from a free list.
    fn reuse(&mut self) -> Option<Slot> {
        loop {
            let Some(number) = self.free.open.last().copied() else {
                let number = self.free.allocated_mut()?.bare.pop()?;
                self.fill(number);
                self.free.open.push(number);
                continue;
            };
            let chunk = self.chunks.get_mut(number as usize)?;
            let slot = chunk.free;
            if chunk.entries.is_empty() {
                chunk.listed = false;
                self.free.open.pop();
                self.free.bare.push(number);
                continue;
            }
            let entry = chunk.entries.get(slot as usize % CHUNK)?;
            chunk.free = entry.next;
            if chunk.free == NIL {
                chunk.listed = false;
                self.free.open.pop();
            }
            return Some(slot);
        }
    }

    /// Reallocates a chunk with all slots free.
    fn fill(&mut self, number: u32) {
        let Some(chunk) = self.chunks.get_mut(number as usize) else {
            return;
        };
        chunk.entries = vec![Entry::default(); CHUNK].into_boxed_slice();
        chunk.listed = true;
        self.capacity += CHUNK;
        #[expect(clippy::cast_possible_truncation, reason = "a chunk has 1024 entries")]
        let first = number * CHUNK as u32;
        let mut last = NIL;
        for (slot, entry) in (first..).zip(&mut chunk.entries) {
            entry.next = last;
            last = slot;
        }
        chunk.free = last;
    }

    /// Takes a slot above the high-water mark.
    fn extend(&mut self) -> Slot {
        let slot = self.used;
        assert!(slot < NIL - 1, "a queue holds at most 2^32 - 2 messages");
        let room = match self.chunks.as_slice() {
            [only] if !only.entries.is_empty() => only.entries.len(),
            chunks => chunks.len() * CHUNK,
        };
        if slot as usize == room {
            self.grow();
        }
        self.used += 1;
        slot
    }

    fn grow(&mut self) {
        match self.chunks.as_mut_slice() {
            [only] if only.entries.len() < CHUNK => {
                let mut grown = vec![Entry::default(); (only.entries.len() * 2).min(CHUNK)];
                for (to, from) in grown.iter_mut().zip(only.entries.iter()) {
                    *to = *from;
                }
                self.capacity = grown.len();
                only.entries = grown.into_boxed_slice();
            }
            chunks => {
                let entries = if chunks.is_empty() { FIRST } else { CHUNK };
                let entries = vec![Entry::default(); entries].into_boxed_slice();
                self.capacity += entries.len();
                self.chunks.push(Chunk {
                    entries,
                    free: NIL,
                    live: 0,
                    listed: false,
                });
            }
        }
    }

    pub(super) fn remove(&mut self, slot: Slot) -> Entry {
        let entry = core::mem::take(self.at_mut(slot));
        assert!(
            entry.location != Location::Free,
            "slot {slot} is freed twice"
        );
        if let Some(unready) = &mut self.unready {
            unready.remove(&entry);
        }
        self.len -= 1;
        if self.len == 0 {
            self.reset();
            return entry;
        }
        let unused = self.capacity - self.len as usize;
        #[expect(clippy::cast_possible_truncation, reason = "slots are u32")]
        let number = (slot as usize / CHUNK) as u32;
        let is_last = self.chunks.len() == number as usize + 1;
        let Some(chunk) = self.chunk_mut(slot) else {
            return entry;
        };
        chunk.live -= 1;
        if let Some(it) = chunk.entries.get_mut(slot as usize % CHUNK) {
            it.next = chunk.free;
        }
        chunk.free = slot;
        let list = !chunk.listed;
        chunk.listed = true;
        // The last chunk may have never-used slots. Keep some spare capacity so that a queue near a
        // chunk boundary does not keep reallocating.
        if chunk.live == 0 && !is_last && unused > 2 * CHUNK {
            chunk.entries = Box::default();
            self.capacity -= CHUNK;
        }
        if list {
            self.free.open.push(number);
        }
        entry
    }

    /// Frees a drained queue's memory, except for a small first chunk.
    fn reset(&mut self) {
        self.chunks.truncate(1);
        self.chunks
            .retain(|only| (1..=KEPT).contains(&only.entries.len()));
        self.capacity = 0;
        for only in &mut self.chunks {
            (only.free, only.live, only.listed) = (NIL, 0, false);
            self.capacity = only.entries.len();
        }
        self.free = Lazy::default();
        self.used = 0;
    }

    /// The entry of a slot, or `None` if it is unused.
    pub(crate) fn live(&self, slot: Slot) -> Option<&Entry> {
        let chunk = self.chunks.get(slot as usize / CHUNK)?;
        let entry = chunk.entries.get(slot as usize % CHUNK)?;
        (entry.location != Location::Free).then_some(entry)
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "slots come from insert and stay valid until removed"
    )]
    pub(crate) fn at(&self, slot: Slot) -> &Entry {
        &self.chunks[slot as usize / CHUNK].entries[slot as usize % CHUNK]
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "slots come from insert and stay valid until removed"
    )]
    pub(super) fn at_mut(&mut self, slot: Slot) -> &mut Entry {
        &mut self.chunks[slot as usize / CHUNK].entries[slot as usize % CHUNK]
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
            unready.unindexed = Some(from.saturating_add(budget)).filter(|it| *it < self.used);
        }
        self.unready.insert(unready).unindexed.is_none()
    }

    /// The live slots among at most `budget` slots from `from` on.
    pub(crate) fn live_slots(&self, from: Slot, budget: u32) -> impl Iterator<Item = Slot> {
        (from..self.used.min(from.saturating_add(budget))).filter(|slot| self.live(*slot).is_some())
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

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(position: u64) -> Entry {
        Entry {
            position,
            location: Location::Ready,
            ..Entry::default()
        }
    }

    #[test]
    fn a_queue_takes_memory_for_the_messages_it_holds() {
        let mut entries = Entries::default();
        assert_eq!(entries.bytes(), 0);
        for position in 0..3 * CHUNK as u64 {
            let slot = entries.insert(entry(position));
            assert_eq!(u64::from(slot), position);
            let len = entries.len() as usize;
            assert!(entries.capacity <= (2 * len).max(FIRST));
        }
        for slot in 0..entries.slots() {
            assert_eq!(entries.at(slot).position, u64::from(slot));
        }
        for slot in 0..entries.slots() {
            entries.remove(slot);
        }
        assert_eq!((entries.capacity, entries.slots()), (0, 0));
    }

    #[test]
    fn an_empty_queue_keeps_capacity_for_a_few_messages() {
        let mut entries = Entries::default();
        for position in 0..KEPT as u64 {
            entries.insert(entry(position));
        }
        for slot in 0..entries.slots() {
            entries.remove(slot);
        }
        assert_eq!(entries.capacity, KEPT);
        assert_eq!(entries.insert(entry(7)), 0);
    }

    #[test]
    fn empty_chunks_are_freed_and_reused() {
        let mut entries = Entries::default();
        let chunks = 10;
        let all = chunks * u32::try_from(CHUNK).unwrap();
        for position in 0..u64::from(all) {
            entries.insert(entry(position));
        }
        let kept = [0, all - 1];
        for slot in 1..all - 1 {
            entries.remove(slot);
        }
        assert!(entries.capacity <= 4 * CHUNK, "{}", entries.capacity);
        let live: Vec<_> = entries.live_slots(0, all).collect();
        assert_eq!(live, kept);
        let mut seen = std::collections::BTreeSet::new();
        for position in 1..u64::from(all) - 1 {
            let slot = entries.insert(entry(position));
            assert!(seen.insert(slot) && !kept.contains(&slot), "{slot} twice");
        }
        assert_eq!((entries.len(), entries.slots()), (all, all));
        assert_eq!(entries.capacity, all as usize);
        for slot in seen.into_iter().rev() {
            entries.remove(slot);
        }
        assert_eq!(entries.at(all - 1).position, u64::from(all - 1));
        assert!(entries.live(5).is_none());
    }
}
