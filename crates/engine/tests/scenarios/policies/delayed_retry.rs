//! Delayed retry, and the pacing of failures on a declared queue without retry settings.

use tanda_model::{Held, PolicyKind, Settlement};
use tanda_wire::amqp::Value;

use super::{Keys, int, policy};
use crate::scenarios::broker::{Broker, CLIENT, NACK, OK, fail, job};
use crate::scenarios::declared::{REQUEUE, broker, consume, with_args};

const REJECT: Settlement = Settlement::RejectAndRequeue;

fn arguments(scope: &str) -> Vec<(&str, Value<'_>)> {
    vec![
        ("x-delayed-retry-type", Value::text(scope)),
        ("x-delayed-retry-min", int(100)),
        ("x-delayed-retry-max", int(250)),
    ]
}

fn as_policy<'a>(arguments: &Keys<'a>) -> Vec<(&'a str, Value<'a>)> {
    arguments.iter().map(|it| (&it.0[2..], it.1)).collect()
}

fn with_message(queue_type: &str, arguments: &Keys<'_>) -> Broker {
    let mut b = broker();
    let arguments = [arguments, &[("x-queue-type", Value::text(queue_type))]].concat();
    b.declared(CLIENT, with_args("jobs", &arguments));
    b.send(&[job("a")]);
    b
}

#[track_caller]
fn expect_delay(b: &mut Broker, delay_ms: u64) {
    if delay_ms > 0 {
        b.advance(delay_ms - 1);
        assert_eq!(b.counts("jobs").delayed, 1, "before {delay_ms} ms");
        b.advance(1);
    }
    assert_eq!(b.counts("jobs").delayed, 0, "after {delay_ms} ms");
}

#[track_caller]
fn expect_retry(b: &mut Broker, settlement: Settlement, delay_ms: u64) {
    b.get(CLIENT, "jobs");
    assert_eq!(b.settle("jobs", &[("a", settlement)]), [OK]);
    b.restart(0);
    expect_delay(b, delay_ms);
}

#[test]
fn the_type_selects_the_delayed_requeues_and_only_failures_lengthen_the_delay() {
    let steps = [REQUEUE, REQUEUE, REJECT, REJECT, REQUEUE, REJECT];
    for (scope, delays) in [
        ("all", [100, 100, 100, 200, 200, 250]),
        ("failed", [0, 0, 100, 200, 0, 250]),
        ("returned", [100, 100, 0, 0, 200, 0]),
        ("disabled", [0; 6]),
    ] {
        let mut by_policy = with_message("quorum", &[]);
        by_policy.define(&as_policy(&arguments(scope)));
        for mut b in [by_policy, with_message("classic", &arguments(scope))] {
            for (settlement, delay_ms) in steps.into_iter().zip(delays) {
                expect_retry(&mut b, settlement, delay_ms);
            }
        }
    }
}

#[test]
fn a_closed_channel_fails_a_delivery_and_a_timeout_returns_it() {
    for (scope, closed_ms, timed_out_ms) in [("failed", 100, 0), ("returned", 0, 100)] {
        let timeout = vec![("x-consumer-timeout", int(500))];
        let mut b = with_message("quorum", &[arguments(scope), timeout].concat());
        let sub = b.consumer(CLIENT, "w", consume("jobs", None));
        b.cancel(sub, Held::Requeue);
        expect_delay(&mut b, closed_ms);
        b.consumer(CLIENT, "w", consume("jobs", None));
        b.advance(500);
        expect_delay(&mut b, timed_out_ms);
    }
}

#[test]
fn policies_combine_with_arguments_and_skip_classic_queues() {
    let keys = [
        ("delayed-retry-type", Value::text("all")),
        ("delayed-retry-min", int(40)),
    ];
    let mut b = with_message("quorum", &arguments("disabled"));
    b.define(&keys);
    expect_retry(&mut b, REQUEUE, 40);
    let operator = policy("o", "", &[("delayed-retry-min", int(60))]);
    b.put_policy(PolicyKind::Operator, operator).unwrap();
    expect_retry(&mut b, REQUEUE, 60);

    for (queue_type, delay_ms, unused) in [("quorum", 40, 0), ("classic", 0, 2)] {
        let mut b = with_message(queue_type, &[]);
        b.define(&keys);
        assert_eq!(b.applied("jobs").without_effect.len(), unused);
        // Without a maximum, the delay does not grow.
        expect_retry(&mut b, REJECT, delay_ms);
        expect_retry(&mut b, REJECT, delay_ms);
    }
}

#[test]
fn invalid_settings_are_refused() {
    let (min, max) = ("x-delayed-retry-min", "x-delayed-retry-max");
    for (keys, problem) in [
        (arguments("some"), "use one of all, failed"),
        (
            arguments("all")[..1].to_vec(),
            "delayed-retry-min' if it is",
        ),
        (vec![(min, int(0))], "use an integer of 1"),
        (vec![(max, Value::text("5"))], "use an integer of 1"),
        (vec![(min, int(2)), (max, int(1))], "must be at least"),
    ] {
        let mut b = broker();
        let refused = b.put_policy(PolicyKind::Regular, policy("p", "", &as_policy(&keys)));
        for text in [
            refused.unwrap_err(),
            b.precondition(CLIENT, with_args("q", &keys)),
        ] {
            assert!(text.contains(problem), "{text}");
        }
    }
}

#[test]
fn stored_invalid_settings_open_and_delay_nothing() {
    let mut b = broker();
    // The queue then has the layout in which earlier releases stored unchecked arguments.
    (b.h.engine.conditions()).set_cluster_version(tanda_model::CLUSTER_VERSION_MIN);
    let quorum = vec![("x-queue-type", Value::text("quorum"))];
    b.declared(
        CLIENT,
        with_args("jobs", &[arguments("failed"), quorum.clone()].concat()),
    );
    b.send(&[job("a")]);
    let keys = [
        as_policy(&arguments("failed")),
        vec![("max-length", int(7))],
    ];
    b.define(&keys.concat());
    for (_, record) in &mut b.h.journal.records {
        if let Some(at) = record.windows(6).position(|it| it == b"failed") {
            record[at] = b'm';
        }
    }
    b.h.restart_unchecked(0);
    b.declared(
        CLIENT,
        with_args("jobs", &[arguments("mailed"), quorum].concat()),
    );
    assert_eq!(b.effective("jobs").max_length.unwrap().messages, 7);
    expect_retry(&mut b, REJECT, 0);
}

#[test]
fn failures_of_timed_leases_are_paced_and_amqp_requeues_are_not() {
    for settlement in [NACK, REQUEUE] {
        let mut b = with_message("classic", &[]);
        let worker = b.worker("w", "jobs", None);
        for delay_ms in [
            0, 0, 0, 100, 200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000,
        ] {
            assert_eq!(b.settle("jobs", &[("a", settlement)]), [OK]);
            expect_delay(&mut b, delay_ms);
        }
        b.define(&[("retry-backoff", Value::text("none"))]);
        b.nack("jobs", "a");
        expect_delay(&mut b, 0);
        b.clear_policy("p");
        b.unsubscribe(worker);
        b.settle("jobs", &[("a", fail(Some(0)))]);
        expect_retry(&mut b, REQUEUE, 0);
        expect_retry(&mut b, REJECT, 0);
    }
}
