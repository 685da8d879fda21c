//! The only group that declares a throttle owns it, and no handover loses a delivery.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng;
use tanda_model::cluster::call::{CallKind, Order};
use tanda_model::{Held, QueueRequest, Request, SubRequest};

use super::network::Network;
use super::throttles::{SUB, assert_within_limits, measure, network, publish, subscribe};
use crate::harness::random::Random;
use crate::harness::{CONN, Msg, batch, build};
use crate::scenarios::throttles::{and, by_key, per};

fn cancel(net: &mut Network, group: usize) {
    net.handle(
        group,
        Request::Sub(SUB, SubRequest::Unsubscribe(Held::Keep)),
    );
}

fn recalls(net: &Network) -> usize {
    let calls = net.calls.iter().map(|(_, it)| &it.0);
    calls
        .filter(|it| {
            matches!(
                it,
                CallKind::Order {
                    order: Order::RecallThrottle(..),
                    ..
                }
            )
        })
        .count()
}

/// Long keys spread the history of a few hundred tenants over several chunks.
fn publish_for_tenants(net: &mut Network, queue: &str, tenants: usize, each: usize) {
    let message = |it| Msg::to(queue).key(&format!("{it:0200}"));
    let messages: Vec<_> = (0..tenants).map(message).collect();
    for _ in 0..each {
        let request = QueueRequest::Publish(batch(&messages));
        net.handle(
            net.home(queue),
            Request::Queue(build::reply_to(CONN, 0), request),
        );
    }
}

#[test]
fn an_owner_reaches_its_limits_for_every_tenant_without_the_meta_group() {
    for tenants in [1, 300] {
        let mut net = network();
        publish_for_tenants(&mut net, "a", tenants, 18);
        subscribe(&mut net, 1, &by_key(and(per("api", 1, 100), 500, 60_000)));
        net.advance(700);
        net.unreachable = Some(0);
        assert_eq!(measure(&mut net, 1_000).len(), 10 * tenants);
    }
}

#[test]
fn every_bucket_follows_its_throttle_although_a_leader_changes_meanwhile() {
    for (step, restarted) in (0..12).zip([0, 1, 2].into_iter().cycle()) {
        let mut net = network();
        let throttle = by_key(per("api", 2, 600_000));
        publish_for_tenants(&mut net, "a", 400, 1);
        subscribe(&mut net, 1, &throttle);
        assert_eq!(measure(&mut net, 1_000).len(), 400);
        cancel(&mut net, 1);
        publish_for_tenants(&mut net, "b", 400, 2);
        subscribe(&mut net, 2, &throttle);
        net.advance(60 * step);
        net.restart(restarted);
        if restarted == 2 {
            subscribe(&mut net, 2, &throttle);
        }
        net.advance(4_000);
        assert_eq!(net.deliveries.len(), 800, "step {step}");
        assert!(recalls(&net) > 2);
    }
}

#[test]
fn a_large_limit_counts_each_delivery_once_after_several_handovers() {
    let mut net = network();
    let throttle = per("api", 1_100, 600_000);
    for (group, expected) in [(1, 300), (2, 300), (1, 300), (3, 200)] {
        publish(&mut net, group, 300);
        subscribe(&mut net, group, &throttle);
        assert_eq!(measure(&mut net, 2_000).len(), expected);
        cancel(&mut net, group);
    }
}

#[test]
fn repeated_elections_count_a_delivery_without_a_release_time_once() {
    for pause_ms in [500, 5_000] {
        let mut net = network();
        let throttle = per("api", 9, 600_000);
        publish(&mut net, 1, 3);
        subscribe(&mut net, 1, &throttle);
        assert!((0..100).any(|_| measure(&mut net, 10).len() == 3));
        for _ in 0..3 {
            net.restart(1);
            net.advance(pause_ms);
        }
        publish(&mut net, 1, 9);
        subscribe(&mut net, 1, &throttle);
        assert_eq!(measure(&mut net, 5_000).len(), 6);
    }
}

#[test]
fn a_window_that_contains_an_election_of_the_owner_keeps_its_limit() {
    for window_ms in [200, 1_000, 4_000] {
        let throttle = per("api", 5, window_ms);
        let mut late = 0;
        // The election comes at each stage between two bursts of deliveries.
        for offset_ms in [0, 50, 150, window_ms - 60, window_ms - 20, window_ms + 20] {
            for late_ms in [50, 2_000] {
                let mut net = network();
                publish(&mut net, 1, 150);
                subscribe(&mut net, 1, &throttle);
                net.advance(2 * window_ms);
                // Only an owner delivers without the meta group.
                net.unreachable = Some(0);
                net.advance(1_500);
                assert!((0..1_000).any(|_| !measure(&mut net, 5).is_empty()));
                net.unreachable = None;
                net.advance(offset_ms);
                late += net.depose(1, late_ms);
                subscribe(&mut net, 1, &throttle);
                assert!(measure(&mut net, 2_500 + 3 * window_ms).len() >= 15);
                assert_within_limits(&net.deliveries, &throttle);
            }
        }
        assert!(late > 0, "no election has interrupted a delivery");
    }
}

#[test]
fn a_new_leader_without_throttles_withdraws_those_of_its_predecessor() {
    let mut net = network();
    subscribe(&mut net, 1, &per("api", 1, 1_000));
    net.advance(1_000);
    net.unreachable = Some(0);
    cancel(&mut net, 1);
    net.advance(1_000);
    net.restart(1);
    net.unreachable = None;
    publish(&mut net, 2, 50);
    subscribe(&mut net, 2, &per("api", 100, 1_000));
    assert_eq!(measure(&mut net, 5_000).len(), 50);
}

#[test]
fn an_undeclared_throttle_returns_to_the_meta_group() {
    let mut net = network();
    let throttle = per("api", 3, 600_000);
    publish(&mut net, 1, 2);
    subscribe(&mut net, 1, &throttle);
    net.advance(1_000);
    cancel(&mut net, 1);
    net.advance(12_000);
    net.unreachable = Some(1);
    publish(&mut net, 2, 2);
    subscribe(&mut net, 2, &throttle);
    assert_eq!(measure(&mut net, 2_000).len(), 1);
}

/// The queue's group is briefly the only user, so it may become the owner while its jobs wait.
#[test]
fn a_queue_continues_after_the_only_worker_of_another_has_restarted() {
    for absent_ms in (0..300).step_by(20) {
        let (mut net, throttle) = (network(), per("api", 60, 400));
        for group in [1, 2] {
            publish(&mut net, group, 300);
            subscribe(&mut net, group, &throttle);
        }
        for _ in 0..400 {
            publish(&mut net, 1, 1);
            net.advance(25);
        }
        cancel(&mut net, 2);
        net.advance(1);
        publish(&mut net, 1, 100);
        net.advance(absent_ms);
        subscribe(&mut net, 2, &throttle);
        net.advance(5_000);
        assert_eq!(net.deliveries.len(), 1_100, "{absent_ms} ms");
        assert_within_limits(&net.deliveries, &throttle);
    }
}

#[test]
fn a_throttle_holds_across_handovers_and_failovers() {
    let mut recalled = 0;
    for seed in 0..16 {
        println!("seed {seed}");
        let mut random = Random(SplitMix64::seed_from_u64(seed));
        let mut throttle = per(
            "api",
            random.pick(&[1, 3, 10]),
            random.pick(&[30, 100, 700, 2_500]),
        );
        if random.chance(50) {
            let first = throttle.limits[0];
            throttle = and(throttle, 3 * first.max_deliveries, 5 * first.window_ms);
        }
        let mut net = network();
        let mut is_subscribed = [false; 4];
        for _ in 0..150 {
            let group = random.index(4);
            match random.below(40) {
                0..2 => {
                    net.restart(group);
                    if is_subscribed[group] {
                        subscribe(&mut net, group, &throttle);
                    }
                }
                2 => net.groups[group].take_snapshot(),
                3..5 => net.unreachable = random.chance(20).then_some(group),
                5..7 => net.read_ms = random.pick(&[0, 0, 0, 300, 2_500]),
                7..14 => net.extra_commit_ms[group] = random.pick(&[0, 0, 20, 150]),
                14..24 if is_subscribed[group] => {
                    is_subscribed[group] = false;
                    cancel(&mut net, group);
                }
                14..22 if group > 0 => {
                    is_subscribed[group] = true;
                    subscribe(&mut net, group, &throttle);
                }
                _ => publish(&mut net, group.max(1), random.below(12)),
            }
            net.advance(random.below(400));
        }
        net.unreachable = None;
        net.read_ms = 0;
        if !is_subscribed[1] {
            subscribe(&mut net, 1, &throttle);
        }
        publish(&mut net, 1, 1);
        assert!((0..60).any(|_| measure(&mut net, 1_000).iter().any(|it| it.group == 1)));
        assert_within_limits(&net.deliveries, &throttle);
        recalled += recalls(&net);
    }
    assert!(recalled > 16, "{recalled}");
}
