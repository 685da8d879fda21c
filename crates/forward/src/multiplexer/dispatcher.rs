//! Sends a connection's accepted operations to their groups, and handles the groups' events.

use std::collections::BTreeMap;
use std::task::Poll;

use tanda_model::{
    AttachedConsumer, ConnLimits, ConnRequest, ConsumerState, Event, GroupId, GroupRequest, Held,
    Outcome, QueueEvent, QueueKey, ReplyTo, Request, SubId, SubRequest, SubscribeError,
    SubscriptionEnd,
};

use super::flow::ConnectionFlow;
use super::forwarders::Cx;
use super::gather;
use super::locator::Locator;
use super::operation::{Work, confirms_deletion, consumer_key};
use super::pipeline::Pipeline;
use super::subscriptions::Subscriptions;
use crate::event::batch_of;
use crate::request_kind::RequestKind;

#[derive(Debug)]
pub(super) struct Dispatcher {
    pub(super) flow: ConnectionFlow,
    pub(super) locator: Locator,
    pub(super) pipeline: Pipeline,
    pub(super) subscriptions: Subscriptions,
    /// The unanswered gets and subscribes, by token.
    pub(super) opening: BTreeMap<u32, u64>,
}

impl Dispatcher {
    pub(super) fn new(limits: ConnLimits) -> Self {
        Self {
            flow: ConnectionFlow::new(limits),
            locator: Locator::default(),
            pipeline: Pipeline::default(),
            subscriptions: Subscriptions::default(),
            opening: BTreeMap::new(),
        }
    }

    pub(super) fn send(&mut self, cx: &mut Cx<'_>, group: GroupId, number: u64, request: Request) {
        if let Some((reply, kind)) = request.reply_to().zip(RequestKind::of_request(&request)) {
            self.pipeline.on_sent(group, (reply.token, kind), number);
        }
        (self.locator.places.in_flight).on_sent(group, number, &request);
        self.flow.send(cx, group, request);
    }

    /// Tries to send the first waiting operation. Returns whether it made progress, or as the error
    /// the queues that must be looked up first.
    pub(super) fn send_next(
        &mut self,
        cx: &mut Cx<'_>,
        number: u64,
    ) -> Result<bool, Vec<QueueKey>> {
        let operation = self.pipeline.get(number);
        let Some(operation) = operation.filter(|it| self.locator.is_ready_for(it)) else {
            return Ok(false);
        };
        let (token, conn) = (operation.token, cx.conn);
        let is_overdue = self.locator.lookups.is_overdue(operation);
        let mut resolver = self.locator.resolver(cx.replica, operation.since);
        match &mut operation.work {
            Work::Batch(batch) if batch.is_in_flight() => return Ok(false),
            Work::Batch(batch) => {
                let mut sub_batches = batch.next_sub_batches(&mut resolver);
                if sub_batches.is_err() && is_overdue {
                    batch.abandon();
                    sub_batches = Ok(Vec::new());
                }
                for (group, sub_batch) in sub_batches? {
                    let request = Request::Queue(ReplyTo { conn, token }, sub_batch);
                    self.send(cx, group, number, request);
                }
                self.advance_batch(cx, number);
            }
            Work::Single(it) => match it.find(&mut resolver, cx.forwarders) {
                None if is_overdue => self.answer(cx, number, unavailable(token)),
                None => return Err(vec![it.key.clone()]),
                Some(found) => self.send_single(cx, number, found.map(|it| it.1)),
            },
            Work::Adopt(it) => {
                let key = consumer_key(it);
                // If the queue is not found, the meta group gets the consumer and ends its
                // subscription.
                let gives_up = is_overdue && self.flow.is_closed;
                let found = resolver.resolve(&key).or_else(|| gives_up.then_some(None));
                let found = found.ok_or_else(|| vec![key])?;
                self.finish(cx, number, found.map_or(GroupId::META, |it| it.1));
            }
            Work::Deleted(key, _) if !is_overdue && resolver.looked_up(key).is_none() => {
                return Err(vec![key.clone()]);
            }
            Work::Deleted(..) if !is_overdue => self.await_routes(cx, number),
            Work::Deleted(..)
            | Work::Unbinding(_)
            | Work::Change(_)
            | Work::Gather(_)
            | Work::Slice => self.finish(cx, number, GroupId::META),
        }
        Ok(true)
    }

    fn await_routes(&mut self, cx: &mut Cx<'_>, number: u64) {
        if let Some(operation) = self.pipeline.get(number)
            && let Work::Deleted(_, reply) = &operation.work
        {
            operation.work = Work::Unbinding(reply.clone());
            let token = operation.token;
            self.pipeline.set_waiting(number, false);
            self.ask_meta(cx, number, token, GroupRequest::AwaitRoutes);
        }
    }

    fn ask_meta(&mut self, cx: &mut Cx<'_>, number: u64, token: u32, request: GroupRequest) {
        let (conn, request) = (cx.conn, request.into());
        let reply = ReplyTo { conn, token };
        self.send(cx, GroupId::META, number, Request::Admin { reply, request });
    }

    /// Completes an operation that expects no reply. `group` is where a migrating consumer goes.
    fn finish(&mut self, cx: &mut Cx<'_>, number: u64, group: GroupId) {
        let Some(operation) = self.pipeline.remove(number) else {
            return;
        };
        let token = operation.token;
        match operation.work {
            Work::Change(change) => self.send_change(cx, token, change),
            Work::Deleted(_, reply) | Work::Unbinding(reply) => {
                self.flow.emit(cx, group, Event::Admin { token, reply })
            }
            Work::Adopt(it) => {
                if it.state == ConsumerState::Live {
                    self.subscriptions.set_group(token, Some(group));
                }
                let conn = cx.conn;
                self.flow
                    .send(cx, group, Request::Conn(conn, ConnRequest::Adopt(it)));
                self.on_leader_changed(cx, group);
            }
            Work::Batch(_) | Work::Single(_) | Work::Gather(_) | Work::Slice => {}
        }
    }

    pub(super) fn send_change(&mut self, cx: &mut Cx<'_>, token: u32, change: SubRequest) {
        let Some(group) = self.subscriptions.get(token).and_then(|it| it.group) else {
            return;
        };
        if let SubRequest::Unsubscribe(_) = change {
            self.end_subscription(cx, token);
        }
        let conn = cx.conn;
        self.flow
            .send(cx, group, Request::Sub(SubId { conn, token }, change));
    }

    fn end_subscription(&mut self, cx: &mut Cx<'_>, token: u32) {
        if let Some((pool, _)) = self.subscriptions.pool(token) {
            self.flow.release(cx, pool, Some(token));
        }
        self.subscriptions.remove(token);
    }

    /// `group` is `None` if the queue was not found. The meta group then gets the request.
    pub(super) fn send_single(&mut self, cx: &mut Cx<'_>, number: u64, group: Option<GroupId>) {
        let Some((token, Work::Single(it))) =
            self.pipeline.get(number).map(|it| (it.token, &mut it.work))
        else {
            return;
        };
        if let Some((question, groups)) = it.check.as_mut().map(|it| it.take_questions()) {
            self.pipeline.set_waiting(number, false);
            for group in groups {
                self.send(cx, group, number, question.clone());
            }
            return;
        }
        // Without a leader, the request waits in the forwarder. The check is repeated when the
        // reply arrives.
        if it.needs_leader()
            && let Some(leader) = group.and_then(|it| cx.forwarders.leader(it))
            && !leader.is_local
        {
            let event = QueueEvent::SubscribeFailed(SubscribeError::NotLeader(leader.id));
            return self.answer(cx, number, Event::Queue(token, event));
        }
        let group = *it.sent_to.insert(group.unwrap_or(GroupId::META));
        let (request, dependents) = (it.request.clone(), it.dependents.clone());
        self.pipeline.set_waiting(number, false);
        self.send(cx, group, number, request);
        for request in dependents {
            self.flow.send(cx, group, request);
        }
    }

    fn answer(&mut self, cx: &mut Cx<'_>, number: u64, event: Event) {
        self.remove(number);
        self.flow.emit(cx, GroupId::META, event);
    }

    fn remove(&mut self, number: u64) {
        if let Some(operation) = self.pipeline.remove(number)
            && self.opening.get(&operation.token) == Some(&number)
        {
            self.opening.remove(&operation.token);
        }
    }

    /// Replies to the client if the batch is complete, and otherwise updates whether it waits.
    pub(super) fn advance_batch(&mut self, cx: &mut Cx<'_>, number: u64) {
        let Some(Work::Batch(batch)) = self.pipeline.get(number).map(|it| &it.work) else {
            return;
        };
        let is_waiting = batch.is_waiting();
        if is_waiting || batch.is_in_flight() {
            return self.pipeline.set_waiting(number, is_waiting);
        }
        if let Some((token, Work::Batch(batch))) =
            self.pipeline.remove(number).map(|it| (it.token, it.work))
        {
            batch
                .finish(token)
                .for_each(|event| self.flow.emit(cx, GroupId::META, event));
        }
    }

    /// Handles a group's report that it does not serve a queue.
    fn on_gone(&mut self, group: GroupId, key: QueueKey) {
        let sequence = self.pipeline.next_sequence();
        self.locator.on_refused(group, &[key], u64::MAX, sequence);
    }

    /// If another node now leads the group, ends the subscriptions that require a local leader.
    pub(super) fn on_leader_changed(&mut self, cx: &mut Cx<'_>, group: GroupId) {
        let Some(leader) = cx.forwarders.leader(group).filter(|it| !it.is_local) else {
            return;
        };
        for token in self.subscriptions.bound_to(group) {
            self.send_change(cx, token, SubRequest::Unsubscribe(Held::Requeue));
            let ended = QueueEvent::SubscriptionEnded(SubscriptionEnd::NotLeader(leader.id));
            self.flow.emit(cx, group, Event::Queue(token, ended));
        }
    }

    pub(super) fn on_event(&mut self, cx: &mut Cx<'_>, group: GroupId, event: Event) {
        if let Some(batch) = batch_of(&event) {
            (self.locator.places).on_delivery(batch.queue_id, group, cx.replica);
        }
        if let Some(reply) = RequestKind::answered_by(&event)
            && let Some((kind, number)) = self.pipeline.find_sent(group, reply)
        {
            self.pipeline.on_answered(group, (reply.0, kind), number);
            self.on_reply(cx, group, number, event);
        } else if let Event::Queue(token, event) = event {
            self.on_queue_event(cx, group, token, event);
        } else if !is_misdirected(&event) {
            self.flow.emit(cx, group, event);
        }
    }

    fn on_queue_event(&mut self, cx: &mut Cx<'_>, group: GroupId, token: u32, event: QueueEvent) {
        if let QueueEvent::Delivery(batch) = event {
            let pool = self.subscriptions.pool(token);
            self.flow.on_delivery(cx, (group, token, batch), pool);
            // Unsubscribe, or the group would keep redelivering the messages that a closed
            // connection returns.
            if self.flow.is_closed {
                self.send_change(cx, token, SubRequest::Unsubscribe(Held::Keep));
            }
        } else if let QueueEvent::Left(consumer) = event {
            let forwarder = cx.forwarders.existing(group);
            let taken = forwarder.and_then(|it| it.take_consumer(cx.conn, consumer));
            taken.into_iter().for_each(|it| self.on_left(cx, group, it));
        } else if let QueueEvent::Routed(_) | QueueEvent::Reasons(_) = event {
            let reply = (token, RequestKind::Publish, RequestKind::Transaction);
            let found = self.pipeline.find_sent(group, reply);
            if let Some(Work::Batch(batch)) = found
                .and_then(|it| self.pipeline.get(it.1))
                .map(|it| &mut it.work)
            {
                batch.on_preamble(group, event);
            }
        } else {
            if let QueueEvent::SubscriptionEnded(_) = event {
                self.end_subscription(cx, token);
            }
            self.flow.emit(cx, group, Event::Queue(token, event));
        }
    }

    fn on_left(&mut self, cx: &Cx<'_>, group: GroupId, consumer: AttachedConsumer) {
        self.on_gone(group, consumer_key(&consumer));
        if let Some(queue) = consumer.queue {
            self.pipeline.on_left(group, queue);
        }
        if consumer.state == ConsumerState::Live {
            self.subscriptions.set_group(consumer.token, None);
        }
        let number = self
            .pipeline
            .add(cx.now, consumer.token, Work::Adopt(Box::new(consumer)));
        self.pipeline.set_waiting(number, true);
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, group: GroupId, number: u64, mut event: Event) {
        let sequence = self.pipeline.next_sequence();
        let as_of = self.locator.places.in_flight.as_of_max(group);
        self.locator.places.in_flight.on_answered(group, number);
        let work = self.pipeline.get(number).map(|it| {
            it.since = sequence;
            &mut it.work
        });
        match work {
            Some(Work::Batch(batch)) => {
                if batch.on_reply(group, event) {
                    self.locator
                        .on_refused(group, &batch.unsent_keys(), as_of, sequence);
                }
                self.advance_batch(cx, number);
            }
            Some(Work::Single(it)) if it.check.is_some() => {
                match it.check.as_mut().map(|it| it.on_reply(event)) {
                    Some(Poll::Ready(Some(refusal))) => self.answer(cx, number, refusal),
                    Some(Poll::Ready(None)) => {
                        it.check = None;
                        self.pipeline.set_waiting(number, true);
                    }
                    Some(Poll::Pending) | None => {}
                }
            }
            Some(Work::Single(it)) if is_misdirected(&event) => {
                it.sent_to = None;
                let key = it.key.clone();
                self.pipeline.set_waiting(number, true);
                self.on_gone(group, key);
            }
            Some(Work::Single(_)) => self.on_single_reply(cx, group, number, event),
            Some(Work::Gather(it)) => {
                if let Some(event) = it.on_reply(group, event) {
                    self.answer(cx, number, event);
                }
            }
            Some(Work::Slice) => {
                if let Event::Admin { reply, .. } = &mut event {
                    // A list leaves out the groups that have no leader.
                    let mut later = cx.forwarders.groups().into_iter().filter(|it| *it > group);
                    gather::continue_list(
                        reply,
                        group,
                        later.find(|it| cx.forwarders.leader(*it).is_some()),
                    );
                }
                self.answer(cx, number, event);
            }
            Some(Work::Deleted(..)) if !matches!(event, Event::Admin { .. }) => {
                self.pipeline.set_waiting(number, true);
            }
            Some(Work::Deleted(key, _)) => {
                // The next request for this name would otherwise need a lookup.
                self.locator.places.on_expired(key, None);
                self.finish(cx, number, group);
            }
            Some(Work::Unbinding(_)) => self.finish(cx, number, group),
            Some(Work::Change(_) | Work::Adopt(_)) | None => {}
        }
    }

    fn on_single_reply(&mut self, cx: &mut Cx<'_>, group: GroupId, number: u64, event: Event) {
        let Some(operation) = self.pipeline.get(number) else {
            return;
        };
        let (token, Work::Single(it)) = (operation.token, &operation.work) else {
            return;
        };
        let is_ended = |it: &Request| matches!(it, Request::Sub(_, SubRequest::Unsubscribe(_)));
        if let Request::Sub(_, SubRequest::Subscribe(spec) | SubRequest::Resume(spec, _)) =
            &it.request
            && let Event::Queue(_, QueueEvent::Subscribed(..)) = event
        {
            self.subscriptions.add(token, group, spec);
            if it.dependents.iter().any(is_ended) {
                self.subscriptions.remove(token);
            }
            if !spec.needs_leader && matches!(it.request, Request::Sub(_, SubRequest::Resume(..))) {
                let placed = QueueEvent::Placed(vec![(spec.queue.as_str().into(), group)]);
                self.flow.emit(cx, group, Event::Queue(token, placed));
            }
        } else if confirms_deletion(&event)
            && !group.is_meta()
            && let Event::Admin { reply, .. } = event
        {
            let key = it.key.clone();
            operation.work = Work::Deleted(key.clone(), reply);
            self.on_gone(group, key.clone());
            return self.ask_meta(cx, number, token, GroupRequest::AwaitDeletion(key, group));
        }
        self.remove(number);
        self.flow.emit(cx, group, event);
        self.on_leader_changed(cx, group);
    }
}

const fn unavailable(token: u32) -> Event {
    Event::Unavailable {
        token,
        outcome: Outcome::NotExecuted,
    }
}

/// Whether a group has refused a request because it does not serve the queue.
fn is_misdirected(event: &Event) -> bool {
    matches!(event, Event::Unavailable { outcome, .. } if *outcome == Outcome::Elsewhere)
}
