//! Implements the engine's `Journal` on top of the log.

use core::ops::Range;

use bytes::Bytes;
use tanda_engine::{ContentRead, Journal, may_hold_contents};
use tanda_model::{Lsn, PageSlot};
use tanda_wal::{AppendError, Disk, Log};

use crate::delivery_journal::DeliveryJournal;
use crate::entries::Entries;
use crate::entries::record::Kind;
use crate::fetch::{Fetcher, Target};
use crate::pages::PageFile;

/// Lends the log to the engine for one call. A failed append is hidden from the engine: it is
/// recorded in `refused`, and the node releases no output of that call.
pub(crate) struct LogJournal<'a, D: Disk> {
    pub(crate) log: &'a mut Log<D>,
    /// The first error that stops the node.
    pub(crate) refused: &'a mut Option<String>,
    /// In a cluster, each record becomes an entry.
    pub(crate) entries: Option<&'a mut Entries>,
    pub(crate) pages: &'a mut PageFile<D>,
    pub(crate) fetcher: &'a mut Fetcher,
    pub(crate) delivery_journal: &'a mut DeliveryJournal<D>,
}

impl<D: Disk> LogJournal<'_, D> {
    fn position(&mut self, appended: Result<Lsn, AppendError>) -> Lsn {
        appended.unwrap_or_else(|error| {
            self.refused.get_or_insert_with(|| error.to_string());
            self.end()
        })
    }
}

impl<D: Disk> Journal for LogJournal<'_, D> {
    fn append(&mut self, record: &[u8]) -> Lsn {
        let appended = if let Some(entries) = &mut self.entries {
            entries.append_own(self.log, Kind::Entry, &[record])
        } else if may_hold_contents(record) {
            self.log.append(record)
        } else {
            self.log.append_uncached(record)
        };
        self.position(appended)
    }

    fn append_parts(&mut self, parts: &[Bytes]) -> Lsn {
        let appended = if let Some(entries) = &mut self.entries {
            let parts: Vec<&[u8]> = parts.iter().map(|part| &**part).collect();
            entries.append_own(self.log, Kind::Entry, &parts)
        } else {
            self.log.append_parts(parts)
        };
        self.position(appended)
    }

    fn end(&self) -> Lsn {
        self.log.end()
    }

    fn order(&self) -> Lsn {
        let entries = self.entries.as_ref();
        entries.map_or_else(|| self.end(), |it| Lsn(it.last() + 1))
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        self.log.has_room_for(bytes)
    }

    fn read_content(&mut self, at: Lsn, len: u32, into: &mut Vec<u8>) -> ContentRead {
        let (read, source) = match self.fetcher.read_cached(self.log, at, len) {
            Some(read) => (read, ContentRead::Cached),
            None => (
                self.fetcher.read_blocking(self.log, at, len),
                ContentRead::FromDisk,
            ),
        };
        match read.as_ref().map(|chunk| chunk.content(at, len)) {
            Ok(Some(content)) => {
                into.extend_from_slice(content);
                source
            }
            Err(failure) if failure.is_damage => ContentRead::Damaged,
            Ok(None) | Err(_) => ContentRead::Unavailable,
        }
    }

    fn cached_range(&mut self, at: Lsn, len: u32) -> Option<Range<u64>> {
        let unwritten = self.log.durable().0..self.log.end().0;
        if unwritten.contains(&at.0) {
            return Some(unwritten);
        }
        self.log.cached_range(at, len)
    }

    fn fetch_content(&mut self, at: Lsn, len: u32) -> bool {
        self.fetcher.fetch(self.log, Target::Content { at, len })
    }

    fn fetch_page(&mut self, slot: PageSlot) -> bool {
        self.fetcher.fetch(self.log, self.pages.target(slot))
    }

    fn prefetch_content(&mut self, at: Lsn, len: u32) {
        self.fetcher.hint(self.log, Target::Content { at, len });
    }

    fn prefetch_page(&mut self, slot: PageSlot) {
        self.fetcher.hint(self.log, self.pages.target(slot));
    }

    fn wants_prefetch(&self) -> bool {
        self.fetcher.wants_hints()
    }

    fn write_page(&mut self, page: &[u8]) -> Option<PageSlot> {
        self.pages.write(page)
    }

    fn read_page(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        self.fetcher.read_page(self.pages, slot, into)
    }

    fn journal_deliveries(&mut self, record: &[u8]) {
        self.delivery_journal.add(record);
    }

    fn fail(&mut self, problem: String) {
        self.refused.get_or_insert(problem);
    }

    fn free_page(&mut self, slot: PageSlot) {
        self.fetcher.free_page(self.pages, slot);
    }
}
