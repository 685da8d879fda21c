//! `tanda cluster force-recover`: turns a stopped node into the only member of all its groups.
//!
//! Every step can be repeated, so the command can run again after an interruption.

use std::{collections::BTreeMap, fmt, path::Path, sync::Arc};

pub use tanda_cluster::Survivor;
use tanda_cluster::recreate_groups;
use tanda_model::GroupId;
use tanda_node::NodeConfig;
use tanda_wal::Disk;

use crate::{clock::wall_now, cluster::group_dirs, storage::data_dir::DataDir};

/// Why a node cannot continue its cluster alone.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ForceRefused(pub(crate) String);

/// Turns a stopped node into the only member of its cluster. Messages that only the other nodes
/// had are lost. The queues of a group that the node lacks are created again, empty.
///
/// # Errors
/// See [`Inspection::survivor`](crate::recovery::repair::Inspection::survivor).
pub fn force_recover(path: &Path) -> Result<Survivor, ForceRefused> {
    let dir = DataDir::open(path).map_err(forced)?;
    let mut groups = BTreeMap::new();
    for (group, path) in group_dirs::with_log(path).map_err(forced)? {
        let opened = DataDir::open(&path).map_err(forced);
        let newest = opened.and_then(|dir| force_group(log_of(&dir)?));
        groups.insert(group, newest.map_err(|it| it.in_group(group))?);
    }
    force_meta(log_of(&dir)?, &groups)
}

fn log_of(
    dir: &DataDir,
) -> Result<(Arc<crate::storage::disk::RealDisk>, NodeConfig), ForceRefused> {
    let disk = Arc::new(dir.shard().map_err(forced)?);
    Ok((disk, dir.node_config().map_err(forced)?))
}

/// Returns the term and index of the replica's newest entry.
pub(crate) fn force_group<D: Disk>(
    (disk, config): (Arc<D>, NodeConfig),
) -> Result<(u32, u64), ForceRefused> {
    let survivor = tanda_cluster::force_recover(disk, config, wall_now());
    Ok(survivor.map_err(forced)?.newest)
}

/// `groups` has the results of [`force_group`].
pub(crate) fn force_meta<D: Disk>(
    (disk, config): (Arc<D>, NodeConfig),
    groups: &BTreeMap<GroupId, (u32, u64)>,
) -> Result<Survivor, ForceRefused> {
    let survivor = tanda_cluster::force_recover(Arc::clone(&disk), config.clone(), wall_now());
    let mut survivor = survivor.map_err(forced)?;
    for (group, newest) in &mut survivor.groups {
        *newest = groups.get(group).copied();
    }
    let lacking: Vec<_> = survivor.lacking().collect();
    if !lacking.is_empty() {
        survivor.emptied = recreate_groups(disk, config, wall_now(), &lacking).map_err(forced)?;
    }
    Ok(survivor)
}

impl ForceRefused {
    pub(crate) fn in_group(self, group: GroupId) -> Self {
        Self(format!(
            "groups/{group}: {self}; replace that directory with a copy from another node, or \
             delete it to lose the group's messages"
        ))
    }
}

pub(crate) fn forced(error: impl fmt::Display) -> ForceRefused {
    ForceRefused(error.to_string())
}
