//! Scenarios for the cost test's own checks; see [`crate::self_tests`].

#![expect(clippy::indexing_slicing, reason = "a test may panic")]

use tanda_model::{Millis, ThrottleLimit};

use super::buckets::Buckets;
use super::credit::Credit;
use super::phase::Phase;
use super::scenario::{Fairness, Scenario};
use super::stream::{Costs, Stream};
use super::throttle::ThrottleKey;
use super::view::View;
use super::written;
use crate::faultless::Layout;

pub fn a_job_is_dead_lettered_only_above_a_shared_limit() {
    let reported = Err("only a job above a shared limit is dead-lettered");
    for (key, excess, expected) in [
        (ThrottleKey::None, 1, Ok(())),
        (ThrottleKey::None, 0, reported),
        (ThrottleKey::Header, 1, Ok(())),
        (ThrottleKey::FairnessKey, 1, reported),
    ] {
        let scenario = two_queues(key, Costs::Mixed);
        let mut stream = Stream::new(0, scenario.streams[0], false);
        stream.note_limits(&Buckets::new(&scenario));
        stream
            .costs
            .insert(1, scenario.scale.max_deliveries + excess);
        let result = stream.check_dead_letter(1).map_err(|it| it.invariant);
        assert_eq!(result, expected, "{key:?}, {excess} above the limit");
    }
}

pub fn a_job_above_only_another_queues_limit_must_wait() {
    let mut scenario = two_queues(ThrottleKey::None, Costs::Mixed);
    let limit = scenario.scale.max_deliveries;
    scenario.queues[0].throttles[0].limit.max_deliveries = limit - 2;
    let mut buckets = Buckets::new(&scenario);
    let mut stream = Stream::new(0, scenario.streams[1], false);
    stream
        .costs
        .extend([(1, limit - 2), (2, limit - 1), (3, limit), (4, limit + 1)]);
    stream.waiting.extend(1..=4);
    stream.note_limits(&buckets);
    assert_eq!(Vec::from_iter(stream.backlog()), [1, 4]);
    assert!(stream.check_dead_letter(3).is_err());
    assert!(
        buckets
            .on_delivery(Millis(0), stream.spec, limit - 1)
            .is_err()
    );

    let bucket = stream.spec.bucket(&scenario.throttles[0]);
    buckets.set_limit(bucket, Some(scenario.scale), Millis(0));
    stream.note_limits(&buckets);
    assert_eq!(Vec::from_iter(stream.backlog()), [1, 2, 3, 4]);
}

pub fn a_job_above_the_limit_is_delivered_only_from_its_tenants_own_bucket() {
    let reported = Err("no window exceeds its bucket's limit");
    for (key, excess, expected) in [
        (ThrottleKey::None, 0, Ok(())),
        (ThrottleKey::None, 1, reported),
        (ThrottleKey::Header, 1, reported),
        (ThrottleKey::FairnessKey, 1, Ok(())),
    ] {
        let scenario = two_queues(key, Costs::Mixed);
        let cost = scenario.scale.max_deliveries + excess;
        let result = Buckets::new(&scenario).on_delivery(Millis(0), scenario.streams[0], cost);
        let result = result.map_err(|it| it.invariant);
        assert_eq!(result, expected, "{key:?}, {excess} above the limit");
    }
}

pub fn a_bucket_may_stay_unused_only_if_its_jobs_exceed_a_shared_limit() {
    for (hung_queue, name) in [
        (None, "a bucket's limit is used"),
        (Some("b"), "busy workers stop no other queue"),
    ] {
        for (key, costs, percent, expected) in [
            (ThrottleKey::None, Costs::Costly, 50, Ok(())),
            (ThrottleKey::None, Costs::Costly, 100, Err(name)),
            (ThrottleKey::None, Costs::Cheap, 50, Err(name)),
            (ThrottleKey::FairnessKey, Costs::Costly, 50, Err(name)),
        ] {
            let result = deliver_nothing(&two_queues(key, costs), percent, hung_queue);
            assert_eq!(result, expected, "{key:?}, {costs:?}, {percent}%");
        }
    }
}

/// Checks a phase of 200 windows in which the first stream gets nothing from its bucket, whose
/// limit is `percent` of the declared one.
fn deliver_nothing(
    scenario: &Scenario,
    percent: u64,
    hung_queue: Option<&'static str>,
) -> Result<(), &'static str> {
    let stream = Stream::new(0, scenario.streams[0], false);
    let limit = ThrottleLimit {
        max_deliveries: scenario.scale.max_deliveries * percent / 100,
        ..scenario.scale
    };
    let mut buckets = Buckets::new(scenario);
    let bucket = stream.spec.bucket(&scenario.throttles[0]);
    buckets.set_limit(bucket, Some(limit), Millis(0));
    let credit = Credit::new(scenario.fairness);
    let start = View {
        now: Millis(0),
        scenario,
        streams: core::slice::from_ref(&stream),
        buckets: &buckets,
        credit: &credit,
    };
    let now = Millis(200 * limit.window_ms);
    let result = Phase::new(start, &[&stream], hung_queue).has_passed(View { now, ..start });
    result.map(drop).map_err(|it| it.invariant)
}

fn two_queues(key: ThrottleKey, costs: Costs) -> Scenario {
    let throttles = [written::cost(key, 1_000)];
    let jobs = [("a t0 x", costs), ("b t0 x", costs)];
    written::scenario(Layout::new(1, 0), Fairness::Deliveries, &throttles, &jobs)
}
