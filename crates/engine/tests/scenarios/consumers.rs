//! Consumers: credit, round-robin, and connections that do not read.

use tanda_model::{
    ConnRequest, DeliveryItem, Event, LeaseMode, QueueEvent, Request, SubId, SubRequest,
    SubscribeError,
};

use crate::harness::build;
use crate::scenarios::broker::{Broker, job, jobs, queue};

fn many(count: usize) -> Vec<crate::harness::Msg> {
    (0..count).map(|n| job(&n.to_string())).collect()
}

#[test]
fn nothing_is_delivered_without_credit() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", Some(0));
    b.send(&jobs(["a", "b", "c"]));
    assert_eq!(b.got(), Vec::<String>::new());
    b.grant(w, 0);
    assert_eq!(b.got(), Vec::<String>::new());
    b.grant(w, 2);
    assert_eq!(b.got(), ["w: a b"]);
    // An ack gives no credit.
    b.ack("jobs", ["a", "b"]);
    assert_eq!(b.got(), Vec::<String>::new());
    b.grant(w, 1);
    assert_eq!(b.got(), ["w: c"]);
}

#[test]
fn credit_adds_up() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", Some(2));
    b.grant(w, 3);
    b.grant(w, 4);
    b.send(&many(20));
    assert_eq!(b.order().len(), 9);
    assert_eq!(b.held("jobs"), (11, 9));
}

#[test]
fn credit_saturates() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", Some(u32::MAX - 1));
    for _ in 0..3 {
        b.grant(w, u32::MAX);
    }
    b.send(&many(50));
    assert_eq!(b.order().len(), 50);
}

#[test]
fn unlimited_stays_unlimited() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", None);
    b.grant(w, 1);
    b.send(&many(50));
    assert_eq!(b.order().len(), 50);
}

#[test]
fn credit_for_an_unknown_subscription_is_ignored() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", Some(0));
    b.unsubscribe(w);
    b.send(&jobs(["a"]));
    b.grant(w, 5);
    b.unsubscribe(w);
    b.disconnect(w);
    b.grant(w, 5);
    assert_eq!(b.got(), Vec::<String>::new());
    assert_eq!(b.held("jobs"), (1, 0));
    assert_eq!(b.counts("jobs").active_consumers, 0);
}

#[test]
fn consumers_take_turns() {
    let mut b = Broker::with(queue("jobs"));
    b.worker("u", "jobs", None);
    b.worker("v", "jobs", Some(2));
    b.worker("w", "jobs", Some(0));
    b.send(&jobs(["a", "b", "c", "d", "e", "f"]));
    assert_eq!(b.got(), ["u: a c e f", "v: b d"]);
}

#[test]
fn a_subscription_says_why_it_is_refused() {
    let mut b = Broker::with(queue("jobs"));
    let conn = b.connect(build::conn_limits(1 << 20, 2));
    let ask = |b: &mut Broker, token, queue: &str| {
        let spec = build::subscribe_spec(queue, None, LeaseMode::Timed, Vec::new());
        let sub = SubId { conn, token };
        b.handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
        match b.out.remove(0).event {
            Event::Queue(_, QueueEvent::Subscribed(..)) => Ok(()),
            Event::Queue(_, QueueEvent::SubscribeFailed(error)) => Err(error),
            other => panic!("not {other:?}"),
        }
    };
    assert_eq!(ask(&mut b, 1, "none"), Err(SubscribeError::QueueNotFound));
    assert_eq!(ask(&mut b, 1, "jobs"), Ok(()));
    assert_eq!(ask(&mut b, 1, "jobs.dlq"), Err(SubscribeError::TokenInUse));
    assert_eq!(ask(&mut b, 2, "jobs.dlq"), Ok(()));
    assert_eq!(
        ask(&mut b, 3, "jobs"),
        Err(SubscribeError::TooMany { max: 2 })
    );
    b.unsubscribe(SubId { conn, token: 1 });
    assert_eq!(ask(&mut b, 1, "jobs"), Ok(()));
}

/// A connection whose outbound budget fits `messages` test messages, and the cost of one.
fn narrow(b: &mut Broker, messages: u64) -> (tanda_model::ConnId, u64) {
    // Two header bytes, four of the payload's length, one of payload.
    let each = DeliveryItem::OVERHEAD_BYTES + 7;
    let conn = b.connect(build::conn_limits(each * messages, 8));
    (conn, each)
}

#[test]
fn a_connection_that_does_not_drain_is_passed_over() {
    let mut b = Broker::with(queue("jobs"));
    let (conn, each) = narrow(&mut b, 2);
    let slow = b.worker_on(conn, "slow", "jobs", (None, LeaseMode::Timed));
    b.worker("w", "jobs", None);
    b.send(&jobs(["a", "b", "c", "d", "e", "f"]));
    assert_eq!(b.got(), ["slow: a c", "w: b d e f"]);
    // Draining half frees capacity for one message.
    let drained = |bytes| Request::Conn(conn, ConnRequest::Drained(bytes));
    b.handle(drained(each));
    b.send(&jobs(["g", "h", "i"]));
    assert_eq!(b.got(), ["w: g i", "slow: h"]);
    b.unsubscribe(slow);
}

#[test]
fn a_full_connection_does_not_lose_its_turn_for_ever() {
    let mut b = Broker::with(queue("jobs"));
    let (conn, each) = narrow(&mut b, 1);
    b.worker_on(conn, "slow", "jobs", (None, LeaseMode::Timed));
    b.send(&jobs(["a", "b", "c"]));
    assert_eq!(b.got(), ["slow: a"]);
    for expected in ["slow: b", "slow: c"] {
        b.handle(Request::Conn(conn, ConnRequest::Drained(each)));
        b.run();
        assert_eq!(b.got(), [expected]);
    }
    // Reporting too many drained bytes must not add capacity.
    b.handle(Request::Conn(conn, ConnRequest::Drained(100 * each)));
    b.send(&jobs(["d", "e"]));
    assert_eq!(b.got(), ["slow: d"]);
}

#[test]
fn subscriptions_share_their_connections_outbound_budget() {
    let mut b = Broker::with(queue("jobs"));
    b.h.create(queue("other"));
    let (conn, each) = narrow(&mut b, 3);
    b.worker_on(conn, "one", "jobs", (None, LeaseMode::Timed));
    b.worker_on(conn, "two", "other", (None, LeaseMode::Timed));
    b.send(&jobs(["a", "b", "c", "d"]));
    let mut x = job("x");
    x.queue = "other".to_owned();
    b.send(&[x]);
    assert_eq!(b.got(), ["one: a b c"]);
    b.handle(Request::Conn(conn, ConnRequest::Drained(2 * each)));
    b.run();
    assert_eq!(b.got(), ["two: x", "one: d"]);
}

#[test]
fn one_large_message_may_exceed_the_outbound_budget() {
    let mut b = Broker::with(queue("jobs"));
    let (conn, _) = narrow(&mut b, 1);
    b.worker_on(conn, "slow", "jobs", (None, LeaseMode::Timed));
    let large = "x".repeat(10_000);
    b.send(&[job(&large), job("a")]);
    assert_eq!(b.got(), [format!("slow: {large}")]);
}
