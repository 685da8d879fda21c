//! The invariants detect every deliberate bug.

use tanda_sim::{Canary, Options, run};

use crate::search::{find_seed, passes};

const SEEDS_MAX: u64 = 300;

#[test]
fn every_canary_is_found() {
    for &(canary, hint, invariants) in ON_SINGLE_NODE {
        let options = Options {
            canary,
            ..Options::default()
        };
        find_seed(&format!("{canary:?}"), hint, SEEDS_MAX, |seed| {
            violates(seed, &options, invariants)
        });
    }
}

#[test]
fn a_disk_that_loses_data_is_found_often() {
    for canary in [Canary::LostWrites, Canary::SyncLies] {
        let options = Options {
            canary,
            ..Options::default()
        };
        let failures = (0..20).filter(|seed| violates(*seed, &options, ANY));
        assert_eq!(failures.take(3).count(), 3, "{canary:?}");
    }
}

#[test]
fn crashes_after_confirms_lose_only_early_ones() {
    let mut options = Options {
        crashes_after_confirms: true,
        ..Options::default()
    };
    for seed in 100..102 {
        passes(seed, &options);
    }
    options.canary = Canary::EarlyConfirms;
    let failures = (100..110).filter(|seed| violates(*seed, &options, LOST_AMQP));
    assert_eq!(failures.take(4).count(), 4);
}

#[test]
fn every_canary_is_found_with_data_groups() {
    let applies = |it: &&Canary| !HARMLESS.contains(it) && !OF_OTHER_TESTS.contains(it);
    for &canary in Canary::ALL.iter().filter(applies) {
        let listed = IN_CLUSTER.iter().find(|it| it.0 == canary);
        let &(_, hint, steps, invariants) =
            listed.unwrap_or_else(|| panic!("add {canary:?} to IN_CLUSTER"));
        let subject = format!("{canary:?} in a cluster with LONG");
        find_seed(&subject, hint, SEEDS_MAX, |seed| {
            let options = Options {
                canary,
                steps: if seed == hint { steps } else { LONG },
                shards: Some(1),
                ..Options::for_cluster()
            };
            violates(seed, &options, invariants)
        });
    }
}

fn violates(seed: u64, options: &Options, invariants: &[&str]) -> bool {
    run(seed, options).is_err_and(|failure| {
        assert!(failure.to_string().starts_with(&format!("seed {seed}")));
        invariants.iter().any(|it| failure.invariant.contains(it))
    })
}

const ANY: &[&str] = &[""];
const SCHEDULES: &str = "an occurrence is stored once and on time";
const OWN_SETTLEMENT: &[&str] = &["only its own settlement ends a delivery"];
const AMAQUET: &str = "Amaquet's keys, queues and topics are as answered";

/// The invariant that reports a lost or a repeated message depends on which one runs first.
const LOST: &[&str] = &[
    "nothing confirmed is lost",
    "one message, one place",
    "statistics are exact",
];
const DISCARDED: &[&str] = &["only a setting discards a message"];
const LOST_AMQP: &[&str] = &[
    "nothing that AMQP confirmed is lost",
    "a copy of AMQP queues is one moment",
];
const REPEATED_AMQP: &[&str] = &[
    "one AMQP message, one place",
    "an acknowledged AMQP message stays gone",
    "redelivered is never missing",
];

/// The steps of a canary's run. It ends at its first violation, but many need the final drain.
const SHORT: u64 = 300;
const LONG: u64 = 1_000;

/// Each canary, the seed and the steps to try first, and parts of the names of the invariants that
/// may report it.
#[rustfmt::skip]
const IN_CLUSTER: &[(Canary, u64, u64, &[&str])] = &[
    (Canary::AbruptDrain, 31, LONG, &["a drain fails no request"]),
    (Canary::AlteredRecords, 0, LONG, &["replicas are equal at equal index"]),
    (Canary::BackupGaps, 5, LONG, &["a backup is one moment"]),
    (Canary::CountedPostponements, 0, LONG, &["a postponement uses no attempt"]),
    (Canary::DiscardedFailures, 8, SHORT, DISCARDED),
    (Canary::DoubleItems, 34, LONG, &["Amaquet"]),
    (Canary::DoubleRequeues, 5, LONG, &["one AMQP message, one place"]),
    (Canary::DrainedEarly, 0, LONG, &["a slow reader costs bounded memory"]),
    (Canary::DroppedChanges, 209, LONG, &["acked stays gone", "message stays gone", "one place"]),
    (Canary::DroppedPart, 0, SHORT, LOST),
    (Canary::EarlyFinalJobs, 0, LONG, &["no lease follows the final job"]),
    (Canary::EarlySchedules, 0, LONG, &["an occurrence is stored once and on time"]),
    (Canary::EarlyUnbinds, 23, LONG, &["a confirmed binding applies on every node"]),
    (Canary::EmptiedDisk, 2, LONG, &["no effect precedes its commit"]),
    (Canary::FastClock, 38, LONG, &["a lease is never shortened"]),
    (Canary::ForgottenAcks, 10, SHORT, &["acked stays gone"]),
    (Canary::ForgottenAdditions, 34, LONG, &["Amaquet"]),
    (Canary::ForgottenAlternates, 26, LONG, &["AMQP"]),
    (Canary::ForgottenBindings, 1, LONG, &["AMQP"]),
    (Canary::ForgottenCancellations, 8, LONG, &["a cancelled message never returns"]),
    (Canary::ForgottenCloses, 0, LONG, &["finishes with its last job"]),
    (Canary::ForgottenCooldowns, 0, LONG, &["a cooling key starts no lease"]),
    (Canary::ForgottenDecisions, 44, LONG, &["scripts are followed"]),
    (Canary::ForgottenHeldJobs, 0, LONG, OWN_SETTLEMENT),
    (Canary::ForgottenMessages, 12, LONG, LOST),
    (Canary::ForgottenPauses, 9, LONG, &["no lease starts during a pause"]),
    (Canary::ForgottenPurges, 3, LONG, &["a purge is exact"]),
    (Canary::ForgottenReleases, 8, LONG, &["a confirmed release lasts"]),
    (Canary::ForgottenResumptions, 2, LONG, &["an unreceived job returns at once"]),
    (Canary::ForgottenRevocations, 11, LONG, &["keys decide who does what"]),
    (Canary::ForgottenSettings, 2, LONG, &["confirmed settings last"]),
    (Canary::ForgottenThrottles, 0, SHORT, &["throttles hold in every window"]),
    (Canary::FreedSegment, 19, LONG, &["the broker recovers"]),
    (Canary::FreshFire, 28, LONG, &["redelivered is never missing"]),
    (Canary::IgnoredAnchor, 22, LONG, &["a new leader continues the engine's clock"]),
    (Canary::IgnoredCosts, 0, LONG, &["no window exceeds"]),
    (Canary::IgnoredDueHeaders, 0, LONG, &["a due header is obeyed"]),
    (Canary::IgnoredScripts, 35, LONG, &["scripts are followed"]),
    (Canary::ImmortalQueues, 26, LONG, &["AMQP queues live as long as declared"]),
    (Canary::KeptFiles, 21, LONG, &["a dead log shrinks"]),
    (Canary::LateSettlements, 58, LONG, &["an ended lease settles no other"]),
    (Canary::LostDeadLetters, 57, LONG, LOST_AMQP),
    (Canary::LostFinalJobs, 0, LONG, &["a final job is stored once"]),
    (Canary::LostRelay, 8, LONG, LOST_AMQP),
    (Canary::LostWrites, 2, LONG, &["the broker recovers"]),
    (Canary::NoTimers, 0, LONG, &["a peer that is gone is noticed"]),
    (Canary::RaisedDemand, 0, SHORT, &["demand is exact"]),
    (Canary::RaisedLimits, 26, LONG, &["no lease starts above a limit"]),
    (Canary::RemovedNewest, 0, LONG, &["debounce keeps the latest message"]),
    (Canary::RepeatedDelivery, 10, SHORT, &["attempts are counted and limited"]),
    (Canary::RepeatedFinalJobs, 0, LONG, &["a final job is stored once"]),
    (Canary::RepeatedOccurrences, 2, LONG, &["an occurrence is stored once and on time"]),
    (Canary::RepeatedRelay, 8, LONG, REPEATED_AMQP),
    (Canary::ReusedSlot, 14, LONG, &["the broker recovers"]),
    (Canary::SortedDeliveries, 2, LONG, &["turns are fair in every window"]),
    (Canary::StaleKeys, 4, LONG, &["keys decide who does what"]),
    (Canary::StaleReads, 34, LONG, &["key operations are linearizable"]),
    (Canary::SyncLies, 2, LONG, &["the broker recovers"]),
    (Canary::TurnedBits, 2, LONG, &["what is delivered was sent"]),
    (Canary::UncancelledBatches, 0, LONG, &["no lease follows the cancellation"]),
    (Canary::UncommittedConfirms, 10, LONG, &["no effect precedes its commit"]),
    (Canary::UnfilteredRemovals, 2, LONG, &["a removal takes only what it selects"]),
    (Canary::UnfinishedCompactions, 2, LONG, &["a compaction erases what has gone"]),
    (Canary::UnfitLeaders, 26, LONG, &["a healthy majority serves"]),
    (Canary::UnnamedDeliveries, 0, LONG, OWN_SETTLEMENT),
    (Canary::UnpausedBackups, 1, LONG, &["a backup is one moment"]),
    (Canary::UnsyncedPages, 5, LONG, &["the broker recovers"]),
    (Canary::UnsyncedSnapshots, 2, LONG, &["the broker recovers"]),
    (Canary::UnrecordedOutcomes, 8, LONG, &["a key says how its job ended"]),
    (Canary::UnusedSlots, 8, LONG, &["a free slot is used"]),
];

/// A cluster commits transient messages and unconfirmed publishes like all others.
const HARMLESS: &[Canary] = &[Canary::EarlyConfirms, Canary::TransientFire];

/// These apply only to the pair, share, cost, ageing, restore, batch or report test.
const OF_OTHER_TESTS: &[Canary] = &[
    Canary::EqualWeights,
    Canary::IgnoredDeadLetters,
    Canary::IgnoredJobTimes,
    Canary::IgnoredTenants,
    Canary::KeptBatches,
    Canary::KeptKeys,
    Canary::KeptPredecessors,
    Canary::LenientCloses,
    Canary::LostResults,
    Canary::LoweredCredit,
    Canary::MergedGroups,
    Canary::ResetWeights,
    Canary::SkippedTrials,
    Canary::HalvedLimits,
    Canary::CheapJobsFirst,
    Canary::BlockingPauses,
    Canary::ForgottenBucketLimits,
    Canary::KeptBucketLimits,
    Canary::StalledThrottles,
    Canary::UncountedJobs,
    Canary::WithheldDeliveries,
];

/// Like [`IN_CLUSTER`], with the default number of steps.
#[rustfmt::skip]
const ON_SINGLE_NODE: &[(Canary, u64, &[&str])] = &[
    (Canary::BackupGaps, 19, &["a backup is one moment"]),
    (Canary::CountedPostponements, 0, &["a postponement uses no attempt"]),
    (Canary::DiscardedFailures, 41, DISCARDED),
    (Canary::DoubleItems, 3, &[AMAQUET]),
    (Canary::DoubleRequeues, 1, &["one AMQP message, one place"]),
    (Canary::DrainedEarly, 0, &["a slow reader costs bounded memory"]),
    (Canary::EarlyConfirms, 100, LOST_AMQP),
    (Canary::EarlyFinalJobs, 0, &["no lease follows the final job"]),
    (Canary::EarlySchedules, 1, &[SCHEDULES]),
    (Canary::ForgottenAcks, 10, &["acked stays gone"]),
    (Canary::ForgottenAdditions, 3, &[AMAQUET]),
    (Canary::ForgottenAlternates, 2, &["AMQP"]),
    (Canary::ForgottenBindings, 43, &["AMQP"]),
    (Canary::ForgottenCancellations, 9, &["a cancelled message never returns"]),
    (Canary::ForgottenCloses, 0, &["finishes with its last job"]),
    (Canary::ForgottenCooldowns, 1, &["a cooling key starts no lease"]),
    (Canary::ForgottenDecisions, 19, &["scripts are followed"]),
    (Canary::ForgottenHeldJobs, 2, OWN_SETTLEMENT),
    (Canary::ForgottenMessages, 1, ANY),
    (Canary::ForgottenPauses, 8, &["no lease starts during a pause"]),
    (Canary::ForgottenPurges, 0, &["a purge is exact"]),
    (Canary::ForgottenReleases, 9, &["a confirmed release lasts"]),
    (Canary::ForgottenResumptions, 1, &["an unreceived job uses no attempt"]),
    (Canary::ForgottenRevocations, 11, &["keys decide who does what"]),
    (Canary::ForgottenSettings, 8, &["confirmed settings last"]),
    (Canary::ForgottenThrottles, 12, &["throttles hold in every window"]),
    (Canary::FreedSegment, 0, &["the broker recovers"]),
    (Canary::FreshFire, 45, &["redelivered is never missing"]),
    (Canary::IgnoredAnchor, 4, ANY),
    (Canary::IgnoredCosts, 0, &["no window exceeds"]),
    (Canary::IgnoredDueHeaders, 0, &["a due header is obeyed"]),
    (Canary::IgnoredScripts, 0, &["scripts are followed"]),
    (Canary::ImmortalQueues, 7, &["AMQP queues live as long as declared"]),
    (Canary::KeptFiles, 0, &["a dead log shrinks"]),
    (Canary::LateSettlements, 17, &["an ended lease settles no other"]),
    (Canary::LostDeadLetters, 52, LOST_AMQP),
    (Canary::LostFinalJobs, 0, &["a final job is stored once"]),
    (Canary::NoTimers, 0, &["a peer that is gone is noticed"]),
    (Canary::RaisedDemand, 0, &["demand is exact"]),
    (Canary::RaisedLimits, 45, &["no lease starts above a limit"]),
    (Canary::RemovedNewest, 0, &["debounce keeps the latest message"]),
    (Canary::RepeatedDelivery, 10, &["attempts are counted and limited"]),
    (Canary::RepeatedFinalJobs, 2, &["a final job is stored once"]),
    (Canary::RepeatedOccurrences, 1, &[SCHEDULES]),
    (Canary::ReusedSlot, 1, ANY),
    (Canary::SortedDeliveries, 13, &["turns are fair in every window"]),
    (Canary::StaleKeys, 11, &["keys decide who does what"]),
    (Canary::TransientFire, 0, &["AMQP"]),
    (Canary::TurnedBits, 10, &["what is delivered was sent"]),
    (Canary::UncancelledBatches, 1, &["no lease follows the cancellation"]),
    (Canary::UnfilteredRemovals, 2, &["a removal takes only what it selects"]),
    (Canary::UnfinishedCompactions, 17, &["a compaction erases what has gone"]),
    (Canary::UnnamedDeliveries, 7, OWN_SETTLEMENT),
    (Canary::UnsyncedPages, 10, ANY),
    (Canary::UnsyncedSnapshots, 0, &["the broker recovers"]),
    (Canary::UnrecordedOutcomes, 8, &["a key says how its job ended"]),
    (Canary::UnusedSlots, 8, &["a free slot is used"]),
];
