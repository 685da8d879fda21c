//! A node's replicas of data groups, and what it knows about the leaders of all groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_forward::Leader;
use tanda_model::{CLUSTER_VERSION_MIN, ClusterView, GroupId, GroupView, Millis, NodeId, OwnState};

use super::{
    Assignment, GroupPlan, Handoff, HandoffBody, LedGroup, ReplicaCommand, ReplicaReport,
    ReplicaSpec,
};
use crate::PeerAlarms;
use crate::fitness::{Grade, Grades};
use crate::membership::configuration::ClusterConfiguration;
use crate::network::peers::Peers;

#[derive(Debug, Default)]
pub(crate) struct Hosting {
    /// The groups that have a directory on this node.
    hosted: BTreeMap<GroupId, Hosted>,
    /// For each group, the current leader if it has one, and the last state that a leader reported.
    leaders: BTreeMap<GroupId, (Option<NodeId>, LedGroup)>,
    pub(crate) commands: Vec<ReplicaCommand>,
}

#[derive(Debug, Default)]
struct Hosted {
    is_started: bool,
    report: ReplicaReport,
    assignment: Option<Arc<Assignment>>,
}

impl Hosting {
    pub(crate) fn new(stored: &[GroupId]) -> Self {
        Self {
            hosted: stored.iter().map(|it| (*it, Hosted::default())).collect(),
            ..Self::default()
        }
    }

    /// Stores a replica's report. Returns whether the node should send its status at once.
    pub(crate) fn on_report(&mut self, group: GroupId, report: ReplicaReport) -> bool {
        let Some(it) = self.hosted.get_mut(&group).filter(|it| it.is_started) else {
            return false;
        };
        let essence = |it: &ReplicaReport| {
            let replicas = |it: &LedGroup| {
                it.replicas
                    .iter()
                    .map(|it| (it.node, it.membership, it.is_up))
                    .collect()
            };
            it.led
                .as_ref()
                .map(|it| -> (_, Vec<_>) { (it.term, replicas(it)) })
        };
        let old = core::mem::replace(&mut it.report, report);
        essence(&old) != essence(&it.report)
    }

    /// The groups whose members this node has started.
    pub(crate) fn started(&self) -> impl Iterator<Item = GroupId> {
        let started = self.hosted.iter().filter(|(_, it)| it.is_started);
        started.map(|(group, _)| *group)
    }

    /// The groups that this node leads.
    pub(crate) fn led(&self) -> impl Iterator<Item = &LedGroup> {
        self.hosted.values().filter_map(|it| it.report.led.as_ref())
    }

    /// The groups that this node leads without a policy lease.
    pub(crate) fn suspended(&self) -> impl Iterator<Item = GroupId> {
        let suspended = self.hosted.iter().filter(|(_, it)| it.report.is_suspended);
        suspended.map(|(group, _)| *group)
    }

    /// Whether this node's replica of a group runs and has caught up.
    pub(crate) fn is_current(&self, group: GroupId) -> bool {
        self.hosted
            .get(&group)
            .is_some_and(|it| it.report.is_current)
    }

    pub(crate) fn alarms(&self) -> PeerAlarms {
        let all = self.hosted.values().map(|it| it.report.alarms);
        all.fold(PeerAlarms::default(), PeerAlarms::or)
    }

    /// Finds the leader of each group.
    pub(crate) fn update_leaders(&mut self, now: Millis, own_id: NodeId, peers: &Peers) {
        let statuses = peers
            .ids()
            .filter_map(|id| Some((id, peers.live_status(now, id)?)));
        let others = statuses.flat_map(|(id, it)| it.led.iter().map(move |led| (id, led)));
        let own = self
            .hosted
            .values()
            .filter_map(|it| Some((own_id, it.report.led.as_ref()?)));
        let mut newest = BTreeMap::<GroupId, (NodeId, &LedGroup)>::new();
        for (id, led) in others.chain(own) {
            if newest.get(&led.group).is_none_or(|it| it.1.term < led.term) {
                newest.insert(led.group, (id, led));
            }
        }
        self.leaders.values_mut().for_each(|it| it.0 = None);
        let newest = newest.into_iter();
        self.leaders
            .extend(newest.map(|(group, (id, led))| (group, (Some(id), led.clone()))));
    }

    pub(crate) fn leader(&self, group: GroupId, own_id: NodeId) -> Option<Leader> {
        let (id, led) = self.leaders.get(&group)?;
        id.map(|id| Leader {
            id,
            term: led.term.into(),
            is_local: id == own_id,
        })
    }

    pub(crate) fn describe(&self, configuration: &ClusterConfiguration) -> Vec<GroupView> {
        let describe = |(id, plan): (GroupId, &GroupPlan)| {
            let known = self.leaders.get(&id);
            GroupView {
                id,
                leader: known.and_then(|it| it.0),
                planned_leader: plan.leader,
                planned: plan.replicas.clone(),
                replicas: known.map(|it| it.1.replicas.clone()).unwrap_or_default(),
            }
        };
        configuration.plans().map(describe).collect()
    }

    /// Starts and discards replicas, and sends them their assignments. On an error, the node must
    /// stop.
    pub(crate) fn reconcile(
        &mut self,
        (view, configuration): (&ClusterView, &ClusterConfiguration),
        meta_offset_ms: Option<i64>,
        is_disk_impaired: bool,
        grades: &Grades,
        out: &mut Vec<Handoff>,
    ) -> Result<(), String> {
        // Until then, a replica could follow a leader of an earlier release.
        if configuration.version < CLUSTER_VERSION_MIN {
            return Ok(());
        }
        let (own_id, is_current) = (
            view.own_id.unwrap_or_default(),
            view.own_state == OwnState::Current,
        );
        let addresses = view
            .nodes
            .iter()
            .map(|it| (it.id, it.info.address.as_str().into()));
        let addresses: BTreeMap<_, Arc<str>> = addresses.collect();
        for ((group, plan), seen) in configuration.plans().zip(&view.groups) {
            let is_planned = plan.replicas.contains(&own_id);
            if !(self.hosted.contains_key(&group) || is_planned && is_current) {
                continue;
            }
            let it = self.hosted.entry(group).or_default();
            // Data is deleted only while the group has a leader elsewhere, which proves that the
            // group can spare it.
            let is_spare = is_current && seen.leader.is_some_and(|it| it != own_id);
            let is_listed = seen.replicas.iter().any(|it| it.node == own_id);
            let is_useless = match &it.report.stopped {
                Some((_, true)) if plan.replicas != [own_id] => true,
                Some((problem, _)) => return Err(format!("group {group}: {problem}")),
                None => !is_planned && !is_listed && !has_unknown_host(seen, view),
            };
            if is_useless && is_spare {
                self.hosted.remove(&group);
                self.commands.push(ReplicaCommand::Discard(group));
                continue;
            }
            if !core::mem::replace(&mut it.is_started, true) {
                let founds = !plan.is_founded && plan.leader == own_id;
                let others = addresses.values().filter(|_| !founds);
                self.commands.push(ReplicaCommand::Start(ReplicaSpec {
                    group,
                    host: own_id,
                    founds,
                    join: others.map(|it| it.to_string()).collect(),
                    version: configuration.version,
                }));
            }
            // Keep the first offset. It varies slightly with every status, and each change would
            // send a new assignment.
            let assigned_ms = it.assignment.as_ref().and_then(|it| it.meta_offset_ms);
            let assignment = Assignment {
                meta_offset_ms: assigned_ms.or(meta_offset_ms),
                cluster_id: view.cluster_id,
                version: configuration.version,
                addresses: addresses.clone(),
                plan: is_current.then(|| plan.clone()),
                is_disk_impaired,
                grades: avoidable_grades(grades, view, plan),
            };
            if it.assignment.as_deref() != Some(&assignment) {
                let body =
                    HandoffBody::Assign(Arc::clone(it.assignment.insert(Arc::new(assignment))));
                out.push(Handoff { to: group, body });
            }
        }
        Ok(())
    }
}

/// The grades for a data group, which does not know which nodes are drained. A tolerable grade
/// counts as fit unless a better node of the plan may lead.
fn avoidable_grades(grades: &Grades, view: &ClusterView, plan: &GroupPlan) -> Grades {
    let planned = plan.replicas.iter().filter_map(|id| view.node(*id));
    let able = planned.filter(|it| it.is_reachable && !it.is_draining);
    let best = able
        .map(|it| grades.of_node(it.id))
        .fold(Grade::TOLERABLE, Grade::min);
    let mut grades = grades.clone();
    grades.0.retain(|_, it| *it > best);
    grades
}

/// Whether a group lists a replica on a removed node. After a rebuild, that may be this node under
/// its former ID.
fn has_unknown_host(group: &GroupView, view: &ClusterView) -> bool {
    group.replicas.iter().any(|it| view.node(it.node).is_none())
}
