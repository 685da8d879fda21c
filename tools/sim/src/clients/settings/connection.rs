//! The requests and subscriptions of a client's connection.

use std::collections::BTreeMap;
use std::ops::Range;

use tanda_model::{
    AdminRequest, ConnId, Event, Held, QueueEvent, QueueRequest, ReplyTo, Request, SubId,
    SubRequest, SubscribeSpec,
};

/// `P` is what the client remembers of an unanswered request.
pub(crate) struct Connection<P> {
    pub(crate) id: ConnId,
    token: u32,
    pub(crate) outgoing: Vec<Request>,
    pub(crate) pending: BTreeMap<u32, P>,
    pub(crate) subscriptions: BTreeMap<String, u32>,
}

#[derive(PartialEq, Eq)]
pub(super) enum Pending {
    /// The last of the history's writes.
    Write,
    Publish(Range<u64>),
    /// With the queue, and the tick of the request.
    Show(String, u64),
    /// With its key in the history of job controls.
    Call(u64),
    /// See [`super::operator::Step::Prepare`].
    Prepare(String),
    Other,
}

impl<P> Connection<P> {
    pub(crate) const fn new() -> Self {
        Self {
            id: ConnId(0),
            token: 0,
            outgoing: Vec::new(),
            pending: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
        }
    }

    /// Subscribes, or grants the credit to the subscription that the queue has.
    pub(crate) fn consume(&mut self, spec: SubscribeSpec) {
        let (token, request) = if let Some(token) = self.subscriptions.get(&spec.queue) {
            (*token, SubRequest::Grant(spec.credit.unwrap_or(0)))
        } else {
            self.token += 1;
            self.subscriptions.insert(spec.queue.clone(), self.token);
            (self.token, SubRequest::Subscribe(spec))
        };
        let conn = self.id;
        self.outgoing
            .push(Request::Sub(SubId { conn, token }, request));
    }

    /// Ends all subscriptions, and keeps their leases.
    pub(crate) fn unsubscribe(&mut self) {
        for token in core::mem::take(&mut self.subscriptions).into_values() {
            let id = SubId {
                conn: self.id,
                token,
            };
            self.outgoing
                .push(Request::Sub(id, SubRequest::Unsubscribe(Held::Keep)));
        }
    }

    pub(crate) fn send(&mut self, pending: P, request: QueueRequest) {
        let reply = self.expect(pending);
        self.outgoing.push(Request::Queue(reply, request));
    }

    pub(crate) fn administer(&mut self, pending: P, request: AdminRequest) {
        let reply = self.expect(pending);
        self.outgoing.push(Request::Admin { reply, request });
    }

    /// Forgets the request or the subscription that an event ends, and returns the request.
    pub(crate) fn on_reply(&mut self, event: &Event) -> Option<P> {
        let token = token_of(event)?;
        self.subscriptions.retain(|_, it| *it != token);
        self.pending.remove(&token)
    }

    fn expect(&mut self, pending: P) -> ReplyTo {
        self.token += 1;
        let (conn, token) = (self.id, self.token);
        self.pending.insert(token, pending);
        ReplyTo { conn, token }
    }
}

/// The token of the request or the subscription that an event ends.
pub(crate) const fn token_of(event: &Event) -> Option<u32> {
    match event {
        Event::Queue(
            token,
            QueueEvent::Published(_)
            | QueueEvent::Settled(_)
            | QueueEvent::SubscribeFailed(_)
            | QueueEvent::SubscriptionEnded(_),
        )
        | Event::Admin { token, .. }
        | Event::StorageFailed { token }
        | Event::Unavailable { token, .. } => Some(*token),
        Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => None,
    }
}
