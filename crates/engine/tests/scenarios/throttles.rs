//! Throttles: at most N deliveries in any window of W, on one queue or several.

use tanda_model::{
    ConnRequest, EngineConfig, KeyKind, LeaseMode, MissingThrottleKey, QueueSpec, Request,
    Settlement, SubId, SubRequest, SubscribeError, ThrottleLimit, ThrottleSpec,
};

use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, fail, job, jobs, queue};

/// `name`: at most `max` deliveries in any `window_ms`.
pub(crate) fn per(name: &str, max: u64, window_ms: u64) -> ThrottleSpec {
    ThrottleSpec {
        name: name.to_owned(),
        limits: vec![ThrottleLimit {
            window_ms,
            max_deliveries: max,
        }],
        key: Vec::new(),
        missing: MissingThrottleKey::SharedBucket,
        counts: tanda_model::ThrottleUnit::Deliveries,
    }
}

/// Adds another limit.
pub(crate) fn and(mut throttle: ThrottleSpec, max: u64, window_ms: u64) -> ThrottleSpec {
    throttle.limits.push(ThrottleLimit {
        window_ms,
        max_deliveries: max,
    });
    throttle
}

/// Keys the throttle by a header.
pub(crate) fn by_header(mut throttle: ThrottleSpec, name: &str) -> ThrottleSpec {
    throttle.key.push(build::key_part(KeyKind::Header, name));
    throttle
}

/// Keys the throttle by fairness key.
pub(crate) fn by_key(mut throttle: ThrottleSpec) -> ThrottleSpec {
    throttle.key.push(build::key_part(KeyKind::FairnessKey, ""));
    throttle
}

/// Exempts messages that lack the key.
pub(crate) fn or_free(mut throttle: ThrottleSpec) -> ThrottleSpec {
    throttle.missing = MissingThrottleKey::Unthrottled;
    throttle
}

/// A queue with long leases.
pub(crate) fn patient(name: &str) -> QueueSpec {
    QueueSpec {
        lease_ms: 86_400_000,
        ..queue(name)
    }
}

/// A message under a fairness key.
pub(crate) fn of(key: &str, name: &str) -> Msg {
    job(name).key(key)
}

#[test]
fn no_window_exceeds_the_delivery_limit() {
    let mut b = Broker::with(queue("jobs"));
    b.throttled("w", "jobs", None, &[per("api", 2, 1_000)]);
    b.send(&jobs(["a"]));
    assert_eq!(b.got(), ["w: a"]);
    b.advance(600);
    b.send(&jobs(["b", "c", "d", "e"]));
    assert_eq!(b.got(), ["w: b"]);
    // The window slides past the first delivery but not the second.
    b.advance(399);
    assert_eq!(b.got(), [""; 0]);
    b.advance(1);
    assert_eq!(b.got(), ["w: c"]);
    b.advance(599);
    assert_eq!(b.got(), [""; 0]);
    b.advance(1);
    assert_eq!(b.got(), ["w: d"]);
    b.advance(400);
    assert_eq!(b.got(), ["w: e"]);
}

#[test]
fn all_limits_of_a_throttle_hold() {
    let mut b = Broker::with(queue("jobs"));
    let throttle = and(per("api", 2, 1_000), 3, 10_000);
    b.throttled("w", "jobs", None, &[throttle]);
    b.send(&jobs(["a", "b", "c", "d"]));
    assert_eq!(b.got(), ["w: a b"]);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: c"]);
    b.advance(8_999);
    assert_eq!(b.got(), [""; 0]);
    b.advance(1);
    assert_eq!(b.got(), ["w: d"]);
}

#[test]
fn a_large_limit_is_counted_in_slots_and_never_exceeded() {
    let mut b = Broker::with(patient("jobs"));
    // 1025 exceeds the exact-counting threshold; a window of 102,400 ms has slots of 100 ms.
    b.throttled("w", "jobs", None, &[per("api", 1_025, 102_400)]);
    let names: Vec<_> = (0..1_030).map(|n| format!("m{n}")).collect();
    let all: Vec<_> = names.iter().map(|name| job(name)).collect();
    b.send(&all);
    assert_eq!(b.order().len(), 1_025);
    // Delivered at 1,000,000 ms, in a slot that ends 100 ms later.
    b.advance(102_400);
    assert_eq!(b.order(), [""; 0]);
    b.advance(98);
    assert_eq!(b.order(), [""; 0]);
    b.advance(1);
    assert_eq!(b.order(), ["m1025", "m1026", "m1027", "m1028", "m1029"]);
}

#[test]
fn a_throttle_applies_to_all_consumers_of_the_queue() {
    let mut b = Broker::with(queue("jobs"));
    b.worker("plain", "jobs", Some(1));
    b.throttled("w", "jobs", Some(0), &[per("api", 1, 1_000)]);
    b.send(&jobs(["a", "b"]));
    assert_eq!(b.got(), ["plain: a"]);
    let plain = b.worker("other", "jobs", None);
    assert_eq!(b.got(), [""; 0]);
    b.advance(1_000);
    assert_eq!(b.got(), ["other: b"]);
    b.unsubscribe(plain);
}

#[test]
fn a_throttled_message_has_no_lease_no_attempt_and_costs_no_credit() {
    let mut b = Broker::with(queue("jobs"));
    b.throttled("w", "jobs", Some(2), &[per("api", 1, 1_000)]);
    b.send(&jobs(["a", "b"]));
    assert_eq!(b.got(), ["w: a"]);
    let counts = b.counts("jobs");
    assert_eq!((counts.depth, counts.throttled, counts.ready), (1, 1, 0));
    assert_eq!(counts.in_flight, 1);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: b"]);
    assert_eq!(b.held("jobs"), (0, 2));
}

#[test]
fn a_redelivery_counts_as_a_delivery() {
    let mut b = Broker::with(queue("jobs"));
    b.throttled("w", "jobs", None, &[per("api", 2, 1_000)]);
    b.send(&jobs(["a"]));
    b.settle("jobs", &[("a", fail(Some(0)))]);
    b.send(&jobs(["b"]));
    assert_eq!(b.got(), ["w: a", "w: a#2"]);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: b"]);
}

#[test]
fn one_name_is_one_set_of_buckets_on_all_queues() {
    let mut b = Broker::with(queue("jobs"));
    b.h.create(queue("mails"));
    b.throttled("j", "jobs", None, &[per("api", 2, 1_000)]);
    b.throttled("m", "mails", None, &[per("api", 2, 1_000)]);
    b.send(&jobs(["a", "b"]));
    b.send(&[Msg::to("mails").payload("x"), job("c")]);
    assert_eq!(b.got(), ["j: a b"]);
    // The queues alternate with each window, so both make progress.
    let mut order = Vec::new();
    for _ in 0..2 {
        b.send(&[Msg::to("mails").payload(&format!("y{}", order.len()))]);
        b.advance(1_000);
        order.extend(b.order());
    }
    order.sort_unstable();
    assert_eq!(order, ["c", "x", "y0", "y2"]);
}

#[test]
fn queues_with_backlogs_take_turns_at_a_bucket() {
    let names = ["jobs", "mails", "posts"];
    let plain = || per("api", 2, 1_000);
    for throttle in [plain(), by_key(plain()), by_header(plain(), "to")] {
        let mut b = Broker::with(queue("other"));
        for name in names {
            b.h.create(patient(name));
            b.throttled(name, name, None, std::slice::from_ref(&throttle));
            for n in 0..20 {
                let msg = Msg::to(name).key("k").header("to", "x");
                b.send(&[msg.payload(&format!("{name}{n}"))]);
            }
        }
        assert_eq!(b.order(), ["jobs0", "jobs1"]);
        let mut order = Vec::new();
        for _ in 0..9 {
            b.advance(1_000);
            order.extend(b.order());
        }
        let shares = names.map(|name| order.iter().filter(|it| it.starts_with(name)).count());
        assert_eq!(shares, [6; 3], "{throttle:?}");
    }
}

#[test]
fn queues_get_equal_shares_of_unequal_bursts() {
    let names = ["jobs", "mails"];
    let plain = || per("api", 4, 1_000);
    for throttle in [plain(), by_key(plain()), by_header(plain(), "to")] {
        let mut b = Broker::with(queue("other"));
        let message = |name| Msg::to(name).key("k").header("to", "x").payload(name);
        for name in names {
            b.h.create(patient(name));
            b.throttled(name, name, None, std::slice::from_ref(&throttle));
        }
        // Every window then has a burst of one delivery and a burst of three.
        b.send(&[message("jobs")]);
        b.advance(500);
        for name in names {
            b.send(&vec![message(name); 50]);
        }
        let mut order = b.order();
        for _ in 0..24 {
            b.advance(500);
            order.extend(b.order());
        }
        let shares = names.map(|name| order.iter().filter(|it| it.starts_with(name)).count());
        assert!(shares.iter().all(|it| *it >= 23), "{shares:?} {throttle:?}");
    }
}

#[test]
fn a_throttle_with_all_the_buckets_does_not_stop_another() {
    let mut config = EngineConfig::default();
    config.limits.throttle_buckets_max = 1_024;
    let mut b = Broker::over(Harness::with_config(config));
    for name in ["jobs", "mails"] {
        b.h.create(patient(name));
        b.throttled(name, name, None, &[by_key(per(name, 1, 60_000))]);
    }
    let keys = (0..1_100).map(|n| n.to_string());
    b.send(&keys.map(|key| job(&key).key(&key)).collect::<Vec<_>>());
    assert_eq!(b.order().len(), 1_024);
    b.send(&[Msg::to("mails").payload("x")]);
    assert_eq!(b.order(), ["x"]);
}

#[test]
fn a_consumer_without_credit_holds_another_queue_back_only_once() {
    let mut b = Broker::with(queue("jobs"));
    b.h.create(queue("mails"));
    let j = b.throttled("j", "jobs", None, &[by_header(per("api", 1, 1_000), "to")]);
    b.throttled("m", "mails", None, &[by_header(per("api", 1, 1_000), "to")]);
    let to = |queue: &str, name: &str| Msg::to(queue).payload(name).header("to", "x");
    b.send(&[to("jobs", "a"), to("jobs", "b"), to("mails", "c")]);
    b.send(&[to("mails", "d")]);
    assert_eq!(b.got(), ["j: a"]);
    // The queue that is woken first has no available consumer.
    b.h.create(queue("idle"));
    b.throttled(
        "i",
        "jobs",
        Some(0),
        &[by_header(per("api", 1, 1_000), "to")],
    );
    b.unsubscribe(j);
    b.advance(3_999);
    assert!(b.got().is_empty());
    b.advance(1);
    assert_eq!(b.got(), ["m: c"]);
    b.advance(1_000);
    assert_eq!(b.got(), ["m: d"]);
}

#[test]
fn limits_of_all_declarations_apply() {
    let mut b = Broker::with(queue("jobs"));
    let strict = b.throttled("s", "jobs", Some(0), &[per("api", 1, 1_000)]);
    b.throttled("w", "jobs", None, &[per("api", 3, 1_000)]);
    b.send(&jobs(["a", "b", "c", "d"]));
    assert_eq!(b.got(), ["w: a"]);
    // Removing the strict declaration frees capacity immediately.
    b.unsubscribe(strict);
    assert_eq!(b.got(), ["w: b c"]);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: d"]);
}

#[test]
fn a_throttle_applies_while_declared_and_keeps_its_history() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.throttled("w", "jobs", Some(5), &[per("api", 1, 10_000)]);
    b.worker("plain", "jobs", Some(5));
    b.send(&jobs(["a", "b", "c"]));
    assert_eq!(b.order(), ["a"]);
    b.unsubscribe(w);
    assert_eq!(b.order(), ["b", "c"]);
    // Only deliveries made while the throttle was declared count.
    b.throttled("again", "jobs", Some(5), &[per("api", 1, 10_000)]);
    b.send(&jobs(["d"]));
    assert_eq!(b.order(), [""; 0]);
    b.advance(9_999);
    assert_eq!(b.order(), [""; 0]);
    b.advance(1);
    assert_eq!(b.order(), ["d"]);
}

#[test]
fn several_throttles_charge_a_message_together_or_not_at_all() {
    let mut b = Broker::with(queue("jobs"));
    let small = by_header(per("small", 1, 10_000), "to");
    let large = by_header(per("large", 2, 1_000), "from");
    b.throttled("w", "jobs", None, &[small, large]);
    let mail = |name: &str, to: &str| job(name).header("to", to).header("from", "me");
    b.send(&[
        mail("a", "x"),
        mail("b", "x"),
        mail("c", "y"),
        mail("d", "z"),
    ]);
    // `b` waits for `x` without using the capacity of `me`, which `c` takes.
    assert_eq!(b.got(), ["w: a c"]);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: d"]);
    b.advance(9_000);
    assert_eq!(b.got(), ["w: b"]);
}

#[test]
fn a_throttled_head_holds_its_ordering_group_and_nothing_else() {
    let mut b = Broker::with_ordering(build::ordered_by(
        vec![build::key_part(KeyKind::Header, "account")],
        tanda_model::MissingOrderingKey::Unordered,
    ));
    b.throttled("w", "jobs", None, &[by_header(per("api", 1, 1_000), "to")]);
    let of =
        |name: &str, account: &str, to: &str| job(name).header("account", account).header("to", to);
    b.send(&[
        of("a", "1", "x"),
        of("b", "2", "x"),
        of("c", "2", "y"),
        of("d", "3", "z"),
    ]);
    assert_eq!(b.got(), ["w: a d"]);
    assert_eq!(b.counts("jobs").behind, 1);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: b"]);
    b.settle("jobs", &[("b", Settlement::Ack)]);
    assert_eq!(b.got(), ["w: c"]);
}

#[test]
fn an_unsent_delivery_is_not_charged() {
    let mut b = Broker::with(queue("jobs"));
    b.h.holds_deliveries = true;
    let w = b.throttled("w", "jobs", None, &[per("api", 2, 1_000)]);
    b.send(&jobs(["a", "b", "c"]));
    b.undelivered(w);
    b.disconnect(w);
    let v = b.throttled("v", "jobs", None, &[per("api", 2, 1_000)]);
    assert_eq!(b.order(), ["a", "b"]);
    b.unsubscribe(v);
}

#[test]
fn the_window_begins_when_a_delivery_is_sent() {
    let mut b = Broker::with(queue("jobs"));
    b.h.holds_deliveries = true;
    b.throttled("w", "jobs", None, &[per("api", 1, 1_000)]);
    b.send(&jobs(["a", "b"]));
    b.advance(500);
    let mut out = core::mem::take(&mut b.out);
    b.h.release(&mut out);
    b.advance(999);
    assert_eq!(b.order(), [""; 0]);
    b.advance(1);
    assert_eq!(b.order(), ["b"]);
}

fn refusal(b: &mut Broker, throttles: &[ThrottleSpec]) -> Option<SubscribeError> {
    let sub = SubId {
        conn: crate::scenarios::broker::CLIENT,
        token: b.h.token(),
    };
    let spec = build::subscribe_spec("jobs", None, LeaseMode::Timed, throttles.to_vec());
    match b
        .h
        .handle(Request::Sub(sub, SubRequest::Subscribe(spec)))
        .remove(0)
        .event
    {
        tanda_model::Event::Queue(_, tanda_model::QueueEvent::SubscribeFailed(error)) => {
            Some(error)
        }
        _ => None,
    }
}

#[test]
fn another_key_under_a_declared_name_is_a_conflict() {
    let mut b = Broker::with(queue("jobs"));
    b.h.create(queue("mails"));
    let conflict = Some(SubscribeError::ThrottleConflict {
        name: "api".to_owned(),
    });
    let w = b.throttled("w", "mails", None, &[by_key(per("api", 1, 1_000))]);
    assert_eq!(refusal(&mut b, &[per("api", 1, 1_000)]), conflict);
    assert_eq!(
        refusal(&mut b, &[by_header(per("api", 1, 1_000), "to")]),
        conflict
    );
    // A different missing-key policy is not a conflict.
    assert_eq!(
        refusal(&mut b, &[or_free(by_key(per("api", 2, 1_000)))]),
        None
    );
    let (client, fresh) = (
        crate::scenarios::broker::CLIENT,
        crate::scenarios::broker::CLIENT,
    );
    b.handle(Request::Conn(client, ConnRequest::Disconnect));
    b.h.connect(fresh);
    b.unsubscribe(w);
    assert_eq!(refusal(&mut b, &[per("api", 1, 1_000)]), None);
}

#[test]
fn an_invalid_throttle_is_rejected_with_a_reason() {
    let mut b = Broker::with(queue("jobs"));
    let part = |kind, name: &str| build::key_part(kind, name);
    let keyed = |kind, name: &str| ThrottleSpec {
        key: vec![part(kind, name)],
        ..per("api", 1, 1_000)
    };
    let none = ThrottleSpec {
        limits: Vec::new(),
        ..per("api", 1, 1)
    };
    let many = (1..=9).fold(none.clone(), |throttle, n| and(throttle, n, 1_000 << n));
    let cases: Vec<(Vec<ThrottleSpec>, &str)> = vec![
        (vec![none], "1 to 8 limits"),
        (vec![many], "1 to 8 limits"),
        (vec![per("api", 0, 1)], "must be 1 or more"),
        (vec![per("api", 1, 0)], "must be 1 or more"),
        (vec![per("", 1, 1)], "1 to 255 bytes"),
        (vec![per(&"n".repeat(256), 1, 1)], "1 to 255 bytes"),
        (vec![per("api", 1, 1), per("api", 1, 1)], "twice"),
        (
            vec![and(per("api", 60, 60_000), 100, 1_000)],
            "never reached",
        ),
        (
            vec![and(per("api", 20, 1_000), 2_000, 60_000)],
            "never reached",
        ),
        (vec![keyed(KeyKind::Payload, "")], "deduplication"),
        (vec![keyed(KeyKind::Header, "")], "need a name"),
        (vec![keyed(KeyKind::FairnessKey, "x")], "need a name"),
        (
            (0..17).map(|n| per(&format!("t{n}"), 1, 1)).collect(),
            "16 are allowed",
        ),
    ];
    for (throttles, reason) in cases {
        match refusal(&mut b, &throttles) {
            Some(SubscribeError::InvalidThrottle { problem, .. }) => {
                assert!(problem.contains(reason), "{problem}");
            }
            other => panic!("{other:?}, not {reason}"),
        }
    }
    // Duplicate limits are valid, as are limits that can each be reached.
    let fine = and(and(per("api", 20, 1_000), 20, 1_000), 1_000, 60_000);
    assert_eq!(refusal(&mut b, &[fine]), None);
}

#[test]
fn all_declarations_together_have_a_bound() {
    let mut b = Broker::with(queue("jobs"));
    for n in 0..4 {
        let eight = (1..8).fold(per("api", n + 1, 1_000), |throttle, step| {
            and(throttle, (n + 1) << step, 1_000 << (2 * step))
        });
        assert_eq!(refusal(&mut b, &[eight]), None);
    }
    assert!(matches!(
        refusal(&mut b, &[per("api", 99, 1_000)]),
        Some(SubscribeError::InvalidThrottle { .. })
    ));
}
