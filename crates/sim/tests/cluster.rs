//! Runs a few fixed seeds as clusters, and checks determinism and the canaries.

use std::collections::BTreeMap;

use tanda_sim::{Canary, Options, Report, run};

/// The number of fixed seeds without data groups, and with them. `tanda-sim --cluster` runs others.
const SEEDS: u64 = 24;
const GROUP_SEEDS: u64 = 7;

/// Seeds that found bugs without data groups, as in `seeds.rs`.
const FOUND: &[u64] = &[1436, 2147, 4579, 6465, 8418, 14574, 16045, 16284];
/// The same with the groups that the seed chooses.
const FOUND_WITH_GROUPS: &[u64] = &[2109, 3553, 5675, 6055, 7736];

fn options(canary: Canary, shards: u8) -> Options {
    Options {
        canary,
        shards: Some(shards),
        ..Options::for_cluster()
    }
}

#[expect(clippy::panic, reason = "a failure's own text begins with the seed")]
fn passes(seed: u64, shards: u8) -> Report {
    match run(seed, &options(Canary::None, shards)) {
        Ok(report) => report,
        Err(failure) => panic!("{failure}"),
    }
}

#[test]
fn the_fixed_seeds_hold_every_invariant() {
    let mut totals = BTreeMap::new();
    let reports = (0..SEEDS).map(|seed| passes(seed, 0));
    let reports = reports.chain((0..GROUP_SEEDS).map(|seed| passes(seed, 1)));
    for (name, count) in reports.flat_map(|it| it.cluster_totals()) {
        *totals.entry(name).or_insert(0) += count;
    }
    assert!(totals.values().all(|it| *it > 0), "{totals:#?}");
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    assert_eq!(passes(3, 1), passes(3, 1));
}

#[test]
fn regression_seeds_pass() {
    for seed in FOUND {
        passes(*seed, 0);
    }
    for seed in FOUND_WITH_GROUPS {
        run(*seed, &Options::for_cluster()).unwrap();
    }
}

/// Asserts that one of the first seeds violates this invariant with the canary.
fn assert_found(canary: Canary, invariant: &str) {
    let mut failures = (0..40).filter_map(|seed| run(seed, &options(canary, 0)).err());
    assert!(failures.any(|it| it.invariant == invariant), "{canary:?}");
}

#[test]
fn a_record_that_differs_on_one_follower_is_found() {
    assert_found(Canary::AlteredRecords, "replicas are equal at equal index");
}

#[test]
fn confirms_before_the_commit_are_found() {
    assert_found(Canary::UncommittedConfirms, "no effect precedes its commit");
}

#[test]
fn committed_entries_that_leave_a_disk_are_found() {
    assert_found(Canary::EmptiedDisk, "no effect precedes its commit");
}

#[test]
fn stale_reads_are_found() {
    assert_found(Canary::StaleReads, "key operations are linearizable");
}

#[test]
fn leases_that_a_fast_clock_shortens_are_found() {
    assert_found(Canary::FastClock, "a lease is never shortened");
}

#[test]
fn a_restart_from_wrong_wall_clocks_is_found() {
    assert_found(
        Canary::IgnoredAnchor,
        "a new leader continues the engine's clock",
    );
}

#[test]
fn a_drain_without_a_handover_is_found() {
    assert_found(Canary::AbruptDrain, "a drain fails no request");
}
