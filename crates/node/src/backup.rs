//! Online backups.
//!
//! A backup takes its own snapshot and pins everything that the snapshot references until the
//! reader is done. [`Store`] checks the backup state before it frees anything.

mod source;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tanda_model::Millis;
use tanda_wal::Disk;

use crate::Store;
use crate::background::Exported;
use crate::snapshot::PublishedSnapshot;
pub use source::{BackupError, BackupSource, SnapshotPart};

/// Interval at which the node checks whether a backup's reader is done.
const POLL_MS: u64 = 500;

/// The reason a backup was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupRefused {
    /// Another backup is in progress.
    #[error("another backup is in progress")]
    Busy,
    /// The backup's snapshot could not be written.
    #[error("its snapshot could not be written: {0}")]
    Snapshot(String),
    /// The log cannot create a file, and a backup would pin space that could be freed.
    #[error("the log cannot create a file; `tanda health` says why")]
    NoSpace,
    /// The node has lost its leadership.
    #[error("the node lost its leadership meanwhile; try again")]
    Deposed,
    /// The member has dropped the backup between two of its phases.
    #[error("the replica changed its role or restarted meanwhile; try again")]
    Interrupted,
    /// The node has failed.
    #[error("the log has failed")]
    Failed,
}

/// The state of the current backup.
#[derive(Debug, Default)]
pub(crate) enum Backup {
    #[default]
    None,
    /// No snapshot may begin, so that the backup's can do so at once.
    Reserved,
    /// Like `Wanted`, but `Cut` follows.
    Cutting,
    /// Like `Taking`, but the snapshot gets no slices yet.
    Cut(u64),
    /// Waiting for a snapshot to begin.
    Wanted,
    /// The snapshot with this number is being taken. Its data is already pinned, including messages
    /// that are settled before it is published.
    Taking(u64),
    /// The snapshot is published.
    Ready,
    /// The backup is being read; see [`Guard`].
    Read(Arc<AtomicBool>, Millis),
    /// The backup failed.
    Refused(BackupRefused),
}

/// Pins the backup's data until it is dropped or the node cancels the backup.
pub(crate) struct Guard(Arc<AtomicBool>);

impl Guard {
    /// Whether the node cancelled the backup.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl Backup {
    /// Whether the data that the snapshot references is pinned.
    pub(crate) const fn keeps_all(&self) -> bool {
        matches!(
            self,
            Self::Cut(_) | Self::Taking(_) | Self::Ready | Self::Read(..)
        )
    }

    /// Whether new snapshots must wait, because they would replace the one being read, or delay
    /// the backup's.
    pub(crate) const fn keeps_snapshot(&self) -> bool {
        matches!(self, Self::Reserved | Self::Ready | Self::Read(..))
    }

    pub(crate) const fn holds_slices(&self) -> bool {
        matches!(self, Self::Cut(_))
    }

    const fn is_active(&self) -> bool {
        !matches!(self, Self::None | Self::Refused(_))
    }

    pub(crate) fn on_begun(&mut self, sequence: u64) {
        if matches!(self, Self::Wanted) {
            *self = Self::Taking(sequence);
        } else if matches!(self, Self::Cutting) {
            *self = Self::Cut(sequence);
        }
    }

    pub(crate) fn on_published(&mut self, published: &PublishedSnapshot) {
        if matches!(self, Self::Taking(sequence) if *sequence == published.sequence) {
            *self = Self::Ready;
        }
    }

    pub(crate) const fn next_deadline(&self) -> Option<Millis> {
        let Self::Read(_, poll_at) = self else {
            return None;
        };
        Some(*poll_at)
    }

    /// Cancels the backup and notifies its reader. Returns whether data was pinned.
    pub(crate) fn refuse(&mut self, reason: BackupRefused) -> bool {
        let kept = self.keeps_all();
        if let Self::Read(cancelled, _) = self {
            cancelled.store(true, Ordering::Release);
            *self = Self::None;
        } else if self.is_active() {
            *self = Self::Refused(reason);
        }
        kept
    }

    /// Ends the backup and returns `true` if its reader is done.
    fn take_done(&mut self, now: Millis) -> bool {
        let Self::Read(guard, poll_at) = self else {
            return false;
        };
        if *poll_at <= now {
            *poll_at = now.after_ms(POLL_MS);
        }
        let is_done = Arc::strong_count(guard) == 1;
        if is_done {
            *self = Self::None;
        }
        is_done
    }
}

impl<D: Disk> Store<D> {
    /// Begins a backup of everything confirmed so far. [`Self::take_backup`] returns it once its
    /// snapshot is on disk; poll it after background jobs and passes.
    ///
    /// Until the source is dropped, its data is pinned: the log grows and no other snapshot is
    /// taken. The backup is cancelled if the disk fills up.
    ///
    /// # Errors
    /// See [`BackupRefused`].
    pub fn begin_backup(&mut self) -> Result<(), BackupRefused> {
        self.reserve_backup()?;
        self.backup = Backup::Wanted;
        self.snapshots.want();
        Ok(())
    }

    /// Begins a backup in phases, and postpones further snapshots. [`Self::cut_backup`] and
    /// [`Self::write_backup`] follow, each once [`Self::is_backup_waiting`].
    ///
    /// # Errors
    /// See [`BackupRefused`].
    pub fn reserve_backup(&mut self) -> Result<(), BackupRefused> {
        if self.backup.is_active() {
            return Err(BackupRefused::Busy);
        }
        if self.failed().is_some() {
            return Err(BackupRefused::Failed);
        }
        if self.is_full() {
            return Err(BackupRefused::NoSpace);
        }
        if let Some(problem) = self.snapshots.permanent_error() {
            return Err(BackupRefused::Snapshot(problem.to_owned()));
        }
        self.backup = Backup::Reserved;
        Ok(())
    }

    /// Has the next pass fix the log position of the reserved backup.
    ///
    /// # Errors
    /// The reservation has ended.
    pub fn cut_backup(&mut self) -> Result<(), BackupRefused> {
        if !matches!(self.backup, Backup::Reserved) || self.snapshots.permanent_error().is_some() {
            return Err(BackupRefused::Interrupted);
        }
        self.backup = Backup::Cutting;
        self.snapshots.want();
        Ok(())
    }

    /// Writes the snapshot of [`Self::cut_backup`].
    ///
    /// # Errors
    /// The backup has ended, or an election has taken the slices too early.
    pub fn write_backup(&mut self) -> Result<(), BackupRefused> {
        if let Backup::Cut(sequence) = self.backup
            && self.snapshots.is_slicing()
            && self.snapshots.sequence() == sequence
        {
            self.backup = Backup::Taking(sequence);
            return Ok(());
        }
        Err(BackupRefused::Interrupted)
    }

    /// Whether a backup is ready for its next phase.
    #[must_use]
    pub fn is_backup_waiting(&self) -> bool {
        self.backup.holds_slices()
            || matches!(self.backup, Backup::Reserved) && self.snapshots.may_begin(self.now)
    }

    /// Ends a backup whose last phase has not begun.
    pub fn release_backup(&mut self) {
        if matches!(
            self.backup,
            Backup::Reserved | Backup::Cutting | Backup::Cut(_)
        ) {
            self.backup = Backup::None;
            self.sweep_soon();
        }
    }

    /// Returns the backup, to be read on another thread, or `None` if none is ready. An error ends
    /// the backup.
    ///
    /// # Errors
    /// See [`BackupRefused`].
    pub fn take_backup(&mut self) -> Option<Result<BackupSource<D>, BackupRefused>> {
        match core::mem::take(&mut self.backup) {
            Backup::None => None,
            Backup::Refused(reason) => Some(Err(reason)),
            Backup::Ready => {
                let guard = Arc::new(AtomicBool::new(false));
                self.backup = Backup::Read(Arc::clone(&guard), self.now.after_ms(POLL_MS));
                let bodies = self.log.reader();
                let snapshot = self.snapshots.opener();
                Some(Ok(BackupSource::new(
                    snapshot,
                    self.pages.reader(),
                    bodies,
                    Guard(guard),
                )))
            }
            other @ (Backup::Reserved
            | Backup::Cutting
            | Backup::Cut(_)
            | Backup::Wanted
            | Backup::Taking(_)
            | Backup::Read(..)) => {
                self.backup = other;
                None
            }
        }
    }

    /// Reads the next part of a backup for another member, in a background job.
    pub fn begin_export(&mut self, source: Box<BackupSource<D>>) {
        self.export = Some(source);
    }

    /// The result of [`Self::begin_export`].
    pub const fn take_exported(&mut self) -> Option<Exported<D>> {
        self.exported.take()
    }

    /// Ends the backup when its reader is done, the node fails or the disk is full.
    pub(crate) fn watch_backup(&mut self) {
        let mut is_over = self.backup.take_done(self.now);
        if self.failed().is_some() {
            is_over |= self.backup.refuse(BackupRefused::Failed);
        } else if self.is_full() {
            is_over |= self.backup.refuse(BackupRefused::NoSpace);
        }
        if is_over {
            self.sweep_soon();
        }
    }

    /// Cancels a backup whose snapshot failed.
    pub(crate) fn on_snapshot_failed(&mut self) {
        if matches!(self.backup, Backup::Cut(_) | Backup::Taking(_)) {
            let (_, problem) = self.snapshots.failures();
            let problem = problem.unwrap_or_default().to_owned();
            if self.backup.refuse(BackupRefused::Snapshot(problem)) {
                self.sweep_soon();
            }
        }
    }
}
