//! `tanda repair`: inspects a data directory and salvages its readable data.
//!
//! The directory is locked against brokers, and never changed.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use tanda_cluster::Survivor;
pub use tanda_engine::{AbsentQueue, record_kind};
use tanda_model::{EngineConfig, GroupId};
pub use tanda_node::Salvaged;
use tanda_node::{
    Follower, Node, NodeConfig, OpenError, Restore, RestoreError, Salvage, SalvageError,
};
pub use tanda_wal::inspect::{Fault, FileReport, Survey};
use tanda_wal::{Disk, DiskError, inspect::Overlay, stored_segment_bytes};

use crate::{
    clock::{anchor_file, wall_now},
    cluster::group_dirs,
    recovery::{
        force_recover::{ForceRefused, force_group, force_meta},
        restore::{RestoreFailure, continue_clock},
        staging::Staging,
    },
    storage::{
        data_dir::{DataDir, DataDirError, lock_for_reading, read_identity, shard_path},
        disk::DirLock,
        read_only_disk::ReadOnlyDisk,
    },
};

/// A locked, read-only data directory.
#[derive(Debug)]
pub struct Inspection {
    shard: PathBuf,
    path: PathBuf,
    disk: Arc<ReadOnlyDisk>,
    identity: Result<u128, String>,
    /// The directories of the data groups.
    groups: BTreeMap<GroupId, Self>,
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
        let stored = group_dirs::with_log(path).map_err(|error| failed(io::Error::other(error)))?;
        let groups = stored
            .into_iter()
            .map(|(group, path)| Ok((group, Self::open(&path)?)));
        Ok(Self {
            disk: Arc::new(ReadOnlyDisk::open(&shard).map_err(failed)?),
            groups: groups.collect::<Result<_, RepairError>>()?,
            identity: read_identity(path),
            shard,
            path: path.to_owned(),
            _locks: locks,
        })
    }

    /// The problem with the identity file, if any.
    #[must_use]
    pub fn identity_problem(&self) -> Option<&str> {
        self.identity.as_ref().err().map(String::as_str)
    }

    /// Reads all files of the log. Each data group has another, in a directory of its own.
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
        let mut configs = Vec::new();
        let found = self.read_all(EngineConfig::default(), &mut |_| Ok(()), &mut |survey| {
            let mut config = NodeConfig::new(survey.log_id());
            config.log.set_segment_bytes(survey.segment_bytes());
            configs.push(config);
        })?;
        let refusal = self.logs().zip(configs).find_map(|((group, dir), config)| {
            let problem = dir.try_to_open(config).err()?;
            Some(match group.is_meta() {
                true => problem,
                false => format!("groups/{group}: {problem}"),
            })
        });
        let identity = self.logs().find_map(|(_, dir)| dir.identity_problem());
        Ok(Verdict {
            identity: identity.map(str::to_owned),
            refusal: refusal.or_else(|| self.lost_group(&found)),
            found,
        })
    }

    /// The only node of a cluster must have every group.
    fn lost_group(&self, found: &Salvaged) -> Option<String> {
        let mut groups = found.absent_queues.iter().map(|it| it.group);
        let group = groups.find(|it| !self.groups.contains_key(it))?;
        let is_alone = self.survivor().is_ok_and(|it| it.removed.is_empty());
        is_alone.then(|| format!("groups/{group} is missing, and no other node has a replica"))
    }

    /// This directory and those of its data groups.
    fn logs(&self) -> impl Iterator<Item = (GroupId, &Self)> {
        let groups = self.groups.iter().map(|(group, dir)| (*group, dir));
        [(GroupId::META, self)].into_iter().chain(groups)
    }

    /// Passes the readable data of all groups to `sink`, and the survey of each to `surveyed`.
    fn read_all(
        &self,
        mut config: EngineConfig,
        sink: &mut dyn FnMut(&[u8]) -> Result<(), RestoreError>,
        surveyed: &mut dyn FnMut(&Survey<ReadOnlyDisk>),
    ) -> Result<Salvaged, RepairError> {
        config.has_groups = !self.groups.is_empty();
        let mut salvage = Salvage::new(config, sink);
        for (group, dir) in self.logs() {
            let survey = dir.survey()?;
            surveyed(&survey);
            let read = salvage.read(group, &dir.disk, &survey);
            read.map_err(RepairError::Salvage)?;
        }
        salvage.finish().map_err(RepairError::Salvage)
    }

    fn try_to_open(&self, config: NodeConfig) -> Result<(), String> {
        anchor_file::read(&self.path).map_err(|error| error.to_string())?;
        let (disk, now) = (self.overlay()?, wall_now());
        let opened = match Node::open(Arc::clone(&disk), config.clone(), now) {
            Err(OpenError::Clustered) => Follower::open(disk, config, now, &mut |_| ()).map(drop),
            opened => opened.map(drop),
        };
        opened.map_err(|error| error.to_string())
    }

    /// What [`force_recover`](super::force_recover::force_recover) would do. It keeps any writes in
    /// memory.
    ///
    /// # Errors
    /// If the directory is not that of a member with a complete state.
    pub fn survivor(&self) -> Result<Survivor, ForceRefused> {
        let mut groups = BTreeMap::new();
        for (group, dir) in &self.groups {
            let newest = dir.copy_of_log().and_then(force_group);
            groups.insert(*group, newest.map_err(|it| it.in_group(*group))?);
        }
        force_meta(self.copy_of_log()?, &groups)
    }

    fn copy_of_log(&self) -> Result<(Arc<Overlay<ReadOnlyDisk>>, NodeConfig), ForceRefused> {
        let log_id = self.identity.clone().map_err(ForceRefused)?;
        let mut config = NodeConfig::new(log_id);
        let stored = stored_segment_bytes(&*self.disk, log_id);
        stored
            .into_iter()
            .for_each(|it| config.log.set_segment_bytes(it));
        Ok((self.overlay().map_err(ForceRefused)?, config))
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
        let staging = Staging::begin(to).map_err(RepairError::New)?;
        let salvaged = self
            .fill(&staging.path())
            .inspect_err(|_| staging.abort())?;
        staging.commit().map_err(RepairError::New)?;
        Ok(salvaged)
    }

    fn fill(&self, partial: &Path) -> Result<Salvaged, RepairError> {
        let failed = |error: DataDirError| RepairError::New(RestoreFailure::DataDir(error));
        let anchor = anchor_file::read(&self.path).map_err(failed)?;
        let dir = DataDir::open(partial).map_err(failed)?;
        let disk = Arc::new(dir.shard().map_err(failed)?);
        let config = dir.node_config().map_err(failed)?;
        let unwritten = |error| RepairError::Salvage(SalvageError::Write(error));
        let mut log = Restore::begin(Arc::clone(&disk), config.log.clone()).map_err(unwritten)?;
        let salvaged = self.read_all(config.engine.clone(), &mut |it| log.push(it), &mut |_| ())?;
        log.finish().map_err(unwritten)?;
        let now = continue_clock(partial, anchor).map_err(RepairError::New)?;
        let opened = Node::open(disk, config, now);
        opened.map_err(|error| RepairError::Open(error.to_string()))?;
        Ok(salvaged)
    }

    fn log_id(&self) -> Option<u128> {
        self.identity.as_ref().ok().copied()
    }
}
