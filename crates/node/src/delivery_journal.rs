//! The delivery journal, which keeps the latest deliveries of fast queues across a process kill
//! (docs/development/formats/deliveries.md).
//!
//! A fast queue sends a delivery before its record is durable, so a kill could lose the fact that
//! the message was delivered. The record is therefore also written here first, in one write per
//! engine call. The file is never synced: the page cache survives a kill, but not a power loss.
//!
//! The file has two fixed-size areas. Entries are appended to one of them, which is reused once the
//! log has made all its entries durable. If both areas are full, the delivery waits for the log
//! instead.

use std::io;
use std::sync::Arc;

use tanda_engine::Replica;
use tanda_model::{Lsn, ReplayError};
use tanda_wal::{Disk, DiskCall, DiskError, read_up_to, write_all_at};

/// The file name in the shard's directory.
const JOURNAL_FILE: &str = "deliveries.notes";

/// Size of an area. A 1 ms flush accumulates a few entries of under 100 bytes.
const AREA_BYTES: usize = 256 << 10;

/// Checksum, length, generation.
const HEAD_BYTES: usize = 16;
/// Length before each record.
const LENGTH_BYTES: usize = 4;

/// Included in each checksum, so that another layout is never accepted.
const VERSION: u8 = 1;

/// One half of the file.
#[derive(Clone, Copy, Debug, Default)]
struct Area {
    /// Offset of the next entry.
    end: usize,
    /// The entries are obsolete once the log is durable up to here.
    needed_until: Lsn,
    /// Shared by all current entries, and higher than that of any overwritten one.
    generation: u64,
}

/// The delivery journal of one shard.
pub(crate) struct DeliveryJournal<D: Disk> {
    disk: Arc<D>,
    log_id: u128,
    /// `None` until the first entry is written.
    file: Option<D::File>,
    areas: [Area; 2],
    /// Index of the area being written.
    current: usize,
    /// Recovered entries are erased once the log is durable up to here.
    found_until: Option<Lsn>,
    /// The next entry: space for its header, then the records of the current engine call. Empty if
    /// there are none.
    entry: Vec<u8>,
    errors: u64,
    last_error: Option<String>,
}

/// The entries read at startup.
pub(crate) struct RecoveredDeliveries {
    /// The entries in order, without headers.
    entries: Vec<Vec<u8>>,
}

impl RecoveredDeliveries {
    /// Applies the entries to a replica that has replayed the log.
    ///
    /// # Errors
    /// An entry has a valid checksum but invalid content.
    pub(crate) fn replay(&self, replica: &mut Replica) -> Result<(), ReplayError> {
        for entry in &self.entries {
            let mut rest = entry.as_slice();
            while let Some((record, after)) = split_record(rest) {
                replica.replay_delivery_journal(record)?;
                rest = after;
            }
        }
        Ok(())
    }
}

impl<D: Disk> DeliveryJournal<D> {
    /// Reads the entries of the previous process. Call [`Self::keep_until`] to set how long they
    /// are kept.
    ///
    /// # Errors
    /// The file exists and cannot be read.
    pub(crate) fn open(
        disk: Arc<D>,
        log_id: u128,
    ) -> Result<(Self, RecoveredDeliveries), DiskError> {
        let mut entries = Self {
            disk,
            log_id,
            file: None,
            areas: [Area::default(); 2],
            current: 0,
            found_until: None,
            entry: Vec::new(),
            errors: 0,
            last_error: None,
        };
        let mut found = RecoveredDeliveries {
            entries: Vec::new(),
        };
        let failed = |call| move |error| DiskError::new(call, JOURNAL_FILE, error);
        let file = match entries.disk.open(JOURNAL_FILE) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((entries, found)),
            Err(error) => return Err(failed(DiskCall::Open)(error)),
        };
        let mut bytes = vec![0; AREA_BYTES];
        for (number, area) in entries.areas.iter_mut().enumerate() {
            bytes.resize(AREA_BYTES, 0);
            let filled =
                read_up_to(&file, base_of(number), &mut bytes).map_err(failed(DiskCall::Read))?;
            bytes.truncate(filled);
            area.generation = read_area(log_id, number, &bytes, &mut found.entries);
        }
        entries.file = Some(file);
        Ok((entries, found))
    }

    /// Keeps the recovered entries until the log, which now contains them, is durable up to `end`.
    pub(crate) const fn keep_until(&mut self, end: Lsn) {
        let [first, second] = &mut self.areas;
        (first.end, second.end) = (AREA_BYTES, AREA_BYTES);
        (first.needed_until, second.needed_until) = (end, end);
        self.found_until = if self.file.is_some() { Some(end) } else { None };
    }

    /// Erases the recovered entries. A later recovery would apply them to new messages that reuse
    /// the positions of lost ones.
    fn forget_found(&mut self) {
        self.found_until = None;
        let Some(file) = self.file.take() else {
            return;
        };
        for area in 0..self.areas.len() {
            if let Err(error) = write_all_at(&file, base_of(area), &[0; HEAD_BYTES]) {
                self.record_error(&DiskError::new(DiskCall::Write, JOURNAL_FILE, error));
            }
        }
        self.file = Some(file);
    }

    /// Counts an error. A full disk is reported by the log's alarm instead.
    fn record_error(&mut self, error: &DiskError) {
        if !error.is_no_space() {
            self.errors += 1;
            self.last_error = Some(error.to_string());
        }
    }

    /// Adds a record to the next entry.
    pub(crate) fn add(&mut self, record: &[u8]) {
        if self.entry.is_empty() {
            self.entry.resize(HEAD_BYTES, 0);
        }
        let len = u32::try_from(record.len()).unwrap_or(u32::MAX);
        self.entry.extend_from_slice(&len.to_be_bytes());
        self.entry.extend_from_slice(record);
    }

    /// Writes the pending entry. Returns the log position that its deliveries must wait for: zero
    /// if it was written, otherwise `end`, the end of the log.
    #[must_use]
    pub(crate) fn write(&mut self, durable: Lsn, end: Lsn) -> Lsn {
        if self.found_until.is_some_and(|until| until <= durable) {
            self.forget_found();
        }
        if self.entry.is_empty() {
            return Lsn::ZERO;
        }
        let mut entry = core::mem::take(&mut self.entry);
        let written = self.try_write(&mut entry, durable, end);
        entry.clear();
        self.entry = entry;
        match written {
            Ok(true) => Lsn::ZERO,
            Ok(false) => end,
            Err(error) => {
                self.record_error(&error);
                end
            }
        }
    }

    /// Returns `false` if both areas are full.
    fn try_write(&mut self, entry: &mut [u8], durable: Lsn, end: Lsn) -> Result<bool, DiskError> {
        let Some((number, at, generation)) = self.location(entry.len(), durable) else {
            return Ok(false);
        };
        seal(entry, self.log_id, number, at, generation);
        let file = match self.file.take() {
            Some(file) => file,
            None => self
                .disk
                .create(JOURNAL_FILE)
                .map_err(|error| DiskError::new(DiskCall::Create, JOURNAL_FILE, error))?,
        };
        let written = write_all_at(&file, base_of(number) + at as u64, entry);
        self.file = Some(file);
        written.map_err(|error| DiskError::new(DiskCall::Write, JOURNAL_FILE, error))?;
        self.current = number;
        if let Some(area) = self.areas.get_mut(number) {
            *area = Area {
                end: at + entry.len(),
                needed_until: end,
                generation,
            };
        }
        Ok(true)
    }

    /// Returns the area, offset and generation for an entry of `len` bytes.
    fn location(&self, len: usize, durable: Lsn) -> Option<(usize, usize, u64)> {
        if len > AREA_BYTES {
            return None;
        }
        let next = self.areas.iter().map(|area| area.generation).max()? + 1;
        let area = self.areas.get(self.current)?;
        if area.needed_until <= durable {
            return Some((self.current, 0, next));
        }
        if area.end + len <= AREA_BYTES {
            return Some((self.current, area.end, area.generation));
        }
        let other = 1 - self.current;
        let is_free = self.areas.get(other)?.needed_until <= durable;
        is_free.then_some((other, 0, next))
    }

    /// The number of failed writes and the last error.
    pub(crate) fn errors(&self) -> (u64, Option<&str>) {
        (self.errors, self.last_error.as_deref())
    }
}

const fn base_of(area: usize) -> u64 {
    (area * AREA_BYTES) as u64
}

/// Fills in the header of an entry.
fn seal(entry: &mut [u8], log_id: u128, number: usize, at: usize, generation: u64) {
    let len = u32::try_from(entry.len() - HEAD_BYTES).unwrap_or(u32::MAX);
    let Some((checksum, rest)) = entry.split_first_chunk_mut::<4>() else {
        return;
    };
    if let Some((head, _)) = rest.split_first_chunk_mut::<{ HEAD_BYTES - 4 }>() {
        let (first, second) = head.split_at_mut(4);
        first.copy_from_slice(&len.to_be_bytes());
        second.copy_from_slice(&generation.to_be_bytes());
    }
    *checksum = checksum_of(log_id, number, at, rest).to_be_bytes();
}

/// Appends the entries of an area and returns their generation, or 0 if there are none. Stops at
/// torn or stale data.
fn read_area(log_id: u128, number: usize, area: &[u8], entries: &mut Vec<Vec<u8>>) -> u64 {
    let mut at = 0;
    let mut newest = 0;
    while let Some((generation, entry)) = read_entry(log_id, number, at, area) {
        if newest != 0 && generation != newest {
            break;
        }
        newest = generation;
        at += HEAD_BYTES + entry.len();
        entries.push(entry.to_vec());
    }
    newest
}

/// Reads the entry at a location, with its generation.
fn read_entry(log_id: u128, number: usize, at: usize, area: &[u8]) -> Option<(u64, &[u8])> {
    let (checksum, rest) = area.get(at..)?.split_first_chunk::<4>()?;
    let (head, entries) = rest.split_first_chunk::<{ HEAD_BYTES - 4 }>()?;
    let [a, b, c, d, generation @ ..] = *head;
    let entry = entries.get(..u32::from_be_bytes([a, b, c, d]) as usize)?;
    let sealed = rest.get(..head.len() + entry.len())?;
    let is_whole = checksum_of(log_id, number, at, sealed) == u32::from_be_bytes(*checksum);
    is_whole.then(|| (u64::from_be_bytes(generation), entry))
}

/// The checksum covers the log ID and the offset, so that misplaced entries are rejected.
fn checksum_of(log_id: u128, area: usize, at: usize, bytes: &[u8]) -> u32 {
    let seed = crc32c::crc32c(&log_id.to_be_bytes());
    let seed = crc32c::crc32c_append(seed, &[VERSION]);
    let seed = crc32c::crc32c_append(seed, &(base_of(area) + at as u64).to_be_bytes());
    crc32c::crc32c_append(seed, bytes)
}

/// Splits the first record off an entry.
fn split_record(entry: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = entry.split_first_chunk::<LENGTH_BYTES>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}

#[cfg(test)]
mod tests;
