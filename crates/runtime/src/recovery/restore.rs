//! `tanda restore`: creates a data directory from a backup.

use std::{
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

pub use tanda_engine::OmittedKey;
use tanda_engine::{KeyRepair, PagePlanner};
use tanda_model::Millis;
use tanda_node::{
    ClockAnchor, MachineTime, Node, OpenError, Restore, StreamError, StreamHeader, StreamKind,
    StreamReader,
};

use crate::{
    clock::{anchor_file, wall_now},
    recovery::staging::Staging,
    storage::data_dir::{DataDir, DataDirError},
};

/// A summary of a restore.
#[derive(Clone, Copy, Debug)]
pub struct Restored {
    /// The backup's header.
    pub header: StreamHeader,
    /// Number of records.
    pub records: u64,
    /// Total size of the records.
    pub bytes: u64,
}

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreFailure {
    /// The backup is truncated or unreadable.
    #[error("the backup cannot be used: {0}")]
    Archive(#[source] StreamError),
    /// The directory exists and is not empty.
    #[error("{0} exists and is not empty; move its contents away, or name another directory")]
    Exists(PathBuf),
    /// A restore by release 0.1.3 or earlier is in progress or was interrupted.
    #[error("{0} exists: another restore is running or was interrupted; if none runs, remove it")]
    LeftBehind(PathBuf),
    /// The new directory cannot be used.
    #[error("{0}")]
    DataDir(#[source] DataDirError),
    /// The records cannot be written.
    #[error("cannot write the new data directory: {0}")]
    Write(#[source] tanda_node::RestoreError),
    /// The records were written, but this build cannot load them.
    #[error("the backup is whole, and this build cannot use it: {0}")]
    Open(#[source] Box<OpenError>),
    /// An I/O operation failed.
    #[error("cannot {action}: {source}")]
    Io {
        /// The operation that failed.
        action: String,
        /// The underlying error.
        source: io::Error,
    },
}

/// Reads a whole backup and returns its number of records.
///
/// # Errors
/// If the backup is incomplete or damaged.
pub fn check_backup(backup: impl Read) -> Result<u64, StreamError> {
    let mut archive = open(backup)?;
    while archive.next_record()?.is_some() {}
    Ok(archive.records())
}

/// Rejects snapshots, which have the same format but are not self-contained.
pub(super) fn open<R: Read>(backup: R) -> Result<StreamReader<R>, StreamError> {
    let archive = StreamReader::open(backup)?;
    match archive.header().kind {
        StreamKind::Backup => Ok(archive),
        StreamKind::Snapshot => Err(StreamError::NotAStream),
    }
}

/// Creates `data_dir` from a backup. The directory must be missing or empty, or hold an unfinished
/// restore. Also returns the keys that it has left out: a backup of release 0.1.2 or earlier can
/// hold an incomplete key, or an older key with the name of another.
///
/// # Errors
/// See [`RestoreFailure`].
pub fn restore(
    backup: impl Read,
    data_dir: &Path,
) -> Result<(Restored, Vec<OmittedKey>), RestoreFailure> {
    let staging = Staging::begin(data_dir)?;
    let archive = open(backup).inspect_err(|_| staging.abort());
    let archive = archive.map_err(RestoreFailure::Archive)?;
    // A service would create a missing directory again, and start without data.
    let filled = fill(archive, &staging.path()).inspect_err(|_| drop(staging.clear()))?;
    staging.commit().map(|()| filled)
}

/// Writes all records into a new directory and opens it once, so that an unusable backup fails now.
fn fill(
    mut archive: StreamReader<impl Read>,
    partial: &Path,
) -> Result<(Restored, Vec<OmittedKey>), RestoreFailure> {
    let dir = DataDir::open(partial).map_err(RestoreFailure::DataDir)?;
    let disk = Arc::new(dir.shard().map_err(RestoreFailure::DataDir)?);
    let config = dir.node_config().map_err(RestoreFailure::DataDir)?;
    let mut log =
        Restore::begin(Arc::clone(&disk), config.log.clone()).map_err(RestoreFailure::Write)?;
    // A backup has no record of the clock if that agreed with the wall clock.
    let wall = Millis(archive.header().taken_at_ms).min(wall_now());
    let machine = MachineTime { wall, boot: None };
    let (mut bytes, mut anchor) = (
        0,
        ClockAnchor {
            engine: wall,
            machine,
        },
    );
    let mut keys = KeyRepair::new(config.engine.clone());
    let mut pages = PagePlanner::new(config.engine.clone());
    while let Some(record) = archive.next_record().map_err(RestoreFailure::Archive)? {
        keys.push(record);
        match ClockAnchor::from_record(record) {
            Some(found) => anchor = found,
            None => log.push(record).map_err(RestoreFailure::Write)?,
        }
        for page in pages.push(record) {
            log.push(&page).map_err(RestoreFailure::Write)?;
        }
        bytes += record.len() as u64;
    }
    let mut deletions = Vec::new();
    let omitted = keys.finish(&mut deletions);
    for record in deletions {
        log.push(&record).map_err(RestoreFailure::Write)?;
    }
    log.finish().map_err(RestoreFailure::Write)?;
    let opened = Node::open(disk, config, continue_clock(partial, Some(anchor))?);
    opened.map_err(|error| RestoreFailure::Open(Box::new(error)))?;
    let restored = Restored {
        header: archive.header(),
        records: archive.records(),
        bytes,
    };
    Ok((restored, omitted))
}

/// Gives a new directory the anchor of its source. Returns the time at which to open it.
pub(crate) fn continue_clock(
    dir: &Path,
    anchor: Option<ClockAnchor>,
) -> Result<Millis, RestoreFailure> {
    let Some(anchor) = anchor else {
        return Ok(wall_now());
    };
    anchor_file::write(dir, &anchor).map_err(|source| RestoreFailure::Io {
        action: format!("write to {}", dir.display()),
        source,
    })?;
    Ok(anchor.engine)
}
