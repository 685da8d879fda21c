//! Finds the groups that the loss of one zone would stop, although the cluster has enough zones.

use std::collections::BTreeSet;

use tanda_model::{ClusterView, GroupId, Membership, NodeId};

use super::diagnosis::Finding;

/// Fewer zones or voters cannot avoid a majority in one zone.
const ZONES_MIN: usize = 3;

/// Each group, and whether a majority of its voters is needlessly in one zone.
pub(crate) fn majorities(view: &ClusterView) -> impl Iterator<Item = (GroupId, bool)> {
    let zones = view.nodes.iter().map(|it| &it.info.zone);
    let has_zones = BTreeSet::from_iter(zones.filter(|it| !it.is_empty())).len() >= ZONES_MIN;
    let is_crowded = move |members: Vec<(NodeId, Membership)>| {
        let voters = members.iter().filter(|it| it.1 == Membership::Voter);
        let zones = Vec::from_iter(voters.filter_map(|it| Some(&view.node(it.0)?.info.zone)));
        let has_majority = |zone| 2 * zones.iter().filter(|it| *it == zone).count() > zones.len();
        has_zones && zones.len() >= ZONES_MIN && zones.iter().any(has_majority)
    };
    let meta = view.nodes.iter().map(|it| (it.id, it.membership));
    let data = view.groups.iter().map(move |group| {
        let replicas = group.replicas.iter().map(|it| (it.node, it.membership));
        (group.id, is_crowded(replicas.collect()))
    });
    std::iter::once((GroupId::META, is_crowded(meta.collect()))).chain(data)
}

pub(crate) fn finding(view: &ClusterView) -> Option<Finding> {
    let crowded = majorities(view).filter(|it| it.1);
    let ids = Vec::from_iter(crowded.map(|it| it.0.to_string()));
    let groups = match ids.as_slice() {
        [] => return None,
        [id] => format!("group {id}"),
        [first @ .., last] => format!("groups {} and {last}", first.join(", ")),
    };
    Some(Finding {
        cause: format!(
            "one zone has a majority of the voters of {groups}, so the loss of that zone \
             would stop queues"
        ),
        advice: "start a node in every zone; the voters then spread unless `tanda cluster \
                 rebalance` is off"
            .to_owned(),
    })
}
