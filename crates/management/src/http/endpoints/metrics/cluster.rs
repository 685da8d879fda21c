//! Metrics of the cluster, as this node sees it.

use tanda_model::{ClusterView, GroupView, Membership, NodeFault, NodeTimings, NodeView, OwnState};

use crate::http::cluster::{
    diagnosis::{link_fault, node_fault},
    zones,
};
use crate::http::prometheus::families::Families;

type Value = fn(&NodeView) -> f64;

const PER_NODE: [(&str, &str, Value); 5] = [
    (
        "tanda_cluster_node_reachable",
        "1 if the node was heard within two seconds",
        |it| u8::from(it.is_reachable).into(),
    ),
    (
        "tanda_cluster_node_voter",
        "1 if the node counts toward the quorum",
        |it| u8::from(it.membership == Membership::Voter).into(),
    ),
    (
        "tanda_cluster_node_draining",
        "1 if the node is drained",
        |it| u8::from(it.is_draining).into(),
    ),
    (
        "tanda_cluster_node_lag_entries",
        "Committed entries that the node had not applied at its last report",
        |it| it.lag_entries as f64,
    ),
    (
        "tanda_cluster_node_clock_skew_seconds",
        "How far the node's clock is ahead of this node's",
        |it| it.clock_skew_ms as f64 / 1000.0,
    ),
];

type TimingValue = fn(&NodeTimings) -> Option<f64>;

const TIMINGS: [(&str, &str, TimingValue); 3] = [
    (
        "tanda_cluster_node_round_trip_seconds",
        "The round trip from this node to the node",
        |it| it.round_trip_ms.map(|ms| f64::from(ms) / 1000.0),
    ),
    (
        "tanda_cluster_node_sync_seconds",
        "The median duration of the node's latest syncs",
        |it| it.sync_ms.map(|ms| f64::from(ms) / 1000.0),
    ),
    (
        "tanda_cluster_node_disk_slow",
        "1 if the node hands over its groups because its syncs are slow",
        |it| Some(u8::from(it.is_disk_slow).into()),
    ),
];

type GroupValue = fn(&GroupView) -> u64;

const PER_GROUP: [(&str, &str, GroupValue); 3] = [
    (
        "tanda_cluster_group_leader_id",
        "The ID of the node that leads the group; 0 if none is known",
        |it| it.leader.unwrap_or_default().0,
    ),
    (
        "tanda_cluster_group_replicas_up",
        "Replicas that are reachable and have caught up; 0 without a leader",
        |it| {
            let up = it.replicas.iter().filter(|replica| replica.is_up);
            it.leader.map_or(0, |_| up.count() as u64)
        },
    ),
    (
        "tanda_cluster_group_lag_entries",
        "The largest number of committed entries that a replica had not applied",
        |it| {
            it.replicas
                .iter()
                .map(|it| it.lag_entries)
                .max()
                .unwrap_or(0)
        },
    ),
];

pub(super) fn add(out: &mut Families, view: &ClusterView, snapshots_received: u64) {
    let is_current = view.own_state == OwnState::Current;
    for (name, help, value) in [
        (
            "tanda_cluster_node_id",
            "This node's ID; 0 until it has joined",
            view.own_id.unwrap_or_default().0,
        ),
        (
            "tanda_cluster_leader_id",
            "The leader's ID; 0 if none is known",
            view.leader.unwrap_or_default().0,
        ),
        (
            "tanda_cluster_is_leader",
            "1 if this node leads",
            view.is_leader().into(),
        ),
        (
            "tanda_cluster_is_current",
            "1 if this node serves requests",
            is_current.into(),
        ),
        (
            "tanda_cluster_has_quorum",
            "1 if this node reaches a majority of the voters",
            view.has_quorum().into(),
        ),
        ("tanda_cluster_term", "The Raft term", view.term),
        (
            "tanda_cluster_commit_index",
            "The newest entry known to be committed",
            view.commit_index,
        ),
        (
            "tanda_cluster_leader_changes_total",
            "Leaders that this node has seen",
            view.leader_changes,
        ),
        (
            "tanda_cluster_elections_total",
            "Elections that this node has started",
            view.elections,
        ),
        (
            "tanda_cluster_snapshots_received_total",
            "Snapshots that this node has received",
            snapshots_received,
        ),
    ] {
        out.one(name, help, value);
    }
    for (name, help, value) in PER_GROUP {
        let family = out.family(name, help);
        for group in &view.groups {
            family.add(vec![("group", group.id.to_string())], value(group) as f64);
        }
    }
    let family = out.family(
        "tanda_cluster_group_zone_majority",
        "1 if one zone has a majority of the group's voters, although the cluster has three zones",
    );
    for (group, is_crowded) in zones::majorities(view) {
        family.add(
            vec![("group", group.to_string())],
            u8::from(is_crowded).into(),
        );
    }
    add_nodes(out, view);
    add_faults(out, view);
}

fn add_faults(out: &mut Families, view: &ClusterView) {
    let family = out.family(
        "tanda_cluster_link_fault",
        "1 for each direction of a link that has a fault",
    );
    for it in &view.faulty_links {
        let labels = vec![
            ("from", it.from.to_string()),
            ("to", it.to.to_string()),
            ("fault", link_fault(it.fault).to_string()),
        ];
        family.add(labels, 1.0);
    }
    for (name, help, is_recovering) in [
        (
            "tanda_cluster_node_fault",
            "1 for each node that a fault makes unfit to lead",
            false,
        ),
        (
            "tanda_cluster_node_recovering",
            "1 for each node that waits after a fault before it leads again",
            true,
        ),
    ] {
        let family = out.family(name, help);
        for (id, it) in &view.unfit {
            // A slow disk has its own metric.
            if it.is_recovering == is_recovering && it.fault != NodeFault::SlowDisk {
                let fault = node_fault(it.fault).to_string();
                family.add(vec![("node", id.to_string()), ("fault", fault)], 1.0);
            }
        }
    }
}

fn add_nodes(out: &mut Families, view: &ClusterView) {
    for (name, help, value) in TIMINGS {
        let family = out.family(name, help);
        for (id, timings) in &view.timings {
            if let Some(value) = value(timings) {
                family.add(vec![("node", id.to_string())], value);
            }
        }
    }
    for (name, help, value) in PER_NODE {
        let family = out.family(name, help);
        for node in &view.nodes {
            family.add(vec![("node", node.id.to_string())], value(node));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prometheus_client::{encoding::prometheus_text, registry::Registry};

    use super::*;
    use crate::http::cluster::tests::{add_links, add_unfit, view, with_slow_disk};

    fn names(text: &str) -> BTreeSet<&str> {
        let words = text.split(|it: char| !it.is_ascii_lowercase() && it != '_');
        words
            .filter(|it| it.starts_with("tanda_cluster_"))
            .collect()
    }

    #[test]
    fn the_view_is_exported_and_documented() {
        let mut families = Families::default();
        let mut view = with_slow_disk(view(OwnState::Stale, None, &[2, 3]));
        add_links(&mut view, tanda_model::LinkFault::Dns, &[(1, 2)]);
        add_unfit(&mut view, 3, NodeFault::Flapping);
        add_unfit(&mut view, 4, NodeFault::Loss).is_recovering = true;
        add(&mut families, &view, 0);
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register_collector(Box::new(families));
        prometheus_text::encode(&mut text, &registry).unwrap();
        for line in [
            "tanda_cluster_has_quorum 0",
            "tanda_cluster_link_fault{from=\"1\",to=\"2\",fault=\"dns\"} 1",
            "tanda_cluster_node_fault{node=\"3\",fault=\"flapping\"} 1",
            "tanda_cluster_node_recovering{node=\"4\",fault=\"loss\"} 1",
            "tanda_cluster_node_reachable{node=\"3\"} 0",
            "tanda_cluster_node_lag_entries{node=\"4\"} 4",
            "tanda_cluster_node_clock_skew_seconds{node=\"2\"} -1.5",
            "tanda_cluster_node_round_trip_seconds{node=\"2\"} 0.04",
            "tanda_cluster_node_sync_seconds{node=\"2\"} 0.3",
            "tanda_cluster_node_disk_slow{node=\"2\"} 1",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
        let manual = include_str!("../../../../../../docs/operations/monitoring.md");
        let alerts = include_str!("../../../../../../packaging/monitoring/alerts.yml");
        assert_eq!(names(manual), names(&text));
        assert!(names(alerts).is_subset(&names(&text)));
    }
}
