//! The simulated broker process: what `server` does around the node and the sessions.
//!
//! Holds the node, its pending flush, the command channel and the broker side of each connection.
//! Each method is one small step; the world picks which runs next.

mod accept;
mod alarms;
mod backup;
pub(crate) mod canary;
mod clock;
mod conn;
mod disk_work;
mod group_backup;
mod groups;
mod hosts;
mod http;
mod keys;
mod local;
mod member;
mod process;
pub(crate) mod quotas;
mod read_cache;
mod readers;
mod replica;
mod scripts;
mod settings;
mod shard;
mod wall_clock;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tanda_cluster::{Handoff, Member};
use tanda_model::{ConnId, ConnRequest, Event, GroupId, Millis, Request};
use tanda_node::{Node, NodeConfig, OpenError};
use tanda_session::amaquet::AmaquetConfig;
use tanda_session::amqp::AmqpConfig;
use tanda_session::fila::SessionConfig;
use tanda_session::firemq::FireConfig;
use tanda_wal::mem_disk::MemDisk;

use crate::Canary;
use crate::disk::SimDisk;
use crate::failure::Check;
use crate::invariants::bounded_memory;
use crate::random::Random;

use backup::Backup;
pub(crate) use backup::BackupStep;
use canary::CanaryCounters;
pub(crate) use clock::Clock;
pub(crate) use conn::{Conn, FarEnd, Load, SOCKET_TIMEOUT_MS};
pub(crate) use disk_work::{DiskStage, DiskWork, Pace};
pub(crate) use group_backup::GroupBackup;
pub(crate) use hosts::Hosts;
pub(crate) use http::Answer;
use http::{HTTP_CONN, HttpApi, OPERATOR_CONN};
pub(crate) use keys::{ROOT_SECRET, StartError, bootstrap_request};
pub(crate) use member::{MemberSettings, address_of, host_of};
pub(crate) use process::Process;
use read_cache::ReadCache;
pub(crate) use replica::{Input, Replica};
pub(crate) use scripts::Scripts;
use settings::Settings;

/// Capacity of the command channel.
const CHANNEL_MAX: usize = 64;
/// The connections of a host are numbered from its index times this.
const CONNS_PER_HOST: u64 = 1_000_000;

/// How the process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    /// Power loss: some unsynced data is lost.
    PowerLoss,
    /// SIGKILL: the machine stays up.
    Kill,
}

impl Death {
    /// The disk as the next process finds it.
    fn of(self, disk: &MemDisk) -> MemDisk {
        match self {
            Self::PowerLoss => disk.crash(),
            Self::Kill => disk.kill(),
        }
    }
}

pub(crate) struct Host {
    index: usize,
    /// `None` while the host runs a single node.
    pub(crate) member_settings: Option<MemberSettings>,
    /// The disk of the single node, or of the meta group.
    pub(crate) disk: MemDisk,
    pub(crate) replicas: BTreeMap<GroupId, Replica>,
    /// The handoffs for the meta group's member.
    handoffs: VecDeque<Handoff>,
    /// Bits of the disk have flipped for good.
    pub(crate) is_damaged: bool,
    pub(crate) clock: Clock,
    pub(crate) wall_clock: wall_clock::WallClock,
    /// How far the wall clock that the engines read is ahead of the run's time.
    wall_error_ms: i64,
    /// The earliest next start while the process is down, by its clock.
    pub(crate) down_until: Millis,
    /// The process is stopped, and continues at this time of its clock.
    pub(crate) paused_until: Option<Millis>,
    /// The newest term in which this process has followed a leader or led.
    served_term: u64,
    /// When a member's shard thread runs without input, by its clock.
    wakes_at: Millis,
    canary: Canary,
    pub(crate) config: NodeConfig,
    pub(crate) session_config: Arc<SessionConfig>,
    amqp_config: Arc<AmqpConfig>,
    fire_config: Arc<FireConfig>,
    amaquet_config: Arc<AmaquetConfig>,
    pub(crate) process: Option<Process>,
    pub(crate) channel: VecDeque<Request>,
    pub(crate) conns: BTreeMap<u64, Conn>,
    /// The current disk latencies.
    pub(crate) pace: Pace,
    work: DiskWork,
    http: HttpApi,
    /// The replies to the cluster's operator.
    pub(crate) operator_mail: Vec<Event>,
    /// The unread events of each open connection without a session.
    pub(crate) local_mail: BTreeMap<u64, Vec<Event>>,
    pub(crate) quotas: quotas::Quotas,
    scripts: Scripts,
    backup: Backup,
    /// The token of a backup's newest request for a hold, and the reply.
    hold_token: u32,
    hold_reply: Option<Event>,
    /// The connection whose transaction has just published something here.
    pub(crate) committing: Option<u64>,
    /// The network's buffer size per connection.
    window_bytes: usize,
    released: Vec<(ConnId, Event)>,
    next_conn: u64,
    pub(crate) pages_written: Arc<crate::disk::PageCounts>,
    canary_counters: CanaryCounters,
    read_cache: ReadCache,
    /// Connections that the engine has blocked for the memory of their queues.
    pub(crate) blocks: u64,
    /// Passes of the node so far; `None` once faults have stopped.
    pub(crate) passes: Option<u64>,
}

impl Host {
    fn new(seed: u64, index: usize, canary: Canary) -> Self {
        let Settings {
            mut config,
            session,
            amqp,
            fire,
            amaquet,
            window_bytes,
        } = Settings::draw(seed, index);
        config.log.log_id += (index as u128) << 64;
        Self {
            disk: MemDisk::new(Random::stream(seed, "disk").draw() ^ index as u64),
            replicas: BTreeMap::new(),
            handoffs: VecDeque::new(),
            is_damaged: false,
            clock: Clock::default(),
            wall_clock: wall_clock::WallClock::default(),
            wall_error_ms: 0,
            down_until: Millis(0),
            canary,
            config,
            session_config: Arc::new(session),
            amqp_config: Arc::new(amqp),
            fire_config: Arc::new(fire),
            amaquet_config: Arc::new(amaquet),
            process: None,
            index,
            member_settings: None,
            paused_until: None,
            served_term: 0,
            wakes_at: Millis(0),
            operator_mail: Vec::new(),
            local_mail: BTreeMap::new(),
            read_cache: ReadCache::default(),
            blocks: 0,
            passes: Some(0),
            channel: VecDeque::new(),
            conns: BTreeMap::new(),
            pace: Pace::default(),
            work: DiskWork::default(),
            http: HttpApi::default(),
            quotas: quotas::Quotas::default(),
            scripts: Scripts::new(seed),
            backup: Backup::None,
            hold_token: 0,
            hold_reply: None,
            committing: None,
            window_bytes,
            released: Vec::new(),
            next_conn: index as u64 * CONNS_PER_HOST,
            pages_written: Arc::default(),
            canary_counters: CanaryCounters::default(),
        }
    }

    /// Starts the process. The wall clock `wall` may be behind the log.
    pub(crate) fn open(&mut self, wall: Millis, random: &mut Random) -> Result<(), StartError> {
        self.config.engine.seed = [random.draw(), random.draw(), random.draw(), random.draw()];
        // Throttles must hold when their namespace changes at a restart or differs between nodes.
        self.config.engine.has_broker_wide_throttles = self.config.engine.seed[0].is_multiple_of(3);
        let disk = SimDisk::new(self.disk.clone(), self.canary);
        let disk = Arc::new(disk.counting(Arc::clone(&self.pages_written)));
        if let Some(settings) = self.member_settings {
            let mut config = settings.config(self.index, self.config.clone(), random.draw());
            config.stored_groups = self.replicas.keys().copied().collect();
            let member = Member::open(disk, config, self.clock.local(wall), &mut |_| ());
            let member = member.map_err(StartError::Member)?;
            self.process = Some(Process::Member(Box::new(member)));
            if settings.shards > 0 {
                self.connect_http();
            }
            return Ok(());
        }
        let mut node = Node::open(disk, self.config.clone(), wall).map_err(StartError::Open)?;
        if self.requires_keys() {
            keys::bootstrap(&mut node)?;
        }
        self.process = Some(Process::Single(Box::new(node)));
        Ok(())
    }

    /// The node that runs an engine. A member has one only while it leads.
    pub(crate) fn node(&self) -> Option<&Node<SimDisk>> {
        self.process.as_ref()?.node()
    }

    pub(crate) fn node_mut(&mut self) -> Option<&mut Node<SimDisk>> {
        self.process.as_mut()?.node_mut()
    }

    pub(crate) fn member(&self) -> Option<&Member<SimDisk>> {
        self.process.as_ref()?.member()
    }

    pub(crate) fn member_mut(&mut self) -> Option<&mut Member<SimDisk>> {
        self.process.as_mut()?.member_mut()
    }

    /// Replaces the disk of a host that is down with an empty one.
    pub(crate) fn wipe(&mut self, random: &mut Random) {
        self.disk = MemDisk::new(random.draw());
        self.config.log.log_id += 1 << 96;
        self.replicas.clear();
        self.wall_clock.anchor = None;
        if let Some(settings) = &mut self.member_settings {
            // Without peers to ask, it would found a second cluster.
            settings.is_founder &= settings.founder_asks;
            settings.has_belonged = core::mem::take(&mut self.is_damaged);
        }
    }

    /// Ends the process and returns the clients that lost their connection.
    pub(crate) fn die(&mut self, death: Death) -> Vec<usize> {
        self.process = None;
        (self.paused_until, self.wakes_at, self.served_term) = (None, Millis(0), 0);
        self.work = DiskWork::default();
        self.released.clear();
        self.lose_http();
        self.local_mail.clear();
        self.scripts.lose();
        self.lose_backup();
        self.channel.clear();
        self.disk = death.of(&self.disk);
        self.handoffs.clear();
        self.replicas.values_mut().for_each(|it| it.die(death));
        if self.canary == Canary::FreedSegment {
            self.disks().for_each(canary::free_oldest_segment);
        }
        if self.canary == Canary::EmptiedDisk && self.member_settings.is_some() {
            let replica = self.replicas.values_mut().next();
            *replica.map_or(&mut self.disk, |it| &mut it.disk) = MemDisk::new(0);
        }
        let conns = std::mem::take(&mut self.conns);
        conns
            .into_values()
            .filter(Conn::is_read)
            .map(|conn| conn.client)
            .collect()
    }

    /// Opens a node with the same settings on a fault-free copy of the disk.
    pub(crate) fn open_copy(
        &self,
        disk: &MemDisk,
        now: Millis,
    ) -> Result<Node<SimDisk>, OpenError> {
        let disk = Arc::new(SimDisk::new(disk.clone(), Canary::None));
        let config = NodeConfig {
            readers: 0,
            ..self.config.clone()
        };
        Node::open(disk, config, now)
    }

    /// Passes up to `most` bytes from the network to the session.
    pub(crate) fn receive(&mut self, number: u64, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        let Some(conn) = self.wake(number, now) else {
            return 0;
        };
        if !conn.session.wants_read() {
            return 0;
        }
        let count = most.min(conn.to_broker.len());
        let bytes = conn.to_broker.split_to(count);
        conn.input.extend_from_slice(&bytes);
        conn.on_read(now);
        conn.session.on_bytes(now, &mut conn.input);
        self.pump(number);
        count
    }

    /// Passes up to `most` bytes from the session to the network.
    pub(crate) fn transmit(&mut self, number: u64, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        let Some(conn) = self.wake(number, now) else {
            return 0;
        };
        let room = conn.window_bytes.saturating_sub(conn.to_client.len());
        let output = conn.session.output();
        let count = most.min(output.len()).min(room);
        let bytes = output.split_to(count);
        conn.to_client.extend_from_slice(&bytes);
        conn.sent_bytes += bytes.len() as u64;
        conn.on_taken(now, count);
        if count > 0 {
            conn.session.on_written(count);
            conn.decode_rest(now);
        }
        self.check_lease(number, now);
        self.pump(number);
        count
    }

    /// Passes up to `most` events from the node to the session.
    pub(crate) fn deliver_mail(&mut self, number: u64, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        let Some(conn) = self.wake(number, now) else {
            return 0;
        };
        let count = most.min(conn.mail.len());
        for event in conn.mail.drain(..count) {
            if let Event::Blocked(reason) = &event {
                conn.is_restricted = reason.is_some();
            }
            conn.session.on_event(now, event);
        }
        conn.decode_rest(now);
        self.check_lease(number, now);
        self.pump(number);
        count
    }

    /// Passes the node's news to a session that is about to run; `None` if it cannot run.
    fn wake(&mut self, number: u64, now: Millis) -> Option<&mut Conn> {
        if self.paused_until.is_some() {
            return None;
        }
        self.sync_keys(number, now);
        self.sync_alarm(number, now);
        self.conns.get_mut(&number).filter(|it| !it.is_cut_off)
    }

    /// Fires the due session and socket timers.
    pub(crate) fn session_timers(&mut self, now: Millis) -> usize {
        let now = self.clock.local(now);
        if self.canary == Canary::NoTimers || self.paused_until.is_some() {
            return 0;
        }
        let due: Vec<u64> = self
            .conns
            .iter()
            .filter(|(_, conn)| conn.next_deadline().is_some_and(|at| at <= now))
            .map(|(number, _)| *number)
            .collect();
        for number in &due {
            self.sync_keys(*number, now);
            let Some(conn) = self.conns.get_mut(number) else {
                continue;
            };
            conn.session.on_timer(now);
            conn.decode_rest(now);
            let is_over = conn.socket_deadline().is_some_and(|at| at <= now);
            // A vanished client needs no notice. Other clients see the close at the next poll.
            if is_over && conn.far_end == FarEnd::Vanished {
                self.close(*number);
            } else if is_over {
                conn.is_given_up = true;
            }
            self.pump(*number);
        }
        due.len()
    }

    /// Moves the session's requests into the channel, and rejects those that do not fit.
    fn pump(&mut self, number: u64) {
        self.accept_login(number);
        let Some(conn) = self.conns.get_mut(&number) else {
            return;
        };
        while let Some(request) = conn.session.next_request() {
            conn.note(&request);
            // A disconnect always fits, as in `server`.
            let is_last = matches!(request, Request::Conn(_, ConnRequest::Disconnect));
            if self.channel.len() < CHANNEL_MAX || is_last {
                self.channel.push_back(request);
            } else {
                conn.session.on_refused(request);
            }
        }
    }

    /// Closes the broker side of a connection.
    pub(crate) fn close(&mut self, number: u64) {
        if let Some(conn) = self.conns.get_mut(&number) {
            conn.session.close();
            // The closed session must return the events that never reached its client.
            for event in core::mem::take(&mut conn.mail) {
                conn.session.on_event(conn.read_at, event);
            }
        }
        self.pump(number);
        self.conns.remove(&number);
    }

    /// The next deadline of the node or a session.
    fn next_deadline(&self) -> Option<Millis> {
        let node = self.node().and_then(Node::next_deadline);
        let sessions = self
            .conns
            .values()
            .filter_map(|conn| conn.next_deadline())
            .filter(|_| self.canary != Canary::NoTimers);
        let own = sessions.chain(node).map(|at| self.clock.global(at));
        own.chain(self.replicas.values().filter_map(Replica::next_deadline))
            .min()
    }

    /// Checks that every connection is within its memory limits.
    pub(crate) fn check_loads(&mut self) -> Check {
        let groups = self.member().map_or(0, |it| it.view().groups.len()) as u64 + 1;
        for conn in self.conns.values_mut() {
            let waiting = conn.session.output().len() as u64;
            bounded_memory::of_connection(conn.bounds, conn.load, waiting, groups)?;
        }
        Ok(())
    }

    pub(crate) fn assert_nodes(&mut self) {
        if let Some(process) = &mut self.process {
            process.assert_invariants();
        }
        for member in self.replicas.values_mut().filter_map(Replica::member_mut) {
            member.probe().assert_invariants();
        }
    }

    pub(crate) fn assert_sessions(&self) {
        for conn in self.conns.values() {
            conn.session.assert_invariants();
        }
    }
}
