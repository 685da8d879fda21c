//! Random histories with failing, hanging, slow and changing scripts, and restarts. No accepted
//! message is lost, no acked message is redelivered, and an ordered queue keeps its order.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

use std::collections::{BTreeMap, BTreeSet};

use crate::harness::late_reads::ReadMode;
use crate::harness::random::Random;
use crate::harness::{CONN, Harness, Msg, batch, settle_batch};
use crate::harness::{build, replica::saving_memory};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnRequest, Event, KeyKind, MessageId, Millis, Ordering,
    Output, PublishResult, QueueChanges, QueueEvent, QueueRequest, QueueSpec, Reclassify, ReplyTo,
    Request, ScriptFailure, ScriptOutcome, ScriptRun, Settlement, SubId, SubRequest,
};

/// On script failure the queues, in order: reject; park; park and keep order; park, give up and
/// drop late duplicates.
const QUEUES: [&str; 4] = ["refuses", "parks", "strict", "gives-up"];
const SCRIPTS: [&str; 3] = ["s1", "s2", "s3"];

fn spec(name: &str) -> QueueSpec {
    let order = build::key_part(KeyKind::Attribute, "order");
    QueueSpec {
        name: name.to_owned(),
        on_enqueue: Some("s1".to_owned()),
        on_failure: (name != "refuses").then(|| "retry 70".to_owned()),
        script_failure: if name == "refuses" {
            ScriptFailure::Reject
        } else {
            ScriptFailure::Park
        },
        park_dead_letter_after: if name == "gives-up" { 3 } else { 0 },
        ordering: if name == "strict" {
            Ordering::Queue
        } else {
            Ordering::None
        },
        dedup_key: (name == "gives-up").then(|| vec![order]),
        // Dead-lettering would break the strict queue's order.
        max_attempts: if name == "strict" { u32::MAX } else { 3 },
        lease_ms: 900,
        ..QueueSpec::default()
    }
}

struct World {
    h: Harness,
    random: Random,
    /// Runs that the host has not finished.
    runs: Vec<ScriptRun>,
    /// Accepted messages with their queues.
    accepted: BTreeMap<MessageId, String>,
    /// Unanswered publishes: the target queues by token.
    asked: BTreeMap<u32, Vec<String>>,
    acked: BTreeSet<MessageId>,
    held: Vec<(String, MessageId)>,
    /// Messages acked in the strict queue, in order.
    strict: Vec<MessageId>,
    subs: Vec<SubId>,
    next_conn: u64,
    late_duplicates: u64,
    restarts: u32,
    parked: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut h = Harness::with_config(saving_memory(
            seed,
            tanda_model::EngineConfig {
                segment_shift: 12,
                has_script_host: true,
                lane_hot: 4,
                is_replicated: seed % 4 == 3,
                page_messages: 2,
                ..tanda_model::EngineConfig::default()
            },
        ));
        h.journal.reads.mode = ReadMode::Late.for_seed(seed);
        h.journal.pages_kept = true;
        for name in QUEUES {
            h.create(spec(name));
        }
        h.has_host = false;
        Self {
            h,
            random: Random(SplitMix64::seed_from_u64(seed)),
            runs: Vec::new(),
            accepted: BTreeMap::new(),
            asked: BTreeMap::new(),
            acked: BTreeSet::new(),
            held: Vec::new(),
            strict: Vec::new(),
            subs: Vec::new(),
            next_conn: 10,
            late_duplicates: 0,
            restarts: 0,
            parked: 0,
        }
    }

    fn see(&mut self, out: &[Output]) {
        for output in out {
            match &output.event {
                Event::Queue(token, QueueEvent::Published(results)) => {
                    let queues = self.asked.remove(token).expect("one answer");
                    for (queue, result) in queues.into_iter().zip(results) {
                        if let PublishResult::Stored(id) = result {
                            self.accepted.insert(*id, queue);
                        }
                    }
                }
                Event::Queue(_, QueueEvent::Delivery(batch)) => {
                    for item in &batch.items {
                        assert!(!self.acked.contains(&item.id), "{} again", item.id);
                        self.held.push((batch.queue.to_string(), item.id));
                    }
                }
                _ => {}
            }
        }
    }

    fn handle(&mut self, request: Request) {
        let out = self.h.handle(request);
        self.see(&out);
        self.collect_runs();
    }

    fn run(&mut self) {
        let out = self.h.run();
        self.see(&out);
        self.collect_runs();
    }

    fn collect_runs(&mut self) {
        let runs = self.h.script_runs();
        self.runs.extend(runs);
    }

    fn publish(&mut self) {
        let mut messages = Vec::new();
        for _ in 0..=self.random.below(5) {
            let name = self.random.pick(&QUEUES);
            let mut message = Msg::to(name).payload("x").key("claimed");
            let bad = |random: &mut Random| {
                let scripts = SCRIPTS.into_iter().filter(|_| random.chance(30));
                scripts.collect::<Vec<_>>().join(" ")
            };
            if self.random.chance(40) {
                let fails = bad(&mut self.random);
                let hangs = bad(&mut self.random);
                message = message.header("fails", &fails).header("hangs", &hangs);
            }
            if self.random.chance(60) {
                message = message.header("tenant", self.random.pick(&["a", "b", ""]));
            }
            if self.random.chance(60) {
                let order = self.random.below(1_000).to_string();
                message = message.header("@order", &order);
            }
            if self.random.chance(15) {
                message = message.delay(self.random.below(400));
            }
            messages.push(message);
        }
        let token = self.h.token();
        let queues = messages.iter().map(|it| it.queue.clone()).collect();
        self.asked.insert(token, queues);
        let reply = ReplyTo { conn: CONN, token };
        let batch = batch(&messages);
        self.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    }

    fn settle(&mut self) {
        if self.held.is_empty() {
            return;
        }
        let at = usize::try_from(self.random.below(self.held.len() as u64)).unwrap();
        let (queue, id) = self.held.swap_remove(at);
        let retry_after_ms = self.random.chance(30).then(|| self.random.below(90));
        let ack = self.random.chance(60);
        let settlement = if ack {
            Settlement::Ack
        } else {
            build::failure(retry_after_ms)
        };
        let token = self.h.token();
        let reply = ReplyTo { conn: CONN, token };
        let batch = settle_batch(&queue, &[(id, settlement)]);
        let out = self
            .h
            .handle(Request::Queue(reply, QueueRequest::Settle(batch)));
        let ok = out.iter().any(|it| {
            matches!(&it.event, Event::Queue(_, QueueEvent::Settled(results))
                if results[0] == Ok(Millis(0)))
        });
        if ack && ok {
            self.acked.insert(id);
            if queue == "strict" {
                self.strict.push(id);
            }
        }
        self.see(&out);
        self.collect_runs();
    }

    /// Finishes one run or reports it as timed out.
    fn finish_one(&mut self) {
        if self.runs.is_empty() {
            return;
        }
        let at = usize::try_from(self.random.below(self.runs.len() as u64)).unwrap();
        let run = self.runs.swap_remove(at);
        let out = if self.random.chance(10) {
            self.h.finish_with(run, ScriptOutcome::Enqueue(Vec::new()))
        } else {
            self.h.finish(run)
        };
        self.see(&out);
        self.collect_runs();
    }

    fn subscribe(&mut self) {
        let conn = ConnId(self.next_conn);
        self.next_conn += 1;
        self.h.connect(conn);
        let dlq = if self.random.chance(15) { ".dlq" } else { "" };
        let queue = format!("{}{dlq}", self.random.pick(&QUEUES));
        let credit = Some(u32::try_from(1 + self.random.below(4)).unwrap());
        let sub = self.h.subscribe(conn, &queue, credit);
        self.subs.push(sub);
        if self.subs.len() > 6 {
            let conn = self.subs.remove(0).conn;
            self.handle(Request::Conn(conn, ConnRequest::Disconnect));
        }
    }

    fn admin(&mut self, request: AdminRequest) {
        let token = self.h.token();
        let reply = ReplyTo { conn: CONN, token };
        self.handle(Request::Admin { reply, request });
    }

    fn change(&mut self) {
        let name = self.random.pick(&QUEUES).to_owned();
        if self.random.chance(50) {
            let modes = [Reclassify::All, Reclassify::Unclassified, Reclassify::None];
            let request = build::redrive(
                name + ".dlq",
                self.random.below(3),
                self.random.pick(&modes),
            );
            return self.admin(request);
        }
        let mut changes = QueueChanges::default();
        let keep = self.random.chance(90);
        let script = keep.then(|| self.random.pick(&SCRIPTS).to_owned());
        if self.random.chance(70) {
            changes.on_enqueue = Some(script);
        } else {
            // Never dead-letter, which would break the strict queue's order.
            let decide = self.random.pick(&["retry 70", "retry"]).to_owned();
            changes.on_failure = Some(Some(decide));
        }
        let changes = Box::new(changes);
        self.admin(build::update_queue(name, changes));
    }

    fn restart(&mut self) {
        for queue in QUEUES {
            self.late_duplicates += self.counts(queue).late_duplicates;
        }
        if self.random.chance(40) {
            self.h.take_snapshot();
        }
        self.h.restart(self.random.below(300));
        // Unanswered publishes may or may not be stored, and old runs are void.
        self.asked.clear();
        self.runs.clear();
        self.subs.clear();
        self.held.clear();
        self.restarts += 1;
        self.collect_runs();
    }

    fn counts(&mut self, name: &str) -> tanda_model::QueueCounts {
        match self.h.admin(build::inspect_queue(name)) {
            AdminReply::Inspected(Ok(it)) => it.counts,
            other => panic!("{other:?}"),
        }
    }

    fn step(&mut self) {
        match self.random.below(100) {
            0..=29 => self.publish(),
            30..=54 => self.settle(),
            55..=79 => self.finish_one(),
            80..=85 => self.subscribe(),
            86..=89 => self.change(),
            90 => self.restart(),
            _ => self.h.now = self.h.now.after_ms(self.random.below(700)),
        }
        if let Some(sub) = self.subs.last().copied() {
            self.handle(Request::Sub(sub, SubRequest::Grant(1)));
        }
        if self.random.chance(70) {
            self.run();
        }
        self.h.engine.assert_invariants();
        if self.random.chance(5) {
            let name = self.random.pick(&QUEUES);
            let out = self.h.run();
            self.see(&out);
            self.parked += self.counts(name).unclassified;
            self.collect_runs();
        }
    }

    /// Installs scripts that never fail, then delivers and acks every accepted message.
    fn heal(&mut self) {
        for run in core::mem::take(&mut self.runs) {
            let out = self.h.finish(run);
            self.see(&out);
        }
        self.restart();
        self.h.has_host = true;
        for run in core::mem::take(&mut self.runs) {
            let out = self.h.finish(run);
            self.see(&out);
        }
        for name in QUEUES {
            let reply = self.h.admin(build::update_queue(
                name,
                QueueChanges {
                    on_enqueue: Some(Some("good".to_owned())),
                    on_failure: Some(None),
                    ..QueueChanges::default()
                },
            ));
            assert_eq!(reply, AdminReply::Updated(Ok(())));
            let reply = self
                .h
                .admin(build::redrive(format!("{name}.dlq"), 0, Reclassify::All));
            assert!(matches!(reply, AdminReply::Redriven(Ok(_))), "{reply:?}");
        }
        for name in QUEUES {
            self.h.subscribe(CONN, name, None);
            // Some were still leased when the others were redriven.
            self.h.subscribe(CONN, &format!("{name}.dlq"), None);
        }
        for _ in 0..200 {
            self.h.now = self.h.now.after_ms(1_000);
            let out = self.h.run_scripts();
            self.see(&out);
            let conn = CONN;
            let bytes = 1 << 30;
            self.h
                .handle(Request::Conn(conn, ConnRequest::Drained(bytes)));
            for (queue, id) in core::mem::take(&mut self.held) {
                self.h.ack(&queue, &[id]);
                assert!(self.acked.insert(id), "{id} twice");
                if queue == "strict" {
                    self.strict.push(id);
                }
            }
        }
    }
}

#[test]
fn nothing_accepted_is_lost_whatever_scripts_do() {
    let (mut acked, mut restarts, mut parked, mut dropped) = (0, 0, 0, 0);
    for seed in 0..40 {
        let outcome = std::panic::catch_unwind(|| {
            let mut world = World::new(seed);
            for _ in 0..400 {
                world.step();
            }
            world.heal();
            let lost = world.accepted.keys().filter(|id| !world.acked.contains(id));
            let lost = lost.count() as u64;
            let mut late = world.late_duplicates;
            for name in QUEUES {
                let counts = world.counts(name);
                late += counts.late_duplicates;
                assert_eq!((counts.depth, counts.in_flight), (0, 0), "{name}");
            }
            assert!(lost <= late, "{lost} lost, {late} late duplicates");
            assert!(world.strict.is_sorted(), "the strict queue's order");
            (world.acked.len(), world.restarts, world.parked, late)
        });
        let seen = outcome.unwrap_or_else(|_| panic!("seed {seed}"));
        acked += seen.0;
        restarts += seen.1;
        parked += seen.2;
        dropped += seen.3;
    }
    assert!(
        acked > 8_000 && restarts > 100 && parked > 200 && dropped > 0,
        "{acked} {restarts} {parked} {dropped}"
    );
}
