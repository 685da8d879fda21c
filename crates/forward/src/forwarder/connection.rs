//! The forwarder's copy of the engine's state for one connection.
//!
//! The copy is updated when a request is sent and when an event arrives. A request that has no
//! reply is therefore never resent: the next attachment includes its effect.

use std::collections::BTreeMap;

use tanda_model::{
    AttachedWatch, Attachment, ConnId, ConnLimits, ConnRequest, Event, Millis, Origin, Outcome,
    PublishResult, QueueEvent, QueueRequest, Request, SettleError, SubRequest, WatchEvent,
    WatchRequest,
};

use super::backlog::Unsent;
use super::consumers::Consumers;
use super::pending::{PendingRequest, PendingRequests, Unanswered};
use super::retry::{self, Ending};
use crate::event::{batch_of, outbound_bytes};
use crate::request_kind::RequestKind;

#[derive(Debug, Default)]
pub(super) struct ConnectionMirror {
    /// `None` before `Connect`.
    limits: Option<ConnLimits>,
    /// `Disconnect` is in the backlog.
    is_closed: bool,
    is_blocked: bool,
    /// The size of the deliveries that have not been written to the socket yet.
    outbound_bytes: u64,
    /// The part of `outbound_bytes` that the last attachment did not report to the engine.
    unattached_bytes: u64,
    consumers: Consumers,
    watches: BTreeMap<u32, AttachedWatch>,
    pub(super) pending: PendingRequests,
}

impl ConnectionMirror {
    /// The request that restores the connection in an engine; `None` before `Connect`.
    pub(super) fn attach(&mut self) -> Option<ConnRequest> {
        let limits = self.limits?;
        // The limit is enough to pause deliveries. Reporting more would only consume the budget
        // that all connections share.
        let outbound_bytes = self.outbound_bytes.min(limits.outbound_bytes_max);
        self.unattached_bytes = self.outbound_bytes - outbound_bytes;
        Some(ConnRequest::Attach(Box::new(Attachment {
            origin: Origin::default(),
            limits,
            outbound_bytes,
            pools: self.consumers.pools(),
            consumers: self.consumers.attached(),
            watches: self.watches.values().cloned().collect(),
        })))
    }

    /// Records a request as sent. Returns the request to send to the leader in its place, if any.
    pub(super) fn on_send(&mut self, now: Millis, order: u64, mut it: Unsent) -> Option<Request> {
        retry::shorten_wait(now, &mut it);
        if it.is_uncertain
            && let Request::Queue(_, QueueRequest::Settle(batch)) = &mut it.request
        {
            for item in &mut batch.items {
                retry::restrict(item, self.consumers.settling_delivery(item));
            }
        }
        self.pending.insert(order, &it);
        let mut request = it.request;
        match &request {
            Request::Conn(conn, ConnRequest::Connect(limits)) => {
                let is_new = self.limits.replace(*limits).is_none();
                return is_new.then(|| Some(Request::Conn(*conn, self.attach()?)))?;
            }
            Request::Conn(conn, ConnRequest::Drained(bytes)) => {
                let unattached = self.unattached_bytes.min(*bytes);
                self.unattached_bytes -= unattached;
                self.outbound_bytes = self.outbound_bytes.saturating_sub(*bytes);
                request = Request::Conn(*conn, ConnRequest::Drained(bytes - unattached));
            }
            Request::Conn(_, ConnRequest::Pool(pool, change)) => {
                self.consumers.on_pool(*pool, *change);
            }
            Request::Conn(_, ConnRequest::Adopt(consumer)) => self.consumers.adopt(consumer),
            Request::Conn(_, ConnRequest::CancelWait(token)) => {
                let mut add = |kind| self.pending.add_dependent(*token, kind, order, &request);
                let _is_waiting = add(RequestKind::Kv) || add(RequestKind::Get);
            }
            Request::Queue(
                _,
                QueueRequest::Settle(batch) | QueueRequest::Transaction(_, batch),
            ) => {
                self.consumers.on_settling(&batch.items);
            }
            Request::Sub(sub, change @ (SubRequest::Grant(_) | SubRequest::Unsubscribe(_))) => {
                let is_known = self.consumers.on_change(sub.token, change)
                    || self.pending.add_dependent(
                        sub.token,
                        RequestKind::Subscribe,
                        order,
                        &request,
                    );
                if !is_known && matches!(change, SubRequest::Unsubscribe(_)) {
                    // Unsubscribing cancels a blocked get, which then has no reply.
                    self.pending.remove(sub.token, RequestKind::Get);
                }
            }
            Request::Watch(sub, WatchRequest::Drained(events)) => {
                if let Some(watch) = self.watches.get_mut(&sub.token) {
                    watch.in_flight = watch.in_flight.saturating_sub(*events);
                }
            }
            Request::Watch(sub, change) => {
                self.watches.remove(&sub.token);
                if let WatchRequest::Stop = change {
                    self.pending
                        .add_dependent(sub.token, RequestKind::Watch, order, &request);
                }
            }
            Request::Conn(..)
            | Request::Queue(..)
            | Request::Sub(..)
            | Request::Kv(..)
            | Request::Admin { .. }
            | Request::ScriptDone { .. } => {}
        }
        Some(request)
    }

    /// Records a request as answered with `Unavailable`.
    pub(super) fn on_refused(&mut self, request: &Request) {
        // The client does not repeat a settlement. Forget its leases, so that the leader requeues
        // the messages after the grace period.
        if let Request::Queue(
            _,
            QueueRequest::Settle(batch) | QueueRequest::Transaction(_, batch),
        ) = request
        {
            self.consumers.on_settling(&batch.items);
            self.consumers.on_settled(&batch.items);
        }
    }

    /// Updates the copy from an event, and rewrites a reply that would mislead the client.
    pub(super) fn on_event(&mut self, event: &mut Event) {
        if let Some(bytes) = outbound_bytes(event) {
            self.outbound_bytes = self.outbound_bytes.saturating_add(bytes);
        }
        if let Some(pending) = self.pending.remove_answered(event) {
            return self.on_reply(pending, event);
        }
        match event {
            Event::Queue(token, QueueEvent::Delivery(batch)) => {
                self.consumers.on_delivery(*token, batch);
            }
            Event::Queue(token, QueueEvent::SubscriptionEnded(_)) => {
                self.consumers.on_ended(*token);
            }
            Event::Queue(_, QueueEvent::Left(number)) => self.consumers.on_left(*number),
            Event::Watch(token, WatchEvent::Message(_)) => {
                if let Some(watch) = self.watches.get_mut(token) {
                    watch.in_flight = watch.in_flight.saturating_add(1);
                }
            }
            Event::Watch(token, WatchEvent::Ended) => _ = self.watches.remove(token),
            Event::Blocked(reason) => self.is_blocked = reason.is_some(),
            Event::Queue(..)
            | Event::Watch(..)
            | Event::Kv { .. }
            | Event::Admin { .. }
            | Event::StorageFailed { .. }
            | Event::Unavailable { .. } => {}
        }
    }

    fn on_reply(&mut self, pending: PendingRequest, event: &mut Event) {
        if let Event::Queue(_, QueueEvent::Committed(published, settled)) = event
            && (settled.iter().any(Result::is_err)
                || (published.iter()).any(|it| matches!(it, PublishResult::Refused(_))))
        {
            self.consumers.on_rolled_back(&pending.settlements);
        }
        self.consumers.on_settled(&pending.settlements);
        let Some(copy) = pending.copy else {
            return;
        };
        let mut dependents = pending.dependents.into_iter().map(|(_, it)| it);
        match (copy.request, &*event) {
            (Request::Queue(reply, QueueRequest::Settle(batch)), _) => {
                // Settlements that fail with `Elsewhere` are resent to the queue's new group, so
                // their consumers must keep the leases.
                if let Event::Queue(_, QueueEvent::Settled(results)) = event {
                    for (item, result) in batch.items.iter().zip(results) {
                        let is_missing = *result == Err(SettleError::MessageNotFound);
                        if is_missing && self.consumers.has_left(item) {
                            *result = Err(SettleError::Elsewhere);
                        }
                        if *result == Err(SettleError::Elsewhere) {
                            self.consumers.on_rolled_back(&[*item]);
                        }
                        retry::report_restriction(item, result);
                    }
                }
                self.consumers.on_settled(&batch.items);
                if let Event::Queue(_, QueueEvent::Settled(results)) = event
                    && copy.is_uncertain
                    && retry::is_ambiguous(&batch.items, results)
                {
                    let (token, outcome) = (reply.token, Outcome::Unknown);
                    *event = Event::Unavailable { token, outcome };
                }
            }
            (Request::Queue(reply, QueueRequest::Get(get)), event) => {
                if let Some(batch) = batch_of(event) {
                    self.consumers.on_got(reply.token, get.take, batch);
                }
            }
            (
                Request::Sub(sub, request),
                Event::Queue(_, QueueEvent::Subscribed(number, queue)),
            ) => {
                self.consumers
                    .on_subscribed(sub.token, *number, *queue, request);
                for dependent in dependents {
                    if let Request::Sub(_, change) = dependent {
                        self.consumers.on_change(sub.token, &change);
                    }
                }
            }
            (
                Request::Watch(sub, WatchRequest::Start(spec)),
                Event::Watch(_, WatchEvent::Started(Ok(()))),
            ) => {
                let watch = AttachedWatch {
                    token: sub.token,
                    spec: *spec,
                    in_flight: 0,
                };
                match dependents.next() {
                    Some(_stop) => self.watches.remove(&sub.token),
                    None => self.watches.insert(sub.token, watch),
                };
            }
            _ => {}
        }
    }

    pub(super) fn on_session_ended(&mut self, conn: ConnId, ending: Ending, out: &mut Unanswered) {
        // Forget the leases of transactions with an unknown outcome. The leader requeues any that
        // remain after the grace period.
        self.consumers.on_settled(&self.pending.settlements());
        self.pending.end(conn, ending, out);
    }

    pub(super) const fn consumers(&mut self) -> &mut Consumers {
        &mut self.consumers
    }

    pub(super) const fn close(&mut self) {
        self.is_closed = true;
    }

    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns whether the connection was blocked.
    pub(super) fn unblock(&mut self) -> bool {
        core::mem::take(&mut self.is_blocked)
    }

    pub(super) fn is_unused(&self) -> bool {
        self.limits.is_none() && !self.is_closed && self.pending.is_empty()
    }

    pub(super) fn only_blocks(&self) -> bool {
        self.pending.only_blocks()
    }
}
