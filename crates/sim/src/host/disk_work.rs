//! The flush and background threads, paced by the disk's speed.

use tanda_engine::Millis;
use tanda_node::{BackgroundJob, BackgroundOutcome};
use tanda_wal::{DiskCall, FlushJob, FlushOutcome};

use super::{Host, Process};
use crate::disk::SimDisk;

/// Disk latencies. With zero, only the order of steps matters.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    /// Minimum duration of a flush.
    pub(crate) flush_ms: u64,
    /// Duration of each read, which blocks the reader.
    pub(crate) read_ms: u64,
    /// Minimum duration of a background job.
    pub(crate) background_ms: u64,
}

/// Maximum total read time per step.
const READS_MS_MAX: u64 = 1_000;

/// Jobs in flight.
#[derive(Default)]
pub(super) struct DiskWork {
    flush: Option<FlushJob<SimDisk>>,
    flushed: Option<FlushOutcome<SimDisk>>,
    /// The earliest end of the flush.
    flush_until: Millis,
    background: Option<BackgroundJob<SimDisk>>,
    done: Option<BackgroundOutcome<SimDisk>>,
    /// The earliest end of the background job.
    background_until: Millis,
    /// Reads so far.
    reads: u64,
}

impl DiskWork {
    pub(super) const fn is_idle(&self) -> bool {
        self.flush.is_none()
            && self.flushed.is_none()
            && self.background.is_none()
            && self.done.is_none()
    }

    pub(super) const fn is_flushing(&self) -> bool {
        self.flush.is_some()
    }
}

impl Host {
    pub(crate) fn take_flush(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        if self.work.flush.is_some() || self.work.flushed.is_some() {
            return false;
        }
        self.work.flush = self.process.as_mut().and_then(Process::take_flush);
        self.work.flush_until = now.after_ms(self.pace.flush_ms);
        self.work.flush.is_some()
    }

    /// Runs the flush job, as the sync thread would.
    pub(crate) fn run_flush(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        if now < self.work.flush_until {
            return false;
        }
        let Some(job) = self.work.flush.take() else {
            return false;
        };
        self.work.flushed = Some(job.run());
        true
    }

    /// Passes the flush outcome to the node.
    pub(crate) fn finish_flush(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        let (Some(process), Some(outcome)) = (&mut self.process, self.work.flushed.take()) else {
            return false;
        };
        process.on_flushed(now, outcome);
        true
    }

    pub(crate) fn take_background(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        if self.work.background.is_some() || self.work.done.is_some() {
            return false;
        }
        self.work.background = self.process.as_mut().and_then(Process::take_background);
        self.work.background_until = now.after_ms(self.pace.background_ms);
        self.work.background.is_some()
    }

    /// Runs the job, as the background thread would.
    pub(crate) fn run_background(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        if now < self.work.background_until {
            return false;
        }
        let Some(job) = self.work.background.take() else {
            return false;
        };
        self.work.done = Some(job.run());
        true
    }

    /// Passes the job's outcome to the node.
    pub(crate) fn finish_background(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        let (Some(process), Some(outcome)) = (&mut self.process, self.work.done.take()) else {
            return false;
        };
        process.on_background(now, outcome);
        true
    }

    /// How long the reads since the last call have taken.
    pub(crate) fn reads_took_ms(&mut self) -> u64 {
        let reads = self.disk.calls(DiskCall::Read);
        let new = reads - self.work.reads.min(reads);
        self.work.reads = reads;
        new.saturating_mul(self.pace.read_ms).min(READS_MS_MAX)
    }

    /// Removes the network's buffer limits.
    pub(crate) fn widen(&mut self) {
        for conn in self.conns.values_mut() {
            conn.window_bytes = usize::MAX;
        }
    }

    /// Removes disk latency and script faults.
    pub(crate) fn hurry(&mut self) {
        self.scripts.disable_faults();
        self.pace = Pace::default();
        self.work.flush_until = Millis(0);
        self.work.background_until = Millis(0);
    }
}
