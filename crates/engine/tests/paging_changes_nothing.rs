//! Runs one random history with and without paging, with minimal work slices and with late reads.
//! Deliveries, replies and counters must be identical.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

use crate::harness::late_reads::ReadMode;
use crate::harness::{CONN, Harness, Msg, batch, delivered_ids};
use crate::harness::{build, replica::saving_memory};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};
use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, Setting};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ConnId, ConnRequest, DeliveryBatch, EngineConfig, Event,
    KeyKind, KeyPart, LeaseMode, MessageId, MissingOrderingKey, Ordering, Output, Overflow,
    QueueCounts, QueueEvent, QueueRequest, QueueSpec, Reclassify, ReplyTo, Request, ScriptFailure,
    Settlement, SubId, SubRequest, VhostId,
};

struct Random(SplitMix64);

impl Random {
    fn below(&mut self, n: u64) -> usize {
        usize::try_from(self.0.next_u64() % n).unwrap()
    }
}

const QUEUES: [&str; 4] = ["plain", "bounded", "refusing", "ordered"];
/// A queue whose script returns attributes or fails.
const CLASSIFIED: &str = "classified";
const SCRIPTS: [&str; 3] = ["s1", "s2", "s3"];
/// Page records can be the newest in the log, and message ids continue after the newest record.
const DOWN_MS: u64 = 2;

/// One step, the same for both engines.
#[derive(Clone, Debug)]
enum Step {
    Publish(Vec<Msg>),
    /// Messages that wait for a script.
    Classify(Vec<Msg>),
    /// Replaces the script.
    Script(&'static str),
    Settle(String, Vec<(MessageId, Settlement)>),
    Subscribe(ConnId, String, u32, LeaseMode),
    Disconnect(ConnId),
    /// Restarts the broker this many passes after the disconnect.
    DisconnectAndRestart(ConnId, usize),
    Grant(SubId, u32),
    Redrive(String, u64),
    Purge(String),
    Advance(u64),
    /// Replay can write pages if this is set.
    Restart(bool),
    Snapshot,
}

struct Twins {
    paged: Harness,
    plain: Harness,
    /// Slicing can change which message is delivered meanwhile, so sliced work starts only when
    /// there are no consumers.
    sliced: bool,
    random: Random,
    subs: Vec<SubId>,
    held: Vec<(String, MessageId)>,
    next_conn: u64,
    /// Peak page count.
    pages_most: usize,
}

impl Twins {
    fn new(seed: u64) -> Self {
        let mut random = Random(SplitMix64::seed_from_u64(seed));
        let config = EngineConfig {
            segment_shift: 12,
            has_script_host: true,
            ..EngineConfig::default()
        };
        let mut small = saving_memory(seed, config.clone());
        small.page_messages = 1 + u32::try_from(random.below(6)).unwrap();
        small.lane_hot = 1 + u32::try_from(random.below(6)).unwrap();
        let sliced = random.below(2) == 0;
        if sliced {
            small.slice_messages = 1 + u32::try_from(random.below(4)).unwrap();
        }
        let (mut paged, mut plain) = (Harness::with_config(small), Harness::with_config(config));
        (paged.has_unlogged_weights, plain.has_unlogged_weights) = (true, true);
        paged.journal.reads.mode = ReadMode::LateOnly.for_seed(seed);
        for name in QUEUES {
            let overflow = |overflow| build::max_length(60, overflow);
            let spec = QueueSpec {
                name: name.to_owned(),
                lease_ms: 3_600_000,
                max_length: match name {
                    "bounded" => Some(overflow(Overflow::DropHead)),
                    "refusing" => Some(overflow(Overflow::Reject)),
                    _ => None,
                },
                ordering: match name {
                    "ordered" => by_header("group"),
                    _ => Ordering::None,
                },
                ..QueueSpec::default()
            };
            paged.create(spec.clone());
            plain.create(spec);
        }
        let spec = QueueSpec {
            name: CLASSIFIED.to_owned(),
            on_enqueue: Some("s1".to_owned()),
            script_failure: ScriptFailure::Park,
            park_dead_letter_after: 2,
            lease_ms: 3_600_000,
            ..QueueSpec::default()
        };
        paged.create(spec.clone());
        plain.create(spec);
        // Messages of different keys that expire in one step are dead-lettered in any order.
        for name in QUEUES.into_iter().chain([CLASSIFIED]) {
            let request = ChangeSettings {
                vhost: VhostId::DEFAULT,
                name: name.to_owned(),
                changes: Changes(vec![(Setting::DeadLetterOn, Some("failure".into()))]),
            };
            paged.admin(request.clone().into_request());
            plain.admin(request.into_request());
        }
        Self {
            paged,
            plain,
            sliced,
            random,
            subs: Vec::new(),
            held: Vec::new(),
            next_conn: 10,
            pages_most: 0,
        }
    }

    fn queue(&mut self) -> String {
        let name = [QUEUES.as_slice(), &[CLASSIFIED]].concat()[self.random.below(5)];
        match self.random.below(4) {
            0 => format!("{name}.dlq"),
            _ => name.to_owned(),
        }
    }

    fn publish(&mut self) -> Step {
        let count = 1 + self.random.below(20);
        // A restart forgets the weight that a transient message set, unless the message spilled.
        let spills = self.paged.config.hot_bytes == 0;
        // Messages that expire between the slices of a requeue can reorder the keys.
        let expires = !self.sliced;
        let message = |random: &mut Random| {
            let (key, weight) = (random.below(3), random.below(4));
            let message = Msg {
                key: ["", "a", "b"][key].to_owned(),
                weight: u32::try_from(if spills { key } else { weight }).unwrap(),
                priority: u8::try_from(random.below(8) / 6).unwrap(),
                payload: vec![b'x'; random.below(30)],
                delay_ms: match random.below(5) {
                    0 => random.below(4) as u64 * 700,
                    _ => 0,
                },
                ttl_ms: (random.below(6) == 0 && expires).then(|| 1 + random.below(5_000) as u64),
                transient: random.below(8) == 0,
                ..Msg::to(QUEUES[random.below(4)])
            };
            if message.queue != "ordered" {
                return message;
            }
            // Keys would take their turns in another order, since a head in a page is ready later.
            let message = Msg {
                priority: 0,
                ..message.key("")
            };
            message.header("group", &random.below(5).to_string())
        };
        let messages = (0..count).map(|_| message(&mut self.random)).collect();
        Step::Publish(messages)
    }

    fn classify(&mut self) -> Step {
        let count = 1 + self.random.below(20);
        let random = &mut self.random;
        let mut message = || {
            let fails = SCRIPTS.into_iter().filter(|_| random.below(4) == 0);
            let fails = fails.collect::<Vec<_>>().join(" ");
            let message = Msg::to(CLASSIFIED).key("claimed").header("fails", &fails);
            let message = message.header("tenant", ["", "a", "b"][random.below(3)]);
            if random.below(2) == 0 {
                return message;
            }
            message.header("@tier", ["gold", "silver"][random.below(2)])
        };
        let messages = (0..count).map(|_| message()).collect();
        Step::Classify(messages)
    }

    fn settle(&mut self) -> Option<Step> {
        if self.held.is_empty() {
            return None;
        }
        let at = self.random.below(self.held.len() as u64);
        let queue = self.held[at].0.clone();
        let most = 1 + self.random.below(12);
        let mut items = Vec::new();
        let mut left = Vec::new();
        for (name, id) in core::mem::take(&mut self.held) {
            if name != queue || items.len() == most {
                left.push((name, id));
                continue;
            }
            let settlement = match self.random.below(8) {
                0..=3 => Settlement::Ack,
                4 => build::failure(Some(self.random.below(1_000) as u64)),
                5 => Settlement::Requeue,
                _ => Settlement::Reject,
            };
            items.push((id, settlement));
        }
        self.held = left;
        Some(Step::Settle(queue, items))
    }

    fn step(&mut self) -> Option<Step> {
        Some(match self.random.below(100) {
            0..=34 => self.publish(),
            35..=43 => self.classify(),
            44 if !self.sliced || self.subs.is_empty() => {
                Step::Script(SCRIPTS[self.random.below(3)])
            }
            45..=69 => return self.settle(),
            70..=76 => {
                self.next_conn += 1;
                let credit = u32::try_from(self.random.below(40)).unwrap();
                let (queue, number) = (self.queue(), self.random.below(2));
                // A sliced requeue can interleave with overflow drops and reorder the keys.
                let number = number * usize::from(!self.sliced || queue != "bounded");
                let mode = [LeaseMode::Timed, LeaseMode::Connection][number];
                Step::Subscribe(ConnId(self.next_conn), queue, credit, mode)
            }
            77..=79 if !self.subs.is_empty() => {
                let at = self.random.below(self.subs.len() as u64);
                let conn = self.subs.swap_remove(at).conn;
                match self.random.below(8) {
                    // Other consumers would receive the requeued messages.
                    0..=3 if self.subs.is_empty() => {
                        Step::DisconnectAndRestart(conn, self.random.below(5))
                    }
                    _ => Step::Disconnect(conn),
                }
            }
            80..=87 if !self.subs.is_empty() => {
                let at = self.random.below(self.subs.len() as u64);
                let credit = u32::try_from(self.random.below(9)).unwrap();
                Step::Grant(self.subs[at], credit)
            }
            // A read ends the slice of a redrive.
            88..=90
                if !self.sliced && self.paged.journal.reads.mode == ReadMode::Immediate
                    || self.subs.is_empty() =>
            {
                let name = [QUEUES.as_slice(), &[CLASSIFIED]].concat()[self.random.below(5)];
                // Few enough to fit one slice, even with paging.
                Step::Redrive(format!("{name}.dlq"), 1 + self.random.below(8) as u64)
            }
            // Paging can shorten slices, which changes what is delivered between them.
            91 if self.subs.is_empty() => Step::Purge(self.queue()),
            92 => Step::Restart(self.random.below(3) > 0),
            93 => Step::Snapshot,
            _ => Step::Advance(self.random.below(400) as u64),
        })
    }

    fn run(&mut self, steps: usize) {
        for number in 0..steps {
            let Some(step) = self.step() else { continue };
            let seen = see(&mut self.paged, &step);
            let expected = see(&mut self.plain, &step);
            assert_eq!(seen, expected, "step {number}: {step:?}");
            if let Step::Restart(_) | Step::DisconnectAndRestart(..) = step {
                self.subs.clear();
                self.held.clear();
            }
            if let Some(sub) = seen.sub {
                self.subs.push(sub);
            }
            self.held.extend(seen.delivered);
            let pages = self.paged.journal.pages.iter().flatten().count();
            self.pages_most = self.pages_most.max(pages);
            assert!(self.plain.journal.pages.is_empty());
        }
    }
}

fn by_header(name: &str) -> Ordering {
    let (kind, name) = (KeyKind::Header, name.to_owned());
    build::ordered_by(vec![KeyPart { kind, name }], MissingOrderingKey::Reject)
}

fn classify(h: &mut Harness, messages: &[Msg]) -> Vec<Output> {
    let conn = CONN;
    let reply = ReplyTo { conn, token: 1 };
    let batch = batch(messages);
    let mut out = h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    out.extend(h.run_scripts());
    out
}

fn set_script(h: &mut Harness, text: &str) -> AdminReply {
    let changes = build::on_enqueue_change(Some(text.to_owned()));
    let name = CLASSIFIED.to_owned();
    let changes = Box::new(changes);
    h.admin(build::update_queue(name, changes))
}

fn redrive(h: &mut Harness, name: &str, count: u64) -> AdminReply {
    h.admin(build::redrive(name, count, Reclassify::All))
}

/// Discards the outputs produced before the restart.
fn disconnect_and_restart(h: &mut Harness, conn: ConnId, passes: usize) {
    h.handle(Request::Conn(conn, ConnRequest::Disconnect));
    for _ in 0..passes {
        let more = h.engine.run(h.now, &mut h.journal, &mut Vec::new());
        h.engine.assert_invariants();
        if !more {
            break;
        }
    }
    h.restart(DOWN_MS);
}

/// The delivery fields that a consumer sees, except ids.
fn describe(batch: &DeliveryBatch) -> Vec<String> {
    let items = batch.items.iter().map(|item| {
        let key = batch.fairness_key(item);
        let (len, weight) = (item.len, item.weight);
        let attempts = (item.attempts, item.deliveries, item.redrives);
        format!("{key} {len} {weight} {} {attempts:?}", item.has_attributes)
    });
    items.collect()
}

/// The observable results of one step.
#[derive(Debug, PartialEq)]
struct Seen {
    answer: String,
    sub: Option<SubId>,
    delivered: Vec<(String, MessageId)>,
    items: Vec<String>,
    counts: Vec<QueueCounts>,
}

fn purge(h: &mut Harness, name: &str) -> AdminReply {
    let (vhost, name) = (VhostId::DEFAULT, name.to_owned());
    h.admin(AdminRequest::PurgeQueue { vhost, name })
}

fn see(h: &mut Harness, step: &Step) -> Seen {
    let (mut out, mut sub) = (Vec::new(), None);
    let answer = match step {
        Step::Publish(messages) => format!("{:?}", h.publish(messages)),
        Step::Classify(messages) => {
            out = classify(h, messages);
            let answers = out.iter().filter_map(|output| match &output.event {
                Event::Queue(_, QueueEvent::Published(results)) => Some(results),
                _ => None,
            });
            format!("{:?}", answers.collect::<Vec<_>>())
        }
        Step::Script(text) => format!("{:?}", set_script(h, text)),
        Step::Settle(queue, items) => format!("{:?}", h.settle(queue, items)),
        Step::Subscribe(conn, queue, credit, mode) => {
            h.connect(*conn);
            sub = Some(h.subscribe_as(*conn, queue, Some(*credit), *mode));
            String::new()
        }
        Step::Disconnect(conn) => {
            out = h.handle(Request::Conn(*conn, ConnRequest::Disconnect));
            String::new()
        }
        Step::DisconnectAndRestart(conn, passes) => {
            disconnect_and_restart(h, *conn, *passes);
            String::new()
        }
        Step::Grant(sub, credit) => {
            out = h.handle(Request::Sub(*sub, SubRequest::Grant(*credit)));
            String::new()
        }
        Step::Redrive(name, count) => format!("{:?}", redrive(h, name, *count)),
        Step::Purge(name) => format!("{:?}", purge(h, name)),
        Step::Advance(ms) => {
            out = h.advance(*ms);
            String::new()
        }
        Step::Snapshot => {
            h.take_snapshot();
            String::new()
        }
        Step::Restart(writes_pages) => {
            h.replay_writes_pages = *writes_pages;
            h.restart(DOWN_MS);
            String::new()
        }
    };
    out.extend(h.run());
    let mut batches = crate::harness::deliveries(&out);
    // A queue that waits for a page takes its turn after the others, and starts new batches.
    batches.sort_by_key(|(consumer, batch)| (batch.queue_id, *consumer));
    let delivered = batches.iter().flat_map(|(_, batch)| {
        let ids = batch.items.iter().map(|item| item.id);
        ids.map(|id| (batch.queue.to_string(), id))
    });
    assert_eq!(delivered.clone().count(), delivered_ids(&out).len());
    let delivered = delivered.collect();
    let items = batches.iter().flat_map(|(_, batch)| describe(batch));
    let items = items.collect();
    let list = AdminRequest::ListQueues(VhostId::DEFAULT);
    let AdminReply::Queues(queues) = h.checking_once(|h| h.admin(list)) else {
        panic!("a list of queues");
    };
    Seen {
        answer,
        sub,
        delivered,
        items,
        counts: queues.into_iter().map(|queue| queue.counts).collect(),
    }
}

#[test]
fn paging_has_no_observable_effect() {
    let mut pages = 0;
    for seed in 0..90 {
        let run = move || {
            let mut twins = Twins::new(seed);
            twins.run(250);
            twins.pages_most
        };
        let outcome = std::panic::catch_unwind(run);
        pages += outcome.unwrap_or_else(|_| panic!("seed {seed}"));
    }
    assert!(pages > 900, "{pages} pages are too few to say anything");
}
