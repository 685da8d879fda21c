//! The restore of a queue stores each missing job once.

use tanda_sim::{Canary, Options, restores};

#[test]
fn an_interrupted_restore_loses_and_repeats_no_job() {
    for seed in 0..6 {
        restores::run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

#[test]
fn a_restored_dead_letter_is_found() {
    let options = Options {
        canary: Canary::IgnoredDeadLetters,
        ..Options::default()
    };
    let failure = restores::run(1, &options).unwrap_err();
    assert!(
        failure.invariant.contains("each missing job once"),
        "{failure}"
    );
}
