//! A job that costs more than a limit, beside the jobs of other tenants.

use tanda_model::manage::browse::Filter;
use tanda_model::manage::messages::Action;
use tanda_model::manage::policy::{SetThrottleOverride, ThrottleOverride};
use tanda_model::manage::work::SampleThrottleFaults;
use tanda_model::{ThrottleLimit, ThrottleUnit, VhostId};

use super::cost_turns::add_queue;
use super::costs::{after, costing, throttled};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};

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

#[test]
fn it_waits_aside_while_another_tenant_uses_the_bucket_and_then_goes_alone() {
    for key in SHARED {
        let mut b = throttled(&format!("api:10/1000{key}"));
        b.worker("w", "jobs", None);
        b.send(&[costing("first", 1).key("other")]);
        b.send(&[costing("large", 11), costing("own", 1)]);
        assert_eq!(after(&mut b, 1), "first own", "{key}");
        for name in ["a", "b", "c", "d"] {
            assert_eq!(reported(&mut b), Some(("large".to_owned(), 11, 10)));
            b.advance(600);
            b.send(&[costing(name, 1).key("other")]);
            assert_eq!(after(&mut b, 1), name, "{key}");
        }
        assert_eq!(after(&mut b, 990), "", "{key}");
        assert_eq!(after(&mut b, 20), "large", "{key}");
        assert_eq!(reported(&mut b), None);
        b.send(&[costing("last", 1).key("other")]);
        assert_eq!([900, 100].map(|ms| after(&mut b, ms)), ["", "last"]);
    }
}

#[test]
fn it_waits_aside_however_long_another_tenant_has_waited_for_its_turn() {
    for (key, earlier) in SHARED.into_iter().flat_map(|it| [(it, 2), (it, 12)]) {
        let mut b = throttled(&format!("api:10/1000{key}"));
        b.send(&vec![costing("own", 10).weight(20); earlier]);
        b.send(&[costing("large", 11).weight(20)]);
        b.send(&[costing("cheap", 1).key("other")]);
        b.worker("w", "jobs", None);
        let order = after(&mut b, 20_000);
        assert!(order.ends_with("cheap large"), "{key:?}: {order}");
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
fn it_does_not_wait_for_a_tenant_that_a_higher_priority_holds_back() {
    let mut b = throttled("api:10/1000:to max-priority=1");
    let urgent = |name, cost| Msg {
        priority: 1,
        ..costing(name, cost)
    };
    b.worker("w", "jobs", None);
    b.send(&[costing("first", 10)]);
    b.send(&[costing("own", 10)]);
    b.send(&[costing("cheap", 1).key("other")]);
    b.send(&vec![urgent("own", 10); 10]);
    b.send(&[urgent("large", 11)]);
    b.send(&vec![urgent("own", 10); 20]);
    let order = after(&mut b, 20_000);
    assert!(
        order.contains("large") && !order.contains("cheap"),
        "{order}"
    );
}

#[test]
fn it_waits_for_only_one_reservation_of_a_tenant_whose_workers_hang() {
    let throttle = "api:10/1000:to";
    let mut b = throttled(throttle);
    add_queue(&mut b, "idle", throttle);
    b.worker("w", "jobs", Some(2));
    b.send(&["first", "next"].map(|it| costing(it, 10).key("other")));
    b.send(&[job("free").key("other").header("to", "y")]);
    b.send(&[Msg {
        queue: "idle".to_owned(),
        ..costing("large", 11)
    }]);
    let order = [3_900, 600].map(|ms| after(&mut b, ms));
    assert_eq!(order, ["first free", "large"]);
}

#[test]
fn its_ticket_holds_back_its_own_tenant_until_another_arrives() {
    for key in SHARED {
        let mut b = throttled(&format!("api:10/1000{key}"));
        b.worker("w", "jobs", None);
        b.send(&[costing("first", 1), costing("large", 11), costing("own", 1)]);
        assert_eq!(after(&mut b, 500), "first", "{key}");
        assert_eq!(reported(&mut b), Some(("large".to_owned(), 11, 10)));
        b.send(&[costing("new", 1).key("other")]);
        let mut names = Vec::from_iter(after(&mut b, 1).split(' ').map(str::to_owned));
        names.sort_unstable();
        assert_eq!(names, ["new", "own"], "{key}");
    }
}

#[test]
fn it_can_be_cancelled_removed_or_replaced_while_it_waits_aside() {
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
            let entry = ThrottleOverride {
                throttle: "api".to_owned(),
                bucket: Vec::from_iter((!key.is_empty()).then(|| "x".to_owned())),
                limits: vec![ThrottleLimit {
                    max_deliveries: 10,
                    window_ms: 1_000,
                }],
                counts: Some(ThrottleUnit::Cost),
            };
            let vhost = VhostId::DEFAULT;
            b.call(SetThrottleOverride { vhost, entry }).unwrap();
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

#[test]
fn two_tenants_with_only_such_jobs_take_turns() {
    for (key, weight) in [(SHARED[0], 1), (SHARED[0], 3), (SHARED[1], 1)] {
        let mut b = throttled(&format!("api:10/1000{key}"));
        b.send(&["a1", "a2", "a3"].map(|it| costing(it, 11).key("a").weight(weight)));
        b.send(&["b1", "b2"].map(|it| costing(it, 11).key("b")));
        b.worker("w", "jobs", None);
        let tenants =
            [1, 1_000, 1_000, 1_000].map(|ms| after(&mut b, ms).replace(['1', '2', '3'], ""));
        let turns = tenants.iter().filter(|it| *it == "b").count();
        assert_eq!(
            (tenants.concat().len(), turns),
            (4, 2),
            "{key}: {tenants:?}"
        );
    }
}
