//! In-memory bodies of transient messages.
//!
//! Bodies stay in their receive buffers. The messages that one request adds to a queue form a *lot*
//! that shares the buffer; each stores its lot and offset in [`Entry::at`], which is otherwise
//! unused for them. A message thus needs no allocation, and delivering neighbours costs one
//! reference count.
//!
//! A buffer lives as long as any of its messages. To bound pinned memory, a lot is copied into its
//! own buffer if it starts with less than half of the buffer, or when removals move on from it with
//! less than a quarter left.

use bytes::Bytes;
use tanda_base::collections::Slab;
use tanda_model::Lsn;
use tanda_model::manage::browse::Load;

use super::entries::{Entries, Entry, Flags, Slot};

/// Buffers up to this size are never copied.
const SMALL_BYTES: usize = 1024;
const NO_LOT: u32 = u32::MAX;

/// The bodies of a queue's transient messages.
#[derive(Debug)]
pub(crate) struct TransientBodies {
    lots: Slab<Lot>,
    /// The lot still accepting messages from its buffer.
    open: u32,
    /// The lot of the most recently removed message.
    left: u32,
    len: usize,
    content_bytes: u64,
    memory_bytes: usize,
}

/// Messages that share a buffer.
#[derive(Debug, Default)]
struct Lot {
    bytes: Bytes,
    /// The lot's messages, possibly including removed ones.
    slots: Vec<Slot>,
    live: u32,
    live_bytes: usize,
}

impl Default for TransientBodies {
    fn default() -> Self {
        Self {
            lots: Slab::new(),
            open: NO_LOT,
            left: NO_LOT,
            len: 0,
            content_bytes: 0,
            memory_bytes: 0,
        }
    }
}

/// Decodes an [`Entry::at`] into lot and offset.
#[expect(
    clippy::cast_possible_truncation,
    reason = "splits a u64 into its halves"
)]
const fn status_of(at: Lsn) -> (u32, u32) {
    ((at.0 >> 32) as u32, at.0 as u32)
}

const fn at(lot: u32, start: u32) -> Lsn {
    Lsn((lot as u64) << 32 | start as u64)
}

impl TransientBodies {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn total(&self) -> Load {
        Load {
            messages: self.len as u64,
            bytes: self.content_bytes,
        }
    }

    /// Memory used, counting shared buffers in full.
    pub(crate) const fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// A transient message's body.
    pub(crate) fn of(&self, entry: &Entry) -> Option<&[u8]> {
        let (bytes, start) = self.buffer_of(entry)?;
        let start = start as usize;
        bytes.get(start..start.checked_add(entry.len as usize)?)
    }

    /// A body's buffer and offset.
    pub(crate) fn buffer_of(&self, entry: &Entry) -> Option<(&Bytes, u32)> {
        if !entry.flags.has(Flags::TRANSIENT) {
            return None;
        }
        let (lot, start) = status_of(entry.at);
        Some((&self.lots.get(lot)?.bytes, start))
    }

    /// Retains `len` bytes at `start` of `buffer` and returns the value for [`Entry::at`].
    pub(super) fn keep(&mut self, slot: Slot, buffer: &Bytes, start: u32, len: u32) -> Lsn {
        let joins = self.lots.get(self.open).is_some_and(|open| {
            (open.bytes.as_ptr(), open.bytes.len()) == (buffer.as_ptr(), buffer.len())
        });
        if !joins {
            self.open = self.begin(buffer.clone());
        }
        if let Some(lot) = self.lots.get_mut(self.open) {
            lot.slots.push(slot);
            lot.live += 1;
            lot.live_bytes += len as usize;
        }
        self.len += 1;
        self.content_bytes += u64::from(len);
        self.memory_bytes += size_of::<Slot>();
        at(self.open, start)
    }

    fn begin(&mut self, bytes: Bytes) -> u32 {
        self.memory_bytes += bytes.len() + size_of::<Lot>();
        self.lots.insert(Lot {
            bytes,
            ..Lot::default()
        })
    }

    /// Closes the open lot.
    pub(super) fn close(&mut self, entries: &mut Entries) {
        let number = core::mem::replace(&mut self.open, NO_LOT);
        self.copy_if_below(number, 2, entries);
    }

    /// Releases a body. Its entry may already be removed.
    pub(super) fn leave(&mut self, location: Lsn, len: u32, entries: &mut Entries) {
        let (number, _) = status_of(location);
        let Some(lot) = self.lots.get_mut(number) else {
            return;
        };
        lot.live -= 1;
        lot.live_bytes -= len as usize;
        self.len -= 1;
        self.content_bytes -= u64::from(len);
        if lot.live == 0 {
            self.end(number);
        }
        let left = core::mem::replace(&mut self.left, number);
        if left != number && left != self.open {
            self.copy_if_below(left, 4, entries);
        }
    }

    fn end(&mut self, number: u32) {
        if let Some(lot) = self.lots.remove(number) {
            let held = lot.bytes.len() + size_of::<Lot>() + lot.slots.len() * size_of::<Slot>();
            self.memory_bytes -= held;
        }
        if self.open == number {
            self.open = NO_LOT;
        }
    }

    /// Copies a lot into its own buffer if it uses less than 1/`part` of the current one.
    fn copy_if_below(&mut self, number: u32, part: usize, entries: &mut Entries) {
        let Some(lot) = self.lots.get_mut(number) else {
            return;
        };
        let before = lot.bytes.len();
        if before <= SMALL_BYTES || lot.live_bytes.saturating_mul(part) >= before {
            return;
        }
        let mut copy = Vec::with_capacity(lot.live_bytes);
        let listed = lot.slots.len();
        // A slot may have been freed and reused, even by this lot.
        lot.slots.sort_unstable();
        lot.slots.dedup();
        lot.slots.retain(|slot| {
            let Some(entry) = entries.live(*slot) else {
                return false;
            };
            let (of, start) = status_of(entry.at);
            if !entry.flags.has(Flags::TRANSIENT) || of != number {
                return false;
            }
            let (start, len) = (start as usize, entry.len as usize);
            let body = lot.bytes.get(start..start.saturating_add(len));
            let to = u32::try_from(copy.len()).unwrap_or(u32::MAX);
            copy.extend_from_slice(body.unwrap_or_default());
            entries.at_mut(*slot).at = at(number, to);
            true
        });
        lot.slots.shrink_to_fit();
        lot.bytes = copy.into();
        let gone = (listed - lot.slots.len()) * size_of::<Slot>();
        self.memory_bytes -= gone + before - lot.bytes.len();
    }
}

#[cfg(test)]
mod tests {
    use super::super::entries::Location;
    use super::*;

    struct Kept {
        bodies: TransientBodies,
        entries: Entries,
    }

    impl Kept {
        fn new() -> Self {
            Self {
                bodies: TransientBodies::default(),
                entries: Entries::default(),
            }
        }

        fn keep(&mut self, buffer: &Bytes, start: u32, len: u32) -> Slot {
            let slot = self.entries.insert(Entry {
                len,
                location: Location::Ready,
                flags: Flags::TRANSIENT,
                ..Entry::default()
            });
            self.entries.at_mut(slot).at = self.bodies.keep(slot, buffer, start, len);
            slot
        }

        fn remove(&mut self, slot: Slot) {
            let entry = self.entries.remove(slot);
            let of = (entry.at, entry.len);
            self.bodies.leave(of.0, of.1, &mut self.entries);
        }

        fn close(&mut self) {
            self.bodies.close(&mut self.entries);
        }

        fn body(&self, slot: Slot) -> &[u8] {
            self.bodies.of(self.entries.at(slot)).unwrap()
        }
    }

    fn buffer(len: usize) -> Bytes {
        (0..=250).cycle().take(len).collect::<Vec<u8>>().into()
    }

    #[test]
    fn bodies_of_one_request_share_its_buffer() {
        let mut kept = Kept::new();
        let all = buffer(10_000);
        let slots: Vec<_> = (0..10).map(|i| kept.keep(&all, i * 1000, 1000)).collect();
        kept.close();
        assert_eq!(kept.bodies.lots.len(), 1);
        for (i, slot) in slots.iter().enumerate() {
            assert_eq!(kept.body(*slot).as_ptr(), all[i * 1000..].as_ptr());
        }
        for slot in slots {
            kept.remove(slot);
        }
        assert_eq!((kept.bodies.len(), kept.bodies.memory_bytes()), (0, 0));
        assert!(all.is_unique());
    }

    #[test]
    fn a_small_message_pins_no_large_buffer() {
        let mut kept = Kept::new();
        let all = buffer(10_000);
        let slot = kept.keep(&all, 5000, 10);
        assert!(!all.is_unique());
        kept.close();
        assert!(all.is_unique());
        assert_eq!(kept.body(slot), &all[5000..5010]);
        assert!(kept.bodies.memory_bytes() < 200);
    }

    #[test]
    fn a_mostly_consumed_lot_is_copied() {
        let mut kept = Kept::new();
        let (first, second) = (buffer(10_000), buffer(20_000));
        let olds: Vec<_> = (0..10).map(|i| kept.keep(&first, i * 1000, 1000)).collect();
        kept.close();
        let news: Vec<_> = (0..20)
            .map(|i| kept.keep(&second, i * 1000, 1000))
            .collect();
        kept.close();
        for slot in &olds[..9] {
            kept.remove(*slot);
        }
        assert!(!first.is_unique());
        kept.remove(news[3]);
        assert!(first.is_unique());
        assert_eq!(kept.body(olds[9]), &first[9000..]);
        assert_eq!(kept.body(news[19]), &second[19_000..]);
        kept.remove(olds[9]);
        for slot in news.into_iter().enumerate().filter(|it| it.0 != 3) {
            kept.remove(slot.1);
        }
        assert_eq!(kept.bodies.memory_bytes(), 0);
    }

    #[test]
    fn reused_slots_keep_their_bodies() {
        let mut kept = Kept::new();
        let (first, second) = (buffer(9000), buffer(3000));
        let stays = kept.keep(&first, 1000, 100);
        let gone = kept.keep(&first, 2000, 1000);
        kept.remove(gone);
        let again = kept.keep(&first, 4000, 100);
        assert_eq!(gone, again);
        kept.close();
        assert!(first.is_unique());
        assert_eq!(kept.body(stays), &first[1000..1100]);
        assert_eq!(kept.body(again), &first[4000..4100]);
        kept.remove(again);
        let beside = kept.keep(&second, 7, 2000);
        kept.close();
        assert_eq!(kept.body(beside), &second[7..2007]);
        assert_eq!(kept.body(stays), &first[1000..1100]);
        kept.remove(stays);
        kept.remove(beside);
        assert_eq!(kept.bodies.memory_bytes(), 0);
    }
}
