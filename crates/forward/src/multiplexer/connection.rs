//! Accepts one connection's requests and keeps them in order.
//!
//! Requests for the meta group are sent at once. All others are sent in order of arrival, so a
//! request that waits for a route or a lookup blocks the later ones.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{
    AdminRequest, AttachedConsumer, ConnId, ConnLimits, ConnRequest, Event, GroupId, Located,
    QueueRequest, ReplyTo, Request, SubId, SubRequest,
};

use super::batch::SplitBatch;
use super::dispatcher::Dispatcher;
use super::forwarders::Cx;
use super::gather;
use super::local_router::RoutedItems;
use super::operation::{Gather, Single, Work};
use crate::Forwarder;
use crate::request_kind::RequestKind;

/// The delay before a failed lookup is retried.
const RETRY_MS: u64 = 100;

#[derive(Debug)]
pub(super) struct MultiplexedConnection {
    dispatcher: Dispatcher,
    /// An unanswered declaration or deletion. Later requests wait in `held` until it completes.
    barrier: Option<u64>,
    held: VecDeque<Request>,
    /// The connection may have an unanswered request that changes routes.
    may_change_routes: bool,
}

impl MultiplexedConnection {
    pub(super) fn new(limits: ConnLimits) -> Self {
        Self {
            dispatcher: Dispatcher::new(limits),
            barrier: None,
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
        if self.barrier.is_some() || !self.held.is_empty() {
            return false;
        }
        self.may_change_routes = self.may_change_routes && meta.may_change_routes(conn);
        !self.may_change_routes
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
                        self.dispatcher.look_up(cx, keys);
                        break;
                    }
                }
            }
            if self.dispatcher.pipeline.waiting().next().is_none() {
                self.dispatcher.places.expire_fresh();
            }
            self.barrier
                .take_if(|it| self.dispatcher.pipeline.get(*it).is_none());
            let may_start = |next: &mut Request| {
                self.barrier.is_none() && !self.dispatcher.pipeline.would_overtake(next)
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
        let Some((batch, first)) = SplitBatch::start(request, routed, &self.dispatcher.places)
        else {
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
                let found = self.dispatcher.places.of_id(batch.queue_id);
                let group = found.map_or(GroupId::META, |it| it.1);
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

    fn accept_single(&mut self, cx: &mut Cx<'_>, token: u32, single: Single) {
        let group = self
            .dispatcher
            .places
            .of_key(&single.key)
            .map_or(GroupId::META, |it| it.1);
        let is_barrier = single.changes_name(group);
        let is_admin = single.kind == RequestKind::Admin;
        let is_direct = group.is_meta() && !single.needs_leader();
        let number = self
            .dispatcher
            .pipeline
            .add(cx.now, token, Work::Single(Box::new(single)));
        self.barrier = is_barrier.then_some(number);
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
            group.inspect(|it| {
                self.dispatcher
                    .pipeline
                    .on_answered(*it, (token, RequestKind::Get), number)
            });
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

    pub(super) fn on_located(&mut self, cx: &mut Cx<'_>, located: Option<Located>) {
        let has_failed = located.is_none();
        self.dispatcher.places.on_located(located);
        match has_failed {
            true => _ = cx.retries.insert((cx.now.after_ms(RETRY_MS), cx.conn)),
            false => self.advance(cx),
        }
    }

    pub(super) fn on_leader_changed(&mut self, cx: &mut Cx<'_>, group: GroupId) {
        self.dispatcher.on_leader_changed(cx, group);
    }

    pub(super) fn on_event(&mut self, cx: &mut Cx<'_>, group: GroupId, event: Event) {
        self.dispatcher.on_event(cx, group, event);
        self.advance(cx);
    }
}
