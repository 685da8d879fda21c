//! Runs the first seeds as clusters, and checks determinism.

use std::collections::BTreeMap;

use tanda_sim::{Options, Report};

use crate::search::{passes, passes_again, rare_checks, run_until_covered};

#[test]
fn the_first_seeds_hold_every_invariant() {
    // Only runs without data groups have clocks that are wrong by hours.
    let options = Options {
        shards: Some(0),
        ..Options::for_cluster()
    };
    let without_groups: Vec<_> = (0..6).map(|seed| passes(seed, &options)).collect();
    run_until_covered(16..=100, &Options::for_cluster(), |reports| {
        let mut totals = BTreeMap::new();
        for (name, count) in reports
            .iter()
            .chain(&without_groups)
            .flat_map(Report::cluster_totals)
        {
            *totals.entry(name).or_insert(0) += count;
        }
        let missing = totals.into_iter().filter(|it| it.1 == 0);
        missing
            .map(|(name, _)| format!("no {name}"))
            .chain(rare_checks(reports))
            .collect()
    });
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    let options = Options::for_cluster();
    assert_eq!(passes(7, &options), passes_again(7, &options));
}
