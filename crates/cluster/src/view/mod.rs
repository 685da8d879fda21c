//! Describes a member to the other nodes, and the cluster to its clients and operators.

pub(crate) mod progress;
pub(crate) mod published;
pub(crate) mod readiness;

use tanda_model::{
    CLUSTER_VERSION_MIN, ClusterView, GroupId, GroupView, Millis, NodeId, NodeRole, NodeView,
    OwnState,
};
use tanda_node::{Entries, Store};
use tanda_wal::Disk;

use self::published::PublishedState;
use crate::MemberConfig;
use crate::leadership::Leadership;
use crate::member::role::Role;
use crate::membership::GroupMembership;
use crate::network::peers::{PeerAlarms, Status};

pub(crate) fn own_state<D: Disk>(
    now: Millis,
    it: &GroupMembership<D>,
    role: &Role<D>,
    published: &PublishedState,
) -> OwnState {
    // There are no entries while the log is being reopened.
    match role.entries().map(Entries::is_stable) {
        _ if it.fitness.is_cut_off() => OwnState::Stale,
        _ if it.configuration.version < CLUSTER_VERSION_MIN => OwnState::Stale,
        Some(true) | None if it.lease.is_valid(now, published) => OwnState::Current,
        Some(true) => OwnState::Stale,
        Some(false) | None => OwnState::CatchingUp,
    }
}

/// The leader, while its engine runs and the group can commit.
pub(crate) fn leader<D: Disk>(it: &GroupMembership<D>, role: &Role<D>) -> Option<NodeId> {
    let (id, term) = (NodeId(it.group().leader()?), it.group().term());
    let status = it.peers.status(id);
    let serves = status.is_some_and(|it| (it.role, it.term) == (NodeRole::Leader, term));
    (serves || role.leadership().is_some_and(Leadership::is_serving)).then_some(id)
}

pub(crate) fn alarms<D: Disk>(role: &Role<D>) -> PeerAlarms {
    PeerAlarms {
        memory: role
            .leadership()
            .is_some_and(|leader| leader.node.memory_short()),
        disk: role.store().is_some_and(Store::is_disk_short),
    }
}

/// Excludes a full disk, which the member reports as an alarm while it still counts as up.
fn is_disk_stalled<D: Disk>(role: &Role<D>, published: &PublishedState) -> bool {
    published.is_disk_impaired && !alarms(role).or(published.hosting.alarms()).disk
}

pub(crate) fn status<D: Disk>(
    now: Millis,
    it: &GroupMembership<D>,
    role: &Role<D>,
    config: &MemberConfig,
    published: &PublishedState,
) -> Status {
    let is_stable = role.entries().is_some_and(Entries::is_stable);
    Status {
        incarnation: config.seed,
        sequence: it.reporter.sequence,
        info: config.info.clone(),
        role: match role {
            Role::Leader(it) if it.is_serving() => NodeRole::Leader,
            Role::Leader(_) => NodeRole::Follower,
            // A follower with a stalled disk stores no entries, so it must not count as up.
            Role::Follower(_) if it.disk.is_stalled() => NodeRole::CatchingUp,
            Role::Follower(_) if is_stable && !it.catch_up.needs_snapshot => NodeRole::Follower,
            Role::Follower(_) | Role::Closed(_) => NodeRole::CatchingUp,
        },
        term: it.group().term(),
        commit: it.group().commit(),
        applied: role
            .entries()
            .map_or_else(|| it.group().applied(), Entries::applied),
        clock: config.wall_offset.to_wall(now),
        engine_clock: Some(it.engine_clock.at(now)),
        busy_ms: it.reporter.busy_ms(it.group(), role.leadership().is_some()),
        is_disk_full: role
            .store()
            .is_some_and(|store| store.storage_error().is_some()),
        alarms: alarms(role).or(published.hosting.alarms()),
        // A deposed node cannot lead before it has reopened its log.
        is_leaving: it.is_leaving
            || role.is_deposed()
            || role.leadership().is_none() && is_disk_stalled(role, published),
        is_damaged: published.damage.is_some(),
        wants_reply: false,
        led: published.hosting.led().cloned().collect(),
    }
}

pub(crate) fn describe<D: Disk>(
    now: Millis,
    it: &GroupMembership<D>,
    role: &Role<D>,
    own: &Status,
    config: &MemberConfig,
    published: &PublishedState,
) -> ClusterView {
    let (group, leader, progress) = (it.group(), leader(it, role), &published.progress);
    let nodes = it.configuration.nodes.iter().map(|(id, node)| {
        let status = if *id == it.id {
            Some(own)
        } else {
            it.peers.status(*id)
        };
        let role = match status.map(|status| status.role) {
            _ if leader == Some(*id) => NodeRole::Leader,
            Some(NodeRole::CatchingUp) => NodeRole::CatchingUp,
            Some(NodeRole::Leader | NodeRole::Follower) | None => NodeRole::Follower,
        };
        NodeView {
            id: *id,
            info: status.map_or(&node.info, |status| &status.info).clone(),
            membership: node.membership,
            is_draining: it.configuration.is_draining(*id),
            is_reachable: *id == it.id || it.peers.is_reachable(now, *id),
            is_damaged: status.is_some_and(|status| status.is_damaged),
            is_disk_short: status.is_some_and(|status| status.alarms.disk),
            role,
            is_memory_short: status.is_some_and(|status| status.alarms.memory),
            is_caught_up: progress.is_caught_up(*id),
            lag_entries: if role == NodeRole::Leader {
                0
            } else {
                progress.lag_entries(*id)
            },
            clock_skew_ms: it
                .peers
                .get(*id)
                .filter(|peer| peer.status.is_some())
                .map_or(0, |peer| {
                    peer.clock_skew.ms().saturating_sub(config.wall_offset.0)
                }),
        }
    });
    ClusterView {
        cluster_id: it.configuration.cluster_id,
        version: it.configuration.version,
        own_id: Some(it.id),
        own_state: own_state(now, it, role, published),
        is_removed: false,
        has_caught_up: published.view.has_caught_up,
        damage: published.damage.clone(),
        leader,
        term: group.term().into(),
        leader_changes: it.reporter.leader_changes,
        elections: it.reporter.earlier_elections + group.elections(),
        commit_index: group.commit(),
        snapshots_received: it.reporter.snapshots_received,
        nodes: nodes.collect(),
        groups: groups(now, it, published),
        suspended_groups: suspended_groups(now, role, config, published),
        relays: it.fitness.reachability.relays(),
        timings: it.fitness.describe_timings(now, it.id),
        faulty_links: it.fitness.faulty_links(),
        unfit: it.fitness.unfit(now, it.id),
        is_disk_stalled: is_disk_stalled(role, published),
    }
}

/// A data group's member lists its own group, and the meta group's member collects their reports.
fn suspended_groups<D: Disk>(
    now: Millis,
    role: &Role<D>,
    config: &MemberConfig,
    published: &PublishedState,
) -> Vec<GroupId> {
    let leader = role.leadership();
    let is_suspended = leader.is_some_and(|it| it.suspended.is_prolonged(now));
    let own = is_suspended.then(|| config.group());
    published.hosting.suspended().chain(own).collect()
}

/// The data groups as their leaders report them, corrected where this node has newer knowledge.
fn groups<D: Disk>(
    now: Millis,
    it: &GroupMembership<D>,
    published: &PublishedState,
) -> Vec<GroupView> {
    let mut groups = published.hosting.describe(&it.configuration);
    for group in &mut groups {
        for replica in &mut group.replicas {
            let node = replica.node;
            replica.is_up &= match group.leader {
                None => node == it.id || it.peers.is_reachable(now, node),
                Some(leader) if leader == node => true,
                Some(_) if node == it.id => published.hosting.is_current(group.id),
                Some(_) => !published.progress.has_just_restarted(now, node),
            };
        }
    }
    groups
}
