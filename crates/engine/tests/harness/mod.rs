//! Test harness: an engine with an in-memory journal and a manual clock.

#![allow(
    dead_code,
    clippy::wildcard_enum_match_arm,
    clippy::allow_attributes,
    reason = "each test file uses a part of it"
)]

pub(crate) mod build;
pub(crate) mod host;
pub(crate) mod late_reads;
pub(crate) mod random;
pub(crate) mod replica;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tanda_engine::{ContentRead, Engine, Journal, Replica};
use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnRequest, DeliveryBatch, EngineConfig, Event, Got,
    LeaseMode, Lsn, MessageId, Millis, Output, PageSlot, PublishBatch, PublishItem, PublishResult,
    PublishTarget, QueueEvent, QueueRequest, QueueSpec, Request, SettleBatch, SettleItem,
    SettleQueue, SettleResult, Settlement, Span, SubId, SubRequest, SubscribeSpec,
};

use self::late_reads::{Data, LateReads, ReadMode};
use self::replica::ReplayPages;

/// Records with their positions; a record's position is that of its first byte.
#[derive(Clone, Debug)]
pub(crate) struct MemJournal {
    pub(crate) records: Vec<(Lsn, Vec<u8>)>,
    pub(crate) end: Lsn,
    /// Indexed by slot; `None` once freed.
    pub(crate) pages: Vec<Option<Vec<u8>>>,
    pub(crate) pages_full: bool,
    pub(crate) pages_unreadable: bool,
    pub(crate) contents_unreadable: bool,
    /// The largest record that fits on the disk.
    pub(crate) room_bytes: Option<usize>,
    /// Retain freed pages, as when a snapshot may need them.
    pub(crate) pages_kept: bool,
    pub(crate) pages_freed: BTreeSet<PageSlot>,
    /// The original positions of relocated contents.
    pub(crate) copies: BTreeMap<Lsn, Lsn>,
    pub(crate) reads: LateReads,
    pub(crate) failure: Option<String>,
    segment_shift: u32,
}

impl MemJournal {
    pub(crate) fn new(segment_shift: u32) -> Self {
        Self {
            records: Vec::new(),
            end: Lsn(64),
            pages: Vec::new(),
            pages_full: false,
            pages_unreadable: false,
            contents_unreadable: false,
            room_bytes: None,
            pages_kept: false,
            pages_freed: BTreeSet::new(),
            copies: BTreeMap::new(),
            reads: LateReads::default(),
            failure: None,
            segment_shift,
        }
    }
}

impl Journal for MemJournal {
    fn has_room_for(&self, bytes: usize) -> bool {
        self.room_bytes.is_none_or(|room| bytes <= room)
    }

    fn append(&mut self, record: &[u8]) -> Lsn {
        let mut at = Lsn(self.end.0 + 4);
        let segment = |at: u64| at >> self.segment_shift;
        let last = at.0 + record.len().saturating_sub(1) as u64;
        if segment(at.0) != segment(last) {
            // As in the real log, a record never spans segments.
            at = Lsn(((segment(at.0) + 1) << self.segment_shift) + 4);
        }
        self.records.push((at, record.to_vec()));
        self.end = Lsn(at.0 + record.len() as u64);
        at
    }

    fn end(&self) -> Lsn {
        self.end
    }

    fn read_content(&mut self, at: Lsn, len: u32, into: &mut Vec<u8>) -> ContentRead {
        self.reads.on_read(Data::Content(at));
        if self.contents_unreadable {
            return ContentRead::Unavailable;
        }
        let is_fetched = self.reads.cached.contains(&Data::Content(at));
        // Relocated content is read from its original position.
        let at = self.copies.get(&at).copied().unwrap_or(at);
        let after = self.records.partition_point(|(start, _)| *start <= at);
        let record = after.checked_sub(1).and_then(|it| self.records.get(it));
        let found = record.and_then(|(start, record)| {
            let from = usize::try_from(at.0 - start.0).ok()?;
            record.get(from..from + len as usize)
        });
        let Some(found) = found else {
            return ContentRead::Unavailable;
        };
        into.extend_from_slice(found);
        if is_fetched {
            ContentRead::Cached
        } else {
            ContentRead::FromDisk
        }
    }

    fn write_page(&mut self, page: &[u8]) -> Option<PageSlot> {
        if self.pages_full {
            return None;
        }
        let free = self.pages.iter().position(Option::is_none);
        let free = free.filter(|_| !self.pages_kept);
        let slot = free.unwrap_or(self.pages.len());
        if slot == self.pages.len() {
            self.pages.push(None);
        }
        self.pages[slot] = Some(page.to_vec());
        Some(PageSlot(u32::try_from(slot).unwrap()))
    }

    fn cached_range(&mut self, at: Lsn, _: u32) -> Option<core::ops::Range<u64>> {
        (!self.reads.blocks(Data::Content(at))).then_some(0..u64::MAX)
    }

    fn read_page(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        self.reads.on_read(Data::Page(slot));
        into.clear();
        let page = self.pages.get(slot.0 as usize).and_then(Option::as_ref);
        let readable = page.filter(|_| !self.pages_unreadable);
        readable
            .inspect(|page| into.extend_from_slice(page))
            .is_some()
    }

    fn fetch_page(&mut self, slot: PageSlot) -> bool {
        self.reads.fetch(Data::Page(slot))
    }

    fn fetch_content(&mut self, at: Lsn, _len: u32) -> bool {
        self.reads.fetch(Data::Content(at))
    }

    fn prefetch_page(&mut self, slot: PageSlot) {
        self.reads.hinted.insert(Data::Page(slot));
    }

    fn prefetch_content(&mut self, at: Lsn, _len: u32) {
        self.reads.hinted.insert(Data::Content(at));
    }

    fn wants_prefetch(&self) -> bool {
        self.reads.mode != ReadMode::Immediate
    }

    fn fail(&mut self, problem: String) {
        self.failure = Some(problem);
    }

    fn free_page(&mut self, slot: PageSlot) {
        self.reads.cached.remove(&Data::Page(slot));
        let page = &mut self.pages[slot.0 as usize];
        if self.pages_kept {
            assert!(self.pages_freed.insert(slot), "{slot:?} is freed twice");
            return;
        }
        assert!(page.take().is_some(), "{slot:?} is freed twice");
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Msg {
    pub(crate) queue: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) payload: Vec<u8>,
    pub(crate) key: String,
    pub(crate) weight: u32,
    pub(crate) delay_ms: u64,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) priority: u8,
    pub(crate) transient: bool,
    pub(crate) ttl_ms: Option<u64>,
}

impl Msg {
    pub(crate) fn to(queue: &str) -> Self {
        Self {
            queue: queue.to_owned(),
            ..Self::default()
        }
    }

    pub(crate) fn key(mut self, key: &str) -> Self {
        self.key = key.to_owned();
        self
    }

    pub(crate) fn weight(mut self, weight: u32) -> Self {
        self.weight = weight;
        self
    }

    pub(crate) fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    pub(crate) fn payload(mut self, payload: &str) -> Self {
        self.payload = payload.as_bytes().to_vec();
        self
    }

    pub(crate) fn delay(mut self, delay_ms: u64) -> Self {
        self.delay_ms = delay_ms;
        self
    }

    pub(crate) fn ttl(mut self, ttl_ms: u64) -> Self {
        self.ttl_ms = Some(ttl_ms);
        self
    }

    pub(crate) fn idempotency(mut self, key: &str) -> Self {
        self.idempotency_key = Some(key.to_owned());
        self
    }
}

/// A byte buffer that returns the span of each append.
#[derive(Default)]
struct Packer(Vec<u8>);

impl Packer {
    fn put(&mut self, bytes: &[u8]) -> Span {
        let start = u32::try_from(self.0.len()).unwrap();
        self.0.extend_from_slice(bytes);
        Span {
            start,
            len: u32::try_from(bytes.len()).unwrap(),
        }
    }
}

/// The layout of `tanda_model::Content`.
pub(crate) fn content(headers: &[(String, String)], payload: &[u8]) -> Vec<u8> {
    let mut out = u16::try_from(headers.len()).unwrap().to_be_bytes().to_vec();
    for text in headers.iter().flat_map(|(name, value)| [name, value]) {
        out.extend_from_slice(&u16::try_from(text.len()).unwrap().to_be_bytes());
        out.extend_from_slice(text.as_bytes());
    }
    out.extend_from_slice(&u32::try_from(payload.len()).unwrap().to_be_bytes());
    out.extend_from_slice(payload);
    out
}

pub(crate) fn batch(messages: &[Msg]) -> PublishBatch {
    let mut pack = Packer::default();
    let items = messages
        .iter()
        .map(|m| PublishItem {
            target: PublishTarget::Name(pack.put(m.queue.as_bytes())),
            content: pack.put(&content(&m.headers, &m.payload)),
            fairness_key: pack.put(m.key.as_bytes()),
            weight: m.weight,
            delay_ms: m.delay_ms,
            idempotency_key: m
                .idempotency_key
                .as_ref()
                .map(|key| pack.put(key.as_bytes())),
            priority: m.priority,
            transient: m.transient,
            ttl_ms: m.ttl_ms,
            ..PublishItem::default()
        })
        .collect();
    PublishBatch {
        data: Bytes::from(pack.0),
        items,
        ..PublishBatch::default()
    }
}

pub(crate) const CONN: ConnId = ConnId(1);

pub(crate) struct Harness {
    pub(crate) engine: Engine,
    pub(crate) journal: MemJournal,
    pub(crate) now: Millis,
    pub(crate) config: EngineConfig,
    /// Outputs of the last step.
    pub(crate) out: Vec<Output>,
    /// The latest snapshot and the position to replay from.
    pub(crate) snapshot: Option<(Lsn, Vec<Vec<u8>>)>,
    /// Whether [`Self::run_scripts`] runs scripts.
    pub(crate) has_host: bool,
    /// If set, the test must call `release` to send deliveries.
    pub(crate) holds_deliveries: bool,
    /// Transient messages set the weights of fairness keys, which a replica cannot know.
    pub(crate) has_unlogged_weights: bool,
    /// Whether replay can write pages at a restart.
    pub(crate) replay_writes_pages: bool,
    /// See [`Self::checking_once`].
    checks_each_step: bool,
    next_token: u32,
}

impl Harness {
    pub(crate) fn new() -> Self {
        Self::with_config(EngineConfig {
            segment_shift: 12,
            ..EngineConfig::default()
        })
    }

    pub(crate) fn with_config(config: EngineConfig) -> Self {
        let journal = MemJournal::new(config.segment_shift);
        let mut harness = Self::over(config, journal, Millis(1_000_000));

        harness.connect(CONN);
        harness
    }

    /// An empty engine, without a connection. A restart replays `journal`.
    pub(crate) fn over(config: EngineConfig, mut journal: MemJournal, now: Millis) -> Self {
        Self {
            engine: Engine::start(Replica::new(config.clone()), now, &mut journal).unwrap(),
            journal,
            now,
            config,
            out: Vec::new(),
            snapshot: None,
            has_host: true,
            holds_deliveries: false,
            has_unlogged_weights: false,
            replay_writes_pages: true,
            checks_each_step: true,
            next_token: 1,
        }
    }

    pub(crate) fn token(&mut self) -> u32 {
        self.next_token += 1;
        self.next_token
    }

    /// Handles one request without running the scheduler.
    pub(crate) fn handle(&mut self, request: Request) -> Vec<Output> {
        let mut out = Vec::new();
        self.journal.reads.step_start = Some(self.journal.end);
        self.engine
            .handle(self.now, &mut self.journal, request, &mut out);
        self.journal.reads.step_start = None;
        self.release_unless_held(&mut out);
        self.check_step();
        out
    }

    /// Checks the invariants only after a long series of like steps, such as reads.
    pub(crate) fn checking_once<T>(&mut self, steps: impl FnOnce(&mut Self) -> T) -> T {
        self.checks_each_step = false;
        let result = steps(self);
        self.checks_each_step = true;
        self.check_step();
        result
    }

    fn check_step(&self) {
        if self.checks_each_step {
            self.engine.assert_invariants();
        }
    }

    /// Releases the deliveries in `out`, unless `holds_deliveries` is set.
    pub(crate) fn release_unless_held(&mut self, out: &mut [Output]) {
        if !self.holds_deliveries {
            self.release(out);
        }
    }

    /// Releases the deliveries in `out`.
    pub(crate) fn release(&mut self, out: &mut [Output]) {
        for output in out {
            match &mut output.event {
                Event::Queue(_, QueueEvent::Delivery(batch))
                | Event::Queue(
                    _,
                    QueueEvent::Got(Ok(Got {
                        batch: Some(batch), ..
                    })),
                ) => {
                    let contents = batch.items.iter().map(|it| Data::Content(it.at));
                    self.journal.reads.delivered.extend(contents);
                    self.engine.released(self.now, batch);
                    if batch.has_types {
                        self.show_contents(batch.clone());
                    }
                }
                _ => {}
            }
        }
    }

    /// Does what a node does for a queue with job types.
    fn show_contents(&mut self, mut batch: DeliveryBatch) {
        for item in &mut batch.items {
            if item.at != tanda_model::DeliveryItem::RESOLVED {
                let content = self.journal.content(item.at, item.len).unwrap_or_default();
                (item.chunk, item.start) = (batch.chunks.len().try_into().unwrap(), 0);
                batch.chunks.push(content.into());
            }
        }
        self.engine.conditions().on_contents(&batch);
    }

    /// Runs the engine until idle.
    pub(crate) fn run(&mut self) -> Vec<Output> {
        let mut out = Vec::new();
        loop {
            let known = out.len();
            self.journal.reads.step_start = Some(self.journal.end);
            let more = self.engine.run(self.now, &mut self.journal, &mut out);
            self.journal.reads.step_start = None;
            self.release_unless_held(&mut out[known..]);
            self.check_step();
            if !more && !self.complete_read() {
                return out;
            }
        }
    }

    /// Returns false if no background read could complete.
    pub(crate) fn complete_read(&mut self) -> bool {
        let is_completed = self.journal.reads.complete_one();
        if is_completed {
            self.engine.conditions().on_fetched();
        }
        is_completed
    }

    pub(crate) fn advance(&mut self, ms: u64) -> Vec<Output> {
        self.now = self.now.after_ms(ms);
        self.run()
    }

    pub(crate) fn with_scripts() -> Self {
        Self::with_config(EngineConfig {
            segment_shift: 12,
            has_script_host: true,
            ..EngineConfig::default()
        })
    }

    pub(crate) fn connect(&mut self, conn: ConnId) {
        let limits = build::conn_limits(1 << 20, 100);
        self.handle(Request::Conn(conn, ConnRequest::Connect(limits)));
    }

    pub(crate) fn admin(&mut self, request: AdminRequest) -> AdminReply {
        let reply = build::reply_to(CONN, self.token());
        let mut out = self.handle(Request::Admin { reply, request });
        out.extend(self.run_scripts());
        let found = out.into_iter().find_map(|output| match output.event {
            Event::Admin {
                token,
                reply: answer,
            } if token == reply.token => Some(*answer),
            _ => None,
        });
        found.expect("an admin request has an answer")
    }

    pub(crate) fn create(&mut self, spec: QueueSpec) {
        let reply = self.admin(AdminRequest::CreateQueue(Box::new(spec)));
        assert!(matches!(reply, AdminReply::Created(Ok(_))), "{reply:?}");
    }

    pub(crate) fn create_plain(&mut self, name: &str) {
        self.create(QueueSpec {
            name: name.to_owned(),
            ..QueueSpec::default()
        });
    }

    pub(crate) fn publish(&mut self, messages: &[Msg]) -> Vec<PublishResult> {
        let reply = build::reply_to(CONN, self.token());
        let out = self.handle(Request::Queue(
            reply,
            QueueRequest::Publish(batch(messages)),
        ));
        match out.as_slice() {
            [
                Output {
                    event: Event::Queue(_, QueueEvent::Published(results)),
                    ..
                },
            ] => results.clone(),
            other => panic!("one Published, not {other:?}"),
        }
    }

    pub(crate) fn publish_ids(&mut self, messages: &[Msg]) -> Vec<MessageId> {
        let stored = self
            .publish(messages)
            .into_iter()
            .map(|result| match result {
                PublishResult::Stored(id) => id,
                other => panic!("{other:?}"),
            });
        stored.collect()
    }

    pub(crate) fn subscribe(&mut self, conn: ConnId, queue: &str, credit: Option<u32>) -> SubId {
        self.subscribe_as(conn, queue, credit, LeaseMode::Timed)
    }

    pub(crate) fn subscribe_as(
        &mut self,
        conn: ConnId,
        queue: &str,
        credit: Option<u32>,
        lease: LeaseMode,
    ) -> SubId {
        let spec = build::subscribe_spec(queue, credit, lease, Vec::new());
        self.subscribe_with(conn, spec)
    }

    pub(crate) fn subscribe_with(&mut self, conn: ConnId, spec: SubscribeSpec) -> SubId {
        let sub = SubId {
            conn,
            token: self.token(),
        };
        let out = self.handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
        assert!(
            matches!(out[0].event, Event::Queue(_, QueueEvent::Subscribed(..))),
            "{out:?}"
        );
        sub
    }

    pub(crate) fn settle(
        &mut self,
        queue: &str,
        items: &[(MessageId, Settlement)],
    ) -> Vec<SettleResult> {
        self.settle_output(queue, items).1
    }

    /// Returns the log position that the reply waits for, and the results.
    pub(crate) fn settle_output(
        &mut self,
        queue: &str,
        items: &[(MessageId, Settlement)],
    ) -> (Lsn, Vec<SettleResult>) {
        let reply = build::reply_to(CONN, self.token());
        let batch = settle_batch(queue, items);
        let mut out = self.handle(Request::Queue(reply, QueueRequest::Settle(batch)));
        match out.pop() {
            Some(Output {
                after,
                event: Event::Queue(_, QueueEvent::Settled(results)),
                ..
            }) => (after, results),
            other => panic!("one Settled, not {other:?}"),
        }
    }

    pub(crate) fn ack(&mut self, queue: &str, ids: &[MessageId]) {
        let items: Vec<_> = ids.iter().map(|id| (*id, Settlement::Ack)).collect();
        let results = self.settle(queue, &items);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
    }

    /// Restarts from the journal after `down_ms`, as after a crash that lost nothing.
    pub(crate) fn restart(&mut self, down_ms: u64) {
        self.assert_replicated();
        self.restart_unchecked(down_ms);
    }

    /// Like [`Self::restart`], when the journal lacks something that the engine has.
    pub(crate) fn restart_unchecked(&mut self, down_ms: u64) {
        if let Some((from, snapshot)) = self.snapshot.clone() {
            return self.restart_from_snapshot(from, &snapshot, down_ms);
        }
        self.restart_from(self.journal.records.clone(), down_ms);
    }

    /// Takes a snapshot and discards the records that neither a restart nor a message needs.
    pub(crate) fn take_snapshot(&mut self) {
        self.journal.pages_kept = true;
        let from = self.engine.begin_snapshot(self.now, &self.journal);
        let mut records = Vec::new();
        while !self.engine.snapshot_slice(10, &mut records) {}
        let needed: BTreeSet<_> = self
            .engine
            .status()
            .segments()
            .map(|(segment, _)| segment)
            .collect();
        let shift = self.config.segment_shift;
        let journal = &mut self.journal.records;
        journal.retain(|(at, _)| *at >= from || needed.contains(&(at.0 >> shift)));
        self.snapshot = Some((from, records));
        self.engine.assert_invariants();
    }

    /// A replica that has applied a snapshot and the journal from its position.
    pub(crate) fn replica(&mut self, from: Lsn, snapshot: &[Vec<u8>], may_write: bool) -> Replica {
        let mut replica = Replica::new(self.config.clone());
        let tail = self.journal.records.iter().filter(|(at, _)| *at >= from);
        let tail: Vec<_> = tail.cloned().collect();
        let snapshot = snapshot.iter().map(|record| (from, record));
        let journal = &mut self.journal;
        let store = &mut ReplayPages { journal, may_write };
        for (at, record) in snapshot.chain(tail.iter().map(|(at, record)| (*at, record))) {
            replica.replay_with_pages(at, record, store).unwrap();
        }
        replica
    }

    /// Panics unless a replica of the journal holds the same state as the engine.
    pub(crate) fn assert_replicated(&mut self) {
        let (from, snapshot) = self.snapshot.clone().unwrap_or_default();
        let mut replica = self.replica(from, &snapshot, false);
        self.assert_replicated_by(&mut replica);
    }

    pub(crate) fn assert_replicated_by(&mut self, replica: &mut Replica) {
        let mut journal = MemJournal {
            pages_unreadable: false,
            ..self.journal.clone()
        };
        let is_logged = |line: &String| !(self.has_unlogged_weights && line.contains(" weighs "));
        replica::assert_same_state(&mut self.engine, replica, &mut journal, self.now, is_logged);
    }

    /// Restarts from a snapshot and replays the journal from its position.
    pub(crate) fn restart_from_snapshot(&mut self, from: Lsn, snapshot: &[Vec<u8>], down_ms: u64) {
        self.now = self.now.after_ms(down_ms);
        self.journal.pages_freed.clear();
        let replica = self.replica(from, snapshot, self.replay_writes_pages);
        self.now = self.now.max(replica.newest_time());
        self.engine = Engine::start(replica, self.now, &mut self.journal).unwrap();
        self.engine.assert_invariants();
        self.connect(CONN);
    }

    pub(crate) fn restart_from(&mut self, records: Vec<(Lsn, Vec<u8>)>, down_ms: u64) {
        // Pages survive a restart only with a snapshot.
        self.journal.pages.clear();
        self.journal.records = records;
        self.restart_from_snapshot(Lsn::ZERO, &[], down_ms);
    }
}

pub(crate) fn settle_batch(queue: &str, items: &[(MessageId, Settlement)]) -> SettleBatch {
    let mut pack = Packer::default();
    let name = pack.put(queue.as_bytes());
    let items = items
        .iter()
        .map(|(id, settlement)| SettleItem {
            queue: SettleQueue::Name(name),
            id: *id,
            settlement: *settlement,
        })
        .collect();
    SettleBatch {
        data: Bytes::from(pack.0),
        items,
        ..SettleBatch::default()
    }
}

/// The deliveries in `out`, as (subscription token, batch).
pub(crate) fn deliveries(out: &[Output]) -> Vec<(u32, DeliveryBatch)> {
    let delivered = out.iter().filter_map(|output| match &output.event {
        Event::Queue(token, QueueEvent::Delivery(batch)) => Some((*token, batch.clone())),
        _ => None,
    });
    delivered.collect()
}

/// Ids of delivered messages, in order.
pub(crate) fn delivered_ids(out: &[Output]) -> Vec<MessageId> {
    let batches = deliveries(out);
    batches
        .iter()
        .flat_map(|(_, batch)| batch.items.iter().map(|item| item.id))
        .collect()
}
