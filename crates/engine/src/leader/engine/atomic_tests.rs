//! Tests that an atomic step replays completely, including contents, or not at all.

use std::collections::BTreeMap;

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, Setting};
use tanda_model::{
    AdminCall, AdminRequest, ConnId, ConnLimits, ConnRequest, DepartureReason, EngineConfig, Lsn,
    MaxLength, Millis, Output, Overflow, PageSlot, QueueId, QueueSpec, ReplyTo, Request,
};

use crate::leader::context::Cx;
use crate::leader::enqueue::open_record::SharedBody;
use crate::leader::enqueue::writer::Writer;
use crate::leader::queue::incoming::{Incoming, MessageKeys, Origin};
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::store::messages::Messages;
use crate::record::atomic::records_in;
use crate::record::{Kind, begin, put_long};
use crate::{ContentRead, Engine, Journal, Replica};

/// An in-memory log.
#[derive(Default)]
pub(crate) struct Memory {
    pub(crate) records: BTreeMap<u64, Vec<u8>>,
    end: u64,
    /// Makes every content read fail.
    pub(crate) is_unreadable: bool,
}

impl Journal for Memory {
    fn append(&mut self, record: &[u8]) -> Lsn {
        let at = self.end + 4;
        self.records.insert(at, record.to_vec());
        self.end = at + record.len() as u64;
        Lsn(at)
    }

    fn end(&self) -> Lsn {
        Lsn(self.end)
    }

    fn read_content(&mut self, at: Lsn, len: u32, into: &mut Vec<u8>) -> ContentRead {
        if self.is_unreadable {
            return ContentRead::Unavailable;
        }
        let (start, record) = self.records.range(..=at.0).next_back().unwrap();
        let from = usize::try_from(at.0 - start).unwrap();
        into.extend_from_slice(&record[from..from + len as usize]);
        ContentRead::Cached
    }

    fn write_page(&mut self, _page: &[u8]) -> Option<PageSlot> {
        None
    }

    fn read_page(&mut self, _slot: PageSlot, _into: &mut Vec<u8>) -> bool {
        false
    }

    fn free_page(&mut self, _slot: PageSlot) {}
}

const NOW: Millis = Millis(5_000);
const CONN: ConnId = ConnId(1);

fn started() -> (Engine, Memory) {
    let mut journal = Memory::default();
    let replica = Replica::new(EngineConfig::default());
    let mut engine = Engine::start(replica, NOW, &mut journal).unwrap();
    let out = &mut Vec::new();
    let limits = ConnLimits {
        outbound_bytes_max: 1 << 20,
        subscriptions_max: 10,
    };
    engine.handle(
        NOW,
        &mut journal,
        Request::Conn(CONN, ConnRequest::Connect(limits)),
        out,
    );
    for name in ["a", "b"] {
        let spec = QueueSpec {
            name: name.to_owned(),
            max_length: (name == "b").then_some(MaxLength {
                messages: 1,
                overflow: Overflow::DropHead,
            }),
            ..QueueSpec::default()
        };
        let reply = ReplyTo {
            conn: CONN,
            token: 1,
        };
        let request = AdminRequest::CreateQueue(Box::new(spec));
        engine.handle(NOW, &mut journal, Request::Admin { reply, request }, out);
        // An overflow then takes one record.
        let change = ChangeSettings {
            vhost: tanda_model::VhostId::DEFAULT,
            name: name.to_owned(),
            changes: Changes(vec![(Setting::DeadLetterOn, Some("failure".into()))]),
        };
        let request = change.into_request();
        engine.handle(NOW, &mut journal, Request::Admin { reply, request }, out);
    }
    (engine, journal)
}

fn with_cx<T>(journal: &mut Memory, step: impl FnOnce(&mut Cx<'_>) -> T) -> T {
    let out = &mut Vec::<Output>::new();
    step(&mut Cx {
        now: NOW,
        journal,
        out,
    })
}

fn incoming(content: &[u8]) -> Incoming<'_> {
    Incoming {
        content,
        buffer: None,
        attributes: &[],
        key: "",
        weight: 1,
        is_confirmed: false,
        idempotency_key: &[],
        form: tanda_model::Form::Fila,
        delay_ms: 0,
        ttl_ms: None,
        priority: 0,
        transient: false,
        parked: None,
        origin: Origin::Published,
    }
}

/// Contents of all messages of a queue.
fn contents(engine: &Engine, journal: &mut Memory, name: &str) -> Vec<String> {
    let queue = engine.core.queue(
        engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, name)
            .unwrap(),
    );
    let slots = queue.entries.slots_in_order();
    let read = slots.into_iter().map(|slot| {
        let entry = queue.entries.at(slot);
        let mut content = Vec::new();
        journal.read_content(entry.at, entry.len, &mut content);
        String::from_utf8(content).unwrap()
    });
    read.collect()
}

fn replayed(records: &BTreeMap<u64, Vec<u8>>) -> Result<Engine, tanda_model::ReplayError> {
    let mut replica = Replica::new(EngineConfig::default());
    for (at, record) in records {
        replica.replay(Lsn(*at), record)?;
    }
    let engine = Engine::start(replica, NOW, &mut Memory::default())?;
    engine.assert_invariants();
    Ok(engine)
}

/// Stores one message each in `a` and `b`, then atomically removes the first and stores a third,
/// with a shared body, in both.
fn exchanged() -> (Engine, Memory) {
    let (mut engine, mut journal) = started();
    let [a, b] = ["a", "b"].map(|name| {
        engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, name)
            .unwrap()
    });
    with_cx(&mut journal, |cx| {
        let (core, inbound) = (&mut *engine.core.change(), &mut engine.inbound);
        for (index, content) in [(a, b"first".as_slice()), (b, b"other")] {
            Writer::new(core, inbound).store_message(
                cx,
                index,
                &incoming(content),
                &MessageKeys::default(),
                None,
            );
            Writer::new(core, inbound).finish_store(cx);
        }
        let mut step = Writer::new(core, inbound).begin_atomic(cx);
        let cx = &mut step.cx();
        let queue = core.queue_mut(a);
        let Taken::Message(slot) = queue.lanes.take_first(&queue.state.entries, 0) else {
            panic!("nothing is ready");
        };
        Messages::new(core).remove_all(cx, a, &[slot], DepartureReason::Purged);
        core.atomic_mut().note_touched(a);
        let body = &mut SharedBody::default();
        for index in [b, a] {
            Writer::new(core, inbound).store_shared(
                cx,
                index,
                &MessageKeys::default(),
                &incoming(b"third"),
                body,
            );
        }
        Writer::new(core, inbound).commit_atomic(step);
    });
    engine.assert_invariants();
    (engine, journal)
}

#[test]
fn an_atomic_step_is_one_record_that_reads_back() {
    let (engine, mut journal) = exchanged();
    assert_eq!(contents(&engine, &mut journal, "a"), ["third"]);
    // The length limit of `b` was enforced after the step.
    assert_eq!(contents(&engine, &mut journal, "b"), ["third"]);
    let kinds: Vec<_> = journal.records.values().map(|it| it[0]).collect();
    let (atomic, removed) = (Kind::Atomic as u8, Kind::Removed as u8);
    assert_eq!(kinds[kinds.len() - 2..], [atomic, removed]);
    let again = replayed(&journal.records).unwrap();
    for name in ["a", "b"] {
        assert_eq!(contents(&again, &mut journal, name), ["third"]);
    }
    let ends = ["a", "b"].map(|name| {
        let index = engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, name)
            .unwrap();
        engine.core.queue(index).last_lsn
    });
    assert_eq!(ends[1], journal.end(), "the removal");
    assert!(ends[0] < ends[1] && ends[0].0 > 0, "{ends:?}");
}

#[test]
fn an_atomic_step_has_no_effect_without_its_record() {
    let (_, mut journal) = exchanged();
    journal.records.pop_last();
    journal.records.pop_last();
    let again = replayed(&journal.records).unwrap();
    assert_eq!(contents(&again, &mut journal, "a"), ["first"]);
    assert_eq!(contents(&again, &mut journal, "b"), ["other"]);
}

#[test]
fn a_truncated_or_nested_atomic_record_is_rejected() {
    let (_, journal) = exchanged();
    let (at, record) = journal.records.iter().nth_back(1).unwrap();
    let mut nested = Vec::new();
    begin(&mut nested, Kind::Atomic, QueueId(0), NOW);
    put_long(&mut nested, record);
    let mut short = record.clone();
    short.pop();
    for (bad, expected) in [
        (nested, "within another"),
        (short, "ends within a record at byte"),
    ] {
        let mut records = journal.records.clone();
        records.insert(*at, bad);
        let problem = replayed(&records).err().unwrap().problem;
        assert!(problem.contains(expected), "{problem}");
    }
}

#[test]
fn a_relative_position_is_invalid_outside_its_record() {
    let (_, journal) = exchanged();
    let (at, record) = journal.records.iter().nth_back(1).unwrap();
    let inner: Vec<_> = records_in(record)
        .map(|it| it.unwrap().1.to_vec())
        .collect();
    let mut records = journal.records.clone();
    // The second of two queues refers to the content in the record of the first.
    records.insert(*at, inner.last().unwrap().clone());
    let problem = replayed(&records).err().unwrap().problem;
    assert!(problem.contains("not before its record"), "{problem}");
}

#[test]
fn a_single_record_is_not_wrapped() {
    let (mut engine, mut journal) = started();
    let a = engine
        .core
        .find_in(tanda_model::VhostId::DEFAULT, "a")
        .unwrap();
    with_cx(&mut journal, |cx| {
        let (core, inbound) = (&mut *engine.core.change(), &mut engine.inbound);
        let empty = Writer::new(core, inbound).begin_atomic(cx);
        Writer::new(core, inbound).commit_atomic(empty);
        let mut step = Writer::new(core, inbound).begin_atomic(cx);
        let cx = &mut step.cx();
        Writer::new(core, inbound).store_message(
            cx,
            a,
            &incoming(b"alone"),
            &MessageKeys::default(),
            None,
        );
        Writer::new(core, inbound).commit_atomic(step);
    });
    engine.assert_invariants();
    let last = journal.records.values().next_back().unwrap();
    assert_eq!(last[0], Kind::Stored as u8);
    assert_eq!(contents(&engine, &mut journal, "a"), ["alone"]);
    assert_eq!(engine.core.queue(a).stored_lsn, journal.end());
}
