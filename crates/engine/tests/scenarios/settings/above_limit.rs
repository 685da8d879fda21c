//! A job that costs more than a limit of a bucket that tenants share.

use tanda_model::manage::browse::Filter;
use tanda_model::manage::messages::Action;
use tanda_model::manage::policy::{SetThrottleOverride, ThrottleOverride};
use tanda_model::manage::work::SampleThrottleFaults;
use tanda_model::{DeadLetterReason, ThrottleLimit, ThrottleUnit, VhostId};

use super::cost_turns::add_queue;
use super::costs::{after, costing, throttled};
use super::scripted;
use crate::scenarios::broker::{Broker, CLIENT, job};
use crate::scenarios::dead_letter_causes::cause;

/// The keys with which tenants share a bucket.
const SHARED: [&str; 2] = ["", ":to"];

/// The name, cost and limit of the job that the status names.
fn reported(b: &mut Broker) -> Option<(String, u32, u64)> {
    let job = b
        .call(SampleThrottleFaults { from: 0 })
        .part
        .pop()?
        .above_limit?;
    let name = b.name_of(job.message).to_owned();
    Some((name, job.cost, job.limit.max_deliveries))
}

fn with_dead_letters(throttles: &str) -> Broker {
    let mut b = scripted();
    let settings = format!("queue-type=fila cost-header=cost throttles={throttles}");
    b.define_queue("jobs", &settings).unwrap();
    b
}

fn set_override(b: &mut Broker, key: &str, max_deliveries: u64) {
    let entry = ThrottleOverride {
        throttle: "api".to_owned(),
        bucket: Vec::from_iter((!key.is_empty()).then(|| "x".to_owned())),
        limits: vec![ThrottleLimit {
            max_deliveries,
            window_ms: 1_000,
        }],
        counts: Some(ThrottleUnit::Cost),
    };
    let vhost = VhostId::DEFAULT;
    b.call(SetThrottleOverride { vhost, entry }).unwrap();
}

#[test]
fn it_is_dead_lettered_at_its_turn_and_runs_after_a_redrive_under_a_higher_limit() {
    for key in SHARED {
        let mut b = with_dead_letters(&format!("api:10/1500,100/60000{key}"));
        b.send(&[costing("first", 4), costing("large", 11), costing("own", 6)]);
        b.advance(5_000);
        assert_eq!(b.held("jobs.dlq"), (0, 0), "{key}");
        b.worker("w", "jobs", None);
        assert_eq!(after(&mut b, 1), "first own", "{key}");
        assert_eq!(reported(&mut b), None);
        b.ack("jobs", ["first", "own"]);
        b.restart(2_000);
        let found = cause(&mut b, "large").unwrap();
        let error = "the job costs 11, but throttle \"api\" allows 10 in 1.5s; raise the limit and \
                     redrive the job, or send it in smaller parts";
        assert_eq!(found.reason, DeadLetterReason::Rejected);
        assert_eq!(found.error.as_deref(), Some(error));

        b.change("jobs", &format!("throttles=api:11/1500{key}"))
            .unwrap();
        b.worker("w", "jobs", None);
        assert_eq!(b.redrive("jobs.dlq", 1), 1);
        assert_eq!(after(&mut b, 1_500), "large", "{key}");
    }
}

#[test]
fn each_of_many_keeps_its_error_and_neither_a_worker_nor_a_get_stops_at_them() {
    for (key, has_worker) in SHARED.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut b = with_dead_letters(&format!("api:10/1000{key}"));
        let names = Vec::from_iter((0..3_000).map(|it| format!("large{it}")));
        b.send(&Vec::from_iter(names.iter().map(|it| costing(it, 11))));
        b.send(&[costing("own", 1)]);
        if has_worker {
            b.worker("w", "jobs", Some(1));
            assert_eq!(after(&mut b, 10), "own", "{key}");
        } else {
            assert_eq!(b.get(CLIENT, "jobs").0, "own", "{key}");
        }
        b.advance(10);
        assert_eq!(b.held("jobs.dlq"), (3_000, 0), "{key}");
        for name in names.iter().step_by(97) {
            assert!(cause(&mut b, name).unwrap().error.is_some(), "{name}");
        }
    }
}

#[test]
fn an_override_decides_in_place_of_the_declared_limit() {
    for key in SHARED {
        let mut b = with_dead_letters(&format!("api:10/1000{key}"));
        b.worker("w", "jobs", None);
        set_override(&mut b, key, 20);
        b.send(&[costing("large", 21), costing("fits", 20)]);
        assert_eq!(after(&mut b, 1), "fits", "{key}");
        set_override(&mut b, key, 5);
        b.send(&[costing("medium", 6)]);
        assert_eq!(after(&mut b, 5_000), "", "{key}");
        assert_eq!(b.held("jobs.dlq"), (2, 0), "{key}");
    }
}

#[test]
fn it_only_waits_for_the_limit_of_another_queue() {
    for key in SHARED {
        let mut b = with_dead_letters(&format!("api:20/1000{key}"));
        add_queue(&mut b, "strict", &format!("api:10/1000{key}"));
        b.worker("w", "jobs", None);
        b.send(&[costing("large", 11), costing("own", 1)]);
        assert_eq!(after(&mut b, 10_000), "own", "{key}");
        assert_eq!(reported(&mut b), Some(("large".to_owned(), 11, 10)));
        assert_eq!(b.held("jobs.dlq"), (0, 0), "{key}");
        b.change("strict", "throttles=null").unwrap();
        assert_eq!(after(&mut b, 1_100), "large", "{key}");
        assert_eq!(reported(&mut b), None);
    }
}

#[test]
fn it_waits_in_a_queue_without_a_target_and_after_an_exchange_has_returned_it() {
    for target in ["", "dead-letter-exchange= dead-letter-routing-key=jobs"] {
        let mut b =
            Broker::with_settings(&format!("cost-header=cost throttles=api:10/1000 {target}"));
        b.worker("w", "jobs", None);
        b.send(&[costing("large", 11), costing("own", 1)]);
        assert_eq!(after(&mut b, 10_000), "own", "{target}");
        assert_eq!(b.held("jobs"), (1, 1), "{target}");
        let arrived = b.read_ledger("jobs").unwrap().ledger.arrived;
        assert_eq!(arrived, 2 + u64::from(!target.is_empty()));
        let faults = b.call(SampleThrottleFaults { from: 0 }).part;
        assert!(faults[0].above_limit.is_some(), "{target}");
    }
}

#[test]
fn it_uses_no_turn_of_its_tenant_at_another_bucket() {
    for large in [1, 2, 10] {
        let mut b = throttled("api:10/100+calls:1/500:to");
        b.worker("w", "jobs", None);
        // This tenant uses the shared bucket just before each turn of the others.
        let early = job("early").key("early").header("to", "y");
        b.send(&vec![early.header("cost", "1"); 50]);
        b.advance(10);
        b.send(&vec![costing("rival", 1).key("rival"); 50]);
        b.advance(200);
        b.send(&vec![costing("large", 11); large]);
        b.send(&[costing("own", 1)]);
        let order = after(&mut b, 2_000);
        assert!(order.contains("own"), "{large}: {order}");
        assert_eq!(order.matches("rival").count(), 4, "{large}: {order}");
    }
}

#[test]
fn the_next_job_of_its_bucket_takes_its_place_at_a_throttle_of_the_whole_queue() {
    for large in [2, 5, 20] {
        let mut b = throttled("api:20/1500:to+calls:1/1000");
        b.send(&[costing("full", 20).key("user")]);
        b.send(&vec![costing("user", 1).key("user"); 50]);
        let elsewhere = job("elsewhere").key("elsewhere").header("to", "y");
        b.send(&vec![elsewhere.header("cost", "1"); 100]);
        b.worker("w", "jobs", None);
        after(&mut b, 3_500);
        b.send(&vec![costing("large", 40); large]);
        b.send(&[costing("own", 1)]);
        let order = after(&mut b, 30_000);
        assert!(order.contains("own"), "{large}: {order}");
        assert!(order.matches("user").count() >= 10, "{large}: {order}");
    }
}

#[test]
fn it_can_be_cancelled_removed_or_replaced_while_it_waits() {
    let removals: [fn(&mut Broker); 3] = [
        |b| _ = b.act("large", Action::Cancel { force: false }).unwrap(),
        |b| assert_eq!(b.remove_matching(&Filter::default(), false).0, 1),
        |b| b.send(&[costing("next", 1).header("doc", "1")]),
    ];
    for (number, remove) in removals.into_iter().enumerate() {
        let settings = "cost-header=cost ordering-key=doc debounce=1 throttles=api:10/1000";
        let mut b = Broker::with_settings(settings);
        b.worker("w", "jobs", None);
        b.send(&[costing("first", 1).key("other").header("doc", "0")]);
        b.send(&[costing("large", 11).header("doc", "1")]);
        assert_eq!(after(&mut b, 10), "first");
        b.ack("jobs", ["first"]);
        assert!(reported(&mut b).is_some());
        remove(&mut b);
        assert!(!after(&mut b, 5_000).contains("large"), "removal {number}");
    }
}

#[test]
fn it_blocks_its_ordering_group_and_goes_once_the_limit_is_raised() {
    let mut b = Broker::with_settings("cost-header=cost ordering-key=group throttles=api:10/60000");
    b.worker("w", "jobs", None);
    b.send(&[costing("first", 1).key("other").header("group", "0")]);
    let jobs = [("large", 11, "1"), ("behind", 1, "1"), ("beside", 1, "2")];
    b.send(&jobs.map(|(name, cost, group)| costing(name, cost).header("group", group)));
    assert_eq!(after(&mut b, 5_000), "first beside");
    b.change("jobs", "throttles=api:20/60000").unwrap();
    b.advance(1_100);
    let batch = b.batches().pop().unwrap();
    assert_eq!(batch.items[0].id, b.id("large"));
    assert_eq!(batch.items[0].attempts, 1);
}

#[test]
fn a_waiting_job_lets_other_tenants_pass_once_the_limit_is_below_its_cost() {
    for (key, by_override) in SHARED.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut b = throttled(&format!("api:20/1000{key}"));
        b.worker("w", "jobs", None);
        b.send(&[costing("first", 8), costing("large", 15)]);
        assert_eq!(after(&mut b, 100), "first", "{key}");
        b.send(&[costing("cheap", 5).key("other")]);
        assert_eq!(after(&mut b, 100), "", "{key}");
        if by_override {
            set_override(&mut b, key, 10);
        } else {
            b.change("jobs", &format!("throttles=api:10/1000{key}"))
                .unwrap();
        }
        assert_eq!(
            after(&mut b, 900),
            "cheap",
            "{key}, override: {by_override}"
        );
    }
}
