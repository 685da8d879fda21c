//! The engine's interface to the write-ahead log and the page file.

use core::ops::Range;

use bytes::Bytes;
use tanda_model::{Lsn, PageSlot};

/// An append-only record log and a page file. Appending never blocks or fails: a broken log returns
/// positions that never become durable.
pub trait Journal {
    /// Appends one record and returns the position of its first byte.
    fn append(&mut self, record: &[u8]) -> Lsn;

    /// Appends the concatenation of `parts` as one record that holds contents. A large content is a
    /// part of its own, so that only the log copies it.
    fn append_parts(&mut self, parts: &[Bytes]) -> Lsn {
        self.append(&parts.concat())
    }

    /// The position after the newest record.
    fn end(&self) -> Lsn;

    /// Orders the next record after all earlier ones, with a number that is equal on all replicas.
    fn order(&self) -> Lsn {
        self.end()
    }

    /// Whether a record of this size can be written without blocking later records.
    fn has_room_for(&self, _bytes: usize) -> bool {
        true
    }

    /// Appends to `into` the `len` bytes at `at`: a content or a prefix of one.
    fn read_content(&mut self, at: Lsn, len: u32, into: &mut Vec<u8>) -> ContentRead;

    /// The positions around a content that are in memory; `None` if it must be read from the disk.
    fn cached_range(&mut self, _at: Lsn, _len: u32) -> Option<Range<u64>> {
        Some(0..u64::MAX)
    }

    /// Stores a page of at most [`crate::page_bytes`] and returns its slot, readable immediately.
    /// On `None` (no space or a write error) the messages stay in memory.
    fn write_page(&mut self, page: &[u8]) -> Option<PageSlot>;

    /// Reads a page into `into`, replacing its contents. Returns false if the page is unreadable
    /// now.
    fn read_page(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool;

    /// Whether [`Self::read_page`] would return without blocking, with the page or with a failure.
    /// If so, that holds until the engine's step ends. Otherwise the page is read in the
    /// background, and the node calls [`crate::Conditions::on_fetched`] when it is
    /// worth asking again.
    fn fetch_page(&mut self, _slot: PageSlot) -> bool {
        true
    }

    /// Like [`Self::fetch_page`], for [`Self::read_content`] of this range or of a part of it.
    fn fetch_content(&mut self, _at: Lsn, _len: u32) -> bool {
        true
    }

    /// Hints that a page will be read soon. Nothing waits for it, so the hint may be dropped.
    fn prefetch_page(&mut self, _slot: PageSlot) {}

    /// Hints that a content will be read or delivered soon.
    fn prefetch_content(&mut self, _at: Lsn, _len: u32) {}

    /// Whether contents have recently been read in the background. If not, the engine does not
    /// spend time on finding contents to prefetch.
    fn wants_prefetch(&self) -> bool {
        false
    }

    /// Journals deliveries that may be sent before their records are durable, for
    /// [`Replica::replay_delivery_journal`](crate::Replica::replay_delivery_journal). The
    /// implementation must store `record` where it survives a process crash before it releases
    /// them. An in-memory journal does nothing.
    fn journal_deliveries(&mut self, _record: &[u8]) {}

    /// Reports state that the engine cannot serve. A node must stop as if an append had failed, and
    /// release no further output.
    fn fail(&mut self, _problem: String) {}

    /// Releases a page. A snapshot may still reference it.
    fn free_page(&mut self, slot: PageSlot);
}

/// The outcome of reading a content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentRead {
    /// Read from memory.
    Cached,
    /// Read from the disk.
    FromDisk,
    /// Temporarily unreadable.
    Unavailable,
    /// The stored bytes are corrupt.
    Damaged,
}

impl ContentRead {
    /// Whether the read succeeded.
    #[must_use]
    pub const fn is_read(self) -> bool {
        matches!(self, Self::Cached | Self::FromDisk)
    }
}

/// A journal that discards records and keeps only its end position.
#[derive(Debug, Default)]
pub struct NullJournal(pub Lsn);

impl Journal for NullJournal {
    fn append(&mut self, record: &[u8]) -> Lsn {
        let at = self.0;
        self.0 = Lsn(at.0 + record.len() as u64);
        at
    }

    fn end(&self) -> Lsn {
        self.0
    }

    fn read_content(&mut self, _at: Lsn, _len: u32, _into: &mut Vec<u8>) -> ContentRead {
        ContentRead::Unavailable
    }

    fn write_page(&mut self, _page: &[u8]) -> Option<PageSlot> {
        None
    }

    fn read_page(&mut self, _slot: PageSlot, _into: &mut Vec<u8>) -> bool {
        false
    }

    fn free_page(&mut self, _slot: PageSlot) {}
}

/// The page file of a [`Replica`](crate::Replica). A closure that reads pages is one that is full.
pub trait PageStore {
    /// See [`Journal::read_page`].
    fn read(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool;

    /// See [`Journal::write_page`].
    fn write(&mut self, page: &[u8]) -> Option<PageSlot>;

    /// Releases a page that [`Self::write`] stored.
    fn free(&mut self, slot: PageSlot);
}

impl<F: FnMut(PageSlot, &mut Vec<u8>) -> bool> PageStore for F {
    fn read(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        self(slot, into)
    }

    fn write(&mut self, _page: &[u8]) -> Option<PageSlot> {
        None
    }

    fn free(&mut self, _slot: PageSlot) {}
}
