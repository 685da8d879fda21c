//! Connects a member's multiplexer and gateway to their peers: on this member, on the node's other
//! members, or on other nodes.

use tanda_forward::{CallOrigin, Leader, Multiplexer};
use tanda_model::{
    AdminReply, AdminRequest, CALLS, ConnId, Event, GroupId, GroupReply, GroupRequest, Millis,
    NodeId, OwnState, QueueRequest, ReplyTo, Request, Return,
};
use tanda_wal::Disk;

use crate::MemberConfig;
use crate::groups::{Handoff, HandoffBody, MetaLink};
use crate::leadership::Leadership;
use crate::member::role::Role;
use crate::membership::GroupMembership;
use crate::network::packet::{Body, Outbox};
use crate::view::published::PublishedState;

pub(crate) struct Forwarding {
    /// Unused in a data group, which has no connections.
    pub(crate) multiplexer: Multiplexer,
    /// Only in a data group.
    pub(crate) meta_link: Option<MetaLink>,
    /// The gateway may have requests for the engine, or the engine has work.
    pub(crate) has_requests: bool,
    /// This is the meta group's member, and there are data groups.
    routes_publishes: bool,
    /// The engine's events; empty between calls.
    events: Vec<(ConnId, Event)>,
}

impl Forwarding {
    pub(crate) fn new(config: &MemberConfig) -> Self {
        let group = Some(config.group()).filter(|it| !it.is_meta());
        Self {
            multiplexer: Multiplexer::new(config.seed, config.node.engine.has_groups),
            meta_link: group.map(|it| MetaLink::new(it, config.info.host)),
            has_requests: false,
            routes_publishes: group.is_none() && config.node.engine.has_groups,
            events: Vec::new(),
        }
    }

    /// Call while the node is no member. A stopped one will get no leader, and its clients can
    /// safely send their waiting requests elsewhere.
    pub(crate) fn on_outside(&mut self, now: Millis, is_stopped: bool, published: &PublishedState) {
        self.set_leaders(now, Some(None), published);
        if is_stopped {
            self.multiplexer.refuse_waiting(now);
        }
    }

    /// Tells the multiplexer each group's leader. A `meta` of `None` leaves the meta group's
    /// unchanged.
    pub(crate) fn set_leaders(
        &mut self,
        now: Millis,
        meta: Option<Option<Leader>>,
        published: &PublishedState,
    ) {
        if self.meta_link.is_some() {
            return;
        }
        if let Some(leader) = meta {
            self.multiplexer.set_leader(now, GroupId::META, leader);
        }
        // A node forwards nothing unless its users and keys are current.
        let view = &published.view;
        let own_id = view.own_id.filter(|_| view.own_state == OwnState::Current);
        for group in view.groups.iter().map(|it| it.id) {
            let leader = own_id.and_then(|id| published.hosting.leader(group, id));
            self.multiplexer.set_leader(now, group, leader);
        }
    }

    pub(crate) fn on_request<D: Disk>(
        &mut self,
        now: Millis,
        request: Request,
        membership: Option<&GroupMembership<D>>,
        role: &Role<D>,
    ) {
        let (multiplexer, replica) = (&mut self.multiplexer, role.meta_replica());
        let routes = || {
            let it = membership?;
            (it.route_lease).current(now, it.group().term(), &it.lease, role)
        };
        let is_check = matches!(
            &request,
            Request::Admin { request: AdminRequest::DeclareExchange(spec), .. } if spec.passive
        );
        let is_publish = matches!(
            request,
            Request::Queue(_, QueueRequest::Publish(_) | QueueRequest::Transaction(..))
        );
        match ((is_check || is_publish).then(routes).flatten(), request) {
            (Some(routes), Request::Queue(reply, request)) => {
                multiplexer.on_publish(now, reply, request, routes, replica);
            }
            (
                Some(routes),
                Request::Admin {
                    reply,
                    request: AdminRequest::DeclareExchange(spec),
                },
            ) => multiplexer.on_exchange_check(now, reply, spec, routes, replica),
            (_, request) => multiplexer.on_request(now, request, replica),
        }
    }

    pub(crate) fn on_handoff<D: Disk>(
        &mut self,
        now: Millis,
        own_id: NodeId,
        leadership: Option<&mut Leadership<D>>,
        body: HandoffBody,
    ) {
        self.has_requests = true;
        match (body, &mut self.meta_link, leadership) {
            (HandoffBody::Assign(it), Some(meta_link), _) => meta_link.assignment = Some(it),
            (HandoffBody::Upstream(upstream), Some(meta_link), Some(it)) => {
                it.gateway.on_upstream(now, meta_link.host, upstream);
            }
            (HandoffBody::Return(caller, result), _, Some(it)) => {
                give_result(now, it, caller, result)
            }
            (HandoffBody::Downstream(group, it), None, _) => {
                self.multiplexer.on_downstream(now, (group, own_id), it);
            }
            (HandoffBody::Call(caller, to, call), None, _) => {
                self.multiplexer.call(now, caller, to, call)
            }
            _ => {}
        }
    }

    /// Sends the engine's committed events through the gateway to their nodes.
    pub(crate) fn send_downstream<D: Disk>(
        &mut self,
        now: Millis,
        (membership, mut leadership): (&mut GroupMembership<D>, Option<&mut Leadership<D>>),
        out: &mut Outbox,
        rewrite: impl FnOnce(&mut Vec<(ConnId, Event)>),
    ) {
        let mut ended = membership.ended_gateway.take();
        if let Some(it) = &mut leadership {
            it.gateway.retain_nodes(|id| match &self.meta_link {
                Some(meta_link) => meta_link.knows(id),
                None => !membership.configuration.was_removed(id),
            });
            it.node.drain_released(&mut self.events);
            rewrite(&mut self.events);
            self.send_calls(now, it.term, out);
            if self.routes_publishes {
                it.routes
                    .follow(now, it.term, &it.node, &membership.peers, out);
                it.routes.hold(now, &mut self.events, &membership.peers);
            }
            it.release_events(now, &mut self.events, &membership.peers);
        }
        for gateway in ended
            .as_mut()
            .into_iter()
            .chain(leadership.map(|it| &mut it.gateway))
        {
            while let Some((to, downstream)) = gateway.take_downstream() {
                if let Some(meta_link) = &self.meta_link {
                    meta_link.answer(to, downstream, out);
                } else if to == membership.id {
                    self.multiplexer
                        .on_downstream(now, (GroupId::META, to), downstream);
                } else {
                    membership
                        .peers
                        .send(out, to, Body::Downstream(GroupId::META, downstream));
                }
            }
        }
    }

    fn send_calls(&mut self, now: Millis, term: u32, out: &mut Outbox) {
        for (_, event) in self.events.extract_if(.., |it| it.0 == CALLS) {
            if let Event::Admin { token, reply } = event
                && let AdminReply::Group(reply) = *reply
                && let GroupReply::Call(to, call) = *reply
            {
                let caller = CallOrigin {
                    group: out.group,
                    term,
                    ticket: token,
                };
                match self.meta_link {
                    Some(_) => out.hand_to_meta(HandoffBody::Call(caller, to, call)),
                    None => self.multiplexer.call(now, caller, to, call),
                }
            }
        }
    }

    /// Moves the events for this node's connections to `events`, and returns the results of calls
    /// to the calling engines.
    pub(crate) fn drain_events<D: Disk>(
        &mut self,
        now: Millis,
        role: &mut Role<D>,
        out: &mut Outbox,
        events: &mut Vec<(ConnId, Event)>,
    ) {
        self.multiplexer
            .drain_events(now, role.meta_replica(), events);
        for (caller, result) in self.multiplexer.take_returns() {
            if !caller.group.is_meta() {
                let body = HandoffBody::Return(caller, result);
                out.handoffs.push(Handoff {
                    to: caller.group,
                    body,
                });
            } else if let Some(it) = role.leadership_mut() {
                give_result(now, it, caller, result);
                self.has_requests = true;
            }
        }
    }

    pub(crate) fn send_upstream<D: Disk>(
        &mut self,
        now: Millis,
        (membership, mut leadership): (Option<&GroupMembership<D>>, Option<&mut Leadership<D>>),
        out: &mut Outbox,
    ) {
        while let Some((group, to, upstream)) = self.multiplexer.take_upstream() {
            let Some(it) = membership else {
                continue;
            };
            if to != it.id {
                it.peers
                    .send_to_group(out, (group, to), Body::Upstream(upstream));
            } else if !group.is_meta() {
                let body = HandoffBody::Upstream(upstream);
                out.handoffs.push(Handoff { to: group, body });
            } else if let Some(leadership) = &mut leadership {
                leadership.gateway.on_upstream(now, to, upstream);
                self.has_requests = true;
            }
        }
    }
}

/// Gives an engine the result of its call, unless that engine has ended.
fn give_result<D: Disk>(
    now: Millis,
    leadership: &mut Leadership<D>,
    caller: CallOrigin,
    result: Option<Return>,
) {
    if leadership.term == caller.term {
        let reply = ReplyTo {
            conn: CALLS,
            token: caller.ticket,
        };
        let request = GroupRequest::Return(result).into();
        leadership.handle(now, Request::Admin { reply, request });
    }
}
