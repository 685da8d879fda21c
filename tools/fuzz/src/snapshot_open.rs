//! Damages the snapshot, page and log files of a node, then opens and drains it.
//!
//! The input is a script of `crate::damage::Damage` steps. Invariants:
//!
//! - Always: no panic, and either opening fails or only published messages are delivered, each
//!   once.
//! - If one location in one file is damaged, opening fails or the statistics count every message.
//! - If only log file names changed, the node opens and delivers every message.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnLimits, ConnRequest, EngineConfig, Event, LeaseMode,
    MessageId, Millis, PublishBatch, PublishItem, PublishTarget, QueueEvent, QueueRequest,
    QueueSpec, ReplyTo, Request, SettleBatch, SettleItem, SettleQueue, Settlement, Span, SubId,
    SubRequest, SubscribeSpec, VhostId,
};
use tanda_node::{Node, NodeConfig};
use tanda_wal::mem_disk::MemDisk;
use tanda_wire::fila::enqueue::encode_content;

use crate::damage::{self, Harm};
use crate::script::Script;

const CONN: ConnId = ConnId(1);
const START: Millis = Millis(1_700_000_000_000);
/// The name of the only queue.
const QUEUE: &str = "q";
/// The number of messages published.
const MESSAGES: u64 = 160;
/// The number of messages left in the queue.
const LEFT: u64 = MESSAGES - ACKED;
/// The number of oldest messages that are acked.
const ACKED: u64 = 30;
/// A node that is not idle after this many rounds has a bug.
const ROUNDS_MAX: usize = 10_000;

/// Runs one input.
///
/// # Panics
/// If the node violates an invariant.
pub fn run(input: &[u8]) {
    let disk = MemDisk::new(0);
    for (name, content) in directory() {
        disk.set_content(name, content);
    }
    let harm = damage::harm(&disk, &mut Script::new(input));
    let now = START.after_ms(3_600_000);
    let node = match Node::open(Arc::new(disk), config(), now) {
        Ok(node) => node,
        Err(error) => {
            assert!(harm > Harm::Names, "only names changed: {error}");
            return;
        }
    };
    let mut world = World::new(node, now);
    let known = world.depth();
    if harm <= Harm::OnePlace {
        assert_eq!(known, Some(LEFT), "messages after {harm:?}");
    }
    let delivered = world.drain();
    let expected = ACKED..MESSAGES;
    for number in &delivered {
        // Losing the end of the log may lose acks; damage in a single location may not.
        let is_left = expected.contains(number) || (harm == Harm::Any && *number < MESSAGES);
        assert!(is_left, "message {number} after {harm:?}");
    }
    if harm <= Harm::Names {
        assert_eq!(delivered.len() as u64, LEFT, "messages delivered");
    }
}

fn config() -> NodeConfig {
    let log = tanda_wal::Config {
        segment_bytes: 16 << 10,
        chunk_bytes: 8 << 10,
        cache_bytes: 16 << 10,
        read_cache_bytes: 8 << 10,
        read_ahead_bytes: 8 << 10,
        reserve_segments: 0,
        spare_segments_max: 2,
        ..tanda_wal::Config::small(7, 0)
    };
    NodeConfig {
        engine: EngineConfig {
            page_messages: 8,
            lane_hot: 16,
            ..EngineConfig::default()
        },
        log,
        snapshot_bytes: 16 << 10,
        ..NodeConfig::new(7)
    }
}

/// The undamaged files, identical in every process.
pub fn directory() -> &'static [(String, Vec<u8>)] {
    static FILES: OnceLock<Vec<(String, Vec<u8>)>> = OnceLock::new();
    FILES.get_or_init(build)
}

fn build() -> Vec<(String, Vec<u8>)> {
    let disk = MemDisk::new(1);
    let node = match Node::open(Arc::new(disk.clone()), config(), START) {
        Ok(node) => node,
        Err(error) => unreachable!("a new node: {error}"),
    };
    let mut world = World::new(node, START);
    world.create();
    for number in 0..MESSAGES {
        world.publish(number);
        if number % 16 == 0 {
            world.run_until_idle();
        }
        if number == 120 {
            world.subscribe(u32::try_from(ACKED).unwrap_or_default());
            world.run_until_idle();
            assert_eq!(world.ack().len() as u64, ACKED);
        }
        if number % 50 == 40 {
            world.node.store_mut().want_snapshot();
        }
    }
    world.run_until_idle();
    assert!(
        world.node.store().published_snapshot().is_some(),
        "a snapshot"
    );
    drop(world);
    let names = disk.names().into_iter();
    names
        .map(|name| {
            let content = disk.content(&name).unwrap_or_default();
            (name, content)
        })
        .collect()
}

/// A node and its one client.
struct World {
    node: Node<MemDisk>,
    now: Millis,
    events: Vec<(ConnId, Event)>,
    token: u32,
}

impl World {
    fn new(node: Node<MemDisk>, now: Millis) -> Self {
        let now = now.max(node.clock_floor().min(now.after_ms(3_600_000)));
        let mut world = Self {
            node,
            now,
            events: Vec::new(),
            token: 0,
        };
        let limits = ConnLimits {
            outbound_bytes_max: 64 << 20,
            subscriptions_max: 100,
        };
        world.handle(Request::Conn(CONN, ConnRequest::Connect(limits)));
        world
    }

    fn handle(&mut self, request: Request) {
        self.node.handle(self.now, request);
        self.after_call();
    }

    fn after_call(&mut self) {
        self.node.drain_released(&mut self.events);
        self.node.assert_invariants();
    }

    fn run_until_idle(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let more = self.node.run(self.now);
            self.after_call();
            let flush = self.node.take_flush();
            let flushed = flush.is_some();
            if let Some(job) = flush {
                self.node.on_flushed(self.now, job.run());
                self.after_call();
            }
            let background = self.node.take_background();
            let worked = background.is_some();
            if let Some(job) = background {
                self.node.on_background(self.now, job.run());
                self.after_call();
            }
            if !more && !flushed && !worked {
                return;
            }
        }
        unreachable!("the node does not become idle");
    }

    fn reply(&mut self) -> ReplyTo {
        self.token += 1;
        ReplyTo {
            conn: CONN,
            token: self.token,
        }
    }

    fn create(&mut self) {
        let spec = QueueSpec {
            name: QUEUE.to_owned(),
            ..QueueSpec::default()
        };
        let (reply, request) = (self.reply(), AdminRequest::CreateQueue(Box::new(spec)));
        self.handle(Request::Admin { reply, request });
    }

    /// Publishes a message whose payload repeats its number.
    fn publish(&mut self, number: u64) {
        let mut data = QUEUE.as_bytes().to_vec();
        let payload = number.to_be_bytes().repeat(40);
        let written = encode_content(&mut data, [("n", "v")], &payload);
        assert_eq!(written, Ok(()));
        let len = u32::try_from(data.len() - QUEUE.len()).unwrap_or_default();
        let item = PublishItem {
            target: PublishTarget::Name(Span { start: 0, len: 1 }),
            content: Span { start: 1, len },
            fairness_key: Span::default(),
            weight: 1,
            delay_ms: 0,
            idempotency_key: None,
            priority: 0,
            transient: false,
            ..PublishItem::default()
        };
        let batch = PublishBatch {
            data: Bytes::from(data),
            items: vec![item],
            ..PublishBatch::default()
        };
        let reply = self.reply();
        self.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    }

    fn subscribe(&mut self, credit: u32) {
        let token = self.reply().token;
        let spec = SubscribeSpec {
            queue: QUEUE.to_owned(),
            credit: Some(credit),
            lease: LeaseMode::Timed,
            throttles: Vec::new(),
            ..SubscribeSpec::default()
        };
        let sub = SubId { conn: CONN, token };
        self.handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
    }

    /// Acks the deliveries and returns their message numbers.
    fn ack(&mut self) -> Vec<u64> {
        let (mut numbers, mut ids) = (Vec::new(), Vec::<MessageId>::new());
        for (_, event) in core::mem::take(&mut self.events) {
            let Event::Queue(_, QueueEvent::Delivery(batch)) = event else {
                continue;
            };
            for item in &batch.items {
                numbers.push(number_of(batch.content(item)));
                ids.push(item.id);
            }
        }
        let queue = SettleQueue::Name(Span { start: 0, len: 1 });
        let items = ids.into_iter().map(|id| SettleItem {
            queue,
            id,
            settlement: Settlement::Ack,
        });
        let batch = SettleBatch {
            data: Bytes::from_static(QUEUE.as_bytes()),
            items: items.collect(),
            ..SettleBatch::default()
        };
        let reply = self.reply();
        self.handle(Request::Queue(reply, QueueRequest::Settle(batch)));
        self.run_until_idle();
        numbers
    }

    /// Messages in the queue; `None` when there is no such queue.
    fn depth(&mut self) -> Option<u64> {
        let name = QUEUE.to_owned();
        let (reply, request) = (
            self.reply(),
            AdminRequest::QueueStats {
                vhost: VhostId::DEFAULT,
                name,
            },
        );
        self.handle(Request::Admin { reply, request });
        self.run_until_idle();
        let replies = core::mem::take(&mut self.events).into_iter();
        let mut stats = replies.filter_map(|(_, event)| match event {
            Event::Admin { reply, .. } => Some(*reply),
            Event::Queue(..)
            | Event::Kv { .. }
            | Event::Watch(..)
            | Event::Blocked(_)
            | Event::StorageFailed { .. }
            | Event::Unavailable { .. } => None,
        });
        match stats.next() {
            Some(AdminReply::Stats(Ok(stats))) => Some(stats.counts.depth + stats.counts.in_flight),
            _ => None,
        }
    }

    /// Consumes and acks all messages, and checks that each is delivered once.
    fn drain(&mut self) -> BTreeSet<u64> {
        let mut all = BTreeSet::new();
        self.subscribe(u32::MAX);
        self.run_until_idle();
        for _ in 0..ROUNDS_MAX {
            let numbers = self.ack();
            if numbers.is_empty() {
                break;
            }
            for number in numbers {
                assert!(all.insert(number), "message {number} was delivered twice");
            }
        }
        all
    }
}

/// Returns the number of a message after verifying its content.
fn number_of(content: &[u8]) -> u64 {
    let tail = content.len().saturating_sub(8);
    let number = content.get(tail..).and_then(<[u8]>::first_chunk);
    let number = u64::from_be_bytes(number.copied().unwrap_or_default());
    let mut expected = Vec::new();
    let payload = number.to_be_bytes().repeat(40);
    let written = encode_content(&mut expected, [("n", "v")], &payload);
    assert_eq!(written, Ok(()));
    assert!(content == expected, "a content that was never published");
    number
}
