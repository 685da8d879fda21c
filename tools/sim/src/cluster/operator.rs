//! An operator that stores the configured key, and drains, removes and wipes nodes.

use tanda_model::{
    AdminReply, AdminRequest, ClusterChange, ClusterView, Event, Membership, NodeId, OwnState,
};

use crate::host::{Host, Hosts, bootstrap_request};
use crate::random::Random;
use std::collections::BTreeSet;
use tanda_model::{GroupRequest, GroupView, VhostId};

/// The interval at which the operator repeats a request that has had no effect.
const REPEAT_MS: u64 = 500;

/// Times are those of [`super::Cluster::elapsed_ms`].
pub(crate) struct Operator {
    /// The configured API key is stored.
    pub(crate) has_root_key: bool,
    /// The cluster has been complete since a disk was last wiped, so it survives another wipe.
    pub(crate) has_all_disks: bool,
    /// The host that is being removed, and its ID.
    removing: Option<(usize, NodeId)>,
    /// The hosts that are to be stopped, with the time and whether to wipe them.
    stops: Vec<Stop>,
    repeat_at_ms: u64,
    /// The tokens of the unanswered requests to move a queue.
    moves: BTreeSet<u32>,
    /// The moves that have succeeded.
    pub(crate) moved: u64,
    tokens: u32,
    random: Random,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Stop {
    pub(crate) host: usize,
    pub(crate) at_ms: u64,
    pub(crate) is_wiped: bool,
}

impl Operator {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            has_root_key: false,
            has_all_disks: false,
            removing: None,
            stops: Vec::new(),
            repeat_at_ms: 0,
            moves: BTreeSet::new(),
            moved: 0,
            tokens: 0,
            random: Random::stream(seed, "operator"),
        }
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.removing.is_none() && self.stops.is_empty()
    }

    /// Whether the host may have been removed, and is not wiped yet.
    pub(crate) fn replaces(&self, host: usize) -> bool {
        self.removing.is_some_and(|it| it.0 == host)
            || self.stops.iter().any(|it| it.host == host && it.is_wiped)
    }

    /// Wipes a host that has stopped for good, unless that is planned already.
    pub(crate) fn replace(&mut self, host: usize, now_ms: u64) -> bool {
        let is_planned = self.replaces(host);
        if !is_planned {
            self.stop(host, now_ms, 1_000, true);
        }
        !is_planned
    }

    pub(crate) fn is_wiping(&self) -> bool {
        self.removing.is_some() || self.stops.iter().any(|it| it.is_wiped)
    }

    /// Sends a change to any host.
    pub(crate) fn change(&mut self, hosts: &mut Hosts, change: ClusterChange) {
        self.send(hosts, AdminRequest::ChangeCluster(change));
    }

    /// Has a node lead one of the queues.
    pub(crate) fn move_queue(&mut self, hosts: &mut Hosts, names: &[&String], to: NodeId) {
        if let Some(name) = self.random.pick(names) {
            let (vhost, name) = (VhostId::DEFAULT, (*name).clone());
            self.send(hosts, GroupRequest::Move { vhost, name, to }.into());
            self.moves.insert(self.tokens);
        }
    }

    fn send(&mut self, hosts: &mut Hosts, request: AdminRequest) {
        self.tokens += 1;
        let host = self.random.index(hosts.len());
        hosts[host].send_for_operator(self.tokens, request);
    }

    /// Removes a node, and later wipes it so that it joins again.
    pub(crate) fn remove(&mut self, host: usize, id: NodeId) {
        self.removing = Some((host, id));
    }

    /// Stops a host within `ms_max`.
    pub(crate) fn stop(&mut self, host: usize, now_ms: u64, ms_max: u64, is_wiped: bool) {
        let at_ms = now_ms + self.random.below(ms_max);
        self.stops.push(Stop {
            host,
            at_ms,
            is_wiped,
        });
    }

    /// Reads the replies and repeats requests. Returns a stop that is due.
    pub(crate) fn run(&mut self, hosts: &mut Hosts, now_ms: u64) -> Option<Stop> {
        for event in hosts.iter_mut().flat_map(|it| it.operator_mail.drain(..)) {
            if let Event::Admin { token, reply } = event {
                self.has_root_key |= matches!(*reply, AdminReply::Bootstrapped(Ok(_)));
                let is_done = matches!(*reply, AdminReply::ClusterChanged(Ok(())));
                self.moved += u64::from(self.moves.remove(&token) && is_done);
            }
        }
        if let Some((host, id)) = self.removing {
            let leaders = hosts.iter().filter(|it| it.node().is_some());
            let mut views = leaders.filter_map(view_of);
            if views.any(|it| it.node(id).is_none() && is_current(it)) {
                self.removing = None;
                self.stop(host, now_ms, 3_000, true);
            }
        }
        if now_ms >= self.repeat_at_ms {
            self.repeat_at_ms = now_ms + REPEAT_MS;
            if !self.has_root_key {
                self.send(hosts, bootstrap_request());
            }
            if let Some((_, id)) = self.removing {
                self.change(hosts, ClusterChange::Remove(id));
            }
            self.has_all_disks = self.has_all_disks || Self::is_complete(hosts);
        }
        let due = self.stops.iter().position(|it| it.at_ms <= now_ms)?;
        let stop = self.stops.swap_remove(due);
        self.has_all_disks &= !stop.is_wiped;
        Some(stop)
    }

    /// Whether every host is a member that serves requests, and all agree on the right voters.
    pub(crate) fn is_complete(hosts: &Hosts) -> bool {
        let ids = || hosts.iter().map(|it| view_of(it)?.own_id);
        let voters = |view: &ClusterView| {
            let of = |id| Some(view.node(id?)?.membership == Membership::Voter);
            ids().map(of).collect::<Option<Vec<bool>>>()
        };
        let first = view_of(&hosts[0]).and_then(voters);
        let agrees = |it: &ClusterView| it.nodes.len() == hosts.len() && voters(it) == first;
        let is_right =
            |it: &ClusterView| is_current(it) && agrees(it) && is_placed(it) && has_groups(it);
        first.is_some() && hosts.iter().all(|it| view_of(it).is_some_and(is_right))
    }
}

/// Whether the voters have the configured number, and no learner would spread them over more zones.
fn is_placed(view: &ClusterView) -> bool {
    let votes_in = |zone: &str| view.voters().filter(|it| it.info.zone == zone).count();
    let most = view.voters().map(|it| votes_in(&it.info.zone)).max();
    let replication = view.nodes.iter().map(|it| it.info.replication as usize);
    let mut learners = (view.nodes.iter()).filter(|it| it.membership == Membership::Learner);
    Some(view.voters().count()) == replication.max().map(|it| it.min(view.nodes.len()))
        && learners.all(|it| most <= Some(votes_in(&it.info.zone) + 1))
}

/// Whether all data groups exist, and each has the configured number of replicas and its leader.
fn has_groups(view: &ClusterView) -> bool {
    let wanted: usize = view
        .nodes
        .iter()
        .map(|it| usize::from(it.info.shards))
        .sum();
    let is_whole = |it: &GroupView| {
        let is_member = |id: &NodeId| view.node(*id).is_some();
        it.is_settled()
            && it.planned.len() == view.voters().count()
            && it.planned.iter().all(is_member)
    };
    view.groups.len() == wanted && view.groups.iter().all(is_whole)
}

fn view_of(host: &Host) -> Option<&ClusterView> {
    Some(host.member()?.view())
}

fn is_current(view: &ClusterView) -> bool {
    view.own_state == OwnState::Current
}
