//! Replicas drop a deduplication key soon after the leader, and never before it.

use tanda_engine::{Replica, describe_snapshot};
use tanda_model::manage::policy::SetPolicy;
use tanda_model::{
    AdminCall, ApplyTo, CLUSTER_VERSION_MIN, EngineConfig, Lsn, Millis, Policy, PolicyKind, Request,
};

use super::{VHOST, table};
use crate::harness::{Harness, build};
use crate::scenarios::broker::{Broker, CLIENT, job};

fn broker(window_ms: u64) -> Broker {
    let mut b = Broker::over(Harness::with_config(EngineConfig::default()));
    b.define_queue("jobs", &format!("dedup-window={window_ms}"))
        .unwrap();
    b
}

/// Logs the policy. The leader applies it in its next pass.
fn set_window(b: &mut Broker, ms: u64) {
    let policy = Policy {
        name: "p".to_owned(),
        pattern: "^jobs$".to_owned(),
        apply_to: ApplyTo::All,
        priority: 0,
        definition: table("", &format!("dedup-window={ms}")),
    };
    let set = SetPolicy {
        vhost: VHOST,
        kind: PolicyKind::Regular,
        policy,
    };
    b.handle(Request::Admin {
        reply: build::reply_to(CLIENT, 0),
        request: set.into_request(),
    });
}

fn add_keys(b: &mut Broker, keys: core::ops::Range<u32>) {
    let messages: Vec<_> = keys
        .map(|it| job("a").idempotency(&it.to_string()))
        .collect();
    b.h.publish_ids(&messages);
    b.admin(build::purge_queue("jobs"));
}

fn keys_of(mut replica: Replica) -> usize {
    let lines = describe_snapshot(&replica.snapshot(Lsn::ZERO), Millis(0)).unwrap();
    lines.iter().filter(|it| it.contains("KeyImage")).count()
}

fn follower_keys(b: &mut Broker) -> usize {
    let mut follower = b.h.replica(Lsn::ZERO, &[], false);
    while follower.sweep() {}
    keys_of(follower)
}

#[test]
fn a_shorter_window_frees_the_keys_of_followers_without_further_traffic() {
    let mut b = broker(86_400_000);
    add_keys(&mut b, 0..3_000);
    set_window(&mut b, 100);
    b.advance(99);
    assert_eq!(follower_keys(&mut b), 3_000);
    b.advance(1);
    assert_eq!(follower_keys(&mut b), 0);
}

#[test]
fn replay_has_every_live_key_and_few_others() {
    let mut b = broker(40);
    for key in 0..120 {
        b.h.now = b.h.now.after_ms(1);
        add_keys(&mut b, key..key + 1);
        let live = (key as usize + 1).min(40);
        let keys = keys_of(b.h.replica(Lsn::ZERO, &[], false));
        assert!(
            (live..live + 16).contains(&keys),
            "{keys} keys, {live} live"
        );
        b.h.assert_replicated();
    }
}

#[test]
fn a_window_that_the_leader_never_applies_expires_no_key() {
    let mut b = broker(100);
    set_window(&mut b, 60_000);
    b.run();
    add_keys(&mut b, 0..50);
    b.advance(1_000);
    set_window(&mut b, 100);
    assert_eq!(follower_keys(&mut b), 50);
    set_window(&mut b, 60_000);
    b.run();
    b.restart(0);
    assert_eq!(follower_keys(&mut b), 50);
}

#[test]
fn a_longer_window_brings_no_expired_key_back() {
    let mut b = broker(100);
    add_keys(&mut b, 0..1);
    b.advance(50);
    add_keys(&mut b, 1..2);
    b.advance(50);
    set_window(&mut b, 60_000);
    b.run();
    b.restart(0);
    assert_eq!(follower_keys(&mut b), 1);
    add_keys(&mut b, 0..1);
}

#[test]
fn an_expired_key_is_free_before_its_turn_to_be_dropped() {
    let mut b = broker(100);
    add_keys(&mut b, 0..100);
    b.h.now = b.h.now.after_ms(100);
    add_keys(&mut b, 50..51);
    assert_eq!(follower_keys(&mut b), 1);
    b.restart(0);
}

#[test]
fn the_first_engine_after_an_earlier_cluster_version_logs_an_expiry_for_each_queue() {
    for (version, expected) in [(CLUSTER_VERSION_MIN, 0), (CLUSTER_VERSION_MIN - 1, 71)] {
        let mut b = broker(60_000);
        // More queues than one slice has.
        for n in 0..70 {
            b.define_queue(&format!("other-{n}"), "").unwrap();
        }
        add_keys(&mut b, 0..3);
        let expiries = |b: &Broker| {
            let kinds =
                b.h.journal
                    .records
                    .iter()
                    .map(|it| tanda_engine::record_kind(&it.1));
            kinds.filter(|it| *it == "Remembered").count()
        };
        let before = expiries(&b);
        b.h.config.cluster_version = version;
        b.h.restart_unchecked(0);
        b.advance(1_000);
        assert_eq!(expiries(&b) - before, expected);
        assert_eq!(follower_keys(&mut b), 3);
    }
}
