//! However messages are requeued into a full queue, the length limit holds and the oldest are
//! dropped.

use tanda_model::{ConnId, Held, LeaseMode, SubId, SubscribeSpec};
use tanda_wire::amqp::Value;

use crate::harness::build;
use crate::scenarios::broker::{Broker, NACK, jobs};
use crate::scenarios::declared::{REQUEUE, broker, consume, with_args};

/// A consumer takes `a` and `b`; `c` and `d` then fill the queue.
fn full(taking: impl FnOnce(&mut Broker, ConnId) -> SubId) -> (Broker, SubId) {
    let mut b = broker();
    let c = b.client();
    b.declared(c, with_args("jobs", &[("x-max-length", Value::I32(2))]));
    b.send(&jobs(["a", "b"]));
    let sub = taking(&mut b, c);
    assert_eq!(b.held("jobs"), (0, 2));
    b.publish(&jobs(["c", "d"]));
    assert_eq!(b.held("jobs"), (2, 2));
    (b, sub)
}

fn consumer(b: &mut Broker, conn: ConnId) -> SubId {
    b.consumer(conn, "w", consume("jobs", Some(2)))
}

/// Asserts that only the newest two remain.
fn check(mut b: Broker) {
    assert_eq!(b.held("jobs"), (2, 0));
    let c = b.client();
    assert_eq!(b.get(c, "jobs"), ("c".to_owned(), 1));
    assert_eq!(b.get(c, "jobs"), ("d".to_owned(), 0));
}

#[test]
fn requeued_by_its_consumer() {
    let (mut b, _) = full(consumer);
    b.settle("jobs", &[("a", REQUEUE), ("b", REQUEUE)]);
    check(b);
}

#[test]
fn requeued_on_disconnect() {
    let (mut b, sub) = full(consumer);
    b.disconnect(sub);
    check(b);
}

#[test]
fn requeued_on_consumer_timeout() {
    let (mut b, _) = full(|b, conn| {
        let limited = SubscribeSpec {
            ack_timeout_ms: Some(1_000),
            ..consume("jobs", Some(2))
        };
        b.consumer(conn, "w", limited)
    });
    b.advance(1_000);
    check(b);
}

#[test]
fn requeued_as_undelivered() {
    let (mut b, sub) = full(consumer);
    // Prevent further deliveries.
    b.cancel(sub, Held::Keep);
    b.undelivered(sub);
    b.run();
    check(b);
}

#[test]
fn requeued_as_undelivered_get() {
    let mut got = Vec::new();
    let (mut b, sub) = full(|b, conn| {
        for _ in 0..2 {
            let spec = build::get_spec("jobs");
            got.extend(b.get_with(conn, spec).unwrap().batch);
        }
        SubId { conn, token: 0 }
    });
    for batch in got {
        let (now, h) = (b.h.now, &mut b.h);
        h.engine.undelivered(now, &mut h.journal, sub.conn, &batch);
    }
    b.run();
    check(b);
}

fn fila_worker(b: &mut Broker, _: ConnId) -> SubId {
    b.worker_as("w", "jobs", Some(2), LeaseMode::Timed)
}

#[test]
fn requeued_on_lease_expiry() {
    let (mut b, _) = full(fila_worker);
    b.advance(60_000);
    check(b);
}

#[test]
fn requeued_on_failure() {
    let (mut b, _) = full(fila_worker);
    b.settle("jobs", &[("a", NACK), ("b", NACK)]);
    b.advance(60_000);
    check(b);
}

#[test]
fn requeued_in_a_transaction() {
    let (mut b, _) = full(consumer);
    super::transactions::commit(&mut b, &[], &[("a", REQUEUE), ("b", REQUEUE)]);
    check(b);
}
