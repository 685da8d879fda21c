//! What a broker uses depends on what it holds, and not on its past.

use tanda_sim::{Canary, Options, ageing};

#[test]
fn a_cluster_needs_no_more_after_a_year() {
    ageing::run(1, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
}

#[test]
fn a_single_node_needs_no_more_after_a_year() {
    ageing::run(0, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
}

#[test]
fn batches_that_outlast_their_retention_are_found() {
    let options = Options {
        canary: Canary::KeptBatches,
        ..Options::default()
    };
    let failure = ageing::run(0, &options).unwrap_err();
    for resource in ["allocated bytes", "bytes read at a restart"] {
        assert!(failure.detail.contains(resource), "{failure}");
    }
}

#[test]
fn bucket_limits_that_outlast_their_removal_are_found() {
    let options = Options {
        canary: Canary::KeptBucketLimits,
        ..Options::default()
    };
    let failure = ageing::run(0, &options).unwrap_err();
    assert!(failure.detail.contains("allocated bytes"), "{failure}");
}

#[test]
fn keys_that_outlast_their_window_are_found() {
    let options = Options {
        canary: Canary::KeptKeys,
        ..Options::default()
    };
    // The first burst of this seed goes to the deduplicated queue, so the run ends early.
    let failure = ageing::run(5, &options).unwrap_err();
    assert!(failure.detail.contains("allocated bytes"), "{failure}");
}
