//! `/api/tanda/cluster`: the members, and an operator's changes. Documented in
//! `docs/reference/http-api.md`.

pub(crate) mod changes;
mod placement;
mod rebalancing;

use tanda_api::{
    cluster as api,
    cluster::{Cluster, Member},
};
use tanda_model::{ClusterView, GroupView, Membership, NodeRole, NodeView, OwnState, ReplicaView};

use crate::collections::{self, CollectTree};
use crate::http::auth::AuthContext;
use crate::http::cluster::{
    diagnosis::{Diagnosis, link_fault, node_fault},
    name,
    outage::{Outage, sentence},
    view,
};
use crate::http::protocol::{Answer, Json, paths};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    routes.get(paths::CLUSTER, "Show the cluster's members", show);
    changes::routes(routes);
    placement::routes(routes);
    rebalancing::routes(routes);
}

async fn show(state: Api, auth: AuthContext) -> Answer<Cluster> {
    auth.require_monitoring("GetClusterStatus")?;
    let single = || Cluster {
        state: api::NodeState::Current,
        has_quorum: true,
        ..Cluster::default()
    };
    Ok(Json(view(&state).map_or_else(single, |it| describe(&it))))
}

fn describe(view: &ClusterView) -> Cluster {
    let diagnosis = Diagnosis::of(view);
    let findings = diagnosis
        .findings()
        .into_iter()
        .chain(crate::http::cluster::zones::finding(view))
        .map(|it| api::ClusterFinding {
            cause: sentence(&it.cause),
            advice: sentence(&it.advice),
        });
    let links = view.faulty_links.iter().map(|it| api::FaultyLink {
        from: it.from.0,
        to: it.to.0,
        fault: link_fault(it.fault),
    });
    Cluster {
        clustered: true,
        cluster_id: (view.cluster_id != 0).then(|| format!("{:032x}", view.cluster_id)),
        version: view.version,
        node_id: view.own_id.map(|id| id.0),
        state: match view.own_state {
            OwnState::Joining(_) => api::NodeState::Joining,
            OwnState::CatchingUp => api::NodeState::CatchingUp,
            OwnState::Stale => api::NodeState::Stale,
            OwnState::Current => api::NodeState::Current,
            OwnState::Stopped(_) => api::NodeState::Stopped,
        },
        problem: Outage::unexplained(view).map(|it| it.cause),
        findings: findings.collect(),
        faulty_links: links.collect(),
        leader: view.leader.map(|id| id.0),
        term: view.term,
        has_quorum: view.has_quorum(),
        commit_index: view.commit_index,
        nodes: view
            .nodes
            .iter()
            .map(|it| member(view, &diagnosis, it))
            .collect(),
        groups: view.groups.iter().map(|it| group(view, it)).collect(),
    }
}

fn group(view: &ClusterView, group: &GroupView) -> api::Group {
    let replica = |it: &ReplicaView| api::Replica {
        node: it.node.0,
        membership: membership(it.membership),
        up: it.is_up,
        catching_up: !it.is_up
            && it.lag_entries > 0
            && view.node(it.node).is_some_and(|node| node.is_reachable),
        lag_entries: it.lag_entries,
    };
    let mut replicas: Vec<_> = group.replicas.iter().map(replica).collect();
    collections::sort_by_key(&mut replicas, |it| it.node);
    let mut planned_replicas: Vec<_> = group.planned.iter().map(|it| it.0).collect();
    planned_replicas.sort_unstable();
    api::Group {
        id: group.id.0,
        leader: group.leader.map(|it| it.0),
        replicas,
        planned_leader: group.planned_leader.0,
        planned_replicas,
    }
}

const fn membership(membership: Membership) -> api::Membership {
    match membership {
        Membership::Voter => api::Membership::Voter,
        Membership::Learner => api::Membership::Learner,
    }
}

fn member(view: &ClusterView, diagnosis: &Diagnosis<'_>, node: &NodeView) -> Member {
    let unfitness = view.unfit.get(&node.id);
    let timings = view.timings_of(node.id);
    Member {
        id: node.id.0,
        name: name(Some(node.id)),
        address: node.info.address.clone(),
        listeners: node.info.listeners.iter().cloned().collect_tree(),
        zone: node.info.zone.clone(),
        release: node.info.release.clone(),
        version: node.info.version,
        membership: membership(node.membership),
        shards: node.info.shards,
        role: match node.role {
            NodeRole::Leader => api::Role::Leader,
            NodeRole::Follower => api::Role::Follower,
            NodeRole::CatchingUp => api::Role::CatchingUp,
        },
        reachable: node.is_reachable,
        draining: node.is_draining,
        disk_alarm: node.is_disk_short,
        memory_alarm: node.is_memory_short,
        damaged: node.is_damaged,
        lag_entries: node.lag_entries,
        clock_skew_ms: node.clock_skew_ms,
        round_trip_ms: timings.round_trip_ms,
        sync_ms: timings.sync_ms,
        slow_disk: timings.is_disk_slow,
        faults: diagnosis.faults_of(node.id),
        unfit: unfitness.is_some(),
        recovering_from: unfitness
            .filter(|it| it.is_recovering && !timings.is_disk_slow)
            .map(|it| node_fault(it.fault)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tanda_model::{LinkFault, NodeFault};

    use super::*;
    use crate::http::cluster::tests::{add_links, add_unfit, with_group, with_slow_disk};

    #[test]
    fn each_fault_appears_in_one_field_of_its_member() {
        let mut view = with_slow_disk(with_group(Some(1), &[]));
        add_unfit(&mut view, 2, NodeFault::SlowDisk).is_recovering = true;
        add_links(&mut view, LinkFault::Blocked, &[(1, 3)]);
        add_unfit(&mut view, 4, NodeFault::Loss).is_recovering = true;
        let cluster = describe(&view);
        let fields = |it: &Member| json!([it.faults, it.unfit, it.recovering_from]);
        let expected = [
            json!([[], false, null]),
            json!([[], true, null]),
            json!([["blocked"], false, null]),
            json!([[], true, "loss"]),
        ];
        assert_eq!(
            cluster.nodes.iter().map(fields).collect::<Vec<_>>(),
            expected
        );
        assert_eq!(
            json!(cluster.faulty_links),
            json!([{"from": 1, "to": 3, "fault": "blocked"}])
        );
        assert_eq!(cluster.findings.len(), 1);
    }
}
