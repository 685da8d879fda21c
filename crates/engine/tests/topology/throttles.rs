//! Throttles in several virtual hosts.

use tanda_model::{
    AdminCall, ConnId, EngineConfig, LeaseMode, Limits, QueueSpec, SubscribeSpec, ThrottleName,
    ThrottleSpec, ThrottleStats, VhostId, admin::admin_call,
};
use tanda_wire::amqp::Value;

use crate::harness::delivered_ids;
use crate::scenarios::throttles::{by_header, patient, per};
use crate::topology::vhosts::create;
use crate::topology::world::{Msg, World};

const WINDOW_MS: u64 = 60_000;

/// The virtual hosts "a" and "b", each with ten messages in a queue "jobs".
fn two_vhosts(config: EngineConfig) -> (World, [VhostId; 2]) {
    let mut w = World::with(config);
    let vhosts = ["a", "b"].map(|name| create(&mut w, name));
    for vhost in vhosts {
        w.h.create(QueueSpec {
            vhost,
            ..patient("jobs")
        });
        for n in 0..10 {
            let headers = &[("n", Value::I32(n))];
            w.publish(&Msg {
                key: "jobs",
                vhost,
                headers,
                ..Msg::default()
            });
        }
    }
    (w, vhosts)
}

/// Subscribes, and counts the deliveries.
fn consume(w: &mut World, vhost: VhostId, throttle: ThrottleSpec) -> usize {
    let conn = ConnId(100 + u64::from(w.h.token()));
    w.h.connect(conn);
    let spec = SubscribeSpec {
        vhost,
        queue: "jobs".to_owned(),
        lease: LeaseMode::Timed,
        throttles: vec![throttle],
        ..SubscribeSpec::default()
    };
    w.h.subscribe_with(conn, spec);
    advance(w, 0)
}

fn advance(w: &mut World, ms: u64) -> usize {
    delivered_ids(&w.h.advance(ms)).len()
}

fn api(max: u64) -> ThrottleSpec {
    per("api", max, WINDOW_MS)
}

fn stats(w: &mut World, name: &str) -> Option<ThrottleStats> {
    let call = admin_call::ThrottleStats {
        name: name.to_owned(),
        top_buckets: 10,
    };
    admin_call::ThrottleStats::from_reply(w.h.admin(call.into_request()))?.ok()
}

#[test]
fn each_virtual_host_has_its_own_limits_and_key() {
    let (mut w, [a, b]) = two_vhosts(EngineConfig {
        fila_vhost: "b".to_owned(),
        ..EngineConfig::default()
    });
    assert_eq!(consume(&mut w, a, api(2)), 2);
    assert_eq!(consume(&mut w, b, by_header(api(7), "absent")), 7);
    for (name, vhost) in [("api", Some(b)), ("api@a", Some(a)), ("api@/", None)] {
        let found = stats(&mut w, name);
        assert_eq!(
            found.and_then(|it| ThrottleName::parse(&it.summary.name).vhost),
            vhost
        );
    }
}

#[test]
fn no_name_reaches_the_throttle_of_another_virtual_host() {
    let (mut w, [a, b]) = two_vhosts(EngineConfig::default());
    let qualified = ThrottleName {
        name: "api",
        vhost: Some(b),
    };
    assert_eq!(
        consume(&mut w, a, per(&qualified.to_string(), 1, WINDOW_MS)),
        1
    );
    assert_eq!(consume(&mut w, a, per("api@b", 1, WINDOW_MS)), 0);
    assert_eq!(consume(&mut w, b, api(5)), 5);
}

#[test]
fn a_change_of_the_option_resets_no_bucket() {
    for was_broker_wide in [true, false] {
        let (mut w, [a, b]) = two_vhosts(EngineConfig {
            has_broker_wide_throttles: was_broker_wide,
            ..EngineConfig::default()
        });
        assert_eq!(consume(&mut w, a, api(2)), 2);
        advance(&mut w, 1_000);
        w.h.config.has_broker_wide_throttles = !was_broker_wide;
        w.h.restart(0);
        assert_eq!(consume(&mut w, a, api(3)), 1);
        advance(&mut w, 1_000);
        w.h.take_snapshot();
        w.h.restart(0);
        assert_eq!(consume(&mut w, a, api(3)), 0);
        assert_eq!(stats(&mut w, "api").unwrap().buckets[0].counted, [3]);
        assert_eq!(advance(&mut w, WINDOW_MS - 2_001), 0);
        assert_eq!(advance(&mut w, 1), 2);
        assert_eq!(
            consume(&mut w, b, api(3)),
            if was_broker_wide { 3 } else { 0 }
        );
    }
}

#[test]
fn a_virtual_host_gets_buckets_although_another_has_filled_the_limit() {
    let (mut w, [a, b]) = two_vhosts(EngineConfig {
        limits: Limits {
            throttle_buckets_max: 6,
            ..Limits::default()
        },
        ..EngineConfig::default()
    });
    assert_eq!(consume(&mut w, a, by_header(api(1), "n")), 6);
    assert_eq!(consume(&mut w, b, by_header(api(1), "n")), 2);
}
