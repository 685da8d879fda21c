//! A journal that keeps its records and pages in memory.

use tanda_engine::{ContentRead, Journal};
use tanda_model::{Lsn, PageSlot};

pub(crate) struct MemJournal {
    pub(crate) records: Vec<Vec<u8>>,
    end: Lsn,
    pages: Vec<Option<Vec<u8>>>,
}

impl MemJournal {
    /// Creates a journal that continues at `end`.
    pub(crate) const fn new(end: Lsn) -> Self {
        Self {
            records: Vec::new(),
            end,
            pages: Vec::new(),
        }
    }
}

impl Journal for MemJournal {
    fn append(&mut self, record: &[u8]) -> Lsn {
        let at = Lsn(self.end.0 + 4);
        self.records.push(record.to_vec());
        self.end = Lsn(at.0 + record.len() as u64);
        at
    }

    fn end(&self) -> Lsn {
        self.end
    }

    fn read_content(&mut self, _at: Lsn, _len: u32, _into: &mut Vec<u8>) -> ContentRead {
        ContentRead::Unavailable
    }

    fn write_page(&mut self, page: &[u8]) -> Option<PageSlot> {
        let slot = u32::try_from(self.pages.len()).ok()?;
        self.pages.push(Some(page.to_vec()));
        Some(PageSlot(slot))
    }

    fn read_page(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        into.clear();
        let page = self.pages.get(slot.0 as usize).and_then(Option::as_ref);
        page.inspect(|page| into.extend_from_slice(page)).is_some()
    }

    /// A fabricated record may free a page that never existed, but no page is freed twice.
    fn free_page(&mut self, slot: PageSlot) {
        if let Some(page) = self.pages.get_mut(slot.0 as usize) {
            assert!(page.take().is_some(), "{slot:?} is freed twice");
        }
    }
}
