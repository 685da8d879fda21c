//! Memory restrictions: whom they reach, how each kind of publisher is treated, and how they end.
//!
//! The tests fill memory with deduplication keys, which are never paged.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnRequest, CreateQueueError, EngineConfig, Event, Limit,
    MemoryUser, Output, PublishBatch, PublishError, PublishResult, QueueEvent, QueueRequest,
    QueueSpec, Request, SettleBatch, VhostId,
};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{self, World, dead_to};
use crate::harness::{CONN, Harness, Msg, batch, build};

const LIMIT_BYTES: u64 = 2 << 20;
const WINDOW_MS: u64 = 60_000;
const PUBLISHER: ConnId = ConnId(7);

struct Broker {
    w: World,
    keys: u64,
}

/// What a publisher was told.
#[derive(Debug, Default)]
struct Told {
    refused: Option<(Limit, String)>,
    blocked: Option<String>,
}

impl Broker {
    fn new() -> Self {
        let w = World::with(EngineConfig {
            memory_limit_bytes: LIMIT_BYTES,
            has_script_host: true,
            ..EngineConfig::default()
        });
        Self { w, keys: 0 }
    }

    fn with(queues: &[&str]) -> Self {
        let mut broker = Self::new();
        for name in queues {
            broker.create(VhostId::DEFAULT, name).unwrap();
        }
        broker
    }

    fn vhost(&mut self, name: &str) -> VhostId {
        let name = name.to_owned();
        self.w
            .h
            .admin(AdminRequest::CreateVhost { name: name.clone() });
        match self.w.h.admin(AdminRequest::OpenVhost { name }) {
            AdminReply::Vhost(id) => id.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn create(&mut self, vhost: VhostId, name: &str) -> Result<String, CreateQueueError> {
        let spec = QueueSpec {
            vhost,
            name: name.to_owned(),
            dedup_window_ms: WINDOW_MS,
            ..QueueSpec::default()
        };
        match self.w.h.admin(AdminRequest::CreateQueue(Box::new(spec))) {
            AdminReply::Created(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Messages with new deduplication keys.
    fn batch(&mut self, vhost: VhostId, queue: &str, count: u64) -> PublishBatch {
        self.keys += count;
        let keys = self.keys - count..self.keys;
        let messages = keys.map(|key| Msg::to(queue).idempotency(&key.to_string()));
        PublishBatch {
            vhost,
            ..batch(&messages.collect::<Vec<_>>())
        }
    }

    fn ask(&mut self, request: QueueRequest) -> Told {
        let reply = build::reply_to(CONN, 1);
        let (mut told, mut reasons) = (Told::default(), None);
        for output in self.w.h.handle(Request::Queue(reply, request)) {
            match output.event {
                Event::Blocked(reason) => told.blocked = reason,
                Event::Queue(_, QueueEvent::Reasons(texts)) => reasons = Some(texts),
                Event::Queue(_, QueueEvent::Published(all) | QueueEvent::Committed(all, _)) => {
                    if let PublishResult::Refused(PublishError::Limited(limit)) = all[0] {
                        let text = reasons.take().unwrap().of_limit(limit).to_owned();
                        told.refused = Some((limit, text));
                    }
                }
                Event::Queue(..)
                | Event::Kv { .. }
                | Event::Watch(..)
                | Event::Admin { .. }
                | Event::StorageFailed { .. }
                | Event::Unavailable { .. } => {}
            }
        }
        told
    }

    fn publish(&mut self, vhost: VhostId, queue: &str, count: u64) -> Told {
        let batch = self.batch(vhost, queue, count);
        self.ask(QueueRequest::Publish(batch))
    }

    fn accepts(&mut self, vhost: VhostId, queue: &str) -> bool {
        self.publish(vhost, queue, 1).refused.is_none()
    }

    /// Publishes as a connection that can be blocked.
    fn publish_blockable(&mut self, queue: &str, count: u64) -> Told {
        let batch = PublishBatch {
            blockable: Some(PUBLISHER),
            ..self.batch(VhostId::DEFAULT, queue, count)
        };
        self.ask(QueueRequest::Publish(batch))
    }

    /// Publishes until the queue refuses, and returns the text.
    fn fill(&mut self, vhost: VhostId, queue: &str) -> String {
        let refused = (0..200).find_map(|_| self.publish(vhost, queue, 256).refused);
        refused.expect("never refused").1
    }

    fn restricted(&self) -> Vec<String> {
        let all = self.w.h.engine.status().restrictions();
        all.map(|it| format!("{} {}", it.vhost, it.queue().unwrap_or("*")))
            .collect()
    }

    fn purge(&mut self, name: &str) {
        let (vhost, name) = (VhostId::DEFAULT, name.to_owned());
        self.w.h.admin(AdminRequest::PurgeQueue { vhost, name });
    }

    fn is_below_alarm(&self) -> bool {
        self.w.h.engine.status().vhost_memory_bytes() < LIMIT_BYTES / 10 * 9
    }
}

fn measure(h: &mut Harness, shared_bytes: u64) -> Vec<Output> {
    let mut out = Vec::new();
    h.engine
        .on_memory_measured(h.now, &mut h.journal, shared_bytes, &mut out);
    out
}

fn is_unblocked(out: &[Output]) -> bool {
    out.iter()
        .any(|it| it.conn == PUBLISHER && matches!(it.event, Event::Blocked(None)))
}

#[test]
fn the_largest_queues_are_restricted_in_turn_and_small_ones_never() {
    let mut b = Broker::with(&["first", "small"]);
    let other = b.vhost("other");
    b.create(other, "second").unwrap();
    let text = b.fill(VhostId::DEFAULT, "first");
    assert!(
        text.starts_with("low on memory: queue 'first' in vhost '/' uses "),
        "{text}"
    );
    assert!(text.ends_with(" MiB of memory.limit (2 MiB)"), "{text}");
    assert_eq!(b.restricted(), ["/ first"]);
    assert!(b.accepts(other, "second") && b.create(VhostId::DEFAULT, "new").is_ok());
    let text = b.fill(other, "second");
    assert!(text.contains("'second' in vhost 'other'"), "{text}");
    assert_eq!(b.restricted(), ["/ first", "other second"]);
    assert!(b.accepts(VhostId::DEFAULT, "small") && b.is_below_alarm());
    b.w.h.restart(0);
    measure(&mut b.w.h, 0);
    assert_eq!(b.restricted()[0], "/ first");
}

#[test]
fn many_small_queues_restrict_their_virtual_host_until_they_drain() {
    let mut b = Broker::new();
    let other = b.vhost("other");
    b.create(other, "q").unwrap();
    let names: Vec<_> = (0..12).map(|n| format!("q{n}")).collect();
    for name in &names {
        b.create(VhostId::DEFAULT, name).unwrap();
    }
    let mut all = names.iter().cycle().take(1000);
    let refused = all.find_map(|name| b.publish(VhostId::DEFAULT, name, 128).refused);
    assert_eq!(refused.unwrap().0, Limit::VhostMemory(VhostId::DEFAULT));
    assert_eq!(b.restricted(), ["/ *"]);
    let created = b.create(VhostId::DEFAULT, "new");
    assert!(matches!(created, Err(CreateQueueError::LowMemory { .. })));
    assert!(b.accepts(other, "q") && b.create(other, "new").is_ok());
    for name in &names {
        b.purge(name);
    }
    b.w.advance(WINDOW_MS);
    assert_eq!(b.restricted(), [""; 0]);
}

#[test]
fn a_blocked_publisher_keeps_its_messages_in_flight_and_resumes() {
    let mut b = Broker::with(&["q", "small"]);
    b.fill(VhostId::DEFAULT, "q");
    assert!(b.publish_blockable("small", 1).blocked.is_none());
    let told = b.publish_blockable("q", 256);
    assert!(told.refused.is_none() && told.blocked.unwrap().contains("queue 'q'"));
    // Many connections, or one that reconnects, get no further than one.
    let is_refused = (0..200).any(|_| {
        b.w.h
            .handle(Request::Conn(PUBLISHER, ConnRequest::Disconnect));
        assert!(!b.w.h.engine.status().is_blocked(PUBLISHER));
        b.publish_blockable("q", 256).refused.is_some()
    });
    assert!(is_refused && b.is_below_alarm());
    // With less free memory, the keys alone exceed the share.
    measure(&mut b.w.h, LIMIT_BYTES / 2);
    b.purge("q");
    assert!(b.w.h.engine.status().is_blocked(PUBLISHER));
    assert!(is_unblocked(&b.w.h.advance(WINDOW_MS)));
    assert!(b.accepts(VhostId::DEFAULT, "q"));
}

#[test]
fn free_slots_do_not_keep_a_queue_restricted() {
    let mut b = Broker::with(&["q"]);
    b.fill(VhostId::DEFAULT, "q");
    b.purge("q");
    measure(&mut b.w.h, LIMIT_BYTES / 2);
    // This key stays, so the table of keys is not freed.
    let told = b.publish_blockable("q", 1);
    assert!(told.refused.is_none() && told.blocked.is_some());
    let mut out = b.w.h.advance(WINDOW_MS);
    out.extend(measure(&mut b.w.h, LIMIT_BYTES / 2));
    assert!(is_unblocked(&out) && b.restricted().is_empty());
}

#[test]
fn a_transaction_and_a_script_are_refused_like_any_publish() {
    let mut b = Broker::with(&["q"]);
    b.fill(VhostId::DEFAULT, "q");
    let batch = b.batch(VhostId::DEFAULT, "q", 1);
    let told = b.ask(QueueRequest::Transaction(batch, SettleBatch::default()));
    assert!(told.refused.unwrap().1.contains("queue 'q'"));
    let changes = tanda_model::QueueChanges {
        on_enqueue: Some(Some("v1".to_owned())),
        ..Default::default()
    };
    let (vhost, name, changes) = (VhostId::DEFAULT, "q".to_owned(), Box::new(changes));
    let reply = b.w.h.admin(AdminRequest::UpdateQueue {
        vhost,
        name,
        changes,
    });
    assert_eq!(reply, AdminReply::Updated(Ok(())));
    assert!(!b.accepts(VhostId::DEFAULT, "q"));
}

#[test]
fn dead_letters_wait_for_a_queue_that_refuses_messages() {
    let mut b = Broker::with(&["q"]);
    let expires = ("x-message-ttl", Value::I32(10));
    b.w.queue("source", &[dead_to("q"), vec![expires]].concat());
    assert!((0..200).any(|_| b.publish_blockable("q", 256).refused.is_some()));
    b.w.send(&world::Msg::to("source", "m"));
    b.w.advance(10);
    assert_eq!(b.w.counts("source").dead_letters_waiting, 1);
    b.purge("q");
    b.w.advance(2 * WINDOW_MS);
    assert_eq!(b.w.depths(["source", "q"]), [0, 1]);
}

#[test]
fn new_queues_are_refused_early_and_count_the_same_after_a_restart() {
    let mut b = Broker::new();
    let other = b.vhost("other");
    let error = (0..2000).find_map(|n| b.create(VhostId::DEFAULT, &format!("q{n}")).err());
    let Some(CreateQueueError::LowMemory { problem }) = error else {
        panic!("{error:?}");
    };
    assert!(problem.contains("vhost '/'"), "{problem}");
    let before = b.w.h.engine.status().vhost_memory_bytes();
    b.w.h.restart(0);
    assert_eq!(b.w.h.engine.status().vhost_memory_bytes(), before);
    measure(&mut b.w.h, 0);
    assert!(b.create(VhostId::DEFAULT, "more").is_err() && b.create(other, "q").is_ok());
    assert!(b.publish(VhostId::DEFAULT, "q0", 100).refused.is_none());
    // Even without free memory, empty queues restrict no publisher: nothing could be drained.
    b.purge("q0");
    b.w.advance(WINDOW_MS);
    measure(&mut b.w.h, LIMIT_BYTES);
    assert_eq!(b.restricted(), [""; 0]);
}

#[test]
fn explain_names_the_keys_of_a_purged_queue_also_for_its_dead_letter_queue() {
    let mut b = Broker::with(&["q"]);
    b.fill(VhostId::DEFAULT, "q");
    b.purge("q");
    measure(&mut b.w.h, LIMIT_BYTES / 2);
    let [own, dead_letters] = ["q", "q.dlq"].map(|name| {
        let request = build::explain(name, None);
        match b.w.h.admin(request) {
            AdminReply::Explained(it) => it.unwrap().details,
            other => panic!("{other:?}"),
        }
    });
    assert!(own.memory.dedup_keys > own.memory.messages, "{own:?}");
    assert_eq!(own.restriction, dead_letters.restriction);
    assert_eq!(own.restriction.unwrap().user, MemoryUser::Queue("q".into()));
}
