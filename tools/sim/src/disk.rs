//! The simulated disk, and the canaries that break it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tanda_wal::mem_disk::{MemDisk, MemFile, MemLock};
use tanda_wal::{Disk, DiskFile};

use crate::Canary;

/// A [`MemDisk`] that behaves correctly unless a canary is active.
pub(crate) struct SimDisk {
    inner: MemDisk,
    canary: Canary,
    writes: Arc<AtomicU64>,
    pages: Arc<PageCounts>,
}

impl SimDisk {
    pub(crate) fn new(inner: MemDisk, canary: Canary) -> Self {
        // Reader threads must still fetch a part of the contents.
        inner.set_resident(|offset| offset / SLOT_BYTES % 3 != 1);
        Self {
            inner,
            canary,
            writes: Arc::default(),
            pages: Arc::default(),
        }
    }

    pub(crate) fn counting(self, pages: Arc<PageCounts>) -> Self {
        Self { pages, ..self }
    }

    fn file(&self, name: &str, inner: MemFile) -> SimFile {
        SimFile {
            inner,
            content: Content::of(name),
            canary: self.canary,
            writes: Arc::clone(&self.writes),
            pages: Arc::clone(&self.pages),
        }
    }
}

/// Pages written, by the kind in their header.
pub(crate) type PageCounts = [AtomicU64; 4];

/// The offset of a page's kind in its slot.
const PAGE_KIND_AT: usize = 14;

/// A file of a [`SimDisk`].
pub(crate) struct SimFile {
    inner: MemFile,
    content: Content,
    canary: Canary,
    writes: Arc<AtomicU64>,
    pages: Arc<PageCounts>,
}

/// The role of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Pages,
    Snapshot,
    Other,
}

impl Content {
    fn of(name: &str) -> Self {
        match name {
            "index.pages" => Self::Pages,
            "snapshot-a" | "snapshot-b" => Self::Snapshot,
            _ => Self::Other,
        }
    }
}

/// Bytes of the smallest slot of the page file; the simulator's pages fit.
const SLOT_BYTES: u64 = 4096;

/// The canary of lost writes drops one of this many.
const LOST_WRITE_OF: u64 = 16;

impl Disk for SimDisk {
    type File = SimFile;
    type Lock = MemLock;

    fn lock(&self) -> io::Result<MemLock> {
        self.inner.lock()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn create(&self, name: &str) -> io::Result<SimFile> {
        self.inner.create(name).map(|file| self.file(name, file))
    }

    fn open(&self, name: &str) -> io::Result<SimFile> {
        self.inner.open(name).map(|file| self.file(name, file))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        if self.canary == Canary::KeptFiles {
            return Ok(());
        }
        self.inner.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.inner.sync_dir()
    }

    fn free_bytes(&self) -> Option<u64> {
        self.inner.free_bytes()
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.inner.read_at(offset, into)
    }

    fn read_resident_at(&self, offset: u64, into: &mut [u8]) -> bool {
        self.inner.read_resident_at(offset, into)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        let number = self.writes.fetch_add(1, Ordering::Relaxed);
        if self.canary == Canary::LostWrites && number % LOST_WRITE_OF == LOST_WRITE_OF - 1 {
            return Ok(bytes.len());
        }
        let kind = bytes
            .get(PAGE_KIND_AT)
            .filter(|_| self.content == Content::Pages);
        if let Some(count) = kind.and_then(|kind| self.pages.get(usize::from(*kind))) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        if self.canary == Canary::ReusedSlot && self.content == Content::Pages {
            let before = offset.saturating_sub(SLOT_BYTES);
            return self.inner.write_at(before, bytes);
        }
        self.inner.write_at(offset, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        let does_nothing = matches!(
            (self.canary, self.content),
            (Canary::SyncLies, _)
                | (Canary::UnsyncedPages, Content::Pages)
                | (Canary::UnsyncedSnapshots, Content::Snapshot)
        );
        if does_nothing {
            return Ok(());
        }
        self.inner.sync_data()
    }

    fn len_bytes(&self) -> io::Result<u64> {
        self.inner.len_bytes()
    }

    fn allocate(&self, len_bytes: u64) -> io::Result<()> {
        self.inner.allocate(len_bytes)
    }

    fn set_len(&self, len_bytes: u64) -> io::Result<()> {
        self.inner.set_len(len_bytes)
    }
}
