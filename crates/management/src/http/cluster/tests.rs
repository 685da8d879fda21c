use tanda_model::{
    FaultyLink, GroupId, GroupView, LinkFault, Membership, Millis, NodeFault, NodeInfo, NodeRole,
    NodeTimings, NodeView, OwnState, ReplicaView, Unfitness,
};

use super::{outage::*, quorum::*, *};

/// Node 1's view of three voters and the learner 4.
pub(crate) fn view(state: OwnState, leader: Option<u64>, down: &[u64]) -> ClusterView {
    let node = |id| NodeView {
        id: NodeId(id),
        info: NodeInfo::default(),
        membership: if id == 4 {
            Membership::Learner
        } else {
            Membership::Voter
        },
        is_draining: false,
        is_reachable: !down.contains(&id),
        is_disk_short: false,
        is_memory_short: false,
        is_caught_up: !down.contains(&id),
        is_damaged: false,
        role: NodeRole::Follower,
        lag_entries: id,
        clock_skew_ms: -1500,
    };
    ClusterView {
        own_id: Some(NodeId(1)),
        own_state: state,
        leader: leader.map(NodeId),
        nodes: [1, 2, 3, 4].map(node).into(),
        ..ClusterView::default()
    }
}

pub(crate) fn add_links(view: &mut ClusterView, fault: LinkFault, links: &[(u64, u64)]) {
    let links = links.iter().map(|&(from, to)| FaultyLink {
        from: NodeId(from),
        to: NodeId(to),
        fault,
    });
    view.faulty_links.extend(links);
}

pub(crate) fn add_unfit(view: &mut ClusterView, id: u64, fault: NodeFault) -> &mut Unfitness {
    view.unfit.entry(NodeId(id)).or_insert(Unfitness {
        fault,
        is_recovering: false,
    })
}

#[test]
fn each_state_has_its_outage() {
    use OwnState::{CatchingUp, Current, Joining, Stale, Stopped};
    for (state, leader, down, code) in [
        (Current, Some(2), &[3][..], None),
        // An election.
        (Current, None, &[3], None),
        (Current, None, &[2, 3], Some("no_quorum")),
        (Stale, None, &[2, 3], Some("no_quorum")),
        (Stale, Some(2), &[], Some("no_leader")),
        (CatchingUp, Some(2), &[], Some("catching_up")),
        (Joining(String::new()), None, &[], Some("starting")),
        (Stopped(String::new()), None, &[], Some("stopped")),
    ] {
        let view = view(state, leader, down);
        assert_eq!(Outage::of(&view).map(|it| it.code), code, "{view:?}");
    }
}

#[test]
fn alerts_name_the_missing_nodes() {
    let cause = |state, down| alerts(&view(state, Some(2), down)).pop().map(|it| it.cause);
    assert_eq!(cause(OwnState::Current, &[]), None);
    let degraded = "This node does not reach node 4.";
    assert_eq!(cause(OwnState::Current, &[4]).unwrap(), degraded);
    let lost =
        "The quorum is lost: this node needs 2 of the 3 voters, and does not reach nodes 2, 3.";
    assert_eq!(cause(OwnState::Stale, &[2, 3, 4]).unwrap(), lost);
}

/// Node 2 is 40 ms away, and has a slow disk.
pub(crate) fn with_slow_disk(mut view: ClusterView) -> ClusterView {
    let timings = NodeTimings {
        round_trip_ms: Some(40),
        sync_ms: Some(300),
        is_disk_slow: true,
    };
    view.timings.insert(NodeId(2), timings);
    view
}

#[test]
fn an_alert_names_a_slow_disk() {
    let view = view(OwnState::Current, Some(1), &[]);
    assert_eq!(slow_disks(&view).count(), 0);
    let view = with_slow_disk(view);
    let causes: Vec<_> = slow_disks(&view).map(|it| it.cause).collect();
    let expected = "The disk of node 2 counts as slow; a sync now takes 300 ms.";
    assert_eq!(causes, [expected]);
}

#[test]
fn a_voter_is_critical_if_the_others_are_no_majority() {
    assert!(!is_critical(&view(OwnState::Current, None, &[4])));
    let mut degraded = view(OwnState::Current, None, &[3]);
    assert!(is_critical(&degraded));
    degraded.own_id = Some(NodeId(4));
    assert!(!is_critical(&degraded));
}

/// All nodes are reachable, and group 1 has its replicas on nodes 1, 2 and 4.
pub(crate) fn with_group(leader: Option<u64>, lagging: &[u64]) -> ClusterView {
    let replica = |id| ReplicaView {
        node: NodeId(id),
        membership: Membership::Voter,
        is_up: !lagging.contains(&id),
        lag_entries: 0,
    };
    let groups = vec![GroupView {
        id: GroupId(1),
        leader: leader.map(NodeId),
        planned_leader: NodeId(2),
        planned: [1, 2, 4].map(NodeId).into(),
        replicas: [1, 2, 4].map(replica).into(),
    }];
    ClusterView {
        groups,
        ..view(OwnState::Current, Some(2), &[])
    }
}

#[test]
fn a_group_stands_still_without_a_leader_or_a_majority_that_is_up() {
    assert_eq!(stalled_groups(&with_group(Some(2), &[4])), None);
    for (view, text) in [
        (with_group(None, &[]), "group 1 has no leader"),
        (with_group(Some(2), &[1, 4]), "group 1 has no quorum"),
        (view(OwnState::Current, None, &[]), "group 0 has no leader"),
    ] {
        assert!(stalled_groups(&view).unwrap().starts_with(text), "{text}");
    }
}

#[test]
fn a_group_stands_still_without_a_policy_lease() {
    let mut view = with_group(Some(1), &[]);
    view.suspended_groups.push(GroupId(1));
    let cause = stalled_groups(&view).unwrap();
    assert!(cause.starts_with("group 1 has no policy lease"), "{cause}");
}

#[test]
fn nodes_stop_in_turn_and_only_while_the_other_replicas_are_up() {
    let times = |view: &ClusterView, id| -> Vec<u64> {
        let view = ClusterView {
            own_id: Some(NodeId(id)),
            ..view.clone()
        };
        (20_000..60_000)
            .step_by(250)
            .filter(|at| may_stop(&view, Millis(*at)))
            .collect()
    };
    let [first, second] = [1, 2].map(|id| times(&with_group(Some(2), &[]), id));
    let gaps = first
        .iter()
        .flat_map(|a| second.iter().map(|b| a.abs_diff(*b)));
    assert!(gaps.min() >= Some(4_000));
    for view in [with_group(Some(2), &[4]), with_group(None, &[])] {
        assert!(is_critical(&view) && times(&view, 1).is_empty());
        assert!(!times(&view, 3).is_empty());
    }
}

#[test]
fn only_other_reachable_nodes_have_peer_alarms() {
    let mut view = view(OwnState::Current, Some(2), &[3]);
    view.nodes[..3]
        .iter_mut()
        .for_each(|it| it.is_memory_short = true);
    view.nodes[3].is_disk_short = true;
    let alarms: Vec<_> = peer_alarms(&view).map(|it| (it.0.id.0, it.1)).collect();
    assert_eq!(alarms, [(2, "memory"), (4, "disk")]);
}

#[test]
fn a_majority_in_one_zone_is_reported_only_if_there_are_three_zones() {
    for (names, is_reported) in [
        (["a", "a", "b", "c"], true),
        (["a", "b", "c", "a"], false),
        (["a", "a", "b", "b"], false),
        (["a", "a", "b", ""], false),
    ] {
        let mut view = view(OwnState::Current, Some(1), &[]);
        for (node, zone) in view.nodes.iter_mut().zip(names) {
            node.info.zone = zone.to_owned();
        }
        let majorities = Vec::from_iter(zones::majorities(&view));
        assert_eq!(majorities, [(GroupId::META, is_reported)], "{names:?}");
        assert_eq!(alerts(&view).len(), usize::from(is_reported), "{names:?}");
    }
}
