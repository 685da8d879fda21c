use tanda_engine::NodeInfo;

use super::{availability::*, *};

/// Node 1's view of three voters and the learner 4.
pub(in crate::http) fn view(state: OwnState, leader: Option<u64>, down: &[u64]) -> ClusterView {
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
    let cause = |state, down| alert(&view(state, None, down)).map(|it| it.cause);
    assert_eq!(cause(OwnState::Current, &[]), None);
    let degraded = "This node does not reach node 4.";
    assert_eq!(cause(OwnState::Current, &[4]).unwrap(), degraded);
    let lost =
        "The quorum is lost: this node needs 2 of the 3 voters, and does not reach nodes 2, 3.";
    assert_eq!(cause(OwnState::Stale, &[2, 3, 4]).unwrap(), lost);
}

#[test]
fn a_voter_is_critical_if_the_others_are_no_majority() {
    assert!(!is_quorum_critical(&view(OwnState::Current, None, &[4])));
    let mut degraded = view(OwnState::Current, None, &[3]);
    assert!(is_quorum_critical(&degraded));
    degraded.own_id = Some(NodeId(4));
    assert!(!is_quorum_critical(&degraded));
}

#[test]
fn outdated_credentials_only_read_the_state_of_the_node() {
    for path in [PATH, "/metrics", "/api/nodes", "/api/health/checks/alarms"] {
        assert!(is_local(path, true) && !is_local(path, false), "{path}");
    }
    for path in ["/api/users", "/api/tanda/backup", "/api/connections"] {
        assert!(!is_local(path, true), "{path}");
    }
}
