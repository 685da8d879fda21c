//! Background jobs: writing snapshots, reading them for other members, syncing pages, copying old
//! message contents, freeing the memory of deleted queues and recovering a deposed leader.
//!
//! One job at a time runs on another thread.

use std::sync::Arc;

use tanda_engine::Garbage;
use tanda_model::Millis;
use tanda_wal::{Disk, DiskCall, DiskError, DiskFile, ObsoleteFiles};

use crate::pages::PAGE_FILE;
use crate::reclaim::copier::{CopyOutcome, CopyWork};
use crate::snapshot::files::SnapshotFile;
use crate::snapshot::reserve::ReserveWork;
use crate::{BackupError, BackupSource, Follower, NodeConfig, OpenError, SnapshotPart};

/// A job that can run on any thread. Pass its outcome to `Node::on_background`; if the job is
/// dropped, the node takes no more snapshots.
#[must_use = "run it and pass the outcome to Node::on_background"]
pub struct BackgroundJob<D: Disk> {
    pub(crate) work: Work<D>,
    /// The disk alarm is near, so the caller should not rest after the job.
    pub is_urgent: bool,
}

pub(crate) enum Work<D: Disk> {
    Snapshot(SnapshotWork<D>),
    Reserve(ReserveWork<D>),
    /// Syncs pages ahead of the next snapshot.
    Pages(Arc<D::File>),
    Copy(CopyWork<D>),
    /// Ends a compaction.
    Remove(ObsoleteFiles<D>),
    Export(Box<BackupSource<D>>),
    /// Frees the memory of deleted queues.
    Drop(Garbage),
    Reopen(Arc<D>, Box<NodeConfig>, Millis),
}

/// The next bytes of a snapshot.
pub(crate) struct SnapshotWork<D: Disk> {
    pub(crate) target: Box<SnapshotFile<D>>,
    pub(crate) bytes: Vec<u8>,
    pub(crate) step: SnapshotStep<D>,
}

/// What a snapshot job does with its bytes.
pub(crate) enum SnapshotStep<D: Disk> {
    /// Appends the bytes.
    Write,
    /// Overwrites the next part of what earlier snapshots have left in the file.
    Erase,
    /// Syncs the pages that the snapshot references, then writes the final bytes and syncs the
    /// snapshot.
    Finish { pages: Option<Arc<D::File>> },
}

/// The result of a [`BackgroundJob`].
#[must_use = "pass it to Node::on_background"]
pub struct BackgroundOutcome<D: Disk>(pub(crate) Outcome<D>);

pub(crate) enum Outcome<D: Disk> {
    Snapshot(SnapshotOutcome<D>),
    /// The length of the snapshot files; `None` when they could not be extended.
    Reserved(Option<u64>),
    Pages(Result<(), DiskError>),
    Copy(CopyOutcome<D>),
    Removed(Result<bool, DiskError>),
    Export(Exported<D>),
    Dropped,
    Reopened(Box<Result<Follower<D>, OpenError>>),
}

/// A snapshot for another member, and the part that was read from it.
pub type Exported<D> = (Box<BackupSource<D>>, Result<SnapshotPart, BackupError>);

pub(crate) struct SnapshotOutcome<D: Disk> {
    pub(crate) target: Box<SnapshotFile<D>>,
    /// The snapshot is on disk.
    pub(crate) finished: bool,
    pub(crate) result: Result<(), DiskError>,
}

impl<D: Disk> BackgroundJob<D> {
    /// A job that calls [`Follower::open`]; see [`BackgroundOutcome::into_reopened`].
    pub fn reopen(disk: Arc<D>, config: NodeConfig, now: Millis) -> Self {
        Self {
            work: Work::Reopen(disk, Box::new(config), now),
            is_urgent: false,
        }
    }

    /// Runs the job. May block on the disk.
    pub fn run(self) -> BackgroundOutcome<D> {
        BackgroundOutcome(match self.work {
            Work::Snapshot(work) => Outcome::Snapshot(work.run()),
            Work::Reserve(work) => Outcome::Reserved(work.run().ok()),
            Work::Pages(file) => Outcome::Pages(sync_pages(&*file)),
            Work::Copy(work) => Outcome::Copy(work.run()),
            Work::Remove(files) => Outcome::Removed(files.remove()),
            Work::Export(mut source) => {
                let part = source.next_part();
                Outcome::Export((source, part))
            }
            Work::Drop(garbage) => {
                drop(garbage);
                Outcome::Dropped
            }
            Work::Reopen(disk, config, now) => {
                Outcome::Reopened(Box::new(Follower::open(disk, *config, now, &mut |_| ())))
            }
        })
    }
}

impl<D: Disk> BackgroundOutcome<D> {
    /// The result of [`BackgroundJob::reopen`]; `None` for any other job.
    #[must_use]
    pub fn into_reopened(self) -> Option<Result<Follower<D>, OpenError>> {
        let Outcome::Reopened(opened) = self.0 else {
            return None;
        };
        Some(*opened)
    }
}

fn sync_pages<F: DiskFile>(file: &F) -> Result<(), DiskError> {
    let synced = file.sync_data();
    synced.map_err(|error| DiskError::new(DiskCall::Sync, PAGE_FILE, error))
}

impl<D: Disk> SnapshotWork<D> {
    pub(crate) fn run(mut self) -> SnapshotOutcome<D> {
        let result = self.try_run();
        SnapshotOutcome {
            finished: matches!(self.step, SnapshotStep::Finish { .. }) && result.is_ok(),
            target: self.target,
            result,
        }
    }

    fn try_run(&mut self) -> Result<(), DiskError> {
        match &self.step {
            SnapshotStep::Write => self.target.write(&self.bytes),
            SnapshotStep::Erase => self.target.erase(),
            SnapshotStep::Finish { pages } => {
                if let Some(pages) = pages {
                    sync_pages(&**pages)?;
                    // The page file may be new, and its name must be durable before a snapshot
                    // needs it.
                    self.target.sync_dir()?;
                }
                self.target.write(&self.bytes)?;
                let synced = self.target.sync();
                match synced {
                    Ok(()) => self.target.trim(),
                    Err(_) => self.target.invalidate(),
                }
                synced
            }
        }
    }
}
