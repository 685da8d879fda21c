//! An operator that backs up the running broker, then restores and checks the backup.

use std::collections::BTreeSet;
use std::sync::Arc;

use tanda_engine::PagePlanner;
use tanda_model::{EngineConfig, GroupRequest, Millis};
use tanda_node::{BackupError, Node, Restore, StreamReader};
use tanda_wal::mem_disk::MemDisk;

use crate::Canary;
use crate::Situation;
use crate::clients::chain::ChainWorker;
use crate::coverage::Skippable;
use crate::disk::SimDisk;
use crate::failure::{Check, Violation, ensure};
use crate::host::{BackupStep, GroupBackup};
use crate::invariants::one_moment::{self, Span};
use crate::invariants::recovers::IdleBackup;
use crate::invariants::{amqp, recovers};

use super::World;
use super::emptied::empty;
use super::examine::copy_of;
use super::restored::Drain;

/// One backup step in this many begins a backup.
const BEGIN_OF: u64 = 10;
/// One backup step in this many abandons a backup in progress.
const DROP_OF: u64 = 60;
/// The same with data groups, whose backups take more steps.
const GROUPS_DROP_OF: u64 = 300;
/// Simulated time limit for an idle broker's backup to become ready.
const READY_MS_MAX: u64 = 60_000;

impl World {
    /// Begins or continues a backup. Returns 0 if there was nothing to do.
    pub(super) fn back_up(&mut self) -> Result<usize, Violation> {
        if !self.backups {
            return Ok(0);
        }
        if self.is_backing_up() {
            let has_groups = self.history.leaders.has_groups;
            if self
                .process
                .one_in(if has_groups { GROUPS_DROP_OF } else { DROP_OF })
            {
                self.drop_backup();
                return Ok(1);
            }
            return self.continue_backup();
        }
        if !self.process.one_in(BEGIN_OF) {
            return Ok(0);
        }
        self.begin_backup();
        Ok(1)
    }

    fn is_backing_up(&self) -> bool {
        if self.history.leaders.has_groups {
            return self.group_backup.is_some();
        }
        self.hosts.operated().is_backing_up()
    }

    pub(super) fn drop_backup(&mut self) {
        match self.group_backup.take() {
            Some(backup) => backup.end(&mut self.hosts),
            None => self.hosts.operated_mut().drop_backup(),
        }
    }

    fn begin_backup(&mut self) {
        let tick = self.history.tick();
        if self.history.leaders.has_groups {
            self.group_backup = GroupBackup::begin(&mut self.hosts, self.now);
        } else {
            self.hosts.operated_mut().begin_backup();
        }
        self.trace.event(self.now, "backup", 0, &[]);
        if self.is_backing_up() {
            self.backup_asked = self.history.amqp.clone();
            self.backup_span = Span {
                asked: tick,
                ready: tick,
            };
        }
    }

    fn continue_backup(&mut self) -> Result<usize, Violation> {
        let step = match &mut self.group_backup {
            Some(backup) => backup.step(&mut self.hosts, self.now, &mut self.process),
            None => self.hosts.operated_mut().continue_backup(&mut self.process),
        };
        let has_failed = matches!(step, BackupStep::Refused | BackupStep::Failed(_));
        if has_failed || matches!(step, BackupStep::Done(_)) {
            self.history.checks.skips(Skippable::ONE_MOMENT, has_failed);
            self.drop_backup();
        }
        match step {
            BackupStep::Nothing => return Ok(0),
            BackupStep::Ready => self.backup_span.ready = self.history.tick(),
            BackupStep::Held | BackupStep::Read | BackupStep::Refused => {}
            BackupStep::Failed(error) => {
                self.trace.note(self.now, || format!("  {error}"));
                // A read error, a full disk, a flipped bit or a lost leadership may fail a backup.
                let is_deposed =
                    self.cluster.counts.leaders > 0 && matches!(error, BackupError::Cancelled);
                let is_explained = self.plan.has_disk_faults()
                    || self.hosts.iter().any(|it| it.is_damaged)
                    || is_deposed;
                ensure(is_explained, recovers::NAME, || {
                    format!("a backup failed without a fault: {error}")
                })?;
            }
            BackupStep::Done(bytes) => {
                self.trace.event(self.now, "backed up", 0, &bytes);
                self.backups_done += 1;
                self.try_backup(&bytes)?;
            }
        }
        Ok(1)
    }

    /// Takes a backup of the idle broker, which must succeed despite earlier faults.
    pub(super) fn back_up_when_idle(&mut self) -> Check {
        let mut is_repeat = false;
        loop {
            let done_before = self.backups_done;
            let before = self.cluster.counts;
            self.begin_backup();
            self.end_backup()?;
            let backup = IdleBackup {
                is_done: self.backups_done > done_before,
                is_repeat,
                before,
                after: self.cluster.counts,
            };
            if !backup.needs_repeat()? {
                return Ok(());
            }
            self.converge()?;
            is_repeat = true;
        }
    }

    /// Takes a backup while workers pass jobs around the queues of the liveness phase.
    pub(super) fn back_up_chain(&mut self) -> Check {
        let queues = &self.history.liveness_queues;
        let mut workers = Vec::new();
        for (source, target) in queues.iter().zip(queues.iter().cycle().skip(1)) {
            let host = self.process.index(self.hosts.len());
            workers.extend(ChainWorker::connect(&mut self.hosts, host, source, target));
        }
        if workers.is_empty() {
            return Ok(());
        }
        self.run_members_for(100)?;
        workers
            .iter_mut()
            .for_each(|it| it.step(&mut self.hosts, &mut self.process));
        let jobs: Vec<_> = workers.iter().flat_map(|it| it.jobs.clone()).collect();
        let bytes = self.back_up_beside(&mut workers)?;
        let is_skipped = bytes.is_none() || jobs.is_empty();
        if !self.history.checks.skips(Skippable::CHAINS, is_skipped) {
            let records = records_of(&bytes.unwrap_or_default()).unwrap_or_default();
            one_moment::has_jobs(&records, &jobs)?;
        }
        for worker in workers {
            worker.disconnect(&mut self.hosts);
        }
        self.drop_backup();
        self.end_backup()
    }

    /// `None` if the backup fails.
    fn back_up_beside(
        &mut self,
        workers: &mut [ChainWorker],
    ) -> Result<Option<Vec<u8>>, Violation> {
        self.group_backup = GroupBackup::begin(&mut self.hosts, self.now);
        while let Some(backup) = &mut self.group_backup {
            match backup.step(&mut self.hosts, self.now, &mut self.process) {
                BackupStep::Done(bytes) => return Ok(Some(bytes)),
                BackupStep::Refused | BackupStep::Failed(_) => break,
                BackupStep::Nothing | BackupStep::Held | BackupStep::Ready => {}
                BackupStep::Read => continue,
            }
            for _ in 0..self.process.between(1, 5) {
                workers
                    .iter_mut()
                    .for_each(|it| it.step(&mut self.hosts, &mut self.process));
                self.run_members_for(10)?;
            }
        }
        Ok(None)
    }

    /// Waits for the backup in progress, if any, to end.
    pub(super) fn end_backup(&mut self) -> Check {
        let until = self.now.after_ms(READY_MS_MAX);
        while self.is_backing_up() {
            self.run_until_idle()?;
            if self.continue_backup()? == 0 {
                self.wait()?;
            }
            ensure(self.now < until, recovers::NAME, || {
                "the backup of an idle broker does not finish".to_owned()
            })?;
        }
        if self.history.leaders.has_groups {
            // The request that ended a hold may have been lost. Dead letters then move again.
            self.run_until_idle()?;
            self.admin_request(GroupRequest::Hold(false).into())?;
            self.run_members_for(1_200)?;
            return self.run_until_idle();
        }
        // The node notices at its next poll that the reader is done.
        self.now = self.now.after_ms(1_000);
        self.run_until_idle()
    }

    /// Restores a backup to a new disk, sometimes after an interrupted attempt, and drains it.
    fn try_backup(&mut self, bytes: &[u8]) -> Check {
        let cut = self.looks.index(bytes.len());
        let part = bytes.get(..cut).unwrap_or_default();
        ensure(records_of(part).is_err(), one_moment::NAME, || {
            format!(
                "{cut} of {} bytes are accepted as a complete backup",
                bytes.len()
            )
        })?;
        let records = records_of(bytes).map_err(|detail| Violation {
            invariant: one_moment::NAME,
            detail: format!("a backup cannot be read: {detail}"),
        })?;
        let records = self.with_pages(records);
        if self.looks.one_in(3) {
            let interrupted = MemDisk::new(self.looks.draw());
            interrupted.crash_after(self.looks.below(40));
            // An interrupted restore has a temporary name and is never opened.
            drop(self.restore(&interrupted, &records));
        }
        let disk = MemDisk::new(self.looks.draw());
        self.restore(&disk, &records).map_err(|detail| Violation {
            invariant: one_moment::NAME,
            detail: format!("a backup cannot be restored: {detail}"),
        })?;
        // Lose power at once: the restore must be durable.
        let disk = disk.crash();
        // Use a copy, because queues may expire while others are drained.
        self.empty_restored(&copy_of(&disk))?;
        self.inspect_settings_on(&disk, self.backup_span.asked)?;
        let mut drain = Drain {
            history: &self.history,
            node: self.open_restored(&disk)?,
            now: Millis(0),
            found: BTreeSet::new(),
        };
        drain.now = drain.node.clock_floor().max(self.now).after_ms(1);
        let began = drain.now;
        drain.run()?;
        let took_ms = began.until(drain.now);
        let has_expired = self
            .backup_asked
            .durable_expiries_ms()
            .any(|ms| ms < took_ms);
        self.history
            .checks
            .note(Situation::ExpiryDuringRestore, has_expired);
        let found = drain.found;
        one_moment::when_restored(&self.history, self.backup_span, &found)
    }

    /// Drains and checks the AMQP queues of a restored disk.
    fn empty_restored(&self, disk: &MemDisk) -> Check {
        if !self.history.amqp.exists() {
            return Ok(());
        }
        let mut node = self.open_restored(disk)?;
        let now = node.clock_floor().max(self.now).after_ms(1);
        let emptied = empty(&mut node, now)?;
        amqp::one_moment::when_opened(&self.backup_asked, &self.history.amqp, &emptied)
    }

    /// Adds pages as `tanda restore` does. Every other backup gets them however small it is.
    fn with_pages(&mut self, records: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let config = &self.hosts.operated().config.engine;
        let mut planner = PagePlanner::new(EngineConfig {
            queue_hot: if self.backups_done % 2 == 1 {
                0
            } else {
                config.queue_hot
            },
            ..config.clone()
        });
        let mut all = Vec::new();
        for record in records {
            let pages = planner.push(&record);
            (self.history.checks).note(Situation::PagedRestore, !pages.is_empty());
            all.push(record);
            all.extend(pages);
        }
        all
    }

    fn restore(&self, disk: &MemDisk, records: &[Vec<u8>]) -> Result<(), String> {
        let disk = Arc::new(SimDisk::new(disk.clone(), Canary::None));
        let config = self.hosts.operated().config.log.clone();
        let mut log = Restore::begin(disk, config).map_err(|error| error.to_string())?;
        for record in records {
            log.push(record).map_err(|error| error.to_string())?;
        }
        log.finish().map_err(|error| error.to_string())
    }

    fn open_restored(&self, disk: &MemDisk) -> Result<Node<SimDisk>, Violation> {
        self.hosts
            .operated()
            .open_copy(disk, self.now)
            .map_err(|error| Violation {
                invariant: one_moment::NAME,
                detail: format!("a restored directory does not open: {error}"),
            })
    }
}

/// Reads the records of a backup file. Fails if it is incomplete.
fn records_of(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let mut reader = StreamReader::open(bytes).map_err(|error| error.to_string())?;
    let mut records = Vec::new();
    while let Some(record) = reader.next_record().map_err(|error| error.to_string())? {
        records.push(record.to_vec());
    }
    Ok(records)
}
