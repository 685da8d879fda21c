//! An engine with its gateway, over a log in memory.

use std::collections::VecDeque;

use tanda_engine::{ContentRead, Engine, Journal, Replica, describe_snapshot};
use tanda_forward::Gateway;
use tanda_model::{
    DeliveryBatch, DeliveryItem, EngineConfig, Event, Got, Lsn, Millis, Output, PageSlot,
    QueueEvent,
};

/// The log of the whole cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    bytes: Vec<u8>,
    /// Where each record ends.
    ends: Vec<usize>,
}

impl Journal for Log {
    fn append(&mut self, record: &[u8]) -> Lsn {
        let at = self.end();
        self.bytes.extend_from_slice(record);
        self.ends.push(self.bytes.len());
        at
    }

    fn end(&self) -> Lsn {
        Lsn(self.bytes.len() as u64)
    }

    fn read_content(&mut self, at: Lsn, len: u32, into: &mut Vec<u8>) -> ContentRead {
        into.extend_from_slice(&self.bytes[usize::try_from(at.0).unwrap()..][..len as usize]);
        ContentRead::Cached
    }

    fn write_page(&mut self, _page: &[u8]) -> Option<PageSlot> {
        None
    }

    fn read_page(&mut self, _slot: PageSlot, _into: &mut Vec<u8>) -> bool {
        false
    }

    fn journal_deliveries(&mut self, _record: &[u8]) {
        panic!("a cluster has no delivery journal");
    }

    fn free_page(&mut self, _slot: PageSlot) {}
}

impl Log {
    pub(crate) const fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn truncate(&mut self, records: usize) {
        self.ends.truncate(records);
        self.bytes.truncate(self.ends.last().copied().unwrap_or(0));
    }

    pub(crate) fn replay(&self, config: EngineConfig) -> Replica {
        let (mut replica, mut start) = (Replica::new(config), 0);
        for end in &self.ends {
            (replica.replay(Lsn(start as u64), &self.bytes[start..*end])).unwrap();
            start = *end;
        }
        replica
    }
}

pub(crate) fn replicated() -> EngineConfig {
    EngineConfig {
        is_replicated: true,
        ..EngineConfig::default()
    }
}

pub(crate) struct Lead {
    pub(crate) node: usize,
    pub(crate) term: u64,
    pub(crate) engine: Engine,
    pub(crate) gateway: Gateway,
    pub(crate) log: Log,
    /// The number of records that no crash can lose.
    pub(crate) committed: usize,
    /// Each output with the number of records that it waits for.
    outputs: VecDeque<(usize, Output)>,
}

impl Lead {
    /// Odd terms replay the log. Even terms load a replica's snapshot.
    pub(crate) fn start(now: Millis, node: usize, term: u64, mut log: Log) -> Self {
        let mut replica = log.replay(replicated());
        if term.is_multiple_of(2) {
            let records = replica.snapshot(log.end());
            replica = Replica::new(replicated());
            for record in records {
                replica.replay(Lsn::ZERO, &record).unwrap();
            }
        }
        Self {
            node,
            term,
            committed: log.len(),
            engine: Engine::start(replica, now, &mut log).unwrap(),
            gateway: Gateway::new(term),
            log,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn run(&mut self, now: Millis) {
        let mut out = Vec::new();
        self.gateway.run(now);
        while let Some(request) = self.gateway.next_request() {
            assert!(!self.gateway.is_stale(&request), "{request:?}");
            self.engine.handle(now, &mut self.log, request, &mut out);
        }
        while self.engine.run(now, &mut self.log, &mut out) {}
        let records = self.log.len();
        self.outputs.extend(out.into_iter().map(|it| (records, it)));
    }

    /// Commits the log up to this many records, and releases the outputs that waited for them.
    pub(crate) fn commit(&mut self, records: usize) {
        self.committed = self.committed.max(records);
        while let Some((_, mut it)) = self.outputs.pop_front_if(|it| it.0 <= self.committed) {
            if let Event::Queue(
                _,
                QueueEvent::Delivery(batch)
                | QueueEvent::Got(Ok(Got {
                    batch: Some(batch), ..
                })),
            ) = &mut it.event
            {
                self.resolve(batch);
            }
            self.gateway.on_event(it.conn, it.event);
        }
    }

    /// As in a node, a chunk holds more than the contents.
    fn resolve(&self, batch: &mut DeliveryBatch) {
        for item in &mut batch.items {
            assert_ne!(item.at, DeliveryItem::RESOLVED, "a message is not logged");
            let start = usize::try_from(item.at.0).unwrap() - 8;
            let chunk = self.log.bytes[start..][..8 + item.len as usize].to_vec();
            (item.chunk, item.start) = (u32::try_from(batch.chunks.len()).unwrap(), 8);
            batch.chunks.push(chunk.into());
        }
    }

    pub(crate) fn assert_replicated(&mut self, now: Millis) {
        self.engine.assert_invariants();
        let (position, mut decided) = (self.engine.begin_snapshot(now, &self.log), Vec::new());
        while !self.engine.snapshot_slice(1 << 20, &mut decided) {}
        let applied = self.log.replay(replicated()).snapshot(position);
        let [decided, applied] = [decided, applied].map(|it| describe_snapshot(&it, now).unwrap());
        assert_eq!(decided, applied);
    }
}
