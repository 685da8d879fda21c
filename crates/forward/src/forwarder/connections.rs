//! The node's connections, with their unsent requests and undelivered events.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::{ConnId, ConnRequest, Event, Millis, Outcome, Request};

use super::backlog::{Backlog, Unsent};
use super::connection::ConnectionMirror;
use super::pending::Unanswered;
use super::retry::Ending;
use crate::undo::{is_undo, undo_request};
use tanda_model::{AttachedConsumer, QueueEvent, QueueId, SubId, SubscriptionEnd};

#[derive(Debug, Default)]
pub(super) struct Connections {
    /// The connections that are open, or that have an unanswered request.
    all: BTreeMap<ConnId, ConnectionMirror>,
    /// The connections that the current session has not attached yet.
    unattached: Vec<ConnId>,
    /// Undo requests that were kept when the backlog was refused. Dropping one could lose a list
    /// item.
    undone: VecDeque<Request>,
    backlog: Backlog,
    /// The number of requests sent, which also serves as their sequence number.
    sent: u64,
    events: Vec<(ConnId, Event)>,
}

impl Connections {
    pub(super) fn on_request(&mut self, now: Millis, request: Request) {
        let closed = matches!(request, Request::Conn(_, ConnRequest::Disconnect));
        let closed = request.conn().filter(|_| closed);
        self.backlog.push_back(Unsent::new(now, request));
        if let Some(conn) = closed {
            self.all.entry(conn).or_default().close();
            let unread: Vec<_> = self.events.extract_if(.., |it| it.0 == conn).collect();
            // Newest first, so that list items regain their order.
            for (_, event) in unread.iter().rev() {
                self.undo(now, conn, event);
            }
        }
    }

    pub(super) fn may_change_routes(&self, conn: ConnId) -> bool {
        self.backlog.may_change_routes()
            || self
                .all
                .get(&conn)
                .is_some_and(|it| it.pending.may_change_routes())
    }

    /// The next request of the current session.
    pub(super) fn next_request(&mut self, now: Millis) -> Option<Request> {
        while let Some(conn) = self.unattached.pop() {
            if let Some(attach) = self.all.get_mut(&conn).and_then(ConnectionMirror::attach) {
                return Some(Request::Conn(conn, attach));
            }
        }
        if let Some(request) = self.undone.pop_front() {
            return Some(request);
        }
        loop {
            let unsent = self.backlog.pop_front()?;
            if let Some(request) = self.send(now, unsent) {
                return Some(request);
            }
        }
    }

    /// Records a request as sent. Returns the request to send to the leader in its place, if any.
    fn send(&mut self, now: Millis, unsent: Unsent) -> Option<Request> {
        let conn = unsent.request.conn()?;
        if let Request::Conn(_, ConnRequest::Disconnect) = unsent.request {
            self.all.remove(&conn);
            return Some(unsent.request);
        }
        self.sent += 1;
        let connection = self.all.entry(conn).or_default();
        let request = connection.on_send(now, self.sent, unsent);
        if connection.is_unused() {
            self.all.remove(&conn);
        }
        request
    }

    /// Answers the waiting requests with `Unavailable`. Requests that have no reply are applied to
    /// the state that the next session attaches. Call only while no session is open.
    pub(super) fn refuse_backlog(&mut self, now: Millis) {
        while let Some(unsent) = self.backlog.pop_front() {
            if let Some(reply) = unsent.request.reply_to() {
                if let Some(connection) = self.all.get_mut(&reply.conn) {
                    connection.on_refused(&unsent.request);
                }
                let outcome = match unsent.is_uncertain {
                    true => Outcome::Unknown,
                    false => Outcome::NotExecuted,
                };
                let token = reply.token;
                (self.events).push((reply.conn, Event::Unavailable { token, outcome }));
            } else if is_undo(&unsent.request) {
                self.undone.push_back(unsent.request);
            } else {
                self.send(now, unsent);
            }
        }
    }

    pub(super) fn on_event(&mut self, now: Millis, conn: ConnId, mut event: Event) {
        let mut is_open = false;
        if let Some(connection) = self.all.get_mut(&conn) {
            connection.on_event(&mut event);
            is_open = !connection.is_closed();
            if connection.is_unused() {
                self.all.remove(&conn);
            }
        }
        match is_open {
            true => self.events.push((conn, event)),
            false => self.undo(now, conn, &event),
        }
    }

    fn undo(&mut self, now: Millis, conn: ConnId, event: &Event) {
        if let Some(request) = undo_request(conn, event) {
            self.backlog.push_back(Unsent::new(now, request));
        }
    }

    pub(super) fn on_session_opened(&mut self) {
        self.unattached = self.all.keys().rev().copied().collect();
        for (conn, connection) in &mut self.all {
            // The engine blocks the connection again at its next publish, if the limit still holds.
            if connection.unblock() {
                self.events.push((*conn, Event::Blocked(None)));
            }
        }
    }

    /// Returns the unanswered requests to the backlog, or reports their outcome as unknown.
    pub(super) fn on_session_ended(&mut self, ending: Ending) {
        let mut unanswered = Unanswered::default();
        self.all.retain(|conn, connection| {
            connection.on_session_ended(*conn, ending, &mut unanswered);
            for token in connection.consumers().interrupt() {
                let ended = QueueEvent::SubscriptionEnded(SubscriptionEnd::Interrupted);
                self.events.push((*conn, Event::Queue(token, ended)));
            }
            !connection.is_unused()
        });
        unanswered.unknown.sort_unstable();
        self.events
            .extend(unanswered.unknown.iter().map(|(_, reply)| {
                let (token, outcome) = (reply.token, Outcome::Unknown);
                (reply.conn, Event::Unavailable { token, outcome })
            }));
        unanswered.resent.sort_unstable_by_key(|(order, _)| *order);
        for (_, unsent) in unanswered.resent.into_iter().rev() {
            self.backlog.push_front(unsent);
        }
    }

    pub(super) fn take_consumer(&mut self, conn: ConnId, number: u64) -> Option<AttachedConsumer> {
        let consumers = self.all.get_mut(&conn)?.consumers();
        let sub = consumers
            .token_of(number)
            .map(|token| SubId { conn, token });
        for change in self.backlog.take_changes(sub) {
            consumers.on_change(sub?.token, &change);
        }
        consumers.take(number)
    }

    /// The consumers that the next session attaches or adopts.
    pub(super) fn consumers(&mut self) -> Vec<AttachedConsumer> {
        let known = self
            .all
            .values_mut()
            .flat_map(|it| it.consumers().attached());
        known.chain(self.backlog.adopted()).collect()
    }

    /// Emits `Left` for the consumers of these queues, in place of the unreachable engine.
    pub(super) fn release(&mut self, queues: &BTreeSet<QueueId>) {
        for (conn, connection) in &mut self.all {
            for it in connection.consumers().attached() {
                if it.queue.is_some_and(|id| queues.contains(&id)) {
                    self.events
                        .push((*conn, Event::Queue(it.token, QueueEvent::Left(it.number))));
                }
            }
        }
    }

    /// Whether every unanswered request is a blocking one.
    pub(super) fn only_blocks(&self) -> bool {
        self.all.values().all(ConnectionMirror::only_blocks)
    }

    pub(super) fn drain_events(&mut self, out: &mut Vec<(ConnId, Event)>) {
        out.append(&mut self.events);
    }

    pub(super) const fn is_congested(&self) -> bool {
        self.backlog.is_full()
    }

    pub(super) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty() || !self.undone.is_empty()
    }
}
