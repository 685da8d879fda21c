//! The cache of recently written batches.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{Buf, Bytes};

use crate::format::BATCH_HEADER_BYTES;
use crate::lsn::{Lsn, in_memory};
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

    pub(crate) fn find(&self, at: u64, len: u32) -> Option<Run> {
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

/// Consecutive bytes of the log that are known to be intact.
#[derive(Clone)]
pub(crate) struct Run {
    /// Position of its first byte.
    pub(crate) position: u64,
    pub(crate) bytes: Bytes,
}

impl Run {
    /// Returns `None` unless the range lies within `bytes`, which start at `position`.
    pub(crate) fn covering(position: u64, bytes: &Bytes, at: u64, len: u32) -> Option<Self> {
        let from = usize::try_from(at.checked_sub(position)?).ok()?;
        (from.checked_add(len as usize)? <= bytes.len()).then(|| Self {
            position,
            bytes: bytes.clone(),
        })
    }

    pub(crate) const fn end(&self) -> u64 {
        self.position + self.bytes.len() as u64
    }

    /// Releases the bytes outside `range`, which must overlap the run, if they are the majority.
    pub(crate) fn shrink_to(&mut self, range: &Range<u64>) {
        let start = range.start.max(self.position);
        let len = in_memory(range.end.min(self.end()) - start);
        if len < self.bytes.len() / 2 {
            let from = in_memory(start - self.position);
            self.bytes = Bytes::copy_from_slice(&self.bytes.slice(from..from + len));
            self.position = start;
        }
    }

    pub(crate) fn into_chunk(self) -> (Lsn, Bytes) {
        (Lsn(self.position), self.bytes)
    }

    /// Returns a range that lies within the run.
    pub(crate) fn into_range(self, at: u64, len: u32) -> Bytes {
        let mut bytes = self.bytes;
        let from = in_memory(at - self.position).min(bytes.len());
        bytes.advance(from);
        bytes.truncate(len as usize);
        bytes
    }
}

/// Finds the batch that contains the bytes at `at`. `batches` must be sorted by position.
pub(crate) fn find_in(batches: &VecDeque<SealedBatch>, at: u64, len: u32) -> Option<Run> {
    batches.front().filter(|oldest| oldest.position <= at)?;
    let after = batches.partition_point(|batch| batch.position <= at);
    let batch = batches.get(after.checked_sub(1)?)?;
    let is_past_header = at - batch.position >= BATCH_HEADER_BYTES as u64;
    Run::covering(batch.position, &batch.bytes, at, len).filter(|_| is_past_header)
}

/// The write cache of an unread log has 1/N of its size, or this minimum.
const UNREAD_OF_MAX: usize = 16;
const UNREAD_BYTES_MIN: usize = 4 << 20;
