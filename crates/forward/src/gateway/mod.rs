//! The leader's end of the sessions of all forwarders.

mod session;

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{ConnId, ConnRequest, Event, Millis, NodeId, Request};

use self::session::{GatewaySession, Prefixes};
use crate::packet::{
    Downstream, DownstreamBody, GatewayMessage, SessionId, Upstream, UpstreamBody,
};
use crate::undo::{is_undo, undo_request};

/// A node has one session, and briefly a second after it restarts.
const SESSIONS_OF_NODE_MAX: usize = 2;
/// How many forwarders' latest session numbers are kept to detect duplicate packets.
const FORWARDERS_MAX: usize = 1024;

/// Passes the requests of all nodes to one engine, and its events back.
///
/// Each session has its own range of connection IDs in the engine. Nodes therefore cannot act for
/// each other, and a late reply never reaches a newer session.
#[derive(Debug)]
pub struct Gateway {
    term: u64,
    now: Millis,
    /// In round-robin order.
    sessions: VecDeque<GatewaySession>,
    /// The newest session of each forwarder, oldest first.
    forwarders: VecDeque<(NodeId, SessionId)>,
    /// Ended sessions whose forwarders have not been sent a reset yet.
    resets: BTreeMap<NodeId, SessionId>,
    /// Requests that clean up after ended sessions. They take priority over all others.
    cleanup: VecDeque<Request>,
    prefixes: Prefixes,
    is_paused: bool,
    is_accepting: bool,
}

impl Gateway {
    /// A gateway for the engine of this term.
    #[must_use]
    pub fn new(term: u64) -> Self {
        Self {
            term,
            now: Millis(0),
            sessions: VecDeque::new(),
            forwarders: VecDeque::new(),
            resets: BTreeMap::new(),
            cleanup: VecDeque::new(),
            prefixes: Prefixes::default(),
            is_paused: false,
            is_accepting: true,
        }
    }

    /// Handles a packet from the forwarder of node `from`.
    /// Returns whether a gap before the packet has ended the session.
    pub fn on_upstream(&mut self, now: Millis, from: NodeId, upstream: Upstream) -> bool {
        self.now = now;
        let id = upstream.session;
        if id.term != self.term {
            return false;
        }
        let at = (self.sessions.iter()).position(|it| (it.node, it.id) == (from, id));
        match (upstream.body, at) {
            (UpstreamBody::Open { .. }, Some(_)) => {}
            (UpstreamBody::Open { is_local }, None) => self.on_open(from, id, is_local),
            (UpstreamBody::Data(_), None) => _ = self.resets.insert(from, id),
            (UpstreamBody::Data(packet), Some(at)) => {
                let session = self.sessions.get_mut(at);
                if session.is_some_and(|it| it.stream.on_packet(now, packet).is_err()) {
                    self.end_session(at);
                    return true;
                }
            }
        }
        false
    }

    fn on_open(&mut self, node: NodeId, id: SessionId, is_local: bool) {
        if self.is_paused || !self.is_accepting {
            return;
        }
        let is_same = |it: &(NodeId, SessionId)| it.0 == node && it.1.incarnation == id.incarnation;
        if (self.forwarders.iter()).any(|it| is_same(it) && it.1.number >= id.number) {
            self.resets.insert(node, id);
            return;
        }
        self.forwarders.retain(|it| !is_same(it));
        if self.forwarders.len() == FORWARDERS_MAX {
            self.forwarders.pop_front();
        }
        self.forwarders.push_back((node, id));
        self.end_sessions(|it| is_same(&(it.node, it.id)));
        let of_node = || self.sessions.iter().filter(|it| it.node == node);
        if of_node().count() >= SESSIONS_OF_NODE_MAX {
            let first = of_node().min_by_key(|it| it.stream.next_deadline());
            let first = first.map(|it| it.id);
            self.end_sessions(|it| it.node == node && Some(it.id) == first);
        }
        (self.sessions).push_back(GatewaySession::new(self.now, node, id, is_local));
    }

    /// The next request for the engine. Taking requests opens the forwarders' windows, so a stalled
    /// leader slows the forwarders down.
    pub fn next_request(&mut self) -> Option<Request> {
        let mut idle = 0;
        while self.cleanup.is_empty() && idle < self.sessions.len() {
            match self.sessions.front_mut()?.next_request(&mut self.prefixes) {
                Err(_broken) => self.end_session(0),
                Ok(request) => {
                    self.sessions.rotate_left(1);
                    if request.is_some() {
                        return request;
                    }
                    idle += 1;
                }
            }
        }
        self.cleanup.pop_front()
    }

    /// Whether a request from [`Self::next_request`] must be dropped, because its session has ended
    /// since. It could otherwise take effect after the requests of the next session.
    #[must_use]
    pub fn is_stale(&self, request: &Request) -> bool {
        let is_ended = |conn| Prefixes::is_forwarded(conn) && self.origin_of(conn).is_none();
        let ends = matches!(
            request,
            Request::Conn(_, ConnRequest::Detach | ConnRequest::Disconnect)
        );
        !ends && !is_undo(request) && request.conn().is_some_and(is_ended)
    }

    /// Maps a connection ID of the engine to the client's node and that node's ID for the
    /// connection. `None` once the session has ended.
    #[must_use]
    pub fn origin_of(&self, conn: ConnId) -> Option<(NodeId, ConnId)> {
        (self.sessions.iter()).find_map(|it| Some((it.node, it.forwarder_conn(conn)?)))
    }

    /// Queues a committed event for its session, or undoes it if the session has ended.
    pub fn on_event(&mut self, conn: ConnId, event: Event) {
        for session in &mut self.sessions {
            if let Some(conn) = session.forwarder_conn(conn) {
                return session.push(GatewayMessage::of_event(conn, event));
            }
        }
        self.cleanup.extend(undo_request(conn, &event));
    }

    /// Ends silent sessions. Call [`Self::next_request`] and [`Self::take_downstream`] afterwards.
    pub fn run(&mut self, now: Millis) {
        self.now = now;
        self.end_sessions(|it| it.stream.is_silent(now));
    }

    /// Closes the connections of nodes that have left the cluster. There is no grace period,
    /// because they cannot attach again.
    pub fn retain_nodes(&mut self, is_member: impl Fn(NodeId) -> bool) {
        while let Some(at) = self.sessions.iter().position(|it| !is_member(it.node))
            && let Some(session) = self.sessions.remove(at)
        {
            session.end(&ConnRequest::Disconnect, &mut self.cleanup);
        }
    }

    /// When [`Self::run`] must next be called.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        let deadlines = self.sessions.iter().map(|it| it.stream.next_deadline());
        deadlines.flatten().min()
    }

    /// The next packet and its destination. Call it until it returns `None`.
    pub fn take_downstream(&mut self) -> Option<(NodeId, Downstream)> {
        let mut at = 0;
        while let Some(it) = self.sessions.get_mut(at) {
            match it.take_packet(self.now) {
                Ok(None) => at += 1,
                Ok(Some(packet)) => {
                    let (session, body) = (it.id, DownstreamBody::Data(packet));
                    return Some((it.node, Downstream { session, body }));
                }
                Err(_broken) => self.end_session(at),
            }
        }
        let (node, session) = self.resets.pop_first()?;
        let body = DownstreamBody::Reset;
        Some((node, Downstream { session, body }))
    }

    /// Begins a planned handover: the forwarders hold new requests, and no session is accepted.
    pub fn pause(&mut self, now: Millis) {
        self.now = now;
        if !core::mem::replace(&mut self.is_paused, true) {
            for session in &mut self.sessions {
                session.push(GatewayMessage::Pause);
            }
        }
    }

    /// Whether every forwarder has paused, and only blocking requests are unanswered.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.is_paused
            && self.cleanup.is_empty()
            && self.sessions.iter().all(GatewaySession::is_quiet)
    }

    /// Completes a handover. Call it once the engine has stopped and all its events have gone
    /// through [`Self::on_event`], and then send every packet from [`Self::take_downstream`].
    pub fn close(&mut self, now: Millis) {
        (self.now, self.is_paused) = (now, true);
        for session in &mut self.sessions {
            session.push(GatewayMessage::Closed);
            session.stream.flush();
        }
    }

    /// Whether forwarders may open sessions. Those without one refuse their requests after a while.
    pub const fn set_accepting(&mut self, is_accepting: bool) {
        self.is_accepting = is_accepting;
    }

    /// Ends every session. The forwarders then open new ones.
    pub fn end_all_sessions(&mut self) {
        self.end_sessions(|_| true);
    }

    /// Ends the sessions of the nodes whose processes have ended, so that their consumers get no
    /// further leases. It spares the process with the incarnation `successor`.
    pub fn end_sessions_of(&mut self, has_ended: impl Fn(NodeId) -> bool, successor: Option<u64>) {
        self.end_sessions(|it| has_ended(it.node) && Some(it.id.incarnation) != successor);
    }

    fn end_sessions(&mut self, has_ended: impl Fn(&GatewaySession) -> bool) {
        while let Some(at) = self.sessions.iter().position(&has_ended) {
            self.end_session(at);
        }
    }

    fn end_session(&mut self, at: usize) {
        if let Some(session) = self.sessions.remove(at) {
            self.resets.insert(session.node, session.id);
            session.end(&ConnRequest::Detach, &mut self.cleanup);
        }
    }
}
