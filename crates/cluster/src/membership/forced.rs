//! Forced recovery: one node continues alone, after a majority has lost its data.

use std::sync::Arc;

use tanda_engine::AbsentQueue;
use tanda_model::{GroupId, Membership, Millis, NodeId};
use tanda_node::{Follower, NodeConfig};
use tanda_wal::Disk;

use crate::OpenError;
use crate::membership::configuration::ClusterConfiguration;

/// The node that a forced recovery keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The node's ID.
    pub id: u64,
    /// The term and index of the node's newest entry. The node with the highest has lost the least.
    pub newest: (u32, u64),
    /// The IDs and addresses of the members that are removed.
    pub removed: Vec<(u64, String)>,
    /// The data groups. The caller fills in the newest entry of each local replica.
    pub groups: Vec<(GroupId, Option<(u32, u64)>)>,
    /// The queues that lose all their messages. The caller adds them from [`recreate_groups`].
    pub emptied: Vec<AbsentQueue>,
}

impl Survivor {
    /// The data groups of which the node has no replica.
    pub fn lacking(&self) -> impl Iterator<Item = GroupId> {
        self.groups
            .iter()
            .filter(|it| it.1.is_none())
            .map(|it| it.0)
    }
}

/// Commits all entries of a stopped member, and removes the other members. The cluster keeps its
/// ID, so a removed node that returns learns of its removal and stops.
///
/// # Errors
/// The directory cannot be opened or written, or has no complete state of a cluster.
pub fn force_recover<D: Disk>(
    disk: Arc<D>,
    config: NodeConfig,
    now: Millis,
) -> Result<Survivor, OpenError> {
    let instance = config.log.log_id;
    let mut follower = Follower::open(disk, config, now, &mut |_| ())?;
    let entries = follower.store().entries();
    let entries = entries.ok_or_else(|| refused("it belongs to no cluster"))?;
    let last = entries.last();
    if !entries.is_stable_at(last) {
        let problem = "it has only a part of its cluster's state; use another node";
        return Err(refused(problem));
    }
    let term = entries.last_term();
    let found = ClusterConfiguration::decode(entries.newest_configuration())
        .and_then(|it| alone(it, instance));
    let (configuration, id, removed) =
        found.ok_or_else(|| refused("it was removed from its cluster; use another node"))?;
    force_configuration(&mut follower, &configuration, now)?;
    Ok(Survivor {
        id: id.0,
        newest: (term, last),
        removed,
        groups: configuration.plans().map(|it| (it.0, None)).collect(),
        emptied: Vec::new(),
    })
}

/// Marks the `lost` data groups to be created again, with their queues but without messages, and
/// returns those queues. Call it after [`force_recover`] of the meta group.
///
/// # Errors
/// The directory cannot be opened or written.
pub fn recreate_groups<D: Disk>(
    disk: Arc<D>,
    config: NodeConfig,
    now: Millis,
    lost: &[GroupId],
) -> Result<Vec<AbsentQueue>, OpenError> {
    let mut follower = Follower::open(disk, config, now, &mut |_| ())?;
    let entries = follower.store().entries();
    let state = entries
        .filter(|it| it.applied() == it.last())
        .and_then(|it| {
            let configuration = ClusterConfiguration::decode(it.newest_configuration())?;
            let queues = follower.replica()?.recreate_queues(lost);
            Some((configuration, queues, it.last_term(), it.last()))
        });
    let (mut configuration, queues, term, last) =
        state.ok_or_else(|| refused("its log has entries that are not committed"))?;
    // Log the queues before the plans, or the leader would delete a queue that its recreated group
    // lacks.
    for (index, (_, record)) in (last + 1..).zip(&queues) {
        let mut log = follower.store_mut().replicated_log();
        log.append((term, index), false, record, last);
    }
    for (group, plan) in (1..=u8::MAX).map(GroupId).zip(&mut configuration.groups) {
        plan.is_founded &= !lost.contains(&group);
    }
    force_configuration(&mut follower, &configuration, now)?;
    Ok(queues.into_iter().map(|it| it.0).collect())
}

fn force_configuration<D: Disk>(
    follower: &mut Follower<D>,
    configuration: &ClusterConfiguration,
    now: Millis,
) -> Result<(), OpenError> {
    follower
        .store_mut()
        .replicated_log()
        .force_configuration(&configuration.encode());
    while let Some(job) = follower.store_mut().take_flush() {
        follower.on_flushed(now, job.run());
    }
    let store = follower.store();
    if store.failed().is_some() || store.undurable_bytes() > 0 {
        let problem = store
            .failed()
            .map(str::to_owned)
            .or_else(|| store.storage_problem());
        let problem = problem.unwrap_or_default();
        return Err(refused(&format!("its log cannot be written: {problem}")));
    }
    Ok(())
}

fn refused(problem: &str) -> OpenError {
    OpenError::Refused(problem.to_owned())
}

type Removed = Vec<(u64, String)>;

fn alone(
    mut configuration: ClusterConfiguration,
    instance: u128,
) -> Option<(ClusterConfiguration, NodeId, Removed)> {
    let own_id = configuration.id_of(instance)?;
    let others = configuration.nodes.extract_if(.., |id, _| *id != own_id);
    let removed = others.map(|(id, node)| (id.0, node.info.address)).collect();
    let own = configuration.nodes.get_mut(&own_id)?;
    (own.membership, own.is_draining) = (Membership::Voter, false);
    own.is_retiring = false;
    for plan in &mut configuration.groups {
        (plan.leader, plan.replicas) = (own_id, vec![own_id]);
    }
    Some((configuration, own_id, removed))
}
