//! The requests and subscriptions of a client's connection.

use std::collections::BTreeMap;
use std::ops::Range;

use tanda_model::{AdminRequest, ConnId, QueueRequest, ReplyTo, Request, SubId, SubRequest};

use super::{Phase, requests};
use crate::random::Random;

pub(super) struct Connection {
    pub(super) id: ConnId,
    token: u32,
    pub(super) outgoing: Vec<Request>,
    pub(super) pending: BTreeMap<u32, Pending>,
    pub(super) subscriptions: BTreeMap<String, u32>,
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

impl Connection {
    pub(super) const fn new() -> Self {
        Self {
            id: ConnId(0),
            token: 0,
            outgoing: Vec::new(),
            pending: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
        }
    }

    /// Subscribes, or grants more credit.
    pub(super) fn consume(&mut self, random: &mut Random, phase: Phase, queue: String) {
        let credit = u32::try_from(random.length(10)).unwrap_or(1);
        let (token, request) = if let Some(token) = self.subscriptions.get(&queue) {
            (*token, SubRequest::Grant(credit))
        } else {
            self.token += 1;
            self.subscriptions.insert(queue.clone(), self.token);
            let credit = Some(credit).filter(|_| phase == Phase::Faults);
            (
                self.token,
                SubRequest::Subscribe(requests::subscription(random, queue, credit)),
            )
        };
        let conn = self.id;
        self.outgoing
            .push(Request::Sub(SubId { conn, token }, request));
    }

    pub(super) fn send(&mut self, pending: Pending, request: QueueRequest) {
        let reply = self.expect(pending);
        self.outgoing.push(Request::Queue(reply, request));
    }

    pub(super) fn administer(&mut self, pending: Pending, request: AdminRequest) {
        let reply = self.expect(pending);
        self.outgoing.push(Request::Admin { reply, request });
    }

    fn expect(&mut self, pending: Pending) -> ReplyTo {
        self.token += 1;
        let (conn, token) = (self.id, self.token);
        self.pending.insert(token, pending);
        ReplyTo { conn, token }
    }
}
