//! A tenant that was held back catches up, and no tenant waits for time that nobody has used.

use tanda_model::manage::controls::ControlChange::{Limit, Pause, Resume};
use tanda_model::{LeaseMode, Settlement, SubId};

use super::costs::{after, costing};
use super::pools::{Pools, Tenant, tenant};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, fail, job, queue};
use crate::scenarios::throttles::{by_header, per};

/// The jobs `a0`, `a1` and so on of the tenant `a`, in one ordering group.
fn backlog(key: &str, jobs: u64, cost: u64) -> Vec<Msg> {
    let job = |n| costing(&format!("{key}{n}"), cost).key(key);
    Vec::from_iter((0..jobs).map(|n| job(n).header("g", key)))
}

/// Runs jobs one after another, and returns their tenants.
fn run(b: &mut Broker, jobs: usize) -> String {
    let tenant = |_| b.take("jobs", Settlement::Ack).unwrap().remove(0);
    (0..jobs).map(tenant).collect()
}

/// Tenant `a` has run `a0` alone while `b` has had this many turns.
fn with_missed_turns(settings: &str, turns: usize) -> Broker {
    let mut b = Broker::with_settings(&format!("{settings} max-in-flight-per-key=1"));
    b.send(&backlog("a", 300, 1));
    b.send(&backlog("b", 400, 1));
    b.worker("w", "jobs", Some(1));
    assert_eq!(b.order(), ["a0"]);
    assert_eq!(run(&mut b, turns), "b".repeat(turns));
    b
}

fn leading_turns(b: &mut Broker) -> usize {
    run(b, 250).find('b').unwrap()
}

#[test]
fn a_tenant_keeps_its_credit_while_it_is_idle_and_earns_no_more() {
    for fairness in ["deliveries", "cost"] {
        let settings = format!("cost-header=cost fairness={fairness} ordering-key=g");
        for is_paused in [false, true] {
            let mut b = with_missed_turns(&settings, 10);
            if is_paused {
                b.control("jobs", Some("a"), Pause(None)).unwrap();
            }
            b.settle("jobs", &[("a0", fail(Some(100 * u64::from(!is_paused))))]);
            assert_eq!(run(&mut b, 15), "b".repeat(15));
            b.control("jobs", Some("a"), Resume).unwrap();
            b.advance(100);
            let turns = leading_turns(&mut b);
            assert!(
                (8..=11).contains(&turns),
                "{fairness}, {is_paused}: {turns}"
            );
        }
    }
}

#[test]
fn a_brief_retry_in_an_ordered_turn_costs_at_most_the_rest_of_that_turn() {
    for jobs_per_failure in [2, 3, 5] {
        let mut b = Broker::with_settings("ordering-key=g");
        b.send(&Vec::from_iter(
            backlog("a", 200, 1).into_iter().map(|it| it.weight(8)),
        ));
        for tenant in ["b", "c", "d", "e", "f"] {
            b.send(&backlog(tenant, 100, 1));
        }
        let worker = b.worker("w", "jobs", Some(0));
        let (mut jobs, mut rounds) = (0, 0);
        while rounds < 20 {
            b.grant(worker, 1);
            let name = b.order().remove(0);
            b.advance(10);
            jobs += u32::from(name.starts_with('a'));
            rounds += u32::from(name.starts_with('b'));
            let fails = name.starts_with('a') && jobs % jobs_per_failure == 0;
            b.settle(
                "jobs",
                &[(
                    &name,
                    if fails {
                        fail(Some(15))
                    } else {
                        Settlement::Ack
                    },
                )],
            );
        }
        assert!(jobs >= 19 * jobs_per_failure, "{jobs_per_failure}: {jobs}");
    }
}

#[test]
fn beyond_32_turns_a_tenant_makes_up_only_for_the_cost_of_the_last_seconds() {
    for (fairness, ms, expected) in [
        ("cost", 900, 200),
        ("cost", 2_000, 33),
        ("deliveries", 0, 33),
    ] {
        let mut b = with_missed_turns(&format!("cost-header=cost fairness={fairness}"), 200);
        b.advance(ms);
        b.ack("jobs", ["a0"]);
        let turns = leading_turns(&mut b);
        assert!(turns.abs_diff(expected) <= 1, "{fairness}, {ms}: {turns}");
    }
}

/// The bucket of tenant `a` has room for three jobs again, and `b` has had six turns meanwhile.
fn behind_at_its_bucket(settings: &str) -> (Broker, SubId) {
    let mut b = Broker::with_settings(&format!("{settings} throttles=calls:3/1000:to"));
    let of_a = |n: u32| {
        costing(&format!("a{n}"), 1)
            .key("a")
            .header("g", &(n % 6).to_string())
    };
    // The first group's jobs are the oldest.
    b.send(&[0, 6, 1, 2, 3, 4, 5].map(of_a));
    let worker = b.worker("w", "jobs", Some(1));
    for _ in 0..2 {
        b.advance(10);
        b.grant(worker, 1);
    }
    let of_b = |n: u32| job("b").key("b").header("to", &n.to_string());
    b.send(&Vec::from_iter((0..20).map(of_b)));
    b.grant(worker, 6);
    assert_eq!(b.order()[3..], ["b"; 6]);
    b.advance(2_000);
    (b, worker)
}

#[test]
fn a_tenant_that_is_behind_uses_all_capacity_that_its_bucket_has_gained() {
    let (mut b, worker) = behind_at_its_bucket("");
    b.grant(worker, 3);
    assert_eq!(b.order(), ["a2", "a3", "a4"]);
}

#[test]
fn a_tenant_keeps_its_turn_when_an_older_job_displaces_its_woken_one() {
    let (mut b, worker) = behind_at_its_bucket("ordering-key=g");
    b.ack("jobs", ["a0"]);
    b.grant(worker, 1);
    assert_eq!(b.order(), ["a6"]);
}

/// Tenant `a` runs one job of cost 1 at a time, and `b0` waits for an empty bucket.
fn behind_a_costly_job(fairness: &str) -> Broker {
    let settings = format!("cost-header=cost fairness={fairness} throttles=api:100/1000");
    let mut b = Broker::with_settings(&settings);
    b.control("jobs", Some("a"), Limit(Some(1))).unwrap();
    b.worker("w", "jobs", None);
    b.send(&[costing("earlier", 100).key("b")]);
    b.send(&backlog("a", 50, 1));
    b.send(&backlog("b", 2, 100));
    assert_eq!(after(&mut b, 1_000), "earlier a0");
    b
}

#[test]
fn a_tenant_at_its_limit_overtakes_a_costly_job_for_two_windows_and_a_second() {
    let mut b = behind_a_costly_job("cost");
    for n in 0..15 {
        b.ack("jobs", [&format!("a{n}")]);
        assert_eq!(after(&mut b, 200), format!("a{}", n + 1));
    }
    b.ack("jobs", ["a15"]);
    assert_eq!([799, 1].map(|ms| after(&mut b, ms)), ["", "b0"]);
}

#[test]
fn a_tenant_that_has_had_its_share_overtakes_no_costly_job() {
    let mut b = behind_a_costly_job("deliveries");
    b.ack("jobs", ["a0"]);
    assert_eq!([999, 1].map(|ms| after(&mut b, ms)), ["", "b0"]);
}

#[test]
fn a_new_or_resumed_tenant_does_not_wait_for_estimates_that_are_refunded() {
    for is_resumed in [false, true] {
        let mut b = Broker::with_lease(4_000_000);
        b.change("jobs", "fairness=time").unwrap();
        b.send(&backlog("a", 300, 1));
        if is_resumed {
            b.control("jobs", Some("b"), Pause(None)).unwrap();
            b.send(&backlog("b", 300, 1));
        }
        let worker = b.worker("w", "jobs", Some(1));
        b.advance(3_600_000);
        b.ack("jobs", ["a0"]);
        // Each of these jobs is expected to take an hour.
        b.grant(worker, 8);
        match is_resumed {
            true => b.control("jobs", Some("b"), Resume).unwrap(),
            false => b.send(&backlog("b", 300, 1)),
        }
        let mut order = b.order();
        for n in 1..200 {
            b.advance(10);
            b.ack("jobs", [&order[n]]);
            b.grant(worker, 1);
            order.extend(b.order());
        }
        let jobs = order.iter().filter(|it| it.starts_with('b')).count();
        assert!((80..190).contains(&jobs), "{is_resumed}: {jobs}");
    }
}

#[test]
fn a_job_that_is_acknowledged_with_an_older_one_costs_at_most_its_own_age() {
    for young_ms in [0, 50, 600] {
        let mut b = Broker::with_settings("fairness=time");
        b.send(&backlog("a", 200, 1));
        b.send(&backlog("b", 200, 1));
        let worker = b.worker("w", "jobs", Some(0));
        let start = |b: &mut Broker, only: &str| {
            let other = if only == "a" { "b" } else { "a" };
            b.control("jobs", Some(other), Pause(None)).unwrap();
            b.grant(worker, 1);
            b.control("jobs", Some(other), Resume).unwrap();
            b.order().remove(0)
        };
        for (tenant, ms) in [("a", 1), ("b", 75)].repeat(8) {
            let name = start(&mut b, tenant);
            b.advance(ms);
            b.ack("jobs", [&name]);
        }
        let old = start(&mut b, "a");
        b.advance(5_000);
        let young = start(&mut b, "b");
        b.advance(young_ms);
        b.ack("jobs", [&old, &young]);
        b.grant(worker, 1);
        assert_eq!(b.order(), ["b9"], "{young_ms}");
    }
}

#[test]
fn a_tenant_catches_up_although_its_bucket_has_woken_the_job_of_one_that_is_ahead() {
    for throttle in ["calls:1/100:to", "api:1/100:to"] {
        let settings = "cost-header=cost max-in-flight-per-key=1 visibility-timeout=3600000";
        let mut b = Broker::with_settings(&format!("{settings} throttles={throttle}"));
        for (key, account) in [("a", "x"), ("b", "x"), ("c", "y")] {
            let job = |n| job(&format!("{key}{n}")).key(key).header("to", account);
            b.send(&Vec::from_iter((0..60).map(job)));
        }
        let worker = b.worker("w", "jobs", Some(3));
        assert_eq!(after(&mut b, 100), "a0 c0 b0");
        for n in 0..30 {
            b.ack("jobs", [&format!("b{n}")]);
            b.grant(worker, 1);
            assert_eq!(after(&mut b, 100), format!("b{}", n + 1));
        }
        b.ack("jobs", ["b30"]);
        b.grant(worker, 1);
        b.ack("jobs", ["c0"]);
        b.ack("jobs", ["a0"]);
        let mut order = String::new();
        for _ in 0..12 {
            let name = after(&mut b, 2_000);
            b.ack("jobs", [&name]);
            b.grant(worker, 1);
            order += &name[..1];
        }
        assert!(order.matches('a').count() >= 5, "{throttle}: {order}");
    }
}

#[test]
fn a_short_job_is_not_charged_for_its_wait_in_a_buffer_that_was_filled_at_once() {
    let long = Tenant {
        backlog: 1_000,
        groups: 1_000,
        ..tenant(10, 50)
    };
    let pools = [
        (8, 80),
        (8, 160),
        (12, 200),
        (16, 160),
        (16, 320),
        (32, 320),
    ];
    let used = pools.map(|(concurrency, prefetch)| {
        let pools = Pools {
            throttles: vec![by_header(per("t", 4, 100), "g")],
            has_outliers: true,
            spread_percent: 0,
            duration_ms: 8_000,
            ..Pools::new(1, concurrency, prefetch)
        };
        pools.run(&[tenant(1, 2), long])[0]
    });
    // In six seconds, the throttle allows 240 jobs, which take 3.8 ms on average.
    assert!(used.iter().all(|it| *it > 700), "{used:?}");
}

#[test]
fn another_queue_of_the_connection_does_not_change_what_jobs_of_one_acknowledgement_cost() {
    let order = |has_other_queue| {
        let mut b = Broker::with_settings("fairness=time");
        b.h.create(queue("other"));
        let worker = b.worker("w", "jobs", Some(0));
        if has_other_queue {
            b.worker_on(worker.conn, "v", "other", (None, LeaseMode::Timed));
        }
        for tenant in ["a", "b", "c"] {
            b.send(&backlog(tenant, 200, 1));
        }
        let mut tenants = String::new();
        for round in 0..6 {
            b.grant(worker, 30);
            let names = b.order();
            tenants.extend(names.iter().filter_map(|it| it.chars().next()));
            b.advance(300);
            let acks = Vec::from_iter(names.iter().map(|it| (&**it, Settlement::Ack)));
            b.settle("jobs", &acks);
            b.send(&[Msg::to("other").payload(&format!("other{round}"))]);
            for name in b.order() {
                b.ack("other", [&name]);
            }
        }
        tenants
    };
    assert_eq!(order(true), order(false));
}
