//! The state of a leading member: the engine, and the gateway through which requests reach it.

mod members;
pub(crate) mod pending_reads;
mod replies;
pub(crate) mod suspension;

use std::collections::VecDeque;

use tanda_consensus::ReadId;
use tanda_forward::Gateway;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, Event, Millis, NodeId, PublishError, PublishResult,
    QueueEvent, ReplyTo, Request, ScriptRun,
};
use tanda_node::{Node, is_read_reply};
use tanda_wal::Disk;

pub(crate) use self::members::MemberStates;
use self::pending_reads::PendingReads;
use self::replies::{group_move, may_change_tables};
use self::suspension::{SuspendedRequests, is_for_lease};
use crate::MemberConfig;
use crate::backup::pause::EventPause;
use crate::changes::{Action, Changes, LeaderView};
use crate::fitness::{Grade, Succession};
use crate::leases::node::LEASE_MS;
use crate::leases::route_notifier::RouteNotifier;
use crate::network::packet::{Body, Outbox, TrafficClass};
use crate::network::peers::{Peer, Peers};
use tanda_model::{CALLS, GroupRequest, GroupView, RemainingGraces};

/// The engine gets no requests while more of the log than this is uncommitted or unsynced.
const BACKLOG_BYTES_MAX: u64 = 32 << 20;
/// How long a handover waits for the requests in flight, and then for their commit.
const HANDOVER_STEP_MS: u64 = 1_000;
/// The same with a slow disk. Both steps must end before the forwarders refuse their requests.
const SLOW_HANDOVER_STEP_MS: u64 = 2_000;

/// A leader that commits nothing for this long is stalled.
const STALL_MS: u64 = 3_000;
/// The bits of a script job's ticket from this position up hold the term. Each engine counts from
/// 0, so the results for an earlier engine could otherwise be mistaken for its own.
const TICKET_TERM_SHIFT: u32 = 48;

pub(crate) struct Leadership<D: Disk> {
    pub(crate) node: Node<D>,
    pub(crate) term: u32,
    pub(crate) gateway: Gateway,
    pub(crate) changes: Changes,
    pub(crate) routes: RouteNotifier,
    pub(crate) reads: PendingReads,
    pub(crate) suspended: SuspendedRequests,
    pause: EventPause,
    since: Millis,
    backlog_bytes_max: usize,
    /// The commit index, and the time when it last advanced or covered the whole log.
    progress: (u64, Millis),
    is_serving: bool,
    handover: Option<Handover>,
    /// The commit index and time of the last change to users, keys or quotas, until every node has
    /// applied it or lost its lease.
    table_change: Option<(u64, Millis)>,
    /// Responses that wait for such a change to reach all nodes.
    held: VecDeque<((u64, Millis), ConnId, Event)>,
}

/// A planned transfer of the leadership.
#[derive(Clone, Copy)]
struct Handover {
    to: NodeId,
    /// The engine has stopped, and its last records are being committed.
    is_committing: bool,
    step_ms: u64,
    step_ends_at: Millis,
}

impl<D: Disk> Leadership<D> {
    /// `graces` holds a term and the remaining grace periods that its leader handed over. They
    /// apply only if that term directly precedes `term`.
    pub(crate) fn new(
        now: Millis,
        mut node: Node<D>,
        term: u32,
        config: &MemberConfig,
        graces: Option<(u32, RemainingGraces)>,
    ) -> Self {
        if let Some((_, graces)) = graces.filter(|it| it.0.checked_add(1) == Some(term)) {
            let reply = ReplyTo {
                conn: CALLS,
                token: 0,
            };
            let request = GroupRequest::ResumeGraces(graces).into();
            node.handle(now, Request::Admin { reply, request });
        }
        Self {
            node,
            term,
            gateway: Gateway::new(term.into()),
            changes: Changes::default(),
            routes: RouteNotifier::default(),
            reads: PendingReads::default(),
            suspended: SuspendedRequests::default(),
            pause: EventPause::default(),
            since: now,
            backlog_bytes_max: config.backlog_bytes_max,
            progress: (0, now),
            is_serving: true,
            handover: None,
            table_change: None,
            held: VecDeque::new(),
        }
    }

    /// Whether the engine still runs. It stops during the last step of a handover.
    pub(crate) fn is_running(&self) -> bool {
        self.handover.is_none_or(|it| !it.is_committing)
    }

    pub(crate) fn is_stalled(&self, now: Millis) -> bool {
        self.progress.1.after_ms(STALL_MS) <= now
    }

    /// False while the group cannot commit. The node then does not report itself as the leader. It
    /// keeps its engine unless the others can serve, because they may wait for its snapshot.
    pub(crate) const fn is_serving(&self) -> bool {
        self.is_serving
    }

    /// Whether the engine may take more requests.
    pub(crate) fn has_capacity(&self) -> bool {
        let (store, entries) = (self.node.store(), self.node.store().entries());
        let unapplied = entries.map_or(0, |it| it.bytes_from(it.applied() + 1));
        // The ends of sessions wait too, so that no grace period runs while no node can attach.
        self.is_running()
            && self.is_serving()
            && unapplied <= BACKLOG_BYTES_MAX
            && self.node.backlog_bytes() + self.reads.bytes() <= self.backlog_bytes_max
            && !store.is_log_behind()
    }

    pub(crate) fn handle(&mut self, now: Millis, request: Request) {
        let must_wait = !self.suspended.is_empty() || self.node.is_suspended(now);
        if must_wait && !is_for_lease(&request) {
            self.suspended.push(now, request, &mut self.gateway);
        } else {
            self.execute(now, request);
        }
        self.resume(now);
    }

    /// Runs one pass of the node. Returns whether it has more work.
    pub(crate) fn run_node(&mut self, now: Millis) -> bool {
        (self.pause).expire(now, self.handover.is_some(), &mut self.node);
        // Acknowledgements and attachments that have waited go before the timers that they stop.
        self.resume(now);
        let is_suspended = self.node.is_suspended(now);
        self.suspended.set_suspended(now, is_suspended);
        if self.handover.is_some() {
            // The policies cannot arrive through paused sessions.
            self.suspended.end_waits(now);
        }
        self.suspended.expire(now, &mut self.gateway);
        self.is_running() && self.node.run(now)
    }

    /// Ignores the capacity, so that no timer overtakes the requests, which have their own limit.
    fn resume(&mut self, now: Millis) {
        while !self.suspended.is_empty()
            && !self.node.is_suspended(now)
            && self.is_running()
            && let Some(request) = self.suspended.pop()
        {
            self.execute(now, request);
        }
    }

    fn execute(&mut self, now: Millis, mut request: Request) {
        if !self.is_running() || self.gateway.is_stale(&request) {
            return;
        }
        if let Request::ScriptDone { run: job, .. } = &mut request {
            job.ticket ^= self.ticket_mask();
            if job.ticket >> TICKET_TERM_SHIFT != 0 {
                return;
            }
        }
        if let Request::Admin {
            reply,
            request: AdminRequest::ChangeCluster(change),
        } = request
        {
            self.changes.on_change(now, reply, change);
        } else if let Some((conn, reply)) = self.pause.on_request(now, &request, &mut self.node) {
            // The pause counts only if no other node has led meanwhile.
            self.reads.hold(conn, reply);
        } else {
            self.node.handle(now, request);
        }
    }

    pub(crate) fn refuse_publish(&mut self, reply: ReplyTo, items: usize) {
        let results = vec![PublishResult::Refused(PublishError::Overloaded); items];
        let event = Event::Queue(reply.token, QueueEvent::Published(results));
        self.gateway.on_event(reply.conn, event);
    }

    pub(crate) fn take_script_jobs(&mut self, out: &mut Vec<ScriptRun>) {
        let first = out.len();
        self.node.take_script_jobs(out);
        out.iter_mut()
            .skip(first)
            .for_each(|job| job.ticket ^= self.ticket_mask());
    }

    const fn ticket_mask(&self) -> u64 {
        (self.term as u64) << TICKET_TERM_SHIFT
    }

    /// Records that an entry up to the index `commit` has changed users, keys or quotas.
    pub(crate) const fn on_tables_changed(&mut self, now: Millis, commit: u64) {
        self.table_change = Some((commit, now));
    }

    /// Whether a response is waiting for such a change to reach another node.
    pub(crate) fn awaits_peers(&self) -> bool {
        !self.held.is_empty()
    }

    /// Passes committed events to the gateway, leaving `events` empty.
    pub(crate) fn release_events(
        &mut self,
        now: Millis,
        events: &mut Vec<(ConnId, Event)>,
        peers: &Peers,
    ) {
        let since = self.since;
        let has_spread = |(index, at): (u64, Millis)| {
            let has_applied =
                |peer: &Peer| peer.status.as_ref().is_some_and(|it| it.applied >= index);
            peers.all_know(now, since..at, LEASE_MS, has_applied)
        };
        self.table_change.take_if(|change| has_spread(*change));
        while let Some((_, conn, event)) = self.held.pop_front_if(|it| has_spread(it.0)) {
            self.gateway.on_event(conn, event);
        }
        for (conn, event) in events.drain(..) {
            if let Some((token, change)) = group_move(&event) {
                self.changes.on_change(now, ReplyTo { conn, token }, change);
                continue;
            }
            match self.table_change.filter(|_| may_change_tables(&event)) {
                Some(change) => self.held.push_back((change, conn, event)),
                None if is_read_reply(&event) => self.reads.hold(conn, event),
                None => self.gateway.on_event(conn, event),
            }
        }
        for (reply, result) in self.changes.answers.drain(..) {
            let (token, answer) = (reply.token, Box::new(AdminReply::ClusterChanged(result)));
            self.gateway.on_event(
                reply.conn,
                Event::Admin {
                    token,
                    reply: answer,
                },
            );
        }
    }

    /// Passes the replies that Raft has confirmed to the gateway.
    pub(crate) fn on_read_answer(&mut self, id: ReadId) {
        for (conn, event) in self.reads.on_answer(id) {
            self.gateway.on_event(conn, event);
        }
    }

    /// Runs the gateway's timers, membership changes and handovers. Returns the successor once the
    /// leadership should pass to it.
    pub(crate) fn run(
        &mut self,
        now: Millis,
        members: &MemberStates<'_, D>,
        config: &MemberConfig,
        out: &mut Outbox,
    ) -> Option<NodeId> {
        let commit = members.own.group().commit();
        if commit != self.progress.0 || commit == members.own.group().last().index {
            self.progress = (commit, now);
        }
        self.set_serving(!members.own.commits.is_overdue(), out);
        self.gateway.run(now);
        self.node
            .note_followers_full(members.are_followers_full(now));
        if self.handover.is_some() {
            return self.advance_handover(now, members, out);
        }
        if self.changes.is_due(now) && !members.groups().is_empty() {
            self.hint_groups(members);
        }
        let entries = self.node.store().entries()?;
        let mut succession = Succession::new(now, members.own, members.published, entries);
        succession.has_bad_disk |= self.is_short_of_space();
        // Transfer at once: a stalled disk could not commit the last records of a planned handover.
        if members.own.disk.is_stalled() && succession.successor().is_some() {
            return succession.successor();
        }
        let cluster = LeaderView {
            groups: members.groups(),
            plan: members.plan,
            now,
            own_id: members.own.id,
            since: self.since,
            lost_leader: members.own.candidacy.lost_leader(),
            is_rebalancing: self.node.is_rebalancing(),
            succession,
            configuration: &members.own.configuration,
            peers: &members.own.peers,
        };
        let may_change = members.own.group().can_change_members()
            && entries.is_configuration_recoverable()
            && self.changes.is_due(now);
        let step_ms = handover_step_ms(succession.own_grade);
        let change = may_change.then(|| self.changes.next(cluster, config, out));
        // A handover would refuse the requests that wait for the policy lease after an election.
        let must_wait =
            |it: &Action| matches!(it, Action::HandOver(_)) && self.suspended.is_recent(now);
        let leave = || members.due_successor(&succession).map(Action::HandOver);
        match change
            .flatten()
            .filter(|it| !must_wait(it))
            .or_else(leave)?
        {
            Action::Commit(configuration) => {
                let mut log = self.node.store_mut().replicated_log();
                log.append_configuration(&configuration.encode());
            }
            // Replies that wait for the other paused groups would outlast the handover.
            Action::HandOver(_) if self.pause.is_active() && !members.own.is_leaving => {}
            Action::HandOver(to) => self.begin_handover(now, to, step_ms),
            Action::Wait => {}
        }
        None
    }

    fn set_serving(&mut self, is_serving: bool, out: &mut Outbox) {
        if core::mem::replace(&mut self.is_serving, is_serving) == is_serving {
            return;
        }
        self.gateway.set_accepting(self.is_serving());
        if !self.is_serving() {
            self.gateway.end_all_sessions();
            out.note(format!(
                "the group cannot commit in term {}, and refuses requests until this node and a \
                 majority store its entries; `tanda cluster status` shows the replicas",
                self.term
            ));
        }
    }

    /// Running out of file descriptors does not count: the node must keep leading then, because it
    /// could not reopen its log as a follower.
    fn is_short_of_space(&self) -> bool {
        let store = self.node.store();
        store.is_disk_short()
            && store
                .storage_error()
                .is_none_or(|it| !it.is_out_of_descriptors())
    }

    /// Tells the engine which groups may get queues.
    fn hint_groups(&mut self, members: &MemberStates<'_, D>) {
        let is_calm = members.groups().iter().all(GroupView::is_settled);
        let may_balance = is_calm && self.node.is_rebalancing();
        self.node.set_groups(members.hints(), may_balance);
    }

    fn begin_handover(&mut self, now: Millis, to: NodeId, step_ms: u64) {
        self.gateway.pause(now);
        self.node.flush_ledgers();
        self.handover = Some(Handover {
            to,
            is_committing: false,
            step_ms,
            step_ends_at: now.after_ms(step_ms),
        });
    }

    fn advance_handover(
        &mut self,
        now: Millis,
        members: &MemberStates<'_, D>,
        out: &mut Outbox,
    ) -> Option<NodeId> {
        let it = self.handover.as_mut()?;
        if !it.is_committing && (self.gateway.is_quiet() || it.step_ends_at <= now) {
            (it.is_committing, it.step_ends_at) = (true, now.after_ms(it.step_ms));
        }
        let entries = self.node.store().entries();
        let is_committed = entries.is_some_and(|it| it.applied() == it.last());
        if it.is_committing
            && is_committed
            && self.node.is_drained()
            && self.held.is_empty()
            && self.reads.bytes() == 0
            && self.routes.is_idle()
        {
            self.gateway.close(now);
            let engine_ms = now
                .0
                .saturating_add_signed(self.node.store().engine_offset_ms());
            let graces = self
                .node
                .engine()
                .status()
                .remaining_graces(Millis(engine_ms));
            // The graces must arrive before the election starts, so they must fit in a control
            // packet.
            let fits = graces.weight_bytes() <= TrafficClass::Control.packet_bytes_max() / 2;
            if !graces.is_empty() && fits {
                members
                    .own
                    .peers
                    .send(out, it.to, Body::Graces(self.term, graces));
            }
        } else if !it.is_committing || now < it.step_ends_at {
            return None;
        }
        Some(it.to)
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let node = self.node.next_deadline().filter(|_| self.is_running());
        node.into_iter().chain(self.gateway.next_deadline()).min()
    }
}

fn handover_step_ms(grade: Grade) -> u64 {
    if grade == Grade::Slow {
        SLOW_HANDOVER_STEP_MS
    } else {
        HANDOVER_STEP_MS
    }
}
