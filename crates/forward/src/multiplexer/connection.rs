//! Accepts one connection's requests and keeps them in order.
//!
//! Requests for the meta group are sent at once. All others are sent in order of arrival, so a
//! request that waits for a route or a lookup blocks the later ones.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{
    AdminRequest, AttachedConsumer, ConnId, ConnLimits, ConnRequest, Event, GroupId, Located,
    PublishBatch, QueueKey, QueueRequest, ReplyTo, Request, SubId, SubRequest,
};

use super::batch::SplitBatch;
use super::deletion_check::DeletionCheck;
use super::dispatcher::Dispatcher;
use super::forwarders::Cx;
use super::gather;
use super::item_queues::{copy_key, queue_name};
use super::local_router::RoutedItems;
use super::lookups::Scope;
use super::meta_replica::MetaReplica;
use super::operation::{Gather, Single, Work, is_declaration};
use crate::Forwarder;
use crate::request_kind::RequestKind;

#[derive(Debug)]
pub(super) struct MultiplexedConnection {
    dispatcher: Dispatcher,
    /// An unanswered deletion, or unanswered declarations. Later requests wait in `held` until
    /// these complete.
    barriers: VecDeque<u64>,
    held: VecDeque<Request>,
    /// The connection may have an unanswered request that changes routes.
    may_change_routes: bool,
}

impl MultiplexedConnection {
    pub(super) fn new(limits: ConnLimits) -> Self {
        Self {
            dispatcher: Dispatcher::new(limits),
            barriers: VecDeque::new(),
            held: VecDeque::new(),
            may_change_routes: false,
        }
    }

    pub(super) fn on_request(&mut self, cx: &mut Cx<'_>, request: Request) {
        if let Request::Conn(_, ConnRequest::Disconnect) = request {
            self.dispatcher.flow.is_closed = true;
        } else {
            self.may_change_routes |=
                RequestKind::of_request(&request).is_some_and(RequestKind::may_change_routes);
            self.held.push_back(request);
            self.advance(cx);
        }
    }

    /// Whether the node may route the next publish. One that follows an unanswered bind must go to
    /// the meta leader, which handles both in order.
    pub(super) fn may_route(&mut self, conn: ConnId, meta: &Forwarder) -> bool {
        if !self.barriers.is_empty() || !self.held.is_empty() {
            return false;
        }
        self.may_change_routes = self.may_change_routes && meta.may_change_routes(conn);
        !self.may_change_routes
    }

    /// Whether an item of the batch is neither routed nor addressed to a known queue.
    pub(super) fn needs_meta(
        &mut self,
        batch: &PublishBatch,
        routed: &RoutedItems,
        replica: MetaReplica<'_>,
    ) -> bool {
        let mut resolver = self.dispatcher.locator.resolver(replica, u64::MAX);
        let mut is_known = |it: &str| resolver.is_addressable(&copy_key(batch, Some(it), None));
        (0..).zip(&batch.items).any(|(at, item)| {
            routed.items.binary_search(&at).is_err()
                && !queue_name(batch, item).is_some_and(&mut is_known)
        })
    }

    pub(super) fn migrating(&self) -> impl Iterator<Item = &AttachedConsumer> {
        self.dispatcher.pipeline.migrating()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.held.is_empty() && self.dispatcher.pipeline.is_idle()
    }

    /// Disconnects a closed connection from its groups once all its requests have been sent.
    /// Returns whether it did.
    pub(super) fn finish_closing(&mut self, cx: &mut Cx<'_>) -> bool {
        let is_done = self.dispatcher.flow.is_closed && self.is_idle();
        if is_done {
            self.dispatcher.flow.disconnect(cx);
        }
        is_done
    }

    /// Sends waiting operations and accepts held requests until one blocks.
    pub(super) fn advance(&mut self, cx: &mut Cx<'_>) {
        loop {
            while let Some(number) = self.dispatcher.pipeline.next() {
                match self.dispatcher.send_next(cx, number) {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(keys) => {
                        let it = &mut self.dispatcher;
                        it.locator.look_up(cx, &mut it.pipeline, keys);
                        break;
                    }
                }
            }
            let pipeline = &mut self.dispatcher.pipeline;
            if pipeline.next().is_none() {
                self.dispatcher.locator.on_idle();
            }
            while (self.barriers.pop_front_if(|it| pipeline.get(*it).is_none())).is_some() {}
            let barrier = self.barriers.front().and_then(|it| pipeline.get(*it));
            // Declarations need not wait for each other.
            let only_declares = barrier
                .map(|it| matches!(&it.work, Work::Single(it) if is_declaration(&it.request)));
            let may_start = |next: &mut Request| {
                only_declares.is_none_or(|it| it && is_declaration(next))
                    && !pipeline.would_overtake(next)
            };
            match self.held.pop_front_if(may_start) {
                Some(request) => self.accept(cx, request),
                None => return,
            }
        }
    }

    fn accept(&mut self, cx: &mut Cx<'_>, request: Request) {
        let token = request.reply_to().map_or(0, |it| it.token);
        if let Some(key) = request.queue() {
            return self.accept_single(cx, token, Single::new(key, request));
        }
        match request {
            Request::Conn(_, request) => self.accept_conn(cx, request),
            Request::Queue(reply, request) => {
                self.accept_batch(cx, reply, request, RoutedItems::default())
            }
            Request::Sub(sub, change) => self.accept_change(cx, sub, change),
            Request::Admin { reply, request } => self.accept_admin(cx, reply, request),
            Request::Kv(..) | Request::Watch(..) | Request::ScriptDone { .. } => {
                self.dispatcher.flow.send(cx, GroupId::META, request);
            }
        }
    }

    pub(super) fn accept_batch(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        request: QueueRequest,
        routed: RoutedItems,
    ) {
        let resolver = &mut self.dispatcher.locator.resolver(cx.replica, u64::MAX);
        let Some((batch, first)) = SplitBatch::start(request, routed, resolver) else {
            return;
        };
        let work = Work::Batch(Box::new(batch));
        let number = self.dispatcher.pipeline.add(cx.now, reply.token, work);
        if let Some(request) = first {
            let request = Request::Queue(reply, request);
            self.dispatcher.send(cx, GroupId::META, number, request);
        }
        self.dispatcher.advance_batch(cx, number);
    }

    fn accept_conn(&mut self, cx: &mut Cx<'_>, request: ConnRequest) {
        let conn = cx.conn;
        match request {
            ConnRequest::Connect(_) => self.dispatcher.flow.attach(cx, GroupId::META),
            ConnRequest::Drained(bytes) => self.dispatcher.flow.on_drained(cx, bytes),
            ConnRequest::Pool(pool, change) => self.dispatcher.flow.on_pool(cx, pool, change),
            ConnRequest::CancelWait(token) => {
                if let Some(request) = self.send_dependent(cx, token, Request::Conn(conn, request))
                {
                    self.dispatcher.flow.send(cx, GroupId::META, request);
                }
            }
            // Only the group that has the queue acts on it.
            ConnRequest::GotUndelivered(ref batch) => {
                let places = &mut self.dispatcher.locator.places;
                let found = places.last_group(&QueueKey::Id(batch.queue_id), cx.replica);
                let group = found.unwrap_or(GroupId::META);
                self.dispatcher
                    .flow
                    .send(cx, group, Request::Conn(conn, request));
            }
            ConnRequest::Disconnect
            | ConnRequest::Attach(_)
            | ConnRequest::Adopt(_)
            | ConnRequest::Detach => {}
        }
    }

    fn accept_single(&mut self, cx: &mut Cx<'_>, token: u32, mut single: Single) {
        single.check = DeletionCheck::of(cx, &single.request);
        let mut resolver = self.dispatcher.locator.resolver(cx.replica, u64::MAX);
        let is_in_data_group = resolver.is_in_data_group(&single.key);
        let is_barrier = single.changes_name(is_in_data_group);
        let is_admin = single.kind == RequestKind::Admin;
        let is_direct = !is_in_data_group && !single.needs_leader();
        let number = self
            .dispatcher
            .pipeline
            .add(cx.now, token, Work::Single(Box::new(single)));
        self.barriers.extend(is_barrier.then_some(number));
        if !is_admin {
            self.dispatcher.opening.insert(token, number);
        }
        match is_direct {
            true => self.dispatcher.send_single(cx, number, None),
            false => self.dispatcher.pipeline.set_waiting(number, true),
        }
    }

    fn accept_change(&mut self, cx: &mut Cx<'_>, sub: SubId, change: SubRequest) {
        let is_end = matches!(change, SubRequest::Unsubscribe(_));
        let request = self.send_dependent(cx, sub.token, Request::Sub(sub, change));
        let (Some(Request::Sub(_, change)), Some(it)) =
            (request, self.dispatcher.subscriptions.get(sub.token))
        else {
            return;
        };
        if let Some(pool) = it.pool.filter(|_| is_end) {
            self.dispatcher.flow.release(cx, pool, Some(sub.token));
        }
        if it.group == Some(GroupId::META) {
            self.dispatcher.send_change(cx, sub.token, change);
        } else {
            let number = self
                .dispatcher
                .pipeline
                .add(cx.now, sub.token, Work::Change(change));
            self.dispatcher.pipeline.set_waiting(number, true);
        }
    }

    /// Attaches a request to the unanswered get or subscribe with this token, so that both reach
    /// the same group. Returns the request if there is no such operation.
    fn send_dependent(&mut self, cx: &mut Cx<'_>, token: u32, request: Request) -> Option<Request> {
        let number = self.dispatcher.opening.get(&token).copied();
        let operation = number.and_then(|it| self.dispatcher.pipeline.get(it));
        let (Some(number), Some(Work::Single(it))) = (number, operation.map(|it| &mut it.work))
        else {
            return Some(request);
        };
        // Unsubscribing cancels a blocked get, which then has no reply.
        let ends = it.kind == RequestKind::Get
            && matches!(request, Request::Sub(_, SubRequest::Unsubscribe(_)));
        it.dependents.push(request.clone());
        let group = it.sent_to;
        if let Some(group) = group {
            self.dispatcher.flow.send(cx, group, request);
        }
        if ends {
            self.dispatcher.opening.remove(&token);
            self.dispatcher.pipeline.remove(number);
            if let Some(group) = group {
                let it = &mut self.dispatcher;
                (it.pipeline).on_answered(group, (token, RequestKind::Get), number);
                it.locator.places.in_flight.on_answered(group, number);
            }
        }
        None
    }

    fn accept_admin(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, mut request: AdminRequest) {
        let token = reply.token;
        if let Some(group) = gather::take_group(&mut request) {
            let number = self.dispatcher.pipeline.add(cx.now, token, Work::Slice);
            let request = Request::Admin { reply, request };
            return self.dispatcher.send(cx, group, number, request);
        }
        let Some(needs_all) = gather::needs_all(&request) else {
            let request = Request::Admin { reply, request };
            return self.dispatcher.flow.send(cx, GroupId::META, request);
        };
        let mut groups = cx.forwarders.groups();
        groups.retain(|it| needs_all || it.is_meta() || cx.forwarders.leader(*it).is_some());
        let work = Work::Gather(Box::new(Gather {
            request: request.clone(),
            needs_all,
            replies: BTreeMap::new(),
            unanswered: groups.len(),
            failure: None,
        }));
        let number = self.dispatcher.pipeline.add(cx.now, token, work);
        for group in groups {
            let request = request.clone();
            let request = Request::Admin { reply, request };
            self.dispatcher.send(cx, group, number, request);
        }
    }

    pub(super) fn on_located(&mut self, cx: &mut Cx<'_>, scope: Scope, located: Option<Located>) {
        let Some(located) = located else {
            return self.dispatcher.locator.lookups.on_failed(cx, scope);
        };
        self.dispatcher.locator.on_located(scope, located);
        self.advance(cx);
    }

    pub(super) fn on_leader_changed(&mut self, cx: &mut Cx<'_>, group: GroupId) {
        self.dispatcher.on_leader_changed(cx, group);
    }

    pub(super) fn on_event(&mut self, cx: &mut Cx<'_>, group: GroupId, event: Event) {
        self.dispatcher.on_event(cx, group, event);
        self.advance(cx);
    }
}
