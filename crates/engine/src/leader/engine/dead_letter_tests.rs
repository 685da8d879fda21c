//! Tests of dead-lettering under faults and restarts.

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, Setting};
use tanda_model::{
    AdminCall, AdminRequest, ConnId, ConnLimits, ConnRequest, Content, EngineConfig, Event, Form,
    Lsn, MaxLength, MessageStatus, Millis, Output, Overflow, PublishBatch, PublishError,
    PublishItem, PublishResult, PublishTarget, QueueEvent, QueueRequest, QueueSpec, ReplyTo,
    Request, SettleBatch, SettleItem, SettleQueue, Settlement, Span, SubId, SubRequest,
    SubscribeSpec,
};

use super::atomic_tests::Memory;
use crate::leader::context::Cx;
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::leader::store::messages::Messages;
use crate::leader::x_death::death::Reason;
use crate::leader::x_death::put_name;
use crate::record::put_long;
use crate::state::queue::entries::Location;
use crate::{Engine, Replica};

const CONN: ConnId = ConnId(1);

struct World {
    engine: Engine,
    journal: Memory,
    now: Millis,
    out: Vec<Output>,
}

/// Creates `queues`; `rules` gives the dead-letter routing key per source queue.
fn world(queues: &[&str], rules: &[(&str, Option<&str>)]) -> World {
    let (mut journal, now) = (Memory::default(), Millis(1_700_000_000_000));
    let replica = Replica::new(EngineConfig::default());
    let mut world = World {
        engine: Engine::start(replica, now, &mut journal).unwrap(),
        journal,
        now,
        out: Vec::new(),
    };

    let limits = ConnLimits {
        outbound_bytes_max: 1 << 30,
        subscriptions_max: 10,
    };
    world.handle(Request::Conn(CONN, ConnRequest::Connect(limits)));
    for name in queues {
        let spec = QueueSpec {
            name: (*name).to_owned(),
            max_length: name.starts_with("short").then_some(MaxLength {
                messages: 1,
                overflow: if *name == "short" {
                    Overflow::DropHead
                } else {
                    Overflow::Reject
                },
            }),
            max_attempts: 1,
            ..QueueSpec::default()
        };
        let reply = reply();
        let request = AdminRequest::CreateQueue(Box::new(spec));
        world.handle(Request::Admin { reply, request });
    }
    for (name, key) in rules {
        let overflow = if *name == "short" {
            "drop-head"
        } else {
            "reject-publish-dlx"
        };
        let changes = Changes(vec![
            (Setting::DeadLetterExchange, Some("".into())),
            (Setting::DeadLetterRoutingKey, key.map(Into::into)),
            (Setting::DeadLetterOn, None),
            (Setting::Overflow, Some(overflow.into())),
        ]);
        let (vhost, name) = (tanda_model::VhostId::DEFAULT, (*name).to_owned());
        let (reply, request) = (
            reply(),
            ChangeSettings {
                vhost,
                name,
                changes,
            }
            .into_request(),
        );
        world.handle(Request::Admin { reply, request });
    }
    world
}

const fn reply() -> ReplyTo {
    ReplyTo {
        conn: CONN,
        token: 1,
    }
}

impl World {
    fn handle(&mut self, request: Request) {
        let (now, out) = (self.now, &mut self.out);
        self.engine.handle(now, &mut self.journal, request, out);
        self.engine.assert_invariants();
    }

    fn run(&mut self) {
        for _ in 0..1_000 {
            let (now, out) = (self.now, &mut self.out);
            let more = self.engine.run(now, &mut self.journal, out);
            self.engine.assert_invariants();
            if !more {
                return;
            }
        }
        panic!("the engine never became idle");
    }

    fn advance(&mut self, ms: u64) {
        self.now = self.now.after_ms(ms);
        self.run();
    }

    fn publish(&mut self, queue: &str, name: &str, ttl_ms: Option<u64>) -> PublishResult {
        let index = self
            .engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, queue)
            .unwrap();
        let id = self.engine.core.queue(index).identity().id;
        let mut content = Vec::new();
        put_name(&mut content, "orders");
        put_name(&mut content, queue);
        put_long(&mut content, &[0x10, 0, 2]);
        put_long(&mut content, name.as_bytes());
        let len = u32::try_from(content.len()).unwrap();
        let batch = PublishBatch {
            data: content.into(),
            items: vec![PublishItem {
                target: PublishTarget::Queues(Span { start: 0, len: 1 }),
                content: Span { start: 0, len },
                form: Form::Amqp,
                ttl_ms,
                ..PublishItem::default()
            }],
            routes: vec![id],
            ..PublishBatch::default()
        };
        self.out.clear();

        let reply = reply();
        self.handle(Request::Queue(reply, QueueRequest::Publish(batch)));

        let Event::Queue(_, QueueEvent::Published(results)) = &self.out[0].event else {
            panic!("not {:?}", self.out[0].event);
        };
        results[0]
    }

    fn subscribe(&mut self, queue: &str) {
        let spec = SubscribeSpec {
            queue: queue.to_owned(),
            ..SubscribeSpec::default()
        };
        let sub = SubId {
            conn: CONN,
            token: 9,
        };
        self.handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
        self.run();
    }

    fn reject(&mut self, queue: &str) -> SettleBatch {
        let index = self
            .engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, queue)
            .unwrap();
        let queue = self.engine.core.queue(index);
        let slots = queue.entries.slots_in_order();
        let mut slots = slots.iter();
        let leased = slots.find(|slot| queue.entries.at(**slot).location == Location::Leased);
        let id = queue.entries.at(*leased.expect("a lease")).id;
        SettleBatch {
            items: vec![SettleItem {
                queue: SettleQueue::Id(queue.identity().id),
                id,
                settlement: Settlement::Reject,
            }],
            ..SettleBatch::default()
        }
    }

    fn settle(&mut self, batch: SettleBatch) {
        let reply = reply();
        self.handle(Request::Queue(reply, QueueRequest::Settle(batch)));
    }

    /// Lists each message's queue, body and history (`queue reason count`).
    fn messages(&mut self) -> Vec<String> {
        let was = core::mem::take(&mut self.journal.is_unreadable);
        let mut lines = Vec::new();
        for (_, queue) in self.engine.core.queues().iter() {
            for slot in queue.entries.slots_in_order() {
                let entry = queue.entries.at(slot);
                let mut bytes = Vec::new();
                crate::Journal::read_content(&mut self.journal, entry.at, entry.len, &mut bytes);
                let content = Content::new(entry.flags.form(), &bytes);
                let body = String::from_utf8_lossy(content.payload().unwrap()).into_owned();
                let mut line = format!("{}: {body}", queue.identity().name);
                for death in tanda_model::dead_letter::x_death::History::of(content).deaths {
                    line += &format!(", {} {} {}", death.queue, death.reason, death.count);
                }
                lines.push(line);
            }
        }
        self.journal.is_unreadable = was;
        lines.sort();
        lines
    }

    /// The state of the queue's only message.
    fn location(&mut self, name: &str) -> MessageStatus {
        let index = self
            .engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, name)
            .unwrap();
        let slots = self.engine.core.queue(index).entries.slots_in_order();
        let out = &mut Vec::new();
        let cx = &mut Cx {
            now: self.now,
            journal: &mut self.journal,
            out,
        };
        self.engine.inspector().status_of(cx, index, slots[0])
    }

    fn stats(&self, name: &str) -> (u64, u64, u64) {
        let index = self
            .engine
            .core
            .find_in(tanda_model::VhostId::DEFAULT, name)
            .unwrap();
        let counts = self.engine.core.queue(index).counts();
        (counts.depth, counts.dead_lettering, counts.dead_lettered)
    }

    /// The messages of a new engine after replaying the log.
    fn replayed(&mut self) -> Vec<String> {
        let mut replica = Replica::new(EngineConfig::default());
        for (at, record) in &self.journal.records {
            replica.replay(Lsn(*at), record).unwrap();
        }
        let mut engine = Engine::start(replica, self.now, &mut self.journal).unwrap();
        core::mem::swap(&mut self.engine, &mut engine);
        let messages = self.messages();
        self.engine = engine;
        messages
    }
}

fn world_with_leased_message() -> World {
    let mut w = world(&["in", "dead"], &[("in", Some("dead"))]);
    w.publish("in", "m", None);
    w.subscribe("in");
    w
}

#[test]
fn a_rejected_message_is_dead_lettered_in_one_record() {
    let mut w = world_with_leased_message();
    let records = w.journal.records.len();
    let batch = w.reject("in");
    w.settle(batch);
    assert_eq!(w.messages(), ["dead: m, in rejected 1"]);
    assert_eq!(w.stats("in"), (0, 0, 1));
    assert_eq!(w.journal.records.len(), records + 1);
    assert_eq!(w.replayed(), ["dead: m, in rejected 1"]);
    w.journal.records.pop_last();
    assert_eq!(w.replayed(), ["in: m"]);
}

#[test]
fn a_transaction_includes_its_dead_letters() {
    let mut w = world_with_leased_message();
    let records = w.journal.records.len();
    let settle = w.reject("in");
    w.handle(Request::Queue(
        reply(),
        QueueRequest::Transaction(PublishBatch::default(), settle),
    ));
    assert_eq!(w.journal.records.len(), records + 1);
    assert_eq!(w.replayed(), ["dead: m, in rejected 1"]);
}

#[test]
fn a_message_that_cannot_be_read_or_stored_now_stays() {
    for full in [false, true] {
        let mut w = world_with_leased_message();
        w.journal.is_unreadable = !full;
        w.engine.conditions().set_storage_full(full);
        let batch = w.reject("in");
        w.settle(batch);
        assert_eq!(w.messages(), ["in: m"]);
        assert_eq!(w.stats("in"), (0, 1, 0));
        assert_eq!(
            w.location("in"),
            MessageStatus::DeadLettering {
                reason: "rejected".to_owned()
            }
        );
        w.run();
        w.advance(999);
        assert_eq!(w.stats("in"), (0, 1, 0));
        w.journal.is_unreadable = false;
        w.engine.conditions().set_storage_full(false);
        // After a restart the message is still in its source queue.
        assert_eq!(w.replayed(), ["in: m"]);
        w.advance(1);
        assert_eq!(w.messages(), ["dead: m, in rejected 1"]);
    }
}

#[test]
fn an_expired_message_is_dead_lettered() {
    let mut w = world(&["in", "dead"], &[("in", Some("dead"))]);
    w.publish("in", "m", Some(1_000));
    w.publish("in", "n", Some(0));
    w.run();
    assert_eq!(w.messages(), ["dead: n, in expired 1", "in: m"]);
    w.advance(1_000);
    assert_eq!(
        w.messages(),
        ["dead: m, in expired 1", "dead: n, in expired 1"]
    );
    assert_eq!(w.replayed(), w.messages());
}

#[test]
fn overflow_is_dead_lettered() {
    let mut w = world(&["short", "dead"], &[("short", Some("dead"))]);
    w.publish("short", "m", None);
    w.publish("short", "n", None);
    assert_eq!(w.messages(), ["dead: m, short maxlen 1", "short: n"]);
    let mut w = world(&["shortest", "dead"], &[("shortest", Some("dead"))]);
    w.publish("shortest", "m", None);
    // Simulate one of several target queues rejecting the message.
    let index = w
        .engine
        .core
        .find_in(tanda_model::VhostId::DEFAULT, "shortest")
        .unwrap();
    let new = Incoming {
        content: b"\x01e\x01k\0\0\0\x03\x10\0\x02\0\0\0\x01n",
        buffer: None,
        attributes: &[],
        form: Form::Amqp,
        key: "",
        weight: 1,
        is_confirmed: false,
        idempotency_key: &[],
        delay_ms: 0,
        ttl_ms: None,
        priority: 0,
        transient: false,
        parked: None,
        origin: Origin::Published,
    };
    admitter!(w.engine).refuse(index, &new, PublishError::QueueFull);
    w.run();
    assert_eq!(w.messages(), ["dead: n, shortest maxlen 1", "shortest: m"]);
}

#[test]
fn a_cycle_without_a_rejection_ends() {
    let rules = [("a", Some("b")), ("b", Some("a"))];
    let mut w = world(&["a", "b"], &rules);

    w.publish("a", "m", Some(0));
    w.run();
    assert_eq!(w.messages(), ["b: m, a expired 1"]);
    w.subscribe("b");
    // After a rejection in `b`, the message may return to `a`.
    let batch = w.reject("b");
    w.settle(batch);
    assert_eq!(w.messages(), ["a: m, b rejected 1, a expired 1"]);
    let a = w
        .engine
        .core
        .find_in(tanda_model::VhostId::DEFAULT, "a")
        .unwrap();
    let slot = w.engine.core.queue(a).entries.slots_in_order()[0];
    let out = &mut Vec::new();
    let cx = &mut Cx {
        now: w.now,
        journal: &mut w.journal,
        out,
    };
    let mut core = w.engine.core.change();
    let queue = core.queue_mut(a);
    let lane = queue.entries.at(slot).lane;
    queue.lanes.take_first(&queue.state.entries, lane);
    Messages::new(&mut core).dead_letter_messages(cx, a, &[slot], Reason::Expired);
    drop(core);
    w.run();
    assert_eq!(w.messages(), ["b: m, a expired 2, b rejected 1"]);
}

#[test]
fn dead_lettering_runs_in_bounded_passes() {
    let mut w = world(&["in", "dead"], &[("in", Some("dead"))]);
    for n in 0..600 {
        w.publish("in", &n.to_string(), Some(1_000));
    }
    w.now = w.now.after_ms(1_000);
    let out = &mut Vec::new();
    let mut dead_lettering = Vec::new();
    while w.engine.run(w.now, &mut w.journal, out) {
        dead_lettering.push(w.stats("in").1);
    }
    assert_eq!(dead_lettering, [344, 88]);
    assert_eq!(w.stats("in"), (0, 0, 600));
    assert_eq!(w.stats("dead").0, 600);
}
