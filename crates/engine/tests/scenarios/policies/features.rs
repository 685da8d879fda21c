use tanda_model::{
    AdminReply, AdminRequest, Held, MissingThrottleKey, Ordering, QueueChanges, ThrottleLimit,
    ThrottleSpec,
};
use tanda_wire::amqp::Value;

use super::{VHOST, int, throttled};
use crate::scenarios::broker::{CLIENT, job, jobs, queue};
use crate::scenarios::declared::{ACK, REQUEUE, broker, consume, durable};

#[test]
fn a_fairness_key_interleaves_tenants() {
    for is_fila in [false, true] {
        let mut b = broker();
        match is_fila {
            true => b.h.create(queue("jobs")),
            false => b.declared(CLIENT, durable("jobs")),
        }
        b.define(&[("fairness-key", Value::text("tenant"))]);
        b.send(&["a1", "a2", "a3", "b1"].map(|it| job(it).header("tenant", &it[..1])));
        b.consumer(CLIENT, "w", consume("jobs", None));
        assert_eq!(b.consumer_events(), ["w: a1 b1 a2 a3"]);
    }
}

#[test]
fn an_ordering_key_is_pending_until_the_queue_is_empty() {
    let mut b = broker();
    b.declared(CLIENT, durable("jobs"));
    b.send(&[job("old")]);
    b.define(&[("ordering-key", Value::text("k"))]);
    b.restart(1);
    assert_eq!(b.applied("jobs").pending, ["ordering-key"]);
    assert_eq!(b.effective("jobs").ordering, Ordering::None);
    b.get(CLIENT, "jobs");
    b.settle("jobs", &[("old", ACK)]);
    b.send(&["a", "b"].map(|it| job(it).header("k", "1")));
    assert!(b.applied("jobs").pending.is_empty());

    b.clear_policy("p");
    b.h.take_snapshot();
    b.restart(1);
    b.declared(CLIENT, durable("jobs"));
    assert_eq!(b.applied("jobs").pending, ["ordering-key"]);
    b.consumer(CLIENT, "w", consume("jobs", None));
    assert_eq!(b.consumer_events(), ["w: a"]);
    b.ack("jobs", ["a"]);
    b.ack("jobs", ["b"]);
    assert_eq!(b.effective("jobs").ordering, Ordering::None);
}

#[test]
fn a_dedup_window_replaces_the_queues_and_cannot_be_updated_past() {
    let mut b = broker();
    b.h.create(queue("jobs"));
    b.define(&[("dedup-window", int(100))]);
    b.send(&[job("a").idempotency("k")]);
    b.get(CLIENT, "jobs");
    b.ack("jobs", ["a"]);
    b.advance(101);
    b.h.assert_replicated();
    b.send(&[job("b").idempotency("k")]);
    let mut update = |changes| {
        let (vhost, name, changes) = (VHOST, "jobs".to_owned(), Box::new(changes));
        b.admin(AdminRequest::UpdateQueue {
            vhost,
            name,
            changes,
        })
    };
    let none = QueueChanges::default;
    let refused = update(QueueChanges {
        dedup_window_ms: Some(5),
        ..none()
    });
    assert!(format!("{refused:?}").contains("change its key 'dedup-window'"));
    assert_eq!(
        update(QueueChanges {
            lease_ms: Some(7),
            ..none()
        }),
        AdminReply::Updated(Ok(()))
    );
    assert_eq!(b.effective("jobs").lease_ms, 7);
    b.clear_policy("p");
    assert_eq!(b.effective("jobs").dedup_window_ms, 600_000);
}

#[test]
fn throttles_hold_for_gets_and_consumers_and_across_restarts() {
    let mut b = broker();
    b.declared(CLIENT, durable("jobs"));
    b.define_as(throttled(2, None));
    b.send(&jobs(["a", "b", "c", "d", "e"]));
    let got = [(); 3].map(|()| b.get(CLIENT, "jobs").0);
    assert_eq!(got, ["a", "b", ""]);
    b.ack("jobs", ["a", "b"]);
    assert_eq!(b.stats("jobs").throttles[0].name, "api");
    b.restart(1);
    b.consumer(CLIENT, "w", consume("jobs", None));
    assert_eq!(b.counts("jobs").throttled, 3);
    b.advance(1_100);
    assert_eq!(b.consumer_events().join(" ").replace("w: ", ""), "c d");
    b.clear_policy("p");
    assert_eq!(b.consumer_events(), ["w: e"]);

    b.define_as(throttled(2, None));
    b.remove(CLIENT, "jobs", (false, false)).unwrap();
    let name = "api".to_owned();
    let stats = b.admin(AdminRequest::ThrottleStats {
        name,
        top_buckets: 1,
    });
    assert!(matches!(stats, AdminReply::Throttle(Err(_))), "{stats:?}");
}

#[test]
fn a_throttle_applies_at_once_although_its_name_has_another_key() {
    let mut b = broker();
    for name in ["jobs", "jobs-2", "other"] {
        b.declared(CLIENT, durable(name));
    }
    let mut spec = consume("other", None);
    spec.throttles.push(ThrottleSpec {
        name: "api".to_owned(),
        limits: vec![ThrottleLimit {
            window_ms: 10,
            max_deliveries: 10,
        }],
        key: Vec::new(),
        missing: MissingThrottleKey::SharedBucket,
        counts: tanda_model::ThrottleUnit::Deliveries,
    });
    let sub = b.consumer(CLIENT, "w", spec);
    b.define_as(throttled(1, Some("tenant")));
    let key = |b: &mut crate::scenarios::broker::Broker, name| {
        b.stats(name).throttles[0].key[0].name.clone()
    };
    assert_eq!(key(&mut b, "jobs"), "tenant");
    b.cancel(sub, Held::Requeue);
    // The queues of one policy hold the old key while the first of them changes.
    b.define_as(throttled(1, Some("region")));
    for name in ["jobs", "jobs-2"] {
        assert_eq!(key(&mut b, name), "region");
    }
}

#[test]
fn a_requeued_delivery_waits_for_the_backoff() {
    let mut b = broker();
    b.declared(CLIENT, durable("jobs"));
    b.define(&[("retry-initial-ms", int(100)), ("retry-max-ms", int(300))]);
    b.send(&[job("a")]);
    b.get(CLIENT, "jobs");
    for delay_ms in [100, 200, 300, 300] {
        b.settle("jobs", &[("a", REQUEUE)]);
        b.restart(0);
        b.advance(delay_ms - 1);
        assert_eq!(b.get(CLIENT, "jobs").0, "", "before {delay_ms}");
        b.advance(1);
        assert_eq!(b.get(CLIENT, "jobs").0, "a (again)");
    }
    b.define(&[("retry-backoff", Value::text("none"))]);
    b.settle("jobs", &[("a", REQUEUE)]);
    assert_eq!(b.get(CLIENT, "jobs").0, "a (again)");
}
