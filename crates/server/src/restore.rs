//! `tanda restore`: a data directory from a backup.
//!
//! Owns making the directory under another name and giving it its own when it is complete, so that
//! a broker never serves from a part.

use std::{
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use tanda_node::{Node, OpenError, Restore, StreamError, StreamHeader, StreamKind, StreamReader};

use crate::{
    clock::wall_now,
    data_dir::{DataDir, DataDirError},
};

/// What is added to the name of a directory that is not complete.
const PARTIAL_SUFFIX: &str = ".restoring";

/// What was restored.
#[derive(Clone, Copy, Debug)]
pub struct Restored {
    /// What the backup says of itself.
    pub header: StreamHeader,
    /// Its records.
    pub records: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// Why a backup was not restored. The named directory is as it was.
#[derive(Debug, thiserror::Error)]
pub enum RestoreFailure {
    /// The backup cannot be read to its end.
    #[error("the backup cannot be used: {0}")]
    Archive(#[source] StreamError),
    /// The directory exists and is not empty.
    #[error("{0} exists and is not empty; name a directory that does not exist")]
    Exists(PathBuf),
    /// The directory is where a file system is mounted, so no other can take its name.
    #[error(
        "{0} is a mount point; name a directory in it, such as {example}",
        example = .0.join("data").display()
    )]
    MountPoint(PathBuf),
    /// An earlier restore was interrupted, or is under way.
    #[error("{0} exists: another restore is under way, or was interrupted; remove it if none is")]
    LeftBehind(PathBuf),
    /// The new directory cannot be used.
    #[error("{0}")]
    DataDir(#[source] DataDirError),
    /// The records cannot be written.
    #[error("cannot write the new data directory: {0}")]
    Write(#[source] tanda_node::RestoreError),
    /// The records were written and make no sense to this build.
    #[error("the backup is whole, and this build cannot use it: {0}")]
    Open(#[source] Box<OpenError>),
    /// The system refused something.
    #[error("cannot {action}: {source}")]
    Io {
        /// What was tried.
        action: String,
        /// What the system said.
        source: io::Error,
    },
}

/// Reads a backup to its end and returns its records.
///
/// # Errors
/// When it is not whole.
pub fn check_backup(backup: impl Read) -> Result<u64, StreamError> {
    let mut archive = open(backup)?;
    while archive.next_record()?.is_some() {}
    Ok(archive.records())
}

/// A snapshot has the same form and not everything inside.
fn open<R: Read>(backup: R) -> Result<StreamReader<R>, StreamError> {
    let archive = StreamReader::open(backup)?;
    match archive.header().kind {
        StreamKind::Backup => Ok(archive),
        StreamKind::Snapshot => Err(StreamError::NotAStream),
    }
}

/// Makes the data directory `data_dir`, which must not exist or be empty, from a backup.
///
/// # Errors
/// See [`RestoreFailure`].
pub fn restore(backup: impl Read, data_dir: &Path) -> Result<Restored, RestoreFailure> {
    let mut archive = open(backup).map_err(RestoreFailure::Archive)?;
    let partial = partial_path(data_dir);
    check_free(data_dir, &partial)?;
    let outcome = fill(&mut archive, &partial);
    let bytes = match outcome {
        Ok(bytes) => bytes,
        Err(failure) => {
            // Only what was made here; when even that fails, the next restore names it.
            drop(fs::remove_dir_all(&partial));
            return Err(failure);
        }
    };
    publish(&partial, data_dir)?;
    Ok(Restored {
        header: archive.header(),
        records: archive.records(),
        bytes,
    })
}

pub(crate) fn partial_path(data_dir: &Path) -> PathBuf {
    // By its components, or after a last slash it would lie inside.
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
            action: format!("look at {}", data_dir.display()),
            source,
        }),
    }
}

fn is_mount_point(dir: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
    device(dir) != device(&dir.join(".."))
}

/// Writes all records into a new directory and opens it once, so that a backup that makes no sense
/// is refused now. Returns the bytes of records.
fn fill<R: Read>(archive: &mut StreamReader<R>, partial: &Path) -> Result<u64, RestoreFailure> {
    let dir = DataDir::open(partial).map_err(RestoreFailure::DataDir)?;
    let disk = Arc::new(dir.shard().map_err(RestoreFailure::DataDir)?);
    let config = dir.node_config().map_err(RestoreFailure::DataDir)?;
    let mut log =
        Restore::begin(Arc::clone(&disk), config.log.clone()).map_err(RestoreFailure::Write)?;
    let mut bytes = 0;
    while let Some(record) = archive.next_record().map_err(RestoreFailure::Archive)? {
        log.push(record).map_err(RestoreFailure::Write)?;
        bytes += record.len() as u64;
    }
    log.finish().map_err(RestoreFailure::Write)?;
    let opened = Node::open(disk, config, wall_now());
    opened.map_err(|error| RestoreFailure::Open(Box::new(error)))?;
    Ok(bytes)
}

/// The complete directory gets its name, for good.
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
