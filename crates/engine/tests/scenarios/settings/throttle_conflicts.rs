//! Declarations of one throttle that differ in their key or unit.

use tanda_model::manage::policy::{ListThrottleOverrides, SetThrottleOverride, ThrottleOverride};
use tanda_model::manage::work::SampleThrottleFaults;
use tanda_model::{ApplyTo, PolicyKind, ThrottleLimit, ThrottleUnit};

use super::VHOST;
use super::costs::{after, costing, throttled};
use crate::harness::Msg;
use crate::scenarios::broker::Broker;

/// Each allows two of the jobs of [`fill`] in a window.
const VARIANTS: [&str; 4] = [
    "2",
    "api:2/1000",
    "api:2/1000:fairness-key",
    "api:2/1000:to",
];

/// Each queue with a conflict, and whether that is one of units.
fn conflicts(b: &mut Broker) -> Vec<(String, bool)> {
    let all = b.call(SampleThrottleFaults { from: 0 }).part;
    let of_queues = all.iter().flat_map(|queue| {
        let conflicts = queue.conflicts.iter();
        conflicts.map(|it| (queue.name.to_string(), it.is_of_unit))
    });
    of_queues.collect()
}

/// Gives both queues a backlog, and returns how many jobs each delivers at once.
fn fill(b: &mut Broker, round: u32) -> [usize; 2] {
    for queue in ["jobs", "other"] {
        let jobs = (0..4).map(|it| Msg {
            queue: queue.to_owned(),
            ..costing(&format!("{queue}-{round}-{it}"), 1)
        });
        b.send(&Vec::from_iter(jobs));
    }
    delivered(b, 1)
}

fn delivered(b: &mut Broker, ms: u64) -> [usize; 2] {
    let names = after(b, ms);
    ["jobs", "other"].map(|it| names.matches(it).count())
}

fn serve(b: &mut Broker) {
    b.worker("w", "jobs", None);
    b.worker("x", "other", None);
}

fn shared(throttles: &str) -> Broker {
    let mut b = throttled(throttles);
    b.define_queue("other", &format!("cost-header=cost throttles={throttles}"))
        .unwrap();
    b
}

fn set_override(b: &mut Broker, max_deliveries: u64) {
    let entry = ThrottleOverride {
        throttle: "api".to_owned(),
        limits: vec![ThrottleLimit {
            window_ms: 1_000,
            max_deliveries,
        }],
        ..ThrottleOverride::default()
    };
    let vhost = VHOST;
    b.call(SetThrottleOverride { vhost, entry }).unwrap();
}

#[test]
fn each_queue_keeps_to_its_own_declaration_through_a_change_and_a_restart() {
    let pairs = VARIANTS
        .into_iter()
        .flat_map(|old| VARIANTS.map(|new| (old, new)));
    for (old, new) in pairs.filter(|it| it.0 != it.1) {
        // At a restart, the older queue declares first.
        for [first, second] in [["jobs", "other"], ["other", "jobs"]] {
            let case = format!("{first} from {old} to {new}");
            let mut b = shared(old);
            b.change(first, &format!("throttles={new}")).unwrap();
            serve(&mut b);
            assert_eq!(fill(&mut b, 0), [2, 2], "{case}");
            let is_of_unit = old == "2" || new == "2";
            let both = ["jobs", "other"].map(|it| (it.to_owned(), is_of_unit));
            assert_eq!(conflicts(&mut b), both, "{case}");
            b.advance(200);
            b.restart(0);
            serve(&mut b);
            assert_eq!(fill(&mut b, 1), [0, 0], "{case}");
            assert_eq!(delivered(&mut b, 1_000), [2, 2], "{case}");
            b.change(second, &format!("throttles={new}")).unwrap();
            assert_eq!(delivered(&mut b, 1), [0, 0], "{case}");
            assert_eq!(delivered(&mut b, 1_000).iter().sum::<usize>(), 2, "{case}");
            assert_eq!(conflicts(&mut b), [], "{case}");
        }
    }
}

#[test]
fn a_policy_with_another_key_or_unit_does_not_replace_a_queues_own_throttle() {
    for policy in ["9", "api:9/1000:to"] {
        let mut b = throttled("api:2/1000");
        let kind = (PolicyKind::Regular, ApplyTo::Queues);
        b.apply_policy(kind, "jobs", &format!("throttles={policy}"))
            .unwrap();
        b.worker("w", "jobs", None);
        let to = |it| crate::scenarios::broker::job(it).header("to", it);
        b.send(&["a", "b", "c"].map(to));
        assert_eq!(after(&mut b, 1), "a b", "{policy}");
        assert_eq!(conflicts(&mut b), [("jobs".to_owned(), policy == "9")]);
    }
}

#[test]
fn an_override_keeps_the_unit_that_its_throttle_had() {
    for is_set_first in [false, true] {
        let mut b = Broker::with_settings("cost-header=cost");
        if is_set_first {
            set_override(&mut b, 3);
        }
        b.change("jobs", "throttles=api:2/1000").unwrap();
        if !is_set_first {
            set_override(&mut b, 3);
        }
        b.run();
        b.define_queue("other", "throttles=2").unwrap();
        b.restart(0);
        serve(&mut b);
        assert_eq!(fill(&mut b, 0), [3, 2]);
        b.change("jobs", "throttles=2").unwrap();
        assert_eq!(delivered(&mut b, 1_000).iter().sum::<usize>(), 2);
        let (vhost, value) = (None, None);
        let stored = b.call(ListThrottleOverrides { vhost, value });
        assert_eq!(stored[0].1.counts, Some(ThrottleUnit::Cost));
    }
}

#[test]
fn a_queue_is_refused_if_its_throttle_would_have_too_many_limits() {
    let mut b = Broker::with_settings("throttles=1");
    for limit in 2..=64 {
        b.define_queue(&format!("q{limit}"), &format!("throttles={limit}"))
            .unwrap();
    }
    assert!(b.define_queue("more", "throttles=65").is_err());
    assert!(b.change("jobs", "throttles=65").is_err());
    b.define_queue("same", "throttles=64").unwrap();
}
