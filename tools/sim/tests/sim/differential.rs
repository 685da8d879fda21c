//! Runs fixed seeds and the canaries of the differential test.

use tanda_model::{DepartureReason, Ledger};
use tanda_sim::differential::run;
use tanda_sim::{Canary, Options};

const SEEDS: u64 = 20;

#[test]
fn one_node_and_groups_agree() {
    let mut totals = Ledger::default();
    for seed in 0..SEEDS {
        match run(seed, &Options::default()) {
            Ok(ledger) => totals += &ledger,
            Err(failure) => panic!("{}\n{failure}", failure.log.join("\n")),
        }
    }
    for reason in [
        DepartureReason::DeadLetteredRejected,
        DepartureReason::DeadLetteredExpired,
        DepartureReason::DeadLetteredOverflow,
        DepartureReason::DeadLetterDropped,
        DepartureReason::Purged,
        DepartureReason::Redriven,
        DepartureReason::Replaced,
    ] {
        assert!(totals.departed(reason) > 0, "no message was {reason:?}");
    }
    assert!(totals.duplicates > 0 && totals.refused > 0, "{totals:?}");
}

#[test]
fn the_canaries_are_found() {
    for (canary, invariant) in [
        (Canary::LostDeadLetters, "ledger"),
        (Canary::LostRelay, "accounted_for"),
        (Canary::RepeatedRelay, "arrives_once"),
        (Canary::ForgottenSettings, "same_fate"),
    ] {
        let options = Options {
            canary,
            ..Options::default()
        };
        let mut failures = (0..SEEDS).filter_map(|seed| run(seed, &options).err());
        assert!(
            failures.any(|it| it.invariant == invariant),
            "{canary:?} is not found"
        );
    }
}
