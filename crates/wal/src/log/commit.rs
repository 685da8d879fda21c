//! Committing: creating flush jobs and applying their outcomes.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{Log, Space};
use crate::disk::{Disk, DiskError};
use crate::error::Poisoned;
use crate::flush::{Ended, FlushJob, FlushOutcome};
use crate::lsn::Lsn;
use crate::renewal::Renewal;
use crate::segments::Segment;
use crate::slots::Opened;
use crate::tail::SealedBatch;

impl<D: Disk> Log<D> {
    /// Seals the pending records into a flush job. Returns `None` if there is nothing to do, a job
    /// is in flight, the disk is still full, or the log is poisoned.
    ///
    /// Call it after each [`Self::on_flushed`], and after appends when no job is in flight.
    #[must_use]
    pub fn take_flush(&mut self) -> Option<FlushJob<D>> {
        if self.poison.is_some() || self.slots.is_none() {
            return None;
        }
        let retry = self.space.retry;
        if self.space.stalled && !retry && self.freed.is_empty() {
            return None;
        }
        self.tail.seal();
        if self.marks.marker_due && self.tail.sealed().is_empty() {
            self.tail.seal_marker();
        }
        self.marks.marker_due = false;
        let renews_spares = matches!(self.renewal, Renewal::Wanted);
        if self.tail.sealed().is_empty() && self.freed.is_empty() && !retry && !renews_spares {
            return None;
        }
        let mut slots = self.slots.take()?;
        if renews_spares {
            self.first.slot = slots.next_number;
            self.renewal = Renewal::Flushing;
        }
        slots.first = self.first;
        self.frees.is_removing_obsolete =
            self.freed.iter().any(|it| self.first.is_obsolete(&it.name));
        self.space.retry = false;
        let batches: Vec<SealedBatch> = self.tail.take_sealed().into();
        for batch in &batches {
            self.cache.push(batch);
        }
        let job = FlushJob {
            slots,
            renews_spares,
            batches,
            freed: std::mem::take(&mut self.freed),
            retry_space: retry,
        };
        self.in_flight_bytes = job.bytes();
        Some(job)
    }

    /// Applies the outcome of a flush and returns the new durable position.
    ///
    /// # Errors
    /// A write or sync failed, now or earlier. The durable position does not advance.
    pub fn on_flushed(&mut self, outcome: FlushOutcome<D>) -> Result<Lsn, Poisoned> {
        self.in_flight_bytes = 0;
        let FlushOutcome {
            slots,
            written,
            unwritten,
            opened,
            ended,
            renewal_error,
        } = outcome;
        self.frees.is_removing_obsolete = false;
        let stall = match ended {
            Ended::Failed(cause) => {
                // Kept only to hold the directory lock; no more jobs are created.
                self.slots = Some(slots);
                return Err(self.poison(cause));
            }
            Ended::NoSpace(cause) => Some(Arc::new(cause)),
            Ended::Synced => None,
        };
        self.space = Space {
            stalled: stall.is_some(),
            alarm: stall.or_else(|| slots.alarm()),
            retry: self.space.retry,
            spare_count: slots.spare_count(),
            spare_bytes: slots.spare_bytes(),
        };
        self.record_written(&written, opened.into());
        self.tail.put_back(unwritten);
        self.slots = Some(slots);
        if matches!(self.renewal, Renewal::Flushing) {
            if renewal_error.is_none() {
                self.tail.end_segment();
            }
            self.renewal = renewal_error.map_or(Renewal::Begun, Renewal::Failed);
        }
        self.collect_free();
        self.cache.evict(self.durable);
        Ok(self.durable())
    }

    /// Schedules a marker batch that proves the newest records and records the start of the log,
    /// and a new check for disk space. Empties the cache of windows.
    ///
    /// Call it after a few hundred milliseconds without appends, and periodically while
    /// [`Self::room`] rejects publishes; then call [`Self::take_flush`]. Returns `false` if a
    /// pending write may need a marker later, in which case call it again.
    pub fn on_idle(&mut self) -> bool {
        self.read_cache.windows.clear();
        if self.space.alarm.is_some() {
            self.space.retry = true;
        }
        let is_idle = self.slots.is_some() && self.tail.pending_bytes() == 0;
        let is_behind = self.marks.records_end.max(self.marks.wanted) > self.marks.proven
            || self.tail.claims.start > self.marks.start_claimed;
        self.marks.marker_due = is_idle && is_behind;
        is_idle || self.poison.is_some()
    }

    /// Requests that [`Self::on_idle`] advance [`Self::proven`] to `at`, even if no record needs
    /// it. `at` must not exceed [`Self::end`].
    pub fn want_proven(&mut self, at: Lsn) {
        self.marks.wanted = self.marks.wanted.max(at.0);
    }

    fn record_written(&mut self, written: &[SealedBatch], mut opened: VecDeque<Opened<D::File>>) {
        for batch in written {
            let is_known = self
                .segments
                .last_mut()
                .is_some_and(|segment| segment.window == batch.segment);
            if !is_known && let Some(Opened { window, slot }) = opened.pop_front() {
                let epoch = self.tail.epoch();
                let segment = Segment::new(self.geometry, window, epoch, slot);
                self.segments.push(segment);
            }
            if let Some(segment) = self.segments.last_mut() {
                segment.push_batch(&batch.checksums);
            }
            self.durable = batch.end();
            self.marks.proven = self.marks.proven.max(batch.claims.synced);
            if self.marks.start_claimed < batch.claims.start {
                self.marks.start_claimed = batch.claims.start;
                self.frees.is_due = true;
            }
            if batch.records > 0 {
                self.marks.records_end = batch.end();
            }
        }
        self.tail.claims.synced = self.durable;
    }

    fn poison(&mut self, cause: DiskError) -> Poisoned {
        let poisoned = Poisoned {
            cause: Arc::new(cause),
        };
        self.poison = Some(poisoned.clone());
        poisoned
    }
}
