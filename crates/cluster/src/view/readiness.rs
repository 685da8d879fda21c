//! Decides when a node has caught up after its start, so that the next node may restart.

use std::collections::BTreeMap;

use tanda_model::{ClusterView, GroupId, GroupView, Membership, Millis, NodeView, OwnState};

/// How long the node waits for a group without a leader; longer than an election.
const LEADER_WAIT_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Readiness {
    /// When each group last had a leader, or when the wait for it began.
    led_at: BTreeMap<GroupId, Millis>,
    has_caught_up: bool,
}

impl Readiness {
    /// Computes [`ClusterView::has_caught_up`]. Once true it stays true, because one broken group
    /// would otherwise take every node out of a load balancer.
    pub(crate) fn update(&mut self, now: Millis, view: &ClusterView) -> bool {
        let own = view.own_id.and_then(|id| view.node(id));
        let is_waiting = !self.has_caught_up && view.own_state == OwnState::Current;
        let Some(own) = own.filter(|_| is_waiting) else {
            return self.has_caught_up;
        };
        let replication = view
            .nodes
            .iter()
            .map(|it| it.info.replication as usize)
            .max();
        // A node that is short of disk space or draining may never get a vote or a new replica, so
        // it does not wait for them.
        let may_vote = !own.is_disk_short && !own.is_draining;
        let wanted = replication.filter(|_| may_vote).unwrap_or(0);
        self.has_caught_up = own.membership == Membership::Voter || view.voters().count() >= wanted;
        for group in &view.groups {
            let led_at = self.led_at.entry(group.id).or_insert(now);
            if group.leader.is_some() {
                *led_at = now;
            }
            let planned = group.planned.iter().filter(|id| view.node(**id).is_some());
            // A node with a new disk is in no plan yet, so it also waits for groups that lack a
            // replica.
            let is_needed = group.planned.contains(&own.id) || planned.count() < wanted;
            self.has_caught_up &=
                !is_needed || is_up(group, own) || led_at.after_ms(LEADER_WAIT_MS) <= now;
        }
        self.has_caught_up
    }
}

fn is_up(group: &GroupView, own: &NodeView) -> bool {
    let mut up = group
        .replicas
        .iter()
        .filter(|it| it.node == own.id && it.is_up);
    group.leader.is_some() && up.any(|it| it.membership == Membership::Voter || own.is_disk_short)
}

#[cfg(test)]
mod tests {
    use tanda_model::{NodeId, NodeInfo, NodeRole, ReplicaView};

    use super::*;

    fn view(leader: Option<u64>, is_up: bool) -> ClusterView {
        let (id, membership) = (NodeId(1), Membership::Voter);
        ClusterView {
            own_id: Some(id),
            own_state: OwnState::Current,
            nodes: vec![NodeView {
                id,
                info: NodeInfo {
                    replication: 1,
                    ..NodeInfo::default()
                },
                membership,
                is_draining: false,
                is_reachable: true,
                is_disk_short: false,
                is_memory_short: false,
                is_caught_up: true,
                is_damaged: false,
                role: NodeRole::Follower,
                lag_entries: 0,
                clock_skew_ms: 0,
            }],
            groups: vec![GroupView {
                id: GroupId(1),
                leader: leader.map(NodeId),
                planned_leader: id,
                planned: vec![id],
                replicas: vec![ReplicaView {
                    node: id,
                    membership,
                    is_up,
                    lag_entries: 0,
                }],
            }],
            ..ClusterView::default()
        }
    }

    #[test]
    fn a_node_waits_for_its_replica_through_an_election_and_then_stays_ready() {
        let mut readiness = Readiness::default();
        for (at, leader, is_up, expected) in [
            (0, None, true, false),
            (60_000, Some(2), false, false),
            (61_000, None, false, false),
            (62_000, Some(3), true, true),
            (63_000, Some(3), false, true),
        ] {
            assert_eq!(
                readiness.update(Millis(at), &view(leader, is_up)),
                expected,
                "{at}"
            );
        }
    }

    #[test]
    fn a_group_without_a_leader_delays_a_node_only_briefly() {
        let mut readiness = Readiness::default();
        let ready = [0, LEADER_WAIT_MS].map(|at| readiness.update(Millis(at), &view(None, false)));
        assert_eq!(ready, [false, true]);
    }

    #[test]
    fn a_node_waits_for_the_replica_that_it_must_replace() {
        let mut view = view(Some(2), false);
        view.groups[0].planned = vec![NodeId(9)];
        assert!(!Readiness::default().update(Millis(0), &view));
    }
}
