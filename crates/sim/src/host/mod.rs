//! The simulated broker process: what `server` does around the node and the sessions.
//!
//! Holds the node, its pending flush, the command channel and the broker side of each connection.
//! Each method is one small step; the world picks which runs next.

mod accept;
mod alarms;
mod backup;
mod canary;
mod clock;
mod conn;
mod disk_work;
mod hosts;
mod http;
mod keys;
pub(crate) mod quotas;
mod scripts;
mod settings;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tanda_engine::{
    ConnId, ConnRequest, Event, Millis, QueueEvent, QueueRequest, Request, WatchEvent,
};
use tanda_node::{Node, NodeConfig, OpenError};
use tanda_session::amaquet::AmaquetConfig;
use tanda_session::amqp::AmqpConfig;
use tanda_session::fila::SessionConfig;
use tanda_session::firemq::FireConfig;
use tanda_wal::Disk;
use tanda_wal::mem_disk::MemDisk;

use crate::Canary;
use crate::disk::SimDisk;
use crate::failure::Check;
use crate::invariants::bounded_memory;
use crate::random::Random;
use crate::trace::Trace;

use backup::Backup;
pub(crate) use backup::BackupStep;
use canary::CanaryCounters;
pub(crate) use clock::Clock;
pub(crate) use conn::{Conn, FarEnd, Load, SOCKET_TIMEOUT_MS};
use disk_work::DiskWork;
pub(crate) use disk_work::Pace;
pub(crate) use hosts::Hosts;
pub(crate) use http::Answer;
use http::{HTTP_CONN, HttpApi};
pub(crate) use keys::{ROOT_SECRET, StartError};
use scripts::Scripts;
use settings::Settings;

/// Capacity of the command channel.
const CHANNEL_MAX: usize = 64;
/// Above this backlog the node gets no requests while a flush is in flight.
const BACKLOG_BYTES_MAX: usize = 256 << 10;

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

pub(crate) struct Host {
    pub(crate) disk: MemDisk,
    pub(crate) clock: Clock,
    /// The earliest next start while the process is down, by its clock.
    pub(crate) down_until: Millis,
    canary: Canary,
    pub(crate) config: NodeConfig,
    pub(crate) session_config: Arc<SessionConfig>,
    amqp_config: Arc<AmqpConfig>,
    fire_config: Arc<FireConfig>,
    amaquet_config: Arc<AmaquetConfig>,
    pub(crate) node: Option<Node<SimDisk>>,
    pub(crate) channel: VecDeque<Request>,
    pub(crate) conns: BTreeMap<u64, Conn>,
    /// The current disk latencies.
    pub(crate) pace: Pace,
    work: DiskWork,
    http: HttpApi,
    pub(crate) quotas: quotas::Quotas,
    scripts: Scripts,
    backup: Backup,
    /// The network's buffer size per connection.
    window_bytes: usize,
    released: Vec<(ConnId, Event)>,
    next_conn: u64,
    pub(crate) pages_written: Arc<crate::disk::PageCounts>,
    canary_counters: CanaryCounters,
    /// Connections that the engine has blocked for the memory of their queues.
    pub(crate) blocks: u64,
    /// Passes of the node so far; `None` once faults have stopped.
    pub(crate) passes: Option<u64>,
}

impl Host {
    fn new(seed: u64, index: usize, canary: Canary) -> Self {
        let Settings {
            config,
            session,
            amqp,
            fire,
            amaquet,
            window_bytes,
        } = Settings::draw(seed);
        Self {
            disk: MemDisk::new(Random::stream(seed, "disk").draw() ^ index as u64),
            clock: Clock::default(),
            down_until: Millis(0),
            canary,
            config,
            session_config: Arc::new(session),
            amqp_config: Arc::new(amqp),
            fire_config: Arc::new(fire),
            amaquet_config: Arc::new(amaquet),
            node: None,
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
        let disk = SimDisk::new(self.disk.clone(), self.canary);
        let disk = Arc::new(disk.counting(Arc::clone(&self.pages_written)));
        let mut node = Node::open(disk, self.config.clone(), wall).map_err(StartError::Open)?;
        if self.requires_keys() {
            keys::bootstrap(&mut node)?;
        }
        self.node = Some(node);
        Ok(())
    }

    /// Ends the process and returns the clients that lost their connection.
    pub(crate) fn die(&mut self, death: Death) -> Vec<usize> {
        self.node = None;
        self.work = DiskWork::default();
        self.released.clear();
        self.lose_http();
        self.scripts.lose();
        self.lose_backup();
        self.channel.clear();
        self.disk = match death {
            Death::PowerLoss => self.disk.crash(),
            Death::Kill => self.disk.kill(),
        };
        if self.canary == Canary::FreedSegment {
            self.free_oldest_segment();
        }
        let conns = std::mem::take(&mut self.conns);
        conns
            .into_values()
            .filter(Conn::is_read)
            .map(|conn| conn.client)
            .collect()
    }

    /// The `FreedSegment` canary: removes the oldest segment file, even if it is needed.
    fn free_oldest_segment(&self) {
        let names = self.disk.names();
        let segments: Vec<&String> = names.iter().filter(|it| it.ends_with(".seg")).collect();
        if let [oldest, _, _, ..] = segments.as_slice() {
            let removed = self.disk.remove(oldest).and_then(|()| self.disk.sync_dir());
            debug_assert!(
                removed.is_ok(),
                "a freshly restarted disk cannot fail: {removed:?}"
            );
        }
    }

    /// Opens a node with the same settings on a fault-free copy of the disk.
    pub(crate) fn open_copy(
        &self,
        disk: &MemDisk,
        now: Millis,
    ) -> Result<Node<SimDisk>, OpenError> {
        let disk = Arc::new(SimDisk::new(disk.clone(), Canary::None));
        Node::open(disk, self.config.clone(), now)
    }

    /// Passes up to `most` bytes from the network to the session.
    pub(crate) fn receive(&mut self, number: u64, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        self.sync_keys(number, now);
        self.sync_alarm(number, now);
        let Some(conn) = self.conns.get_mut(&number) else {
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
        self.sync_keys(number, now);
        self.sync_alarm(number, now);
        let Some(conn) = self.conns.get_mut(&number) else {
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
        self.pump(number);
        count
    }

    /// Passes up to `most` events from the node to the session.
    pub(crate) fn deliver_mail(&mut self, number: u64, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        self.sync_keys(number, now);
        self.sync_alarm(number, now);
        let Some(conn) = self.conns.get_mut(&number) else {
            return 0;
        };
        let count = most.min(conn.mail.len());
        for event in conn.mail.drain(..count) {
            conn.session.on_event(now, event);
        }
        conn.decode_rest(now);
        self.pump(number);
        count
    }

    /// Fires the due session and socket timers.
    pub(crate) fn session_timers(&mut self, now: Millis) -> usize {
        let now = self.clock.local(now);
        if self.canary == Canary::NoTimers {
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

    /// Passes up to `most` requests from the channel to the node.
    pub(crate) fn handle(&mut self, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        let Some(node) = &self.node else { return 0 };
        if self.work.is_flushing() && node.backlog_bytes() > BACKLOG_BYTES_MAX {
            return 0;
        }
        let count = most.min(self.channel.len());
        for _ in 0..count {
            let Some(mut request) = self.channel.pop_front() else {
                break;
            };
            canary::strip(self.canary, &mut request);
            let binding = self.canary_counters.forget_binding(self.canary, &request);
            let forgotten =
                binding.or_else(|| self.canary_counters.forget(self.canary, now, &request));
            match forgotten {
                None => {
                    if let Some(node) = &mut self.node {
                        plan_routes(node, &request);
                        node.handle(now, request);
                    }
                }
                Some((conn, event)) if conn == HTTP_CONN.0 => self.on_http_event(event),
                Some((conn, event)) => {
                    if let Some(conn) = self.conns.get_mut(&conn) {
                        conn.mail.push_back(event);
                    }
                }
            }
        }
        self.take_script_jobs(now);
        count
    }

    /// Runs one pass of the node. Returns `true` if it has more work.
    pub(crate) fn run_node(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        self.squeeze_memory();
        let more = self.node.as_mut().is_some_and(|node| node.run(now));
        self.take_script_jobs(now);
        more
    }

    /// Moves the released events into the connections' mailboxes.
    pub(crate) fn release(&mut self, now: Millis, trace: &mut Trace) -> usize {
        let Some(node) = &mut self.node else { return 0 };
        self.quotas.follow(node.quotas());
        node.drain_released(&mut self.released);
        for (_, event) in &mut self.released {
            canary::spoil(self.canary, event);
        }
        let count = self.released.len();
        let mut released = core::mem::take(&mut self.released);
        for (conn, event) in released.drain(..) {
            trace.note(now, || {
                format!("  released to c{}: {}", conn.0, name_of(&event))
            });
            if let Event::Queue(_, QueueEvent::Committed(published, settled)) = &event {
                trace.note(now, || format!("  {published:?}, {settled:?}"));
            }
            self.blocks += u64::from(matches!(event, Event::Blocked(Some(_))));
            if conn == HTTP_CONN {
                self.on_http_event(event);
                continue;
            }
            let conn_number = conn.0;
            let Some(conn) = self.conns.get_mut(&conn_number) else {
                continue;
            };
            conn.load_with(&event);
            if self.canary == Canary::DrainedEarly
                && let Event::Queue(_, QueueEvent::Delivery(batch)) = &event
            {
                let bytes = batch.budget_bytes();
                let conn = ConnId(conn_number);
                self.channel
                    .push_back(Request::Conn(conn, ConnRequest::Drained(bytes)));
            }
            if let Some(request) = canary::taken_back(self.canary, conn_number, &event) {
                self.channel.push_back(request);
            }
            if self.canary_counters.repeats(self.canary, &event) {
                conn.mail.push_back(event.clone());
            }
            conn.mail.push_back(event);
        }
        self.released = released;
        count
    }

    /// The next deadline of the node or a session.
    fn next_deadline(&self) -> Option<Millis> {
        let node = self.node.as_ref().and_then(Node::next_deadline);
        let sessions = self
            .conns
            .values()
            .filter_map(|conn| conn.next_deadline())
            .filter(|_| self.canary != Canary::NoTimers);
        let sessions = sessions.map(|at| self.clock.global(at));
        sessions.chain(node).min()
    }

    /// Checks that every connection is within its memory limits.
    pub(crate) fn check_loads(&mut self) -> Check {
        for conn in self.conns.values_mut() {
            let waiting = conn.session.output().len() as u64;
            bounded_memory::of_connection(conn.bounds, conn.load, waiting)?;
        }
        Ok(())
    }

    pub(crate) fn assert_invariants(&self) {
        if let Some(node) = &self.node {
            node.assert_invariants();
        }
        for conn in self.conns.values() {
            conn.session.assert_invariants();
        }
    }
}

const fn name_of(event: &Event) -> &'static str {
    match event {
        Event::Queue(_, QueueEvent::Published(_)) => "published",
        Event::Queue(_, QueueEvent::Reasons(_)) => "reasons",
        Event::Queue(_, QueueEvent::Settled(_)) => "settled",
        Event::Queue(_, QueueEvent::Subscribed(_)) => "subscribed",
        Event::Queue(_, QueueEvent::SubscribeFailed(_)) => "subscribe failed",
        Event::Queue(_, QueueEvent::Delivery(_)) => "delivery",
        Event::Queue(_, QueueEvent::SubscriptionEnded(_)) => "subscription ended",
        Event::Queue(_, QueueEvent::Committed(..)) => "committed",
        Event::Queue(_, QueueEvent::Got(_)) => "got",
        Event::Kv { .. } => "keys",
        Event::Watch(_, WatchEvent::Started(_)) => "watching",
        Event::Watch(_, WatchEvent::Message(_)) => "watched",
        Event::Watch(_, WatchEvent::Ended) => "watch ended",
        Event::Admin { .. } => "admin",
        Event::Blocked(_) => "blocked",
        Event::StorageFailed { .. } => "storage failed",
        Event::Unavailable { .. } => "unavailable",
    }
}

/// Routes a batch before it is handled, as the shard does. The budget is so small that some batches
/// are planned only in part.
fn plan_routes(node: &mut Node<SimDisk>, request: &Request) {
    if let Request::Queue(_, QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
        request
    {
        let _planned = node.items_within(batch, &batch.items, 128);
    }
}
