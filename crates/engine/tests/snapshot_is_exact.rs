//! Runs random operations while snapshots start and advance at random points. An engine restored
//! from a snapshot and the later records must be indistinguishable from one restored from the full
//! log.

use std::collections::{BTreeMap, BTreeSet};

use crate::harness::late_reads::ReadMode;
use crate::harness::random::Random;
use crate::harness::{CONN, Harness, Msg, batch, deliveries, settle_batch};
use crate::harness::{build, replica::saving_memory};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;
use tanda_engine::{Journal, Moved, SegmentUse, SurvivorCursor};
use tanda_model::{
    AdminReply, AdminRequest, Backoff, ConnId, ConnRequest, DeliveryBatch, DeliveryDurability,
    EngineConfig, Event, KeyKind, KeyPart, LeaseMode, Lsn, MessageId, MessageStatus,
    MissingThrottleKey, Ordering, Output, Overflow, PublishResult, QueueChanges, QueueEvent,
    QueueRequest, QueueSpec, Rebalancing, Reclassify, Request, ScriptRun, Settlement, SubId,
    SubRequest, SubscribeSpec, ThrottleLimit, ThrottleSpec, VhostId,
};

const KEYS: [&str; 4] = ["", "a", "b", "c"];
/// A queue that is repeatedly created and deleted.
const RECREATED: &str = "passing";

fn spec(name: &str, fast: bool) -> QueueSpec {
    let account = build::key_part(KeyKind::Header, "account");
    QueueSpec {
        name: name.to_owned(),
        lease_ms: 700,
        backoff: Some(Backoff::None),
        max_attempts: 3,
        dedup_window_ms: 900,
        ordering: match name {
            "whole" => Ordering::Queue,
            "grouped" => {
                build::ordered_by(vec![account], tanda_model::MissingOrderingKey::Unordered)
            }
            _ => Ordering::None,
        },
        max_length: (name == "bounded").then_some(build::max_length(12, Overflow::DropHead)),
        durability: if fast && name == "other" {
            DeliveryDurability::Fast
        } else {
            DeliveryDurability::Committed
        },
        ..QueueSpec::default()
    }
}

const QUEUES: [&str; 6] = ["plain", "whole", "grouped", "bounded", "other", RECREATED];

/// Queues with scripts; one is ordered.
const SCRIPTED: [&str; 2] = ["scripted", "stopped"];
/// Keyed and unkeyed throttles that every subscriber declares for some seeds. The windows outlast a
/// restart, and the limits are low enough to be reached.
fn throttles(queue: &str) -> Vec<ThrottleSpec> {
    if !QUEUES.contains(&queue) {
        return Vec::new();
    }
    let throttle = |name: &str, (max_deliveries, window_ms), key: &[KeyPart]| ThrottleSpec {
        name: name.to_owned(),
        limits: vec![ThrottleLimit {
            window_ms,
            max_deliveries,
        }],
        key: key.to_vec(),
        missing: MissingThrottleKey::SharedBucket,
        counts: tanda_model::ThrottleUnit::Deliveries,
    };
    let part = |kind, name: &str| build::key_part(kind, name);
    vec![
        throttle("all", (12, 2_000), &[]),
        throttle("account", (4, 1_500), &[part(KeyKind::Header, "account")]),
        throttle("key", (5, 1_800), &[part(KeyKind::FairnessKey, "")]),
    ]
}

const SCRIPTS: [&str; 3] = ["s1", "s2", "s3"];

fn scripted(name: &str) -> QueueSpec {
    let order = build::key_part(KeyKind::Attribute, "order");
    QueueSpec {
        name: name.to_owned(),
        on_enqueue: Some("s1".to_owned()),
        on_failure: Some("retry 70".to_owned()),
        script_failure: tanda_model::ScriptFailure::Park,
        park_dead_letter_after: 3,
        ordering: if name == "stopped" {
            Ordering::Queue
        } else {
            Ordering::None
        },
        dedup_key: (name == "scripted").then(|| vec![order]),
        lease_ms: 1_000,
        ..QueueSpec::default()
    }
}

struct World {
    h: Harness,
    random: Random,
    subs: Vec<SubId>,
    held: Vec<(String, MessageId)>,
    ids: BTreeSet<MessageId>,
    next_conn: u64,
    /// Keeps due times unique, because ties are broken by slot order.
    next_ms: u64,
    /// The snapshot in progress.
    capture: Option<(Lsn, Vec<Vec<u8>>)>,
    compared: u32,
    pages_seen: bool,
    fast: bool,
    /// Subscribers declare throttles.
    throttled: bool,
    /// Comparisons in which a bucket had deliveries in its window.
    charged: u32,
    /// The original positions of relocated contents.
    origins: BTreeMap<Lsn, Lsn>,
    moved: usize,
    /// Unfinished script runs.
    runs: Vec<ScriptRun>,
    unclassified: u64,
    /// Deliveries that will be reported as undelivered.
    late: Vec<(ConnId, DeliveryBatch)>,
    next_cold: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut random = Random(SplitMix64::seed_from_u64(seed));
        // Fast queues deliver paged messages immediately after a restart, so the two are not
        // combined.
        let fast = seed.is_multiple_of(3);
        let config = saving_memory(
            if fast { 0 } else { seed },
            EngineConfig {
                segment_shift: 12,
                has_script_host: true,
                page_messages: 1 + u32::try_from(random.below(4)).unwrap(),
                lane_hot: if fast {
                    1_000_000
                } else {
                    1 + u32::try_from(random.below(4)).unwrap()
                },
                ..EngineConfig::default()
            },
        );
        let mut h = Harness::with_config(config);
        h.journal.pages_kept = true;
        for name in QUEUES {
            h.create(spec(name, fast));
        }
        for name in SCRIPTED {
            h.create(scripted(name));
        }
        h.has_host = false;
        Self {
            h,
            random,
            subs: Vec::new(),
            held: Vec::new(),
            ids: BTreeSet::new(),
            next_conn: 10,
            next_ms: 1,
            capture: None,
            compared: 0,
            pages_seen: false,
            fast,
            throttled: seed % 4 == 1,
            charged: 0,
            origins: BTreeMap::new(),
            moved: 0,
            runs: Vec::new(),
            unclassified: 0,
            late: Vec::new(),
            next_cold: 1 << 63,
        }
    }

    fn queue(&mut self) -> String {
        self.random.pick(&QUEUES).to_owned()
    }

    fn any_queue(&mut self) -> String {
        if self.random.chance(30) {
            self.random.pick(&SCRIPTED).to_owned()
        } else {
            self.queue()
        }
    }

    fn queue_or_dead_letters(&mut self) -> String {
        let suffix = if self.random.chance(30) { ".dlq" } else { "" };
        self.any_queue() + suffix
    }

    /// A unique duration of up to half a second.
    fn some_ms(&mut self) -> u64 {
        self.next_ms += 1;
        1 + self.next_ms * 37 % 499
    }

    fn take(&mut self, out: &[Output]) {
        for output in out {
            if let Event::Queue(_, QueueEvent::Published(results)) = &output.event {
                self.ids
                    .extend(results.iter().filter_map(|result| match result {
                        PublishResult::Stored(id) => Some(*id),
                        PublishResult::Duplicate(_)
                        | PublishResult::Sent { .. }
                        | PublishResult::Unroutable
                        | PublishResult::Refused(_) => None,
                    }));
            }
            let Event::Queue(_, QueueEvent::Delivery(batch)) = &output.event else {
                continue;
            };
            if self.random.chance(10) {
                self.late.push((output.conn, batch.clone()));
                continue;
            }
            for item in &batch.items {
                self.held.push((batch.queue.to_string(), item.id));
            }
        }
    }

    fn publish(&mut self) {
        let mut messages = Vec::new();
        let one_queue = self.random.chance(50).then(|| self.queue());
        for _ in 0..=self.random.below(12) {
            let queue = one_queue.clone().unwrap_or_else(|| self.queue());
            let mut message = Msg::to(&queue).key(self.random.pick(&KEYS));
            message.weight = u32::try_from(self.random.below(4)).unwrap();
            message.priority = u8::try_from(self.random.below(8) / 7).unwrap();
            message.payload = vec![b'x'; usize::try_from(self.random.below(200)).unwrap()];
            message.transient = self.random.chance(5);
            if message.transient {
                // A transient message sets its key's weight without a log record.
                message = message.key("transient");
            }
            if self.random.chance(70) {
                message = message.header("account", &self.random.below(4).to_string());
            }
            if self.random.chance(20) {
                message.delay_ms = self.some_ms();
            }
            if self.random.chance(25) {
                message = message.idempotency(&self.random.below(20).to_string());
            }
            messages.push(message);
        }
        for result in self.h.publish(&messages) {
            if let PublishResult::Stored(id) = result {
                self.ids.insert(id);
            }
        }
    }

    /// Publishes to the queues with scripts, whose runs finish later.
    fn publish_scripted(&mut self) {
        let mut messages = Vec::new();
        for _ in 0..=self.random.below(5) {
            let mut message = Msg::to(self.random.pick(&SCRIPTED)).key("claimed");
            for name in ["fails", "hangs"] {
                let bad = SCRIPTS.into_iter().filter(|_| self.random.chance(20));
                let bad: Vec<_> = bad.collect();
                message = message.header(name, &bad.join(" "));
            }
            if self.random.chance(60) {
                message = message.header("tenant", self.random.pick(&KEYS));
                let order = self.random.below(50).to_string();
                message = message.header("@order", &order);
            }
            if self.random.chance(20) {
                message.delay_ms = self.some_ms();
            }
            messages.push(message);
        }
        let batch = batch(&messages);
        let reply = build::reply_to(CONN, 9);
        let out = self
            .h
            .handle(Request::Queue(reply, QueueRequest::Publish(batch)));
        self.take(&out);
    }

    fn finish_run(&mut self) {
        let runs = self.h.script_runs();
        self.runs.extend(runs);
        if let Some(run) = self.runs.pop() {
            let out = self.h.finish(run);
            self.take(&out);
            for name in SCRIPTED {
                if let AdminReply::Inspected(Ok(it)) = self.h.admin(build::inspect_queue(name)) {
                    self.unclassified += it.counts.unclassified;
                }
            }
        }
    }

    fn change_script(&mut self) {
        let keep = self.random.chance(80);
        let request = build::update_queue(
            self.random.pick(&SCRIPTED).to_owned(),
            build::on_enqueue_change(keep.then(|| self.random.pick(&SCRIPTS).to_owned())),
        );
        let reply = build::reply_to(CONN, 9);
        let out = self.h.handle(Request::Admin { reply, request });
        self.take(&out);
    }

    fn settle(&mut self) {
        for _ in 0..self.random.below(5).min(self.held.len() as u64) {
            let index = usize::try_from(self.random.below(self.held.len() as u64)).unwrap();
            let (queue, id) = self.held.swap_remove(index);
            let after = Some(self.some_ms());
            let fail = |retry_after_ms| build::failure(retry_after_ms);
            let settlement = match self.random.below(9) {
                0..=3 => Settlement::Ack,
                4 => fail(None),
                5 => fail(after),
                6 => Settlement::Requeue,
                7 => Settlement::Reject,
                _ => Settlement::Extend {
                    by_ms: 1_000 + self.some_ms(),
                },
            };
            let batch = settle_batch(&queue, &[(id, settlement)]);
            let reply = build::reply_to(CONN, 9);
            self.h
                .handle(Request::Queue(reply, QueueRequest::Settle(batch)));
            if matches!(settlement, Settlement::Extend { .. }) {
                self.held.push((queue, id));
            }
        }
    }

    fn subscribe(&mut self) {
        let conn = ConnId(self.next_conn);
        self.next_conn += 1;
        self.h.connect(conn);
        let queue = self.queue_or_dead_letters();
        let name = queue.clone();
        let reply = self.h.admin(build::inspect_queue(name));
        if !matches!(reply, AdminReply::Inspected(Ok(_))) {
            return;
        }
        let credit = self.random.pick(&[Some(2), Some(5), None]);
        let lease = self
            .random
            .pick(&[LeaseMode::Timed, LeaseMode::Timed, LeaseMode::Connection]);
        let throttles = if self.throttled {
            throttles(&queue)
        } else {
            Vec::new()
        };
        let spec = build::subscribe_spec(queue, credit, lease, throttles);
        let sub = self.h.subscribe_with(conn, spec);
        self.subs.push(sub);
    }

    fn end_sub(&mut self) {
        if self.subs.is_empty() {
            return;
        }
        let index = usize::try_from(self.random.below(self.subs.len() as u64)).unwrap();
        let sub = self.subs.swap_remove(index);
        let mut out = Vec::new();
        let (now, h) = (self.h.now, &mut self.h);
        let _more = h.engine.run(now, &mut h.journal, &mut out);
        let (mine, mut others): (Vec<_>, Vec<_>) =
            out.into_iter().partition(|output| output.conn == sub.conn);
        for (_, batch) in deliveries(&mine) {
            h.engine.undelivered(now, &mut h.journal, sub.conn, &batch);
        }
        h.release_unless_held(&mut others);
        h.handle(Request::Conn(sub.conn, ConnRequest::Disconnect));
        self.take(&others);
    }

    /// Reports a delivery whose content could not be read after the flush.
    fn undelivered(&mut self) {
        if let Some((conn, batch)) = self.late.pop() {
            let (now, h) = (self.h.now, &mut self.h);
            h.engine.undelivered(now, &mut h.journal, conn, &batch);
            h.engine.assert_invariants();
        }
    }

    fn admin(&mut self) {
        let name = self.any_queue();
        let delete = self.random.chance(50);
        let modes = [Reclassify::All, Reclassify::Unclassified, Reclassify::None];
        let request = match self.random.below(8) {
            0..=2 => build::redrive(
                format!("{name}.dlq"),
                self.random.below(3),
                self.random.pick(&modes),
            ),
            3 => build::purge_queue(name),
            4 => AdminRequest::SetConfig {
                key: name,
                value: self.random.below(3).to_string(),
            },
            5 => AdminRequest::SetRebalancing(Rebalancing::Paused {
                pause_ms: self.random.below(9),
            }),
            6 if delete => build::delete_queue(RECREATED),
            6 => AdminRequest::CreateQueue(Box::new(spec(RECREATED, self.fast))),
            _ => build::update_queue(
                name,
                QueueChanges {
                    max_attempts: Some(u32::try_from(1 + self.random.below(4)).unwrap()),
                    ..QueueChanges::default()
                },
            ),
        };
        let purge = matches!(request, AdminRequest::PurgeQueue { .. });
        if purge && !self.random.chance(50) {
            return;
        }
        let reply = build::reply_to(CONN, 9);
        let out = self.h.handle(Request::Admin { reply, request });
        self.take(&out);
        self.forget_ended_subs(&out);
        let out = self.h.run();
        self.take(&out);
    }

    fn forget_ended_subs(&mut self, out: &[Output]) {
        for output in out {
            if let Event::Queue(token, QueueEvent::SubscriptionEnded(_)) = output.event {
                self.subs
                    .retain(|sub| (sub.conn, sub.token) != (output.conn, token));
            }
        }
    }

    fn step(&mut self) {
        match self.random.below(100) {
            0..=19 => self.publish(),
            20..=26 => self.publish_scripted(),
            27..=33 => self.finish_run(),
            34 => self.change_script(),
            35..=64 => self.settle(),
            65..=73 => self.subscribe(),
            74..=77 => self.end_sub(),
            88..=89 => self.undelivered(),
            78..=84 => self.admin(),
            85..=87 => self.relocate(),
            _ => {
                let ms = self.random.below(300);
                let out = self.h.advance(ms);
                self.take(&out);
            }
        }
        for sub in self.subs.clone() {
            let conn = sub.conn;
            let bytes = 1 << 20;
            self.h
                .handle(Request::Conn(conn, ConnRequest::Drained(bytes)));
            if self.random.chance(40) {
                self.h.handle(Request::Sub(sub, SubRequest::Grant(1)));
            }
        }
        if self.random.chance(80) {
            let out = self.h.run();
            self.take(&out);
        }
        self.pages_seen |= self.h.engine.status().page_slots().count() > 3;
        self.capture();
    }

    /// Relocates the live contents of some segments, which frees those segments.
    fn relocate(&mut self) {
        let victims = self.h.engine.status().segments().map(|it| it.0);
        let victims: BTreeSet<_> = victims.filter(|_| self.random.chance(40)).collect();
        let (mut cursor, mut survivors) = (SurvivorCursor::default(), Vec::new());
        let (engine, journal) = (&mut self.h.engine, &mut self.h.journal);
        let budget = u32::try_from(1 + self.random.below(9)).unwrap();
        journal.reads.mode = ReadMode::Late;
        while !engine.relocator(journal).survivors_slice(
            &victims,
            &mut cursor,
            budget,
            &mut survivors,
        ) {
            assert_eq!(cursor.is_fetching(), journal.reads.complete_one());
        }
        journal.reads.mode = ReadMode::Immediate;
        let mut moved = Vec::new();
        // The target segment must not be one of those being emptied.
        self.next_cold += 1 << 12;
        for survivor in survivors {
            self.next_cold += 1_000;
            let new_at = Lsn(self.next_cold);
            let origin = self.origins.get(&survivor.at).copied();
            self.origins.insert(new_at, origin.unwrap_or(survivor.at));
            moved.push(Moved { survivor, new_at });
        }
        engine.relocator(journal).relocate(&moved);
        engine.assert_invariants();
        journal.copies = self.origins.clone();
        for victim in victims {
            assert_eq!(engine.status().segment_use(victim), SegmentUse::default());
        }
        // Relocating again is a no-op.
        engine.relocator(journal).relocate(&moved);
        engine.assert_invariants();
        self.moved += moved.len();
    }

    /// Starts a snapshot, or advances the one in progress.
    fn capture(&mut self) {
        let Some((from, mut records)) = self.capture.take() else {
            if self.random.chance(25) {
                let from = self.h.engine.begin_snapshot(self.h.now, &self.h.journal);
                self.capture = Some((from, Vec::new()));
            }
            return;
        };
        if self.random.chance(40) {
            let budget = usize::try_from(self.random.pick(&[1, 5, 20, 60])).unwrap();
            if self.h.engine.snapshot_slice(budget, &mut records) {
                self.compare(from, &records);
                return;
            }
        }
        self.capture = Some((from, records));
    }

    /// A second harness with a copy of the persistent state.
    fn twin(&self) -> Harness {
        let journal = self.h.journal.clone();
        let mut twin = Harness::over(self.h.config.clone(), journal, self.h.now);
        twin.has_host = false;
        twin
    }

    /// Forces delivery release times into the log. They are logged with a delay, so a snapshot
    /// could know them first and end its throttle windows earlier than a replay does.
    fn record_release_times(&mut self) {
        for sub in core::mem::take(&mut self.subs) {
            self.h
                .handle(Request::Conn(sub.conn, ConnRequest::Disconnect));
        }
        let out = self.h.advance(200);
        self.take(&out);
    }

    fn compare(&mut self, from: Lsn, snapshot: &[Vec<u8>]) {
        // Finish background work so that all queues are consistent.
        let out = self.h.run();
        self.take(&out);
        self.compared += 1;
        if self.throttled {
            self.record_release_times();
        }
        let down_ms = 2 + self.random.below(400);
        let mut whole = self.twin();
        whole.restart_from(self.h.journal.records.clone(), down_ms);
        let mut quick = self.twin();
        quick.restart_from_snapshot(from, snapshot, down_ms);
        whole.now = whole.now.max(quick.now);
        quick.now = whole.now;
        let ids: Vec<_> = self.ids.iter().copied().collect();
        let fast = self.fast.then_some("other");
        let mut charges = (Vec::new(), Vec::new());
        if self.throttled {
            charges = (
                whole.checking_once(observe_throttles),
                quick.checking_once(observe_throttles),
            );
            let is_idle = |line: &String| line.contains("active_buckets: 0,");
            let is_active = |line: &String| line.contains("active_buckets") && !is_idle(line);
            self.charged += u32::from(charges.0.iter().any(is_active));
        }
        let (mut expected, mut found) = charges;
        let of = (fast, &self.origins, self.h.journal.end());
        expected.extend(observe(&mut whole, &ids, of));
        found.extend(observe(&mut quick, &ids, of));
        let differs = expected.iter().zip(&found).position(|(a, b)| a != b);
        if let Some(at) = differs {
            let around = |seen: &[String]| seen[at..seen.len().min(at + 4)].join("\n");
            panic!("not\n{}\nbut\n{}", around(&expected), around(&found));
        }
        assert_eq!(expected.len(), found.len());
        if self.random.chance(30) {
            // Continue from the snapshot; later comparisons with the full log must still hold.
            self.h.restart_from_snapshot(from, snapshot, down_ms);
            (self.subs, self.held) = (Vec::new(), Vec::new());
            self.runs = Vec::new();
            self.late = Vec::new();
        }
    }
}

/// The fast queue, if any, the original positions of relocated contents, and the end of the log
/// that both restarts read.
type Of<'a> = (Option<&'a str>, &'a BTreeMap<Lsn, Lsn>, Lsn);

/// The throttle counters.
fn observe_throttles(h: &mut Harness) -> Vec<String> {
    let AdminReply::Queues(queues) = h.admin(AdminRequest::ListQueues(VhostId::DEFAULT)) else {
        panic!("a list of queues");
    };
    let names = queues.into_iter().map(|queue| queue.name);
    let names: Vec<_> = names.filter(|it| !throttles(it).is_empty()).collect();
    let Some(first) = names.first() else {
        return Vec::new();
    };
    let declared = throttles(first);
    // No credit: the order in which keys use the remaining capacity depends on paging.
    let subs = names.iter().map(|queue| SubscribeSpec {
        queue: queue.clone(),
        credit: Some(0),
        throttles: throttles(queue),
        ..SubscribeSpec::default()
    });
    let subs: Vec<_> = subs.map(|spec| h.subscribe_with(CONN, spec)).collect();
    let mut seen = Vec::new();
    for throttle in declared {
        let (name, top_buckets) = (throttle.name.clone(), 100);
        let mut stats = h.admin(AdminRequest::ThrottleStats { name, top_buckets });
        if let AdminReply::Throttle(Ok(stats)) = &mut stats {
            // Buckets without waiting messages are listed in arbitrary order.
            stats
                .buckets
                .sort_by_key(|it| (it.shared, it.values.clone()));
        }
        seen.push(format!("{stats:?}"));
        let values = ["0", "1", "2", "3"].iter().chain(&KEYS);
        let values = values.map(|it| (false, vec![(*it).to_owned()]));
        for (shared, values) in values.chain([(false, Vec::new()), (true, Vec::new())]) {
            let name = throttle.name.clone();
            let request = AdminRequest::ThrottleBucket {
                name,
                shared,
                values,
            };
            seen.push(format!("{request:?}: {:?}", h.admin(request.clone())));
        }
    }
    for sub in subs {
        h.handle(Request::Sub(
            sub,
            SubRequest::Unsubscribe(tanda_model::Held::Requeue),
        ));
    }
    seen
}

/// All observable state of a freshly started engine, including the order of its first deliveries.
fn observe(h: &mut Harness, ids: &[MessageId], of: Of<'_>) -> Vec<String> {
    let mut seen = Vec::new();
    if of.1.is_empty() {
        seen.push(format!(
            "{:?}",
            h.engine.status().segments().collect::<Vec<_>>()
        ));
    }
    let prefix = String::new();
    seen.push(format!(
        "{:?}",
        h.admin(AdminRequest::ListConfig { prefix })
    ));
    seen.push(format!("{:?}", h.admin(AdminRequest::ClusterStatus)));
    let AdminReply::Queues(queues) = h.admin(AdminRequest::ListQueues(VhostId::DEFAULT)) else {
        panic!("a list of queues");
    };
    for queue in &queues {
        let name = queue.name.clone();
        seen.push(format!("{queue:?}"));
        let stats = h.admin(build::queue_stats(name.clone()));
        seen.push(format!("{name}: {stats:?}"));
        let details = h.admin(build::inspect_queue(name.clone()));
        seen.push(format!("{details:?}"));
        let messages = ids.iter().rev().take(80).map(|it| Some(*it));
        let places: Vec<_> = h.checking_once(|h| {
            let explain = |it| (it, h.admin(build::explain(name.clone(), it)));
            messages.map(explain).collect()
        });
        for (message, place) in places {
            if let AdminReply::Explained(Ok(mut place)) = place {
                if let Some(MessageStatus::Ready { ahead_in_key, .. }) = &mut place.message {
                    // The position within a page is unknown until the page is read.
                    *ahead_in_key = 0;
                }
                if let Some(MessageStatus::Parked { next_try_at, .. }) = &mut place.message {
                    // Relative to the engine's start.
                    *next_try_at = None;
                }
                seen.push(format!(
                    "{message:?} {:?} {:?}",
                    place.message, place.counts
                ));
            }
        }
    }
    // Probe the deduplication keys. The clock must be past all assigned ids.
    h.now = h.now.after_ms(2);
    for queue in QUEUES {
        for key in 0..20 {
            let message = Msg::to(queue).idempotency(&key.to_string());
            let delayed = Msg {
                delay_ms: 1_000_000 + key,
                ..message
            };
            match &h.publish(&[delayed])[..] {
                [PublishResult::Duplicate(id)] => seen.push(format!("{queue} {key} {id}")),
                other => seen.push(format!("{queue} {key} {}", other.len())),
            }
        }
    }
    let names: Vec<_> = queues.into_iter().map(|queue| queue.name).collect();
    drain(h, &names, of, &mut seen);
    seen
}

fn drain(h: &mut Harness, names: &[String], (fast, places, end): Of<'_>, seen: &mut Vec<String>) {
    for name in names {
        h.subscribe(CONN, name, None);
    }
    for step in 0..30 {
        let out = h.advance(if step == 0 { 0 } else { 60 });
        let conn = CONN;
        h.handle(Request::Conn(conn, ConnRequest::Drained(1 << 30)));
        let mut lines = Vec::new();
        for (_, batch) in deliveries(&out) {
            for item in &batch.items {
                let key = item.fairness_key.text(&batch.keys).to_owned();
                // A fast queue does not persist delivery counts.
                let is_fast = fast.is_some_and(|fast| batch.queue.starts_with(fast));
                let deliveries = (!is_fast).then_some(item.deliveries);
                let at = places.get(&item.at).copied().unwrap_or(item.at);
                // A dead letter from after the restart has a new position in each log.
                let mut content = Vec::new();
                if at >= end {
                    assert!(h.journal.read_content(at, item.len, &mut content).is_read());
                }
                let at = (at.min(end), content);
                let line = format!(
                    "{step} {:?} {} {:?} {} {deliveries:?} {} {}",
                    item.id, item.len, at, item.attempts, item.redrives, item.weight
                );
                lines.push((batch.queue.to_string(), key, line));
            }
            let ids = batch.items.iter().map(|item| item.id);
            let half: Vec<_> = ids.filter(|id| id.0.is_multiple_of(2)).collect();
            h.ack(&batch.queue, &half);
        }
        if step == 0 {
            // A pass reads only a few pages, so paging can change the order between queues.
            lines.sort_by(|a, b| a.0.cmp(&b.0));
        } else {
            // Leases that expire together do so in arbitrary order.
            lines.sort();
        }
        seen.extend(lines.into_iter().map(|line| format!("{line:?}")));
    }
}

fn scenario(seed: u64, steps: u32) -> World {
    let mut world = World::new(seed);
    for _ in 0..steps {
        world.step();
    }
    world
}

#[test]
fn a_snapshot_plus_later_records_equals_the_full_log() {
    let (mut compared, mut paged, mut moved, mut unclassified) = (0, 0, 0, 0);
    let mut charged = 0;
    for seed in 0..40 {
        let outcome = std::panic::catch_unwind(|| {
            let world = scenario(seed, 150);
            let pages = u32::from(world.pages_seen);
            let seen = (world.compared, pages, world.moved, world.unclassified);
            (seen, world.charged)
        });
        let ((more, pages, contents, parked), of_throttles) =
            outcome.unwrap_or_else(|_| panic!("seed {seed}"));
        charged += of_throttles;
        compared += more;
        paged += pages;
        moved += contents;
        unclassified += parked;
    }
    // `paged` counts seeds with more than three pages at once, about 11 of 40: a third disables
    // paging, and half of the rest never builds a backlog. Fewer means paging is no longer
    // exercised.
    let sums = (compared, paged, moved, unclassified, charged);
    assert!(
        compared > 60 && paged > 8 && moved > 1_000 && unclassified > 100 && charged > 5,
        "{sums:?}"
    );
}

proptest::proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(48))]

    #[test]
    fn a_replica_that_only_applies_records_equals_the_leader(seed: u64) {
        let mut world = World::new(seed);
        for step in 0..150 {
            world.step();
            // The comparison takes its own snapshot.
            world.capture = None;
            while !world.h.engine.snapshot_slice(1 << 20, &mut Vec::new()) {}
            if step % 5 == 4 {
                world.h.assert_replicated();
            }
        }
    }
}
