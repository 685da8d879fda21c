//! The steps toward a change that an operator has requested.

use tanda_model::{ClusterChange, ClusterChangeError, GroupId, GroupView, Membership, NodeId};

use super::{Action, LeaderView, refused};
use crate::fitness::Grade;
use crate::membership::configuration::{ClusterConfiguration, ConfiguredNode};

pub(super) struct RequestedSteps<'a> {
    pub(super) view: LeaderView<'a>,
    /// A retiring node may still have clients that are about to leave it.
    pub(super) must_linger: bool,
}

impl RequestedSteps<'_> {
    /// The next step of a change; `None` if it has taken effect.
    pub(super) fn step_toward(
        &self,
        change: ClusterChange,
    ) -> Result<Option<Action>, ClusterChangeError> {
        use ClusterChange::{CancelDrain, Drain, Finalize, MoveGroup, MoveLeader, Remove};
        let (Drain(id) | CancelDrain(id) | MoveLeader(id) | MoveGroup(_, id) | Remove(id)) = change
        else {
            return Ok(self.finalized().map_err(refused)?.map(Action::Commit));
        };
        let mut configuration = self.view.configuration.clone();
        let Some(node) = configuration.nodes.get_mut(&id) else {
            let is_done = change == Remove(id) && self.view.configuration.was_removed(id);
            return is_done
                .then_some(None)
                .ok_or(ClusterChangeError::NodeNotFound);
        };
        let hand_over = || {
            let successor = self.view.succession.successor();
            successor
                .map(Action::HandOver)
                .ok_or_else(|| self.no_successor())
        };
        match change {
            Drain(_) if id == self.view.own_id && node.is_draining => return hand_over().map(Some),
            Drain(_) if id == self.view.own_id => node.is_draining = hand_over().map(|_| true)?,
            Drain(_)
                if node.is_draining && self.view.groups.iter().any(|it| it.leader == Some(id)) =>
            {
                return Ok(Some(Action::Wait));
            }
            Drain(_) => node.is_draining = true,
            CancelDrain(_) => (node.is_draining, node.is_retiring) = (false, false),
            MoveGroup(group, _) => return self.move_group(group, id),
            MoveLeader(_) if id == self.view.own_id => {}
            Finalize => {}
            // Fila reports `NodeNotFound` for a node outside the queue's group.
            MoveLeader(_) if node.membership == Membership::Learner => {
                return Err(ClusterChangeError::NodeNotFound);
            }
            MoveLeader(_) if node.is_draining => {
                return Err(refused(format!(
                    "node {id} is drained; cancel its drain first"
                )));
            }
            MoveLeader(_) if self.is_unfit(id) => return Err(self.unfit(id)),
            MoveLeader(_) if self.view.succession.would_keep_leading(id) => {
                return Ok(Some(Action::HandOver(id)));
            }
            MoveLeader(_) => {
                return Err(refused(format!(
                    "node {id} is unreachable, catching up or short of disk space; try again later"
                )));
            }
            Remove(_) if self.must_retire(id)? => {
                self.view.without(id).map_err(refused)?;
                if core::mem::replace(&mut node.is_retiring, true) {
                    return Ok(Some(Action::Wait));
                }
            }
            Remove(_) if node.is_retiring && self.must_linger && id != self.view.own_id => {
                return Ok(Some(Action::Wait));
            }
            Remove(_) => {
                configuration = self.view.without(id).map_err(refused)?;
                if id == self.view.own_id {
                    return hand_over().map(Some);
                }
            }
        }
        Ok((configuration != *self.view.configuration).then_some(Action::Commit(configuration)))
    }

    fn move_group(&self, group: GroupId, id: NodeId) -> Result<Option<Action>, ClusterChangeError> {
        let mut configuration = self.view.configuration.clone();
        let at = usize::from(group.0).wrapping_sub(1);
        let found = configuration
            .groups
            .get_mut(at)
            .zip(self.view.groups.get(at));
        // Fila reports `NodeNotFound` for a node outside the queue's group.
        let (plan, seen) = found
            .filter(|it| it.0.replicas.contains(&id))
            .ok_or(ClusterChangeError::NodeNotFound)?;
        // The planner would undo a move to any unfit node, even if this one is no fitter.
        let members = self.view.succession;
        let is_running = members.is_up(id) || members.is_caught_up(id);
        if is_running && members.grade(id) != Grade::Fit && seen.leader != Some(id) {
            return Err(self.unfit(id));
        }
        // The planner would undo a move to a node that is not up.
        let is_up = self.view.succession.is_up(id)
            && seen.replicas.iter().any(|it| it.node == id && it.is_up);
        if self.view.configuration.is_draining(id) || !is_up {
            return Err(refused(format!(
                "node {id} is drained, unreachable or catching up; try again once it is up"
            )));
        }
        Ok(match core::mem::replace(&mut plan.leader, id) == id {
            true => (seen.leader != Some(id)).then_some(Action::Wait),
            false => Some(Action::Commit(configuration)),
        })
    }

    fn no_successor(&self) -> ClusterChangeError {
        let LeaderView {
            configuration,
            succession,
            own_id,
            ..
        } = self.view;
        let reasons = configuration.voters().filter(|it| *it != own_id).map(|id| {
            let grade = succession.grade(id);
            let reason = if configuration.is_draining(id) {
                "is drained"
            } else if grade > Grade::TOLERABLE {
                grade.describe()
            } else {
                "is unreachable, stopping or catching up"
            };
            format!("; node {id} {reason}")
        });
        refused(format!(
            "no other node can lead in place of node {own_id}{}; start another voter, cancel its \
             drain, or wait until it has recovered",
            String::from_iter(reasons)
        ))
    }

    /// Whether a node runs, but is a worse leader than this one.
    fn is_unfit(&self, id: NodeId) -> bool {
        let members = self.view.succession;
        members.is_caught_up(id) && members.grade(id) > members.own_grade
    }

    fn unfit(&self, id: NodeId) -> ClusterChangeError {
        let fault = self.view.succession.grade(id).describe();
        refused(format!(
            "node {id} {fault}, and would hand the leadership over again; choose another node"
        ))
    }

    /// Whether data groups must move their replicas off a node before it is removed.
    fn must_retire(&self, id: NodeId) -> Result<bool, ClusterChangeError> {
        let node = self.view.configuration.nodes.get(&id);
        if node.is_some_and(|it| it.is_retiring)
            && self.view.configuration.replication() > 1
            && self.view.groups.iter().any(|it| may_need(it, id))
        {
            return Ok(true);
        }
        let has_replica = |it: &&GroupView| {
            it.planned.contains(&id) || it.replicas.iter().any(|it| it.node == id)
        };
        let mut groups = self.view.groups.iter().filter(has_replica);
        if id == self.view.own_id || self.view.peers.is_reachable(self.view.now, id) {
            return Ok(groups.next().is_some());
        }
        groups
            .find(|it| needs_election_without(it, id))
            .map_or(Ok(false), |it| {
                let group = it.id;
                Err(refused(format!(
                    "group {group} has no leader, and may need the replica on node {id}; \
                     start its nodes, or try again after its election"
                )))
            })
    }

    /// The next step in the removal of a node whose replicas have moved.
    pub(super) fn retire(&self) -> Option<Action> {
        let (id, _) = self
            .view
            .configuration
            .nodes
            .iter()
            .find(|(_, it)| it.is_retiring)?;
        let action = self.step_toward(ClusterChange::Remove(*id)).ok()?;
        action.filter(|it| !matches!(it, Action::Wait))
    }

    /// The configuration raised to the newest cluster version; `None` if it has that version.
    fn finalized(&self) -> Result<Option<ClusterConfiguration>, String> {
        let versions = self
            .view
            .configuration
            .nodes
            .values()
            .map(|it| it.info.version);
        let Some(version) = versions
            .max()
            .filter(|it| *it > self.view.configuration.version)
        else {
            return Ok(None);
        };
        for (id, ConfiguredNode { info, .. }) in &self.view.configuration.nodes {
            if *id != self.view.own_id && self.view.peers.live_status(self.view.now, *id).is_none()
            {
                return Err(format!(
                    "node {id} is unreachable; start or remove it first"
                ));
            }
            if !info.supports(version) {
                return Err(format!(
                    "node {id} runs release {}, which lacks cluster version {version}; upgrade it \
                     first",
                    info.release
                ));
            }
        }
        Ok(Some(self.view.configuration.with_version(version)))
    }
}

/// The plans omit a retiring node, and only a group's leader reports where its replicas are.
fn may_need(group: &GroupView, retiring: NodeId) -> bool {
    group.leader.is_none() || !group.can_spare(retiring)
}

/// A group can still list a node as its leader when that node becomes unreachable.
fn needs_election_without(group: &GroupView, unreachable: NodeId) -> bool {
    group.leader.is_none_or(|it| it == unreachable) && group.planned.len() > 1
}

#[cfg(test)]
mod tests {
    use tanda_model::ReplicaView;

    use super::*;

    #[test]
    fn a_group_that_lists_a_leader_can_still_need_a_node() {
        let nodes = [1, 2, 3].map(NodeId);
        let replica = |node| ReplicaView {
            node,
            membership: Membership::Voter,
            is_up: true,
            lag_entries: 0,
        };
        let mut group = GroupView {
            id: GroupId(1),
            leader: Some(NodeId(1)),
            planned_leader: NodeId(1),
            planned: nodes.to_vec(),
            replicas: nodes.map(replica).to_vec(),
        };
        assert_eq!(
            nodes.map(|it| needs_election_without(&group, it)),
            [true, false, false]
        );
        assert_eq!(nodes.map(|it| may_need(&group, it)), [false; 3]);
        group.replicas[2].is_up = false;
        assert_eq!(nodes.map(|it| may_need(&group, it)), [true, true, false]);
    }
}
