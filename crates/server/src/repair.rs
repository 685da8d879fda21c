//! `tanda repair`: inspects a data directory and salvages its readable data.
//!
//! The directory is locked against brokers. Only a forced recovery changes it.

use std::{
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use tanda_cluster::Survivor;
use tanda_node::{Follower, Node, NodeConfig, OpenError, SalvageError, Salvaged, examine, salvage};
use tanda_wal::{
    Disk, DiskError,
    inspect::{Overlay, Survey},
    stored_segment_bytes,
};

use crate::{
    clock::wall_now,
    data_dir::{DataDir, DataDirError, lock_for_reading, read_identity, shard_path},
    disk::DirLock,
    read_only_disk::ReadOnlyDisk,
    restore::{RestoreFailure, check_free, partial_path, publish},
};

/// A locked, read-only data directory.
#[derive(Debug)]
pub struct Inspection {
    shard: PathBuf,
    disk: Arc<ReadOnlyDisk>,
    identity: Result<u128, String>,
    _locks: (DirLock, Option<fs::File>),
}

/// The result of verifying a data directory.
#[derive(Debug)]
pub struct Verdict {
    /// The readable and the lost data.
    pub found: Salvaged,
    /// The problem with the identity file, if any.
    pub identity: Option<String>,
    /// Why a broker would refuse to start, if it would.
    pub refusal: Option<String>,
}

impl Verdict {
    /// Whether a broker would start and all data is readable.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        self.identity.is_none() && self.refusal.is_none() && self.found.is_whole()
    }

    /// An alias of [`Self::is_intact`].
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.is_intact()
    }
}

/// Why a data directory cannot be inspected or salvaged.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    /// A broker is using the directory.
    #[error("a broker uses the data directory {0}; stop it first, or name a copy")]
    InUse(PathBuf),
    /// An I/O operation failed.
    #[error("cannot {action}: {source}")]
    Io {
        /// The operation that failed.
        action: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The directory cannot be listed.
    #[error("{0}")]
    Disk(#[source] DiskError),
    /// Nothing could be salvaged.
    #[error("{0}")]
    Salvage(#[source] SalvageError),
    /// The new directory cannot be created.
    #[error("{0}")]
    New(#[source] RestoreFailure),
    /// The salvaged data cannot be opened.
    #[error("what was saved cannot be opened, which is a bug of this build: {0}")]
    Open(String),
}

/// Why a node cannot continue its cluster alone.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ForceRefused(String);

impl Inspection {
    /// Locks the directory against brokers until this is dropped.
    ///
    /// # Errors
    /// `InUse`, or `Io` if the directory does not exist.
    pub fn open(path: &Path) -> Result<Self, RepairError> {
        let shard = shard_path(path);
        let failed = |source| RepairError::Io {
            action: format!("read the data directory {}", path.display()),
            source,
        };
        let lock = ReadOnlyDisk::open(path).map_err(failed)?.lock();
        let locks = lock.and_then(|lock| Ok((lock, lock_for_reading(path)?)));
        let locks = locks.map_err(|error| {
            if error.kind() == io::ErrorKind::WouldBlock {
                return RepairError::InUse(path.to_owned());
            }
            failed(error)
        })?;
        Ok(Self {
            disk: Arc::new(ReadOnlyDisk::open(&shard).map_err(failed)?),
            identity: read_identity(path),
            shard,
            _locks: locks,
        })
    }

    /// The problem with the identity file, if any.
    #[must_use]
    pub fn identity_problem(&self) -> Option<&str> {
        self.identity.as_ref().err().map(String::as_str)
    }

    /// Reads all files of the log.
    ///
    /// # Errors
    /// `Disk` when the directory cannot be listed.
    pub fn survey(&self) -> Result<Survey<ReadOnlyDisk>, RepairError> {
        Survey::of(&*self.disk, self.log_id()).map_err(RepairError::Disk)
    }

    /// Reads all data, verifies every checksum, and opens the directory as a broker would, keeping
    /// any writes in memory.
    ///
    /// # Errors
    /// If the directory cannot be listed or its contents cannot be interpreted at all.
    pub fn verify(&self) -> Result<Verdict, RepairError> {
        let survey = self.survey()?;
        let mut config = NodeConfig::new(survey.log_id());
        config.log.set_segment_bytes(survey.segment_bytes());
        let found = examine(&self.disk, &survey, config.engine.clone());
        drop(survey);
        Ok(Verdict {
            found: found.map_err(RepairError::Salvage)?,
            identity: self.identity_problem().map(str::to_owned),
            refusal: self.try_to_open(config).err(),
        })
    }

    fn try_to_open(&self, config: NodeConfig) -> Result<(), String> {
        let (disk, now) = (self.overlay()?, wall_now());
        let opened = match Node::open(Arc::clone(&disk), config.clone(), now) {
            Err(OpenError::Clustered) => Follower::open(disk, config, now, &mut |_| ()).map(drop),
            opened => opened.map(drop),
        };
        opened.map_err(|error| error.to_string())
    }

    /// What [`force_recover`] would do. It keeps any writes in memory.
    ///
    /// # Errors
    /// If the directory is not that of a member with a complete state.
    pub fn survivor(&self) -> Result<Survivor, ForceRefused> {
        let log_id = self.identity.clone().map_err(ForceRefused)?;
        let mut config = NodeConfig::new(log_id);
        let stored = stored_segment_bytes(&*self.disk, log_id);
        stored
            .into_iter()
            .for_each(|it| config.log.set_segment_bytes(it));
        let overlay = self.overlay().map_err(ForceRefused)?;
        tanda_cluster::force_recover(overlay, config, wall_now()).map_err(forced)
    }

    fn overlay(&self) -> Result<Arc<Overlay<ReadOnlyDisk>>, String> {
        let disk = ReadOnlyDisk::open(&self.shard).map_err(|error| error.to_string())?;
        Overlay::new(disk)
            .map(Arc::new)
            .map_err(|error| error.to_string())
    }

    /// Copies all readable data into a new data directory, which must not exist or must be empty.
    ///
    /// # Errors
    /// See [`RepairError`]. A failure leaves no new directory behind.
    pub fn salvage(&self, to: &Path) -> Result<Salvaged, RepairError> {
        let partial = partial_path(to);
        check_free(to, &partial).map_err(RepairError::New)?;
        let outcome = self.fill(&partial);
        let salvaged = match outcome {
            Ok(salvaged) => salvaged,
            Err(error) => {
                // This call created the directory. If the removal fails, the next attempt reports
                // it.
                drop(fs::remove_dir_all(&partial));
                return Err(error);
            }
        };
        publish(&partial, to).map_err(RepairError::New)?;
        Ok(salvaged)
    }

    fn fill(&self, partial: &Path) -> Result<Salvaged, RepairError> {
        let failed = |error: DataDirError| RepairError::New(RestoreFailure::DataDir(error));
        let dir = DataDir::open(partial).map_err(failed)?;
        let disk = Arc::new(dir.shard().map_err(failed)?);
        let config = dir.node_config().map_err(failed)?;
        let salvaged = salvage(&self.disk, self.log_id(), Arc::clone(&disk), config.clone())
            .map_err(RepairError::Salvage)?;
        let opened = Node::open(disk, config, wall_now());
        opened.map_err(|error| RepairError::Open(error.to_string()))?;
        Ok(salvaged)
    }

    fn log_id(&self) -> Option<u128> {
        self.identity.as_ref().ok().copied()
    }
}

/// Turns a stopped node into the only member of its cluster. Messages that only the other nodes
/// had are lost.
///
/// # Errors
/// See [`Inspection::survivor`].
pub fn force_recover(path: &Path) -> Result<Survivor, ForceRefused> {
    let dir = DataDir::open(path).map_err(forced)?;
    let (disk, config) = (
        dir.shard().map_err(forced)?,
        dir.node_config().map_err(forced)?,
    );
    tanda_cluster::force_recover(Arc::new(disk), config, wall_now()).map_err(forced)
}

fn forced(error: impl fmt::Display) -> ForceRefused {
    ForceRefused(error.to_string())
}
