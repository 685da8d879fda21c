//! The members, their disks and the network between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use tanda_cluster::{Member, MemberConfig, OpenError, Packet, RelayRoutes, ReplicaCommand};
use tanda_model::{ClusterView, ConnId, Event, GroupId, Millis, NodeId, OwnState};
use tanda_node::NodeConfig;
use tanda_wal::FlushJob;
use tanda_wal::mem_disk::MemDisk;

pub(crate) const START: Millis = Millis(1_700_000_000_000);
const STEP_MS: u64 = 10;

pub(crate) struct Host {
    pub(crate) disk: MemDisk,
    pub(crate) config: MemberConfig,
    /// `None` while the process is down.
    pub(crate) member: Option<Member<MemDisk>>,
    /// The members of data groups. They do not survive a crash.
    pub(crate) replicas: BTreeMap<GroupId, Member<MemDisk>>,
    pub(crate) replica_disks: BTreeMap<GroupId, MemDisk>,
    /// The flushes in flight, with their starts and the times that they take.
    flushes: BTreeMap<GroupId, (FlushJob<MemDisk>, Millis, u64)>,
    /// How long a flush of so many bytes takes.
    pub(crate) flush_ms: fn(usize) -> u64,
    pub(crate) is_disk_low: bool,
    pub(crate) events: Vec<(ConnId, Event)>,
    pub(crate) notices: Vec<String>,
    /// Its disk completes no flush.
    pub(crate) is_stalled: bool,
    /// It starts no background job.
    pub(crate) is_busy: bool,
    pub(crate) has_stuck_reads: bool,
    pub(crate) clock_ahead_ms: u64,
}

impl Host {
    fn member_of(&mut self, group: GroupId) -> Option<&mut Member<MemDisk>> {
        let meta = self.member.as_mut()?;
        if group.is_meta() {
            Some(meta)
        } else {
            self.replicas.get_mut(&group)
        }
    }

    fn turn(&mut self, now: Millis, group: GroupId, packets: &mut Vec<Packet>) {
        let meta = self.member.as_mut().filter(|_| group.is_meta());
        let Some(member) = self.replicas.get_mut(&group).or(meta) else {
            return;
        };
        if let Some(store) = member.store_mut() {
            store.note_disk_low(self.is_disk_low);
        }
        while let Some(request) = member.next_request() {
            member.handle(now, request);
        }
        let _more = member.run(now);
        let begin = || {
            let job = member.take_flush()?;
            let ms = (self.flush_ms)(job.bytes());
            Some((job, now, ms))
        };
        match self.flushes.remove(&group).or_else(begin) {
            Some(it) if self.is_stalled || it.1.until(now) < it.2 => {
                drop(self.flushes.insert(group, it))
            }
            Some((job, began, _)) => {
                member.on_flushed(now, job.run());
                member.on_flush_timed(began.until(now));
            }
            None => {}
        }
        if let Some(job) = (!self.is_busy).then(|| member.take_background()).flatten() {
            member.on_background(now, job.run());
        }
        while !self.has_stuck_reads
            && let Some(job) = member.store_mut().and_then(|it| it.take_fetch(16))
        {
            member.on_fetched(now, job.run());
        }
        member.drain_released(&mut self.events);
        member.drain_packets(packets);
        self.notices.extend(member.take_notices());
        let mut handoffs = Vec::new();
        member.drain_handoffs(&mut handoffs);
        for command in member.take_replica_commands() {
            self.apply(now, command);
        }
        for it in handoffs {
            if let Some(member) = self.member_of(it.to) {
                member.on_handoff(now, it);
            }
        }
    }

    fn apply(&mut self, now: Millis, command: ReplicaCommand) {
        match command {
            ReplicaCommand::Start(spec) => {
                let mut config = spec.configure(&self.config);
                config.node.log.log_id += u128::from(now.0 << 8 | u64::from(spec.group.0)) << 32;
                config.seed ^= u64::from(spec.group.0);
                config.node.engine.seed[0] = config.seed;
                let disk = MemDisk::new(1);
                let member = Member::open(Arc::new(disk.clone()), config, now, &mut |_| ());
                self.replica_disks.insert(spec.group, disk);
                self.replicas.insert(spec.group, member.unwrap());
            }
            ReplicaCommand::Discard(group) => drop(self.replicas.remove(&group)),
        }
    }
}

type Drops = dyn Fn(usize, usize, &Packet) -> bool;
type Delay = dyn FnMut(usize, usize, &Packet) -> u64;

pub(crate) struct Net {
    pub(crate) hosts: Vec<Host>,
    pub(crate) now: Millis,
    /// Hosts that neither send nor receive.
    pub(crate) cut: BTreeSet<usize>,
    /// Whether a packet from one host to another is lost.
    pub(crate) drops: Box<Drops>,
    /// How long a packet from one host to another takes.
    pub(crate) delay_ms: Box<Delay>,
    /// The delayed packets, with their arrival times and recipients.
    in_flight: Vec<(Millis, usize, Bytes)>,
    /// Packets that were delivered, with their recipients, if the test wants them.
    pub(crate) recorded: Option<Vec<(usize, Bytes)>>,
    pub(crate) counter: u32,
}

pub(crate) fn node_config(log_id: u128) -> NodeConfig {
    let mut config = NodeConfig {
        log: tanda_wal::Config::small(log_id, 0),
        snapshot_bytes: 256 << 10,
        readers: 8,
        ..NodeConfig::new(log_id)
    };
    // Backlogs are paged almost at once.
    (config.engine.page_messages, config.engine.lane_hot) = (16, 16);
    (config.engine.hot_bytes, config.engine.pageable_hot) = (0, 0);
    config
}

pub(crate) fn address(host: usize) -> String {
    format!("host-{host}")
}

impl Net {
    /// Hosts that have not started. The first founds the cluster.
    pub(crate) fn new(hosts: usize) -> Self {
        let host = |number: usize| {
            let mut config = MemberConfig::new(node_config(number as u128 + 1), address(number));
            config.init = number == 0;
            config.join = (0..hosts.min(3)).map(address).collect();
            config.log_retention_bytes = 64 << 10;
            config.transfer_bytes_per_second = 4 << 20;
            Host {
                disk: MemDisk::new(number as u64),
                config,
                member: None,
                replicas: BTreeMap::new(),
                replica_disks: BTreeMap::new(),
                flushes: BTreeMap::new(),
                flush_ms: |_| 0,
                is_disk_low: false,
                events: Vec::new(),
                notices: Vec::new(),
                is_stalled: false,
                is_busy: false,
                has_stuck_reads: false,
                clock_ahead_ms: 0,
            }
        };
        Self {
            hosts: (0..hosts).map(host).collect(),
            now: START,
            cut: BTreeSet::new(),
            drops: Box::new(|_, _, _| false),
            delay_ms: Box::new(|_, _, _| 0),
            in_flight: Vec::new(),
            recorded: None,
            counter: 0,
        }
    }

    /// Three voters, of which the first leads.
    pub(crate) fn formed() -> Self {
        let mut net = Self::new(3);
        net.start_all();
        net
    }

    /// Hosts that each lead a data group.
    pub(crate) fn with_groups(hosts: usize) -> Self {
        let mut net = Self::new(hosts);
        for host in &mut net.hosts {
            (host.config.info.shards, host.config.log_retention_bytes) = (1, 64 << 20);
        }
        net.start_all();
        net.until_balanced();
        net
    }

    pub(crate) fn until_balanced(&mut self) {
        self.until(|net| {
            (0..net.hosts.len()).all(|host| {
                net.led_by(host).len() == 1
                    && net.view(host).groups.iter().all(|it| it.is_settled())
            })
        });
        self.pass(500);
    }

    /// The data groups that a host leads.
    pub(crate) fn led_by(&self, host: usize) -> Vec<GroupId> {
        let led = self.hosts[host]
            .replicas
            .iter()
            .filter(|it| it.1.node().is_some());
        led.map(|it| *it.0).collect()
    }

    pub(crate) fn leads(&self, host: usize) -> bool {
        !self.led_by(host).is_empty() || self.leader() == Some(host)
    }

    /// Grows with each election in any group of the second host.
    pub(crate) fn terms(&self) -> u64 {
        let replicas = self.hosts[1].replicas.values();
        replicas.map(|it| it.view().term).sum::<u64>() + self.view(1).term
    }

    pub(crate) fn start_all(&mut self) {
        (0..self.hosts.len()).for_each(|host| self.start(host));
        self.until_healthy();
    }

    pub(crate) fn start(&mut self, host: usize) {
        self.try_start(host).unwrap();
    }

    pub(crate) fn try_start(&mut self, host: usize) -> Result<(), OpenError> {
        self.counter += 1;
        let (now, it) = (self.time_of(host), &mut self.hosts[host]);
        it.config.seed = u64::from(self.counter).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        it.flushes.clear();
        it.member = Some(Member::open(
            Arc::new(it.disk.clone()),
            it.config.clone(),
            now,
            &mut |_| (),
        )?);
        Ok(())
    }

    /// The host loses its power.
    pub(crate) fn crash(&mut self, host: usize) {
        let it = &mut self.hosts[host];
        (it.disk, it.member) = (it.disk.crash(), None);
    }

    pub(crate) fn wipe(&mut self, host: usize) {
        let it = &mut self.hosts[host];
        (it.disk, it.member) = (MemDisk::new(9), None);
        it.config.node = node_config(it.config.node.log.log_id + 100);
    }

    pub(crate) fn time_of(&self, host: usize) -> Millis {
        self.now.after_ms(self.hosts[host].clock_ahead_ms)
    }

    pub(crate) fn member(&mut self, host: usize) -> &mut Member<MemDisk> {
        self.hosts[host].member.as_mut().unwrap()
    }

    pub(crate) fn view(&self, host: usize) -> &ClusterView {
        self.hosts[host].member.as_ref().unwrap().view()
    }

    pub(crate) fn id(&self, host: usize) -> NodeId {
        self.view(host).own_id.unwrap()
    }

    /// The hosts that run and are connected.
    fn up(&self) -> impl Iterator<Item = usize> {
        let runs = |host: &usize| {
            self.hosts[*host]
                .member
                .as_ref()
                .is_some_and(|it| it.failed().is_none())
        };
        (0..self.hosts.len())
            .filter(runs)
            .filter(|host| !self.cut.contains(host))
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.up().find(|host| self.view(*host).is_leader())
    }

    /// Until all hosts that are up serve, follow one leader, and vote as far as they may.
    pub(crate) fn until_healthy(&mut self) {
        self.until(|net| {
            let leader = net.leader().map(|host| net.id(host));
            net.up().map(|host| net.view(host)).all(|view| {
                let has_voters = view.voters().count() >= view.nodes.len().min(3);
                view.own_state == OwnState::Current
                    && leader.is_some()
                    && view.leader == leader
                    && has_voters
            })
        });
    }

    /// Returns the time that it took.
    #[track_caller]
    pub(crate) fn until(&mut self, mut is_done: impl FnMut(&mut Self) -> bool) -> u64 {
        let began = self.now;
        while !is_done(self) {
            let views = self
                .hosts
                .iter()
                .map(|it| (it.member.as_ref().map(Member::view), &it.notices));
            assert!(
                began.until(self.now) < 60_000,
                "{:?}",
                views.collect::<Vec<_>>()
            );
            self.step();
        }
        began.until(self.now)
    }

    pub(crate) fn pass(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.step());
    }

    fn step(&mut self) {
        self.now = self.now.after_ms(STEP_MS);
        let arrived = self.in_flight.extract_if(.., |it| it.0 <= self.now);
        for (_, to, bytes) in arrived.collect::<Vec<_>>() {
            self.deliver(to, bytes);
        }
        for _ in 0..4 {
            (0..self.hosts.len()).for_each(|host| self.turn(host));
        }
    }

    fn turn(&mut self, host: usize) {
        let (now, it, mut packets) = (self.time_of(host), &mut self.hosts[host], Vec::new());
        if it.member.is_none() {
            return;
        }
        let groups: Vec<_> = it.replicas.keys().copied().collect();
        for group in [GroupId::META].into_iter().chain(groups) {
            it.turn(now, group, &mut packets);
        }
        for packet in packets {
            self.carry(host, RelayRoutes(self.view(host)).apply(packet));
        }
    }

    fn carry(&mut self, from: usize, packet: Packet) {
        let to = (0..self.hosts.len()).find(|to| *packet.to == self.hosts[*to].config.info.address);
        let to = to.filter(|to| !self.cut.contains(to) && !self.cut.contains(&from));
        let Some(to) = to.filter(|to| !(self.drops)(from, *to, &packet)) else {
            return;
        };
        assert!(packet.bytes.len() <= packet.class.packet_bytes_max());
        match (self.delay_ms)(from, to, &packet) {
            0 => self.deliver(to, packet.bytes),
            ms => self
                .in_flight
                .push((self.now.after_ms(ms), to, packet.bytes)),
        }
    }

    fn deliver(&mut self, to: usize, bytes: Bytes) {
        self.recorded
            .iter_mut()
            .for_each(|all| all.push((to, bytes.clone())));
        let (now, it) = (self.time_of(to), &mut self.hosts[to]);
        let routes = it.member.as_ref().map(|it| RelayRoutes(it.view()));
        if let Some(packet) = routes.and_then(|it| it.relay(&bytes)) {
            self.carry(to, packet);
        } else if let Some(member) = it.member_of(Packet::group_of(&bytes)) {
            member.on_packet(now, bytes);
        }
    }

    /// Checks that the followers reach the leader's index, with equal states.
    pub(crate) fn assert_converges(&mut self) {
        self.until_healthy();
        let leader = self.leader().unwrap();
        let followers: Vec<usize> = self.up().filter(|host| *host != leader).collect();
        let mut digests = BTreeSet::new();
        self.until(|net| {
            let last = net.member(leader).probe().last_index();
            digests.clear();
            followers.iter().all(|host| {
                let mut probe = net.member(*host).probe();
                probe.assert_invariants();
                probe.applied_index() == last
                    && probe.state_digest().map(|it| digests.insert(it)).is_some()
            })
        });
        self.member(leader).probe().assert_invariants();
        assert!(digests.len() <= 1, "the followers differ");
    }
}
