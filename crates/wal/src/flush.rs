//! The blocking half of a commit: writing and syncing batches, and maintaining spare files.

use crate::disk::{Disk, DiskError};
use crate::slots::{NoSlot, Opened, Slot, Slots, is_fatal_ahead};
use crate::tail::SealedBatch;

/// The pending writes of a log. A log has at most one job at a time.
///
/// The job owns the file handles and shares the batch buffers, so it can run on another thread
/// while the log accepts more records. Dropping it unrun is like a crash: nothing more becomes
/// durable until the log is reopened.
#[must_use = "run it and pass the outcome to Log::on_flushed"]
pub struct FlushJob<D: Disk> {
    pub(crate) slots: Box<Slots<D>>,
    pub(crate) batches: Vec<SealedBatch>,
    pub(crate) freed: Vec<Slot<D::File>>,
    pub(crate) retry_space: bool,
    pub(crate) renews_spares: bool,
}

/// The result of a [`FlushJob`], to be passed to `Log::on_flushed`.
#[must_use = "pass it to Log::on_flushed"]
pub struct FlushOutcome<D: Disk> {
    pub(crate) slots: Box<Slots<D>>,
    /// Written and synced.
    pub(crate) written: Vec<SealedBatch>,
    /// Not attempted because the disk is full.
    pub(crate) unwritten: Vec<SealedBatch>,
    pub(crate) opened: Vec<Opened<D::File>>,
    pub(crate) ended: Ended,
    /// Why an obsolete spare file was not replaced.
    pub(crate) renewal_error: Option<DiskError>,
}

pub(crate) enum Ended {
    Synced,
    NoSpace(DiskError),
    Failed(DiskError),
}

impl<D: Disk> FlushJob<D> {
    /// Bytes that will be written.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes.len()).sum()
    }

    /// Writes and syncs all batches, blocking on the disk. Only opening the log and reading evicted
    /// data also block.
    ///
    /// Each segment is synced before the next is written. Spare files are prepared after the sync
    /// so that they do not delay it.
    pub fn run(mut self) -> FlushOutcome<D> {
        let mut progress = Progress {
            synced: 0,
            opened: Vec::new(),
        };
        // Recycle freed files first: they may be the only space left.
        let may_create_spares =
            self.slots.alarm().is_none() || self.retry_space || !self.freed.is_empty();
        self.slots.recycle(std::mem::take(&mut self.freed));
        let mut ended = self.write_batches(&mut progress);
        if !matches!(ended, Ended::Failed(_))
            && let Err(e) = self.maintain_spares(may_create_spares)
        {
            ended = Ended::Failed(e);
        }
        let may_renew = self.renews_spares && !matches!(ended, Ended::Failed(_));
        let mut renewal_error = may_renew.then(|| self.slots.renew_spares().err()).flatten();
        if let Some(e) = renewal_error.take_if(|it| is_fatal_ahead(it.call)) {
            ended = Ended::Failed(e);
        }
        let unwritten = self.batches.split_off(progress.synced);
        FlushOutcome {
            slots: self.slots,
            written: self.batches,
            unwritten,
            opened: progress.opened,
            ended,
            renewal_error,
        }
    }

    fn maintain_spares(&mut self, may_create: bool) -> Result<(), DiskError> {
        self.slots.mark_spares()?;
        if may_create {
            self.slots.create_spares()?;
        }
        Ok(())
    }

    fn write_batches(&mut self, progress: &mut Progress<D>) -> Ended {
        for (number, batch) in self.batches.iter().enumerate() {
            if self.slots.is_next_segment(batch) {
                if let Err(e) = self.slots.finish_segment() {
                    return Ended::Failed(e);
                }
                progress.synced = number;
                match self.slots.enter_segment(batch) {
                    Ok(opened) => progress.opened.push(opened),
                    Err(NoSlot::NoSpace(e)) => return Ended::NoSpace(e),
                    Err(NoSlot::Failed(e)) => return Ended::Failed(e),
                }
            }
            if let Err(e) = self.slots.write(batch) {
                return Ended::Failed(e);
            }
        }
        match self.slots.sync() {
            Ok(()) => {
                progress.synced = self.batches.len();
                Ended::Synced
            }
            Err(e) => Ended::Failed(e),
        }
    }
}

struct Progress<D: Disk> {
    /// Number of batches synced so far.
    synced: usize,
    opened: Vec<Opened<D::File>>,
}
