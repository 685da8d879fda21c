//! The data directory: its lock and its identity.
//!
//! Layout (`docs/development/formats/data-directory.md`): `identity` holds the log's ID, `shard-0/`
//! the log, and `node-key` the key that authenticates the node.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use tanda_model::CLUSTER_VERSION;
use tanda_node::NodeConfig;
use tanda_wal::{Disk, stored_segment_bytes};

use crate::{
    credentials::node_key::{NodeKey, NodeKeyProblem},
    host::random,
    storage::{
        disk::{DirLock, RealDisk},
        misplaced,
        volume::Layout,
    },
};

/// First line of the identity file.
const HEADER: &str = "tanda data directory, version 1";
/// The first line at each cluster version. The lines have one length, because each overwrites an
/// earlier one.
const HEADERS: [&str; CLUSTER_VERSION as usize] = [
    HEADER,
    "tanda data directory, version 5",
    "tanda data directory, version 6",
    "tanda data directory, version 7",
    "tanda data directory, version 8",
    "tanda data directory, version 9",
    "tanda data directory version 10",
];
/// The identity file during a restore or a salvage. Every release refuses it.
pub(crate) const UNFINISHED: &str = "tanda restore has not finished\n";
pub(crate) const IDENTITY: &str = "identity";
const NODE_KEY: &str = "node-key";
pub(crate) const SHARD: &str = "shard-0";
const DAMAGED: &str = "damaged";

/// A data directory that this process owns.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    log_id: u128,
    /// Exclude other processes. The identity file is locked as well as the directory, because NFS
    /// locks a directory only on the local machine.
    _locks: (DirLock, File),
}

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process is using it.
    #[error(
        "another tanda process uses the data directory {path}; stop it, or choose another \
         --data-dir"
    )]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// An I/O operation failed.
    #[error("cannot {action} the data directory {path}: {source}")]
    Io {
        /// The directory.
        path: PathBuf,
        /// The operation that failed.
        action: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// The node key file is unusable; nothing was changed.
    #[error("{path}: {problem}")]
    NodeKey {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        problem: NodeKeyProblem,
    },
    /// The identity file is unreadable, or the directory does not fit the cluster options.
    #[error("{path}: {problem}")]
    Identity {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong.
        problem: String,
    },
}

/// The layout that a broker would use for the directory at `path`, on the volume of `existing`,
/// which is `path` or its nearest ancestor. Creates and locks nothing.
///
/// # Errors
/// If the directory cannot be read.
pub fn layout_at(path: &Path, existing: &Path) -> Result<Layout, DataDirError> {
    let identity = path.join(IDENTITY);
    let log_id = match fs::read_to_string(&identity) {
        Ok(text) => Some(parse(&text).map_err(|problem| DataDirError::Identity {
            path: identity,
            problem,
        })?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            misplaced::check(path).map(|()| None)?
        }
        Err(error) => return Err(failed(path, "read the identity of")(error)),
    };
    let shard = path.join(SHARD);
    let measured = if shard.is_dir() { &shard } else { existing };
    let disk = RealDisk::open(measured).map_err(failed(path, "open"))?;
    let volume = disk.volume().map_err(failed(path, "measure"))?;
    Ok(volume.layout(log_id.and_then(|id| stored_segment_bytes(&disk, id))))
}

impl DataDir {
    /// Locks the directory for this process, creating it if needed.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        let disk = RealDisk::open(path).map_err(failed(path, "open"))?;
        let lock = disk.lock().map_err(failed(path, "lock"))?;
        let identity_path = path.join(IDENTITY);
        let identity = match open_identity(&identity_path) {
            Ok(file) => {
                let locked = file.try_lock().map_err(io::Error::from);
                locked.map_err(failed(path, "lock"))?;
                file
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => create_identity(path, &disk)?,
            Err(error) => return Err(failed(path, "read the identity of")(error)),
        };
        let text = io::read_to_string(&identity).map_err(failed(path, "read the identity of"))?;
        let log_id = parse(&text).map_err(|problem| DataDirError::Identity {
            path: identity_path,
            problem,
        })?;
        Ok(Self {
            path: path.to_owned(),
            log_id,
            _locks: (lock, identity),
        })
    }

    /// Moves the log into a data directory of its own, for `tanda repair`.
    pub(crate) fn set_aside(self) -> Result<(), DataDirError> {
        let aside = damaged_path(&self.path);
        if aside.join(SHARD).exists() {
            let problem =
                "the log is damaged again; check the disk, and then delete this directory";
            return Err(DataDirError::Identity {
                path: aside,
                problem: problem.to_owned(),
            });
        }
        let moved = RealDisk::open(&aside).map(drop).and_then(|()| {
            replace_file(&aside, IDENTITY, &identity_text(self.log_id))?;
            fs::rename(self.path.join(SHARD), aside.join(SHARD))?;
            File::open(&aside)?.sync_all()?;
            File::open(&self.path)?.sync_all()
        });
        moved.map_err(failed(&self.path, "move the damaged log aside in"))
    }

    /// Gives the directory a new log ID if it has no log. A cluster's node that has lost its log
    /// must not return under its old identity, because it has forgotten its votes.
    ///
    /// # Errors
    /// If the directory cannot be read or written.
    pub fn renew_if_empty(self) -> Result<Self, DataDirError> {
        let path = self.path.clone();
        let is_empty = self
            .shard()?
            .list()
            .map_err(failed(&path, "list"))?
            .is_empty();
        if !is_empty {
            return Ok(self);
        }
        let renewed = replace_file(&path, IDENTITY, &identity_text(random::u128()));
        renewed.map_err(failed(&path, "write the identity of"))?;
        drop(self);
        Self::open(&path)
    }

    /// The log's segment size and space settings. A new log is sized to the volume.
    ///
    /// # Errors
    /// If the log's directory cannot be opened, or its volume cannot be measured.
    pub fn layout(&self) -> Result<Layout, DataDirError> {
        let disk = self.shard()?;
        let volume = disk.volume().map_err(failed(&self.path, "measure"))?;
        Ok(volume.layout(stored_segment_bytes(&disk, self.log_id)))
    }

    /// The segment size of the log, if this is the directory of a data group.
    pub(crate) fn group_segment_bytes(&self) -> Result<u64, DataDirError> {
        let disk = self.shard()?;
        let volume = disk.volume().map_err(failed(&self.path, "measure"))?;
        Ok(
            stored_segment_bytes(&disk, self.log_id)
                .unwrap_or_else(|| volume.group_segment_bytes()),
        )
    }

    /// The node settings for a restore or a repair.
    pub(crate) fn node_config(&self) -> Result<NodeConfig, DataDirError> {
        let mut config = NodeConfig::new(self.log_id);
        config.log.set_segment_bytes(self.layout()?.segment_bytes);
        Ok(config)
    }

    /// The ID of the directory's log.
    #[must_use]
    pub const fn log_id(&self) -> u128 {
        self.log_id
    }

    /// Loads the node key, or generates and stores one.
    ///
    /// # Errors
    /// If the file is damaged, or cannot be read or written.
    pub fn node_key(&self) -> Result<NodeKey, DataDirError> {
        let failed = |action| failed(&self.path, action);
        let path = self.path.join(NODE_KEY);
        let unusable = |problem| DataDirError::NodeKey {
            path: path.clone(),
            problem,
        };
        match fs::read(&path) {
            Ok(bytes) => NodeKey::parse(&bytes).map_err(unusable),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let (key, text) = NodeKey::draw().map_err(unusable)?;
                let disk = RealDisk::open(&self.path).map_err(failed("open"))?;
                write_new(&self.path, &disk, NODE_KEY, &text)
                    .map_err(failed("write the node key of"))?;
                Ok(key)
            }
            Err(error) => Err(failed("read the node key of")(error)),
        }
    }

    /// The directory of the shard's log.
    ///
    /// # Errors
    /// If it cannot be created or opened.
    pub fn shard(&self) -> Result<RealDisk, DataDirError> {
        RealDisk::open(&self.path.join(SHARD)).map_err(|source| DataDirError::Io {
            path: self.path.clone(),
            action: "open the shard in",
            source,
        })
    }
}

/// Reads the log ID without modifying the directory.
///
/// # Errors
/// If the identity file is unreadable or invalid.
pub(crate) fn read_identity(path: &Path) -> Result<u128, String> {
    let path = path.join(IDENTITY);
    let failed = |problem: String| format!("{}: {problem}", path.display());
    let text = fs::read_to_string(&path).map_err(|error| failed(error.to_string()))?;
    parse(&text).map_err(failed)
}

pub(crate) fn shard_path(path: &Path) -> PathBuf {
    path.join(SHARD)
}

pub(crate) fn damaged_path(path: &Path) -> PathBuf {
    path.join(DAMAGED)
}

/// Atomically replaces a small file in a directory that this process has locked.
pub(crate) fn replace_file(path: &Path, name: &str, text: &str) -> io::Result<()> {
    let new = path.join(format!("{name}.new"));
    let mut options = OpenOptions::new();
    let file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&new)?;
    file.write_all_at(text.as_bytes(), 0)?;
    file.sync_all()?;
    fs::rename(new, path.join(name))?;
    File::open(path)?.sync_all()
}

/// Makes the releases that lack `version` refuse the directory. They would take a newer snapshot
/// for damage, and move the log aside. The line changes in place, because a new file would lack
/// the lock.
pub(crate) fn mark_cluster_version(path: &Path, version: u16) -> io::Result<()> {
    let file = open_identity(&path.join(IDENTITY))?;
    let text = io::read_to_string(&file)?;
    let mut headers = HEADERS.iter().take(version.into());
    // A node that replays its log passes through earlier versions, which must not lower the mark.
    if let Some(header) = headers.next_back()
        && headers.any(|earlier| text.starts_with(earlier))
    {
        file.write_all_at(header.as_bytes(), 0)?;
    }
    file.sync_all()
}

/// The cluster version of [`mark_cluster_version`]; `None` if the identity is unreadable.
pub(crate) fn marked_cluster_version(path: &Path) -> Option<u16> {
    let text = fs::read_to_string(path.join(IDENTITY)).ok()?;
    (1..)
        .zip(HEADERS)
        .find_map(|(version, header)| (text.lines().next()? == header).then_some(version))
}

fn identity_text(log_id: u128) -> String {
    format!("{HEADER}\nlog {log_id:032x}\n")
}

/// Locks out brokers without modifying the directory. Returns `None` if the identity file is
/// unreadable, in which case no broker can use the directory anyway.
///
/// # Errors
/// `WouldBlock` if a broker is using it.
pub(crate) fn lock_for_reading(path: &Path) -> io::Result<Option<File>> {
    let Ok(identity) = File::open(path.join(IDENTITY)) else {
        return Ok(None);
    };
    // NFS grants an exclusive lock only on a file that is open for writing.
    identity.try_lock_shared()?;
    Ok(Some(identity))
}

pub(crate) fn failed(path: &Path, action: &'static str) -> impl FnOnce(io::Error) -> DataDirError {
    let path = path.to_owned();
    move |source| {
        if source.kind() == io::ErrorKind::WouldBlock {
            return DataDirError::InUse { path };
        }
        DataDirError::Io {
            path,
            action,
            source,
        }
    }
}

/// Opens for writing too if permitted, because an exclusive lock on NFS requires it.
pub(crate) fn open_identity(path: &Path) -> io::Result<File> {
    let writable = OpenOptions::new().read(true).write(true).open(path);
    writable.or_else(|_| File::open(path))
}

/// Generates and writes an identity, and returns the locked file.
fn create_identity(path: &Path, disk: &RealDisk) -> Result<File, DataDirError> {
    if path.join(SHARD).exists() {
        return Err(DataDirError::Identity {
            path: path.join(IDENTITY),
            problem: format!(
                "it is missing although {SHARD} exists; restore it, or use an empty directory"
            ),
        });
    }
    misplaced::check(path)?;
    let text = identity_text(random::u128());
    write_new(path, disk, IDENTITY, &text).map_err(failed(path, "write the identity of"))
}

/// Atomically creates a small file and returns it locked and ready for reading.
///
/// # Errors
/// `WouldBlock` if another process is creating the same file.
pub(crate) fn write_new(path: &Path, disk: &RealDisk, name: &str, text: &str) -> io::Result<File> {
    let new = format!("{name}.new");
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .custom_flags(rustix::fs::OFlags::NOFOLLOW.bits().cast_signed())
        .open(path.join(&new))?;
    file.try_lock()?;
    if path.join(name).exists() {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    // An earlier attempt may have left content behind.
    file.set_len(0)?;
    file.write_all_at(text.as_bytes(), 0)?;
    file.sync_all()?;
    disk.rename(&new, name)?;
    disk.sync_dir()?;
    Ok(file)
}

fn parse(text: &str) -> Result<u128, String> {
    if text == UNFINISHED {
        let problem = "a restore or salvage into this directory has not finished; run it again, or \
                       empty the directory to start without data";
        return Err(problem.to_owned());
    }
    let mut lines = text.lines();
    let header = lines.next().unwrap_or_default();
    if !HEADERS.contains(&header) {
        return Err(format!(
            "its first line is {header:?}, expected {HEADER:?}: not a data directory, or of \
             another version"
        ));
    }
    let line = lines.next().unwrap_or_default();
    line.strip_prefix("log ")
        .and_then(|hex| u128::from_str_radix(hex, 16).ok())
        .ok_or_else(|| format!("its second line is {line:?}, expected \"log\" and 32 hex digits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_in_the_identity_rises_with_the_cluster_version_and_never_falls() {
        assert!(HEADERS.iter().all(|it| it.len() == HEADER.len()));
        for steps in [[(1, 1), (2, 5), (7, 10)], [(4, 7), (3, 7), (1, 7)]] {
            let dir = tanda_test_support::TempDir::new();
            let log_id = DataDir::open(dir.path()).unwrap().log_id();
            for (cluster_version, format) in steps {
                mark_cluster_version(dir.path(), cluster_version).unwrap();
                let text = fs::read_to_string(dir.path().join(IDENTITY)).unwrap();
                assert!(text.ends_with(&format!(" version {format}\nlog {log_id:032x}\n")));
                assert_eq!(read_identity(dir.path()), Ok(log_id));
            }
        }
    }
}
