//! The flush, background and reader threads, paced by the disk's speed.

use tanda_model::Millis;
use tanda_node::{BackgroundJob, BackgroundOutcome};
use tanda_wal::mem_disk::MemDisk;
use tanda_wal::{DiskCall, FlushJob, FlushOutcome};

use super::readers::Readers;
use super::{Host, Process, Replica};
use crate::disk::SimDisk;

/// Disk latencies. With zero, only the order of steps matters.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    /// Minimum duration of a flush.
    pub(crate) flush_ms: u64,
    /// A further minimum, which the faults of a single node leave as it is.
    pub(crate) lasting_flush_ms: u64,
    /// Duration of each read, which blocks the reader.
    pub(crate) read_ms: u64,
    /// The longest duration of a background read.
    pub(crate) read_ms_max: Option<u64>,
    /// Minimum duration of a background job.
    pub(crate) background_ms: u64,
}

/// A step of one of those threads, or the return of its result.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskStage {
    TakeFlush,
    RunFlush,
    FinishFlush,
    TakeBackground,
    RunBackground,
    FinishBackground,
    TakeReads,
    RunReads,
    FinishReads,
}

impl DiskStage {
    pub(crate) const ALL: [Self; 9] = [
        Self::TakeFlush,
        Self::RunFlush,
        Self::FinishFlush,
        Self::TakeBackground,
        Self::RunBackground,
        Self::FinishBackground,
        Self::TakeReads,
        Self::RunReads,
        Self::FinishReads,
    ];
}

/// Maximum total read time per step.
const READS_MS_MAX: u64 = 1_000;

/// Jobs in flight.
#[derive(Default)]
pub(crate) struct DiskWork {
    flush: Option<FlushJob<SimDisk>>,
    flushed: Option<FlushOutcome<SimDisk>>,
    /// The earliest end of the flush.
    flush_until: Millis,
    flush_ms: u64,
    background: Option<BackgroundJob<SimDisk>>,
    done: Option<BackgroundOutcome<SimDisk>>,
    /// The earliest end of the background job.
    background_until: Millis,
    readers: Readers,
    /// The reads that have been charged, or that did not block the shard.
    reads: u64,
}

impl DiskWork {
    pub(super) const fn is_idle(&self) -> bool {
        self.flush.is_none()
            && self.flushed.is_none()
            && self.background.is_none()
            && self.done.is_none()
            && self.readers.is_idle()
    }

    pub(super) const fn is_flushing(&self) -> bool {
        self.flush.is_some()
    }

    /// When the running flush or a read may end.
    pub(crate) fn next_end(&self) -> Option<Millis> {
        let flush = self.is_flushing().then_some(self.flush_until);
        flush.into_iter().chain(self.readers.next_end()).min()
    }

    /// Runs one stage. Returns `false` if it had nothing to do.
    pub(crate) fn run(
        &mut self,
        stage: DiskStage,
        process: &mut Process,
        now: Millis,
        pace: Pace,
    ) -> bool {
        match stage {
            DiskStage::TakeFlush if self.flush.is_none() && self.flushed.is_none() => {
                self.flush = process.take_flush();
                self.flush_ms = pace.flush_ms.max(pace.lasting_flush_ms);
                self.flush_until = now.after_ms(self.flush_ms);
                self.flush.is_some()
            }
            DiskStage::RunFlush if self.flush_until <= now && self.flush.is_some() => {
                self.flushed = self.flush.take().map(FlushJob::run);
                true
            }
            DiskStage::FinishFlush => {
                let outcome = self.flushed.take();
                outcome
                    .map(|it| process.on_flushed(now, it, self.flush_ms))
                    .is_some()
            }
            DiskStage::TakeBackground if self.background.is_none() && self.done.is_none() => {
                self.background = process.take_background();
                self.background_until = now.after_ms(pace.background_ms);
                self.background.is_some()
            }
            DiskStage::RunBackground
                if self.background_until <= now && self.background.is_some() =>
            {
                self.done = self.background.take().map(BackgroundJob::run);
                true
            }
            DiskStage::FinishBackground => {
                let outcome = self.done.take();
                outcome.map(|it| process.on_background(now, it)).is_some()
            }
            DiskStage::TakeReads => self.readers.take(process, now, pace),
            DiskStage::RunReads => {
                let reads = self.readers.run(now);
                self.reads += reads;
                reads > 0
            }
            DiskStage::FinishReads => self.readers.finish(process, now),
            DiskStage::TakeFlush
            | DiskStage::RunFlush
            | DiskStage::TakeBackground
            | DiskStage::RunBackground => false,
        }
    }

    /// How long the reads since the last call have taken.
    pub(super) fn reads_took_ms(&mut self, disk: &MemDisk, pace: Pace) -> u64 {
        let reads = disk.calls(DiskCall::Read);
        let new = reads - self.reads.min(reads);
        self.reads = reads;
        new.saturating_mul(pace.read_ms).min(READS_MS_MAX)
    }

    pub(super) fn hurry(&mut self) {
        self.readers.hurry();
        (self.flush_until, self.background_until) = (Millis(0), Millis(0));
    }
}

impl Host {
    /// Runs one stage of the disk threads. Returns `false` if it had nothing to do.
    pub(crate) fn run_disk(&mut self, stage: DiskStage, now: Millis) -> bool {
        let (now, process) = (self.clock.local(now), self.process.as_mut());
        process.is_some_and(|it| self.work.run(stage, it, now, self.pace))
    }

    /// How long the reads since the last call have taken.
    pub(crate) fn reads_took_ms(&mut self) -> u64 {
        self.work.reads_took_ms(&self.disk, self.pace)
    }

    /// Removes the network's buffer limits.
    pub(crate) fn widen(&mut self) {
        for conn in self.conns.values_mut() {
            conn.window_bytes = usize::MAX;
        }
    }

    /// Ends the faults of the disks, the memory and the scripts.
    pub(crate) fn mend(&mut self) {
        for disk in self.disks() {
            disk.set_capacity(None);
            disk.mend();
        }
        self.hurry();
        self.passes = None;
        self.drop_backup();
    }

    /// Removes disk latency and script faults.
    pub(crate) fn hurry(&mut self) {
        self.scripts.disable_faults();
        self.pace = Pace::default();
        self.work.hurry();
        self.replicas.values_mut().for_each(Replica::hurry);
    }
}
