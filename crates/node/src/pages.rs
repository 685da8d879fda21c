//! The page file, which stores index pages in fixed-size, checksummed slots
//! (docs/development/formats/pages.md).
//!
//! A slot that a snapshot may reference is not reused until a snapshot without it is published.
//! Pages written since the newest snapshot began are in no snapshot, so their slots are reusable at
//! once. Pages are synced only for snapshots, because recovery ignores unreferenced ones.

use core::fmt;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use tanda_model::PageSlot;
use tanda_wal::{Disk, DiskCall, DiskError, DiskFile, read_up_to, write_all_at};

use crate::fetch::{PageVersion, ReadFailure, Target};

/// The file name in the shard's directory.
pub(crate) const PAGE_FILE: &str = "index.pages";

/// Length and checksum before each page.
const SLOT_HEAD_BYTES: usize = 8;
/// Slots are aligned to disk blocks.
const BLOCK_BYTES: usize = 4096;
/// The file grows and shrinks in steps of this many slots.
const GROWTH_SLOTS: u32 = 64;
/// Pages are synced after this many writes, which bounds the sync of a snapshot.
const UNSYNCED_PAGES_MAX: u32 = 64;

/// An error reading a page.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PageError {
    /// An I/O error. The read can be retried.
    #[error(transparent)]
    Disk(DiskError),
    /// The slot is corrupt.
    #[error("{PAGE_FILE} is damaged: the page in slot {} is not what was written", .0.0)]
    Damaged(PageSlot),
}

/// A freed slot that a snapshot may still reference.
#[derive(Clone, Copy, Debug)]
struct Retired {
    slot: u32,
    /// The newest snapshot begun when the slot was freed.
    begun: u64,
}

/// The result of [`PageFile::erase_next`].
pub(crate) enum Erased {
    Slot,
    /// A snapshot still references the next slot.
    AwaitsSnapshot,
    /// The next slot holds a live page.
    InUse(PageSlot),
    All,
}

/// The pages of one shard.
pub(crate) struct PageFile<D: Disk> {
    disk: Arc<D>,
    log_id: u128,
    slot_bytes: usize,
    /// `None` until the first page is written.
    file: Option<Arc<D::File>>,
    /// For every slot in the file, the newest snapshot begun when its page was written.
    written_in: Vec<u64>,
    /// How often each slot was written. It does not shrink with the file.
    writes: Vec<u32>,
    /// Free slots. The lowest is used first so that the file can shrink.
    free: BTreeSet<u32>,
    retired: Vec<Retired>,
    /// The live pages at the last [`Self::take_move`].
    live_before: usize,
    /// The slots that have not been overwritten completely since [`Self::begin_erasing`].
    unerased: Vec<bool>,
    /// Pages written since the last sync was scheduled.
    unsynced: u32,
    /// Snapshots begun so far.
    begun: u64,
    buffer: Vec<u8>,
    errors: u64,
    last_error: Option<String>,
    /// The first damaged page that a read has found.
    pub(crate) damage: Option<String>,
}

/// Bytes of a slot for pages of at most `page_bytes`.
const fn slot_len(page_bytes: usize) -> usize {
    (SLOT_HEAD_BYTES + page_bytes).next_multiple_of(BLOCK_BYTES)
}

/// The most slots that a file with this many pages keeps.
const fn slots_max(pages: usize) -> usize {
    pages + pages / 2 + 2 * GROWTH_SLOTS as usize
}

impl<D: Disk> PageFile<D> {
    /// Bytes of a slot for pages of at most `page_bytes`.
    pub(crate) const fn slot_bytes(page_bytes: usize) -> u64 {
        slot_len(page_bytes) as u64
    }

    /// Opens the file with the `used` slots in use and all others free. `page_bytes` is the maximum
    /// page size, and `begun` the number of the snapshot that references the slots.
    ///
    /// # Errors
    /// The file cannot be opened, or is missing or too short for the used slots.
    pub(crate) fn open(
        disk: Arc<D>,
        log_id: u128,
        page_bytes: usize,
        used: &BTreeSet<PageSlot>,
        begun: u64,
    ) -> Result<Self, DiskError> {
        let slot_bytes = slot_len(page_bytes);
        let end = used.last().map_or(0, |slot| slot.0.saturating_add(1));
        let file = open_file(&*disk, u64::from(end) * slot_bytes as u64)?;
        let free = (0..end).filter(|slot| !used.contains(&PageSlot(*slot)));
        Ok(Self {
            disk,
            log_id,
            slot_bytes,
            file: file.map(Arc::new),
            free: free.collect(),
            written_in: vec![0; end as usize],
            writes: Vec::new(),
            retired: Vec::new(),
            live_before: 0,
            unerased: Vec::new(),
            unsynced: 0,
            begun,
            buffer: Vec::new(),
            errors: 0,
            last_error: None,
            damage: None,
        })
    }

    /// Writes a page to a free slot. Returns `None` if the disk is full or fails.
    pub(crate) fn write(&mut self, page: &[u8]) -> Option<PageSlot> {
        match self.try_write(page) {
            Ok(slot) => Some(slot),
            Err(error) => {
                // A full disk is reported by the log's alarm.
                if !error.is_no_space() {
                    self.note(&error);
                }
                None
            }
        }
    }

    fn try_write(&mut self, page: &[u8]) -> Result<PageSlot, DiskError> {
        let file = self.file()?;
        let slot = match self.free.first() {
            Some(slot) => *slot,
            None => self.grow(&file)?,
        };
        let checksum = checksum(self.log_id, slot, page);
        let len = u32::try_from(page.len()).unwrap_or(u32::MAX);
        self.buffer.clear();
        self.buffer.extend_from_slice(&len.to_be_bytes());
        self.buffer.extend_from_slice(&checksum.to_be_bytes());
        self.buffer.extend_from_slice(page);
        // The kernel would read a partly written block first.
        self.buffer.resize(slot_len(page.len()), 0);
        debug_assert!(self.buffer.len() <= self.slot_bytes, "a page fits its slot");
        self.write_buffer(&file, slot)?;
        self.free.remove(&slot);
        self.writes
            .resize(self.writes.len().max(slot as usize + 1), 0);
        if let Some(writes) = self.writes.get_mut(slot as usize) {
            *writes = writes.wrapping_add(1);
        }
        if let Some(written_in) = self.written_in.get_mut(slot as usize) {
            *written_in = self.begun;
        }
        Ok(PageSlot(slot))
    }

    fn write_buffer(&mut self, file: &D::File, slot: u32) -> Result<(), DiskError> {
        let offset = self.offset(slot);
        let unerased = self.unerased.get_mut(slot as usize).filter(|it| **it);
        if unerased.is_some() {
            self.buffer.resize(self.slot_bytes, 0);
        }
        write_all_at(file, offset, &self.buffer)
            .map_err(|error| DiskError::new(DiskCall::Write, PAGE_FILE, error))?;
        if let Some(it) = unerased {
            *it = false;
        }
        self.unsynced += 1;
        Ok(())
    }

    /// From now on, the first write to each slot also erases the bytes after its page.
    pub(crate) fn begin_erasing(&mut self) {
        self.unerased = vec![true; self.written_in.len()];
    }

    /// Erases a slot that was not written since [`Self::begin_erasing`]. A failure counts in
    /// [`Self::errors`].
    pub(crate) fn erase_next(&mut self) -> Erased {
        self.unerased.truncate(self.written_in.len());
        let last = self.unerased.iter().rposition(|it| *it);
        let Some(slot) = last.and_then(|it| u32::try_from(it).ok()) else {
            self.unerased = Vec::new();
            return Erased::All;
        };
        self.unerased.truncate(slot as usize + 1);
        if !self.free.contains(&slot) {
            return match self.retired.iter().any(|it| it.slot == slot) {
                true => Erased::AwaitsSnapshot,
                false => Erased::InUse(PageSlot(slot)),
            };
        }
        self.buffer.clear();
        if let Err(error) = self.file().and_then(|file| self.write_buffer(&file, slot)) {
            self.note(&error);
        }
        Erased::Slot
    }

    /// Extends the file and returns the first new slot.
    fn grow(&mut self, file: &D::File) -> Result<u32, DiskError> {
        let first = u32::try_from(self.written_in.len()).unwrap_or(u32::MAX);
        let full = || DiskError::new(DiskCall::Allocate, PAGE_FILE, no_space());
        let end = first.checked_add(GROWTH_SLOTS).ok_or_else(full)?;
        let bytes = self.offset(end);
        if self
            .disk
            .free_bytes()
            .is_some_and(|free| free < bytes - self.offset(first))
        {
            return Err(full());
        }
        file.allocate(bytes)
            .map_err(|error| DiskError::new(DiskCall::Allocate, PAGE_FILE, error))?;
        self.written_in.resize(end as usize, 0);
        self.free.extend(first..end);
        Ok(first)
    }

    fn file(&mut self) -> Result<Arc<D::File>, DiskError> {
        if let Some(file) = &self.file {
            return Ok(Arc::clone(file));
        }
        let file = self
            .disk
            .create(PAGE_FILE)
            .map_err(|error| DiskError::new(DiskCall::Create, PAGE_FILE, error))?;
        let file = Arc::new(file);
        self.file = Some(Arc::clone(&file));
        Ok(file)
    }

    /// Reads the page of a slot into `into`, replacing what is there.
    ///
    /// # Errors
    /// See [`PageError`].
    pub(crate) fn read(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> Result<(), PageError> {
        let read = self.try_read(slot, into);
        read.inspect_err(|error| self.on_read_failed(error.into()))
    }

    pub(crate) fn on_read_failed(&mut self, failure: ReadFailure) {
        self.note(&failure.message);
        if failure.is_damage {
            self.damage.get_or_insert(failure.message);
        }
    }

    /// Identifies the page that is in a slot now.
    pub(crate) fn target(&self, slot: PageSlot) -> Target {
        let writes = self.writes.get(slot.0 as usize).copied().unwrap_or(0);
        Target::Page(PageVersion { slot, writes })
    }

    fn try_read(&self, slot: PageSlot, into: &mut Vec<u8>) -> Result<(), PageError> {
        let file = self.file.as_deref().ok_or(PageError::Damaged(slot))?;
        read_slot(file, self.log_id, self.slot_bytes, slot, into)
    }

    /// Creates a reader for another thread. It can read existing pages until their slots are
    /// reused.
    pub(crate) fn reader(&self) -> PageReader<D::File> {
        PageReader {
            file: self.file.clone(),
            log_id: self.log_id,
            slot_bytes: self.slot_bytes,
        }
    }

    /// Frees a slot, or retires it if a snapshot may reference it.
    pub(crate) fn free(&mut self, slot: PageSlot) {
        let (slot, begun) = (slot.0, self.begun);
        if self.written_in.get(slot as usize) == Some(&begun) {
            self.free.insert(slot);
        } else {
            self.retired.push(Retired { slot, begun });
        }
    }

    /// Snapshot `sequence` begins and may reference every existing page.
    pub(crate) const fn on_begun(&mut self, sequence: u64) {
        self.begun = sequence;
    }

    /// Snapshot `sequence` is published. Makes the slots freed before it began reusable, and
    /// shrinks the file.
    pub(crate) fn on_published(&mut self, sequence: u64) {
        let free = &mut self.free;
        self.retired.retain(|retired| {
            let is_kept = retired.begun >= sequence;
            if !is_kept {
                free.insert(retired.slot);
            }
            is_kept
        });
        self.retired.shrink_to_fit();
        self.shrink();
    }

    /// Whether the file is much longer than its live pages need.
    pub(crate) fn is_sparse(&self) -> bool {
        self.written_in.len() > slots_max(self.live())
    }

    /// The bytes of a sparse file that the next snapshot truncates or makes reusable.
    pub(crate) fn releasable_bytes(&self) -> u64 {
        if !self.is_sparse() {
            return 0;
        }
        let retired = (self.retired.len() * self.slot_bytes) as u64;
        retired + self.bytes() - self.offset(self.needed_slots())
    }

    /// The slot from which pages should move to lower ones, so that the file can shrink. The pages
    /// of a backlog that has shrunk since the last call stay, because they may soon be gone.
    pub(crate) fn take_move(&mut self) -> Option<PageSlot> {
        let live = self.live();
        let is_draining = live < core::mem::replace(&mut self.live_before, live);
        if is_draining || self.written_in.len() <= slots_max(self.used()) {
            return None;
        }
        let from = u32::try_from(self.used()).ok()?;
        let retired = self.retired.iter().filter(|it| it.slot >= from).count();
        // Each free slot below `from` stands for a live or retired one above it.
        self.free.range(..from).nth(retired).map(|_| PageSlot(from))
    }

    /// The slots of the file without the free steps at its end.
    fn needed_slots(&self) -> u32 {
        let mut end = u32::try_from(self.written_in.len()).unwrap_or(u32::MAX);
        while end >= GROWTH_SLOTS
            && self.free.range(end - GROWTH_SLOTS..end).count() == GROWTH_SLOTS as usize
        {
            end -= GROWTH_SLOTS;
        }
        end
    }

    fn shrink(&mut self) {
        let end = self.needed_slots();
        let Some(file) = &self.file else { return };
        if end as usize == self.written_in.len() {
            return;
        }
        // A failed truncation only wastes space.
        if file.set_len(self.offset(end)).is_ok() {
            self.written_in.truncate(end as usize);
            self.written_in.shrink_to_fit();
            self.free.split_off(&end);
        }
    }

    /// Returns the file, if any, for the caller to sync.
    pub(crate) fn take_to_sync(&mut self) -> Option<Arc<D::File>> {
        self.unsynced = 0;
        self.file.clone()
    }

    /// Returns the file if enough pages are unsynced to sync them ahead of a snapshot.
    pub(crate) fn overdue(&mut self) -> Option<Arc<D::File>> {
        (self.unsynced >= UNSYNCED_PAGES_MAX).then(|| self.take_to_sync())?
    }

    /// Pages in use, including those that only a snapshot references.
    pub(crate) fn used(&self) -> usize {
        self.written_in.len() - self.free.len()
    }

    fn live(&self) -> usize {
        self.used().saturating_sub(self.retired.len())
    }

    /// Bytes of the slots without a live page.
    pub(crate) fn dead_bytes(&self) -> u64 {
        self.bytes() - (self.live() * self.slot_bytes) as u64
    }

    /// Bytes of the file.
    pub(crate) fn bytes(&self) -> u64 {
        self.offset(u32::try_from(self.written_in.len()).unwrap_or(u32::MAX))
    }

    /// The number of failed reads and writes, and the last error.
    pub(crate) fn errors(&self) -> (u64, Option<&str>) {
        (self.errors, self.last_error.as_deref())
    }

    fn note(&mut self, error: &dyn fmt::Display) {
        self.errors += 1;
        self.last_error = Some(error.to_string());
    }

    const fn offset(&self, slot: u32) -> u64 {
        slot as u64 * self.slot_bytes as u64
    }
}

/// See [`PageFile::reader`].
pub(crate) struct PageReader<F> {
    file: Option<Arc<F>>,
    log_id: u128,
    slot_bytes: usize,
}

impl<F: DiskFile> PageReader<F> {
    /// Opens the file, if it exists, without changing it.
    pub(crate) fn open(
        disk: &impl Disk<File = F>,
        log_id: u128,
        page_bytes: usize,
    ) -> Result<Self, DiskError> {
        let file = match disk.open(PAGE_FILE) {
            Ok(file) => Some(Arc::new(file)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(DiskError::new(DiskCall::Open, PAGE_FILE, error)),
        };
        let slot_bytes = slot_len(page_bytes);
        Ok(Self {
            file,
            log_id,
            slot_bytes,
        })
    }

    /// Reads the page of a slot into `into`, replacing what is there.
    ///
    /// # Errors
    /// See [`PageError`].
    pub(crate) fn read(&self, slot: PageSlot, into: &mut Vec<u8>) -> Result<(), PageError> {
        let file = self.file.as_deref().ok_or(PageError::Damaged(slot))?;
        read_slot(file, self.log_id, self.slot_bytes, slot, into)
    }
}

fn read_slot<F: DiskFile>(
    file: &F,
    log_id: u128,
    slot_bytes: usize,
    slot: PageSlot,
    into: &mut Vec<u8>,
) -> Result<(), PageError> {
    into.resize(slot_bytes, 0);
    let offset = u64::from(slot.0) * slot_bytes as u64;
    let filled = read_up_to(file, offset, into)
        .map_err(|error| PageError::Disk(DiskError::new(DiskCall::Read, PAGE_FILE, error)))?;
    into.truncate(filled);
    let damaged = PageError::Damaged(slot);
    let Some((head, rest)) = into.split_first_chunk::<SLOT_HEAD_BYTES>() else {
        return Err(damaged);
    };
    let [a, b, c, d, found @ ..] = *head;
    let len = u32::from_be_bytes([a, b, c, d]) as usize;
    let Some(page) = rest.get(..len) else {
        return Err(damaged);
    };
    if checksum(log_id, slot.0, page) != u32::from_be_bytes(found) {
        return Err(damaged);
    }
    into.drain(..SLOT_HEAD_BYTES);
    into.truncate(len);
    Ok(())
}

/// The checksum covers the log ID and the slot, so that misplaced pages are rejected.
fn checksum(log_id: u128, slot: u32, page: &[u8]) -> u32 {
    let seed = crc32c::crc32c(&log_id.to_be_bytes());
    let seed = crc32c::crc32c_append(seed, &slot.to_be_bytes());
    crc32c::crc32c_append(seed, page)
}

/// Opens the file, if it exists, and truncates it to `bytes`. Fails if it is shorter.
fn open_file<D: Disk>(disk: &D, bytes: u64) -> Result<Option<D::File>, DiskError> {
    let failed = |call| move |error| DiskError::new(call, PAGE_FILE, error);
    let file = match disk.open(PAGE_FILE) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound && bytes == 0 => return Ok(None),
        Err(error) => return Err(failed(DiskCall::Open)(error)),
    };
    let found = file.len_bytes().map_err(failed(DiskCall::Len))?;
    if found < bytes {
        let problem = format!("it has {found} bytes and should have at least {bytes}");
        let error = io::Error::new(io::ErrorKind::UnexpectedEof, problem);
        return Err(failed(DiskCall::Open)(error));
    }
    file.set_len(bytes).map_err(failed(DiskCall::SetLen))?;
    Ok(Some(file))
}

fn no_space() -> io::Error {
    io::ErrorKind::StorageFull.into()
}

#[cfg(test)]
mod tests;
