//! The shard thread of a cluster's node: owns the member, and feeds it requests and packets.
//!
//! It differs from [`super::driver`] in three ways. Requests reach the engine through the member,
//! from all nodes. It never waits for the disk, since it also sends the heartbeats. And the engine
//! may end, with everything that the thread has deferred for it.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tanda_cluster::{Member, Packet};
use tanda_engine::{
    ClusterView, ConnId, ConnRequest, Event, Millis, PublishBatch, PublishItem, QueueRequest,
    Request, ScriptJob, VhostId,
};
use tanda_node::{Node, Tables};
use tanda_wal::Disk;
use tokio::sync::watch;

use super::{
    BackupReply, Control, DeletedVhosts, ShardInbox, ShardStatus, ShardTaken,
    dead_letter_log::DeadLetterLog,
    deferred::{Deferred, Handler},
    dispatch::{SLICE_TIME, handle_slice},
    driver::Helpers,
    inbox::{Wait, Want},
    memory_report::MemoryReport,
    outboxes::Outboxes,
    pace::Pace,
    script_done,
    store_report::StoreReport,
    sync::Finished,
    watches::Watches,
};
use crate::{clock::Clock, script::ScriptHost};

/// How long a stopping node waits for the leader to take its connections' last requests.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// What only the shard of a cluster's node has.
pub(super) struct ClusterParts {
    pub(super) send: Box<dyn Fn(Packet) + Send>,
    pub(super) view: watch::Sender<Arc<ClusterView>>,
    pub(super) deleted_vhosts: watch::Sender<DeletedVhosts>,
    pub(super) script_limits: tanda_script::Limits,
}

pub(super) struct MemberDriver<D: Disk> {
    member: Member<D>,
    cluster: ClusterParts,
    watches: Watches,
    clock: Clock,
    inbox: Arc<ShardInbox<D>>,
    helpers: Helpers<D>,
    taken: ShardTaken<D>,
    outboxes: Outboxes,
    engine: EngineWork,
    /// Reused buffers.
    released: Vec<(ConnId, Event)>,
    packets: Vec<Packet>,
    script_jobs: Vec<ScriptJob>,
    flushing: bool,
    pace: Pace,
    /// The requester of the backup in progress.
    backup: Option<BackupReply<D>>,
    /// The member has more work to do immediately.
    busy: bool,
    stops_at: Option<Instant>,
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

impl<D: Disk> MemberDriver<D> {
    pub(super) fn new(
        member: Member<D>,
        cluster: ClusterParts,
        watches: Watches,
        clock: Clock,
        inbox: Arc<ShardInbox<D>>,
        helpers: Helpers<D>,
    ) -> Self {
        Self {
            engine: EngineWork::new(&member, &inbox),
            member,
            cluster,
            watches,
            clock,
            inbox,
            helpers,
            taken: ShardTaken::default(),
            outboxes: Outboxes::default(),
            released: Vec::new(),
            packets: Vec::new(),
            script_jobs: Vec::new(),
            flushing: false,
            pace: Pace::new(),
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
            let now = self.clock.at(began);
            self.take_finished(now);
            self.route_requests(now);
            self.work(now, began);
            self.answer(now);
            self.begin_jobs();
            self.release();
            self.report(now);
        }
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
                .map(|at| self.clock.instant_of(at));
            Wait::Until(
                deadline
                    .into_iter()
                    .chain(self.stops_at.filter(|_| !self.flushing))
                    .min(),
            )
        };
        self.inbox
            .take_with_deferred(&mut self.taken, &self.engine.deferred, want, wait);
        for (conn, mailbox) in self.taken.opened.drain(..) {
            self.outboxes.open(conn, mailbox);
        }
    }

    fn take_finished(&mut self, now: Millis) {
        for finished in self.taken.finished.drain(..) {
            match finished {
                Finished::Flush(outcome, took) => {
                    self.pace.note(took);
                    self.flushing = false;
                    self.member.on_flushed(now, outcome);
                }
                Finished::Background(outcome) => self.member.on_background(now, outcome),
                Finished::Packet(bytes, _memory) => self.member.on_packet(now, bytes),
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
            store.note_disk_low(self.watches.alarms.borrow().disk_low);
        }
        if let Some(node) = self.member.node_mut() {
            self.watches.note_memory(node, &self.helpers.scripts);
            let mut dispatch = Dispatch {
                member: &mut self.member,
                now,
                began,
            };
            let overloaded = self.engine.deferred.overloaded(self.inbox.limits);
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

    /// Drops what belongs to an engine that has ended.
    fn follow_engine(&mut self) {
        if self.engine.epoch == self.member.engine_epoch() {
            return;
        }
        // The host keeps scripts by queue and version, which uncommitted records may have used up.
        if self.engine.has_run_scripts {
            match ScriptHost::start(self.cluster.script_limits, &script_done(&self.inbox)) {
                Ok((scripts, _threads)) => self.helpers.scripts = scripts,
                Err(error) => tracing::error!(%error, "cannot restart the script threads"),
            }
        }
        self.engine = EngineWork::new(&self.member, &self.inbox);
    }

    fn begin_jobs(&mut self) {
        if let Some(job) = self.member.take_flush() {
            self.flushing = true;
            self.helpers.flusher.begin(job);
        }
        if let Some(job) = self.member.take_background() {
            self.helpers.background.begin(job);
        }
    }

    /// Publishes the shared state first, so that events and packets never get ahead of it.
    fn release(&mut self) {
        let deferred = &mut self.engine.deferred;
        self.member
            .drain_released_with(&mut self.released, |events| deferred.join(events));
        self.watches.publish(tables_of(&self.member));
        if !Arc::ptr_eq(&self.cluster.view.borrow(), self.member.view()) {
            self.cluster
                .view
                .send_replace(Arc::clone(self.member.view()));
        }
        let deleted = self.member.take_deleted_vhosts();
        if !deleted.is_empty() {
            (self.cluster.deleted_vhosts).send_modify(|gone| Arc::make_mut(gone).extend(deleted));
        }
        self.member.drain_packets(&mut self.packets);
        self.packets.drain(..).for_each(&self.cluster.send);
        self.outboxes.deliver(&mut self.released);
    }

    fn report(&mut self, now: Millis) {
        let (alarms, of_peers) = (&self.watches.alarms, self.member.peer_alarms());
        if let Some(store) = self.member.store() {
            self.store_report.follow(store, alarms);
        }
        if alarms.borrow().peer_disk != of_peers.disk {
            alarms.send_modify(|alarms| alarms.peer_disk = of_peers.disk);
        }
        for notice in self.member.take_notices() {
            tracing::warn!("{notice}");
        }
        let Some(node) = self.member.node_mut() else {
            return self.memory_report.follow_leader(of_peers.memory, alarms);
        };
        self.memory_report.follow(node, alarms);
        self.store_report.follow_reads(node);
        if node.has_dead_letter_reports() && self.dead_letter_log.next_at() <= now {
            self.dead_letter_log
                .write(now, &node.take_dead_letter_reports());
        }
    }

    fn answer(&mut self, now: Millis) {
        for control in std::mem::take(&mut self.taken.controls) {
            // The requester may have timed out.
            match control {
                Control::Status(reply) => drop(reply.send(ShardStatus {
                    node: self.member.stats(),
                    failed: self.member.failed().map(str::to_owned),
                    alarms: *self.watches.alarms.borrow(),
                    commits: self.pace.histogram.clone(),
                })),
                Control::Backup(reply) => match self.member.begin_backup() {
                    Ok(()) => self.backup = Some(reply),
                    Err(refused) => drop(reply.send(Err(refused))),
                },
                Control::FindVhost(name, reply) => {
                    _ = reply.send(self.member.find_vhost(&name)).ok()
                }
                Control::Leave => {
                    self.member.begin_leaving(now);
                    self.busy = true;
                }
                // An engine starts its timers when it is elected.
                Control::Serving => {}
            }
        }
        if let Some(backup) = self.member.take_backup()
            && let Some(reply) = self.backup.take()
        {
            drop(reply.send(backup));
        }
    }
}

pub(super) const fn tables_of<D: Disk>(member: &Member<D>) -> Tables<'_> {
    Tables {
        keys: member.keys(),
        users: member.users(),
        quotas: member.quotas(),
    }
}

impl EngineWork {
    fn new<D: Disk>(member: &Member<D>, inbox: &ShardInbox<D>) -> Self {
        Self {
            epoch: member.engine_epoch(),
            deferred: Deferred::new(inbox.paused_max()),
            has_run_scripts: false,
        }
    }
}

/// Passes one slice of requests to a member that leads.
struct Dispatch<'a, D: Disk> {
    member: &'a mut Member<D>,
    now: Millis,
    began: Instant,
}

impl<D: Disk> Dispatch<'_, D> {
    /// Other nodes' inboxes do not count what is deferred here, so the leader refuses the excess.
    fn next_request(&mut self, overloaded: &[VhostId]) -> Option<Request> {
        loop {
            let request = self.member.next_request()?;
            let Request::Queue(reply, QueueRequest::Publish(batch)) = &request else {
                return Some(request);
            };
            if !overloaded.contains(&batch.vhost) {
                return Some(request);
            }
            self.member.refuse_publish(*reply, batch.items.len());
        }
    }
}

impl<D: Disk> Handler for Dispatch<'_, D> {
    fn items_within(&mut self, batch: &PublishBatch, items: &[PublishItem], steps: usize) -> usize {
        let node = self.member.node_mut();
        node.map_or(items.len(), |node| node.items_within(batch, items, steps))
    }

    fn routing_steps(&self) -> u64 {
        self.member.node().map_or(0, Node::routing_steps)
    }

    fn handle(&mut self, request: Request) {
        self.member.handle(self.now, request);
    }

    fn is_blocked(&self, conn: ConnId) -> bool {
        self.member.node().is_some_and(|node| node.is_blocked(conn))
    }

    fn restart_clock(&mut self) {
        self.began = Instant::now();
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= SLICE_TIME
    }
}
