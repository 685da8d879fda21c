//! The rules, on synthetic samples with the default threshold of a minute.

mod fake_queue;

use tanda_model::{
    DepartureReason::{
        self, Cancelled, DeadLetterDropped, DeadLetteredExpired, DeadLetteredRejected,
        DroppedExpired, DroppedOverflow, DroppedRejected, Purged, Redriven, Replaced,
    },
    Ledger, Limit, PublishError,
    manage::monitor::Counter,
    manage::outcomes::{KeyUse, RunningJob, UnmatchedKey, Wait},
};

use self::fake_queue::{FakeQueue, watch};

fn lose(reason: DepartureReason) -> impl Fn(&mut FakeQueue, u64) {
    move |q, _| {
        q.complete("a", 3, 800);
        q.ledger().add_departures(reason, 17);
    }
}

fn refuse(error: PublishError) -> impl Fn(&mut FakeQueue, u64) {
    move |q, _| {
        q.ledger().refused += 20;
        q.outcomes().refusal = Some(error);
    }
}

fn wait(key: &str, seconds: u64) -> Option<Wait> {
    Some(Wait {
        key: key.to_owned(),
        waited_ms: 1000 * seconds,
        messages: 20,
    })
}

fn job(key: &str, seconds: u64) -> Option<RunningJob> {
    Some(RunningJob {
        key: key.to_owned(),
        age_ms: 1000 * seconds,
        ..RunningJob::default()
    })
}

#[test]
fn losses_are_listed_although_the_queue_is_always_empty() {
    for (reason, expected) in [
        (DroppedExpired, "65 dropping"),
        (DroppedOverflow, "65 dropping"),
        (DroppedRejected, "65 dropping"),
        (DeadLetterDropped, "65 dropping"),
        (DeadLetteredRejected, "65 dead_lettering"),
        (DeadLetteredExpired, "65 dead_lettering"),
        (Purged, ""),
        (Cancelled, ""),
        (Redriven, ""),
        (Replaced, ""),
    ] {
        assert_eq!(watch(11, lose(reason)), expected, "{reason:?}");
    }
}

#[test]
fn expect_drops_covers_only_what_can_be_intended() {
    let expecting = |step: &dyn Fn(&mut FakeQueue, u64)| {
        watch(11, |q, second| {
            q.outcomes().expectations.expects_drops = second >= 120;
            step(q, second);
        })
    };
    let quota = PublishError::Limited(Limit::StoredBytes(0));
    assert_eq!(expecting(&lose(DroppedExpired)), "65 dropping, 120 ok");
    assert_eq!(expecting(&lose(DeadLetterDropped)), "65 dropping");
    assert_eq!(
        expecting(&refuse(PublishError::QueueFull)),
        "65 refusing, 120 ok"
    );
    assert_eq!(
        expecting(&refuse(PublishError::ScriptFailed)),
        "65 refusing"
    );
    assert_eq!(expecting(&refuse(quota)), "65 refusing");
}

#[test]
fn a_consumer_may_reject_on_purpose_but_not_every_job() {
    let seen = watch(11, |q, second| {
        q.outcomes().expectations.expects_drops = true;
        q.fail("", 10);
        q.ledger().add_departures(DroppedRejected, 10);
        if second < 300 {
            q.complete("", 1, 10);
        }
    });
    assert!(
        seen.starts_with("345 ") && seen.contains("dropping"),
        "{seen}"
    );
    assert!(!seen.contains("ok"), "{seen}");
}

#[test]
fn later_completions_do_not_hide_a_burst_of_drops() {
    for (lost, expected) in [(2500, "160 dropping, 285 ok"), (200, "")] {
        let seen = watch(11, |q, second| {
            q.complete("a", 5000, 10);
            let lost = match second {
                5 => 1,
                100 => lost,
                _ => 0,
            };
            q.ledger().add_departures(DroppedExpired, lost);
        });
        assert_eq!(seen, expected);
    }
}

#[test]
fn a_backlog_that_expires_at_a_restart_is_listed() {
    let mut q = FakeQueue::new();
    q.ledger().add_departures(DroppedExpired, 1000);
    q.count(Counter::Expire, 50);
    assert_eq!(q.watch(11, |_, _| {}), "60 dropping, 185 ok");
}

#[test]
fn a_queue_that_clients_poll_is_no_delay_queue() {
    let seen = watch(11, |q, second| {
        q.depths().consumers = 0;
        lose(DeadLetteredExpired)(q, second);
    });
    assert_eq!(seen, "65 dead_lettering");
}

#[test]
fn old_failures_of_a_tenant_are_not_listed_for_the_retry_of_another() {
    let seen = watch(90, |q, second| {
        q.complete("beta", 50, 10);
        match second {
            5 => q.fail("acme", 3),
            4000 => q.set_retrying("acme", 1),
            _ => {}
        }
    });
    assert_eq!(seen, "");
}

#[test]
fn a_burst_of_drops_is_listed_for_a_while_and_one_of_refusals_is_not() {
    let burst = |step: &dyn Fn(&mut FakeQueue, u64)| {
        watch(11, |q, second| {
            if (100..=110).contains(&second) {
                step(q, second);
            }
        })
    };
    assert_eq!(burst(&lose(DroppedOverflow)), "160 dropping, 295 ok");
    assert_eq!(burst(&refuse(PublishError::QueueFull)), "");
}

#[test]
fn a_small_share_of_losses_is_not_listed_even_after_an_outage() {
    let seen = watch(30, |q, second| {
        q.complete("a", 500, 10);
        let lost = if (300..420).contains(&second) { 500 } else { 1 };
        q.ledger().add_departures(DroppedExpired, lost);
    });
    assert!(
        seen.starts_with("360 dropping, ") && seen.ends_with(" ok"),
        "{seen}"
    );
    assert_eq!(seen.matches(',').count(), 1, "{seen}");
}

#[test]
fn rare_losses_add_up_and_stay_listed_until_a_message_is_completed() {
    let seen = watch(60, |q, second| match second {
        600 | 1200 | 1800 | 2400 => q.ledger().add_departures(DroppedExpired, 1),
        3000 => q.complete("a", 1, 10),
        _ => {}
    });
    assert_eq!(seen, "1800 dropping, 3000 ok");
}

#[test]
fn old_losses_are_not_new_after_a_start_a_move_or_a_failover() {
    let mut q = FakeQueue::new();
    q.ledger().add_departures(DroppedExpired, 1000);
    let seen = q.watch(11, |q, second| {
        *q.ledger() = Ledger::EMPTY;
        let count = if second == 100 { 0 } else { 1000 };
        q.ledger().add_departures(DroppedExpired, count);
        q.is_absent = second == 200;
        if second == 300 {
            q.fail_over();
        }
    });
    assert_eq!(seen, "");
}

#[test]
fn a_delay_queue_forwards_expired_messages_unless_it_needs_a_consumer() {
    for (needs_consumer, expected) in [(None, ""), (Some(true), "65 dead_lettering")] {
        let seen = watch(11, |q, _| {
            q.depths().consumers = 0;
            q.outcomes().expectations.needs_consumer = needs_consumer;
            q.ledger().add_departures(DeadLetteredExpired, 10);
        });
        assert_eq!(seen, expected);
    }
}

#[test]
fn a_tenant_whose_jobs_all_fail_is_listed_until_one_succeeds() {
    for retrying in [0, 1] {
        let seen = watch(11, |q, second| {
            q.complete("beta", 50, 10);
            q.set_retrying("acme", retrying);
            match second {
                ..300 => q.fail("acme", 1),
                300.. => q.complete("acme", 1, 10),
            }
        });
        assert_eq!(seen, "65 failing_tenant, 300 ok");
    }
}

#[test]
fn an_idle_tenant_does_not_make_an_outage_the_fault_of_another() {
    let seen = watch(11, |q, second| match second {
        5 => q.complete("idle", 50, 10),
        _ => {
            q.fail("acme", 2);
            q.fail("beta", 1);
            q.set_retrying("acme", 1);
        }
    });
    assert_eq!(seen, "70 retrying");
}

#[test]
fn a_backlog_in_backoff_is_listed_until_more_jobs_succeed_than_have_failed() {
    let seen = watch(11, |q, second| match second {
        5 => q.complete("a", 100_000, 10),
        100 => {
            (0..50).for_each(|it| q.fail(&it.to_string(), 1));
            q.set_retrying("", 50);
        }
        300 | 400 => q.complete("a", 30, 10),
        _ => {}
    });
    assert_eq!(seen, "160 backoff, 400 ok");
    let after_a_restart = watch(11, |q, _| q.set_retrying("", 50));
    assert_eq!(after_a_restart, "65 backoff");
}

#[test]
fn a_listed_period_of_failures_keeps_its_code_during_a_long_backoff() {
    // Samples see the first failure late, so an inspection can list the period before they do.
    for end in (5..=120).step_by(5) {
        let seen = watch(90, |q, second| {
            if second <= end {
                q.fail("a", 3);
                q.set_retrying("a", 3 * second / 5);
            }
            if second == 5 {
                q.began_to_fail("a", 5);
            }
        });
        let expected = if end < 60 {
            "65 backoff"
        } else {
            "60 retrying"
        };
        assert_eq!(seen, expected, "the failures end at {end} s");
    }
}

#[test]
fn a_period_of_failures_ends_with_its_retries_and_hides_no_missing_consumer() {
    let after_failures = |step: &dyn Fn(&mut FakeQueue)| {
        watch(11, |q, second| match second {
            ..=100 => {
                q.fail("a", 1);
                q.set_retrying("a", 1);
            }
            300.. => step(q),
            _ => {}
        })
    };
    let only_scheduled_jobs = after_failures(&|q| {
        q.set_retrying("a", 0);
        q.depths().delayed = 5;
    });
    assert_eq!(only_scheduled_jobs, "65 retrying, 300 ok");
    let abandoned = after_failures(&|q| (q.depths().consumers, q.depths().ready) = (0, 5));
    assert_eq!(abandoned, "65 retrying, 360 no_consumer");
}

#[test]
fn a_retry_does_not_hide_a_consumer_that_receives_nothing() {
    let seen = watch(11, |q, second| {
        q.depths().ready = 5;
        if second == 10 {
            q.fail("a", 1);
            q.set_retrying("a", 1);
        }
    });
    assert_eq!(seen, "65 retrying, 135 not_delivering");
}

#[test]
fn failures_before_the_first_sample_keep_their_code() {
    let mut q = FakeQueue::new();
    q.fail("a", 30);
    q.began_to_fail("a", 100);
    q.set_retrying("a", 30);
    q.idle_for(20);
    assert_eq!(q.watch(11, |_, _| {}), "0 retrying");
}

#[test]
fn a_tenant_in_backoff_is_listed_when_other_tenants_succeed() {
    let seen = watch(11, |q, second| match second {
        5 => {
            q.fail("acme", 3);
            q.set_retrying("acme", 3);
        }
        100 => q.complete("beta", 4, 10),
        _ => {}
    });
    assert_eq!(seen, "65 backoff, 100 failing_tenant");
}

#[test]
fn occasional_failures_postponements_and_polling_are_not_listed() {
    let occasional = watch(11, |q, second| {
        q.fail("a", 1);
        q.complete("a", 9, 10);
        q.set_retrying("a", second / 5);
    });
    assert_eq!(occasional, "");
    for (retrying, period) in [(0, 5), (20, 5), (20, 600)] {
        let seen = watch(21, |q, second| {
            q.set_retrying("a", retrying);
            q.depths().delayed = 20;
            q.defer(if second % period == 5 % period { 20 } else { 0 });
        });
        assert_eq!(seen, "", "{retrying} messages, every {period} s");
    }
}

#[test]
fn a_requeue_loop_a_missing_consumer_and_growth_are_listed() {
    let looping = watch(11, |q, _| {
        q.depths().unacked = 1;
        q.fail("", 100);
    });
    assert_eq!(looping, "65 retrying");
    for (max_wait_ms, expected) in [(None, "65 no_consumer"), (Some(600_000), "605 no_consumer")] {
        let seen = watch(11, |q, _| {
            (q.depths().consumers, q.depths().ready) = (0, 5);
            q.outcomes().expectations.max_wait_ms = max_wait_ms;
        });
        assert_eq!(seen, expected);
    }
    let growing = watch(11, |q, second| {
        q.complete("a", 5, 10);
        q.depths().ready = second;
    });
    assert_eq!(growing, "185 growing");
}

#[test]
fn an_unattended_queue_is_listed_only_after_its_turn_for_an_inspection() {
    // A round that begins after the threshold may have had too many queues to inspect.
    for (round, expected) in [(10, "200 no_consumer"), (70, "70 no_consumer")] {
        let seen = watch(11, |q, second| {
            (q.depths().consumers, q.depths().ready) = (0, 5);
            q.late_round = (second < 200).then_some(if second < round { 0 } else { round });
        });
        assert_eq!(seen, expected);
    }
}

#[test]
fn a_job_is_compared_with_the_usual_time_of_its_queue() {
    // One worker with a backlog, which hangs after twenty minutes.
    let worker = |job_s: u64| {
        watch(30, move |q, second| {
            q.hold(1);
            q.depths().ready = 10;
            if second % job_s == 0 && second <= 1200 {
                q.complete("a", 1, 1000 * job_s);
            }
        })
    };
    assert_eq!(worker(5), "1260 consumer_not_acking");
    assert_eq!(worker(120), "65 unknown, 120 ok, 1560 consumer_not_acking");
}

#[test]
fn a_first_job_gets_longer_but_is_not_called_healthy_while_messages_wait() {
    for (held, ready, max_wait_ms, expected) in [
        (1, 10, None, "65 unknown, 245 consumer_not_acking"),
        (100, 0, None, "65 unknown, 245 consumer_not_acking"),
        (1, 0, None, "1805 consumer_not_acking"),
        (1, 10, Some(3_600_000), ""),
    ] {
        let seen = watch(31, |q, _| {
            q.hold(held);
            q.depths().ready = ready;
            q.outcomes().expectations.max_wait_ms = max_wait_ms;
        });
        assert_eq!(seen, expected, "{held} held, {ready} ready");
    }
}

#[test]
fn the_usual_time_outlasts_a_change_of_leader() {
    let seen = watch(30, |q, second| {
        q.depths().ready = 10;
        if second == 1505 {
            q.fail_over();
        }
        q.hold(1);
        if second == 5 || second % 300 == 0 {
            q.complete("a", 1, 300_000);
        }
    });
    assert_eq!(seen, "");
}

#[test]
fn a_job_that_blocks_its_key_is_compared_with_that_key_too() {
    for (usual_ms, expected) in [
        (10, "60 consumer_not_acking"),
        (120_000, "360 consumer_not_acking"),
    ] {
        let mut q = FakeQueue::new();
        q.complete("acme", 1, usual_ms);
        let seen = q.watch(11, |q, second| {
            q.hold(1);
            q.depths().ready = 30;
            q.complete("beta", 500, 10);
            q.report.blocking_job = job("acme", second);
        });
        assert_eq!(seen, expected);
    }
}

#[test]
fn a_tenant_starves_only_if_other_priorities_keep_it_waiting() {
    for (until, expected) in [(50, ""), (300, "80 starved_tenant, 300 ok")] {
        let seen = watch(11, |q, second| {
            q.depths().ready = 500;
            q.complete("beta", 10, 800);
            q.report.outranked = wait("acme", 3600 + second).filter(|_| second < until);
        });
        assert_eq!(seen, expected);
    }
}

#[test]
fn a_timed_pause_and_a_throttle_are_listed_only_beyond_max_wait() {
    for (max_wait_ms, expected) in [(None, ""), (Some(300_000), "305 wait_exceeded")] {
        for is_paused in [false, true] {
            let mut q = FakeQueue::new();
            q.outcomes().expectations.max_wait_ms = max_wait_ms;
            let seen = q.watch(11, |q, second| {
                q.report.longest_wait = wait("", second);
                match is_paused {
                    true => (q.depths().ready, q.paused_for_a_time) = (second, u64::MAX),
                    false => q.depths().throttled = 499,
                }
            });
            assert_eq!(seen, expected, "{is_paused}");
        }
    }
}

#[test]
fn an_ordered_backlog_that_advances_too_slowly_exceeds_max_wait() {
    let seen = watch(11, |q, second| {
        q.outcomes().expectations.max_wait_ms = Some(100_000);
        q.depths().behind = if second < 400 { 50 } else { 0 };
        q.complete("a", 1, 5000);
        q.outcomes().jobs.wait.add(1000 * second);
    });
    assert_eq!(seen, "105 wait_exceeded, 400 ok");
}

#[test]
fn an_unmatched_key_is_listed_beside_a_loss() {
    let seen = watch(11, |q, second| {
        let (key, messages) = (KeyUse::Ordering, 10);
        q.outcomes().unmatched_key = (second < 400).then_some(UnmatchedKey { key, messages });
        q.ledger()
            .add_departures(DroppedExpired, u64::from(second >= 200));
    });
    assert_eq!(
        seen,
        "65 unmatched_key, 260 dropping+unmatched_key, 400 dropping"
    );
}

#[test]
fn delayed_dead_letters_are_listed_unless_they_wait_on_purpose() {
    let watch = |name, consumers, prepare: fn(&mut FakeQueue)| {
        FakeQueue::named(name).watch(3, |q, _| {
            q.depths().consumers = consumers;
            q.depths().delayed = 4;
            prepare(q);
        })
    };
    for consumers in [0, 1] {
        assert_eq!(watch("jobs.dlq", consumers, |_| ()), "65 dead_letters");
        assert_eq!(watch("jobs", consumers, |_| ()), "");
    }
    assert_eq!(watch("jobs.dlq", 1, |q| q.defer(1)), "");
    assert_eq!(
        watch("jobs.dlq", 0, |q| q
            .outcomes()
            .expectations
            .needs_consumer = Some(false)),
        ""
    );
}
