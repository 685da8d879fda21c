//! Unsent deliveries are requeued at their original position without counting an attempt.

use crate::support::{CONSUMER, OTHER, World, named, sub};
use tanda_model::{ConnRequest, QueueSpec, Request, SubRequest};

fn world_with(messages: u8) -> World {
    let mut world = World::new();
    world.create(QueueSpec {
        max_attempts: 1,
        ..named("jobs")
    });
    let payloads: Vec<Vec<u8>> = (0..messages).map(|n| vec![n; 20]).collect();
    world.publish("jobs", &payloads);
    world.run_until_idle();
    world.take();
    world
}

/// All messages reach another connection, in order, as first deliveries.
fn assert_all_go_to_another(world: &mut World, messages: u8) {
    let other = sub(OTHER, 4);
    world.subscribe(other, "jobs", None);
    world.run_until_idle();
    let received = world.received(other);
    let order: Vec<u8> = received.iter().map(|m| m.payload[0]).collect();
    assert_eq!(order, (0..messages).collect::<Vec<u8>>());
    for message in received {
        assert_eq!(message.attempts, 1);
    }
}

#[test]
fn a_disconnect_requeues_unreleased_deliveries() {
    let mut world = world_with(4);
    world.subscribe(sub(CONSUMER, 9), "jobs", None);
    world.run();
    assert!(world.node.stats().waiting_effects > 0);
    world.handle(Request::Conn(CONSUMER, ConnRequest::Disconnect));
    world.run_until_idle();
    assert_eq!(world.received(sub(CONSUMER, 9)), []);
    assert_eq!(world.node.stats().returned_messages, 4);
    assert_all_go_to_another(&mut world, 4);
}

#[test]
fn an_unsubscribe_requeues_unreleased_deliveries() {
    let mut world = world_with(4);
    let consumer = sub(CONSUMER, 9);
    world.subscribe(consumer, "jobs", None);
    world.run();
    world.handle(Request::Sub(
        consumer,
        SubRequest::Unsubscribe(tanda_model::Held::Requeue),
    ));
    world.run_until_idle();
    assert_eq!(world.received(consumer), []);
    assert_eq!(world.node.stats().returned_messages, 4);
    assert_all_go_to_another(&mut world, 4);
}

#[test]
fn released_but_undrained_deliveries_are_requeued() {
    let mut world = world_with(4);
    world.subscribe(sub(CONSUMER, 9), "jobs", None);
    world.run();
    let outcome = world.node.take_flush().unwrap().run();
    world.node.on_flushed(world.now, outcome);
    world.handle(Request::Conn(CONSUMER, ConnRequest::Disconnect));
    assert_eq!(world.received(sub(CONSUMER, 9)), []);
    assert_eq!(world.node.stats().returned_messages, 4);
    assert_all_go_to_another(&mut world, 4);
}

#[test]
fn sent_deliveries_are_not_requeued() {
    let mut world = world_with(4);
    let consumer = sub(CONSUMER, 9);
    world.subscribe(consumer, "jobs", Some(2));
    world.run_until_idle();
    assert_eq!(world.received(consumer).len(), 2);
    world.handle(Request::Conn(CONSUMER, ConnRequest::Disconnect));
    world.run_until_idle();
    assert_eq!(world.node.stats().returned_messages, 0);
    let stats = world.stats("jobs");
    assert_eq!((stats.counts.depth, stats.counts.in_flight), (2, 2));
}

#[test]
fn a_return_survives_a_crash() {
    let mut world = world_with(3);
    world.subscribe(sub(CONSUMER, 9), "jobs", None);
    world.run();
    world.handle(Request::Conn(CONSUMER, ConnRequest::Disconnect));
    world.run_until_idle();
    let mut world = crate::support::crash_and_reopen(world, 1);
    assert_all_go_to_another(&mut world, 3);
}

#[test]
fn a_requeued_delivery_restores_budget_and_credit() {
    // The connection's budget holds one message, so the returned message must free it.
    let mut world = world_with(2);
    let first = sub(CONSUMER, 9);
    world.subscribe(first, "jobs", Some(1));
    world.run();
    world.handle(Request::Sub(
        first,
        SubRequest::Unsubscribe(tanda_model::Held::Requeue),
    ));
    let second = sub(CONSUMER, 10);
    world.subscribe(second, "jobs", None);
    world.run_until_idle();
    let order: Vec<u8> = world
        .received(second)
        .iter()
        .map(|m| m.payload[0])
        .collect();
    assert_eq!(order, [0, 1]);
}
