//! The memory of queues that have no messages.

use tanda_model::{Ordering, QueueSpec};

use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job, queue};
use crate::scenarios::declared::{broker, durable};

const QUEUES: u64 = 70;
const QUEUE_BYTES_MAX: u64 = 2048;

/// Checks the queues that `create` adds: when new, after they held messages, and after a restart.
fn assert_small(create: impl Fn(&mut Broker, &str), message: impl Fn(Msg) -> Msg) {
    let mut b = broker();
    let before = b.h.engine.memory_bytes();
    let assert_bytes = |b: &Broker, when: &str| {
        let each = (b.h.engine.memory_bytes() - before) / QUEUES;
        assert!(
            (512..QUEUE_BYTES_MAX).contains(&each),
            "{each} bytes {when}"
        );
    };
    let names: Vec<_> = (0..QUEUES).map(|n| format!("queue-{n}")).collect();
    for name in &names {
        create(&mut b, name);
    }
    assert_bytes(&b, "when new");
    for name in &names {
        let payloads = [format!("{name}a"), format!("{name}b")];
        let messages = payloads.iter().map(|it| message(Msg::to(name).payload(it)));
        b.send(&messages.collect::<Vec<_>>());
        let worker = b.worker("w", name, None);
        b.advance(1);
        for payload in &payloads {
            b.ack(name, [payload]);
        }
        b.disconnect(worker);
    }
    assert!(b.h.engine.next_deadline().is_some(), "no pass will trim");
    b.advance(2_000);
    assert_bytes(&b, "after use");
    b.restart(0);
    assert_bytes(&b, "after a restart");
}

#[test]
fn an_empty_amqp_queue_takes_under_2_kib() {
    let declare = |b: &mut Broker, name: &str| {
        let client = b.client();
        b.declared(client, durable(name));
    };
    assert_small(declare, |message| message.ttl(60_000).delay(1));
}

#[test]
fn an_empty_fila_queue_and_its_dead_letter_queue_take_under_2_kib() {
    assert_small(|b, name| b.h.create(queue(name)), |message| message);
}

#[test]
fn a_trimmed_queue_keeps_its_order_and_its_deduplication_keys() {
    let mut b = Broker::with(QueueSpec {
        ordering: Ordering::Queue,
        dedup_window_ms: 60_000,
        ..queue("jobs")
    });
    b.worker("w", "jobs", None);
    b.send(&[job("a").idempotency("k")]);
    b.ack("jobs", ["a"]);
    b.advance(2_000);
    let results = b.publish(&[job("b").idempotency("k"), job("c"), job("d")]);
    assert_eq!(results, ["=a", "c", "d"]);
    b.run();
    assert_eq!(b.got(), ["w: a", "w: c"]);
}
