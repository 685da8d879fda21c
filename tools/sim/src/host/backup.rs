//! Takes a backup and encodes it record by record, as `tanda backup` does.

use tanda_cluster::{BackupOwner, BackupPhase, PhaseResult};
use tanda_model::GroupId;
use tanda_node::{BackupError, BackupSource, StreamHeader, StreamWriter};

use super::{Host, Process};
use crate::Canary;
use crate::disk::SimDisk;
use crate::random::Random;

/// The backup canary omits one record in this many.
const GAP_OF: u64 = 3;

/// The state of the backup.
#[derive(Default)]
pub(super) enum Backup {
    #[default]
    None,
    Asked,
    /// The requester is gone, so the backup is dropped when it is ready.
    Abandoned,
    Taken(Box<PhaseResult<SimDisk>>),
    Read(Box<Reading>),
}

pub(super) struct Reading {
    source: BackupSource<SimDisk>,
    file: BackupFile,
}

/// The records of a backup so far.
pub(super) struct BackupFile {
    header: StreamHeader,
    records: Vec<Vec<u8>>,
    pushed: u64,
}

/// The result of one backup step.
pub(crate) enum BackupStep {
    /// There was nothing to do.
    Nothing,
    /// The capture of several groups has advanced.
    Held,
    /// The backup is ready to be read.
    Ready,
    /// Some records were read.
    Read,
    /// The complete backup file.
    Done(Vec<u8>),
    /// The backup was rejected.
    Refused,
    /// Reading the backup failed.
    Failed(BackupError),
}

impl Backup {
    pub(super) fn abandon(&mut self) {
        *self = match self {
            Self::Asked | Self::Abandoned => Self::Abandoned,
            Self::None | Self::Taken(_) | Self::Read(_) => Self::None,
        };
    }

    pub(super) fn poll(&mut self, process: &mut Process) {
        if let Some(taken) = process.take_backup() {
            *self = if matches!(self, Self::Asked) {
                Self::Taken(Box::new(taken))
            } else {
                Self::None
            };
        }
    }
}

impl Host {
    /// Abandons the backups of all groups.
    pub(crate) fn drop_backup(&mut self) {
        self.backup.abandon();
        self.replicas
            .values_mut()
            .for_each(|it| it.backup.abandon());
    }

    pub(super) fn backup_of(&mut self, group: GroupId) -> Option<&mut Backup> {
        if group.is_meta() {
            return Some(&mut self.backup);
        }
        Some(&mut self.replicas.get_mut(&group)?.backup)
    }

    /// Begins a phase on a member; `None` if the host lacks the member, or the member is busy.
    pub(super) fn capture(
        &mut self,
        group: GroupId,
        owner: &BackupOwner,
        phase: BackupPhase,
    ) -> Option<()> {
        self.member_of_mut(group)?
            .maintenance()
            .begin_backup(owner, phase)
            .ok()?;
        *self.backup_of(group)? = Backup::Asked;
        match self.replicas.get_mut(&group) {
            Some(replica) => replica.wake(),
            None => self.sleep_unless(true),
        }
        Some(())
    }

    /// Forgets the backup after a crash.
    pub(super) fn lose_backup(&mut self) {
        self.backup = Backup::None;
    }

    pub(crate) const fn is_backing_up(&self) -> bool {
        !matches!(self.backup, Backup::None)
    }

    pub(crate) fn begin_backup(&mut self) {
        if self
            .process
            .as_mut()
            .is_some_and(|it| it.begin_backup().is_ok())
        {
            self.backup = Backup::Asked;
        }
    }

    /// Asks the process for the requested backup. A member needs this after each pass.
    pub(crate) fn poll_backup(&mut self) {
        if let Some(process) = &mut self.process {
            self.backup.poll(process);
        }
    }

    /// Runs the next step of the backup.
    pub(crate) fn continue_backup(&mut self, random: &mut Random) -> BackupStep {
        let was_abandoned = matches!(self.backup, Backup::Abandoned);
        self.poll_backup();
        match core::mem::take(&mut self.backup) {
            Backup::None if was_abandoned => BackupStep::Refused,
            waiting @ (Backup::None | Backup::Asked | Backup::Abandoned) => {
                self.backup = waiting;
                BackupStep::Nothing
            }
            Backup::Taken(taken) => taken
                .ok()
                .flatten()
                .map_or(BackupStep::Refused, |it| self.begin_reading(it)),
            Backup::Read(mut reading) => match reading.read_some(self.canary, random) {
                Ok(true) => BackupStep::Done(reading.file.finish()),
                Ok(false) => {
                    self.backup = Backup::Read(reading);
                    BackupStep::Read
                }
                Err(error) => BackupStep::Failed(error),
            },
        }
    }

    fn begin_reading(&mut self, mut source: BackupSource<SimDisk>) -> BackupStep {
        let header = match source.header() {
            Ok(header) => header,
            Err(error) => return BackupStep::Failed(error),
        };
        let file = BackupFile::new(header);
        self.backup = Backup::Read(Box::new(Reading { source, file }));
        BackupStep::Ready
    }
}

impl Reading {
    /// Reads some records. Returns `true` after the last.
    fn read_some(&mut self, canary: Canary, random: &mut Random) -> Result<bool, BackupError> {
        for _ in 0..random.length(8) {
            let Some(record) = self.source.next_record()? else {
                return Ok(true);
            };
            self.file.push(canary, &record);
        }
        Ok(false)
    }
}

impl BackupFile {
    pub(super) const fn new(header: StreamHeader) -> Self {
        Self {
            header,
            records: Vec::new(),
            pushed: 0,
        }
    }

    pub(super) fn push(&mut self, canary: Canary, record: &[u8]) {
        self.pushed += 1;
        if canary != Canary::BackupGaps || !self.pushed.is_multiple_of(GAP_OF) {
            self.records.push(record.to_vec());
        }
    }

    pub(super) fn finish(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = StreamWriter::new(self.header, &mut bytes);
        for record in &self.records {
            writer.push(record, &mut bytes);
        }
        writer.finish(&mut bytes);
        bytes
    }
}
