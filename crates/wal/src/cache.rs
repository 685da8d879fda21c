//! In-memory caches of the log: recently written batches and batches read back from disk.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use crate::format::BATCH_HEADER_BYTES;
use crate::lsn::in_memory;
use crate::tail::SealedBatch;

/// Recently written batches, oldest first, including those being flushed.
///
/// While nothing reads the log, the cache stays small. A backlog is read from its start, so its
/// end would occupy the memory for long and save few reads.
pub(crate) struct WriteCache {
    batches: VecDeque<SealedBatch>,
    bytes: usize,
    bytes_max: usize,
    /// The bytes that may still be written before the log counts as unread.
    read_credit: usize,
    /// The durable position before the latest flush. Readers had no chance at later batches.
    offered: u64,
}

impl WriteCache {
    pub(crate) const fn new(bytes_max: usize) -> Self {
        Self {
            batches: VecDeque::new(),
            bytes: 0,
            bytes_max,
            read_credit: 0,
            offered: 0,
        }
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a batch unless it is already cached, as it is when a flush is retried after a full
    /// disk.
    pub(crate) fn push(&mut self, batch: &SealedBatch) {
        let is_newer = self
            .batches
            .back()
            .is_none_or(|newest| newest.position < batch.position);
        if is_newer {
            self.bytes += batch.bytes.len();
            self.read_credit = self.read_credit.saturating_sub(batch.bytes.len());
            self.batches.push_back(batch.clone());
        }
    }

    pub(crate) const fn note_read(&mut self) {
        self.read_credit = self.bytes_max;
    }

    pub(crate) fn find(&self, at: u64, len: u32) -> Option<Found> {
        find_in(&self.batches, at, len)
    }

    /// Evicts the oldest durable batches until the cache is within its limit and starts with a
    /// wanted batch. Unwanted batches after a wanted one stay because they may share its buffer.
    pub(crate) fn evict(&mut self, durable: u64) {
        while let Some(oldest) = self.batches.front()
            && oldest.end() <= durable
            && (self.bytes > self.limit_for(oldest) || !oldest.is_wanted)
        {
            self.pop();
        }
        self.offered = durable;
    }

    fn limit_for(&self, batch: &SealedBatch) -> usize {
        if self.read_credit > 0 || batch.end() > self.offered {
            return self.bytes_max;
        }
        (self.bytes_max / UNREAD_OF_MAX)
            .max(UNREAD_BYTES_MIN)
            .min(self.bytes_max)
    }

    /// Evicts all batches below `start`.
    pub(crate) fn drop_before(&mut self, start: u64) {
        while let Some(oldest) = self.batches.front()
            && oldest.end() <= start
        {
            self.pop();
        }
    }

    fn pop(&mut self) {
        if let Some(batch) = self.batches.pop_front() {
            self.bytes -= batch.bytes.len();
        }
    }
}

/// A cached batch that contains the requested bytes.
pub(crate) struct Found {
    /// Position of its first byte.
    pub(crate) position: u64,
    pub(crate) batch: Bytes,
}

impl Found {
    /// Returns `None` unless the range lies within the records of `batch`, which starts at
    /// `position`.
    fn new(position: u64, batch: &Bytes, at: u64, len: u32) -> Option<Self> {
        let from = usize::try_from(at.checked_sub(position)?).ok()?;
        let to = from.checked_add(len as usize)?;
        (from >= BATCH_HEADER_BYTES && to <= batch.len()).then(|| Self {
            position,
            batch: batch.clone(),
        })
    }

    /// Returns the requested bytes.
    pub(crate) fn into_range(self, at: u64, len: u32) -> Bytes {
        let mut bytes = self.batch;
        // `new` checked that the range is within the batch.
        let from = in_memory(at - self.position).min(bytes.len());
        bytes.advance(from);
        bytes.truncate(len as usize);
        bytes
    }
}

/// Finds the batch that contains the bytes at `at`. `batches` must be sorted by position.
pub(crate) fn find_in(batches: &VecDeque<SealedBatch>, at: u64, len: u32) -> Option<Found> {
    let after = batches.partition_point(|batch| batch.position <= at);
    let batch = batches.get(after.checked_sub(1)?)?;
    Found::new(batch.position, &batch.bytes, at, len)
}

/// Consecutive verified batches from one disk read.
pub(crate) struct Run {
    pub(crate) position: u64,
    pub(crate) end: u64,
    /// Position and bytes of each batch, in order; never empty.
    pub(crate) batches: Vec<(u64, Bytes)>,
}

impl Run {
    pub(crate) fn find(&self, at: u64, len: u32) -> Option<Found> {
        let after = self
            .batches
            .partition_point(|(position, _)| *position <= at);
        let (position, batch) = self.batches.get(after.checked_sub(1)?)?;
        Found::new(*position, batch, at, len)
    }

    fn bytes(&self) -> usize {
        self.batches.iter().map(|(_, bytes)| bytes.len()).sum()
    }
}

/// Recently read runs, most recently used first.
pub(crate) struct ReadCache {
    runs: VecDeque<Run>,
    bytes: usize,
    bytes_max: usize,
}

impl ReadCache {
    pub(crate) const fn new(bytes_max: usize) -> Self {
        Self {
            runs: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Finds the batch that contains the bytes at `at` and marks its run as most recently used.
    pub(crate) fn find(&mut self, at: u64, len: u32) -> Option<Found> {
        let index = self
            .runs
            .iter()
            .position(|run| run.position <= at && at < run.end)?;
        if index > 0
            && let Some(run) = self.runs.remove(index)
        {
            self.runs.push_front(run);
        }
        self.runs.front()?.find(at, len)
    }

    /// Drops the one run that [`Self::insert`] keeps although it exceeds the limit.
    pub(crate) fn trim(&mut self) {
        if self.bytes > self.bytes_max {
            self.runs.clear();
            self.bytes = 0;
        }
    }

    /// Adds a run and evicts older ones. The new run is kept even if it exceeds the limit.
    pub(crate) fn insert(&mut self, run: Run) {
        self.bytes += run.bytes();
        self.runs.push_front(run);
        while self.runs.len() > 1 && (self.bytes > self.bytes_max || self.runs.len() > RUNS_MAX) {
            if let Some(oldest) = self.runs.pop_back() {
                self.bytes -= oldest.bytes();
            }
        }
    }
}

/// Runs are found by a linear search.
const RUNS_MAX: usize = 64;
/// The write cache of an unread log has 1/N of its size, or this minimum.
const UNREAD_OF_MAX: usize = 16;
const UNREAD_BYTES_MIN: usize = 4 << 20;
