//! Decides how many data groups there are, which nodes have their replicas, and which lead them.

use serde::{Deserialize, Serialize};
use tanda_model::{GroupId, GroupView, NodeId};

use crate::changes::voters::Health;
use crate::fitness::Grade;

/// The intended replicas and leader of a data group. The group's leader changes the membership to
/// match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupPlan {
    /// One of `replicas`. This node founds the group if it is new.
    pub(crate) leader: NodeId,
    pub(crate) replicas: Vec<NodeId>,
    /// The group has had a leader, so no node may found it again.
    pub(crate) is_founded: bool,
}

/// A node that is not being removed, and so may hold replicas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Host<'a> {
    pub(crate) id: NodeId,
    pub(crate) zone: &'a str,
    pub(crate) shards: u8,
    pub(crate) is_draining: bool,
    pub(crate) grade: Grade,
    pub(crate) health: Health,
}

pub(crate) struct Planner<'a> {
    pub(crate) hosts: Vec<Host<'a>>,
    pub(crate) plans: Vec<GroupPlan>,
    /// The observed state of the groups, in the order of `plans`.
    pub(crate) seen: &'a [GroupView],
    pub(crate) replication: usize,
    /// Whether the replicas on lost nodes are replaced.
    pub(crate) is_rebalancing: bool,
    /// Whether healthy replicas and leaders may move to improve the balance.
    pub(crate) may_balance: bool,
}

impl Planner<'_> {
    /// Returns the plans with all necessary repairs. If none is needed, applies at most one change
    /// that improves the balance.
    pub(crate) fn next(mut self) -> Vec<GroupPlan> {
        let before = self.plans.clone();
        for at in 0..self.plans.len() {
            self.repair(at);
        }
        self.add_groups();
        let is_settled = self.plans == before
            && self.seen.len() == before.len()
            && self
                .seen
                .iter()
                .all(|it| it.has_replicas() && it.leader == Some(it.planned_leader));
        if is_settled && self.may_balance && !self.balance_leaders() {
            self.balance_replicas();
        }
        self.plans
    }

    fn host(&self, id: NodeId) -> Option<Host<'_>> {
        self.hosts.iter().find(|it| it.id == id).copied()
    }

    fn up(&self) -> impl Iterator<Item = &Host<'_>> {
        self.hosts.iter().filter(|it| it.health == Health::Up)
    }

    fn can_lead(&self, id: NodeId) -> bool {
        self.up()
            .any(|it| it.id == id && !it.is_draining && it.grade == Grade::Fit)
    }

    fn replicas_on(&self, id: NodeId) -> usize {
        self.plans
            .iter()
            .filter(|it| it.replicas.contains(&id))
            .count()
    }

    /// The number of groups that a node is planned to lead, minus its number of shards.
    fn surplus(&self, id: NodeId) -> isize {
        let led = self.plans.iter().filter(|it| it.leader == id).count();
        led.cast_signed() - self.host(id).map_or(0, |it| isize::from(it.shards))
    }

    fn in_zone(&self, replicas: &[NodeId], zone: &str) -> usize {
        let zones = replicas.iter().filter_map(|id| self.host(*id));
        zones.filter(|it| it.zone == zone).count()
    }

    /// The best node for another replica of a group that has the replicas `beside`.
    fn candidate(&self, beside: &[NodeId]) -> Option<NodeId> {
        let free = self.up().filter(|it| !beside.contains(&it.id));
        // Break ties starting from the group's first node, so that groups choose different nodes.
        let after = beside.first().copied().unwrap_or_default();
        let cost = |it: &&Host<'_>| {
            let crowd = self.in_zone(beside, it.zone);
            (crowd, self.replicas_on(it.id), it.id < after, it.id)
        };
        free.min_by_key(cost).map(|it| it.id)
    }

    fn add_groups(&mut self) {
        let wanted: usize = self.hosts.iter().map(|it| usize::from(it.shards)).sum();
        while self.plans.len() < wanted.min(GroupId::COUNT_MAX - 1) {
            let able = self.up().filter(|it| !it.is_draining).map(|it| it.id);
            let founder = able.min_by_key(|id| (self.surplus(*id), *id));
            let Some(leader) = founder.filter(|id| self.surplus(*id) < 0) else {
                return;
            };
            self.plans.push(GroupPlan {
                leader,
                replicas: vec![leader],
                is_founded: false,
            });
        }
    }

    fn repair(&mut self, at: usize) {
        let (Some(mut plan), Some(seen)) = (self.plans.get(at).cloned(), self.seen.get(at)) else {
            return;
        };
        plan.is_founded |= seen.leader.is_some();
        if plan.is_founded {
            self.repair_replicas(&mut plan.replicas);
            self.repair_leader(&mut plan, seen.leader);
        } else if self.host(plan.leader).is_none()
            && let Some(founder) = self.candidate(&[])
        {
            // The founder has left the cluster, and the group never had a queue.
            (plan.leader, plan.replicas) = (founder, vec![founder]);
        }
        if let Some(it) = self.plans.get_mut(at) {
            *it = plan;
        }
    }

    fn repair_replicas(&self, replicas: &mut Vec<NodeId>) {
        let mut kept: Vec<_> = replicas
            .iter()
            .copied()
            .filter(|id| self.host(*id).is_some())
            .collect();
        let is_lost = |id: &NodeId| self.host(*id).is_some_and(|it| it.health == Health::Lost);
        if let Some(at) = kept
            .iter()
            .position(is_lost)
            .filter(|_| self.is_rebalancing)
            && self.candidate(&kept).is_some()
        {
            kept.remove(at);
        }
        while kept.len() < self.replication
            && let Some(id) = self.candidate(&kept)
        {
            kept.push(id);
        }
        if kept.len() > self.replication {
            let worst = |id: &NodeId| {
                let health = self.host(*id).map(|it| core::cmp::Reverse(it.health));
                (health, self.replicas_on(*id), *id)
            };
            let extra = kept.iter().copied().max_by_key(worst);
            kept.retain(|id| Some(*id) != extra);
        }
        if !kept.is_empty() {
            *replicas = kept;
        }
    }

    fn repair_leader(&self, plan: &mut GroupPlan, actual: Option<NodeId>) {
        let is_fit = |id: &NodeId| plan.replicas.contains(id) && self.can_lead(*id);
        let must_change = !plan.replicas.contains(&plan.leader)
            || self.host(plan.leader).is_some_and(|it| it.is_draining);
        // An unfit or restarting node stays the planned leader until the group elects another.
        if is_fit(&plan.leader) || !must_change && actual.is_none_or(|it| it == plan.leader) {
            return;
        }
        let best_of = |is_eligible: &dyn Fn(&NodeId) -> bool| {
            let all = plan.replicas.iter().copied().filter(is_eligible);
            (actual.filter(is_eligible)).or_else(|| all.min_by_key(|id| (self.surplus(*id), *id)))
        };
        // An unfit node that is up is a better leader than a drained or missing one.
        let able = || (self.up()).filter(|it| plan.replicas.contains(&it.id) && !it.is_draining);
        let best_grade = able().map(|it| it.grade).min();
        let is_able = |id: &NodeId| able().any(|it| it.id == *id && Some(it.grade) == best_grade);
        // The surplus counts this plan, so a choice among such nodes must not be repeated.
        let present = actual.into_iter().chain([plan.leader]).find(is_able);
        let best = best_of(&is_fit).or(present).or_else(|| best_of(&is_able));
        let kept = Some(plan.leader).filter(|it| plan.replicas.contains(it));
        plan.leader = best
            .or(kept)
            .or_else(|| plan.replicas.first().copied())
            .unwrap_or_default();
    }

    /// Shifts one leadership from a node with too many to a node with too few, through intermediate
    /// nodes if the two share no group. Returns whether a plan changed.
    fn balance_leaders(&mut self) -> bool {
        let able: Vec<_> = self
            .hosts
            .iter()
            .map(|it| it.id)
            .filter(|id| self.can_lead(*id))
            .collect();
        let Some(chain) = able.iter().find_map(|from| self.chain_from(*from)) else {
            return false;
        };
        for (at, to) in chain {
            if let Some(plan) = self.plans.get_mut(at) {
                plan.leader = to;
            }
        }
        true
    }

    /// The shortest chain of leader changes that takes one leadership from the node `from`, as plan
    /// indexes with their new leaders.
    fn chain_from(&self, from: NodeId) -> Option<Vec<(usize, NodeId)>> {
        let (mut reached, mut next) = (vec![(from, Vec::new())], 0);
        while let Some((node, chain)) = reached.get(next).cloned() {
            if self.surplus(node) + 1 < self.surplus(from) {
                return Some(chain);
            }
            next += 1;
            for (at, (plan, seen)) in self.plans.iter().zip(self.seen).enumerate() {
                for it in seen
                    .replicas
                    .iter()
                    .filter(|it| plan.leader == node && it.is_up)
                {
                    if self.can_lead(it.node) && reached.iter().all(|known| known.0 != it.node) {
                        reached.push((it.node, [chain.as_slice(), &[(at, it.node)]].concat()));
                    }
                }
            }
        }
        None
    }

    /// Moves one replica to a zone with fewer of its group's replicas, or to a less loaded node.
    fn balance_replicas(&mut self) {
        // A node that is down may be restarting. A lost one is no reason to wait once it has been
        // replaced.
        let is_replaced = |it: &Host<'_>| it.health == Health::Lost && self.replicas_on(it.id) == 0;
        let is_calm = (self.hosts.iter()).all(|it| it.health == Health::Up || is_replaced(it))
            && self.seen.iter().all(GroupView::is_settled);
        let mut moves = self.plans.iter().enumerate().flat_map(|(at, plan)| {
            let followers = plan.replicas.iter().filter(|id| **id != plan.leader);
            followers.map(move |from| (at, plan, *from))
        });
        let found = moves.find_map(|(at, plan, from)| {
            let rest: Vec<_> = plan
                .replicas
                .iter()
                .copied()
                .filter(|id| *id != from)
                .collect();
            let to = self.candidate(&rest).filter(|to| *to != from && is_calm)?;
            let crowd = |id| self.host(id).map_or(0, |it| self.in_zone(&rest, it.zone));
            let is_better =
                (crowd(to), self.replicas_on(to) + 1) < (crowd(from), self.replicas_on(from));
            is_better.then(|| (at, [rest.as_slice(), &[to]].concat()))
        });
        if let Some((plan, replicas)) =
            found.and_then(|(at, it)| Some((self.plans.get_mut(at)?, it)))
        {
            plan.replicas = replicas;
        }
    }
}

#[cfg(test)]
mod tests;
