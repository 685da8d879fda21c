//! A costly job keeps its turn in a bucket, unless something else holds it back.

use tanda_model::admin::admin_call;
use tanda_model::manage::controls::ControlChange::{Limit, Pause};
use tanda_model::{DeclareQueue, SubId};

use super::costs::{KEYS, after, costing, throttled};
use super::table;
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::declared::durable;

pub(super) fn add_queue(b: &mut Broker, name: &str, throttles: &str) {
    let args = table("x-", &format!("cost-header=cost throttles={throttles}"));
    let spec = DeclareQueue {
        args,
        ..durable(name)
    };
    b.call(admin_call::DeclareQueue { spec }).unwrap();
    b.worker(name, name, None);
}

fn cheap(queue: &str, name: &str) -> Msg {
    Msg {
        queue: queue.to_owned(),
        ..costing(name, 1)
    }
}

#[test]
fn no_priority_earlier_message_or_other_queue_overtakes_a_costly_job() {
    for key in KEYS {
        let throttle = format!("api:10/1000{key}");
        let mut b = throttled(&format!("{throttle} max-priority=2"));
        add_queue(&mut b, "other", &throttle);
        b.worker("w", "jobs", None);
        b.send(&[
            costing("a", 1),
            costing("earlier", 1).delay(50),
            costing("big", 10),
        ]);
        b.send(&[Msg {
            priority: 2,
            ..costing("urgent", 1)
        }]);
        b.send(&[cheap("other", "rival")]);
        assert_eq!(
            [999, 1_000].map(|ms| after(&mut b, ms)),
            ["a", "big"],
            "{key}"
        );
        b.advance(1);
        assert_eq!(b.order().len(), 3, "{key}");
    }
}

#[test]
fn a_job_that_something_else_holds_back_gives_up_its_turn() {
    let causes: [fn(&mut Broker, SubId); 7] = [
        |b, _| b.control("jobs", None, Pause(None)).unwrap(),
        |b, _| b.control("jobs", Some("k"), Pause(None)).unwrap(),
        |b, _| b.control("jobs", Some("k"), Limit(Some(1))).unwrap(),
        |b, _| b.change("jobs", "throttles=null").unwrap(),
        |b, _| b.change("jobs", "cost-header=other").unwrap(),
        |b, _| b.advance(100),
        Broker::unsubscribe,
    ];
    for key in KEYS {
        for (number, cause) in causes.iter().enumerate() {
            let throttle = format!("api:10/1000{key}");
            let mut b = throttled(&throttle);
            add_queue(&mut b, "other", &throttle);
            let worker = b.worker("w", "jobs", None);
            b.send(&[costing("a", 1), costing("big", 10).ttl(100)]);
            b.send(&[cheap("other", "rival")]);
            assert_eq!(b.order(), ["a"]);
            cause(&mut b, worker);
            assert!(
                after(&mut b, 0).contains("rival"),
                "cause {number} with {key:?}"
            );
        }
    }
}

#[test]
fn a_job_at_its_tenants_limit_does_not_hold_the_shared_bucket() {
    for own in ["calls:1/500", "own:10/500", "own:10/9000"] {
        let mut b = throttled(&format!("api:10/1000+{own}:fairness-key"));
        b.worker("w", "jobs", None);
        b.send(&[costing("a", 1), costing("big", 10)]);
        b.send(&[costing("rival", 1).key("other")]);
        assert_eq!(b.order(), ["a", "rival"], "{own}");
    }
}

#[test]
fn two_busy_buckets_do_not_starve_a_job() {
    for (x, y) in KEYS.into_iter().flat_map(|x| KEYS.map(|y| (x, y))) {
        for second in ["y:3/70", "y:3/130", "calls:1/130", "calls:1/70"] {
            let [x, y] = [format!("x:3/100{x}"), format!("{second}{y}")];
            let mut b = throttled(&format!("{x}+{y}"));
            for (queue, throttle) in [("x", &x), ("y", &y)] {
                add_queue(&mut b, queue, throttle);
                b.send(&Vec::from_iter(
                    (0..60).map(|n| cheap(queue, &format!("{queue}{n}"))),
                ));
                b.advance(17);
            }
            b.worker("w", "jobs", None);
            b.send(&[costing("big", 3)]);
            assert!(after(&mut b, 1_300).contains("big"), "{x} and {y}");
        }
    }
}

/// The bucket that the job has claimed first blocks its lane, which must not end its other claim.
#[test]
fn a_job_that_claims_two_buckets_lets_the_leader_become_idle() {
    let throttles = "own:3/100:to+shared:5/130:fairness-key";
    let mut b = throttled(throttles);
    add_queue(&mut b, "other", throttles);
    b.worker("w", "jobs", None);
    let of = |name, to, cost| job(name).key("k").header("to", to).header("cost", cost);
    b.publish(&[
        of("a", "x", "3"),
        of("b", "y", "3"),
        of("c", "y", "1"),
        of("d", "x", "3"),
        Msg {
            queue: "other".to_owned(),
            ..of("rival", "y", "3")
        },
    ]);
    // `advance` would not return from a leader that stays busy.
    for ms in (0..600).step_by(10) {
        let is_idle =
            (0..100).any(|_| !b.pass() && b.h.engine.next_deadline().is_none_or(|it| it > b.now()));
        assert!(is_idle, "the leader stays busy at {ms} ms");
        b.h.now = b.now().after_ms(10);
    }
    let mut delivered = b.order();
    delivered.sort();
    assert_eq!(delivered, ["a", "b", "c", "d", "rival"]);
}

#[test]
fn a_job_is_not_starved_while_its_neighbours_wait_for_a_shared_bucket() {
    let mut starved = Vec::new();
    for (own, shared) in [(":fairness-key", ""), (":to", ""), (":to", ":fairness-key")] {
        for second in ["calls:9/150", "calls:9/70", "all:12/150", "all:12/70"] {
            let throttles = format!("own:3/100{own}+{second}{shared}");
            let mut b = throttled(&throttles);
            add_queue(&mut b, "other", &throttles);
            b.worker("w", "jobs", None);
            b.send(&Vec::from_iter(
                (0..60).map(|n| cheap("other", &format!("rival{n}"))),
            ));
            b.advance(17);
            let neighbour = |n: u32| {
                let account = (n % 8).to_string();
                let key = if shared.is_empty() { &account } else { "k" };
                let job = job(&format!("neighbour{n}")).key(key);
                job.header("to", &account).header("cost", "1")
            };
            b.send(&[costing("big", 3)]);
            b.send(&Vec::from_iter((0..250).map(neighbour)));
            if !after(&mut b, 1_300).contains("big") {
                starved.push(throttles);
            }
        }
    }
    assert!(starved.is_empty(), "{starved:?}");
}

#[test]
fn tenants_that_wait_for_one_shared_bucket_do_not_take_each_others_place() {
    let mut starved = Vec::new();
    for (own, shared) in [(":fairness-key", ""), (":to", ""), (":to", ":fairness-key")] {
        for second in ["calls:9/150", "calls:9/70", "all:12/150", "all:12/70"] {
            let throttles = format!("own:3/100{own}+{second}{shared}");
            let mut b = throttled(&throttles);
            add_queue(&mut b, "other", &throttles);
            b.worker("w", "jobs", None);
            let of = |name: &str, account: u32, n: u32, cost| {
                let account = account.to_string();
                let key = if shared.is_empty() { &account } else { "k" };
                let job = job(&format!("{name}{account}.{n}")).key(key);
                job.header("to", &account).header("cost", cost)
            };
            b.send(&Vec::from_iter((0..270).map(|n| Msg {
                queue: "other".to_owned(),
                ..of("rival", n % 3, n, "1")
            })));
            b.advance(17);
            b.send(&Vec::from_iter((0..330).map(|n| match n % 11 {
                account @ 0..3 => of("big", account, n, "3"),
                account => of("neighbour", account, n, "1"),
            })));
            let order = after(&mut b, 3_000);
            let counts = ["big0.", "big1.", "big2."].map(|it| order.matches(it).count());
            if counts.iter().any(|it| *it < 2) {
                starved.push((throttles, counts));
            }
        }
    }
    assert!(starved.is_empty(), "{starved:?}");
}

#[test]
fn queues_share_a_bucket_by_cost() {
    for key in KEYS {
        let throttle = format!("api:10/100{key}");
        let mut b = throttled(&throttle);
        add_queue(&mut b, "other", &throttle);
        b.worker("w", "jobs", None);
        b.send(&Vec::from_iter(
            (0..30).map(|n| costing(&format!("big{n}"), 5)),
        ));
        b.send(&Vec::from_iter(
            (0..150).map(|n| cheap("other", &format!("small{n}"))),
        ));
        let order = after(&mut b, 1_499);
        let costs = [
            5 * order.matches("big").count(),
            order.matches("small").count(),
        ];
        assert!(costs.iter().all(|it| *it >= 55), "{key}: {costs:?}");
    }
}
