//! Which groups stand still, and what stopping this node would do to the others.

use std::{iter::once, sync::Arc, time::Duration};

use tanda_model::{ClusterView, GroupId, GroupView, Membership, Millis, NodeFault, NodeId};
use tanda_runtime::client::LocalClient;
use tokio::time::timeout;

use super::outage::names;

/// How long a status waits for an election or a handover.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// The nodes take turns to stop. A node may stop only in the first part of its turn, so that the
/// next one has learnt of it.
const TURN_MS: u64 = 5_000;
const TURN_OPEN_MS: u64 = 1_000;

/// The voters of one group.
struct Quorum {
    group: GroupId,
    has_leader: bool,
    voters: Vec<Voter>,
}

struct Voter {
    id: NodeId,
    is_up: bool,
}

impl Quorum {
    /// The meta group comes first.
    fn all(view: &ClusterView) -> impl Iterator<Item = Self> {
        let meta = Self {
            group: GroupId::META,
            has_leader: view.leader.is_some(),
            voters: view
                .voters()
                .map(|it| Voter {
                    id: it.id,
                    is_up: it.is_caught_up && !it.is_damaged,
                })
                .collect(),
        };
        once(meta).chain(view.groups.iter().map(Self::of))
    }

    fn of(group: &GroupView) -> Self {
        let voters = group
            .replicas
            .iter()
            .filter(|it| it.membership == Membership::Voter);
        let mut voters: Vec<_> = voters
            .map(|it| Voter {
                id: it.node,
                is_up: it.is_up,
            })
            .collect();
        // No leader has reported since this node started.
        if voters.is_empty() {
            voters.extend(group.planned.iter().map(|&id| Voter { id, is_up: false }));
        }
        Self {
            group: group.id,
            has_leader: group.leader.is_some(),
            voters,
        }
    }

    fn has_majority(&self, counts: impl Fn(&Voter) -> bool) -> bool {
        2 * self.voters.iter().filter(|it| counts(it)).count() > self.voters.len()
    }

    /// For the meta group, the node's lease already proves the quorum.
    fn is_stalled(&self) -> bool {
        !self.has_leader || !self.group.is_meta() && !self.has_majority(|voter| voter.is_up)
    }

    /// Why the group does not serve, although it has a leader and a quorum.
    fn leader_problem(&self, view: &ClusterView) -> Option<String> {
        let leader = view.leader_of(self.group)?;
        let unfitness = view.unfit.get(&leader).filter(|it| !it.is_recovering);
        let has = |fault| unfitness.is_some_and(|it| it.fault == fault);
        if view.suspended_groups.contains(&self.group)
            || has(NodeFault::NoPolicyLease) && !self.group.is_meta()
        {
            return Some(format!(
                "has no policy lease from the meta leader for node {leader}"
            ));
        }
        has(NodeFault::LargePackets).then(|| format!("cannot replicate from node {leader}"))
    }

    fn is_reachable(&self, view: &ClusterView) -> bool {
        self.has_majority(|voter| view.node(voter.id).is_some_and(|it| it.is_reachable))
    }

    fn includes(&self, node: Option<NodeId>) -> bool {
        self.voters.iter().any(|it| Some(it.id) == node)
    }
}

/// This node's view once no group is about to get a leader, so that a handover is no outage.
pub(crate) async fn settled_view(client: &LocalClient) -> Option<Arc<ClusterView>> {
    let mut views = client.cluster()?;
    let is_settled = |view: &Arc<ClusterView>| {
        !Quorum::all(view).any(|it| it.is_stalled() && it.is_reachable(view))
    };
    drop(timeout(ELECTION_TIMEOUT, views.wait_for(is_settled)).await);
    Some(Arc::clone(&views.borrow()))
}

/// Names every group that has no quorum, or no leader that can serve; `None` if there is none.
pub(crate) fn stalled_groups(view: &ClusterView) -> Option<String> {
    let describe = |it: Quorum| {
        let problem = match (it.is_stalled(), it.has_leader) {
            (false, _) => it.leader_problem(view)?,
            (true, true) => "has no quorum of replicas that are up".to_owned(),
            (true, false) => "has no leader".to_owned(),
        };
        let problem = if it.is_reachable(view) {
            &problem
        } else {
            "has lost its quorum"
        };
        Some(format!("group {} {problem}", it.group))
    };
    let all: Vec<_> = Quorum::all(view).filter_map(describe).collect();
    let whose = if all.len() == 1 { "its" } else { "their" };
    let missing = names(view.nodes.iter().filter(|it| !it.is_reachable));
    let missing = missing
        .map(|it| format!("; this node does not reach {it}"))
        .unwrap_or_default();
    (!all.is_empty()).then(|| format!("{}, so {whose} queues stand still{missing}", all.join(", ")))
}

/// Whether a group needs this node for its quorum, or to elect a leader.
pub(crate) fn is_critical(view: &ClusterView) -> bool {
    Quorum::all(view)
        .filter(|it| it.includes(view.own_id))
        .any(|it| {
            // Only its leader knows which replicas of a data group are up.
            let is_known = it.has_leader || it.group.is_meta();
            !is_known || !it.has_majority(|voter| voter.is_up && Some(voter.id) != view.own_id)
        })
}

/// Whether this node would be the only missing voter of each of its groups, even if other nodes
/// ask at the same time. A node without a quorum has nothing to protect.
pub(crate) fn may_stop(view: &ClusterView, wall_now: Millis) -> bool {
    if view.nodes.len() <= 1 || !view.has_quorum() {
        return true;
    }
    // All nodes use the leader's clock.
    let Some(leader) = view.leader.and_then(|id| view.node(id)) else {
        return false;
    };
    let now_ms = wall_now.0.saturating_add_signed(leader.clock_skew_ms);
    let turn = usize::try_from(now_ms / TURN_MS % view.nodes.len() as u64).unwrap_or(0);
    let is_turn = view.nodes.get(turn).map(|it| it.id) == view.own_id;
    // A group of fewer than three voters can never spare one, so this does not ask for a majority.
    let mut own = Quorum::all(view).filter(|it| it.includes(view.own_id));
    let are_others_up = own.all(|it| {
        it.has_leader
            && it
                .voters
                .iter()
                .all(|voter| voter.is_up || Some(voter.id) == view.own_id)
    });
    is_turn && now_ms % TURN_MS < TURN_OPEN_MS && are_others_up
}
