//! The directories of a node's data groups (`docs/development/formats/data-directory.md`). Each is
//! a data directory of its own, with its own log ID.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tanda_cluster::{Member, MemberConfig, OpenError, ReplicaSpec};
use tanda_model::{GroupId, Millis};

use crate::{
    host::random,
    storage::{
        data_dir::{DataDir, DataDirError},
        disk::RealDisk,
    },
};

const NAME: &str = "groups";
/// The extension of a directory that is being deleted.
const DELETED: &str = "deleted";
/// How often a deletion checks whether the replica's backup has ended.
const BACKUP_POLL: Duration = Duration::from_millis(50);

/// Why a replica cannot start.
#[derive(Debug)]
pub(crate) struct ReplicaFailure {
    pub(crate) problem: String,
    /// The replica's data is of no further use.
    pub(crate) is_useless: bool,
}

/// Opens and deletes the directories of this node's replicas.
#[derive(Debug)]
pub struct GroupDirs {
    data_dir: PathBuf,
    /// The settings of the meta group's member.
    config: MemberConfig,
    /// The disk of each replica that was opened. A backup may use it after the replica has stopped.
    disks: Mutex<BTreeMap<GroupId, Weak<RealDisk>>>,
}

impl GroupDirs {
    /// `config` is the template for each replica's settings.
    pub fn new(data_dir: &Path, config: MemberConfig) -> Self {
        Self {
            data_dir: data_dir.to_owned(),
            config,
            disks: Mutex::default(),
        }
    }

    /// Recovers or creates a replica. Its directory stays locked until the first value is dropped.
    pub(crate) fn open(
        &self,
        spec: &ReplicaSpec,
        now: Millis,
    ) -> Result<(DataDir, Member<RealDisk>), ReplicaFailure> {
        let dir = DataDir::open(&path_of(&self.data_dir, spec.group))?.renew_if_empty()?;
        let mut config = spec.configure(&self.config);
        config.node.log.log_id = dir.log_id();
        config
            .node
            .log
            .set_segment_bytes(dir.group_segment_bytes()?);
        [config.seed, ..] = random::seed();
        config.node.engine.seed = random::seed();
        let member = Member::open(self.disk(spec.group, &dir)?, config, now, &mut |_| ())?;
        Ok((dir, member))
    }

    fn disk(&self, group: GroupId, dir: &DataDir) -> Result<Arc<RealDisk>, DataDirError> {
        let disk = Arc::new(dir.shard()?);
        self.disks.lock().insert(group, Arc::downgrade(&disk));
        Ok(disk)
    }

    /// Waits until no backup reads the stopped replica, or the node stops. Renames the directory
    /// first, so that a crash leaves no part of a replica.
    pub(crate) fn delete(&self, group: GroupId, is_stopping: &AtomicBool) -> io::Result<()> {
        let disk = self.disks.lock().remove(&group).unwrap_or_default();
        while disk.strong_count() > 0 && !is_stopping.load(Ordering::Acquire) {
            std::thread::sleep(BACKUP_POLL);
        }
        let path = path_of(&self.data_dir, group);
        let deleted = path.with_extension(DELETED);
        if deleted.exists() {
            fs::remove_dir_all(&deleted)?;
        }
        fs::rename(path, &deleted)?;
        fs::File::open(self.data_dir.join(NAME))?.sync_all()?;
        fs::remove_dir_all(deleted)
    }
}

pub(crate) fn path_of(data_dir: &Path, group: GroupId) -> PathBuf {
    data_dir.join(NAME).join(group.to_string())
}

/// The groups that have a directory, in order.
///
/// # Errors
/// If the directory cannot be listed.
pub fn stored(data_dir: &Path) -> Result<Vec<GroupId>, DataDirError> {
    let names = entries(data_dir).map_err(|source| failed(data_dir, source))?;
    let number = |it: &PathBuf| it.file_name()?.to_str()?.parse().ok().map(GroupId);
    let mut groups: Vec<_> = names
        .iter()
        .filter_map(number)
        .filter(|it| !it.is_meta())
        .collect();
    groups.sort();
    Ok(groups)
}

/// The groups that have a log, with their directories. A crash may have left others without one.
pub(crate) fn with_log(data_dir: &Path) -> Result<Vec<(GroupId, PathBuf)>, DataDirError> {
    let all = stored(data_dir)?
        .into_iter()
        .map(|it| (it, path_of(data_dir, it)));
    Ok(all
        .filter(|it| crate::storage::data_dir::shard_path(&it.1).exists())
        .collect())
}

/// Completes the deletions that a crash has interrupted.
///
/// # Errors
/// If a directory cannot be listed or removed.
pub fn sweep(data_dir: &Path) -> Result<(), DataDirError> {
    let is_deleted = |it: &&PathBuf| it.extension().is_some_and(|it| it == DELETED);
    entries(data_dir)
        .and_then(|all| {
            all.iter()
                .filter(is_deleted)
                .try_for_each(fs::remove_dir_all)
        })
        .map_err(|source| failed(data_dir, source))
}

/// The directories of all replicas, including those that are being deleted.
pub(crate) fn directories(data_dir: &Path) -> io::Result<Vec<PathBuf>> {
    let is_replica = |it: &PathBuf| {
        let stem = it.file_stem().and_then(|it| it.to_str());
        stem.is_some_and(|it| it.parse().map(GroupId).is_ok())
    };
    Ok(entries(data_dir)?.into_iter().filter(is_replica).collect())
}

fn entries(data_dir: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(data_dir.join(NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed?.map(|it| Ok(it?.path())).collect(),
    }
}

fn failed(data_dir: &Path, source: io::Error) -> DataDirError {
    DataDirError::Io {
        path: data_dir.to_owned(),
        action: "read the groups in",
        source,
    }
}

impl From<DataDirError> for ReplicaFailure {
    fn from(error: DataDirError) -> Self {
        let is_useless = matches!(error, DataDirError::Identity { .. });
        Self {
            problem: error.to_string(),
            is_useless,
        }
    }
}

impl From<OpenError> for ReplicaFailure {
    fn from(error: OpenError) -> Self {
        let is_useless = error.is_useless();
        Self {
            problem: error.to_string(),
            is_useless,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::temp_dir::TempDir;

    #[test]
    fn a_deletion_waits_for_readers_unless_the_node_stops() {
        let (directory, group) = (TempDir::random(), GroupId(1));
        let path = path_of(directory.path(), group);
        for stops in [false, true] {
            let dir = DataDir::open(&path).unwrap();
            let config = MemberConfig::new(dir.node_config().unwrap(), String::new());
            let (dirs, is_stopping) = (GroupDirs::new(directory.path(), config), false.into());
            let mut reader = Some(dirs.disk(group, &dir).unwrap());
            std::thread::scope(|scope| {
                let deletion = scope.spawn(|| dirs.delete(group, &is_stopping));
                std::thread::sleep(3 * BACKUP_POLL);
                assert!(path.exists());
                is_stopping.store(stops, Ordering::Release);
                reader.take_if(|_| !stops);
                deletion.join().unwrap().unwrap();
            });
            assert!(!path.exists());
        }
    }
}
