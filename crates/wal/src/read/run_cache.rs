//! The cache of bytes read from disk, which also recognizes sequential readers.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;

use super::{SMALL_RECORD_BYTES_MAX, Verified};
use crate::cache::Run;
use crate::format::{BLOCK_BYTES, CELL_BYTES};

/// Recently read runs. The oldest is evicted first, because most bytes are needed only once.
pub(super) struct RunCache {
    /// By position. No run lies within another.
    runs: BTreeMap<u64, Cached>,
    /// Oldest first. A replaced run stays here, and counts, until its turn to be evicted.
    insertions: VecDeque<Insertion>,
    /// The bytes of all runs that were ever inserted, which serve as a clock.
    clock: u64,
    bytes_max: u64,
    /// Runs that a sequential reader has begun to use, each with the length of that read.
    reached: BTreeMap<u64, u32>,
}

struct Cached {
    bytes: Bytes,
    /// The read-ahead that the run was planned with.
    ahead: u64,
    inserted_at: u64,
    is_batches: bool,
    successor: Successor,
}

/// Whether the bytes after a run are read before a reader misses them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Successor {
    Unwanted,
    Wanted,
    Planned,
}

/// The next read of a sequential reader.
pub(super) struct NextRead {
    pub(super) wanted: Range<u64>,
    pub(super) ahead: u64,
}

struct Insertion {
    position: u64,
    inserted_at: u64,
}

impl RunCache {
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self {
            runs: BTreeMap::new(),
            insertions: VecDeque::new(),
            clock: 0,
            reached: BTreeMap::new(),
            bytes_max: bytes_max as u64,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let oldest = self.insertions.front();
        let bytes = oldest.map_or(0, |oldest| self.clock - oldest.inserted_at);
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    pub(super) fn find(&mut self, at: u64, len: u32) -> Option<Run> {
        let (position, run) = self.runs.range_mut(..=at).next_back()?;
        let found = Run::covering(*position, &run.bytes, at, len)?;
        if run.ahead >= STREAM_AHEAD_BYTES_MIN && run.successor == Successor::Unwanted {
            run.successor = Successor::Wanted;
            self.reached.insert(*position, len);
        }
        Some(found)
    }

    /// Returns the read that continues a run in use, once for each run.
    pub(super) fn take_next_read(&mut self) -> Option<NextRead> {
        loop {
            let (position, record_bytes) = self.reached.pop_first()?;
            let Some(run) = self.runs.get_mut(&position) else {
                continue;
            };
            run.successor = Successor::Planned;
            let len = run.bytes.len() as u64;
            // Such a reader has two runs in the cache.
            let ahead = run
                .next_ahead(self.clock, self.bytes_max / 2)
                .min(self.bytes_max / 8);
            // The record that crosses the end of the run must lie within the next one.
            let overlap = (2 * u64::from(record_bytes)).max(len / 32);
            let end = position + len;
            let wanted = end - overlap.min(SMALL_RECORD_BYTES_MAX - 1).min(len / 2)..end + 1;
            if self.runs.range(position + 1..=end).next().is_none() {
                return Some(NextRead { wanted, ahead });
            }
        }
    }

    /// The read-ahead for a miss at `at`, which is 0 unless the miss continues a cached run.
    pub(super) fn read_ahead(&self, at: u64) -> u64 {
        let Some((position, previous)) = self.runs.range(..=at).next_back() else {
            return 0;
        };
        let len = previous.bytes.len() as u64;
        let end = position + len;
        let follows_padding = at - at % CELL_BYTES == end.next_multiple_of(BLOCK_BYTES);
        let is_near = at < end + (len / 2).min(BLOCK_BYTES) || follows_padding;
        if !is_near || previous.successor == Successor::Planned {
            return 0;
        }
        previous.next_ahead(self.clock, self.bytes_max)
    }

    /// Whether a run of whole batches ends at `position`.
    pub(super) fn follows_batches(&self, position: u64) -> bool {
        let previous = self.runs.range(..position).next_back();
        previous.is_some_and(|(start, run)| {
            run.is_batches && start + run.bytes.len() as u64 == position
        })
    }

    /// Adds a run and evicts older ones. The new run is kept even if it exceeds the limit.
    pub(super) fn insert(&mut self, verified: Verified) {
        let Verified {
            run,
            ahead,
            is_batches,
            ..
        } = verified;
        let (position, end) = (run.position, run.end());
        let before = self.runs.range(..=position).next_back();
        if run.bytes.is_empty()
            || before.is_some_and(|(start, other)| start + other.bytes.len() as u64 >= end)
        {
            return;
        }
        let is_within = |start: &u64, other: &mut Cached| start + other.bytes.len() as u64 <= end;
        self.runs
            .extract_if(position..end, is_within)
            .for_each(drop);
        let (bytes, inserted_at) = (run.bytes, self.clock);
        self.clock += bytes.len() as u64;
        self.runs.insert(
            position,
            Cached {
                bytes,
                ahead,
                is_batches,
                successor: Successor::Unwanted,
                inserted_at,
            },
        );
        self.insertions.push_back(Insertion {
            position,
            inserted_at,
        });
        self.evict(1);
    }

    /// Evicts runs until the cache is within its limit or has only `runs_min` left.
    pub(super) fn evict(&mut self, runs_min: usize) {
        while self.bytes() as u64 > self.bytes_max
            && self.insertions.len() > runs_min
            && let Some(oldest) = self.insertions.pop_front()
        {
            self.reached.remove(&oldest.position);
            if let Entry::Occupied(run) = self.runs.entry(oldest.position)
                && run.get().inserted_at == oldest.inserted_at
            {
                run.remove();
            }
        }
    }
}

impl Cached {
    fn next_ahead(&self, clock: u64, bytes_max: u64) -> u64 {
        // This is what the other readers have inserted since this run. If it fills the cache, runs
        // are evicted before they are used.
        let others = clock - self.inserted_at - self.bytes.len() as u64;
        if others == 0 {
            (self.ahead * 4).max(4 * CELL_BYTES)
        } else if others <= bytes_max / 4 {
            (self.ahead * 2).max(2 * CELL_BYTES)
        } else if others <= bytes_max / 4 * 3 {
            self.ahead
        } else {
            self.ahead / 2
        }
    }
}

/// Random reads rarely reach this read-ahead.
const STREAM_AHEAD_BYTES_MIN: u64 = 8 * CELL_BYTES;
