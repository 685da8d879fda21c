//! Describing consumers to operators.

use tanda_model::manage::consumers::{
    CONSUMERS_MAX, ConsumerInfo, ConsumerStatus, ConsumersOfConnection, ConsumersOfQueue, Cursor,
    ListConsumers,
};
use tanda_model::{AdminCall, ConnRequest, Held, PoolChange, Request, SubscribeSpec, VhostId};
use tanda_wire::amqp::Value;

use crate::harness::build;
use crate::scenarios::broker::{Broker, jobs, queue};
use crate::scenarios::declared::{broker, consume, durable, with_args};

fn ask<C: AdminCall>(b: &mut Broker, call: C) -> C::Reply {
    C::from_reply(b.admin(call.into_request())).unwrap()
}

fn consumers(b: &mut Broker) -> Vec<ConsumerInfo> {
    let call = ConsumersOfQueue {
        vhost: VhostId::DEFAULT,
        queue: "jobs".to_owned(),
        max: 10,
    };
    ask(b, call).unwrap().consumers
}

fn statuses(b: &mut Broker) -> Vec<ConsumerStatus> {
    consumers(b).iter().map(|it| it.status).collect()
}

/// Each consumer's number of unacknowledged messages, and the name of the oldest.
fn unacked(b: &mut Broker) -> Vec<String> {
    let all = consumers(b);
    let line = |it: &ConsumerInfo| {
        let oldest = it.oldest_unacked.map_or("-", |it| b.name_of(it.id));
        format!("{} {oldest}", it.unacked)
    };
    all.iter().map(line).collect()
}

#[test]
fn a_consumer_at_its_prefetch_names_its_oldest_unacked_message() {
    let mut b = broker();
    let c = b.client();
    b.declared(c, durable("jobs"));
    let spec = SubscribeSpec {
        tag: "worker".to_owned(),
        channel: 7,
        ..consume("jobs", Some(3))
    };
    b.consumer(c, "w", spec);
    assert_eq!(statuses(&mut b), [ConsumerStatus::Ready]);
    b.send(&jobs(["a", "b", "c", "d"]));
    let delivered_at = b.now();
    b.advance(5_000);
    let it = consumers(&mut b).remove(0);
    assert_eq!((&*it.tag, it.conn, it.channel), ("worker", c, 7));
    assert_eq!(it.prefetch, Some(3));
    assert_eq!(it.status, ConsumerStatus::AtPrefetch);
    assert_eq!(it.oldest_unacked.unwrap().since, delivered_at);
    assert_eq!(unacked(&mut b), ["3 a"]);
    // The entry of `b` goes stale.
    b.ack("jobs", ["b", "a"]);
    assert_eq!(unacked(&mut b), ["1 c"]);
}

#[test]
fn timed_leases_count_until_they_are_settled_or_expire() {
    let mut b = Broker::with(queue("jobs"));
    b.worker("v", "jobs", Some(2));
    b.worker("w", "jobs", Some(1));
    b.send(&jobs(["a", "b", "c"]));
    assert_eq!(unacked(&mut b), ["2 a", "1 b"]);
    b.ack("jobs", ["a"]);
    assert_eq!(unacked(&mut b), ["1 c", "1 b"]);
    b.advance(3_600_000);
    assert_eq!(unacked(&mut b), ["0 -", "0 -"]);
}

#[test]
fn the_status_says_why_a_consumer_takes_nothing() {
    let mut b = broker();
    let c = b.client();
    let single = [("x-single-active-consumer", Value::Bool(true))];
    b.declared(c, with_args("jobs", &single));
    let set = PoolChange::Set { limit: 1, left: 1 };
    b.handle(Request::Conn(c, ConnRequest::Pool(1, set)));
    let pooled = SubscribeSpec {
        pool: Some(1),
        ..consume("jobs", None)
    };
    let first = b.consumer(c, "v", pooled);
    let slow = b.connect(build::conn_limits(1, 1));
    b.consumer(slow, "w", consume("jobs", None));
    b.send(&jobs(["a", "b"]));
    let expected = [ConsumerStatus::AtSharedPrefetch, ConsumerStatus::Standby];
    assert_eq!(statuses(&mut b), expected);
    assert_eq!(consumers(&mut b)[0].shared_prefetch, Some(1));
    b.cancel(first, Held::Keep);
    assert_eq!(statuses(&mut b), [ConsumerStatus::Standby]);
    let (conn, channel) = (c, None);
    assert_eq!(ask(&mut b, ConsumersOfConnection { conn, channel }), []);
    b.leave(c);
    assert_eq!(statuses(&mut b), [ConsumerStatus::NotReading]);
}

#[test]
fn slices_list_each_consumer_once_although_others_leave() {
    let mut b = broker();
    let c = b.connect(build::conn_limits(1 << 30, u32::MAX));
    b.declared(c, durable("jobs"));
    b.declared(c, durable("mail"));
    let first = b.consumer(c, "w", consume("jobs", None));
    b.consumer(c, "w", consume("mail", None));
    b.h.checking_once(|h| {
        for _ in 0..CONSUMERS_MAX {
            h.subscribe_with(c, consume("jobs", None));
        }
    });
    let slice = |b: &mut Broker, vhost, from| ask(b, ListConsumers { vhost, from });
    let head = slice(&mut b, None, Cursor::default());
    assert_eq!(head.consumers.len(), CONSUMERS_MAX);
    b.cancel(first, Held::Requeue);
    let rest = slice(&mut b, None, head.next.unwrap());
    let queues: Vec<&str> = rest.consumers.iter().map(|it| &*it.queue).collect();
    assert_eq!((queues, rest.next), (vec!["jobs", "mail"], None));
    assert!(!head.consumers.contains(&rest.consumers[0]));
    let other = slice(&mut b, Some(VhostId(9)), Cursor::default());
    assert_eq!(other.consumers, []);
}
