//! The thread of one group on a cluster's node: owns the member, and feeds it requests and packets.
//!
//! It differs from [`super::driver`] in three ways. Requests reach the engine through the member,
//! from all nodes. It never waits for the disk, since it also sends the heartbeats. And the engine
//! may end, with everything that the thread has deferred for it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use prometheus_client::metrics::histogram::Histogram;
use tanda_cluster::{Handoff, Member, Packet};
use tanda_model::{ConnId, ConnRequest, Event, GroupId, Millis, Request, ScriptRun};
use tanda_node::Node;
use tokio::sync::watch;

use super::{
    BackupReply, Control, InboxLimits, ShardInbox, ShardStatus, ShardTaken,
    counters::{GroupCounters, NodeCounters},
    dead_letter_log::DeadLetterLog,
    deferred::Deferred,
    dispatch::handle_slice,
    driver::Helpers,
    inbox::{Wait, Want},
    member_dispatch::MemberDispatch,
    members::{MemberHandle, Members},
    memory_report::MemoryReport,
    meta_context::MetaContext,
    outboxes::Outboxes,
    script_done,
    store_report::StoreReport,
    sync::Finished,
    watches::note_memory,
};
use crate::{
    clock::Clock, host::alarms::Alarms, shard::script::ScriptHost, storage::disk::RealDisk,
};

/// How long a stopping node waits for the leader to take its connections' last requests.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// How often a member tells the others its memory use.
const MEMORY_EVERY_MS: u64 = 20;

/// What all members of a node share.
#[derive(Clone)]
pub(super) struct NodeContext {
    /// Queues a packet without blocking.
    pub(super) send: Arc<dyn Fn(Packet) + Send + Sync>,
    pub(super) members: Arc<Members>,
    pub(super) counters: Arc<NodeCounters>,
    /// The flush times of all groups, in seconds.
    pub(super) commits: Histogram,
    pub(super) alarms: watch::Sender<Alarms>,
    pub(super) connection_bytes: Arc<AtomicUsize>,
    pub(super) clock: Clock,
    pub(super) limits: InboxLimits,
    pub(super) script_limits: tanda_script::Limits,
}

pub(super) enum MemberKind {
    Meta(Box<MetaContext>),
    Replica(GroupId),
}

impl MemberKind {
    const fn group(&self) -> GroupId {
        match self {
            Self::Meta(_) => GroupId::META,
            Self::Replica(group) => *group,
        }
    }
}

pub(super) struct MemberDriver {
    member: Member<RealDisk>,
    node: NodeContext,
    kind: MemberKind,
    handle: Arc<MemberHandle>,
    /// The node's alarms for the meta group. A replica has its own, and reports them to that group.
    alarms: watch::Sender<Alarms>,
    helpers: Helpers<RealDisk>,
    taken: ShardTaken<RealDisk>,
    outboxes: Outboxes,
    engine: EngineWork,
    /// Reused buffers.
    released: Vec<(ConnId, Event)>,
    packets: Vec<Packet>,
    handoffs: Vec<Handoff>,
    script_jobs: Vec<ScriptRun>,
    flushing: bool,
    counters: GroupCounters,
    /// The requester of the backup in progress.
    backup: Option<BackupReply<RealDisk>>,
    /// The member has more work to do immediately.
    busy: bool,
    stops_at: Option<Instant>,
    /// When the member next tells the others its memory use.
    memory_at: Millis,
    store_report: StoreReport,
    memory_report: MemoryReport,
    dead_letter_log: DeadLetterLog,
}

/// What belongs to one engine.
struct EngineWork {
    epoch: u64,
    deferred: Deferred,
    has_run_scripts: bool,
}

impl MemberDriver {
    pub(super) fn new(
        member: Member<RealDisk>,
        node: NodeContext,
        kind: MemberKind,
        handle: Arc<MemberHandle>,
        helpers: Helpers<RealDisk>,
    ) -> Self {
        Self {
            engine: EngineWork::new(&member, &handle.inbox),
            alarms: match kind {
                MemberKind::Meta(_) => node.alarms.clone(),
                MemberKind::Replica(_) => watch::Sender::default(),
            },
            counters: node.counters.of(kind.group()),
            member,
            node,
            kind,
            handle,
            handoffs: Vec::new(),
            memory_at: Millis(0),
            helpers,
            taken: ShardTaken::default(),
            outboxes: Outboxes::default(),
            released: Vec::new(),
            packets: Vec::new(),
            script_jobs: Vec::new(),
            flushing: false,
            backup: None,
            busy: true,
            stops_at: None,
            store_report: StoreReport::default(),
            memory_report: MemoryReport::default(),
            dead_letter_log: DeadLetterLog::default(),
        }
    }

    /// Runs until stopped.
    pub(super) fn run(mut self) {
        while !self.is_finished() {
            self.collect();
            let began = Instant::now();
            let now = self.node.clock.at(began);
            self.exchange_clock_offsets();
            self.take_finished(now);
            self.route_requests(now);
            self.work(now, began);
            self.counters.follow(self.group(), &self.member);
            self.answer(now);
            self.begin_jobs();
            self.release();
            self.report(now);
            self.helpers.readers.stop_idle(began);
        }
        if let MemberKind::Meta(it) = self.kind {
            it.replicas.stop();
        }
    }

    fn exchange_clock_offsets(&mut self) {
        self.member.set_wall_offset(self.node.clock.wall_offset());
        if self.group().is_meta()
            && let Some(offset_ms) = self.member.engine_offset_ms()
        {
            self.node.clock.on_engine_offset(offset_ms);
        }
    }

    const fn group(&self) -> GroupId {
        self.kind.group()
    }

    fn is_finished(&mut self) -> bool {
        if !self.taken.stop {
            return false;
        }
        let stops_at = *self
            .stops_at
            .get_or_insert_with(|| Instant::now() + STOP_GRACE);
        let is_idle = self.taken.requests.is_empty()
            && self.member.is_idle()
            && self.engine.deferred.is_empty()
            && self.helpers.readers.is_idle()
            && !self.busy;
        (is_idle || stops_at <= Instant::now()) && !self.flushing
    }

    fn collect(&mut self) {
        let (is_congested, is_done) = (self.member.is_congested(), self.taken.requests.is_empty());
        let want = if is_congested || !is_done {
            Want::NoRequests
        } else {
            Want::All
        };
        let wait = if self.busy || self.member.has_requests() || !(is_done || is_congested) {
            Wait::No
        } else {
            let deadline = self
                .member
                .next_deadline()
                .map(|at| self.node.clock.instant_of(at));
            Wait::Until(
                deadline
                    .into_iter()
                    .chain(self.stops_at.filter(|_| !self.flushing))
                    .min(),
            )
        };
        self.handle
            .inbox
            .take_with_deferred(&mut self.taken, &self.engine.deferred, want, wait);
        for (conn, mailbox) in self.taken.opened.drain(..) {
            self.outboxes.open(conn, mailbox);
        }
    }

    fn take_finished(&mut self, now: Millis) {
        for finished in self.taken.finished.drain(..) {
            match finished {
                Finished::Flush(outcome, took) => {
                    self.node.commits.observe(took.as_secs_f64());
                    self.flushing = false;
                    self.member.on_flushed(now, outcome);
                    let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
                    self.member.on_flush_timed(took_ms);
                }
                Finished::Background(outcome) => self.member.on_background(now, outcome),
                Finished::Fetch(completion) => {
                    let outcome = self.helpers.readers.finish(completion);
                    self.member.on_fetched(now, outcome);
                }
                Finished::Packet(bytes, _memory) => self.member.on_packet(now, bytes),
                Finished::PeerClosed(address) => self.member.on_peer_closed(now, &address),
                Finished::LinkReports(all) => {
                    for (address, report) in all {
                        self.member.on_link_report(now, &address, report);
                    }
                }
                Finished::Handoffs(all) => all
                    .into_iter()
                    .for_each(|it| self.member.on_handoff(now, it)),
                Finished::ReplicaFailed(group, it) => {
                    self.member
                        .on_replica_failed(group, it.problem, it.is_useless)
                }
            }
        }
        self.follow_engine();
    }

    fn route_requests(&mut self, now: Millis) {
        while !self.member.is_congested()
            && let Some(request) = self.taken.requests.pop_front()
        {
            if let Request::Conn(conn, ConnRequest::Disconnect) = request {
                self.member.on_request(now, request);
                for undo in self.outboxes.close(conn) {
                    self.member.on_request(now, undo);
                }
            } else if request.conn().is_some() {
                self.member.on_request(now, request);
            } else {
                self.member.handle(now, request);
            }
        }
    }

    fn work(&mut self, now: Millis, began: Instant) {
        if let Some(store) = self.member.store_mut() {
            store.note_disk_low(self.node.alarms.borrow().disk_low);
        }
        self.share_memory(now);
        if let Some(node) = self.member.node_mut() {
            note_memory(node, &self.helpers.scripts, &self.node.connection_bytes);
            let mut dispatch = MemberDispatch {
                member: &mut self.member,
                now,
                began,
            };
            let overloaded = self.engine.deferred.overloaded(self.handle.inbox.limits);
            handle_slice(&mut dispatch, &mut self.engine.deferred, |it| {
                it.next_request(&overloaded)
            });
        }
        let has_more = self.member.run(now);
        self.follow_engine();
        let node = self.member.node();
        (self.engine.deferred).resume(|conn| node.is_some_and(|it| it.is_blocked(conn)));
        self.busy = has_more || !self.engine.deferred.is_empty();
        self.member.take_script_jobs(&mut self.script_jobs);
        self.engine.has_run_scripts |= !self.script_jobs.is_empty();
        self.helpers.scripts.submit(&mut self.script_jobs);
    }

    /// All members of a node count toward one limit.
    fn share_memory(&mut self, now: Millis) {
        if now < self.memory_at {
            return;
        }
        self.memory_at = now.after_ms(MEMORY_EVERY_MS);
        let stats = self.member.stats();
        let own = stats.memory_bytes.saturating_sub(stats.connection_bytes);
        self.handle.memory_bytes.store(own, Ordering::Relaxed);
        let others = self.node.members.memory_beside(self.group());
        if let Some(node) = self.member.node_mut() {
            node.note_other_memory(others);
        }
    }

    /// Drops what belongs to an engine that has ended.
    fn follow_engine(&mut self) {
        if self.engine.epoch == self.member.engine_epoch() {
            return;
        }
        // The host keeps scripts by queue and version, which uncommitted records may have used up.
        if self.engine.has_run_scripts {
            match ScriptHost::start(self.node.script_limits, &script_done(&self.handle.inbox)) {
                Ok((scripts, _threads)) => self.helpers.scripts = scripts,
                Err(error) => tracing::error!(%error, "cannot restart the script threads"),
            }
        }
        self.engine = EngineWork::new(&self.member, &self.handle.inbox);
    }

    fn begin_jobs(&mut self) {
        if let Some(job) = self.member.take_flush() {
            self.flushing = true;
            self.helpers.flusher.begin(job);
        }
        if let Some(job) = self.member.take_background() {
            self.helpers.background.begin(job);
        }
        if let Some(store) = self.member.store_mut() {
            self.helpers.readers.begin(store);
        }
    }

    /// Publishes the shared state first, so that events and packets never get ahead of it.
    fn release(&mut self) {
        let deferred = &mut self.engine.deferred;
        self.member
            .drain_released_with(&mut self.released, |events| deferred.join(events));
        if let MemberKind::Meta(it) = &mut self.kind {
            it.publish(&mut self.member);
        }
        self.member.drain_packets(&mut self.packets);
        self.packets.drain(..).for_each(&*self.node.send);
        self.member.drain_handoffs(&mut self.handoffs);
        self.node
            .members
            .hand_over((self.group(), &self.handle), &mut self.handoffs);
        self.outboxes.deliver(&mut self.released);
    }

    fn report(&mut self, now: Millis) {
        let (alarms, of_peers) = (&self.alarms, self.member.peer_alarms());
        if let Some(store) = self.member.store() {
            self.store_report.follow(store, alarms);
        }
        if alarms.borrow().peer_disk != of_peers.disk {
            alarms.send_modify(|alarms| alarms.peer_disk = of_peers.disk);
        }
        for notice in self.member.take_notices() {
            match self.kind {
                MemberKind::Meta(_) => tracing::warn!("{notice}"),
                MemberKind::Replica(group) => tracing::warn!(%group, "{notice}"),
            }
        }
        let Some(node) = self.member.node_mut() else {
            return self.memory_report.follow_leader(of_peers.memory, alarms);
        };
        self.memory_report.follow(node, of_peers.memory, alarms);
        self.store_report.follow_reads(node);
        if node.has_dead_letter_reports() && self.dead_letter_log.next_at() <= now {
            self.dead_letter_log
                .write(now, &node.take_dead_letter_reports());
        }
    }

    fn answer(&mut self, now: Millis) {
        for control in std::mem::take(&mut self.taken.controls) {
            let alarms = *self.alarms.borrow();
            // The requester may have timed out.
            match control {
                Control::Status(reply) => drop(reply.send(ShardStatus {
                    node: self.member.stats(),
                    failed: self.member.failed().map(str::to_owned),
                    alarms,
                    local_alarms: alarms.local(self.member.node().is_some_and(Node::memory_short)),
                    commits: self.node.commits.clone(),
                })),
                Control::Backup(owner, phase, reply) => {
                    match self.member.maintenance().begin_backup(&owner, phase) {
                        Ok(()) => self.backup = Some(reply),
                        Err(refused) => drop(reply.send(Err(refused))),
                    }
                }
                Control::FindVhost(name, reply) => {
                    _ = reply.send(self.member.find_vhost(&name)).ok()
                }
                Control::Compact => self.member.maintenance().begin_compaction(now),
                Control::Compaction(reply) => {
                    drop(reply.send(self.member.maintenance().compaction()))
                }
                Control::Leave => {
                    self.member.begin_leaving(now);
                    self.busy = true;
                }
                // An engine starts its timers when it is elected.
                Control::Serving => {}
            }
        }
        if let Some(backup) = self.member.maintenance().take_backup()
            && let Some(reply) = self.backup.take()
        {
            drop(reply.send(backup));
        }
    }
}

impl EngineWork {
    fn new(member: &Member<RealDisk>, inbox: &ShardInbox<RealDisk>) -> Self {
        Self {
            epoch: member.engine_epoch(),
            deferred: Deferred::new(inbox.paused_max()),
            has_run_scripts: false,
        }
    }
}
