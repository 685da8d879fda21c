//! Reads that run on another thread.

use std::ops::Range;

use bytes::Bytes;

use super::{Extent, ReadCache, Verified};
use crate::cache::Run;
use crate::disk::Disk;
use crate::error::ReadError;
use crate::format::CELL_BYTES;
use crate::lsn::{Lsn, in_memory};
use crate::segments::Segments;

/// Planned reads, from [`crate::Log::plan_reads`]. The job holds its files open, so the log may
/// free their segments meanwhile.
#[must_use = "run it and pass the outcome to Log::complete_reads"]
pub struct ReadJob<D: Disk> {
    groups: Vec<Group<D::File>>,
    windows: Vec<Extent<D::File>>,
    outcome: ReadOutcome,
}

/// The result of a [`ReadJob`].
#[must_use = "pass it to Log::complete_reads"]
pub struct ReadOutcome {
    pub(crate) reads: Vec<RangeRead>,
    pub(crate) verified: Vec<Verified>,
    pub(crate) windows: Vec<Run>,
}

/// One requested range and its bytes.
#[derive(Debug)]
pub struct RangeRead {
    /// The requested position.
    pub at: Lsn,
    /// The requested length.
    pub len: u32,
    /// What [`crate::Log::read_chunk`] would return.
    pub result: Result<(Lsn, Bytes), ReadError>,
}

/// Neighbouring ranges that share one read.
struct Group<F> {
    extent: Extent<F>,
    /// Indexes into the job's reads, in the order of their positions. A read-ahead has none.
    members: Vec<usize>,
}

impl RangeRead {
    const fn range(&self) -> Range<u64> {
        self.at.0..self.at.0.saturating_add(self.len as u64)
    }
}

impl<D: Disk> ReadJob<D> {
    /// Plans the `reads` that have no bytes yet. Those outside `segments` keep their errors.
    pub(crate) fn new(
        reads: Vec<RangeRead>,
        segments: &Segments<D::File>,
        cache: &mut ReadCache,
    ) -> Self {
        let misses = reads
            .iter()
            .enumerate()
            .filter(|(_, read)| read.result.is_err());
        let mut misses: Vec<_> = misses.map(|(index, read)| (index, read.range())).collect();
        misses.sort_unstable_by_key(|(_, range)| range.start);
        let mut misses = misses.into_iter().peekable();
        let (mut groups, mut windows) = (Vec::new(), Vec::new());
        while let Some((index, mut wanted)) = misses.next() {
            let Some(segment) = segments.holding(&wanted) else {
                continue;
            };
            let ahead = cache.read_ahead(&wanted);
            let reach = wanted.end + ahead;
            let limit = segment.end.min(wanted.end + cache.read_ahead_bytes as u64);
            let mut members = vec![index];
            while let Some((index, next)) = misses.next_if(|(_, next)| {
                next.start <= reach.max(wanted.end + CELL_BYTES) && next.end <= limit
            }) {
                wanted.end = wanted.end.max(next.end);
                members.push(index);
            }
            if ahead == 0 {
                windows.extend(cache.plan_window(segment, &wanted));
            }
            let extent = cache.plan(segment, &wanted, ahead);
            groups.push(Group { extent, members });
        }
        let verified = Vec::with_capacity(groups.len());
        let outcome = ReadOutcome {
            reads,
            verified,
            windows: Vec::new(),
        };
        Self {
            groups,
            windows,
            outcome,
        }
    }

    pub(crate) fn ahead(extent: Extent<D::File>) -> Self {
        let (members, reads, verified) = Default::default();
        Self {
            groups: vec![Group { extent, members }],
            windows: Vec::new(),
            outcome: ReadOutcome {
                reads,
                verified,
                windows: Vec::new(),
            },
        }
    }

    /// The bytes that the job plans to read and hold.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let extents = self.groups.iter().map(|group| &group.extent);
        let cells = extents.chain(&self.windows).map(|extent| &extent.cells);
        cells.map(|cells| in_memory(cells.end - cells.start)).sum()
    }

    /// Reads and verifies the ranges one after another, blocking on the disk.
    pub fn run(mut self) -> ReadOutcome {
        let ReadOutcome {
            reads,
            verified,
            windows,
        } = &mut self.outcome;
        windows.extend(
            self.windows
                .iter()
                .filter_map(|extent| Some(extent.read_ahead()?.run)),
        );
        // The latest whole batches, which can cover later groups too.
        let mut latest: Option<Run> = None;
        for Group { extent, members } in self.groups {
            if members.is_empty() {
                // A failure is reported by the read that needs the bytes.
                verified.extend(extent.read_ahead());
            }
            let mut kept: Option<Run> = None;
            for index in members {
                let Some(read) = reads.get_mut(index) else {
                    continue;
                };
                let (at, len) = (read.at.0, read.len);
                let covers = |run: &&Run| run.position <= at && at + u64::from(len) <= run.end();
                if let Some(run) = kept.as_ref().filter(covers) {
                    read.result = Ok(run.clone().into_chunk());
                    continue;
                }
                if let Some(window) = windows.iter().find(covers) {
                    // A waiting delivery must not keep the whole window.
                    let mut run = window.clone();
                    run.shrink_to(&read.range());
                    read.result = Ok(run.into_chunk());
                    continue;
                }
                let found = match latest.take().filter(|run| covers(&run)) {
                    Some(run) => Ok(Verified {
                        run,
                        ahead: 0,
                        is_batches: false,
                        checksums: None,
                    }),
                    None => extent.read(&read.range()),
                };
                read.result = found.map(|mut found| {
                    latest = Some(found.run.clone());
                    // Whole batches would make the job hold far more than it planned.
                    found.run.shrink_to(&extent.cells);
                    let run = kept.insert(found.run.clone()).clone();
                    verified.push(found);
                    run.into_chunk()
                });
            }
        }
        self.outcome
    }
}
