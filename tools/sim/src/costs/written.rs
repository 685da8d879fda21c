//! Written scenarios in which a tenant is easily starved, or a limit exceeded. They run the cost
//! test's checks, and must pass with any costs and timing that a seed draws.

#![expect(
    clippy::missing_errors_doc,
    reason = "each scenario returns its first violation"
)]

use tanda_model::ThrottleLimit;

use super::operator::Operator;
use super::run_phases;
use super::scenario::{Fairness, QueueSpec, Scenario};
use super::stream::Costs::{self, Cheap, Costly, Mixed};
use super::stream::StreamSpec;
use super::throttle::Throttle;
use super::throttle::ThrottleKey::{self, FairnessKey, Header};
use super::workers::Pool;
use crate::failure::Check;
use crate::faultless::Layout;
use crate::random::Random;
use crate::{Failure, Options};

const COMMON: ThrottleKey = ThrottleKey::None;
const ONE_GROUP: Layout = Layout::new(1, 0);
const GROUPS: Layout = Layout::new(1, 2);
const CLUSTER: Layout = Layout::new(3, 1);
const SEEDS: u64 = 2;

type Outcome = Result<(), Box<Failure>>;

/// Some jobs of `t0` are dead-lettered in one group, while `t2` waits in that or in another.
pub fn a_job_above_the_limit_takes_no_window_of_a_tenant_in_another_group() -> Outcome {
    let jobs = [("a t0 x", Costly), ("b t0 x", Mixed)];
    let first = [&jobs[..], &[("a t2 x", Cheap)]].concat();
    run(GROUPS, Fairness::Deliveries, &[cost(Header, 4_000)], &first)?;
    let second = [&jobs[..], &[("b t2 x", Cheap)]].concat();
    run(
        GROUPS,
        Fairness::Deliveries,
        &[cost(COMMON, 1_000)],
        &second,
    )
}

/// Another queue takes the bucket of `t2` whenever other tenants have filled the common one.
pub fn a_costly_job_gets_its_tenants_bucket_while_its_queue_waits_for_a_common_one() -> Outcome {
    let throttles = [cost(FairnessKey, 4_000), calls(COMMON, 9, 3_000)];
    let jobs = [
        ("a t0 x", Cheap),
        ("a t1 y", Cheap),
        ("a t2 x", Costly),
        ("b t2 x", Mixed),
    ];
    run(ONE_GROUP, Fairness::Deliveries, &throttles, &jobs)?;

    let throttles = [cost(COMMON, 4_000), cost(FairnessKey, 2_000)];
    let jobs = [("a t1 x", Cheap), ("a t2 y", Costly), ("b t2 y", Cheap)];
    run(CLUSTER, Fairness::Deliveries, &throttles, &jobs)?;

    let jobs = [
        ("a t0 x", Cheap),
        ("a t1 x", Mixed),
        ("a t2 y", Cheap),
        ("b t2 x", Costly),
    ];
    for common in [calls(COMMON, 8, 1_000), cost(COMMON, 1_000)] {
        run(
            ONE_GROUP,
            Fairness::Deliveries,
            &[cost(FairnessKey, 1_000), common],
            &jobs,
        )?;
    }
    Ok(())
}

/// Queue `a` could take each free delivery of `t2` before the group of `b` asks for it.
pub fn queues_in_different_groups_share_a_tenants_bucket() -> Outcome {
    let throttles = [cost(Header, 4_000), calls(FairnessKey, 9, 2_000)];
    let jobs = [("a t2 y", Cheap), ("a t0 y", Costly), ("b t2 x", Cheap)];
    run(GROUPS, Fairness::Cost, &throttles, &jobs)
}

/// The two buckets of `t0` or of account `y` are rarely free at the same moment.
pub fn a_job_with_two_buckets_is_served_while_a_different_rival_fills_each() -> Outcome {
    let throttles = [calls(FairnessKey, 2, 1_000), calls(COMMON, 6, 750)];
    let jobs = [("a t0 y", Cheap), ("a t2 y", Mixed), ("b t0 x", Cheap)];
    run(ONE_GROUP, Fairness::Deliveries, &throttles, &jobs)?;

    let throttles = [calls(COMMON, 5, 1_000), calls(Header, 10, 1_000)];
    let jobs = [("a t0 x", Cheap), ("b t0 x", Mixed), ("b t1 y", Cheap)];
    run(ONE_GROUP, Fairness::Deliveries, &throttles, &jobs)?;

    let throttles = [calls(Header, 2, 4_000), calls(COMMON, 9, 3_000)];
    let jobs = [("a t0 y", Cheap), ("a t1 y", Mixed), ("a t2 x", Costly)];
    run(GROUPS, Fairness::Deliveries, &throttles, &jobs)
}

/// The costly jobs of `t1` wait for one bucket of account `x`, and must not take all of the other.
pub fn a_tenant_with_two_accounts_leaves_deliveries_for_the_others() -> Outcome {
    let throttles = [cost(Header, 1_000), calls(Header, 5, 1_250)];
    let jobs = [
        ("a t0 x", Costly),
        ("b t2 x", Mixed),
        ("c t0 x", Cheap),
        ("c t1 x", Costly),
        ("c t1 y", Cheap),
    ];
    run(GROUPS, Fairness::Time, &throttles, &jobs)
}

/// The workers of queue `a` are free only for a moment after each job of another tenant.
pub fn a_tenant_is_served_in_a_queue_with_busy_workers() -> Outcome {
    let jobs = ["a t0 x", "a t1 x", "a t2 x", "b t0 x"].map(|it| (it, Cheap));
    let throttles = [calls(FairnessKey, 5, 1_000)];
    let mut it = scenario(ONE_GROUP, Fairness::Deliveries, &throttles, &jobs);
    if let Some(queue) = it.queues.first_mut() {
        queue.pool = Some(Pool {
            concurrency: 2,
            job_ms: 400,
        });
    }
    check(&it)
}

/// Only one queue has the second throttle, whose bucket fills together with the common one.
pub fn a_second_throttle_of_one_queue_stops_no_other_queue() -> Outcome {
    let jobs = ["a t0 x", "b t0 x", "c t0 x"].map(|it| (it, Cheap));
    let throttles = [calls(COMMON, 10, 1_000), calls(Header, 10, 1_000)];
    ["a", "b", "c"].into_iter().try_for_each(|name| {
        let mut it = scenario(ONE_GROUP, Fairness::Deliveries, &throttles, &jobs);
        it.sync_ms = 0;
        for queue in it.queues.iter_mut().filter(|it| it.name != name) {
            queue.throttles.truncate(1);
        }
        check(&it)
    })
}

/// A group's turn at the common bucket comes just as the job's reservation of its own one ends.
pub fn a_job_whose_first_reservation_has_lapsed_keeps_its_second() -> Outcome {
    let jobs = ["a t2 x", "b t0 x", "c t2 y", "a t0 y", "b t1 y", "b t2 y"].map(|it| (it, Cheap));
    let throttles = [calls(COMMON, 1, 1_000), calls(FairnessKey, 3, 1_000)];
    let mut it = scenario(CLUSTER, Fairness::Deliveries, &throttles, &jobs);
    it.sync_ms = 0;
    for (queue, (concurrency, job_ms)) in it.queues.iter_mut().zip([(2, 250), (1, 900)]) {
        queue.pool = Some(Pool {
            concurrency,
            job_ms,
        });
    }
    if let Some(queue) = it.queues.last_mut() {
        queue.throttles.truncate(1);
    }
    check(&it)
}

/// The jobs of `b` exceed only the limit of `a`, so a gap in its declaration delivers one at once.
pub fn a_queues_limit_applies_to_the_others_while_it_moves() -> Outcome {
    with_lower_limit(|it| it.move_queue("a"))
}

/// The group of `b` may reach a new meta leader before that of `a`.
pub fn a_queues_limit_applies_to_the_others_under_a_new_meta_leader() -> Outcome {
    with_lower_limit(|it| it.restart_with_meta_leader("a"))
}

fn with_lower_limit(action: fn(&mut Operator<'_, '_>) -> Check) -> Outcome {
    let jobs = [("a t0 x", Cheap), ("b t1 x", Costly), ("c t2 x", Mixed)];
    [GROUPS, CLUSTER].into_iter().try_for_each(|layout| {
        let mut it = scenario(layout, Fairness::Deliveries, &[cost(COMMON, 1_000)], &jobs);
        it.phases = 6;
        for throttle in it
            .queues
            .iter_mut()
            .take(1)
            .flat_map(|it| &mut it.throttles)
        {
            throttle.limit.max_deliveries /= 4;
        }
        (0..SEEDS).try_for_each(|seed| {
            let random = Random::stream(seed, "costs");
            run_phases(seed, &it, random, &Options::default(), |it| {
                action(&mut it.operator())?;
                it.list_jobs()?;
                it.run_undisturbed_phase()
            })
        })
    })
}

fn run(
    layout: Layout,
    fairness: Fairness,
    throttles: &[Throttle],
    jobs: &[(&'static str, Costs)],
) -> Outcome {
    check(&scenario(layout, fairness, throttles, jobs))
}

/// Every queue declares all throttles. Each of `jobs` names a queue, a tenant and an account.
pub(super) fn scenario(
    layout: Layout,
    fairness: Fairness,
    throttles: &[Throttle],
    jobs: &[(&'static str, Costs)],
) -> Scenario {
    let named = throttles.iter().zip(["first", "second"]);
    let throttles = Vec::from_iter(named.map(|(it, name)| Throttle { name, ..*it }));
    let streams = Vec::from_iter(jobs.iter().map(|(names, costs)| stream(names, *costs)));
    let names = ["a", "b", "c"].into_iter();
    let queues = names.filter(|name| streams.iter().any(|it| it.queue == *name));
    let queues = queues.map(|name| QueueSpec {
        name,
        throttles: throttles.clone(),
        pool: None,
    });
    Scenario {
        layout,
        sync_ms: 3,
        queues: queues.collect(),
        scale: throttles
            .first()
            .map_or(cost(COMMON, 1_000).limit, |it| it.limit),
        throttles,
        variants: Vec::new(),
        streams,
        fairness,
        // The queues can take many windows to fall into a rhythm that starves one of them.
        phases: if layout.nodes > 1 { 4 } else { 30 },
    }
}

fn check(scenario: &Scenario) -> Outcome {
    (0..SEEDS).try_for_each(|seed| {
        let random = Random::stream(seed, "costs");
        run_phases(seed, scenario, random, &Options::default(), |it| {
            it.run_undisturbed_phase()
        })
    })
}

fn stream(names: &'static str, costs: Costs) -> StreamSpec {
    let mut names = names.split(' ');
    let mut next = || names.next().unwrap_or_default();
    StreamSpec {
        queue: next(),
        tenant: next(),
        account: next(),
        costs,
        weight: 1,
        priority: 0,
    }
}

pub(super) const fn cost(key: ThrottleKey, window_ms: u64) -> Throttle {
    Throttle {
        counts_cost: true,
        ..calls(key, 1_000, window_ms)
    }
}

const fn calls(key: ThrottleKey, max_deliveries: u64, window_ms: u64) -> Throttle {
    Throttle {
        name: "",
        key,
        limit: ThrottleLimit {
            max_deliveries,
            window_ms,
        },
        counts_cost: false,
    }
}
