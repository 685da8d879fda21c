//! Sends each request of a node's connections to the groups that must handle it, and joins their
//! replies (docs/development/internals/groups.md).
//!
//! The node's replica of the meta group tells a connection where a queue is. A group that does not
//! serve the queue refuses a request without effect. The connection then finds the queue again, if
//! necessary by asking the meta leader, and resends the request.

mod batch;
mod connection;
mod deletion_check;
mod dispatcher;
mod flow;
mod forwarders;
mod gather;
mod in_flight;
mod item_queues;
mod local_router;
mod locator;
mod lookups;
mod meta_replica;
mod operation;
mod pipeline;
mod places;
mod pools;
mod receipts;
mod renewal;
mod resolver;
mod sub_batch;
mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};

use self::local_router::LocalRouter;
use tanda_model::{
    AdminReply, AdminRequest, Call, ConnId, ConnRequest, Event, ExchangeSpec, GroupId, GroupReply,
    GroupRequest, Millis, NodeId, QueueRequest, ReplyTo, Request, Return,
};

use self::connection::MultiplexedConnection;
use self::forwarders::{Cx, Forwarders, OWN, Requester};
use self::receipts::Receipts;
use self::renewal::Renewal;
use crate::{Downstream, Leader, Upstream};

pub use local_router::CurrentRoutes;
pub use meta_replica::MetaReplica;

/// The forwarders of one node, one for each group.
#[derive(Debug)]
pub struct Multiplexer {
    forwarders: Forwarders,
    /// Without data groups, every request goes straight to the meta group.
    has_groups: bool,
    receipts: Receipts,
    renewal: Renewal,
    router: LocalRouter,
    connections: BTreeMap<ConnId, MultiplexedConnection>,
    /// Connections that must retry a lookup, by due time.
    retries: BTreeSet<(Millis, ConnId)>,
    events: Vec<(ConnId, Event)>,
    returns: Vec<(CallOrigin, Option<Return>)>,
    /// The events of one forwarder; empty between calls.
    received: Vec<(ConnId, Event)>,
}

/// Identifies a call from an engine on this node to another group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallOrigin {
    /// The engine's group.
    pub group: GroupId,
    /// The engine's term.
    pub term: u32,
    /// The engine's number for the call.
    pub ticket: u32,
}

impl Multiplexer {
    /// `incarnation` is random, and differs at each start of the process.
    pub fn new(incarnation: u64, has_groups: bool) -> Self {
        Self {
            forwarders: Forwarders::new(incarnation),
            has_groups,
            receipts: Receipts::new(incarnation),
            renewal: Renewal::default(),
            router: LocalRouter::default(),
            connections: BTreeMap::new(),
            retries: BTreeSet::new(),
            events: Vec::new(),
            returns: Vec::new(),
            received: Vec::new(),
        }
    }

    /// Sets a group's leader; `None` if there is none, or if this node may not forward.
    pub fn set_leader(&mut self, now: Millis, group: GroupId, leader: Option<Leader>) {
        if self.forwarders.set_leader(now, group, leader) {
            for conn in self.connections.keys().copied().collect::<Vec<_>>() {
                let act = |it: &mut MultiplexedConnection, cx: &mut Cx<'_>| {
                    it.on_leader_changed(cx, group)
                };
                self.with_connection((now, MetaReplica::default()), conn, act);
            }
        }
    }

    /// Stops sending requests to the leaders whose processes have ended.
    pub fn on_nodes_ended(&mut self, now: Millis, has_ended: impl Fn(NodeId) -> bool) {
        for (_, forwarder) in self.forwarders.iter_mut() {
            forwarder.on_nodes_ended(now, &has_ended);
        }
    }

    /// Accepts a request from a local connection. It is never [`Request::ScriptDone`].
    pub fn on_request(&mut self, now: Millis, mut request: Request, replica: MetaReplica<'_>) {
        self.receipts.on_request(&mut request);
        let Some(conn) = request.conn().filter(|_| self.has_groups) else {
            return self.forwarders.send(now, GroupId::META, request);
        };
        if let Request::Admin {
            request: AdminRequest::Manage(_) | AdminRequest::Explain { .. },
            ..
        } = request
        {
            // The statistics that a node reads include its own publishes.
            self.router.report(now, &mut self.forwarders);
        }
        if let Request::Conn(_, ConnRequest::Connect(limits)) = request {
            self.connections
                .entry(conn)
                .or_insert_with(|| MultiplexedConnection::new(limits));
        }
        match self.connections.contains_key(&conn) {
            true => self.with_connection((now, replica), conn, |it, cx| it.on_request(cx, request)),
            false => self.forwarders.send(now, GroupId::META, request),
        }
    }

    /// Like [`Self::on_request`] for a publish or a transaction, which the node routes itself if it
    /// can.
    pub fn on_publish(
        &mut self,
        now: Millis,
        reply: ReplyTo,
        request: QueueRequest,
        routes: CurrentRoutes<'_>,
        replica: MetaReplica<'_>,
    ) {
        let connection = self.connections.get_mut(&reply.conn);
        let meta = self.forwarders.existing(GroupId::META);
        let connection = (connection.zip(meta))
            .and_then(|(it, meta)| it.may_route(reply.conn, meta).then_some(it));
        let (Some(connection), QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
            (connection, &request)
        else {
            return self.on_request(now, Request::Queue(reply, request), replica);
        };
        let routed = self.router.route(routes, batch);
        // A transaction must see one state of the bindings, so it is routed in one place.
        if matches!(request, QueueRequest::Transaction(..))
            && connection.needs_meta(batch, &routed, replica)
        {
            return self.on_request(now, Request::Queue(reply, request), replica);
        }
        self.router.count(now, batch, &routed);
        self.with_connection((now, replica), reply.conn, |it, cx| {
            it.accept_batch(cx, reply, request, routed);
            it.advance(cx);
        });
    }

    /// Like [`Self::on_request`] for a passive declaration. The node answers it itself if the
    /// exchange exists, and if it could also route the connection's next publish.
    pub fn on_exchange_check(
        &mut self,
        now: Millis,
        reply: ReplyTo,
        spec: Box<ExchangeSpec>,
        routes: CurrentRoutes<'_>,
        replica: MetaReplica<'_>,
    ) {
        let exchange = routes.tables.topology().find(spec.vhost, &spec.name);
        // The leader may first delete an auto-delete exchange whose queues are closing.
        let exists =
            exchange.is_some_and(|it| !it.declaration.auto_delete) && !spec.name.is_empty();
        let connection = self.connections.get_mut(&reply.conn);
        let is_current = (connection.zip(self.forwarders.existing(GroupId::META)))
            .is_some_and(|(it, meta)| it.is_idle() && it.may_route(reply.conn, meta));
        if exists && is_current {
            let (conn, token) = (reply.conn, reply.token);
            let reply = Box::new(AdminReply::ExchangeDeclared(Ok(())));
            return self.events.push((conn, Event::Admin { token, reply }));
        }
        let request = AdminRequest::DeclareExchange(spec);
        self.on_request(now, Request::Admin { reply, request }, replica);
    }

    /// The number of messages that this node has routed itself.
    pub const fn routed_messages(&self) -> u64 {
        self.router.total
    }

    /// Sends a local engine's call to the group `to`. [`Self::take_returns`] returns the result.
    pub fn call(&mut self, now: Millis, caller: CallOrigin, to: GroupId, call: Call) {
        self.forwarders
            .ask(now, to, GroupRequest::Call(call), Requester::Engine(caller));
    }

    /// The results of calls; `None` if the outcome is unknown.
    pub fn take_returns(&mut self) -> Vec<(CallOrigin, Option<Return>)> {
        core::mem::take(&mut self.returns)
    }

    /// Answers all unsent requests with `Unavailable`.
    pub fn refuse_waiting(&mut self, now: Millis) {
        self.forwarders
            .iter_mut()
            .for_each(|(_, it)| it.refuse_waiting(now));
    }

    /// Handles a packet from a group's gateway on node `from`.
    /// Returns whether a gap before the packet has ended the session.
    pub fn on_downstream(
        &mut self,
        now: Millis,
        (group, from): (GroupId, NodeId),
        it: Downstream,
    ) -> bool {
        let forwarder = self.forwarders.existing(group);
        forwarder.is_some_and(|forwarder| forwarder.on_downstream(now, from, it))
    }

    /// Runs the timers. Call [`Self::drain_events`] and [`Self::take_upstream`] afterwards.
    pub fn run(&mut self, now: Millis, replica: MetaReplica<'_>) {
        self.forwarders.iter_mut().for_each(|(_, it)| it.run(now));
        while let Some((at, conn)) = self.retries.first().copied().filter(|it| it.0 <= now) {
            self.retries.remove(&(at, conn));
            self.with_connection((now, replica), conn, MultiplexedConnection::advance);
        }
        if self.has_groups {
            let migrating = self
                .connections
                .values()
                .flat_map(MultiplexedConnection::migrating);
            self.renewal.run(now, &mut self.forwarders, migrating);
        }
        self.router.run(now, &mut self.forwarders);
    }

    /// When [`Self::run`] must next be called, besides at each tick of the node.
    pub fn next_deadline(&self) -> Option<Millis> {
        let retry = self.retries.first().map(|it| it.0);
        self.forwarders
            .next_deadline()
            .into_iter()
            .chain(retry)
            .min()
    }

    /// The next packet and its destination. Call it until it returns `None`.
    pub fn take_upstream(&mut self) -> Option<(GroupId, NodeId, Upstream)> {
        let mut forwarders = self.forwarders.iter_mut();
        forwarders
            .find_map(|(group, it)| it.take_upstream().map(|(to, packet)| (group, to, packet)))
    }

    /// Moves the events for local connections to `out`.
    pub fn drain_events(
        &mut self,
        now: Millis,
        replica: MetaReplica<'_>,
        out: &mut Vec<(ConnId, Event)>,
    ) {
        let start = out.len();
        self.drain_forwarders(now, replica, out);
        for (conn, event) in out.iter().skip(start) {
            self.receipts.on_event(*conn, event);
        }
    }

    fn drain_forwarders(
        &mut self,
        now: Millis,
        replica: MetaReplica<'_>,
        out: &mut Vec<(ConnId, Event)>,
    ) {
        if !self.has_groups {
            return self
                .forwarders
                .iter_mut()
                .for_each(|(_, it)| it.drain_events(out));
        }
        let mut received = core::mem::take(&mut self.received);
        // An event may cause a request that a forwarder refuses at once.
        while let Some(group) = self.forwarders.next_events(&mut received) {
            for (conn, event) in received.drain(..) {
                self.on_event((now, replica), group, conn, event);
            }
        }
        self.received = received;
        out.append(&mut self.events);
    }

    fn on_event(
        &mut self,
        (now, replica): (Millis, MetaReplica<'_>),
        group: GroupId,
        conn: ConnId,
        event: Event,
    ) {
        if conn != OWN {
            return self
                .with_connection((now, replica), conn, |it, cx| it.on_event(cx, group, event));
        }
        let (token, reply) = match event {
            Event::Admin { token, reply } => (token, Some(*reply)),
            Event::Unavailable { token, .. } | Event::StorageFailed { token } => (token, None),
            Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => return,
        };
        let reply = if let Some(AdminReply::Group(it)) = reply {
            Some(*it)
        } else {
            None
        };
        match (self.forwarders.take_requester(token), reply) {
            (Some(Requester::Engine(caller)), Some(GroupReply::Return(it))) => {
                self.returns.push((caller, Some(it)));
            }
            (Some(Requester::Engine(caller)), _) => self.returns.push((caller, None)),
            (Some(Requester::Renewal), Some(GroupReply::Served(queues))) => {
                Renewal::on_served(&mut self.forwarders, group, queues);
            }
            (Some(Requester::Lookup(conn, scope)), Some(GroupReply::Located(located))) => {
                self.with_connection((now, replica), conn, |it, cx| {
                    it.on_located(cx, scope, Some(located))
                });
            }
            (Some(Requester::Lookup(conn, scope)), _) => {
                self.with_connection((now, replica), conn, |it, cx| {
                    it.on_located(cx, scope, None)
                });
            }
            (Some(Requester::Renewal | Requester::Report) | None, _) => {}
        }
    }

    fn with_connection(
        &mut self,
        (now, replica): (Millis, MetaReplica<'_>),
        conn: ConnId,
        act: impl FnOnce(&mut MultiplexedConnection, &mut Cx<'_>),
    ) {
        let Some(connection) = self.connections.get_mut(&conn) else {
            return;
        };
        let cx = &mut Cx {
            now,
            conn,
            replica,
            forwarders: &mut self.forwarders,
            events: &mut self.events,
            retries: &mut self.retries,
        };
        act(connection, cx);
        if connection.finish_closing(cx) {
            self.connections.remove(&conn);
        }
    }

    /// Whether the caller must stop taking requests from connections.
    pub fn is_congested(&self) -> bool {
        self.forwarders.is_congested()
    }

    /// Whether this node exchanges requests with the meta leader.
    pub fn has_meta_session(&mut self) -> bool {
        let forwarder = self.forwarders.existing(GroupId::META);
        forwarder.is_some_and(|it| it.has_session())
    }

    /// Whether no request is unsent or unacknowledged.
    pub fn is_idle(&self) -> bool {
        self.forwarders.is_idle()
            && self
                .connections
                .values()
                .all(MultiplexedConnection::is_idle)
    }
}
