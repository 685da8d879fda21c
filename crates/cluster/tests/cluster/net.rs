//! The members, their disks and the network between them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tanda_cluster::{Member, MemberConfig, OpenError};
use tanda_engine::{ClusterView, ConnId, Event, Millis, NodeId, OwnState};
use tanda_node::NodeConfig;
use tanda_wal::mem_disk::MemDisk;

pub(crate) const START: Millis = Millis(1_700_000_000_000);
const STEP_MS: u64 = 10;

pub(crate) struct Host {
    pub(crate) disk: MemDisk,
    pub(crate) config: MemberConfig,
    /// `None` while the process is down.
    pub(crate) member: Option<Member<MemDisk>>,
    pub(crate) events: Vec<(ConnId, Event)>,
    pub(crate) notices: Vec<String>,
    /// Its disk completes no flush.
    pub(crate) is_stalled: bool,
    /// It starts no background job.
    pub(crate) is_busy: bool,
    pub(crate) clock_ahead_ms: u64,
}

pub(crate) struct Net {
    pub(crate) hosts: Vec<Host>,
    pub(crate) now: Millis,
    /// Hosts that neither send nor receive.
    pub(crate) cut: BTreeSet<usize>,
    /// Packets that were delivered, with their recipients, if the test wants them.
    pub(crate) recorded: Option<Vec<(usize, Bytes)>>,
    pub(crate) counter: u32,
}

pub(crate) fn node_config(log_id: u128) -> NodeConfig {
    let mut config = NodeConfig {
        log: tanda_wal::Config::small(log_id, 0),
        snapshot_bytes: 256 << 10,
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
                events: Vec::new(),
                notices: Vec::new(),
                is_stalled: false,
                is_busy: false,
                clock_ahead_ms: 0,
            }
        };
        Self {
            hosts: (0..hosts).map(host).collect(),
            now: START,
            cut: BTreeSet::new(),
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
        for _ in 0..4 {
            (0..self.hosts.len()).for_each(|host| self.turn(host));
        }
    }

    fn turn(&mut self, host: usize) {
        let (now, it, mut packets) = (self.time_of(host), &mut self.hosts[host], Vec::new());
        let Some(member) = &mut it.member else {
            return;
        };
        while let Some(request) = member.next_request() {
            member.handle(now, request);
        }
        let _more = member.run(now);
        if let Some(job) = (!it.is_stalled).then(|| member.take_flush()).flatten() {
            member.on_flushed(now, job.run());
        }
        if let Some(job) = (!it.is_busy).then(|| member.take_background()).flatten() {
            member.on_background(now, job.run());
        }
        member.drain_released(&mut it.events);
        member.drain_packets(&mut packets);
        it.notices.extend(member.take_notices());
        for packet in packets {
            let to =
                (0..self.hosts.len()).find(|to| *packet.to == self.hosts[*to].config.info.address);
            let Some(to) = to.filter(|to| !self.cut.contains(to) && !self.cut.contains(&host))
            else {
                continue;
            };
            assert!(packet.bytes.len() <= packet.lane.packet_bytes_max());
            self.recorded
                .iter_mut()
                .for_each(|all| all.push((to, packet.bytes.clone())));
            let now = self.time_of(to);
            if let Some(member) = &mut self.hosts[to].member {
                member.on_packet(now, packet.bytes);
            }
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
