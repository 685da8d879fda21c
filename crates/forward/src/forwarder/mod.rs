//! A node's end of the session with the leader.

mod backlog;
mod connection;
mod connections;
mod consumers;
mod pending;
mod retry;

use std::collections::BTreeSet;

use tanda_model::{ConnId, Event, Millis, NodeId, QueueId, Request};

use self::connections::Connections;
use self::retry::Ending;
pub use self::retry::is_ambiguous;
use crate::packet::{
    Downstream, DownstreamBody, ForwarderMessage, GatewayMessage, SessionId, Upstream, UpstreamBody,
};
use crate::stream::SessionStream;
use tanda_model::AttachedConsumer;

/// How long requests wait for a leader.
const WAIT_MS: u64 = 5_000;
/// The interval at which an unanswered request for a session is repeated.
const OPEN_EVERY_MS: u64 = 100;
/// How long a paused session waits for its last packets after a leader change, since news of the
/// new leader may arrive before them.
const LINGER_MS: u64 = 1_000;

/// The leader of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The leader's ID.
    pub id: NodeId,
    /// The leader's term.
    pub term: u64,
    /// The leader is this node, so its packets are never encoded, lost or reordered.
    pub is_local: bool,
}

/// Sends the requests of a node's connections to the leader, and attaches the connections again
/// after a leader change or a lost link.
#[derive(Debug)]
pub struct Forwarder {
    incarnation: u64,
    now: Millis,
    leader: Option<Leader>,
    session: Option<ForwarderSession>,
    sessions_opened: u64,
    availability: Availability,
    /// The last session was paused for a planned handover, and the next is not open yet.
    is_handing_over: bool,
    connections: Connections,
}

#[derive(Debug)]
struct ForwarderSession {
    leader: Leader,
    id: SessionId,
    stream: SessionStream<ForwarderMessage, GatewayMessage>,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Requests wait until the gateway accepts the session, so that a failure to open it leaves no
    /// outcome unknown.
    Opening {
        open_at: Millis,
    },
    Open,
    Paused {
        is_quiet: bool,
        /// Set once the leader has changed.
        ends_at: Option<Millis>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Availability {
    /// The wait for a session starts at the first call that passes the time.
    Starting,
    Available,
    /// Requests wait for a session until this time.
    Waiting(Millis),
    Refusing,
}

impl Forwarder {
    /// `incarnation` is random, and differs at each start of the process.
    #[must_use]
    pub fn new(incarnation: u64) -> Self {
        Self {
            incarnation,
            now: Millis(0),
            leader: None,
            session: None,
            sessions_opened: 0,
            availability: Availability::Starting,
            is_handing_over: false,
            connections: Connections::default(),
        }
    }

    /// Sets the leader; `None` if there is none, or if this node may not forward.
    pub fn set_leader(&mut self, now: Millis, leader: Option<Leader>) {
        self.advance(now);
        if core::mem::replace(&mut self.leader, leader) == leader {
            return;
        }
        if leader.is_some() && self.availability == Availability::Refusing {
            self.availability = Availability::Waiting(now.after_ms(WAIT_MS));
        }
        match self.session.as_mut().map(|it| &mut it.phase) {
            Some(Phase::Paused { ends_at, .. }) => {
                ends_at.get_or_insert_with(|| now.after_ms(LINGER_MS));
            }
            Some(Phase::Opening { .. } | Phase::Open) | None => self.restart(Ending::Lost),
        }
    }

    /// Ends an open session if the leader's process has ended. Later requests then wait for the
    /// next leader, and their outcome stays known.
    pub(crate) fn on_nodes_ended(&mut self, now: Millis, has_ended: impl Fn(NodeId) -> bool) {
        self.advance(now);
        let is_lost = |it: &ForwarderSession| it.phase == Phase::Open && has_ended(it.leader.id);
        if self.session.as_ref().is_some_and(is_lost) {
            self.restart(Ending::Lost);
        }
    }

    /// Accepts a request from a local connection. It is never [`Request::ScriptDone`].
    pub fn on_request(&mut self, now: Millis, request: Request) {
        self.advance(now);
        self.connections.on_request(now, request);
        if self.availability == Availability::Refusing {
            self.connections.refuse_backlog(now);
        }
    }

    /// False only if the connection has no unanswered request that may change routes.
    pub(crate) fn may_change_routes(&self, conn: ConnId) -> bool {
        self.connections.may_change_routes(conn)
    }

    /// Answers all unsent requests with `Unavailable`.
    pub fn refuse_waiting(&mut self, now: Millis) {
        self.connections.refuse_backlog(now);
    }

    /// Handles a packet from the gateway of node `from`.
    /// Returns whether a gap before the packet has ended the session.
    pub fn on_downstream(&mut self, now: Millis, from: NodeId, downstream: Downstream) -> bool {
        self.advance(now);
        let is_current =
            |it: &&mut ForwarderSession| (it.leader.id, it.id) == (from, downstream.session);
        let Some(session) = self.session.as_mut().filter(is_current) else {
            return false;
        };
        let DownstreamBody::Data(packet) = downstream.body else {
            self.restart(Ending::Lost);
            return false;
        };
        if session.stream.on_packet(now, packet).is_err() {
            self.restart(Ending::Lost);
            return true;
        }
        if let Phase::Opening { .. } = session.phase {
            (session.phase, self.availability) = (Phase::Open, Availability::Available);
            self.is_handing_over = false;
            self.connections.on_session_opened();
        }
        while let Some(message) = session.stream.next_message() {
            match message {
                GatewayMessage::Event(conn, event) => self.connections.on_event(now, conn, event),
                GatewayMessage::Declared(conn, mut event, delayed) => {
                    if let Some(count) = crate::packet::delayed_count(&mut event) {
                        *count = delayed;
                    }
                    self.connections.on_event(now, conn, event);
                }
                GatewayMessage::Pause if session.phase == Phase::Open => {
                    session.phase = Phase::Paused {
                        is_quiet: false,
                        ends_at: None,
                    };
                    self.availability = Availability::Waiting(now.after_ms(WAIT_MS));
                    self.is_handing_over = true;
                }
                GatewayMessage::Pause => {}
                GatewayMessage::Closed => {
                    self.restart(Ending::Handover);
                    break;
                }
            }
        }
        false
    }

    /// Runs the timers. Call [`Self::take_upstream`] and [`Self::drain_events`] afterwards.
    pub fn run(&mut self, now: Millis) {
        self.advance(now);
        let is_overdue = matches!(self.availability, Availability::Waiting(end) if end <= now);
        let has_ended = self.session.as_ref().is_some_and(|it| match it.phase {
            Phase::Opening { .. } => false,
            Phase::Open => it.stream.is_silent(now),
            Phase::Paused { ends_at, .. } => {
                is_overdue || it.stream.is_silent(now) || ends_at.is_some_and(|at| at <= now)
            }
        });
        if has_ended {
            self.restart(Ending::Lost);
        }
        if is_overdue {
            self.availability = Availability::Refusing;
            self.connections.refuse_backlog(now);
        }
    }

    /// When [`Self::run`] must next be called.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        let refusal = match self.availability {
            Availability::Waiting(end) => Some(end),
            Availability::Starting | Availability::Available | Availability::Refusing => None,
        };
        let of_session = self.session.as_ref().map(|it| match it.phase {
            Phase::Opening { open_at } => [Some(open_at), None],
            Phase::Open => [it.stream.next_deadline(), None],
            Phase::Paused { ends_at, .. } => [it.stream.next_deadline(), ends_at],
        });
        (of_session.into_iter().flatten().flatten().chain(refusal)).min()
    }

    /// The next packet and its destination. Call it until it returns `None`.
    pub fn take_upstream(&mut self) -> Option<(NodeId, Upstream)> {
        let (now, connections) = (self.now, &mut self.connections);
        let it = self.session.as_mut()?;
        let packet = match &mut it.phase {
            Phase::Opening { open_at } if *open_at > now => return None,
            Phase::Opening { open_at } => {
                *open_at = now.after_ms(OPEN_EVERY_MS);
                let is_local = it.leader.is_local;
                return Some(it.upstream(UpstreamBody::Open { is_local }));
            }
            Phase::Open => (it.stream).take_packet(now, || {
                connections.next_request(now).map(ForwarderMessage::Request)
            }),
            Phase::Paused { is_quiet, .. } => it.stream.take_packet(now, || {
                let becomes_quiet = !*is_quiet && connections.only_blocks();
                *is_quiet |= becomes_quiet;
                becomes_quiet.then_some(ForwarderMessage::Quiet)
            }),
        };
        match packet {
            Ok(packet) => Some(it.upstream(UpstreamBody::Data(packet?))),
            Err(_broken) => {
                self.restart(Ending::Lost);
                self.take_upstream()
            }
        }
    }

    /// Moves the events for local connections to `out`.
    pub fn drain_events(&mut self, out: &mut Vec<(ConnId, Event)>) {
        self.connections.drain_events(out);
    }

    pub(crate) const fn leader(&self) -> Option<Leader> {
        self.leader
    }

    /// Whether a session is open and not paused.
    pub(crate) fn has_session(&self) -> bool {
        self.availability == Availability::Available
    }

    /// Whether there is no session, for another reason than a planned handover.
    pub(crate) fn has_lost_leader(&self) -> bool {
        !self.has_session() && !self.is_handing_over
    }

    /// Whether requests fail at once, because the wait for a session has ended.
    pub(crate) fn is_refusing(&self) -> bool {
        self.availability == Availability::Refusing
    }

    /// All consumers while there is no session, since they would miss a move of their queue.
    pub(crate) fn detached_consumers(&mut self) -> Vec<AttachedConsumer> {
        if self.has_session() {
            return Vec::new();
        }
        let mut all = self.connections.consumers();
        // An outage may last for hours, so stop sending the leases. They need no renewal, because
        // `on_moved` now releases a consumer at once.
        if self.availability == Availability::Refusing {
            all.iter_mut().for_each(|it| it.held = Vec::new());
        }
        all
    }

    /// Releases the consumers of queues that another group now serves, unless requests are still
    /// waiting for a session with this group.
    pub(crate) fn on_moved(&mut self, queues: &BTreeSet<QueueId>) {
        if self.availability == Availability::Refusing {
            self.connections.release(queues);
        }
    }

    /// Removes a consumer whose queue has moved away, after applying its unsent changes.
    pub(crate) fn take_consumer(&mut self, conn: ConnId, number: u64) -> Option<AttachedConsumer> {
        self.connections.take_consumer(conn, number)
    }

    /// Whether the caller must stop taking requests from connections.
    #[must_use]
    pub const fn is_congested(&self) -> bool {
        self.connections.is_congested()
    }

    /// Whether no request is unsent or unacknowledged.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        !self.connections.has_backlog() && self.session.iter().all(|it| it.stream.is_idle())
    }

    fn advance(&mut self, now: Millis) {
        self.now = now;
        if self.availability == Availability::Starting {
            self.availability = Availability::Waiting(now.after_ms(WAIT_MS));
        }
    }

    /// Ends the session, if there is one, and opens the next if there is a leader.
    fn restart(&mut self, ending: Ending) {
        let ended = self.session.take();
        if ended.is_some_and(|it| !matches!(it.phase, Phase::Opening { .. })) {
            self.connections.on_session_ended(ending);
        }
        if self.availability == Availability::Available {
            self.availability = Availability::Waiting(self.now.after_ms(WAIT_MS));
        }
        self.sessions_opened += 1;
        self.session = self.leader.map(|leader| ForwarderSession {
            leader,
            id: SessionId {
                term: leader.term,
                incarnation: self.incarnation,
                number: self.sessions_opened,
            },
            stream: SessionStream::new(self.now, leader.is_local),
            phase: Phase::Opening { open_at: self.now },
        });
    }
}

impl ForwarderSession {
    const fn upstream(&self, body: UpstreamBody) -> (NodeId, Upstream) {
        let session = self.id;
        (self.leader.id, Upstream { session, body })
    }
}
