//! A backup's pause delays deliveries, and changes nothing else about them.

use tanda_model::{
    LeaseMode, MissingThrottleKey, Request, SubId, SubRequest, SubscribeSpec, ThrottleLimit,
    ThrottleSpec,
};

use crate::node::backup::{numbers, send};
use crate::node::reclaim::delete;
use crate::support::{CONSUMER, World, named, sub};

/// Subscribes to five messages during a pause.
fn paused(lease: LeaseMode, throttles: Vec<ThrottleSpec>) -> (World, SubId) {
    let mut world = World::new();
    world.create(named("q"));
    world.create(named("filler"));
    send(&mut world, 0..5);
    world.node.pause_outputs(world.now, true);
    let sub = sub(CONSUMER, 1);
    let spec = SubscribeSpec {
        queue: "q".to_owned(),
        lease,
        throttles,
        ..SubscribeSpec::default()
    };
    world.handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
    world.run_until_idle();
    (world, sub)
}

fn received(world: &mut World, sub: SubId) -> Vec<usize> {
    world.run_until_idle();
    let bodies = world.received(sub).into_iter().map(|it| it.payload);
    numbers(&Vec::from_iter(bodies))
}

#[test]
fn a_throttle_counts_a_delivery_from_the_end_of_the_pause() {
    let throttle = ThrottleSpec {
        name: "api".to_owned(),
        limits: vec![ThrottleLimit {
            max_deliveries: 2,
            window_ms: 500,
        }],
        key: Vec::new(),
        missing: MissingThrottleKey::Unthrottled,
        counts: tanda_model::ThrottleUnit::Deliveries,
    };
    let (mut world, sub) = paused(LeaseMode::Timed, vec![throttle]);
    world.pass(1_900, 100);
    assert_eq!(received(&mut world, sub), [0; 0]);
    world.node.pause_outputs(world.now, false);
    world.pass(499, 10);
    assert_eq!(received(&mut world, sub), [0, 1]);
    world.pass(400, 10);
    assert_eq!(received(&mut world, sub), [2, 3]);
}

#[test]
fn the_sweep_keeps_only_the_segment_that_a_paused_delivery_needs() {
    let (mut world, sub) = paused(LeaseMode::NoAck, Vec::new());
    for _ in 0..20 {
        world.publish("filler", &vec![vec![1; 5_000]; 10]);
        world.run_until_idle();
    }
    let used_bytes = world.disk.used_bytes();
    delete(&mut world, "filler");
    world.node.store_mut().want_snapshot();
    world.pass(1_900, 100);
    assert!(world.disk.used_bytes() < used_bytes - (256 << 10));
    assert_eq!(received(&mut world, sub), [0; 0]);
    world.node.pause_outputs(world.now, false);
    assert_eq!(received(&mut world, sub), [0, 1, 2, 3, 4]);
}
