//! Each rare situation occurs in a run that passes.

use tanda_sim::{Options, Situation};

use crate::search::{find_seed, passes};

const SEEDS_MAX: u64 = 500;

#[test]
fn runs_reach_every_situation() {
    let cluster = Options::for_cluster();
    let plain = Options {
        shards: Some(0),
        draws_settings: false,
        ..cluster
    };
    for (situation, hint, options) in [
        (Situation::ExpiryDuringRestore, 0, cluster),
        (Situation::RestrictedClient, 16_284, plain),
        (Situation::ResentSettlement, 0, cluster),
    ] {
        find_seed(&format!("{situation:?}"), hint, SEEDS_MAX, |seed| {
            passes(seed, &options).coverage.has_reached(situation)
        });
    }
}

#[test]
fn the_window_check_spans_handovers_of_a_throttle_during_faults() {
    let situations = [Situation::ThrottleDelegated, Situation::ThrottleRecalled];
    find_seed("handovers of a throttle", 17, SEEDS_MAX, |seed| {
        let coverage = passes(seed, &Options::for_cluster()).coverage;
        situations.iter().all(|it| coverage.has_reached(*it))
    });
}
