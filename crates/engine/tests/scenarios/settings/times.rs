//! The waits and run times of queues, types and tenants.

use tanda_model::manage::controls::ControlChange;
use tanda_model::manage::messages::ForgetTenant;
use tanda_model::manage::times::{QueueRows, QueueTimes, TYPES_MAX, TenantOrder, TenantRow};
use tanda_model::manage::work::{
    QueueScope, SampleLateAcks, SampleRunning, SampleTenants, ShowTimes,
};
use tanda_model::stats::histogram::Histogram;
use tanda_model::{LeaseMode, Settlement};

use super::VHOST;
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, fail, job};
use crate::scenarios::mixed_pages::HOUR_MS;

pub(super) fn times(b: &mut Broker) -> Box<QueueTimes> {
    let (vhost, name) = (VHOST, "jobs".to_owned());
    b.call(ShowTimes { vhost, name }).unwrap()
}

fn tenants(b: &mut Broker, order: TenantOrder) -> QueueRows<TenantRow> {
    let scope = QueueScope {
        vhost: None,
        name: Some("jobs".to_owned()),
    };
    let request = SampleTenants {
        from: 0,
        scope,
        order,
        key: None,
    };
    let mut queues = b.call(request).part.into_iter();
    queues.find(|it| &*it.name == "jobs").unwrap()
}

fn percentiles(it: &Histogram) -> [u64; 3] {
    [50, 95, 99].map(|percent| it.percentile_ms(percent).unwrap_or(0))
}

/// The numbers of quiet and of backlogged jobs.
fn classes(b: &mut Broker) -> (u64, u64) {
    let it = times(b);
    (
        it.quiet_wait.total.count(),
        it.backlogged_wait.total.count(),
    )
}

fn typed(name: &str, job_type: &str) -> Msg {
    job(name).header("kind", job_type)
}

#[test]
fn known_times_are_in_the_right_buckets_of_the_queue_the_type_and_the_tenant() {
    let mut b = Broker::with_settings("type-header=kind visibility-timeout=600000");
    let worker = b.worker("w", "jobs", Some(0));
    for n in 0..100 {
        let (wait_ms, run_ms) = match n {
            0..50 => (25, 6),
            50..95 => (251, 1000),
            _ => (4000, 61_000),
        };
        let name = n.to_string();
        b.send(&[typed(&name, "mail").key("acme")]);
        b.advance(wait_ms);
        b.grant(worker, 1);
        b.advance(run_ms);
        b.ack("jobs", [&name]);
    }
    let (report, tenant) = (times(&mut b), tenants(&mut b, TenantOrder::Wait));
    let (mail, acme) = (&report.types[0], &tenant.rows[0]);
    for wait in [
        &report.quiet_wait.last_hour,
        &mail.wait.last_hour,
        &acme.wait_last_hour,
    ] {
        assert_eq!(percentiles(wait), [25, 500, 5000]);
        assert_eq!(wait.total_ms, 50 * 25 + 45 * 251 + 5 * 4000);
    }
    for run in [&report.run, &mail.run] {
        assert_eq!(percentiles(&run.last_hour), [10, 1000, 120_000]);
    }
    assert_eq!((&*mail.name, mail.counts.completed), ("mail", 100));
}

#[test]
fn quiet_tenants_wait_little_beside_a_backlog_of_a_minute() {
    let mut b = Broker::with_settings("");
    b.fill(0..600, |n| job(&n.to_string()).key("large"));
    let worker = b.worker("w", "jobs", Some(1));
    for step in 0..660 {
        b.advance(50);
        if step % 11 == 0 {
            b.send(&[job(&format!("s{step}")).key(&format!("small{}", step % 3))]);
        }
        b.advance(50);
        let running = b.order();
        b.ack("jobs", [&running[0]]);
        b.grant(worker, 1);
    }
    let report = times(&mut b);
    assert_eq!(classes(&mut b), (61, 599));
    assert_eq!(percentiles(&report.quiet_wait.total)[2], 250);
    assert_eq!(percentiles(&report.backlogged_wait.total)[1], 120_000);
    assert_eq!(tenants(&mut b, TenantOrder::Wait).rows[0].key, "large");
}

#[test]
fn a_job_that_a_pause_or_limit_holds_is_not_quiet_but_the_next_one_is() {
    for settings in [
        "max-in-flight=1",
        "max-in-flight-per-key=1",
        "ordering-key=kind",
        "throttles=calls:1/1000",
        "throttles=calls:1/1000:fairness-key",
        "throttles=calls:1/1000:kind",
    ] {
        let mut b = Broker::with_settings(settings);
        b.worker("w", "jobs", Some(9));
        for name in ["first", "held"] {
            b.send(&[typed(name, "x").key("a")]);
            b.advance(10);
        }
        for name in ["first", "held"] {
            b.ack("jobs", [name]);
            b.advance(5000);
        }
        b.send(&[typed("later", "x").key("a")]);
        b.run();
        assert_eq!(classes(&mut b), (2, 1), "{settings}");
    }
    for key in [None, Some("a")] {
        let mut b = Broker::with_settings("");
        b.worker("w", "jobs", Some(9));
        b.control("jobs", key, ControlChange::Pause(Some(1000)))
            .unwrap();
        for name in ["held", "later"] {
            b.send(&[job(name).key("a")]);
            b.advance(2000);
        }
        assert_eq!(classes(&mut b), (1, 1), "{key:?}");
    }
}

#[test]
fn the_jobs_without_a_key_keep_their_counts_when_keys_appear() {
    let mut b = Broker::with_settings("");
    b.worker_as("w", "jobs", None, LeaseMode::NoAck);
    for message in [job("1"), job("2").key("acme"), job("3")] {
        b.send(&[message]);
        b.advance(5000);
    }
    let rows = tenants(&mut b, TenantOrder::Wait).rows;
    let mut counts: Vec<_> = rows.iter().map(|it| (&*it.key, it.completed)).collect();
    counts.sort_unstable();
    assert_eq!(counts, [("", 2), ("acme", 1)]);
    assert_eq!(classes(&mut b), (3, 0));
}

#[test]
fn a_forgotten_tenant_leaves_the_list() {
    let mut b = Broker::with_settings("");
    b.worker_as("w", "jobs", None, LeaseMode::NoAck);
    b.send(&[job("1").key("acme"), job("2").key("globex")]);
    b.run();
    for (dry_run, left) in [(true, 2), (false, 1)] {
        let request = ForgetTenant {
            vhost: VHOST,
            name: "jobs".to_owned(),
            fairness_key: "acme".to_owned(),
            dry_run,
        };
        b.call(request).unwrap();
        assert_eq!(tenants(&mut b, TenantOrder::Wait).rows.len(), left);
    }
}

#[test]
fn the_hour_and_the_day_forget_older_jobs() {
    let mut b = Broker::with_settings("");
    b.worker_as("w", "jobs", None, LeaseMode::NoAck);
    for n in 0..200 {
        b.send(&[job(&n.to_string()).key("a")]);
        b.advance(HOUR_MS / 4);
    }
    let counts = |b: &mut Broker| {
        let it = times(b).quiet_wait;
        [it.last_hour, it.last_day, it.total].map(|it| it.count())
    };
    let [hour, day, total] = counts(&mut b);
    assert!(
        (4..=5).contains(&hour) && (96..=112).contains(&day),
        "{hour} {day}"
    );
    b.advance(28 * HOUR_MS);
    assert_eq!((counts(&mut b), total), ([0, 0, 200], 200));
}

#[test]
fn types_count_failures_and_dead_letters_of_every_cause() {
    let settings = "type-header=kind max-attempts=2 retry-backoff=none dead-letter-on=all";
    let mut b = super::scripted();
    b.define_queue("jobs", settings).unwrap();
    b.send(&[
        typed("old", "report").ttl(5),
        typed("bad", "invoice"),
        job("plain"),
    ]);
    b.advance(10);
    b.worker("w", "jobs", Some(9));
    b.nack("jobs", "bad");
    b.nack("jobs", "bad");
    b.ack("jobs", ["plain"]);
    let found = times(&mut b).types.into_iter().map(|it| {
        let counts = it.counts;
        let all = [
            counts.delivered,
            counts.completed,
            counts.failed,
            counts.dead_lettered,
        ];
        format!("{} {all:?}", it.name)
    });
    let expected = [
        "invoice [2, 0, 2, 1]",
        " [1, 1, 0, 0]",
        "report [0, 0, 0, 1]",
    ];
    assert_eq!(Vec::from_iter(found), expected);
    b.change("jobs", "type-header=null").unwrap();
    assert_eq!(times(&mut b).types, []);
}

#[test]
fn further_and_long_types_count_as_other() {
    let mut b = Broker::with_settings("type-header=kind");
    b.send(&[typed("long", &"x".repeat(129))]);
    b.fill(0..150, |n| typed(&n.to_string(), &n.to_string()));
    b.worker_as("w", "jobs", None, LeaseMode::NoAck);
    let types = times(&mut b).types;
    assert_eq!(types.len(), TYPES_MAX + 1);
    assert_eq!((&*types[0].name, types[0].counts.completed), ("other", 51));
}

#[test]
fn running_jobs_have_the_time_since_their_delivery_and_the_longest_comes_first() {
    let mut b = Broker::with_settings("type-header=kind");
    b.send(&["a", "b", "c"].map(|it| typed(it, it).key("acme")));
    b.advance(HOUR_MS);
    let worker = b.worker("w", "jobs", Some(0));
    for _ in 0..3 {
        b.grant(worker, 1);
        b.advance(4000);
    }
    let request = SampleRunning {
        from: 0,
        scope: QueueScope::default(),
        limit: 2,
    };
    let queue = b.call(request).part.remove(0);
    let rows = queue
        .rows
        .iter()
        .map(|it| (it.job_type.as_deref(), it.age_ms, it.attempt));
    assert_eq!(
        Vec::from_iter(rows),
        [(Some("a"), 12_000, 1), (Some("b"), 8000, 1)]
    );
    assert_eq!((queue.omitted, queue.is_partial), (1, false));
}

#[test]
fn a_queue_with_more_tenants_than_a_report_examines_says_so() {
    let mut b = Broker::with_settings("");
    b.send(&["a", "b"].map(|it| job(it).key("large")));
    b.fill(0..9000, |n| job(&n.to_string()).key(&n.to_string()));
    let found = tenants(&mut b, TenantOrder::Backlog);
    assert_eq!((&*found.rows[0].key, found.rows[0].waiting), ("large", 2));
    assert!(found.is_partial && found.rows.len() == 1000);
}

#[test]
fn only_acknowledgements_in_groups_are_reported_and_only_under_time_fairness() {
    for (fairness, lease, group, is_late) in [
        ("time", LeaseMode::Connection, 8, true),
        ("time", LeaseMode::Timed, 32, true),
        ("time", LeaseMode::Timed, 8, false),
        ("time", LeaseMode::Connection, 1, false),
        ("deliveries", LeaseMode::Connection, 32, false),
    ] {
        let mut b = Broker::with_settings(&format!("fairness={fairness}"));
        b.fill(0..400, |n| job(&n.to_string()).key(["a", "b"][n % 2]));
        let worker = b.worker_as("w", "jobs", Some(0), lease);
        for _ in 0..192 / group {
            b.grant(worker, group);
            b.advance(100);
            let names = b.order();
            b.settle(
                "jobs",
                &Vec::from_iter(names.iter().map(|it| (&**it, Settlement::Ack))),
            );
        }
        let found = b.call(SampleLateAcks { from: 0 }).part;
        assert_eq!(
            found.len(),
            usize::from(is_late),
            "{fairness} {lease:?} {group}"
        );
    }
}

#[test]
fn a_job_that_outlasts_a_burst_keeps_no_memory_for_the_types_of_the_others() {
    const JOBS: usize = 2000;
    for last in [None, Some(fail(Some(HOUR_MS)))] {
        let [with_types, without] = ["type-header=kind", ""].map(|settings| {
            let mut b = Broker::with_settings(settings);
            b.worker("w", "jobs", None);
            b.fill(0..JOBS, |n| typed(&n.to_string(), "mail"));
            let names = b.order();
            assert_eq!(names.len(), JOBS);
            let ends = core::iter::repeat_n(Some(Settlement::Ack), JOBS - 1).chain([last]);
            let ends = (names.iter().zip(ends)).filter_map(|(name, end)| Some((&**name, end?)));
            b.settle("jobs", &Vec::from_iter(ends));
            b.advance(5000);
            b.h.engine.memory_bytes()
        });
        assert!(
            with_types < without + 2 * JOBS as u64,
            "{with_types} {without}"
        );
    }
}
