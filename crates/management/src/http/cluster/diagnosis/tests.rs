use tanda_model::OwnState;

use super::*;
use crate::http::cluster::{
    outage::{Outage, alerts},
    quorum::stalled_groups,
    tests::{add_links, add_unfit, view, with_group},
};

const TO_3: &[(u64, u64)] = &[(1, 3), (2, 3)];
const OF_3: &[(u64, u64)] = &[(1, 3), (2, 3), (3, 1), (3, 2)];
const RING: &[(u64, u64)] = &[(1, 2), (2, 3), (3, 1)];

fn texts(view: &ClusterView) -> Vec<String> {
    let all = alerts(view).into_iter();
    all.map(|it| format!("{} {}", it.cause, it.advice))
        .collect()
}

#[track_caller]
fn only_text(view: &ClusterView) -> String {
    let [text] = texts(view).try_into().unwrap();
    text
}

#[test]
fn links_with_one_cause_are_one_finding_that_names_their_node() {
    use LinkFault::{Blocked, Dns, LargePackets, Loss, WrongPeer};
    for (fault, links, suspects, expected) in [
        (WrongPeer, TO_3, &[3][..], "at the address of node 3."),
        (Dns, &[(1, 2), (1, 3)], &[1], "nodes 2, 3 fail on node 1."),
        (Dns, RING, &[1, 2, 3], "look-ups for nodes 1, 2, 3"),
        (Blocked, TO_3, &[3], "from nodes 1, 2 to node 3."),
        (Blocked, &[(1, 3)], &[3], "Open the cluster port of node 3"),
        (LargePackets, OF_3, &[3], "packets to and from node 3"),
        (Loss, &[(1, 2), (2, 1)], &[1, 2], "between nodes 1, 2."),
    ] {
        let mut view = with_group(Some(2), &[]);
        add_links(&mut view, fault, links);
        let text = only_text(&view);
        assert!(text.contains(expected), "{text}");
        let diagnosis = Diagnosis::of(&view);
        let found = (1..=4).filter(|id| diagnosis.faults_of(NodeId(*id)) == [link_fault(fault)]);
        assert_eq!(found.collect::<Vec<_>>(), suspects, "{text}");
        assert_eq!((Outage::of(&view), stalled_groups(&view)), (None, None));
    }
}

#[test]
fn faults_that_share_a_node_are_one_finding() {
    let mut view = with_group(Some(2), &[]);
    add_links(&mut view, LinkFault::Blocked, &[(1, 3)]);
    add_links(&mut view, LinkFault::Loss, &[(3, 2)]);
    add_unfit(&mut view, 3, NodeFault::CannotCommit);
    view.relays.push((NodeId(3), NodeId(2)));
    let text = only_text(&view);
    for part in [
        "blocked",
        "loss",
        "not commit",
        "through node 2",
        "node 3 will lead only",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    add_unfit(&mut view, 4, NodeFault::Flapping);
    assert_eq!(texts(&view).len(), 2);
}

#[test]
fn a_known_cause_replaces_the_advice_to_start_nodes() {
    use OwnState::{CatchingUp, Current, Stale};
    for mut view in [
        view(Stale, None, &[2, 3]),
        view(Stale, Some(2), &[]),
        view(CatchingUp, Some(2), &[]),
        view(Current, Some(2), &[3]),
        with_group(None, &[]),
    ] {
        add_links(&mut view, LinkFault::WrongPeer, &[(1, 2), (1, 3)]);
        let text = only_text(&view).to_lowercase();
        assert!(
            text.contains("wrong node") && text.contains("dns record"),
            "{text}"
        );
        assert!(!text.contains("start"), "{text}");
    }
}

#[test]
fn a_fault_does_not_hide_a_node_that_is_down() {
    let mut lost = view(OwnState::Stale, None, &[2, 3]);
    add_unfit(&mut lost, 1, NodeFault::CannotCommit);
    assert!(only_text(&lost).contains("Start the missing nodes"));
    add_links(&mut lost, LinkFault::Dns, &[(1, 2)]);
    assert!(only_text(&lost).ends_with("also check the state of node 3."));
    let mut degraded = view(OwnState::Current, Some(2), &[3]);
    add_links(&mut degraded, LinkFault::Loss, &[(1, 2)]);
    assert!(texts(&degraded)[1].contains("does not reach node 3."));
}

#[test]
fn disks_recovering_nodes_and_former_members_are_no_findings() {
    let mut view = with_group(Some(2), &[]);
    add_unfit(&mut view, 1, NodeFault::SlowDisk);
    add_unfit(&mut view, 2, NodeFault::LargePackets).is_recovering = true;
    add_unfit(&mut view, 3, NodeFault::StalledDisk);
    add_links(&mut view, LinkFault::Dns, &[(1, 9)]);
    assert_eq!(texts(&view), [""; 0]);
}

#[test]
fn a_group_stands_still_while_its_leader_cannot_serve() {
    for (fault, is_stalled) in [
        (NodeFault::LargePackets, true),
        (NodeFault::NoPolicyLease, true),
        (NodeFault::Loss, false),
        (NodeFault::Flapping, false),
    ] {
        let mut view = with_group(Some(4), &[]);
        add_unfit(&mut view, 4, fault);
        assert_eq!(stalled_groups(&view).is_some(), is_stalled, "{fault:?}");
        assert!(only_text(&view).contains("node 4"), "{fault:?}");
        // This node stays ready.
        assert_eq!(Outage::of(&view), None);
        view.groups[0].leader = Some(NodeId(1));
        assert_eq!(stalled_groups(&view), None);
    }
}
