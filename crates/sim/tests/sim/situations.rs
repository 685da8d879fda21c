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
        (Situation::ResentSettlement, 10, cluster),
    ] {
        find_seed(&format!("{situation:?}"), hint, SEEDS_MAX, |seed| {
            passes(seed, &options).coverage.has_reached(situation)
        });
    }
}
