//! Forced recovery: one node continues alone, after a majority has lost its data.

use std::sync::Arc;

use tanda_engine::{Membership, Millis, NodeId};
use tanda_node::{Follower, NodeConfig};
use tanda_wal::Disk;

use crate::OpenError;
use crate::roster::Roster;

/// The node that a forced recovery keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The node's ID.
    pub id: u64,
    /// The term and index of its newest entry. Of several nodes, the highest has lost the least.
    pub newest: (u32, u64),
    /// The IDs and addresses of the members that are removed.
    pub removed: Vec<(u64, String)>,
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
    let refused = |problem: &str| OpenError::Refused(problem.to_owned());
    let instance = config.log.log_id;
    let mut follower = Follower::open(disk, config, now, &mut |_| ())?;
    let entries = follower.store().entries();
    let last = entries
        .ok_or_else(|| refused("it belongs to no cluster"))?
        .last();
    let entries = follower
        .store()
        .entries()
        .filter(|it| it.is_stable_at(last));
    let entries = entries
        .ok_or_else(|| refused("it has only a part of its cluster's state; use another node"))?;
    let term = entries.last_term();
    let found = Roster::decode(entries.newest_roster()).and_then(|it| alone(it, instance));
    let (roster, id, removed) =
        found.ok_or_else(|| refused("it was removed from its cluster; use another node"))?;
    follower
        .store_mut()
        .replicated_log()
        .force_roster(&roster.encode());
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
    Ok(Survivor {
        id: id.0,
        newest: (term, last),
        removed,
    })
}

type Removed = Vec<(u64, String)>;

fn alone(mut roster: Roster, instance: u128) -> Option<(Roster, NodeId, Removed)> {
    let own_id = roster.id_of(instance)?;
    let others = roster.nodes.extract_if(.., |id, _| *id != own_id);
    let removed = others.map(|(id, node)| (id.0, node.info.address)).collect();
    let own = roster.nodes.get_mut(&own_id)?;
    (own.membership, own.is_draining) = (Membership::Voter, false);
    own.is_retiring = false;
    Some((roster, own_id, removed))
}
