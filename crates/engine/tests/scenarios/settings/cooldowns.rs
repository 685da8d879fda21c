//! Postponements, and the cooldowns of fairness keys.

use tanda_model::manage::controls::ControlChange::{Pause, Resume};
use tanda_model::manage::work::SampleTimingFaults;
use tanda_model::{LeaseMode, Settlement, Span};

use crate::scenarios::broker::{Broker, NACK, NOT_LEASED, OK, job};

pub(super) const fn postpone(delay_ms: u64, cools_key: bool) -> Settlement {
    Settlement::Postpone {
        error: Span { start: 0, len: 0 },
        delay_ms,
        cools_key,
    }
}

/// The first letter of a message's name is its key.
fn with_jobs(settings: &str, names: &str) -> Broker {
    let mut b = Broker::with_settings(settings);
    b.send(&(names.split(' ').map(|it| job(it).key(&it[..1]))).collect::<Vec<_>>());
    b
}

#[test]
fn a_postponed_message_uses_no_attempt_and_keeps_its_group_across_restarts() {
    let settings = "durability=committed max-attempts=1 delivery-limit=1 ordering=queue";
    let mut b = with_jobs(settings, "a1 a2");
    for _ in 0..4 {
        b.worker("w", "jobs", Some(5));
        assert_eq!(b.got(), ["w: a1"]);
        assert_eq!(b.settle("jobs", &[("a1", postpone(1_000, false))]), [OK]);
        assert_eq!(b.work().stats.postponed, 1);
        b.restart(900);
        assert_eq!(b.take_all("jobs"), "");
        b.advance(100);
    }
    assert_eq!(b.take_all("jobs"), "a1 a2");
}

#[test]
fn a_postponed_message_is_ready_as_a_dead_letter_and_a_reminder_is_not() {
    for limit in ["message-ttl=1000", "max-length=0 overflow=drop-head"] {
        for (has_snapshot, restarts) in [(false, false), (false, true), (true, true)] {
            let mut b = with_jobs("dead-letter-queue=true dead-letter-on=all", "a1");
            b.take("jobs", postpone(60_000, false));
            b.send(&[job("reminder").delay(60_000)]);
            if has_snapshot {
                b.snapshot();
            }
            if restarts {
                b.restart(0);
            }
            b.change("jobs", limit).unwrap();
            b.advance(1_000);
            assert_eq!(b.counts("jobs.dlq").ready, 1, "{limit}");
            b.restart(0);
            assert_eq!(b.take_all("jobs.dlq"), "a1", "{limit}");
        }
    }
}

#[test]
fn a_job_that_is_postponed_without_end_is_reported_until_it_leaves() {
    let count = |b: &mut Broker| {
        Some(
            b.call(SampleTimingFaults { from: 0 })
                .part
                .pop()?
                .postponed?
                .count,
        )
    };
    for (settings, expected) in [
        ("", Some(6)),
        ("message-ttl=60000", None),
        ("max-wait=60000", None),
    ] {
        let mut b = Broker::with_settings(settings);
        for number in 0..100 {
            b.send(&[job(&format!("once{number}"))]);
            b.take("jobs", postpone(50_000, false));
        }
        b.send(&[job("endless")]);
        for _ in 0..6 {
            b.take("jobs", postpone(100, false));
            b.advance(100);
        }
        assert_eq!(count(&mut b), expected, "{settings}");
        assert_eq!(b.take_all("jobs"), "endless");
        assert_eq!(count(&mut b), None);
    }
}

#[test]
fn a_requested_cooldown_holds_one_key_until_its_latest_end() {
    let mut b = with_jobs("", "a1 a2 a3 b1 b2");
    let worker = b.worker("w", "jobs", Some(3));
    assert_eq!(b.order(), ["a1", "b1", "a2"]);
    let items = [("a1", postpone(500, true)), ("a2", postpone(100, true))];
    assert_eq!(b.settle("jobs", &items), [OK, OK]);
    // Without a lease, a consumer cannot extend the cooldown.
    assert_eq!(
        b.settle("jobs", &[("a2", postpone(900, true))]),
        [NOT_LEASED]
    );
    b.grant(worker, 9);
    b.advance(499);
    assert_eq!(b.order(), ["b2"]);
    assert_eq!(b.work().cooldowns[0].remaining_ms, 1);
    b.advance(1);
    assert_eq!(b.order(), ["a1", "a2", "a3"]);
    assert_eq!(b.work().cooldowns, []);
}

#[test]
fn an_outage_costs_one_trial_for_each_cooldown() {
    let settings = "max-attempts=99 retry-backoff=none cooldown-after=2 cooldown-initial=100 \
                    cooldown-max=300";
    let mut b = with_jobs(settings, "a1 a2 a3 a4");
    b.worker("w", "jobs", None);
    assert_eq!(b.order().len(), 4);
    b.settle("jobs", &[("a1", NACK), ("a2", NACK)]);
    // These leases began before the cooldown, so they neither end nor double it.
    b.settle("jobs", &[("a3", Settlement::Ack), ("a4", NACK)]);
    for (wait_ms, trial) in [(100, "a1"), (200, "a2"), (300, "a4"), (300, "a1")] {
        b.advance(wait_ms - 1);
        assert_eq!(b.order(), [""; 0]);
        b.advance(1);
        assert_eq!(b.order(), [trial]);
        b.nack("jobs", trial);
    }
    b.advance(300);
    assert_eq!(b.order(), ["a2"]);
    b.ack("jobs", ["a2"]);
    assert_eq!(b.order(), ["a1", "a4"]);
    assert_eq!(b.work().stats.cooling_keys, 0);
}

#[test]
fn a_trial_that_was_never_sent_leaves_its_job_untried() {
    let settings = "max-attempts=9 retry-backoff=none cooldown-after=1 cooldown-initial=100";
    for jobs in ["a1 a2", "a1 a2 a3"] {
        let mut b = with_jobs(settings, jobs);
        b.take("jobs", NACK);
        let worker = b.worker("w", "jobs", None);
        b.advance(100);
        b.undelivered(worker);
        b.run();
        assert_eq!(b.order(), ["a2"], "{jobs}");
    }
}

#[test]
fn an_elapsed_cooldown_is_listed_only_while_its_key_has_a_message_to_try() {
    let settings = "max-attempts=9 retry-backoff=fixed retry-initial-ms=5000 cooldown-after=1 \
                    cooldown-initial=100";
    let mut b = with_jobs(settings, "a1");
    b.take("jobs", NACK);
    for (wait_ms, keys) in [(0, 1), (100, 0), (4_900, 1)] {
        b.advance(wait_ms);
        assert_eq!(b.work().stats.cooling_keys, keys, "{wait_ms}");
    }
}

#[test]
fn a_resume_ends_a_cooldown_but_a_cooldown_ends_no_pause() {
    let mut b = with_jobs("", "a1 a2 a3");
    b.take("jobs", postpone(100, true));
    b.control("jobs", Some("a"), Pause(None)).unwrap();
    b.advance(200);
    assert_eq!(b.take_all("jobs"), "");
    b.control("jobs", Some("a"), Resume).unwrap();
    assert_eq!(b.take("jobs", postpone(60_000, true)).unwrap(), "a1");
    assert_eq!(b.take_all("jobs"), "");
    b.control("jobs", Some("a"), Resume).unwrap();
    assert_eq!(b.take_all("jobs"), "a2 a3");
}

#[test]
fn failures_start_no_cooldown_in_a_queue_that_retries_forever() {
    let mut b = with_jobs("max-attempts=-1 retry-backoff=none cooldown-after=1", "a1");
    b.take("jobs", NACK);
    assert_eq!(b.take_all("jobs"), "a1");
}

#[test]
fn jitter_separates_the_retries_of_leases_that_ended_together() {
    let settings = "visibility-timeout=1000 retry-backoff=fixed retry-initial-ms=10000 \
                    retry-max-ms=60000 retry-jitter=50";
    let mut b = with_jobs(settings, "a1 a2 a3 a4 a5 a6 a7 a8");
    b.worker("w", "jobs", Some(8));
    b.advance(1_000);
    let mut delays = Vec::new();
    for ms in (0..=15_000).step_by(100) {
        delays.extend(b.take_all("jobs").split_whitespace().map(|_| ms));
        b.advance(100);
    }
    assert_eq!(delays.len(), 8);
    assert!(delays[0] >= 5_000, "{delays:?}");
    assert!(
        delays.windows(2).all(|it| it[1] - it[0] >= 500),
        "{delays:?}"
    );
}

#[test]
fn a_message_whose_failures_use_no_attempt_cannot_block_its_tenant() {
    let counts = "delivery-limit=3 delivery-limit-counts=failures";
    for (limit, times_out) in [(counts, false), (counts, true), ("max-attempts=3", true)] {
        let rule = "cooldown-after=1 cooldown-max=50 consumer-timeout=100";
        let mut b = with_jobs(&format!("{limit} {rule}"), "a1");
        let mut delivered = Vec::new();
        for round in 0..15 {
            b.worker_as("w", "jobs", Some(2), LeaseMode::Connection);
            delivered.extend(b.order());
            if !times_out {
                b.settle("jobs", &[("a1", Settlement::Nack { requeue: true })]);
            }
            b.advance(200);
            if round == 0 {
                b.send(&[job("a2").key("a")]);
            }
        }
        assert!(
            delivered.contains(&"a2".to_owned()),
            "{limit}: {delivered:?}"
        );
    }
}

#[test]
fn a_consumer_timeout_counts_only_for_the_key_whose_job_hung() {
    let mut b = with_jobs("max-attempts=9 cooldown-after=1 consumer-timeout=100", "a1");
    b.worker_as("w", "jobs", Some(9), LeaseMode::Connection);
    b.advance(50);
    b.send(&["b1", "b2"].map(|it| job(it).key("b")));
    b.advance(60);
    let keys: Vec<_> = b.work().cooldowns.into_iter().map(|it| it.key).collect();
    assert_eq!(keys, ["a"]);
}

#[test]
fn the_history_shows_how_a_postponed_job_has_ended() {
    let mut b = with_jobs("", "a1");
    b.take("jobs", postpone(10, false));
    b.advance(10);
    b.take_all("jobs");
    let events = b.events("a1");
    assert!(
        events.contains("postponed") && events.contains("acked"),
        "{events}"
    );
}
