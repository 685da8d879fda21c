//! Each tenant gets its weighted share, whatever the settings and the workers are.

use tanda_model::{Settlement, SubId};

use super::costs::{after, costing};
use super::pools::{Pools, Tenant, tenant};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::throttles::{by_header, by_key, per};

const SLOW_AND_FAST: [Tenant; 2] = [tenant(1, 400), tenant(1, 20)];

/// The least percentage of its share that a tenant of the queue `jobs` gets.
fn least_share(pools: &Pools, tenants: &[Tenant]) -> u64 {
    let used = pools.run(tenants);
    let all = || tenants.iter().zip(&used).filter(|it| it.0.queue == "jobs");
    let weights: u64 = all().map(|it| u64::from(it.0.weight)).sum();
    let total: u64 = all().map(|it| it.1).sum();
    all()
        .map(|(it, ms)| 100 * ms * weights / (total * u64::from(it.weight)))
        .min()
        .unwrap()
}

#[track_caller]
fn assert_fair(shares: &[u64]) {
    assert!(shares.iter().all(|it| *it >= 90), "{shares:?}");
}

fn paid_and_free() -> Vec<Tenant> {
    let weights = core::iter::once(4).chain([1; 24]);
    weights
        .map(|it| Tenant {
            backlog: 12,
            ..tenant(it, 40)
        })
        .collect()
}

#[test]
fn weights_hold_under_limits_and_ordering() {
    assert_fair(
        &[
            "max-in-flight-per-key=1",
            "max-in-flight=3",
            "ordering-key=g",
            "fairness=time",
            "fairness=time max-in-flight-per-key=1",
            "fairness=time ordering-key=g",
        ]
        .map(|settings| {
            least_share(
                &Pools {
                    settings,
                    ..Pools::new(1, 4, 4)
                },
                &paid_and_free(),
            )
        }),
    );
}

#[test]
fn weights_hold_under_throttles() {
    let throttles = [
        per("t", 8, 100),
        by_key(per("t", 1, 40)),
        by_header(per("t", 1, 40), "g"),
    ];
    assert_fair(&throttles.map(|it| {
        let pools = Pools {
            settings: "",
            throttles: vec![it],
            ..Pools::new(1, 4, 4)
        };
        least_share(&pools, &paid_and_free())
    }));
}

#[test]
fn more_groups_or_priorities_give_a_tenant_no_larger_share() {
    let cases = [
        ("ordering-key=g", 12, 1),
        (
            "max-priority=9 priority-scope=key max-in-flight-per-key=2",
            1,
            5,
        ),
    ];
    assert_fair(&cases.map(|(settings, groups, priorities)| {
        let tenants = [
            [Tenant {
                groups,
                priorities,
                ..tenant(1, 100)
            }; 6],
            [tenant(1, 100); 6],
        ];
        least_share(
            &Pools {
                settings,
                ..Pools::new(1, 8, 8)
            },
            &tenants.concat(),
        )
    }));
}

#[test]
fn time_is_shared_at_any_prefetch() {
    let shapes = [
        (8, 1, 1),
        (8, 1, 10),
        (1, 8, 8),
        (1, 8, 10),
        (1, 8, 32),
        (2, 4, 16),
    ];
    for spread_percent in [0, 50] {
        assert_fair(&shapes.map(|(count, concurrency, prefetch)| {
            least_share(
                &Pools {
                    spread_percent,
                    ..Pools::new(count, concurrency, prefetch)
                },
                &SLOW_AND_FAST,
            )
        }));
    }
    let pools = Pools {
        duration_ms: 600_000,
        ..Pools::new(1, 1, 250)
    };
    assert_fair(&[least_share(
        &pools,
        &SLOW_AND_FAST.map(|it| Tenant { backlog: 300, ..it }),
    )]);
}

#[test]
fn time_is_shared_between_jobs_that_overtake_few_others() {
    let cases = [(16, 0), (16, 10), (16, 50), (64, 0), (64, 10), (64, 50)];
    assert_fair(&cases.map(|(prefetch, spread_percent)| {
        let pools = Pools {
            spread_percent,
            ..Pools::new(1, 16, prefetch)
        };
        least_share(&pools, &[tenant(1, 100), tenant(1, 170)])
    }));
}

#[test]
fn time_is_shared_between_concurrent_jobs_of_one_length() {
    let mut shares = Vec::new();
    for (concurrency, prefetch) in [(2, 2), (4, 16), (8, 8), (8, 30), (19, 40)] {
        // Tenants that arrive later start the pool's jobs at uneven intervals.
        for arrives_ms in [0, 7] {
            let pools = Pools {
                spread_percent: 0,
                ..Pools::new(1, concurrency, prefetch)
            };
            let late = |weight| Tenant {
                arrives_ms,
                ..tenant(weight, 50)
            };
            let early = Tenant {
                backlog: if arrives_ms > 0 { 1 } else { 100 },
                leaves: arrives_ms > 0,
                ..tenant(1, 50)
            };
            let used = pools.run(&[early, late(1), late(2), late(10)]);
            let total: u64 = used[1..].iter().sum();
            let percent = |(used, weight)| used * 13 * 100 / (total * weight);
            shares.extend(used[1..].iter().zip([1, 2, 10]).map(percent).min());
        }
    }
    assert_fair(&shares);
}

#[test]
fn time_is_shared_between_many_tenants_whose_concurrent_jobs_have_one_length() {
    let cases = [(64, 4), (100, 4), (96, 8), (200, 16)];
    assert_fair(&cases.map(|(count, concurrency)| {
        let pools = Pools {
            spread_percent: 0,
            duration_ms: 2_000 * count / concurrency as u64,
            ..Pools::new(1, concurrency, 16)
        };
        let tenants = (0..count).map(|it| Tenant {
            backlog: 8,
            ..tenant(if it < 4 { 5 } else { 1 }, 50)
        });
        least_share(&pools, &Vec::from_iter(tenants))
    }));
}

#[test]
fn time_is_shared_if_a_pool_mostly_runs_the_equal_jobs_of_one_tenant() {
    // A longer buffer needs a longer run, because the first long jobs fill it.
    let shapes = [(3, 8, 8, 15_000), (6, 4, 16, 60_000)];
    assert_fair(&shapes.map(|(count, concurrency, prefetch, duration_ms)| {
        let pools = Pools {
            spread_percent: 0,
            duration_ms,
            ..Pools::new(count, concurrency, prefetch)
        };
        let tenants = [tenant(1, 400), tenant(20, 10)];
        least_share(&pools, &tenants.map(|it| Tenant { backlog: 300, ..it }))
    }));
}

#[test]
fn repeating_turns_are_not_taken_for_concurrent_jobs() {
    let cases = [
        &[10, 30][..],
        &[10, 30, 10, 30],
        &[10, 10, 60, 60],
        &[5, 5, 5, 30],
    ];
    assert_fair(&cases.map(|lengths| {
        let pools = Pools {
            spread_percent: 0,
            ..Pools::new(1, 1, 40)
        };
        least_share(
            &pools,
            &Vec::from_iter(lengths.iter().map(|it| tenant(1, *it))),
        )
    }));
}

#[test]
fn time_is_shared_with_cumulative_acknowledgements() {
    assert_fair(&[2, 5, 10].map(|ack_batch| {
        let pools = Pools {
            ack_batch,
            duration_ms: 100_000,
            ..Pools::new(1, 1, 20)
        };
        least_share(&pools, &SLOW_AND_FAST)
    }));
}

#[test]
fn equal_tenants_do_not_drift_apart_if_acknowledgements_hide_their_job_times() {
    let shares = [(16, 5), (8, 2), (32, 10)].map(|(concurrency, ack_batch)| {
        let pools = Pools {
            ack_batch,
            acks_in_order: true,
            has_outliers: true,
            duration_ms: 2_000_000 / concurrency as u64,
            ..Pools::new(1, concurrency, 160)
        };
        least_share(&pools, &[tenant(1, 40); 50])
    });
    assert!(shares.iter().all(|it| *it >= 60), "{shares:?}");
}

#[test]
fn a_held_job_costs_its_tenant_one_worker_at_most() {
    for pools in [Pools::new(8, 1, 10), Pools::new(1, 8, 32)] {
        // The tenant has 4.5 of 9 workers, so 3.5 of the 8 real ones.
        let share = least_share(
            &Pools {
                holds_one: true,
                duration_ms: 60_000,
                ..pools
            },
            &SLOW_AND_FAST,
        );
        assert_fair(&[share * 8 / 7]);
    }
}

/// The percentage of the jobs that tenant `a` gets well after the leases of the keys `lost` have
/// expired. Tenant `b` sends its backlog at `arrives_ms`.
fn share_after_expiry(lost: [&str; 2], arrives_ms: u64, leave: fn(&mut Broker, SubId)) -> usize {
    let mut b = Broker::with_lease(1_000);
    b.change("jobs", "fairness=time").unwrap();
    let backlog = |key| Vec::from_iter((0..250).map(|n| job(&format!("{key}{n}")).key(key)));
    let first = b.worker("first", "jobs", Some(2));
    b.send(&[job("lost0").key(lost[0]), job("lost1").key(lost[1])]);
    assert_eq!(b.order().len(), 2);
    b.unsubscribe(first);
    let worker = b.worker("w", "jobs", Some(0));
    b.send(&backlog("a"));
    let mut order = Vec::new();
    // The worker is mostly idle, as it is behind a throttle.
    for ms in (0..4_000).step_by(20) {
        if ms == arrives_ms {
            b.send(&backlog("b"));
        }
        if ms == 800 {
            leave(&mut b, first);
        }
        b.grant(worker, 1);
        let name = b.order().remove(0);
        b.advance(2);
        b.ack("jobs", [&name]);
        b.advance(18);
        order.push(name);
    }
    order[100..].iter().filter(|it| it.starts_with('a')).count()
}

#[test]
fn the_expired_leases_of_a_dead_worker_starve_no_tenant() {
    for (lost, arrives_ms) in [(["a", "a"], 0), (["a", "b"], 0), (["a", "a"], 900)] {
        let share = share_after_expiry(lost, arrives_ms, Broker::disconnect);
        assert!(
            (45..=55).contains(&share),
            "{lost:?}, {arrives_ms}: {share}"
        );
    }
}

#[test]
fn a_tenant_pays_for_an_expired_lease_as_long_as_its_worker_was_alive() {
    let extend_and_die = |b: &mut Broker, sub| {
        assert!(b.settle("jobs", &[("lost0", Settlement::Extend { by_ms: 200 })])[0].is_ok());
        b.disconnect(sub);
    };
    assert_eq!(share_after_expiry(["a", "a"], 0, |_, _| ()), 0);
    assert_eq!(share_after_expiry(["a", "a"], 0, extend_and_die), 0);
}

/// The least share in the queue `jobs`, if its workers' connections also consume `queue`.
fn least_share_beside(queue: &'static str, pools: &Pools) -> u64 {
    let [slow, fast] = SLOW_AND_FAST;
    least_share(
        pools,
        &[
            slow,
            fast,
            Tenant {
                queue,
                ..tenant(1, 100)
            },
        ],
    )
}

#[test]
fn time_is_shared_in_a_pool_that_consumes_several_queues() {
    let cases = [
        ("other", 8, 4),
        ("other", 8, 8),
        ("default", 8, 32),
        ("default", 1, 1),
    ];
    assert_fair(&cases.map(|(queue, concurrency, prefetch)| {
        let pools = Pools {
            duration_ms: 40_000,
            ..Pools::new(1, concurrency, prefetch)
        };
        least_share_beside(queue, &pools)
    }));
}

#[test]
fn time_is_shared_in_a_pool_of_several_queues_that_returns_some_jobs() {
    let pools = Pools {
        releases_some: true,
        ..Pools::new(1, 8, 8)
    };
    assert_fair(&[least_share_beside("other", &pools)]);
}

#[test]
fn time_is_shared_if_a_connection_has_a_pool_for_each_queue() {
    assert_fair(&[(8, 8), (8, 32), (1, 10)].map(|(concurrency, prefetch)| {
        let pools = Pools {
            separates_queues: true,
            duration_ms: 40_000,
            ..Pools::new(1, concurrency, prefetch)
        };
        least_share_beside("other", &pools)
    }));
}

#[test]
fn a_new_tenant_gets_its_share_and_no_more() {
    assert_fair(
        &[
            (20, 3_600_000, 8),
            (20, 400, 32),
            (400, 20, 8),
            (400, 20, 32),
        ]
        .map(|(old_ms, new_ms, prefetch)| {
            let new = Tenant {
                arrives_ms: 2_000,
                ..tenant(1, new_ms)
            };
            least_share(&Pools::new(1, 8, prefetch), &[tenant(1, old_ms), new])
        }),
    );
}

#[test]
fn a_tenant_that_leaves_after_each_job_still_pays_for_it() {
    let tenants = [
        [Tenant {
            backlog: 1,
            ..tenant(1, 400)
        }; 3],
        [tenant(1, 20); 3],
    ];
    assert_fair(&[least_share(&Pools::new(2, 1, 1), &tenants.concat())]);
}

#[test]
fn a_new_tenant_does_not_pay_for_the_long_job_of_another() {
    let cases = [
        ("fairness=time", 1, 1),
        ("fairness=time", 2, 1),
        ("fairness=time ordering-key=g", 1, 2),
    ];
    assert_fair(&cases.map(|(settings, count, backlog)| {
        let pools = Pools {
            settings,
            spread_percent: 0,
            duration_ms: 40_000,
            ..Pools::new(count, 1, 1)
        };
        let long = Tenant {
            backlog,
            leaves: true,
            arrives_ms: 200,
            ..tenant(1, 29_000)
        };
        let new = Tenant {
            arrives_ms: 30_010,
            ..tenant(1, 20)
        };
        100 * pools.run(&[tenant(1, 20), long, new])[2] / (5_000 * count as u64)
    }));
}

#[test]
fn a_delayed_job_earns_its_tenant_no_credit() {
    let mut b = super::scripted();
    b.declare_jobs("ordering-key=g").unwrap();
    b.send(&[job("later").key("a").delay(60_000), job("a").key("a")]);
    b.send(&vec![job("b").key("b"); 30]);
    for _ in 0..21 {
        b.take("jobs", Settlement::Ack);
    }
    b.send(&vec![job("a").key("a"); 10]);
    b.worker("w", "jobs", Some(10));
    assert_eq!(b.order().iter().filter(|it| **it == "a").count(), 5);
}

#[test]
fn a_tenant_makes_up_for_32_turns_at_most_after_a_throttle_has_ended() {
    for missed in [3, 33, 50] {
        let mut b = super::scripted();
        b.declare_jobs("").unwrap();
        let throttle = by_header(per("t", 1, 60_000), "g");
        b.send(&vec![job("a").key("a").header("g", "same"); 60]);
        for group in 0..100 {
            b.send(&[job("b").key("b").header("g", &group.to_string())]);
        }
        let first = b.throttled("first", "jobs", Some(2 + missed), &[throttle]);
        assert_eq!(
            b.order().concat(),
            format!("ab{}", "b".repeat(missed as usize))
        );
        b.unsubscribe(first);
        // The tenant also has its turn of the current round.
        let turns = missed.min(32 + 1);
        b.worker("second", "jobs", Some(turns + 10));
        let expected = "a".repeat(turns as usize) + &"ba".repeat(5);
        assert_eq!(b.order().concat(), expected, "{missed} missed turns");
    }
}

#[test]
fn weights_hold_if_each_job_of_a_group_has_another_priority() {
    let tenants = paid_and_free().into_iter().map(|it| Tenant {
        priorities: 9,
        backlog: 4,
        ..it
    });
    let pools = Pools {
        settings: "ordering-key=g max-priority=9 priority-scope=key",
        ..Pools::new(1, 4, 4)
    };
    assert_fair(&[least_share(&pools, &Vec::from_iter(tenants))]);
}

/// Queues that share a throttle, in which each tenant has this many jobs.
fn sharing(throttle: &str, queues: u64, backlogs: &[u64]) -> Broker {
    let mut b = Broker::with_settings("");
    for queue in (0..queues).map(|it| format!("q{it}")) {
        b.define_queue(&queue, throttle).unwrap();
        for (tenant, jobs) in backlogs.iter().enumerate() {
            let message = |n| Msg {
                queue: queue.clone(),
                ..costing(&format!("{queue}t{tenant}-{n}"), 1).key(&tenant.to_string())
            };
            b.send(&Vec::from_iter((0..*jobs).map(message)));
        }
    }
    for queue in (0..queues).map(|it| format!("q{it}")) {
        b.worker(&queue, &queue, None);
    }
    b
}

#[test]
fn a_tenant_keeps_its_turn_when_another_queue_takes_the_capacity() {
    let shapes = [(1, 2, 2), (1, 3, 3), (1, 2, 4), (2, 2, 4), (3, 2, 2)];
    for settings in ["throttles=calls", "cost-header=cost throttles=api"] {
        for (key, (limit, queues, tenants)) in ["", ":to"]
            .into_iter()
            .flat_map(|it| shapes.map(|shape| (it, shape)))
        {
            let throttle = format!("{settings}:{limit}/1000{key}");
            let backlogs = Vec::from_iter((0..tenants).map(|_| 60));
            let mut b = sharing(&throttle, queues, &backlogs);
            let order = after(&mut b, 24_000 * queues * tenants / limit);
            let counts = Vec::from_iter((0..queues * tenants).map(|it| {
                let prefix = format!("q{}t{}-", it / tenants, it % tenants);
                order.matches(&prefix).count() as u64
            }));
            let is_fair = counts.iter().all(|it| it.abs_diff(24) <= limit + 1);
            assert!(is_fair, "{throttle}: {counts:?}");
        }
    }
}

#[test]
fn a_single_job_keeps_its_turn_when_another_queue_takes_the_capacity() {
    for queues in [2, 3] {
        for backlogs in [&[40, 1][..], &[40, 40, 1], &[40, 1, 1]] {
            let mut b = sharing("throttles=calls:1/1000:to", queues, backlogs);
            let order = after(&mut b, 2_000 * queues * backlogs.len() as u64);
            let last = format!("t{}-0", backlogs.len() - 1);
            assert_eq!(order.matches(&last).count() as u64, queues, "{order}");
        }
    }
}
