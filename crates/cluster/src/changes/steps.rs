//! The cluster as its leader sees it, and the membership changes that follow from that view.

use tanda_model::{GroupView, Membership, Millis, NodeId, NodeInfo};

use crate::MemberConfig;
use crate::changes::voters::{Health, MemberSummary, VoterChange, VoterSelection};
use crate::fitness::Succession;
use crate::groups::{GroupPlan, Host, Planner};
use crate::membership::configuration::{ClusterConfiguration, NODES_MAX};
use crate::network::packet::{Applicant, Outbox};
use crate::network::peers::Peers;

/// A data group serves for this long before it returns to a leader that it has lost. That node's
/// fault may have no grade yet, and one outage would follow the other.
const SERVE_MS: u64 = 3_000;

/// The cluster as its leader sees it.
#[derive(Clone, Copy)]
pub(crate) struct LeaderView<'a> {
    pub(crate) now: Millis,
    pub(crate) own_id: NodeId,
    /// When this node began to lead.
    pub(crate) since: Millis,
    /// The leader whose silence has caused this node's election.
    pub(crate) lost_leader: Option<NodeId>,
    pub(crate) is_rebalancing: bool,
    pub(crate) succession: Succession<'a>,
    pub(crate) configuration: &'a ClusterConfiguration,
    pub(crate) peers: &'a Peers,
    pub(crate) groups: &'a [GroupView],
    pub(crate) plan: Option<&'a GroupPlan>,
}

/// The next step toward a change.
pub(crate) enum Action {
    Commit(ClusterConfiguration),
    HandOver(NodeId),
    /// The change waits for a data group to follow its plan.
    Wait,
}

impl LeaderView<'_> {
    /// In the meta group, the configuration with updated plans for the data groups, if any plan
    /// must change.
    pub(super) fn with_next_plans(
        &self,
        config: &MemberConfig,
        may_balance: bool,
    ) -> Option<ClusterConfiguration> {
        let staying = self
            .configuration
            .nodes
            .iter()
            .filter(|it| !it.1.is_retiring);
        let hosts = staying.map(|(id, node)| Host {
            id: *id,
            zone: &node.info.zone,
            shards: node.info.shards,
            is_draining: node.is_draining,
            grade: self.succession.grade(*id),
            health: self.health(*id, config),
        });
        // The view lags behind the configuration, so plan only once it shows the current plans.
        let is_seen = |((_, plan), seen): ((_, &GroupPlan), &GroupView)| {
            (plan.leader, &plan.replicas) == (seen.planned_leader, &seen.planned)
        };
        let is_current = self.configuration.groups.len() == self.groups.len()
            && self.configuration.plans().zip(self.groups).all(is_seen);
        let planner = (config.group().is_meta() && is_current).then(|| Planner {
            hosts: hosts.collect(),
            plans: self.configuration.groups.clone(),
            seen: self.groups,
            replication: self.configuration.replication(),
            is_rebalancing: self.is_rebalancing,
            may_balance: may_balance && self.is_rebalancing,
        });
        let groups = planner
            .map(Planner::next)
            .filter(|it| *it != self.configuration.groups)?;
        Some(ClusterConfiguration {
            groups,
            ..self.configuration.clone()
        })
    }

    /// In a data group, hands over to the planned leader or removes a member that is not in the
    /// plan.
    pub(super) fn toward_plan(&self) -> Option<Action> {
        let (plan, nodes) = (self.plan?, &self.configuration.nodes);
        let voter_on = |host| self.configuration.voter_on(host);
        // The plan names an unfit node until the meta leader sees its successor.
        let may_stay = nodes
            .get(&self.own_id)
            .is_some_and(|it| self.is_planned(&it.info));
        let is_worse = |id| self.succession.grade(id) > self.succession.own_grade;
        let is_lost = |id| self.lost_leader == Some(id) && self.since.until(self.now) < SERVE_MS;
        let is_fit = |id| {
            self.succession.would_keep_leading(id) && !(may_stay && (is_worse(id) || is_lost(id)))
        };
        if let Some(id) = voter_on(plan.leader).filter(|id| *id != self.own_id && is_fit(*id)) {
            return Some(Action::HandOver(id));
        }
        let is_complete = plan.replicas.iter().all(|host| voter_on(*host).is_some());
        let mut unplanned = nodes.iter().filter(|(id, it)| {
            **id != self.own_id
                && !self.is_planned(&it.info)
                && (is_complete || it.membership == Membership::Learner)
        });
        unplanned.find_map(|(id, _)| self.without(*id).ok().map(Action::Commit))
    }

    /// False for a node on which this data group should have no replica.
    fn is_planned(&self, info: &NodeInfo) -> bool {
        self.plan.is_none_or(|it| it.replicas.contains(&info.host))
    }

    /// The configuration without a node, unless the rest would have no quorum.
    pub(super) fn without(&self, id: NodeId) -> Result<ClusterConfiguration, String> {
        let mut configuration = self.configuration.clone();
        configuration.nodes.remove(&id);
        let is_up = |id: &NodeId| *id == self.own_id || self.succession.is_caught_up(*id);
        let up = configuration.voters().filter(is_up).count();
        let voters = configuration.voters().count();
        if 2 * up <= voters {
            return Err(format!(
                "without node {id}, {up} of {voters} voters would be up, which is no majority; \
                 start the missing nodes, or add one first"
            ));
        }
        Ok(configuration)
    }

    /// The configuration without a damaged node, provided that the intact voters are a majority of
    /// the current ones. A cluster of three therefore rebuilds one node at a time.
    pub(super) fn without_damaged(&self, out: &mut Outbox) -> Option<ClusterConfiguration> {
        let is_damaged = |id: &NodeId| {
            self.peers
                .live_status(self.now, *id)
                .is_some_and(|it| it.is_damaged)
        };
        let id = self.configuration.nodes.keys().copied().find(is_damaged)?;
        // Removing the node also stops its replicas of data groups, so each group must be able to
        // spare one. With fewer than three replicas it never can, and waiting would not help.
        let can_spare = |it: &GroupView| {
            it.leader.is_some() && (self.configuration.replication() < 3 || it.can_spare(id))
        };
        // A replica outside the plan may be on a removed node, which can stop at any time.
        let stays = |id| {
            let node = self.configuration.nodes.get(&id);
            self.succession.is_intact(id) && node.is_some_and(|it| self.is_planned(&it.info))
        };
        if !self.configuration.has_majority(stays) || !self.groups.iter().all(can_spare) {
            return None;
        }
        let node = self.peers.describe(id);
        out.note(format!(
            "the data of {node} is damaged; it is removed, and joins again as a new node"
        ));
        self.without(id).ok()
    }

    pub(super) fn admit(
        &self,
        applicant: &Applicant,
    ) -> Result<Option<ClusterConfiguration>, String> {
        let mut configuration = self.configuration.clone();
        // The version may have been raised since the applicant asked.
        if configuration.id_of(applicant.instance).is_some()
            || !self.is_planned(&applicant.info)
            || !applicant.info.supports(configuration.version)
        {
            return Ok(None);
        }
        // A new directory at a member's address means that the member has lost its disk.
        let mut nodes = self.configuration.nodes.iter();
        if let Some((id, _)) = nodes.find(|(_, node)| node.info.address == applicant.info.address) {
            if *id == self.own_id || self.peers.is_reachable(self.now, *id) {
                return Err(format!(
                    "node {id} was heard at that address just now; if it still runs, give each \
                     node its own --cluster-advertise"
                ));
            }
            return self.without(*id).map(Some);
        }
        if configuration.nodes.len() >= NODES_MAX {
            return Err(format!(
                "the cluster has {NODES_MAX} nodes already; remove one"
            ));
        }
        configuration.add(
            applicant.instance,
            applicant.info.clone(),
            Membership::Learner,
        );
        Ok(Some(configuration))
    }

    /// The configuration with the node details from the latest statuses, if any have changed.
    pub(super) fn with_newest_info(&self, config: &MemberConfig) -> Option<ClusterConfiguration> {
        let mut configuration = self.configuration.clone();
        for (id, node) in &mut configuration.nodes {
            let reported = self.peers.status(*id).map(|status| &status.info);
            if let Some(info) = reported.or_else(|| (*id == self.own_id).then_some(&config.info)) {
                node.info.clone_from(info);
            }
        }
        (configuration != *self.configuration).then_some(configuration)
    }

    /// In a data group, the configuration with one more planned learner promoted to voter.
    /// Unplanned voters are removed only after all planned members are voters.
    fn with_planned_voter(&self) -> Option<ClusterConfiguration> {
        let (plan, mut configuration) = (self.plan?, self.configuration.clone());
        let (_, node) = configuration.nodes.iter_mut().find(|(id, it)| {
            let is_planned = plan.replicas.contains(&it.info.host);
            is_planned && it.membership == Membership::Learner && self.succession.is_up(**id)
        })?;
        node.membership = Membership::Voter;
        Some(configuration)
    }

    /// The configuration with one member promoted or demoted, if the voters must change.
    pub(super) fn with_moved_vote(&self, config: &MemberConfig) -> Option<ClusterConfiguration> {
        if !config.group().is_meta() {
            return self.with_planned_voter();
        }
        let nodes = &self.configuration.nodes;
        let members = nodes.iter().map(|(id, node)| MemberSummary {
            id: *id,
            zone: &node.info.zone,
            is_voter: node.membership == Membership::Voter,
            is_draining: node.is_draining || node.is_retiring,
            health: self.health(*id, config),
        });
        let selection = VoterSelection {
            members: members.collect(),
            leader: self.own_id,
            replication: self.configuration.replication(),
            is_rebalancing: self.is_rebalancing,
        };
        let (id, membership) = match selection.next()? {
            VoterChange::Promote(id) => (id, Membership::Voter),
            VoterChange::Demote(id) => (id, Membership::Learner),
        };
        let mut configuration = self.configuration.clone();
        configuration.nodes.get_mut(&id)?.membership = membership;
        Some(configuration)
    }

    fn health(&self, id: NodeId, config: &MemberConfig) -> Health {
        let heard_at = self.peers.get(id).and_then(|it| it.heard_at);
        let silent_since = heard_at.map_or(self.since, |it| it.max(self.since));
        if self.succession.is_up(id) {
            Health::Up
        } else if silent_since.after_ms(config.replace_after_ms) <= self.now {
            Health::Lost
        } else {
            Health::Down
        }
    }
}
