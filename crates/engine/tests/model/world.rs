//! Runs the engine and the model side by side and compares every output.

use tanda_engine::{Engine, Replica};
use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnLimits, ConnRequest, DeliveryBatch, EngineConfig, Event,
    Lsn, MessageId, Millis, Output, QueueEvent, Request,
};

use crate::harness::build;
use crate::model::log::{Log, SEGMENT_SHIFT};
use crate::model::ops::{Op, Setup};
use crate::model::reference::Model;
use crate::model::schedule::{Seen, SeenBy};
use crate::model::throttled::Throttle;

/// Each connection serves one queue, so that queues do not share outbound budgets.
pub(crate) const CONNS: u8 = 8;
pub(crate) const ADMIN: ConnId = ConnId(1);

pub(crate) struct World {
    pub(crate) setup: Setup,
    pub(crate) engine: Engine,
    pub(crate) log: Log,
    pub(crate) model: Model,
    pub(crate) next_token: u32,
    /// Every published message, with its target queue.
    pub(crate) known: Vec<(String, MessageId)>,
    /// The last step's deliveries.
    pub(crate) last: Vec<(ConnId, DeliveryBatch)>,
    /// The snapshot in progress: start position, messages per slice, records so far.
    capture: Option<(Lsn, usize, Vec<Vec<u8>>)>,
    snapshot: Option<(Lsn, Vec<Vec<u8>>)>,
    /// Set during a series of reads, after which the invariants are checked once.
    is_reading: bool,
}

pub(crate) fn conn_of(number: u8) -> ConnId {
    ConnId(10 + u64::from(number % CONNS))
}

/// The queue that a connection serves.
pub(crate) fn queue_of(number: u8) -> String {
    let dead = if number % CONNS >= 6 { ".dlq" } else { "" };
    format!("q{}{dead}", number % 2)
}

impl World {
    fn new(setup: Setup) -> Self {
        let model = Model {
            now: Millis(1_000_000),
            quantum: setup.quantum,
            throttle: setup.throttle.map(Throttle::new),
            ..Model::default()
        };
        let mut log = Log::new();
        let mut world = Self {
            engine: Engine::start(Replica::new(config(&setup)), model.now, &mut log).unwrap(),
            setup,
            log,
            model,
            next_token: 10,
            known: Vec::new(),
            last: Vec::new(),
            capture: None,
            snapshot: None,
            is_reading: false,
        };

        world.connect_all();
        world.step(&Op::Create(0));
        world.step(&Op::Create(1));
        world
    }

    fn connect_all(&mut self) {
        self.handle(Request::Conn(ADMIN, ConnRequest::Connect(limits(1 << 20))));
        for number in 0..CONNS {
            self.connect(conn_of(number));
        }
    }

    pub(crate) fn connect(&mut self, conn: ConnId) {
        let outbound_max = self.setup.outbound_max;
        let limits = limits(outbound_max);
        assert!(
            self.handle(Request::Conn(conn, ConnRequest::Connect(limits)))
                .is_empty()
        );
        self.model.connect(conn, outbound_max);
    }

    pub(crate) fn handle(&mut self, request: Request) -> Vec<Event> {
        let mut out = Vec::new();
        let now = self.model.now;
        self.engine.handle(now, &mut self.log, request, &mut out);
        self.check_step();
        out.into_iter().map(|output| output.event).collect()
    }

    /// Runs the engine and the model until idle and compares deliveries. Returns the other outputs.
    pub(crate) fn run(&mut self) -> Vec<Event> {
        let mut out: Vec<Output> = Vec::new();
        let mut passes = 0;
        while self.engine.run(self.model.now, &mut self.log, &mut out) {
            passes += 1;
            assert!(passes < 1_000, "the engine finds no rest");
            self.check_step();
        }
        self.check_step();
        let mut seen = SeenBy::new();
        let mut others = Vec::new();
        for output in out {
            let Event::Queue(token, QueueEvent::Delivery(batch)) = output.event else {
                others.push(output.event);
                continue;
            };
            let number = batch.consumer;
            let sub = self
                .model
                .sub(number)
                .expect("a delivery to a live consumer");
            assert_eq!((sub.id.conn, sub.id.token), (output.conn, token));
            assert_eq!(sub.queue, *batch.queue);
            seen.entry(number).or_default().extend(seen_in(&batch));
            self.last.push((output.conn, batch));
        }
        self.model.run(&mut seen);
        others
    }

    /// Runs an admin request to completion.
    pub(crate) fn admin(&mut self, request: AdminRequest) -> AdminReply {
        self.next_token += 1;
        let reply = build::reply_to(ADMIN, self.next_token);
        let mut events = self.handle(Request::Admin { reply, request });
        events.extend(self.run());
        match events.as_slice() {
            [Event::Admin { token, reply }] if *token == self.next_token => *reply.clone(),
            other => panic!("one answer, not {other:?}"),
        }
    }

    fn step(&mut self, op: &Op) {
        let mut last = core::mem::take(&mut self.last);
        let lost = match op {
            Op::Lose(conn, _) => Some(conn_of(*conn)),
            _ => None,
        };
        // Release all other deliveries before the clock advances.
        for (_, batch) in last.iter_mut().filter(|(to, _)| Some(*to) != lost) {
            self.engine.released(self.model.now, batch);
        }
        self.apply(op, last);
        assert!(self.run().is_empty(), "nothing else after {op:?}");
        self.snapshot_slice();
        self.is_reading = true;
        self.compare();
        self.is_reading = false;
        self.check_step();
    }

    fn check_step(&self) {
        if !self.is_reading {
            self.engine.assert_invariants();
        }
    }

    pub(crate) fn begin_snapshot(&mut self, slice: usize) {
        if self.capture.is_none() {
            let at = self.engine.begin_snapshot(self.model.now, &self.log);
            self.capture = Some((at, slice, Vec::new()));
        }
    }

    fn snapshot_slice(&mut self) {
        let Some((at, slice, mut records)) = self.capture.take() else {
            return;
        };
        if self.engine.snapshot_slice(slice, &mut records) {
            self.snapshot = Some((at, records));
        } else {
            self.capture = Some((at, slice, records));
        }
        self.engine.assert_invariants();
    }

    /// Restarts from the latest snapshot, if any, and the log after it.
    pub(crate) fn restart(&mut self, down_ms: u64) {
        self.capture = None;
        let mut replica = Replica::new(config(&self.setup));
        let pages = self.log.pages.clone();
        let mut read = |slot: tanda_model::PageSlot, into: &mut Vec<u8>| {
            into.clear();
            into.extend_from_slice(&pages[slot.0 as usize]);
            true
        };
        let (from, records) = self.snapshot.clone().unwrap_or_default();
        for record in &records {
            let replayed = replica.replay_with_pages(Lsn(0), record, &mut read);
            replayed.unwrap();
        }
        for (at, record) in self.log.records.iter().filter(|(at, _)| *at >= from) {
            let replayed = replica.replay_with_pages(*at, record, &mut read);
            replayed.unwrap();
        }
        let now = self.model.now.after_ms(down_ms).max(replica.newest_time());
        self.engine = Engine::start(replica, now, &mut self.log).unwrap();
        self.engine.assert_invariants();
        self.model.restart(now);
        self.connect_all();
    }
}

fn seen_in(batch: &DeliveryBatch) -> impl Iterator<Item = Seen> {
    batch.items.iter().map(|item| Seen {
        id: item.id,
        key: batch.fairness_key(item).to_owned(),
        weight: item.weight,
        attempts: item.attempts,
        deliveries: item.deliveries,
        redrives: item.redrives,
        leased_at: batch.leased_at,
        expires_at: batch.lease_expires_at,
        bytes: u64::from(item.len),
    })
}

pub(crate) fn seen_items(batch: &DeliveryBatch) -> Vec<Seen> {
    seen_in(batch).collect()
}

const fn limits(outbound_bytes_max: u64) -> ConnLimits {
    build::conn_limits(outbound_bytes_max, 1_000)
}

fn config(setup: &Setup) -> EngineConfig {
    EngineConfig {
        quantum: setup.quantum,
        page_messages: setup.page_messages,
        lane_hot: setup.lane_hot,
        hot_bytes: if setup.lane_hot == 1 { 0 } else { usize::MAX },
        pageable_hot: if setup.lane_hot <= 2 { 1 } else { u64::MAX },
        throttled_hot: setup.lane_hot,
        segment_shift: SEGMENT_SHIFT,
        ..EngineConfig::default()
    }
}

pub(crate) fn play(setup: Setup, ops: &[Op]) {
    let mut world = World::new(setup);
    for op in ops {
        world.step(op);
    }
}
