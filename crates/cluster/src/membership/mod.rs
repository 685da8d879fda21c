//! A node that belongs to a cluster: elections, changes of role, and catching up.

mod candidacy;
pub(crate) mod configuration;
mod context;
pub(crate) mod engine_clock;
pub(crate) mod forced;
pub(crate) mod joining;
mod report;
mod retention;
pub(crate) mod rise;

use bytes::Bytes;
use tanda_consensus::{Body as Raft, Group, Message};
use tanda_forward::Gateway;
use tanda_model::{Millis, NodeId, RemainingGraces};
use tanda_node::{BackgroundJob, Entries, Follower};
use tanda_wal::Disk;

use self::candidacy::Candidacy;
use self::configuration::ClusterConfiguration;
pub(crate) use self::context::Cx;
use self::engine_clock::EngineClock;
use self::report::{StatusReporter, next_tick};
use crate::MemberConfig;
use crate::fitness::{CommitWatch, DiskHealth, Fitness};
use crate::leadership::pending_reads::PendingReads;
use crate::leadership::{Leadership, MemberStates};
use crate::leases::node::NodeLease;
use crate::leases::routes::RouteLease;
use crate::member::peer_end::PeerEnd;
use crate::member::role::Role;
use crate::member::stop::Stop;
use crate::network::packet::{Body, Transfer};
use crate::network::peers::{Peers, Status};
use crate::replication::Replication;
use crate::transfer::{CatchUp, SnapshotSender};

/// The state of a member that has joined its group. If a method returns an error, the member must
/// stop.
pub(crate) struct GroupMembership<D: Disk> {
    pub(crate) id: NodeId,
    pub(crate) configuration: ClusterConfiguration,
    configuration_index: u64,
    pub(crate) replication: Replication,
    pub(crate) peers: Peers,
    pub(crate) lease: NodeLease,
    pub(crate) route_lease: RouteLease,
    pub(crate) reporter: StatusReporter,
    pub(crate) engine_clock: EngineClock,
    pub(crate) catch_up: CatchUp,
    pub(crate) sender: SnapshotSender<D>,
    tick_at: Millis,
    pub(crate) candidacy: Candidacy,
    pub(crate) disk: DiskHealth,
    pub(crate) commits: CommitWatch,
    pub(crate) fitness: Fitness,
    /// A term, and the remaining grace periods that its leader handed over to this node.
    pub(crate) graces: Option<(u32, RemainingGraces)>,
    pub(crate) is_leaving: bool,
    /// The members or the leaders of data groups have changed.
    pub(crate) is_view_outdated: bool,
    /// The number of engines that have stopped. `ended_gateway` keeps the last one's gateway until
    /// its packets are sent.
    pub(crate) engine_epoch: u64,
    pub(crate) ended_gateway: Option<Gateway>,
    /// The job that reopens the log, until the caller takes it.
    pub(crate) reopening: Option<BackgroundJob<D>>,
}

impl<D: Disk> GroupMembership<D> {
    pub(crate) fn new(now: Millis, config: &MemberConfig, entries: &Entries) -> Result<Self, Stop> {
        let configuration = ClusterConfiguration::of(entries, &config.info)?;
        let id = configuration
            .id_of(config.instance())
            .ok_or(Stop::Removed)?;
        let mut peers = Peers::default();
        peers.on_configuration(now, &configuration, id);
        Ok(Self {
            id,
            replication: Replication::new(id, config.seed, &configuration, entries)?,
            configuration,
            configuration_index: entries.configuration().0,
            peers,
            lease: NodeLease::new(config.seed ^ (id.0 << 56), config.group()),
            route_lease: RouteLease::default(),
            reporter: StatusReporter::default(),
            engine_clock: EngineClock::default(),
            is_view_outdated: false,
            catch_up: CatchUp::new(id, config.seed),
            sender: SnapshotSender::new(config.transfer_bytes_per_second),
            tick_at: now,
            candidacy: Candidacy::new(now),
            disk: DiskHealth::default(),
            commits: CommitWatch::default(),
            fitness: Fitness::default(),
            graces: None,
            is_leaving: false,
            engine_epoch: 0,
            ended_gateway: None,
            reopening: None,
        })
    }

    pub(crate) const fn group(&self) -> &Group {
        &self.replication.group
    }

    /// Rebuilds the group from a log that was reopened or replaced.
    pub(crate) fn restart(&mut self, cx: &Cx<'_, D>) -> Result<(), Stop> {
        let entries = cx.role.entries();
        let entries = entries.ok_or_else(|| "the log has lost its entries".to_owned())?;
        self.set_configuration(cx, entries)?;
        self.sender = SnapshotSender::new(cx.config.transfer_bytes_per_second);
        self.reporter.earlier_elections += self.group().elections();
        let seed = cx.config.seed ^ cx.now.0;
        let (term, leader) = (self.group().term(), self.group().leader());
        self.replication = Replication::new(self.id, seed, &self.configuration, entries)?;
        // Keep the known leader, or the forwarder would end its session.
        if let Some(leader) = leader.filter(|it| *it != self.id.0 && term == self.group().term()) {
            self.replication.group.follow(leader);
        }
        self.reporter.report_soon();
        Ok(())
    }

    fn set_configuration(&mut self, cx: &Cx<'_, D>, entries: &Entries) -> Result<(), Stop> {
        self.configuration = ClusterConfiguration::of(entries, &cx.config.info)?;
        self.configuration_index = entries.configuration().0;
        self.peers
            .on_configuration(cx.now, &self.configuration, self.id);
        self.is_view_outdated = true;
        let is_member = self.configuration.nodes.contains_key(&self.id);
        is_member.ok_or(Stop::Removed)
    }

    fn with_group(&mut self, cx: &mut Cx<'_, D>, change: impl FnOnce(&mut Group)) {
        match cx.io(&self.peers) {
            Some(mut io) => self.replication.with(&mut io, change),
            None => (self.replication).with_closed_log(&self.peers, cx.out, change),
        }
    }

    pub(crate) fn on_raft(
        &mut self,
        cx: &mut Cx<'_, D>,
        from: NodeId,
        message: &Message,
        rest: Bytes,
    ) {
        let Some(peer) = self.peers.on_heard(cx.now, from) else {
            return;
        };
        if let Raft::ReadIndex(id) = message.body {
            peer.asked_at = Some(cx.now);
            if let Some(it) = cx.role.leadership() {
                it.routes.on_lease_request(from, id, &self.peers, cx.out);
                let digest = Body::Digest(id, cx.published.digest());
                self.peers.send(cx.out, from, digest);
            }
        }
        let takes_entries = cx.takes_entries();
        let Some(mut io) = cx.io(&self.peers) else {
            // Handle heartbeats and lease answers even while the log is being reopened, so that the
            // node keeps its leader and its lease.
            if message.term == self.group().term()
                && matches!(
                    message.body,
                    Raft::Heartbeat { .. } | Raft::ReadIndexResponse(..)
                )
            {
                self.with_group(cx, |group| _ = group.step(from.0, message));
            }
            return;
        };
        // Dropping an append is safe, because the leader resends it.
        let is_newer = message.term > self.replication.group.term();
        let is_append = matches!(message.body, Raft::Append { .. } | Raft::Compacted(_));
        if is_append && (!takes_entries || is_newer && self.replication.group.is_leader()) {
            return;
        }
        self.candidacy.on_message(from, &message.body);
        let step = self.replication.step(&mut io, from, message, rest);
        self.catch_up.on_step(step);
    }

    pub(crate) fn on_peer_closed(&mut self, cx: &mut Cx<'_, D>, address: &str) {
        let leader = NodeId(self.group().leader().unwrap_or(0));
        if self.peers.has_address(leader, address) {
            self.with_group(cx, Group::suspect_leader);
            let others = self.configuration.voters().filter(|it| *it != leader);
            self.candidacy.begin_turns(cx.now, self.id, others);
        }
    }

    /// Returns the end of the peer's former process, if the status comes from another one.
    pub(crate) fn on_status(
        &mut self,
        now: Millis,
        from: NodeId,
        status: Status,
    ) -> Option<PeerEnd> {
        let (wants_reply, busy_ms, term) = (status.wants_reply, status.busy_ms, status.term);
        self.engine_clock.on_status(now, &status);
        let terms = Status::led_terms;
        self.is_view_outdated |= self.peers.status(from).map(terms) != Some(terms(&status));
        let end = PeerEnd::between(self.peers.status(from), &status);
        let is_new = end.is_some() || self.peers.status(from).is_none();
        if !self.peers.on_status(now, from, status) {
            return None;
        }
        if is_new {
            self.fitness.reports.on_restart(from);
            self.candidacy.on_left(from);
        }
        if wants_reply || is_new {
            self.reporter.report_soon();
        }
        if term >= self.group().term() && (busy_ms > 0 || self.group().leader() == Some(from.0)) {
            self.candidacy.postpone(now, busy_ms);
        }
        end
    }

    /// `may_send` is false while an operator's backup is in progress.
    pub(crate) fn on_transfer(
        &mut self,
        cx: &mut Cx<'_, D>,
        from: NodeId,
        transfer: Transfer,
        rest: Bytes,
        may_send: bool,
    ) {
        let is_deposed = cx.role.is_deposed();
        // A new leader sends snapshots before its engine starts, because its first commit may need
        // the receiver.
        if let (Some(mut io), Transfer::Fetch { id, number }) = (cx.io(&self.peers), &transfer) {
            let may_begin = may_send && !is_deposed && self.replication.group.can_propose();
            self.sender
                .on_fetch(&mut io, from, (*id, *number), may_begin);
        }
        let source = (from, self.group().term());
        self.catch_up.on_packet(source, transfer, rest);
    }

    /// Exchanges new entries, the commit index and membership between Raft and the node. Call it
    /// after either has changed.
    pub(crate) fn synchronize(&mut self, cx: &mut Cx<'_, D>) -> Result<(), Stop> {
        self.with_group(cx, |_| ());
        let group = &self.replication.group;
        match cx.role {
            Role::Leader(it) if group.is_leader() && group.term() == it.term => {
                it.node.on_committed(cx.now, group.commit(), group.synced());
            }
            Role::Leader(_) => self.depose(cx),
            Role::Follower(it) => it.on_committed(group.commit()),
            Role::Closed(_) => {}
        }
        cx.check_log()?;
        while let Some((id, index)) = self.replication.group.take_read() {
            self.lease.on_answer(cx.now, id, index, cx.published);
            if let Some(it) = cx.role.leadership_mut() {
                it.on_read_answer(id);
            }
        }
        let Some(entries) = cx.role.entries() else {
            return Ok(());
        };
        let applied = entries.applied();
        let (is_stable, mut changed) = (entries.is_stable() && !cx.role.is_deposed(), Ok(()));
        if entries.configuration().0 != self.configuration_index {
            self.set_configuration(cx, entries)?;
            let members = self.configuration.members();
            self.with_group(cx, |group| changed = group.on_members(&members));
            if let Some(it) = cx.role.leadership_mut() {
                it.node.set_cluster_version(self.configuration.version);
            }
        }
        self.replication.group.on_applied(applied);
        if is_stable {
            self.lease.on_applied(applied);
        }
        Ok(changed?)
    }

    fn depose(&mut self, cx: &mut Cx<'_, D>) {
        if let Role::Leader(it) = cx.role.take() {
            *cx.role = Role::Follower(Box::new(Follower::deposed(it.node)));
            self.ended_gateway = Some(it.gateway);
            self.engine_epoch += 1;
            self.reporter.report_soon();
        }
    }

    /// Runs one pass. Returns whether it has more work at once, and whether it was a tick.
    pub(crate) fn run(&mut self, cx: &mut Cx<'_, D>) -> Result<(bool, bool), Stop> {
        let is_tick = self.tick_at <= cx.now;
        if is_tick {
            self.tick(cx);
        }
        // A follower's state may have changed since the tick that allowed it to campaign.
        if self.candidacy.take_turn(cx.now, &self.replication.group)
            && self.candidacy.is_allowed(cx, self)
        {
            self.with_group(cx, Group::campaign);
        }
        self.synchronize(cx)?;
        let mut has_work = match cx.role {
            Role::Leader(it) => it.run_node(cx.now),
            Role::Follower(it) => it.run(cx.now, self.replication.group.synced()),
            Role::Closed(_) => false,
        };
        if CommitWatch::run(self, cx) {
            self.with_group(cx, Group::step_down);
        }
        self.synchronize(cx)?;
        has_work |= self.receive_snapshot(cx)?;
        has_work |= self.start_engine(cx)?;
        self.lead(cx);
        match cx.io(&self.peers) {
            Some(mut io) => self.sender.run(&mut io, self.replication.group.commit()),
            None => self.sender.stop(),
        }
        if self.reporter.on_leader(&self.replication.group) {
            self.lease.ask_at(cx.now);
        }
        if self.group().leader().is_some()
            && let Some(id) = self.lease.take_request(cx.now)
        {
            self.with_group(cx, |group| group.request_read(id));
        }
        let reads = cx.role.leadership_mut().map(|it| &mut it.reads);
        if let Some(id) = reads.and_then(PendingReads::take_request) {
            self.with_group(cx, |group| group.request_read(id));
        }
        self.synchronize(cx)?;
        report::send_if_due(self, cx);
        Ok((has_work, is_tick))
    }

    fn tick(&mut self, cx: &mut Cx<'_, D>) {
        let host = (!cx.config.group().is_meta()).then_some(cx.config.info.host);
        self.tick_at = next_tick(cx.now, host.unwrap_or(self.id));
        self.reporter.on_tick(self.tick_at);
        self.candidacy
            .on_tick(cx.now, self.id, &self.replication.group);
        cx.check_disk(&mut self.disk, &mut self.fitness);
        if host.is_none() {
            self.fitness.on_tick(cx, &self.configuration, &self.peers);
        }
        let may_campaign = self.candidacy.is_allowed(cx, self);
        self.with_group(cx, |group| {
            group.set_may_campaign(may_campaign);
            group.tick();
        });
        if let Some(store) = cx.role.store_mut() {
            let (limit, pinned) = (cx.config.log_retention_bytes, self.sender.retained());
            let base = retention::compact(cx.now, store, &self.peers, limit, pinned, cx.out);
            self.replication.group.compact(base);
        }
    }

    /// Fetches and installs a snapshot if one is needed. Returns whether there is more work.
    fn receive_snapshot(&mut self, cx: &mut Cx<'_, D>) -> Result<bool, Stop> {
        let Some(follower) = cx.role.follower_mut().filter(|it| !it.is_deposed()) else {
            return Ok(false);
        };
        let received = self.catch_up.run(cx.now, &self.replication.group, follower);
        if let Some((to, fetch)) = self.catch_up.take_fetch(cx.now, follower) {
            self.peers.send(cx.out, to, Body::Transfer(fetch));
        }
        let Some(received) = received else {
            return Ok(false);
        };
        self.reporter.on_snapshot_part(received);
        if received.began {
            self.restart(cx)?;
        }
        self.synchronize(cx)?;
        Ok(true)
    }

    /// Starts the engine after an election. Returns whether there is more work.
    fn start_engine(&mut self, cx: &mut Cx<'_, D>) -> Result<bool, Stop> {
        let Some(follower) = cx.role.follower().filter(|it| !it.is_deposed()) else {
            return Ok(false);
        };
        // An elected member starts its engine only after it has applied its whole log, including
        // all entries of earlier leaders.
        let (group, applied) = (self.group(), cx.role.entries().map_or(0, Entries::applied));
        if !group.can_propose() || applied < group.last().index {
            return Ok(false);
        }
        let clock = self.engine_clock;
        let Some(offset_ms) = clock.start_offset_ms(cx.config, &self.peers, &self.configuration)
        else {
            return Ok(false);
        };
        // Starting the engine blocks this thread, so first send the status that announces it.
        let (term, stats) = (group.term(), follower.stats());
        if !self.reporter.announce_start(term, &stats) {
            self.promote(cx, offset_ms)?;
        }
        Ok(true)
    }

    fn promote(&mut self, cx: &mut Cx<'_, D>, offset_ms: i64) -> Result<(), Stop> {
        let term = self.group().term();
        if let Role::Follower(mut follower) = cx.role.take() {
            follower.set_cluster_version(self.configuration.version);
            // No record of the engine can then be committed without the version that allows it.
            let raised = self.configuration.raised().map(|it| it.encode());
            let start_ms = self.reporter.start_ms();
            let started = follower.promote(cx.now, term, offset_ms, start_ms, raised);
            let mut node =
                started.map_err(|error| format!("the engine cannot start: {}", error.problem))?;
            // Schedules must not run by the engine's clock in the first round.
            node.set_wall_offset(cx.config.wall_offset);
            self.engine_clock.set(term, node.store().engine_offset_ms());
            let it = Leadership::new(cx.now, node, term, cx.config, self.graces.take());
            *cx.role = Role::Leader(Box::new(it));
            self.reporter.report_soon();
        }
        // Raft must know of a raised version before the leader changes the configuration again.
        self.synchronize(cx)
    }

    /// Runs the leader's cluster duties, and steps down if it should.
    fn lead(&mut self, cx: &mut Cx<'_, D>) {
        let Some(it) = cx.role.leadership_mut() else {
            return;
        };
        let members = MemberStates {
            own: self,
            published: cx.published,
            plan: cx.plan,
        };
        let successor = it.run(cx.now, &members, cx.config, cx.out);
        if let Some(to) = successor {
            self.with_group(cx, |group| group.transfer(to.0));
            self.depose(cx);
        } else if it.is_stalled(cx.now) && self.sender.is_awaited(cx.now) {
            // Avoid a deadlock: the engine's snapshot waits for a commit, which may need the
            // receiver. After stepping down, the node has only committed state, and can send it
            // once it is elected again.
            self.depose(cx);
        }
    }

    pub(crate) fn next_deadline(&self) -> Millis {
        let next = self.tick_at.min(self.reporter.next_deadline());
        let next = next.min(self.candidacy.next_deadline());
        self.sender.next_deadline().map_or(next, |at| at.min(next))
    }
}
