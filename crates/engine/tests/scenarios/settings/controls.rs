//! Limits on leases, pauses and time fairness.

use std::collections::BTreeSet;

use tanda_model::manage::controls::ControlChange::{self, Limit, Pause, Resume, Weight};
use tanda_model::manage::controls::SetControl;
use tanda_model::{ApplyTo, PolicyKind, Settlement};

use super::{VHOST, scripted};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};

impl Broker {
    pub(super) fn control(
        &mut self,
        queue: &str,
        key: Option<&str>,
        change: ControlChange,
    ) -> Result<(), String> {
        let (name, key, changes) = (queue.to_owned(), key.map(str::to_owned), vec![change]);
        self.call(SetControl {
            vhost: VHOST,
            name,
            key,
            changes,
        })
        .map_err(|it| it.text)
    }
}

/// The first letter of a message's name is its key.
fn with_backlog(settings: &str, counts: &[(&str, u32)]) -> Broker {
    let mut b = scripted();
    b.define_queue("jobs", settings).unwrap();
    for (key, count) in counts {
        b.send(
            &(0..*count)
                .map(|n| job(&format!("{key}{n}")).key(key))
                .collect::<Vec<_>>(),
        );
    }
    b
}

/// The percentage of the workers' time that the slow key gets in 3 seconds.
fn slow_share(mut b: Broker, workers: u32) -> u64 {
    let (worker, end) = (
        b.worker("w", "jobs", Some(workers)),
        b.now().after_ms(3_000),
    );
    let (mut running, mut slow_ms) = (BTreeSet::new(), 0);
    while b.now() < end {
        for name in b.order() {
            let ms = if name.starts_with('s') {
                slow_ms += b.now().until(end).min(200);
                200
            } else {
                25
            };
            running.insert((b.now().after_ms(ms), name));
        }
        assert_eq!(running.len(), workers as usize, "a worker is idle");
        let (at, name) = running.pop_first().unwrap();
        b.h.now = at;
        b.ack("jobs", [&name]);
        b.grant(worker, 1);
    }
    slow_ms / 30 / u64::from(workers)
}

#[test]
fn a_slow_key_gets_only_its_share_of_the_time() {
    for (settings, workers, weight, expected) in [
        ("", 4, 1, 89),
        ("max-in-flight-per-key=2", 4, 1, 50),
        ("fairness=time", 4, 1, 50),
        ("fairness=time", 3, 1, 50),
        ("fairness=time", 1, 1, 50),
        ("fairness=time", 4, 3, 75),
        ("fairness=time", 1, 3, 75),
    ] {
        let mut b = with_backlog(settings, &[("s", 60), ("f", 270)]);
        b.control("jobs", Some("s"), Weight(Some(weight))).unwrap();
        let share = slow_share(b, workers);
        assert!(
            share.abs_diff(expected) <= 5,
            "{settings}, {workers} workers: {share}"
        );
    }
}

#[test]
fn new_keys_do_not_starve_an_old_one() {
    let mut b = with_backlog("fairness=time", &[("a", 30)]);
    let (worker, mut served) = (b.worker("w", "jobs", Some(1)), 0);
    for n in 0..30 {
        let [name] = b.order().try_into().unwrap();
        served += u32::from(name.starts_with('a'));
        if n == 0 || !name.starts_with('a') {
            b.send(&[job(&n.to_string()).key(&n.to_string())]);
        }
        b.advance(100);
        b.ack("jobs", [&name]);
        b.grant(worker, 1);
    }
    assert!((8..=20).contains(&served), "{served}");
}

#[test]
fn a_limit_spans_priorities_and_restarts() {
    let mut b = with_backlog("max-in-flight-per-key=1", &[("a", 3), ("b", 3)]);
    b.control("jobs", Some("b"), Limit(Some(2))).unwrap();
    b.worker("w", "jobs", None);
    b.send(&[Msg {
        priority: 9,
        ..job("urgent").key("a")
    }]);
    assert_eq!(b.order(), ["a0", "b0", "b1"]);
    assert_eq!((b.counts("jobs").ready, b.counts("jobs").throttled), (4, 0));
    b.snapshot();
    b.restart(0);
    b.worker("w", "jobs", None);
    b.ack("jobs", ["a0", "b0"]);
    assert_eq!(b.order(), ["urgent", "b2"]);
}

#[test]
fn a_pause_survives_restarts_and_ends_on_time() {
    let mut b = with_backlog("", &[("a", 1), ("b", 1), ("c", 1)]);
    b.control("jobs", None, Pause(Some(100))).unwrap();
    b.control("jobs", Some("a"), Pause(None)).unwrap();
    b.snapshot();
    b.control("jobs", Some("b"), Pause(Some(200))).unwrap();
    b.restart(0);
    assert_eq!(
        [99, 1, 99, 1, 1_000_000].map(|ms| {
            b.advance(ms);
            b.take_all("jobs")
        }),
        ["", "c0", "", "b0", ""]
    );
    b.worker("w", "jobs", None);
    b.control("jobs", Some("a"), Resume).unwrap();
    assert_eq!(b.order(), ["a0"]);
}

#[test]
fn wrong_controls_change_nothing_and_an_operator_policy_caps_limits() {
    let mut b = with_backlog("", &[("a", 3)]);
    b.control("jobs", Some("a"), Limit(Some(9))).unwrap();
    b.apply_policy(
        (PolicyKind::Operator, ApplyTo::Queues),
        "",
        "max-in-flight-per-key=2",
    )
    .unwrap();
    let long = "k".repeat(256);
    for (key, change, text) in [
        (Some("a"), Limit(Some(3)), "1 to 2, not 3"),
        (Some("a"), Limit(Some(0)), "not 0"),
        (Some("a"), Weight(Some(0)), "not 0"),
        (None, Pause(Some(u64::MAX)), "a pause"),
        (None, Limit(Some(1)), "name a fairness key"),
        (Some(&long), Pause(None), "has 256"),
    ] {
        assert!(
            b.control("jobs", key, change).unwrap_err().contains(text),
            "{text}"
        );
    }
    b.worker("w", "jobs", None);
    assert_eq!(b.order(), ["a0", "a1"]);
}

#[test]
fn a_message_that_returns_leaves_the_newer_weight_of_its_key() {
    for target in ["true", "retry"] {
        let mut b = scripted();
        b.define_queue("retry", "queue-type=classic message-ttl=100")
            .unwrap();
        b.declare_jobs(&format!("dead-letter-queue={target}"))
            .unwrap();
        b.change("retry", "dead-letter-queue=jobs").unwrap();
        b.send(&[job("old").key("a").weight(2), job("new").key("a").weight(9)]);
        b.take("jobs", Settlement::Reject);
        b.advance(200);
        if target == "true" {
            b.redrive("jobs.dlq", 1);
        }
        for _ in 0..2 {
            let key = &b.stats("jobs").keys[0];
            assert_eq!((key.pending, key.weight), (2, 9), "{target}");
            b.restart(0);
        }
    }
}
