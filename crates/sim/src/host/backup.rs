//! Takes a backup and encodes it record by record, as `tanda backup` does.

use tanda_node::{BackupError, BackupRefused, BackupSource, StreamWriter};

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
    Taken(Box<Result<BackupSource<SimDisk>, BackupRefused>>),
    Read(Box<Reading>),
}

pub(super) struct Reading {
    source: BackupSource<SimDisk>,
    writer: StreamWriter,
    bytes: Vec<u8>,
    records: u64,
}

/// The result of one backup step.
pub(crate) enum BackupStep {
    /// There was nothing to do.
    Nothing,
    /// The backup was requested.
    Asked,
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

impl Host {
    /// Abandons the backup.
    pub(crate) fn drop_backup(&mut self) {
        self.backup = match self.backup {
            Backup::Asked | Backup::Abandoned => Backup::Abandoned,
            Backup::None | Backup::Taken(_) | Backup::Read(_) => Backup::None,
        };
    }

    /// Forgets the backup after a crash.
    pub(super) fn lose_backup(&mut self) {
        self.backup = Backup::None;
    }

    pub(crate) const fn is_backing_up(&self) -> bool {
        !matches!(self.backup, Backup::None)
    }

    pub(crate) fn begin_backup(&mut self) -> BackupStep {
        let Some(process) = &mut self.process else {
            return BackupStep::Nothing;
        };
        match process.begin_backup() {
            Ok(()) => {
                self.backup = Backup::Asked;
                BackupStep::Asked
            }
            Err(_reason) => BackupStep::Refused,
        }
    }

    /// Asks the process for the requested backup. A member needs this after each pass.
    pub(crate) fn poll_backup(&mut self) {
        if matches!(self.backup, Backup::Asked | Backup::Abandoned)
            && let Some(taken) = self.process.as_mut().and_then(Process::take_backup)
        {
            let is_wanted = matches!(self.backup, Backup::Asked);
            self.backup = if is_wanted {
                Backup::Taken(Box::new(taken))
            } else {
                Backup::None
            };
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
            Backup::Taken(taken) => taken.map_or(BackupStep::Refused, |it| self.begin_reading(it)),
            Backup::Read(mut reading) => match reading.read_some(self.canary, random) {
                Ok(true) => {
                    reading.writer.finish(&mut reading.bytes);
                    BackupStep::Done(reading.bytes)
                }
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
        let mut bytes = Vec::new();
        let writer = StreamWriter::new(header, &mut bytes);
        self.backup = Backup::Read(Box::new(Reading {
            source,
            writer,
            bytes,
            records: 0,
        }));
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
            self.records += 1;
            if canary == Canary::BackupGaps && self.records.is_multiple_of(GAP_OF) {
                continue;
            }
            self.writer.push(&record, &mut self.bytes);
        }
        Ok(false)
    }
}
