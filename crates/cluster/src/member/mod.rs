//! The public interface of a member.

pub(crate) mod config;
pub(crate) mod forwarding;
pub(crate) mod maintenance;
pub(crate) mod opening;
pub(crate) mod peer_end;
pub(crate) mod probe;
pub(crate) mod role;
pub(crate) mod stage;
pub(crate) mod stop;

use std::sync::Arc;

use bytes::Bytes;
use tanda_model::{
    ApiKeyTable, ClusterView, ConnId, Event, GroupId, LinkReport, Millis, ReplyTo, Request,
    ScriptRun, VhostId, WallOffset,
};
use tanda_node::{
    BackgroundJob, BackgroundOutcome, FetchOutcome, Node, NodeStats, RecoveryProgress, Store,
    Tables,
};
use tanda_wal::{Disk, FlushJob, FlushOutcome};

use self::forwarding::Forwarding;
use self::maintenance::Maintenance;
use self::opening::{OpenError, Opened};
use self::peer_end::PeerEnd;
use self::probe::Probe;
use self::role::Role;
use self::stage::{PacketContext, Stage};
use crate::backup::BackupState;
use crate::compaction::MemberCompaction;
use crate::groups::{Handoff, HandoffBody, ReplicaCommand, ReplicaReport};
use crate::membership::Cx;
use crate::network::packet::Outbox;
use crate::view::published::PublishedState;
use crate::{MemberConfig, Packet, PeerAlarms};

/// One node's replica of one Raft group.
///
/// The caller loops: pass in packets, requests and the outcomes of jobs; pass what
/// [`Self::next_request`] returns to [`Self::handle`]; call [`Self::run`]; start the jobs; then
/// [`Self::drain_released`] and [`Self::drain_packets`]. It repeats at once if `run` returned
/// `true` or [`Self::has_requests`], and otherwise waits for input or [`Self::next_deadline`].
pub struct Member<D: Disk> {
    disk: Arc<D>,
    config: MemberConfig,
    role: Role<D>,
    stage: Stage<D>,
    forwarding: Forwarding,
    out: Outbox,
    published: PublishedState,
    compaction: MemberCompaction,
    started_at: Millis,
    now: Millis,
    backup: BackupState,
}

impl<D: Disk> Member<D> {
    /// Recovers the data directory. If it belongs to no cluster, the member then founds or joins
    /// one.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(
        disk: Arc<D>,
        mut config: MemberConfig,
        now: Millis,
        progress: &mut dyn FnMut(RecoveryProgress),
    ) -> Result<Self, OpenError> {
        let opened = Opened::recover(&disk, &mut config, now, progress)?;
        let mut member = Self {
            disk,
            forwarding: Forwarding::new(&config),
            config,
            role: opened.role,
            stage: opened.stage,
            out: opened.out,
            published: opened.published,
            compaction: MemberCompaction::default(),
            started_at: now,
            now,
            backup: BackupState::default(),
        };
        member.publish(true);
        Ok(member)
    }

    fn parts(&mut self, now: Millis) -> (Cx<'_, D>, &mut Stage<D>, PacketContext<'_>) {
        self.now = self.now.max(now);
        let meta_link = self.forwarding.meta_link.as_ref();
        let cx = Cx {
            now: self.now,
            role: &mut self.role,
            config: &self.config,
            out: &mut self.out,
            published: &self.published,
            plan: meta_link.and_then(|it| it.assignment.as_ref()?.plan.as_ref()),
        };
        let context = PacketContext {
            multiplexer: &mut self.forwarding.multiplexer,
            meta_link,
            started_at: self.started_at,
            has_backup: self.backup.is_active(),
        };
        (cx, &mut self.stage, context)
    }

    /// Reports how far the wall clock is ahead of the caller's clock. Call it before each round.
    pub fn set_wall_offset(&mut self, offset: WallOffset) {
        self.config.wall_offset = offset;
        if let Some(it) = self.role.leadership_mut() {
            it.node.set_wall_offset(offset);
        }
    }

    /// The group's engine time minus the caller's clock, once the member knows it.
    #[must_use]
    pub fn engine_offset_ms(&self) -> Option<i64> {
        self.stage.membership()?.engine_clock.offset_ms()
    }

    /// Handles a packet from another node. An invalid one is ignored.
    pub fn on_packet(&mut self, now: Millis, bytes: Bytes) {
        let (mut cx, stage, context) = self.parts(now);
        stage.on_packet(&mut cx, &bytes, context);
        self.forwarding.has_requests = true;
    }

    /// Reports that the node at `address` has closed its connection and refuses a new one. Call it
    /// on the member of each group. A wrong report is safe.
    pub fn on_peer_closed(&mut self, now: Millis, address: &str) {
        let (mut cx, stage, context) = self.parts(now);
        stage.on_peer_ended(&mut cx, &PeerEnd::closed(address), context);
        self.forwarding.has_requests = true;
    }

    /// Passes on what the links have observed about an address. Call it on the meta group's member.
    pub fn on_link_report(&mut self, now: Millis, address: &str, report: LinkReport) {
        if let Some(it) = self.parts(now).1.membership_mut() {
            it.fitness.links.on_report(&it.peers, address, report);
        }
    }

    /// Handles a message from another member of this node.
    pub fn on_handoff(&mut self, now: Millis, handoff: Handoff) {
        let (mut cx, stage, context) = self.parts(now);
        if let HandoffBody::PeerEnded(end) = &handoff.body {
            stage.on_peer_ended(&mut cx, end, context);
        }
        if let HandoffBody::Report(group, report) = handoff.body {
            return self.on_report(group, *report);
        }
        if let HandoffBody::Observed(observation) = handoff.body
            && let Some(it) = self.stage.membership_mut()
        {
            return it.fitness.observe(self.now, observation, &mut self.out);
        }
        if let HandoffBody::Assign(it) = &handoff.body {
            it.apply(&mut self.config, &mut self.published);
        }
        let (own_id, leadership) = (self.out.from, self.role.leadership_mut());
        self.forwarding
            .on_handoff(self.now, own_id, leadership, handoff.body);
    }

    fn on_report(&mut self, group: GroupId, report: ReplicaReport) {
        if self.published.hosting.on_report(group, report)
            && let Some(it) = self.stage.membership_mut()
        {
            it.is_view_outdated = true;
            it.reporter.report_soon();
        }
    }

    /// Reports that the replica of a [`ReplicaCommand::Start`] could not be opened. A useless
    /// replica is copied again from the group's other nodes; any other failure stops this member.
    pub fn on_replica_failed(&mut self, group: GroupId, problem: String, is_useless: bool) {
        self.out.note(format!(
            "the replica of group {group} cannot start: {problem}"
        ));
        self.on_report(group, ReplicaReport::failed(problem, is_useless));
    }

    /// Takes the commands to start and discard replicas. The caller must execute them in order
    /// before it delivers the next handoffs.
    pub fn take_replica_commands(&mut self) -> Vec<ReplicaCommand> {
        core::mem::take(&mut self.published.hosting.commands)
    }

    /// Appends the messages for the other members of this node. Call it after
    /// [`Self::drain_packets`].
    pub fn drain_handoffs(&mut self, out: &mut Vec<Handoff>) {
        out.append(&mut self.out.handoffs);
        let stopped = self.stage.stop();
        if let Some(it) = &mut self.forwarding.meta_link {
            out.extend(it.report(
                &self.published.view,
                crate::view::alarms(&self.role),
                stopped,
            ));
        }
    }

    /// Accepts a request from one of this node's connections, and forwards it to the leader.
    /// `now` must have been read after the request arrived, because it is compared with a lease.
    pub fn on_request(&mut self, now: Millis, request: Request) {
        self.now = self.now.max(now);
        self.forwarding
            .on_request(self.now, request, self.stage.membership(), &self.role);
    }

    /// Whether the caller should stop taking requests from its connections.
    #[must_use]
    pub fn is_congested(&self) -> bool {
        self.forwarding.multiplexer.is_congested()
    }

    /// Whether the leader has all requests of this node's connections.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.forwarding.multiplexer.is_idle()
    }

    /// Whether [`Self::next_request`] may return a request, or [`Self::run`] must confirm a read.
    #[must_use]
    pub fn has_requests(&self) -> bool {
        (self.role.leadership()).is_some_and(|it| {
            it.reads.is_due() || self.forwarding.has_requests && it.has_capacity()
        })
    }

    /// While this node leads, the next request of any node's connections. The caller may defer it,
    /// but keeps the order of each connection.
    pub fn next_request(&mut self) -> Option<Request> {
        self.role.leadership().filter(|it| it.has_capacity())?;
        let request = self
            .role
            .leadership_mut()?
            .gateway
            .next_request()
            .or_else(|| {
                self.send_upstream();
                self.role.leadership_mut()?.gateway.next_request()
            });
        self.forwarding.has_requests = request.is_some();
        request
    }

    /// Passes a request from [`Self::next_request`], or a script's result, to the engine.
    pub fn handle(&mut self, now: Millis, request: Request) {
        if let Some(it) = self.role.leadership_mut() {
            it.handle(now, request);
        }
    }

    /// Answers a publish from [`Self::next_request`] with an overload error.
    pub fn refuse_publish(&mut self, reply: ReplyTo, items: usize) {
        if let Some(it) = self.role.leadership_mut() {
            it.refuse_publish(reply, items);
        }
    }

    /// A number that changes when an engine stops. The caller must then drop its deferred requests.
    #[must_use]
    pub fn engine_epoch(&self) -> u64 {
        let membership = self.stage.membership();
        membership.map_or(u64::MAX, |it| it.engine_epoch)
    }

    /// Runs one bounded pass. Returns `true` if it should be called again at once.
    #[must_use]
    pub fn run(&mut self, now: Millis) -> bool {
        let disk = Arc::clone(&self.disk);
        let (mut cx, stage, _) = self.parts(now);
        let (has_work, is_tick) = stage.run(&mut cx, &disk);
        self.publish(is_tick);
        let group = self.config.group();
        (self.compaction).run(self.now, group, &self.stage, &mut self.role);
        let replica = self.role.meta_replica();
        self.forwarding.multiplexer.run(self.now, replica);
        self.forwarding.has_requests |= is_tick;
        has_work
    }

    /// Updates the published state and the multiplexer's leaders. Unless `in_full`, the view is
    /// rebuilt only after a change of the leader or of this node's state.
    fn publish(&mut self, mut in_full: bool) {
        let (now, role) = (self.now, &mut self.role);
        self.published.update_damage(role);
        let Some(it) = self.stage.membership_mut() else {
            self.published.set_outside(&self.stage, &self.config);
            let is_stopped = self.stage.stop().is_some();
            return self.forwarding.on_outside(now, is_stopped, &self.published);
        };
        in_full |= core::mem::take(&mut it.is_view_outdated);
        if self.published.update_tables(now, it, role) {
            self.forwarding.multiplexer.refuse_waiting(now);
        }
        let leader = (self.published).update_view(now, it, role, &self.config, in_full);
        // Switch to the new leader only after the old gateway has sent its last packets.
        self.forwarding.set_leaders(
            now,
            it.ended_gateway.is_none().then_some(leader),
            &self.published,
        );
        if in_full {
            self.published.has_meta_session = self.forwarding.multiplexer.has_meta_session();
            let result = self
                .published
                .reconcile_replicas(it, &mut self.out.handoffs);
            let (mut cx, stage, _) = self.parts(now);
            stage.stop_on(&mut cx, result.map_err(Into::into));
        }
    }

    /// Appends the events for this node's connections to `out`.
    pub fn drain_released(&mut self, out: &mut Vec<(ConnId, Event)>) {
        self.drain_released_with(out, |_| ());
    }

    /// Like [`Self::drain_released`]. `rewrite` sees the engine's events for all nodes first.
    pub fn drain_released_with(
        &mut self,
        out: &mut Vec<(ConnId, Event)>,
        rewrite: impl FnOnce(&mut Vec<(ConnId, Event)>),
    ) {
        self.publish(false);
        let (now, forwarding) = (self.now, &mut self.forwarding);
        if let Some(it) = self.stage.membership_mut() {
            let leadership = self.role.leadership_mut();
            forwarding.send_downstream(now, (it, leadership), &mut self.out, rewrite);
        }
        forwarding.drain_events(now, &mut self.role, &mut self.out, out);
    }

    /// Appends the packets for other nodes to `out`.
    pub fn drain_packets(&mut self, out: &mut Vec<Packet>) {
        self.send_upstream();
        out.append(&mut self.out.packets);
    }

    fn send_upstream(&mut self) {
        let (it, leadership) = (self.stage.membership(), self.role.leadership_mut());
        self.forwarding
            .send_upstream(self.now, (it, leadership), &mut self.out);
    }

    /// When [`Self::run`] must be called even without input.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        let (stage, node) = match &self.stage {
            Stage::Joining(it) => (Some(it.next_deadline()), None),
            Stage::Member(it) => (Some(it.next_deadline()), self.role.next_deadline()),
            Stage::Stopped(_) => (None, None),
        };
        let backup = self.backup.next_deadline(self.now);
        let requests = self.forwarding.multiplexer.next_deadline();
        [stage, node, backup, requests].into_iter().flatten().min()
    }

    /// See [`Node::take_flush`].
    #[must_use]
    pub fn take_flush(&mut self) -> Option<FlushJob<D>> {
        let job = self.role.store_mut()?.take_flush()?;
        if let Some(it) = self.stage.membership_mut() {
            it.disk.on_flush_begun(job.bytes());
        }
        Some(job)
    }

    /// See [`Node::on_flushed`].
    pub fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<D>) {
        let (mut cx, stage, _) = self.parts(now);
        cx.role.on_flushed(now, outcome);
        if let Some(it) = stage.membership_mut() {
            it.disk.on_flushed();
        }
        stage.synchronize(&mut cx);
    }

    /// Reports how long the last flush took on its own thread. The member cannot measure that,
    /// because a busy leader handles the outcome late.
    pub fn on_flush_timed(&mut self, took_ms: u64) {
        if let Some(it) = self.stage.membership_mut() {
            it.disk.on_flush_timed(took_ms);
        }
    }

    /// See [`Node::on_fetched`].
    pub fn on_fetched(&mut self, now: Millis, outcome: FetchOutcome) {
        self.role.on_fetched(now, outcome);
    }

    /// See [`Node::take_background`].
    #[must_use]
    pub fn take_background(&mut self) -> Option<BackgroundJob<D>> {
        let reopening = self
            .stage
            .membership_mut()
            .and_then(|it| it.reopening.take());
        reopening.or_else(|| self.role.take_background())
    }

    /// See [`Node::on_background`].
    pub fn on_background(&mut self, now: Millis, outcome: BackgroundOutcome<D>) {
        let (mut cx, stage, _) = self.parts(now);
        stage.on_background(&mut cx, outcome);
    }

    /// See [`Node::take_script_jobs`].
    pub fn take_script_jobs(&mut self, out: &mut Vec<ScriptRun>) {
        if let Some(it) = self.role.leadership_mut() {
            it.take_script_jobs(out);
        }
    }

    /// The member's backups and compactions.
    pub const fn maintenance(&mut self) -> Maintenance<'_, D> {
        Maintenance(self)
    }

    /// Prepares for the end of the process: hands the leadership over if another node can take it,
    /// and starts no more elections.
    pub fn begin_leaving(&mut self, now: Millis) {
        if let Some(it) = self.parts(now).1.membership_mut() {
            it.is_leaving = true;
            it.reporter.report_soon();
        }
    }

    /// The committed API keys; see [`Node::keys`]. They may be stale unless the view's `own_state`
    /// is `Current`.
    #[must_use]
    pub const fn keys(&self) -> &Arc<ApiKeyTable> {
        &self.published.keys
    }

    /// All committed tables; see [`Self::keys`].
    #[must_use]
    pub const fn tables(&self) -> Tables<'_> {
        self.published.tables()
    }

    /// This node's view of the cluster. Each change creates a new `Arc`.
    #[must_use]
    pub const fn view(&self) -> &Arc<ClusterView> {
        &self.published.view
    }

    /// The latest unbroken period in which the node's connections may send deliveries.
    #[must_use]
    pub fn lease(&self) -> core::ops::Range<Millis> {
        self.published.lease.clone()
    }

    /// The alarms of the other nodes, and of this node's other members.
    #[must_use]
    pub fn peer_alarms(&self) -> PeerAlarms {
        let membership = self.stage.membership();
        let of_peers = membership.map_or_else(PeerAlarms::default, |it| it.peers.alarms(self.now));
        of_peers.or(self.published.hosting.alarms())
    }

    /// Takes the virtual hosts whose deletion this node has learnt of.
    pub fn take_deleted_vhosts(&mut self) -> Vec<VhostId> {
        core::mem::take(&mut self.published.deleted_vhosts)
    }

    /// Takes warnings for the operator.
    pub fn take_notices(&mut self) -> Vec<String> {
        core::mem::take(&mut self.out.notices)
    }

    /// The virtual host with this name in this node's state.
    #[must_use]
    pub fn find_vhost(&self, name: &str) -> Option<VhostId> {
        self.role.find_vhost(name)
    }

    /// The node, while this member leads.
    #[must_use]
    pub fn node(&self) -> Option<&Node<D>> {
        self.role.leadership().map(|it| &it.node)
    }

    /// The node, while this member leads.
    pub fn node_mut(&mut self) -> Option<&mut Node<D>> {
        self.role.leadership_mut().map(|it| &mut it.node)
    }

    /// The member's files; `None` if they could not be reopened.
    #[must_use]
    pub fn store(&self) -> Option<&Store<D>> {
        self.role.store()
    }

    /// The member's files; `None` if they could not be reopened.
    pub fn store_mut(&mut self) -> Option<&mut Store<D>> {
        self.role.store_mut()
    }

    /// Why the member has stopped taking part, if it has.
    #[must_use]
    pub fn failed(&self) -> Option<&str> {
        Some(self.stage.stop()?.text())
    }

    /// The node's statistics. Those of the engine are zero unless it leads.
    #[must_use]
    pub fn stats(&self) -> NodeStats {
        self.role.stats()
    }

    /// Read access for tests and the simulator.
    pub const fn probe(&mut self) -> Probe<'_, D> {
        Probe {
            role: &mut self.role,
            stage: &self.stage,
            routed_messages: self.forwarding.multiplexer.routed_messages(),
        }
    }
}
