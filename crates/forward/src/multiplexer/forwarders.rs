//! The forwarder of each group, and the requests that the node sends on its own behalf.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    ConnId, ConnLimits, ConnRequest, Event, GroupId, GroupRequest, Millis, ReplyTo, Request,
};

use super::lookups::Scope;
use super::{CallOrigin, MetaReplica};
use crate::{Forwarder, Leader};

/// The node's own connection to every group. No client's connection has this ID.
pub(super) const OWN: ConnId = ConnId(u64::MAX - 2);

/// The recipient of the reply to one of the node's own requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Requester {
    Engine(CallOrigin),
    Lookup(ConnId, Scope),
    Renewal,
    Report,
}

#[derive(Debug)]
pub(super) struct Forwarders {
    incarnation: u64,
    by_group: BTreeMap<GroupId, Forwarder>,
    /// The groups to which [`OWN`] is connected.
    connected: BTreeSet<GroupId>,
    requesters: BTreeMap<u32, Requester>,
    next_token: u32,
}

/// The multiplexer state that a connection borrows for one call.
pub(super) struct Cx<'a> {
    pub(super) now: Millis,
    pub(super) conn: ConnId,
    pub(super) replica: MetaReplica<'a>,
    pub(super) forwarders: &'a mut Forwarders,
    pub(super) events: &'a mut Vec<(ConnId, Event)>,
    pub(super) retries: &'a mut BTreeSet<(Millis, ConnId)>,
}

impl Forwarders {
    pub(super) fn new(incarnation: u64) -> Self {
        Self {
            incarnation,
            by_group: [(GroupId::META, Forwarder::new(incarnation))].into(),
            connected: BTreeSet::new(),
            requesters: BTreeMap::new(),
            next_token: 0,
        }
    }

    fn entry(&mut self, group: GroupId) -> &mut Forwarder {
        let new = || Forwarder::new(self.incarnation);
        self.by_group.entry(group).or_insert_with(new)
    }

    pub(super) fn existing(&mut self, group: GroupId) -> Option<&mut Forwarder> {
        self.by_group.get_mut(&group)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (GroupId, &mut Forwarder)> {
        self.by_group.iter_mut().map(|(group, it)| (*group, it))
    }

    /// All groups, starting with the meta group.
    pub(super) fn groups(&self) -> Vec<GroupId> {
        self.by_group.keys().copied().collect()
    }

    pub(super) fn leader(&self, group: GroupId) -> Option<Leader> {
        self.by_group.get(&group)?.leader()
    }

    /// Returns whether the leader has changed.
    pub(super) fn set_leader(
        &mut self,
        now: Millis,
        group: GroupId,
        leader: Option<Leader>,
    ) -> bool {
        let previous = self.leader(group);
        self.entry(group).set_leader(now, leader);
        previous != leader
    }

    pub(super) fn send(&mut self, now: Millis, group: GroupId, request: Request) {
        let forwarder = self.entry(group);
        forwarder.on_request(now, request);
        // The requests for a group without a leader must not hold up those for the others.
        if forwarder.is_congested() && forwarder.has_lost_leader() && !group.is_meta() {
            forwarder.refuse_waiting(now);
        }
    }

    pub(super) fn ask(
        &mut self,
        now: Millis,
        group: GroupId,
        request: GroupRequest,
        requester: Requester,
    ) {
        if self.connected.insert(group) {
            let limits = ConnLimits {
                outbound_bytes_max: 0,
                subscriptions_max: 0,
            };
            self.send(now, group, Request::Conn(OWN, ConnRequest::Connect(limits)));
        }
        let (token, request) = (self.next_token, request.into());
        self.next_token = token.wrapping_add(1);
        self.requesters.insert(token, requester);
        let reply = ReplyTo { conn: OWN, token };
        self.send(now, group, Request::Admin { reply, request });
    }

    pub(super) fn take_requester(&mut self, token: u32) -> Option<Requester> {
        self.requesters.remove(&token)
    }

    /// Moves the events of one forwarder to `out`, and returns its group; `None` if no forwarder
    /// has any.
    pub(super) fn next_events(&mut self, out: &mut Vec<(ConnId, Event)>) -> Option<GroupId> {
        self.iter_mut().find_map(|(group, forwarder)| {
            forwarder.drain_events(out);
            (!out.is_empty()).then_some(group)
        })
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.by_group
            .values()
            .filter_map(|it| it.next_deadline())
            .min()
    }

    /// Whether a group has been unreachable for so long that its requests fail.
    pub(super) fn has_outage(&self) -> bool {
        self.by_group.values().any(Forwarder::is_refusing)
    }

    pub(super) fn is_congested(&self) -> bool {
        self.by_group.values().any(|it| it.is_congested())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.by_group.values().all(|it| it.is_idle())
    }
}
