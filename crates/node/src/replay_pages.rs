//! Lends the page file to the replay of the log.

use tanda_engine::PageStore;
use tanda_model::PageSlot;
use tanda_wal::Disk;

use crate::fetch::Fetcher;
use crate::pages::{PageError, PageFile};

pub(crate) struct ReplayPages<'a, D: Disk> {
    file: &'a mut PageFile<D>,
    /// Why a page could not be read. The record that needs it is not to blame.
    pub(crate) unread: Option<PageError>,
}

impl<'a, D: Disk> ReplayPages<'a, D> {
    pub(crate) const fn new(file: &'a mut PageFile<D>) -> Self {
        Self { file, unread: None }
    }
}

impl<D: Disk> PageStore for ReplayPages<'_, D> {
    fn read(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        self.unread = self.file.read(slot, into).err();
        self.unread.is_none()
    }

    fn write(&mut self, page: &[u8]) -> Option<PageSlot> {
        self.file.write(page)
    }

    fn free(&mut self, slot: PageSlot) {
        self.file.free(slot);
    }
}

/// The page file of a follower, which has fetched the pages that it reads.
pub(crate) struct FetchedPages<'a, D: Disk> {
    pub(crate) file: &'a mut PageFile<D>,
    pub(crate) fetcher: &'a mut Fetcher,
}

impl<D: Disk> PageStore for FetchedPages<'_, D> {
    fn read(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        self.fetcher.read_page(self.file, slot, into)
    }

    fn write(&mut self, page: &[u8]) -> Option<PageSlot> {
        self.file.write(page)
    }

    fn free(&mut self, slot: PageSlot) {
        self.fetcher.free_page(self.file, slot);
    }
}
