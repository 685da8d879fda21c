//! What the removal of a node risks, and what it waits for.

use tanda_api::cluster::{Cluster, Group, Membership, Replica};
use tanda_text::counted;

/// Present if too few nodes would remain to survive a failure.
pub(super) fn warning(cluster: &Cluster, node: u64) -> Option<String> {
    cluster.nodes.iter().find(|it| it.id == node)?;
    let remaining = cluster.nodes.len() as u64 - 1;
    matches!(remaining, 1 | 2).then(|| {
        format!(
            "warning: a cluster of {} survives no failure; add another node first",
            counted(remaining, "node")
        )
    })
}

/// `None` if `node` is no longer a member.
pub(super) fn obstacle(cluster: &Cluster, node: u64) -> Option<String> {
    cluster.nodes.iter().find(|it| it.id == node)?;
    let groups = |applies: &dyn Fn(&Group) -> bool| {
        let groups = cluster.groups.iter().filter(|it| applies(it));
        names("group", groups.map(|it| it.id.into()))
    };
    let unreachable = cluster.nodes.iter().filter(|it| !it.reachable);
    let advice = match names("node", unreachable.map(|it| it.id)) {
        Some(nodes) => format!("start {nodes}"),
        None => "`tanda cluster status` shows the replicas".to_owned(),
    };
    let has_replica = |it: &Group| it.replicas.iter().any(|it| it.node == node);
    let awaited = if let Some(groups) = groups(&|it| it.leader.is_none()) {
        format!("a leader in {groups}")
    } else if let Some(groups) = groups(&|it| has_replica(it) && !is_copied(it)) {
        format!("other nodes to copy {groups} from node {node}")
    } else if let Some(groups) = groups(&has_replica) {
        format!("a majority without node {node} in {groups}")
    } else {
        format!("the meta group to remove node {node}")
    };
    Some(format!("waiting for {awaited}; {advice}"))
}

/// Whether every planned replica has had a complete copy.
fn is_copied(group: &Group) -> bool {
    let votes = |it: &Replica, node| it.node == node && it.membership == Membership::Voter;
    let has_voter = |node: &u64| group.replicas.iter().any(|it| votes(it, *node));
    group.planned_replicas.iter().all(has_voter)
}

/// `group 2` or `groups 2, 3`; `None` if there are none.
fn names(noun: &str, ids: impl Iterator<Item = u64>) -> Option<String> {
    let ids: Vec<_> = ids.map(|it| it.to_string()).collect();
    let plural = if ids.len() == 1 { "" } else { "s" };
    (!ids.is_empty()).then(|| format!("{noun}{plural} {}", ids.join(", ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_missing_leader_is_named_before_the_copies() {
        for (leader, replicas, planned, awaited) in [
            (None, [2, 3], [2, 3], "a leader in group 7"),
            (
                Some(2),
                [1, 2],
                [2, 3],
                "other nodes to copy group 7 from node 1",
            ),
            (
                Some(2),
                [1, 2],
                [2, 2],
                "a majority without node 1 in group 7",
            ),
            (Some(2), [2, 3], [2, 3], "the meta group to remove node 1"),
        ] {
            let nodes = [1, 2, 3].map(|id| json!({"id": id, "reachable": id != 3}));
            let replicas = replicas.map(|node| json!({"node": node, "membership": "voter"}));
            let group = json!({
                "id": 7, "leader": leader, "replicas": replicas, "planned_replicas": planned,
            });
            let cluster = json!({"nodes": nodes, "groups": [group]});
            let cluster: Cluster = serde_json::from_value(cluster).unwrap();
            let expected = format!("waiting for {awaited}; start node 3");
            assert_eq!(obstacle(&cluster, 1), Some(expected));
            assert_eq!(obstacle(&cluster, 4), None);
        }
    }
}
