//! A single node or a cluster without faults, except the crashes that a test orders. Its disks and
//! links have a fixed latency, and its members run in a random order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use tanda_cluster::{Member, MemberConfig, Packet, ReplicaCommand};
use tanda_engine::Status;
use tanda_model::{ClusterView, ConnId, Event, GroupId, Millis, NodeId, OwnState, Request};
use tanda_node::{Node, NodeConfig, Restore};
use tanda_wal::mem_disk::MemDisk;

use super::pair_canary;
use crate::Canary;
use crate::disk::SimDisk;
use crate::failure::{Check, Violation};
use crate::host::{DiskStage, DiskWork, Pace, Process, Scripts, address_of, canary, host_of};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::world::EPOCH;

/// The clock advances in steps of this length.
pub(crate) const TICK_MS: u64 = 10;
const FORMING_MS_MAX: u64 = 120_000;
/// A leader may read an entry for its followers, and fails its requests if that takes 9 s.
const REPLICATED_READ_MS_MAX: u64 = 8_000;
/// Limit on the turns of each member at one time.
const TURNS_MAX: usize = 100_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    pub(crate) nodes: usize,
    /// Data groups per node.
    pub(crate) shards: u8,
    /// Changes the configuration of each node.
    pub(crate) configure: fn(&mut NodeConfig),
}

impl Layout {
    pub(crate) const fn new(nodes: usize, shards: u8) -> Self {
        Self {
            nodes,
            shards,
            configure: |_| (),
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Latency {
    /// The time that a packet needs from one node to another.
    pub(crate) link_ms: u64,
    pub(crate) sync_ms: u64,
    /// A further minimum for syncs. It spares a cluster's meta group, so nodes keep their leases.
    pub(crate) data_sync_ms: u64,
    /// The usual duration of a background read.
    pub(crate) read_ms: u64,
}

pub(crate) struct Broker {
    pub(crate) now: Millis,
    /// The events that the connections have not read yet.
    pub(crate) events: Vec<(ConnId, Event)>,
    pub(crate) latency: Latency,
    /// The packets in flight, each with its time of arrival and its node. They keep their order.
    packets: VecDeque<(Millis, usize, Bytes)>,
    layout: Layout,
    /// By node and group.
    shards: BTreeMap<(usize, GroupId), Shard>,
    /// Each member's disk, and the ID of its log.
    disks: BTreeMap<(usize, GroupId), (MemDisk, u128)>,
    random: Random,
    pub(crate) canary: Canary,
}

struct Shard {
    process: Process,
    work: DiskWork,
    scripts: Scripts,
    has_queues: bool,
    has_peers: bool,
    wakes_at: Millis,
    bytes_read_at_start: u64,
}

impl Broker {
    /// Returns once every node leads its share of the data groups.
    pub(crate) fn start(seed: u64, layout: Layout, canary: Canary) -> Result<Self, Violation> {
        let mut broker = Self {
            now: EPOCH,
            events: Vec::new(),
            latency: Latency::default(),
            packets: VecDeque::new(),
            layout,
            shards: BTreeMap::new(),
            disks: BTreeMap::new(),
            random: Random::stream(seed, "members"),
            canary,
        };
        broker.restart()?;
        Ok(broker)
    }

    pub(crate) const fn nodes(&self) -> usize {
        self.layout.nodes
    }

    /// Stops a node, and applies `fault` to its disks. Returns its members, each with its disk.
    pub(crate) fn crash(
        &mut self,
        node: usize,
        fault: fn(&MemDisk) -> MemDisk,
    ) -> Vec<(GroupId, Process, MemDisk)> {
        let shards = self.shards.extract_if(.., |key, _| key.0 == node);
        let members = shards.filter_map(|(key, shard)| {
            let (disk, _) = self.disks.get_mut(&key)?;
            *disk = fault(disk);
            Some((key.1, shard.process, disk.clone()))
        });
        members.collect()
    }

    /// Starts the nodes that are down.
    pub(crate) fn start_nodes(&mut self) -> Check {
        for node in 0..self.layout.nodes {
            if !self.shards.contains_key(&(node, GroupId::META)) {
                let config = self.member_config(node);
                self.open(node, config)?;
            }
        }
        Ok(())
    }

    /// Starts the nodes that are down, and waits until every group has its planned leader.
    pub(crate) fn restart(&mut self) -> Check {
        // Clients disable rebalancing, so a node does not regain the groups that it has lost.
        let needs_balance = self.disks.is_empty();
        self.start_nodes()?;
        let deadline = self.now.after_ms(FORMING_MS_MAX);
        while !self.is_settled() || needs_balance && !self.is_balanced() {
            self.now = self.now.after_ms(TICK_MS);
            self.run()?;
            if self.now > deadline {
                let states = Vec::from_iter(self.shards.iter().filter_map(|(key, shard)| {
                    let member = shard.process.member()?;
                    Some((key, &member.view().own_state, member.failed()))
                }));
                return Err(stuck(&format!("the cluster does not form: {states:?}")));
            }
        }
        Ok(())
    }

    /// Replaces all nodes with a single one that has the records of a backup.
    pub(crate) fn restore(&mut self, records: &[Vec<u8>]) -> Check {
        (self.layout.nodes, self.layout.shards) = (1, 0);
        self.shards.clear();
        self.packets.clear();
        let (files, config) = (MemDisk::new(0), self.member_config(0).node.log);
        self.disks = [((0, GroupId::META), (files.clone(), config.log_id))].into();
        let disk = Arc::new(SimDisk::new(files, Canary::None));
        let restored = Restore::begin(disk, config).and_then(|mut log| {
            records.iter().try_for_each(|it| log.push(it).map(drop))?;
            log.finish()
        });
        restored.map_err(|it| stuck(&format!("a backup cannot be restored: {it}")))?;
        self.start_nodes()
    }

    /// By node and group.
    pub(crate) fn disks(&self) -> impl Iterator<Item = ((usize, GroupId), &MemDisk)> {
        self.disks.iter().map(|(key, it)| (*key, &it.0))
    }

    pub(crate) fn bytes_read_at_start(&self, node: usize, group: GroupId) -> u64 {
        let shard = self.shards.get(&(node, group));
        shard.map_or(u64::MAX, |it| it.bytes_read_at_start)
    }

    fn member_config(&mut self, node: usize) -> MemberConfig {
        let log_id = u128::from(self.random.draw());
        let mut config = MemberConfig::new(NodeConfig::new(log_id), address_of(node));
        config.node.log = tanda_wal::Config::small(log_id, 0);
        config.node.log.segment_bytes = 256 << 10;
        config.node.engine.seed = core::array::from_fn(|_| self.random.draw());
        config.seed = self.random.draw();
        config.info.shards = self.layout.shards;
        config.node.readers = 4;
        (self.layout.configure)(&mut config.node);
        config.init = node == 0;
        let stored = self
            .disks
            .keys()
            .filter(|it| it.0 == node && !it.1.is_meta());
        config.stored_groups = stored.map(|it| it.1).collect();
        config.join.extend((node > 0).then(|| address_of(0)));
        config
    }

    fn open(&mut self, node: usize, mut config: MemberConfig) -> Check {
        let group = config.node.engine.group;
        let new = || (MemDisk::new(0), config.node.log.log_id);
        let (files, log_id) = self.disks.entry((node, group)).or_insert_with(new).clone();
        config.node.log.log_id = log_id;
        let read_before = files.bytes_read();
        let disk = Arc::new(SimDisk::new(files.clone(), Canary::None));
        let scripts = Scripts::new(config.seed);
        let process = if self.layout.shards == 0 {
            let opened = Node::open(disk, config.node, self.now);
            Process::Single(Box::new(opened.map_err(|it| stuck(&it.to_string()))?))
        } else {
            let opened = Member::open(disk, config, self.now, &mut |_| ());
            Process::Member(Box::new(opened.map_err(|it| stuck(&it.to_string()))?))
        };
        let shard = Shard {
            process,
            work: DiskWork::default(),
            scripts,
            has_queues: self.layout.shards == 0 || !group.is_meta(),
            has_peers: self.layout.nodes > 1,
            wakes_at: self.now,
            bytes_read_at_start: files.bytes_read() - read_before,
        };
        self.shards.insert((node, group), shard);
        Ok(())
    }

    /// Whether every node is current, and every group has its planned replicas and leader.
    pub(crate) fn is_settled(&self) -> bool {
        self.views().all(|view| {
            view.own_state == OwnState::Current && view.groups.iter().all(|it| it.is_settled())
        })
    }

    fn views(&self) -> impl Iterator<Item = &Arc<ClusterView>> {
        let members = self.shards.iter().filter(|it| it.0.1.is_meta());
        members.filter_map(|(_, it)| it.process.member().map(Member::view))
    }

    fn is_balanced(&self) -> bool {
        self.views().all(|view| {
            let leaders = view.groups.iter().map(|it| Some(it.planned_leader));
            leaders.filter(|it| *it == view.own_id).count() == usize::from(self.layout.shards)
        })
    }

    /// `None` on a single node.
    pub(crate) fn node_id(&self, node: usize) -> Option<NodeId> {
        self.shards
            .get(&(node, GroupId::META))?
            .process
            .member()?
            .view()
            .own_id
    }

    pub(crate) fn leads(&self, node: usize, group: GroupId) -> bool {
        let shard = self.shards.get(&(node, group));
        shard.is_some_and(|it| it.process.node().is_some())
    }

    /// The status of each group's leader.
    pub(crate) fn engines(&self) -> impl Iterator<Item = Status<'_>> {
        self.shards
            .values()
            .filter_map(|it| Some(it.process.node()?.engine().status()))
    }

    pub(crate) fn submit(&mut self, node: usize, mut request: Request) {
        canary::strip(self.canary, &mut request);
        canary::workers::strip(self.canary, &mut request);
        let is_disk_slow = self.latency.data_sync_ms + self.latency.read_ms > 0;
        pair_canary::strip(self.canary, &mut request, is_disk_slow);
        let now = self.now;
        match self.wake((node, GroupId::META)) {
            Some(Process::Single(node)) => node.handle(now, request),
            Some(Process::Member(member)) => member.on_request(now, request),
            None => {}
        }
    }

    pub(crate) fn wake(&mut self, key: (usize, GroupId)) -> Option<&mut Process> {
        let shard = self.shards.get_mut(&key)?;
        shard.wakes_at = self.now;
        Some(&mut shard.process)
    }

    /// When a member next has something to do.
    pub(crate) fn next_time(&self) -> Millis {
        let arrival = self.packets.front().map_or(Millis::NEVER, |it| it.0);
        let wakeups = self.shards.values().map(|it| it.wakes_at);
        wakeups.fold(arrival, Millis::min).max(self.now)
    }

    /// Runs until nothing is left to do at this time.
    pub(crate) fn run(&mut self) -> Check {
        for _ in 0..TURNS_MAX {
            self.deliver_packets();
            let awake = self.shards.iter().filter(|it| it.1.wakes_at <= self.now);
            let awake: Vec<_> = awake.map(|it| *it.0).collect();
            let Some(&key) = self.random.pick(&awake) else {
                return Ok(());
            };
            self.turn(key)?;
        }
        Err(stuck("the broker does not become idle"))
    }

    fn deliver_packets(&mut self) {
        let now = self.now;
        while let Some((_, to, bytes)) = self.packets.pop_front_if(|it| it.0 <= now) {
            if let Some(Process::Member(member)) = self.wake((to, Packet::group_of(&bytes))) {
                member.on_packet(now, bytes);
            }
        }
    }

    fn turn(&mut self, key @ (node, _): (usize, GroupId)) -> Check {
        let (now, Some(shard)) = (self.now, self.shards.get_mut(&key)) else {
            return Ok(());
        };
        let mut is_busy = shard.run(now, self.latency, self.canary);
        let (mut packets, mut handoffs, mut commands) = (Vec::new(), Vec::new(), Vec::new());
        let deadline = match &mut shard.process {
            Process::Single(node) => {
                node.drain_released(&mut self.events);
                node.next_deadline()
            }
            Process::Member(member) => {
                member.drain_released(&mut self.events);
                member.drain_packets(&mut packets);
                member.drain_handoffs(&mut handoffs);
                commands = member.take_replica_commands();
                is_busy |= member.has_requests();
                member.next_deadline()
            }
        };
        for (_, event) in &mut self.events {
            pair_canary::withhold(self.canary, event);
        }
        if !is_busy {
            let times = deadline.into_iter().chain(shard.work.next_end());
            shard.wakes_at = times.min().unwrap_or(Millis::NEVER).max(now.after_ms(1));
        }
        for command in commands {
            match command {
                ReplicaCommand::Start(spec) => {
                    let config = spec.configure(&self.member_config(node));
                    self.open(node, config)?;
                }
                ReplicaCommand::Discard(group) => {
                    self.shards.remove(&(node, group));
                    self.disks.remove(&(node, group));
                }
            }
        }
        for handoff in handoffs {
            if let Some(Process::Member(member)) = self.wake((node, handoff.to)) {
                member.on_handoff(now, handoff);
            }
        }
        let arrival = now.after_ms(self.latency.link_ms);
        for Packet { to, bytes, .. } in packets {
            self.packets
                .extend(host_of(&to).map(|to| (arrival, to, bytes)));
        }
        Ok(())
    }

    /// Whether a slow read or sync is still running.
    pub(crate) fn is_disk_busy(&self) -> bool {
        let mut ends = self.shards.values().filter_map(|it| it.work.next_end());
        ends.any(|end| end > self.now)
    }

    pub(crate) fn disable_script_faults(&mut self) {
        for shard in self.shards.values_mut() {
            shard.scripts.disable_faults();
        }
    }

    pub(crate) fn assert_invariants(&mut self) {
        let leaders = self
            .shards
            .values_mut()
            .filter(|it| it.process.node().is_some());
        leaders.for_each(|it| it.process.assert_invariants());
    }
}

impl Shard {
    /// Returns whether there may be more work.
    fn run(&mut self, now: Millis, latency: Latency, canary: Canary) -> bool {
        while let Some(member) = self.process.member_mut()
            && let Some(mut request) = member.next_request()
        {
            if let Some(node) = member.node_mut() {
                canary::before_request(canary, node, &mut request);
            }
            member.handle(now, request);
        }
        let mut is_busy = self.process.run(now);
        self.scripts.take_jobs(&mut self.process, now);
        while let Some(result) = self.scripts.finish(canary, Millis::NEVER) {
            is_busy = true;
            match &mut self.process {
                Process::Single(node) => node.handle(now, result),
                Process::Member(member) => member.handle(now, result),
            }
        }
        let pace = Pace {
            flush_ms: latency.sync_ms,
            lasting_flush_ms: latency.data_sync_ms * u64::from(self.has_queues),
            read_ms: latency.read_ms,
            read_ms_max: self.has_peers.then_some(REPLICATED_READ_MS_MAX),
            ..Pace::default()
        };
        for stage in DiskStage::ALL {
            is_busy |= self.work.run(stage, &mut self.process, now, pace);
        }
        is_busy
    }
}
