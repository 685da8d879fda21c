//! Holds each operation to its budget in `docs/development/internals/round-trips.md`.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use tanda_sim::round_trips::{Cost, Meter, OPERATIONS, ThrottledRun};

const PAGE: &str = include_str!("../../../../docs/development/internals/round-trips.md");

/// The rows of the page's table.
fn budgets() -> Vec<(&'static str, Cost)> {
    let row = |line: &'static str| {
        let mut cells = line.strip_prefix('|')?.split('|').map(str::trim);
        let name = cells.next()?;
        let mut count = || cells.next()?.parse().ok();
        let cost = Cost {
            at_leader: count()?,
            elsewhere: count()?,
            syncs: count()?,
        };
        Some((name, cost))
    };
    PAGE.lines().filter_map(row).collect()
}

fn budget(name: &str) -> Option<Cost> {
    budgets().iter().find(|it| it.0 == name).map(|it| it.1)
}

/// The cost of each of these operations that differs from its budget.
fn differences(names: &[&'static str]) -> Vec<(&'static str, Cost)> {
    let mut meter = Meter::start().unwrap();
    let chosen = OPERATIONS.iter().filter(|it| names.contains(&it.name));
    let costs = chosen.map(|it| {
        let cost = meter.measure(it);
        let cost = cost.map_err(|error| format!("{}: {error}", it.name));
        (it.name, cost.unwrap())
    });
    costs.filter(|it| budget(it.0) != Some(it.1)).collect()
}

#[test]
fn each_operation_costs_exactly_its_budget() {
    let names: Vec<_> = OPERATIONS.iter().map(|it| it.name).collect();
    let rows = differences(&names).into_iter();
    let rows: Vec<_> = rows
        .map(|(name, it)| {
            format!(
                "| {name} | {} | {} | {} |",
                it.at_leader, it.elsewhere, it.syncs
            )
        })
        .collect();
    assert!(
        rows.is_empty(),
        "these costs differ from docs/development/internals/round-trips.md; remove the added \
         steps, or lower the budget of an operation that has become cheaper:\n{}",
        rows.join("\n")
    );
    let listed: Vec<_> = budgets().iter().map(|it| it.0).collect();
    assert_eq!(listed, names);
}

/// Checks every window of a throttle, and returns the time of each delivery.
fn throttled(limits: &[(u32, u32)], tenants: usize, phases: &[(u64, usize)]) -> Vec<u64> {
    let run = ThrottledRun {
        limits,
        tenants,
        phases,
    };
    let times = Meter::start().unwrap().consume(run).unwrap();
    let times: Vec<_> = times.iter().map(|it| it.0).collect();
    for &(max, window_ms) in limits {
        for (first, next) in times.iter().zip(times.iter().skip(max as usize * tenants)) {
            assert!(next - first >= u64::from(window_ms), "{first} and {next}");
        }
    }
    times
}

#[test]
fn a_throttle_reaches_nine_tenths_of_its_limit_between_distant_nodes() {
    // Each allows 100 deliveries a second.
    for (limits, tenants) in [
        (&[(10, 100)][..], 1),
        (&[(10, 100), (5_000, 60_000)], 1),
        (&[(15, 100), (100, 1_000)], 1),
        (&[(2, 100), (500, 60_000)], 5),
    ] {
        let times = throttled(limits, tenants, &[(40, 501)]);
        let took_ms = times[500] - times[200];
        assert!(took_ms * 9 <= 3_000 * 10, "{limits:?}: {times:?}");
    }
}

/// A group leases messages ahead by its recent commit time, so the node must hold them back.
#[test]
fn a_throttle_holds_when_commits_become_faster() {
    throttled(&[(10, 100)], 1, &[(80, 650), (2, 100), (40, 100)]);
}
