//! The profile with a high rate through a few queues. Nothing confirmed is lost under faults, and
//! the nodes' use of resources stays level.

use super::{CALM_SECONDS, Soak};
use crate::cluster::{harness::Cluster, traffic::Traffic};

/// Confirmed messages per second, on average over the run.
const RATE_MIN: usize = 10_000;
const RATE: usize = 11_000;
/// A shorter run compares levels before the nodes have warmed up.
const LEVEL_SECONDS_MIN: u64 = 600;

#[test]
#[ignore = "takes 30 minutes; run `make soak`"]
fn nothing_confirmed_is_lost_and_resources_stay_level() {
    let mut soak = Soak::start(Cluster::new(3), |cluster| Traffic::start(cluster, RATE));
    soak.sample_for(CALM_SECONDS);
    soak.run_faults();
    let (is_level, seconds) = (soak.report_levels(), soak.seconds());
    soak.check(RATE_MIN);
    if seconds < LEVEL_SECONDS_MIN {
        println!("the levels were not checked, which needs a run of {LEVEL_SECONDS_MIN} s");
    } else {
        assert!(is_level, "a node's use of a resource grew; see the table");
    }
}
