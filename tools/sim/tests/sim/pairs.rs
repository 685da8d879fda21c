//! Runs the first seeds and the canaries of the pair test. `make sim` judges its coverage.

use tanda_model::settings::Setting;
use tanda_sim::pairs::{PairCounts, run};
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

#[test]
fn the_first_seeds_hold_every_invariant_and_reach_most_pairs() {
    let mut counts = PairCounts::default();
    let all = counts.shortfalls().len();
    assert!(all > Setting::ALL.len().pow(2) / 2, "{all} pairs");
    for seed in 0..6 {
        counts.add(&run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}")));
    }
    assert!(counts.shortfalls().len() < all / 10, "{counts}");
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::IgnoredCosts, 0, "no window exceeds"),
        (Canary::IgnoredTenants, 2, "a key has the values"),
        (Canary::KeptPredecessors, 8, "the latest debounced"),
        (Canary::MergedGroups, 1, "is accounted for"),
        (Canary::StalledThrottles, 1, "keeps moving"),
        (Canary::UncountedJobs, 0, "counts each job once"),
        (Canary::WithheldDeliveries, 0, "is accounted for"),
    ] {
        let options = Options {
            canary,
            ..Options::default()
        };
        find_seed(&format!("{canary:?} in the pair test"), hint, 100, |seed| {
            run(seed, &options).is_err_and(|it| it.invariant.contains(invariant))
        });
    }
}
