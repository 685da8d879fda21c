//! Throttles and fairness that count the costs of jobs.

use tanda_model::cost::CostFaults;
use tanda_model::manage::work::{SampleTimingFaults, ShowShares};
use tanda_model::settings::Changes;
use tanda_model::{ApplyTo, PolicyKind};
use tanda_wire::amqp::{Array, Table, Value};

use super::{VHOST, table};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::declared::{ACK, args};

/// A throttle with each of these keys holds back a queue, a lane or single messages.
pub(super) const KEYS: [&str; 3] = ["", ":fairness-key", ":to"];

/// Encodes `NAME:MAX/MS,...[:KEY]+...`. Names that start with `calls` count deliveries.
pub(super) fn write_throttles(text: &str, out: &mut Vec<u8>) {
    for throttle in text.split('+') {
        let parts: Vec<_> = throttle.split(':').collect();
        let mut limits = Vec::new();
        for (max, ms) in parts[1].split(',').map(|it| it.split_once('/').unwrap()) {
            let [max, ms] = [max, ms].map(|it| Value::I64(it.parse().unwrap()));
            let limit = args(&[("max_deliveries", max), ("window_ms", ms)]);
            Value::Table(Table::new(&limit).unwrap()).write(&mut limits);
        }
        let mut fields = vec![
            ("name", Value::text(parts[0])),
            ("limits", Value::Array(Array::new(&limits).unwrap())),
        ];
        fields.extend(parts.get(2).map(|it| ("key", Value::text(it))));
        let counts_cost = !parts[0].starts_with("calls");
        fields.extend(counts_cost.then(|| ("counts", Value::text("cost"))));
        Value::Table(Table::new(&args(&fields)).unwrap()).write(out);
    }
}

pub(super) fn throttled(throttles: &str) -> Broker {
    Broker::with_settings(&format!("cost-header=cost throttles={throttles}"))
}

pub(super) fn costing(name: &str, cost: u64) -> Msg {
    job(name)
        .key("k")
        .header("to", "x")
        .header("cost", &cost.to_string())
}

pub(super) fn after(b: &mut Broker, ms: u64) -> String {
    b.advance(ms);
    b.order().join(" ")
}

fn faults(b: &mut Broker) -> CostFaults {
    let queue = b.call(SampleTimingFaults { from: 0 }).part.pop();
    *queue.and_then(|it| it.costs).unwrap_or_default()
}

#[test]
fn a_window_counts_costs_across_restarts() {
    for (key, unit) in KEYS.into_iter().flat_map(|it| [(it, 1), (it, 1_000)]) {
        for has_snapshot in [false, true] {
            let mut b = throttled(&format!("api:{}/1000{key}", 10 * unit));
            b.worker("w", "jobs", None);
            let jobs = [("a", 6), ("b", 4), ("c", 0), ("d", 1), ("e", 10)];
            b.send(&jobs.map(|(name, cost)| costing(name, cost * unit)));
            assert_eq!(after(&mut b, 200), "a b c", "{key}");
            b.ack("jobs", ["a", "b", "c"]);
            if has_snapshot {
                b.snapshot();
            }
            b.restart(0);
            b.worker("w", "jobs", None);
            assert_eq!(
                [799, 1, 999, 1].map(|ms| after(&mut b, ms)),
                ["", "d", "", "e"],
                "{key}"
            );
        }
    }
}

#[test]
fn a_retry_is_charged_and_an_unsent_delivery_is_refunded() {
    let mut b = throttled("api:10/1000");
    b.h.holds_deliveries = true;
    let worker = b.worker("w", "jobs", None);
    b.send(&[costing("a", 7)]);
    b.undelivered(worker);
    b.disconnect(worker);
    b.restart(0);
    b.h.holds_deliveries = false;
    b.worker("w", "jobs", None);
    assert_eq!(b.order(), ["a"]);
    b.settle("jobs", &[("a", tanda_model::Settlement::Requeue)]);
    assert_eq!([999, 1].map(|ms| after(&mut b, ms)), ["", "a"]);
}

#[test]
fn a_job_above_its_tenants_limit_goes_alone_and_counts_fully_in_a_higher_limit() {
    let mut b = throttled("api:10/100,50/1000:fairness-key");
    b.worker("w", "jobs", None);
    let jobs = [
        ("a", 1),
        ("b", 45),
        ("c", 4),
        ("d", 1),
        ("e", u64::MAX),
        ("f", 1),
    ];
    b.send(&jobs.map(|(name, cost)| costing(name, cost)));
    let order = [99, 100, 800, 1_000, 1_000, 1].map(|ms| after(&mut b, ms));
    assert_eq!(order, ["a", "b", "c", "d", "e", "f"]);
    let (fault, name) = faults(&mut b).above_limit.unwrap();
    assert_eq!(
        (fault.deliveries, fault.message, &*name),
        (2, b.id("e"), "api")
    );
}

#[test]
fn a_missing_or_invalid_cost_is_one_and_is_reported() {
    let mut b = throttled("api:3/1000");
    b.send(&[job("a"), job("b").header("cost", "-4"), job("c"), job("d")]);
    assert_eq!(b.take_all("jobs"), "a b c");
    let found = faults(&mut b);
    assert_eq!(
        [found.missing, found.invalid].map(|it| it.unwrap().deliveries),
        [2, 1]
    );
    b.change("jobs", "cost-header=tokens").unwrap();
    assert_eq!(faults(&mut b), CostFaults::default());
}

#[test]
fn costs_need_a_header() {
    for setting in ["fairness=cost", "throttles=api:5/1000"] {
        let mut b = Broker::with_settings("");
        assert!(
            b.change("jobs", setting)
                .unwrap_err()
                .contains("needs 'cost-header'")
        );
        b.apply_policy((PolicyKind::Regular, ApplyTo::Queues), "jobs", setting)
            .unwrap();
        assert!(faults(&mut b).lacks_header);
        b.change("jobs", &format!("{setting} cost-header=c"))
            .unwrap();
        assert!(!faults(&mut b).lacks_header);
        b.change("jobs", "cost-header=null").unwrap_err();
    }
    Changes::parse(&table("", "throttles=api:4000000001/1000")).unwrap_err();
}

#[test]
fn a_fractional_cost_is_rounded_up() {
    for (text, delivered) in [
        ("4.0", "a b"),
        ("4.01", "a"),
        (".5", "a b c"),
        ("0.45e1", "a"),
    ] {
        let mut b = throttled("api:8/1000");
        b.worker("w", "jobs", None);
        b.send(&["a", "b", "c"].map(|it| job(it).header("cost", text)));
        assert_eq!(after(&mut b, 1), delivered, "{text}");
        assert_eq!(faults(&mut b).invalid, None);
    }
}

#[test]
fn costly_jobs_do_not_lower_the_demand_of_cheap_ones() {
    // The costs of the finished jobs, and of the first waiting job.
    for (earlier, first) in [(&[500, 500][..], 10), (&[500, 10, 400], 100)] {
        for key in KEYS {
            let mut b = throttled(&format!("api:1000/1000{key}"));
            for cost in earlier {
                b.offer(costing("earlier", *cost));
                b.take("jobs", ACK);
            }
            b.advance(1_000);
            b.offer(costing("first", first));
            b.send(&Vec::from_iter(
                (0..120).map(|n| costing(&n.to_string(), 10)),
            ));
            let before = b.work().stats.demand.unwrap().demand;
            b.worker("w", "jobs", None);
            let served = b.work().stats.demand.unwrap().in_flight;
            assert!(
                (91..=before).contains(&served),
                "{key}: {served} of {before}"
            );
        }
    }
}

#[test]
fn demand_and_shares_use_costs() {
    let mut b = throttled("api:1000/1000");
    b.send(&Vec::from_iter(
        (0..20).map(|n| costing(&n.to_string(), 300)),
    ));
    let demand = b.work().stats.demand.unwrap();
    assert_eq!((demand.demand, demand.is_exact), (4, false));
    b.worker("w", "jobs", None);
    assert_eq!(b.work().stats.demand.unwrap().demand, 3);
    let report = b.call(ShowShares {
        vhost: VHOST,
        name: "jobs".to_owned(),
        from: 0,
    });
    let report = report.unwrap().costs.unwrap();
    assert_eq!(
        (report.turns[0].message, report.turns[0].cost),
        (Some(b.id("3")), 300)
    );
    assert!(
        (90_000..=180_000).contains(&report.rate_milli),
        "{report:?}"
    );
    assert_eq!(report.keys[1], ("k".to_owned(), report.rate_milli));
}

#[test]
fn tenants_share_a_throttle_by_weight_and_use_its_limit() {
    for throttles in [
        "api:20000/1000",
        "api:20000/1000:to",
        "api:20000/1000+calls:60/1000:fairness-key",
        "api:20000/1000+own:15000/1000:fairness-key",
    ] {
        let mut b = throttled(&format!("{throttles} fairness=cost"));
        for (tenant, mean) in [500, 200, 1_500, 400, 900].into_iter().enumerate() {
            let weight = if tenant == 0 { 4 } else { 1 };
            let jobs = (0..20_000 * u64::from(weight) / mean).map(|n| {
                let cost = mean / 2 + n * 7_919 % mean;
                costing(&format!("{tenant}.{n}.{cost}"), cost)
                    .key(&tenant.to_string())
                    .weight(weight)
            });
            b.send(&Vec::from_iter(jobs));
        }
        b.worker("w", "jobs", None);
        let mut received = [0_u64; 5];
        for name in after(&mut b, 5_999).split(' ') {
            received[name[..1].parse::<usize>().unwrap()] +=
                name.rsplit('.').next().unwrap().parse::<u64>().unwrap();
        }
        let all: u64 = received.iter().sum();
        let [heavy, others @ ..] = received.map(|it| 100 * it / all);
        let is_fair = (45..55).contains(&heavy) && others.iter().all(|it| (10..15).contains(it));
        assert!(
            is_fair && (108_000..=120_000).contains(&all),
            "{throttles}: {received:?}"
        );
    }
}

#[test]
fn fairness_charges_at_least_one_and_a_bounded_amount() {
    for (odd, usual) in [(0, 1), (u64::MAX, 1_000_000)] {
        let mut b = Broker::with_settings("cost-header=cost fairness=cost");
        b.send(&["a", "b", "c"].map(|it| costing(it, odd).key("odd")));
        b.send(&["x", "y", "z"].map(|it| costing(it, usual)));
        assert_eq!(b.take_all("jobs"), "a x b y c z");
    }
}
