//! Preallocation, writing and recycling of segment files.
//!
//! [`Slots`] moves with the flush job, so only one thread at a time creates, writes and syncs
//! files. It tracks the current and spare files, but not which segments are still needed.

use std::str::FromStr;
use std::sync::Arc;

use crate::config::Config;
use crate::disk::{Disk, DiskCall, DiskError, DiskFile, read_up_to, write_all_at};
use crate::format::{Checksums, SegmentHeader, SlotState};
use crate::lsn::Geometry;
use crate::renewal::FirstNumbers;
use crate::table;
use crate::tail::{SealedBatch, Window};

/// An open segment file.
pub(crate) struct Slot<F> {
    pub(crate) name: String,
    pub(crate) file: Arc<F>,
    /// The file length.
    pub(crate) bytes: u64,
}

impl<F: DiskFile> Slot<F> {
    /// Reads until `into` is full or the file ends, and returns the number of bytes read.
    pub(crate) fn read(&self, offset: u64, into: &mut [u8]) -> Result<usize, DiskError> {
        read_up_to(&*self.file, offset, into)
            .map_err(|e| DiskError::new(DiskCall::Read, &self.name, e))
    }
}

/// A segment that a flush started.
pub(crate) struct Opened<F> {
    pub(crate) window: Window,
    pub(crate) slot: Slot<F>,
}

/// An error obtaining a segment file.
pub(crate) enum NoSlot {
    /// Space or file descriptors ran out. Nothing is lost and the call can be retried.
    NoSpace(DiskError),
    /// Any other error.
    Failed(DiskError),
}

/// The current and spare files of one log.
pub(crate) struct Slots<D: Disk> {
    disk: Arc<D>,
    template: SegmentHeader,
    geometry: Geometry,
    reserve: usize,
    spare_max: usize,
    keep_free_bytes: u64,
    current: Option<Current<D::File>>,
    spares: Vec<Slot<D::File>>,
    /// Recycled files whose header still marks them as a segment.
    unmarked: Vec<Slot<D::File>>,
    pub(crate) next_number: u32,
    /// Obsolete files are not reused.
    pub(crate) first: FirstNumbers,
    /// The error that keeps the reserve incomplete.
    alarm: Option<Arc<DiskError>>,
    /// A segment took a new file instead of a spare one, and descriptors were not checked since.
    has_grown: bool,
    lock: Arc<D::Lock>,
}

struct Current<F> {
    window: Window,
    base: u64,
    /// Position after the last batch written.
    end: u64,
    /// The start of the log according to the last batch written.
    start: u64,
    slot: Slot<F>,
    /// The checksums for the table, until it is written.
    checksums: Option<Checksums>,
    dirty: bool,
}

/// The initial state of `Slots`, found by recovery.
pub(crate) struct Inventory<D: Disk> {
    pub(crate) lock: Arc<D::Lock>,
    pub(crate) spares: Vec<Slot<D::File>>,
    pub(crate) next_number: u32,
    pub(crate) epoch: u64,
}

impl<D: Disk> Slots<D> {
    pub(crate) fn new(disk: Arc<D>, config: &Config, found: Inventory<D>) -> Self {
        let geometry = Geometry::new(config.segment_bytes);
        Self {
            disk,
            template: SegmentHeader {
                log_id: config.log_id,
                shard: config.shard,
                segment_shift: geometry.shift(),
                epoch: found.epoch,
                file_bytes: config.segment_bytes,
                state: SlotState::Spare,
            },
            geometry,
            reserve: config.reserve_segments,
            spare_max: config.spare_segments_max,
            keep_free_bytes: config.keep_free_bytes,
            current: None,
            spares: found.spares,
            unmarked: Vec::new(),
            next_number: found.next_number,
            first: FirstNumbers::default(),
            alarm: None,
            has_grown: false,
            lock: found.lock,
        }
    }

    /// Epoch written into headers from now on.
    pub(crate) const fn set_epoch(&mut self, epoch: u64) {
        self.template.epoch = epoch;
    }

    /// The error that keeps the reserve incomplete, if any.
    pub(crate) fn alarm(&self) -> Option<Arc<DiskError>> {
        self.alarm.clone()
    }

    /// The directory lock, for the cold writer.
    pub(crate) fn lock(&self) -> Arc<D::Lock> {
        Arc::clone(&self.lock)
    }

    pub(crate) fn disk(&self) -> Arc<D> {
        Arc::clone(&self.disk)
    }

    pub(crate) const fn spare_count(&self) -> usize {
        self.spares.len() + self.unmarked.len()
    }

    pub(crate) fn spare_bytes(&self) -> u64 {
        let spares = self.spares.iter().chain(&self.unmarked);
        spares.map(|slot| slot.bytes).sum()
    }

    /// Whether `batch` goes to another segment than the last one did.
    pub(crate) fn is_next_segment(&self, batch: &SealedBatch) -> bool {
        self.current
            .as_ref()
            .is_none_or(|current| current.window != batch.segment)
    }

    /// Returns a spare file for `window`, or creates one.
    pub(crate) fn take_slot(
        &mut self,
        window: Window,
        file_bytes: u64,
    ) -> Result<Slot<D::File>, NoSlot> {
        if window.span == 1
            && let Some(slot) = self.unmarked.pop().or_else(|| self.spares.pop())
        {
            return Ok(slot);
        }
        self.has_grown = true;
        // The log cannot continue without this file, so it may use `keep_free_bytes`.
        self.create_slot(file_bytes, 0)
    }

    /// Writes and syncs the header that makes `slot` the segment at `window`, and returns it.
    pub(crate) fn begin(
        &mut self,
        slot: Slot<D::File>,
        window: Window,
        previous_end: u64,
        start: u64,
    ) -> Result<SegmentHeader, DiskError> {
        let state = SlotState::Live {
            index: window.index,
            span: window.span,
            previous_end,
            start,
        };
        self.write_header(&slot, state)?;
        let header = self.header(&slot, state);
        self.current = Some(Current {
            window,
            base: self.geometry.base(window.index),
            end: self.geometry.first_batch(window.index),
            start,
            slot,
            checksums: Some(Checksums::empty(self.geometry.base(window.index))),
            dirty: false,
        });
        Ok(header)
    }

    /// Continues the new segment at `end`, after the batches that recovery copied into it.
    pub(crate) fn resume_at(&mut self, end: u64, checksums: Option<Checksums>) {
        if let Some(current) = &mut self.current {
            current.end = end;
            current.checksums = checksums;
        }
    }

    /// Syncs the segment written so far and begins the one of `batch`.
    pub(crate) fn enter_segment(&mut self, batch: &SealedBatch) -> Result<Opened<D::File>, NoSlot> {
        let window = batch.segment;
        let file_bytes = if window.span == 1 {
            self.geometry.segment_bytes()
        } else {
            batch.end() - self.geometry.base(window.index)
        };
        // Use the start that is already on disk: the records that justify the newer start of
        // `batch` may be in `batch` itself.
        let (previous_end, start) = self
            .current
            .as_ref()
            .map_or((0, 0), |current| (current.end, current.start));
        let slot = self.take_slot(window, file_bytes)?;
        let opened = Opened {
            window,
            slot: slot.clone(),
        };
        self.begin(slot, window, previous_end, start)
            .map_err(NoSlot::Failed)?;
        Ok(opened)
    }

    /// Writes a batch of the current segment.
    pub(crate) fn write(&mut self, batch: &SealedBatch) -> Result<(), DiskError> {
        if let Some(current) = &mut self.current {
            current.dirty = true;
            let file = &current.slot.file;
            file.write_batch_at(batch.position - current.base, &batch.bytes)
                .map_err(|e| DiskError::new(DiskCall::Write, &current.slot.name, e))?;
            current.end = batch.end();
            current.start = batch.claims.start;
            if let Some(checksums) = &mut current.checksums {
                checksums.append(&batch.checksums);
            }
        }
        Ok(())
    }

    /// Writes the checksum table of the current segment, which gets no more batches, and syncs.
    pub(crate) fn finish_segment(&mut self) -> Result<(), DiskError> {
        if let Some(current) = &mut self.current
            && let Some(checksums) = current.checksums.take()
        {
            current.dirty |= table::write(&current.slot, &checksums)?;
        }
        self.sync()
    }

    /// Syncs the current segment if it was written to.
    pub(crate) fn sync(&mut self) -> Result<(), DiskError> {
        if let Some(current) = &mut self.current
            && current.dirty
        {
            sync(&current.slot)?;
            current.dirty = false;
        }
        Ok(())
    }

    /// Keeps the files of freed segments as spares, or removes them.
    pub(crate) fn recycle(&mut self, freed: Vec<Slot<D::File>>) {
        for slot in freed {
            // Cold files have their own names and cannot be reused.
            let reusable =
                slot.bytes == self.geometry.segment_bytes() && slot_number(&slot.name).is_some();
            if reusable && !self.first.is_obsolete(&slot.name) && self.wants_spare() {
                self.unmarked.push(slot);
            } else {
                // A leftover file is removed or reused at the next startup.
                match Arc::into_inner(slot.file) {
                    Some(file) => self.disk.release(&slot.name, file, self.plenty_bytes()),
                    None => self.disk.remove(&slot.name),
                }
                .ok();
            }
        }
    }

    /// Whether the disk has room for another spare file.
    pub(crate) fn has_room_for_spare(&self) -> bool {
        let bytes = self
            .geometry
            .segment_bytes()
            .saturating_add(self.keep_free_bytes);
        self.check_free(bytes, "").is_ok()
    }

    /// Spares beyond the next segment and the reserve are kept only if the disk has plenty of
    /// space.
    fn wants_spare(&self) -> bool {
        let is_plenty = |free: u64| free >= self.plenty_bytes();
        let spares = self.spare_count();
        spares <= self.reserve
            || spares < self.spare_max && self.disk.free_bytes().is_none_or(is_plenty)
    }

    const fn plenty_bytes(&self) -> u64 {
        self.keep_free_bytes
            .saturating_add(PLENTY_SEGMENTS * self.geometry.segment_bytes())
    }

    /// Writes spare headers to recycled files so that recovery does not treat them as segments.
    pub(crate) fn mark_spares(&mut self) -> Result<(), DiskError> {
        while let Some(slot) = self.unmarked.last() {
            self.write_header(slot, SlotState::Spare)?;
            self.spares.extend(self.unmarked.pop());
        }
        Ok(())
    }

    /// Creates the next segment and the reserve. A full disk raises the alarm, and success clears
    /// it.
    ///
    /// # Errors
    /// A write or sync failed.
    pub(crate) fn create_spares(&mut self) -> Result<(), DiskError> {
        self.alarm = match self.fill_reserve() {
            Ok(()) => None,
            Err(NoSlot::Failed(e)) if is_fatal_ahead(e.call) => return Err(e),
            Err(NoSlot::NoSpace(e) | NoSlot::Failed(e)) => Some(Arc::new(e)),
        };
        Ok(())
    }

    /// Replaces the obsolete spare files one by one, so that the reserve stays complete.
    pub(crate) fn renew_spares(&mut self) -> Result<(), DiskError> {
        let first = self.first;
        while let Some(index) = self
            .spares
            .iter()
            .position(|it| first.is_obsolete(&it.name))
        {
            if self.spare_count() <= self.reserve + 1 {
                match self.create_slot(self.geometry.segment_bytes(), 0) {
                    Ok(slot) => self.spares.push(slot),
                    Err(NoSlot::NoSpace(e) | NoSlot::Failed(e)) => return Err(e),
                }
            }
            let obsolete = self.spares.remove(index);
            self.recycle(vec![obsolete]);
        }
        Ok(())
    }

    fn fill_reserve(&mut self) -> Result<(), NoSlot> {
        while self.has_grown || self.spare_count() <= self.reserve {
            self.disk
                .check_descriptors()
                .map_err(|e| NoSlot::NoSpace(DiskError::new(DiskCall::Open, "", e)))?;
            self.has_grown = false;
            if self.spare_count() <= self.reserve {
                let slot = self.create_slot(self.geometry.segment_bytes(), self.keep_free_bytes)?;
                self.spares.push(slot);
            }
        }
        Ok(())
    }

    /// A new preallocated file with a spare header, durable under its final name.
    fn create_slot(
        &mut self,
        file_bytes: u64,
        keep_free_bytes: u64,
    ) -> Result<Slot<D::File>, NoSlot> {
        let number = self.next_number;
        let temporary = format!("{number:06}.tmp");
        self.check_free(file_bytes.saturating_add(keep_free_bytes), &temporary)
            .map_err(NoSlot::NoSpace)?;
        self.next_number += 1;
        let named = |call| {
            let name = temporary.clone();
            move |e| DiskError::new(call, &name, e)
        };
        let file = self
            .disk
            .create(&temporary)
            .map_err(named(DiskCall::Create))
            .map_err(sort)?;
        if let Err(e) = file.allocate(file_bytes) {
            // A leftover temporary file is removed at the next startup.
            self.disk.remove(&temporary).ok();
            return Err(sort(named(DiskCall::Allocate)(e)));
        }
        let mut slot = Slot {
            name: temporary.clone(),
            file: Arc::new(file),
            bytes: file_bytes,
        };
        self.write_header(&slot, SlotState::Spare)
            .map_err(NoSlot::Failed)?;
        slot.name = slot_name(number);
        self.disk
            .rename(&temporary, &slot.name)
            .map_err(named(DiskCall::Rename))
            .map_err(sort)?;
        self.disk
            .sync_dir()
            .map_err(|e| NoSlot::Failed(DiskError::new(DiskCall::SyncDir, "", e)))?;
        Ok(slot)
    }

    fn check_free(&self, bytes: u64, name: &str) -> Result<(), DiskError> {
        match self.disk.free_bytes() {
            Some(free) if free < bytes => {
                let source = std::io::ErrorKind::StorageFull.into();
                Err(DiskError::new(DiskCall::Allocate, name, source))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The header of `slot` in this state and epoch.
    pub(crate) const fn header(&self, slot: &Slot<D::File>, state: SlotState) -> SegmentHeader {
        SegmentHeader {
            file_bytes: slot.bytes,
            state,
            ..self.template
        }
    }

    /// Writes and syncs the header of `slot`.
    pub(crate) fn write_header(
        &self,
        slot: &Slot<D::File>,
        state: SlotState,
    ) -> Result<(), DiskError> {
        write_all_at(&*slot.file, 0, &self.header(slot, state).encode())
            .map_err(|e| DiskError::new(DiskCall::Write, &slot.name, e))?;
        sync(slot)
    }
}

pub(crate) fn sync<F: DiskFile>(slot: &Slot<F>) -> Result<(), DiskError> {
    slot.file
        .sync_data()
        .map_err(|e| DiskError::new(DiskCall::Sync, &slot.name, e))
}

/// The name of slot file `number`.
pub(crate) fn slot_name(number: u32) -> String {
    format!("{number:06}.{SLOT_SUFFIX}")
}

/// The number in a slot file's name, or `None` for other files.
pub(crate) fn slot_number(name: &str) -> Option<u32> {
    number_in(name, SLOT_SUFFIX)
}

/// Whether this is an unfinished slot file.
pub(crate) fn is_temporary(name: &str) -> bool {
    number_in::<u32>(name, TEMPORARY_SUFFIX).is_some()
}

/// The number in a file's name that has this suffix, or `None` for other files.
pub(crate) fn number_in<T: FromStr>(name: &str, suffix: &str) -> Option<T> {
    let (number, found) = name.split_once('.')?;
    (found == suffix).then(|| number.parse().ok())?
}

/// Free space, in segments, above which extra spares are kept and space returns gradually.
const PLENTY_SEGMENTS: u64 = 16;

const SLOT_SUFFIX: &str = "seg";
const TEMPORARY_SUFFIX: &str = "tmp";

fn sort(e: DiskError) -> NoSlot {
    if e.is_no_space() || e.is_out_of_descriptors() {
        NoSlot::NoSpace(e)
    } else {
        NoSlot::Failed(e)
    }
}

/// A failed write or sync is fatal even on an empty spare file, because the disk can no longer be
/// trusted.
pub(crate) const fn is_fatal_ahead(call: DiskCall) -> bool {
    matches!(call, DiskCall::Write | DiskCall::Sync | DiskCall::SyncDir)
}
