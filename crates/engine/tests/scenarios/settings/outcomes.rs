//! The outcomes of queues, and the jobs of fairness keys.

use tanda_model::manage::outcomes::{Durations, JobCounts, JobReport, KeyUse};
use tanda_model::manage::work::{ShowJobs, ShowShares};
use tanda_model::{
    EngineConfig, KeyKind, MissingThrottleKey, PublishError, Settlement, ThrottleLimit,
    ThrottleSpec,
};

use super::VHOST;
use super::cooldowns::postpone;
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, NACK, fail, job};
use crate::scenarios::mixed_pages::{HOUR_MS, name};

fn report(b: &mut Broker) -> Box<JobReport> {
    let (vhost, name) = (VHOST, "jobs".to_owned());
    b.call(ShowJobs { vhost, name }).unwrap()
}

fn unmatched(b: &mut Broker) -> Option<KeyUse> {
    report(b).outcomes.unmatched_key.map(|it| it.key)
}

#[test]
fn jobs_are_counted_for_the_queue_and_for_each_key() {
    let mut b = Broker::with_settings("max-attempts=9 retry-backoff=fixed retry-initial-ms=9000");
    b.send(&[job("a1").key("a"), job("a2").key("a").delay(70), job("u")]);
    b.send(&["b1", "b2", "b3", "b4"].map(|it| job(it).key("b")));
    b.advance(100);
    assert_eq!(report(&mut b).longest_wait.unwrap().waited_ms, 100);
    b.worker("w", "jobs", Some(7));
    assert_eq!(b.order().len(), 7);
    b.advance(40);
    b.ack("jobs", ["a1", "u"]);
    b.advance(20);
    b.ack("jobs", ["a2"]);
    let delayed = [("b1", postpone(9000, false)), ("b2", fail(Some(9000)))];
    b.settle("jobs", &delayed);
    b.settle("jobs", &[("b3", NACK), ("b4", NACK)]);

    let report = report(&mut b);
    let two = |total_ms| Durations { count: 2, total_ms };
    let expected = JobCounts {
        completed: 2,
        wait: two(100 + 30),
        run: two(40 + 60),
        usual_ms: Some(60),
        ..JobCounts::ZERO
    };
    assert_eq!(report.key("a").unwrap().jobs, expected);
    assert_eq!(report.key("").unwrap().jobs.completed, 1);
    let failing = report.key("b").unwrap();
    assert_eq!((failing.streak.unwrap().failures, failing.messages), (3, 4));
    let all = report.outcomes.jobs;
    assert_eq!((all.completed, all.failed, all.deferred), (3, 3, 1));
    assert_eq!(report.outcomes.retrying, 3);
}

#[test]
fn retries_are_told_from_scheduled_messages_in_pages_and_after_a_restart() {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        page_messages: 64,
        hot_bytes: 0,
        pageable_hot: 64,
        ..EngineConfig::default()
    }));
    b.declare_jobs("durability=committed").unwrap();
    b.fill(0..400, |n| job(&name(n)).delay(n as u64 % 2 * HOUR_MS));
    b.worker("w", "jobs", Some(200));
    let names = b.order();
    let failures: Vec<_> = names
        .iter()
        .map(|it| (&**it, fail(Some(HOUR_MS))))
        .collect();
    b.settle("jobs", &failures);
    b.run();
    for has_snapshot in [false, true, true] {
        assert_eq!(report(&mut b).outcomes.retrying, 200);
        assert_eq!(b.counts("jobs").delayed, 400);
        if has_snapshot {
            b.snapshot();
        }
        b.restart(0);
    }
    b.advance(HOUR_MS);
    assert_eq!(report(&mut b).outcomes.retrying, 0);
}

#[test]
fn a_key_is_unmatched_until_a_message_has_it_or_it_changes() {
    for (setting, key) in [
        ("fairness-key", KeyUse::Fairness),
        ("ordering-key", KeyUse::Ordering),
        ("dedup-key", KeyUse::Dedup),
    ] {
        let mut b = Broker::with_settings(&format!("{setting}=tenant"));
        b.fill(0..9, |n| job(&name(n)));
        assert_eq!(unmatched(&mut b), None);
        b.send(&[job("tenth")]);
        assert_eq!(unmatched(&mut b), Some(key.clone()));
        b.take_all("jobs");
        b.change("jobs", &format!("{setting}=account")).unwrap();
        assert_eq!(unmatched(&mut b), None);
        b.fill(10..20, |n| job(&name(n)));
        assert_eq!(unmatched(&mut b), Some(key));
        b.send(&[job("keyed").header("account", "a")]);
        b.fill(20..40, |n| job(&name(n)));
        assert_eq!(unmatched(&mut b), None);
    }
}

#[test]
fn the_key_of_a_throttle_is_unmatched_until_a_delivery_has_it() {
    for missing in [
        MissingThrottleKey::SharedBucket,
        MissingThrottleKey::Unthrottled,
    ] {
        let throttle = ThrottleSpec {
            name: "api".to_owned(),
            limits: vec![ThrottleLimit {
                max_deliveries: 100,
                window_ms: 1000,
            }],
            key: vec![build::key_part(KeyKind::Header, "to")],
            missing,
            counts: tanda_model::ThrottleUnit::Deliveries,
        };
        let mut b = Broker::with_settings("");
        b.throttled("w", "jobs", None, &[throttle]);
        b.fill(0..3, |n| job(&name(n)));
        assert_eq!(unmatched(&mut b), Some(KeyUse::Throttle("api".to_owned())));
        b.send(&[job("keyed").header("to", "x")]);
        assert_eq!(unmatched(&mut b), None);
    }
}

#[test]
fn a_refusal_keeps_its_cause() {
    let mut b = Broker::with_settings("max-length=1 overflow=reject-publish");
    b.publish(&[job("a"), job("b")]);
    let refusal = report(&mut b).outcomes.refusal;
    assert_eq!(refusal, Some(PublishError::QueueFull));
}

#[test]
fn a_key_is_outranked_only_by_other_keys() {
    for (urgent_key, expected) in [("b", Some("a")), ("a", None)] {
        let mut b = Broker::with_settings("max-priority=9");
        b.send(&[job("a1").key("a")]);
        b.fill(0..3, |n| Msg {
            priority: 1,
            ..job(&name(n)).key(urgent_key)
        });
        b.advance(500);
        b.take("jobs", Settlement::Ack);
        let found = report(&mut b).outranked;
        let found = found.as_ref().map(|it| (&*it.key, it.waited_ms));
        assert_eq!(found, expected.map(|it| (it, 500)));
    }
}

#[test]
fn a_job_blocks_its_key_only_at_the_limit_and_with_messages_ready() {
    let mut b = Broker::with_settings("max-in-flight-per-key=1");
    b.worker("w", "jobs", Some(9));
    b.send(&[job("a1").key("a")]);
    b.advance(10);
    b.send(&[job("b1").key("b")]);
    assert_eq!(report(&mut b).blocking_job, None);
    b.send(&[job("b2").key("b")]);
    b.advance(5);
    let report = report(&mut b);
    let jobs = [report.oldest_job, report.blocking_job].map(Option::unwrap);
    let expected = [(b.id("a1"), 15), (b.id("b1"), 5)];
    assert_eq!(jobs.map(|it| (it.id, it.age_ms)), expected);
}

#[test]
fn a_key_that_only_scheduled_messages_have_is_not_unmatched() {
    for (header, expected) in [("x-schedule", None), ("x-shedule", Some(KeyUse::Ordering))] {
        let mut b = Broker::with_settings(&format!(
            "ordering-key=header:{header} missing-ordering-key=unordered"
        ));
        (0..20).for_each(|it| b.send(&[job(&it.to_string())]));
        assert_eq!(unmatched(&mut b), expected);
    }
}

#[test]
fn worker_time_counts_ended_and_running_jobs_but_no_buffered_ones() {
    let mut b = Broker::with_settings("fairness=time");
    b.send(&["a", "b", "c"].map(|it| job(it).key(it)));
    b.worker("w", "jobs", Some(3));
    b.advance(17_000);
    b.ack("jobs", ["a"]);
    b.advance(3_000);
    let request = ShowShares {
        vhost: VHOST,
        name: "jobs".to_owned(),
        from: 0,
    };
    let time = b.call(request).unwrap().worker_time.unwrap();
    let keys: Vec<_> = time.keys.iter().map(|it| (&*it.0, it.1 / 10_000)).collect();
    assert_eq!(keys, [("", 0), ("a", 40), ("b", 60), ("c", 0)]);
    assert_eq!(time.all, 1_000_000);
}
