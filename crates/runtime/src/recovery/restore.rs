//! `tanda restore`: creates a data directory from a backup.
//!
//! The directory is built under a temporary name and renamed when complete, so that a broker never
//! serves a partial restore.

use std::{
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use tanda_engine::KeyRepair;
pub use tanda_engine::OmittedKey;
use tanda_model::Millis;
use tanda_node::{
    ClockAnchor, MachineTime, Node, OpenError, Restore, StreamError, StreamHeader, StreamKind,
    StreamReader,
};

use crate::{
    clock::{anchor_file, wall_now},
    storage::data_dir::{DataDir, DataDirError},
};

/// Suffix of an incomplete directory.
const PARTIAL_SUFFIX: &str = ".restoring";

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

/// Why a restore failed. The target directory is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RestoreFailure {
    /// The backup is truncated or unreadable.
    #[error("the backup cannot be used: {0}")]
    Archive(#[source] StreamError),
    /// The directory exists and is not empty.
    #[error("{0} exists and is not empty; name a directory that does not exist")]
    Exists(PathBuf),
    /// The directory is a mount point, so it cannot be replaced by a rename.
    #[error(
        "{0} is a mount point; name a directory in it, such as {example}",
        example = .0.join("data").display()
    )]
    MountPoint(PathBuf),
    /// Another restore is in progress or was interrupted.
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
fn open<R: Read>(backup: R) -> Result<StreamReader<R>, StreamError> {
    let archive = StreamReader::open(backup)?;
    match archive.header().kind {
        StreamKind::Backup => Ok(archive),
        StreamKind::Snapshot => Err(StreamError::NotAStream),
    }
}

/// Creates `data_dir` from a backup. The directory must not exist or must be empty. Logs a warning
/// for each key that [`restore_and_list_omitted`] would return.
///
/// # Errors
/// See [`RestoreFailure`].
pub fn restore(backup: impl Read, data_dir: &Path) -> Result<Restored, RestoreFailure> {
    let (restored, omitted) = restore_and_list_omitted(backup, data_dir)?;
    for OmittedKey { vhost, name } in omitted {
        tracing::warn!(
            target: "tanda_runtime::restore",
            ?vhost,
            key = ?name,
            "left out a key that changed during the backup"
        );
    }
    Ok(restored)
}

/// Like [`restore`], but returns the keys that it has left out. A backup of release 0.1.2 or
/// earlier can hold an incomplete key, or an older key with the name of another.
///
/// # Errors
/// See [`RestoreFailure`].
pub fn restore_and_list_omitted(
    backup: impl Read,
    data_dir: &Path,
) -> Result<(Restored, Vec<OmittedKey>), RestoreFailure> {
    let mut archive = open(backup).map_err(RestoreFailure::Archive)?;
    let partial = partial_path(data_dir);
    check_free(data_dir, &partial)?;
    let outcome = fill(&mut archive, &partial);
    let (bytes, omitted) = match outcome {
        Ok(filled) => filled,
        Err(failure) => {
            // This call created the directory. If the removal fails, the next restore reports it.
            drop(fs::remove_dir_all(&partial));
            return Err(failure);
        }
    };
    publish(&partial, data_dir)?;
    let restored = Restored {
        header: archive.header(),
        records: archive.records(),
        bytes,
    };
    Ok((restored, omitted))
}

pub(crate) fn partial_path(data_dir: &Path) -> PathBuf {
    // Normalize first: after a trailing slash, the suffix would name a subdirectory.
    let mut name = data_dir.components().collect::<PathBuf>().into_os_string();
    name.push(PARTIAL_SUFFIX);
    PathBuf::from(name)
}

pub(crate) fn check_free(data_dir: &Path, partial: &Path) -> Result<(), RestoreFailure> {
    if partial.exists() {
        return Err(RestoreFailure::LeftBehind(partial.to_owned()));
    }
    match fs::read_dir(data_dir).map(|mut entries| entries.next().is_some()) {
        Ok(true) => Err(RestoreFailure::Exists(data_dir.to_owned())),
        Ok(false) if is_mount_point(data_dir) => {
            Err(RestoreFailure::MountPoint(data_dir.to_owned()))
        }
        Ok(false) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(RestoreFailure::Io {
            action: format!("read {}", data_dir.display()),
            source,
        }),
    }
}

fn is_mount_point(dir: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
    device(dir) != device(&dir.join(".."))
}

/// Writes all records into a new directory and opens it once, so that an unusable backup fails now.
/// Returns the total size of the records, and the omitted keys.
fn fill<R: Read>(
    archive: &mut StreamReader<R>,
    partial: &Path,
) -> Result<(u64, Vec<OmittedKey>), RestoreFailure> {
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
    while let Some(record) = archive.next_record().map_err(RestoreFailure::Archive)? {
        keys.push(record);
        match ClockAnchor::from_record(record) {
            Some(found) => anchor = found,
            None => log.push(record).map_err(RestoreFailure::Write)?,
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
    Ok((bytes, omitted))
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

/// Durably renames the complete directory.
pub(crate) fn publish(partial: &Path, data_dir: &Path) -> Result<(), RestoreFailure> {
    let failed = |source| RestoreFailure::Io {
        action: format!("rename {} to {}", partial.display(), data_dir.display()),
        source,
    };
    fs::rename(partial, data_dir).map_err(failed)?;
    let parent = data_dir.parent().filter(|p| !p.as_os_str().is_empty());
    File::open(parent.unwrap_or_else(|| Path::new(".")))
        .and_then(|parent| parent.sync_all())
        .map_err(failed)
}
