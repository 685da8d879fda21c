//! The backup of one group, from this node's replica or another node's.

use std::time::Duration;

use tanda_cluster::{BackupOwner, BackupPhase};
use tanda_model::{ClusterView, GroupId, NodeId};
use tanda_node::BackupSource;
use tokio::{
    runtime::Handle,
    time::{Instant, sleep},
};

use super::{in_group, remote::RemoteBackup};
use crate::{shard::Shard, storage::disk::RealDisk};

/// How long a backup waits for a move to end, or for a group to have a free and current replica.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) enum GroupBackup {
    /// The last phase supplies the source.
    Local(BackupOwner, Option<Box<BackupSource<RealDisk>>>),
    Remote(RemoteBackup),
}

impl GroupBackup {
    pub(super) fn local() -> Self {
        Self::Local(BackupOwner::default(), None)
    }

    /// Runs the first phase. Tries this node's replica before the others, unless it
    /// `prefers_leader`, which cannot lag.
    pub(super) async fn begin(
        shard: &Shard,
        group: GroupId,
        phase: BackupPhase,
        prefers_leader: bool,
    ) -> Result<Self, String> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let problem = "no node with a replica is reachable; see `tanda cluster status`";
            let mut problem = in_group(group, problem.to_owned());
            let others = shard
                .transfers()
                .map(|it| other_replicas(&it.view(), group));
            let mut nodes: Vec<_> = others.into_iter().flatten().map(Some).collect();
            if shard.has_member(group) {
                nodes.insert(0, None);
            }
            if let Some(view) = shard
                .transfers()
                .filter(|_| prefers_leader)
                .map(|it| it.view())
            {
                let leader = view
                    .groups
                    .iter()
                    .find(|it| it.id == group)
                    .and_then(|it| it.leader);
                nodes.sort_by_key(|it| it.or(view.own_id) != leader);
            }
            for node in nodes {
                let mut backup = match shard.transfers().zip(node) {
                    Some((transfers, node)) => {
                        Self::Remote(RemoteBackup::new(transfers, node, group))
                    }
                    None => Self::local(),
                };
                match backup.run(shard, group, phase).await {
                    Ok(()) => return Ok(backup),
                    Err(refused) => problem = refused,
                }
            }
            if deadline <= Instant::now() {
                return Err(problem);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    pub(super) async fn run(
        &mut self,
        shard: &Shard,
        group: GroupId,
        phase: BackupPhase,
    ) -> Result<(), String> {
        let result = match self {
            Self::Local(owner, source) => {
                let result = shard.backup(group, owner, phase).await;
                result.map(|it| *source = it.map(Box::new))
            }
            Self::Remote(remote) => remote.run(phase).await,
        };
        result.map_err(|problem| in_group(group, problem))
    }

    pub(super) fn local_source(&mut self) -> Option<&mut BackupSource<RealDisk>> {
        match self {
            Self::Local(_, source) => source.as_deref_mut(),
            Self::Remote(_) => None,
        }
    }

    pub(super) fn next_record(&mut self, runtime: &Handle) -> Result<Option<Vec<u8>>, String> {
        match self {
            Self::Local(_, Some(source)) => source.next_record().map_err(|it| it.to_string()),
            Self::Local(_, None) => {
                Err("bug: the backup was read before it was written".to_owned())
            }
            Self::Remote(source) => runtime.block_on(source.next_record()),
        }
    }
}

/// The leader comes last, because it has the most work.
fn other_replicas(view: &ClusterView, group: GroupId) -> Vec<NodeId> {
    let Some(group) = view.groups.iter().find(|it| it.id == group) else {
        return Vec::new();
    };
    let is_usable =
        |id: &NodeId| Some(*id) != view.own_id && view.node(*id).is_some_and(|it| it.is_reachable);
    let up = group.replicas.iter().filter(|it| it.is_up);
    let mut nodes: Vec<_> = up.map(|it| it.node).filter(is_usable).collect();
    nodes.sort_by_key(|id| Some(*id) == group.leader);
    nodes
}
