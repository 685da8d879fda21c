//! Each rare situation occurs in a run that passes.

use tanda_sim::{Options, Situation};

use crate::search::{find_seed, passes};

const SEEDS_MAX: u64 = 500;

#[test]
fn runs_reach_every_situation() {
    let options = Options::for_cluster();
    for (situation, hint) in [
        (Situation::ExpiryDuringRestore, 0),
        (Situation::PagedRestore, 0),
        (Situation::ResentSettlement, 0),
    ] {
        find_seed(&format!("{situation:?}"), hint, SEEDS_MAX, |seed| {
            passes(seed, &options).coverage.has_reached(situation)
        });
    }
}

/// Few seeds have so little memory, so this search varies the length of one such run.
#[test]
fn a_run_ends_with_a_restricted_client() {
    assert!((2_000..6_000).step_by(100).any(|steps| {
        let options = Options {
            steps,
            shards: Some(0),
            draws_settings: false,
            ..Options::for_cluster()
        };
        let coverage = passes(16_284, &options).coverage;
        coverage.has_reached(Situation::RestrictedClient)
    }));
}

#[test]
fn the_window_check_spans_handovers_of_a_throttle_during_faults() {
    let situations = [Situation::ThrottleDelegated, Situation::ThrottleRecalled];
    find_seed("handovers of a throttle", 17, SEEDS_MAX, |seed| {
        let coverage = passes(seed, &Options::for_cluster()).coverage;
        situations.iter().all(|it| coverage.has_reached(*it))
    });
}
