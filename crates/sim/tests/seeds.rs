//! Runs a fixed set of seeds, and checks determinism and the canaries.

use tanda_sim::{AmaquetCounts, AmqpCounts, Canary, Counts, Coverage, Options, Report, run};

/// The number of fixed seeds. `tanda-sim` runs others.
const SEEDS: u64 = 90;
/// Few seeds overflow the buffer of an Amaquet subscription.
const DROPS_EVENTS: u64 = 119;

#[expect(clippy::panic, reason = "a failure's own text begins with the seed")]
fn passes(seed: u64) -> Report {
    match run(seed, &Options::default()) {
        Ok(report) => report,
        Err(failure) => panic!("{failure}"),
    }
}

fn add_amqp(sum: &mut AmqpCounts, counts: AmqpCounts) {
    sum.confirmed += counts.confirmed;
    sum.refused += counts.refused;
    sum.returned += counts.returned;
    sum.redelivered += counts.redelivered;
    sum.dead_lettered += counts.dead_lettered;
    sum.acked += counts.acked;
    sum.requeued += counts.requeued;
    sum.crossed += counts.crossed;
    sum.confirmed_by_fire += counts.confirmed_by_fire;
    sum.vanished += counts.vanished;
    sum.locked += counts.locked;
    sum.committed += counts.committed;
    sum.unknown_commits += counts.unknown_commits;
}

fn add(sum: &mut AmaquetCounts, counts: AmaquetCounts) {
    sum.answered += counts.answered;
    sum.popped += counts.popped;
    sum.waited += counts.waited;
    sum.cancelled += counts.cancelled;
    sum.granted += counts.granted;
    sum.acked += counts.acked;
    sum.events += counts.events;
    sum.dropped += counts.dropped;
    sum.unknown += counts.unknown;
}

fn assert_amqp_is_busy(amqp: &AmqpCounts) {
    let all = [
        amqp.confirmed,
        amqp.refused,
        amqp.returned,
        amqp.redelivered,
        amqp.dead_lettered,
        amqp.acked,
        amqp.requeued,
        amqp.committed,
        amqp.crossed,
        amqp.confirmed_by_fire,
        amqp.vanished,
        amqp.locked,
    ];
    assert!(all.iter().all(|count| *count > 5), "{amqp:?}");
    assert!(amqp.unknown_commits > 0, "{amqp:?}");
}

/// Asserts that the Amaquet clients exercised every operation.
fn assert_is_busy(amaquet: &AmaquetCounts) {
    let all = [
        amaquet.answered,
        amaquet.popped,
        amaquet.waited,
        amaquet.granted,
        amaquet.acked,
        amaquet.events,
        amaquet.dropped,
        amaquet.unknown,
    ];
    assert!(all.iter().all(|count| *count > 5), "{amaquet:?}");
}

#[test]
fn the_fixed_seeds_hold_every_invariant() {
    let mut sum = Counts::default();
    let mut amqp = AmqpCounts::default();
    let mut amaquet = AmaquetCounts::default();
    let (mut starts, mut backups, mut pages) = (0, 0, [0; 4]);
    let (mut blocks, mut coverage) = (0, Coverage::default());
    for seed in (0..SEEDS).chain([DROPS_EVENTS]) {
        let report = passes(seed);
        let counts = report.counts;
        starts += report.starts;
        backups += report.backups;
        pages = core::array::from_fn(|kind| pages[kind] + report.pages[kind]);
        blocks += report.blocks;
        coverage.add(&report.coverage);
        sum.confirmed += counts.confirmed;
        sum.duplicates += counts.duplicates;
        sum.unknown_sends += counts.unknown_sends;
        sum.acked += counts.acked;
        sum.nacked += counts.nacked;
        sum.dead_lettered += counts.dead_lettered;
        sum.redriven += counts.redriven;
        sum.redriven_by_job += counts.redriven_by_job;
        sum.peeked += counts.peeked;
        sum.forbidden += counts.forbidden;
        sum.unauthorized += counts.unauthorized;
        sum.inherited += counts.inherited;
        add_amqp(&mut amqp, report.amqp);
        add(&mut amaquet, report.amaquet);
    }
    // A set of seeds that does nothing proves nothing.
    let all = [
        starts - SEEDS,
        sum.confirmed,
        sum.duplicates,
        sum.unknown_sends,
        sum.acked,
        sum.nacked,
        sum.dead_lettered,
        sum.redriven,
        sum.forbidden,
        sum.unauthorized,
    ];
    assert!(sum.peeked > 0 && sum.redriven_by_job > 0, "{sum:?}");
    assert!(pages.iter().all(|count| *count > SEEDS), "{pages:?} pages");
    assert!(sum.inherited > 0, "{sum:?}");
    assert!(blocks > 0, "no memory restriction blocked a connection");
    assert!(backups > SEEDS / 2, "{backups} backups");
    assert!(
        all.iter().all(|count| *count > SEEDS),
        "{sum:?}, {starts} starts"
    );
    assert_eq!(coverage.shortfalls(), [""; 0], "{coverage}");
    assert_amqp_is_busy(&amqp);
    assert_is_busy(&amaquet);
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    for seed in [3, 7, 1_000_003] {
        let (first, second) = (passes(seed), passes(seed));
        assert!(first.events > 1_000, "{first:?}");
        assert_eq!(first, second);
    }
    assert_ne!(passes(1).digest, passes(2).digest);
}

/// Regression seeds. Changing the simulator changes what a seed generates, so each bug also has its
/// own test where possible.
const FOUND: &[u64] = &[
    // A segment was freed before the ack that emptied it was durable.
    2_937,   // The name of a new page file was not on disk when a snapshot needed it.
    201_823, // Attempt counts stayed attached to the slots of dead letters that were paged out.
    301_531,
    // The beginning of the log was freed before the log recorded the recovered snapshot.
    705_709,
    // A round of copying began while the previous file was being closed, and never closed its own.
    713_438, // A power loss during recovery made an unreadable page look corrupt.
    3_288,
    // The idle timer fired during a slow flush and was not rearmed, so a backup's snapshot never
    // finished.
    10_129,
    // AMQP: another queue's record referenced a body that recovery had moved; a transaction's
    // returns used each other's results; credit was wrong after an unsent delivery; gets did not
    // count toward the outbound budget.
    112, 161, 164, 2_237,
    // Checker: the end of a last consumer was observed before a declaration that preceded it.
    3_157, // Startup time counted toward a queue's expiry, so it expired at once.
    2_090, 4_049, 7_480, 8_988,
    // Checker: deliveries that a crash did not undo; a restored queue that expired while others
    // were drained; an overtaken deletion.
    10_242, 15_501, 16_141,
];

#[test]
fn regression_seeds_pass() {
    for seed in FOUND {
        passes(*seed);
    }
}

/// A second range, apart from the seeds that the other tests use. `make sim` runs fresh seeds.
#[test]
fn further_seeds_hold_every_invariant() {
    for seed in 1_000_000..1_000_015 {
        passes(seed);
    }
}

/// The invariants that the first seeds violate with this canary.
fn found(canary: Canary) -> Vec<&'static str> {
    let options = Options {
        canary,
        ..Options::default()
    };
    let runs = (0..20).filter_map(|seed| run(seed, &options).err());
    runs.map(|failure| {
        let text = failure.to_string();
        assert!(
            text.starts_with(&format!("seed {}", failure.seed)),
            "{text}"
        );
        failure.invariant
    })
    .collect()
}

#[test]
fn effects_released_before_their_records_are_on_disk_are_found() {
    let found = found(Canary::SyncLies);
    assert!(found.len() >= 3, "{found:?}");
}

#[test]
fn a_restart_from_a_wrong_wall_clock_is_found() {
    assert!(!found(Canary::IgnoredAnchor).is_empty());
}

#[test]
fn writes_that_never_reach_the_disk_are_found() {
    let found = found(Canary::LostWrites);
    assert!(found.len() >= 3, "{found:?}");
}

#[test]
fn deliveries_repeated_by_the_server_are_found() {
    let found = found(Canary::RepeatedDelivery);
    assert!(
        found.contains(&"attempts are counted and limited"),
        "{found:?}"
    );
}

#[test]
fn acks_that_are_answered_and_forgotten_are_found() {
    let found = found(Canary::ForgottenAcks);
    assert!(found.contains(&"acked stays gone"), "{found:?}");
}

#[test]
fn late_settlements_are_found() {
    let options = Options {
        canary: Canary::LateSettlements,
        ..Options::default()
    };
    let found = (0..200).find_map(|seed| run(seed, &options).err());
    assert_eq!(found.unwrap().invariant, "an ended lease settles no other");
}

#[test]
fn messages_that_are_confirmed_and_forgotten_are_found() {
    let found = found(Canary::ForgottenMessages);
    assert!(!found.is_empty(), "{found:?}");
}

#[test]
fn snapshots_that_name_unsynced_pages_are_found() {
    let found = found(Canary::UnsyncedPages);
    assert!(!found.is_empty(), "{found:?}");
}

#[test]
fn unsynced_snapshots_are_found() {
    let found = found(Canary::UnsyncedSnapshots);
    assert!(found.contains(&"the broker recovers"), "{found:?}");
}

#[test]
fn pages_written_over_others_are_found() {
    let found = found(Canary::ReusedSlot);
    assert!(!found.is_empty(), "{found:?}");
}

#[test]
fn deliveries_that_come_too_fast_for_their_reader_are_found() {
    let found = found(Canary::DrainedEarly);
    assert!(
        found.contains(&"a slow reader costs bounded memory"),
        "{found:?}"
    );
}

#[test]
fn undetected_dead_peers_are_found() {
    let found = found(Canary::NoTimers);
    assert!(
        found.contains(&"a peer that is gone is noticed"),
        "{found:?}"
    );
}

#[test]
fn purges_that_are_answered_and_forgotten_are_found() {
    let found = found(Canary::ForgottenPurges);
    assert!(found.contains(&"a purge is exact"), "{found:?}");
}

#[test]
fn backups_with_gaps_are_found() {
    let found = found(Canary::BackupGaps);
    assert!(found.contains(&"a backup is one moment"), "{found:?}");
}

#[test]
fn turns_out_of_order_are_found() {
    let found = found(Canary::SortedDeliveries);
    assert!(
        found.contains(&"turns are fair in every window"),
        "{found:?}"
    );
}

#[test]
fn undetected_bit_flips_are_found() {
    let found = found(Canary::TurnedBits);
    assert!(found.contains(&"what is delivered was sent"), "{found:?}");
}

#[test]
fn scripts_that_are_ignored_are_found() {
    let found = found(Canary::IgnoredScripts);
    assert!(found.contains(&"scripts are followed"), "{found:?}");
}

#[test]
fn decisions_of_scripts_that_are_forgotten_are_found() {
    let found = found(Canary::ForgottenDecisions);
    assert!(found.contains(&"scripts are followed"), "{found:?}");
}

#[test]
fn throttles_that_are_forgotten_are_found() {
    let found = found(Canary::ForgottenThrottles);
    assert!(
        found.contains(&"throttles hold in every window"),
        "{found:?}"
    );
}

#[test]
fn stale_key_tables_are_found() {
    let found = found(Canary::StaleKeys);
    assert!(found.contains(&"keys decide who does what"), "{found:?}");
}

#[test]
fn revocations_that_are_answered_and_forgotten_are_found() {
    let found = found(Canary::ForgottenRevocations);
    assert!(found.contains(&"keys decide who does what"), "{found:?}");
}

#[test]
fn files_that_are_never_removed_are_found() {
    let found = found(Canary::KeptFiles);
    assert!(found.contains(&"a dead log shrinks"), "{found:?}");
}

#[test]
fn segments_freed_too_early_are_found() {
    let found = found(Canary::FreedSegment);
    assert!(found.contains(&"the broker recovers"), "{found:?}");
}

/// The first invariant violated with this canary in a run with AMQP clients, within `seeds` seeds.
fn found_by_amqp(canary: Canary, seeds: u64) -> Option<&'static str> {
    let options = Options {
        canary,
        ..Options::default()
    };
    let mut runs = (0..seeds).filter_map(|seed| run(seed, &options).err());
    runs.find_map(|failure| {
        failure
            .invariant
            .contains("AMQP")
            .then_some(failure.invariant)
    })
}

/// The invariants that report a lost message: at the end, or on a copy of a crashed disk.
const LOST: [Option<&str>; 2] = [
    Some("nothing that AMQP confirmed is lost"),
    Some("a copy of AMQP queues is one moment"),
];

#[test]
fn bindings_that_are_forgotten_are_found() {
    assert!(found_by_amqp(Canary::ForgottenBindings, 40).is_some());
}

#[test]
fn lost_dead_letters_are_found() {
    let found = found_by_amqp(Canary::LostDeadLetters, 40);
    assert!(LOST.contains(&found), "{found:?}");
}

#[test]
fn early_confirms_are_found() {
    let found = found_by_amqp(Canary::EarlyConfirms, 160);
    assert!(LOST.contains(&found), "{found:?}");
}

#[test]
fn duplicate_redeliveries_are_found() {
    let found = found_by_amqp(Canary::DoubleRequeues, 40);
    assert_eq!(found, Some("one AMQP message, one place"));
}

#[test]
fn alternate_exchanges_that_are_forgotten_are_found() {
    assert!(found_by_amqp(Canary::ForgottenAlternates, 60).is_some());
}

#[test]
fn firemq_messages_lost_in_a_crash_are_found() {
    assert!(found_by_amqp(Canary::TransientFire, 80).is_some());
}

#[test]
fn queues_that_outlive_their_connection_or_consumers_are_found() {
    let found = found_by_amqp(Canary::ImmortalQueues, 60);
    assert_eq!(found, Some("AMQP queues live as long as declared"));
}

#[test]
fn firemq_redeliveries_without_the_flag_are_found() {
    let options = Options {
        canary: Canary::FreshFire,
        ..Options::default()
    };
    let mut failures = (0..40).filter_map(|seed| run(seed, &options).err());
    let found = failures.next().map(|failure| failure.invariant);
    assert_eq!(found, Some("redelivered is never missing"));
}

/// The first invariant violated with this canary in a run with Amaquet clients.
fn found_by_amaquet(canary: Canary) -> Option<&'static str> {
    let options = Options {
        canary,
        ..Options::default()
    };
    let mut runs = (0..60).filter_map(|seed| run(seed, &options).err());
    runs.next().map(|failure| failure.invariant)
}

const AMAQUET: Option<&str> = Some("Amaquet's keys, queues and topics are as answered");

#[test]
fn additions_that_are_answered_and_forgotten_are_found() {
    assert_eq!(found_by_amaquet(Canary::ForgottenAdditions), AMAQUET);
}

#[test]
fn popped_items_that_are_put_back_are_found() {
    assert_eq!(found_by_amaquet(Canary::DoubleItems), AMAQUET);
}

/// In this seed, the reply to an owner's bind arrives after another client saw the queue expire.
#[test]
fn a_late_reply_to_an_exclusive_queues_owner_is_accepted() {
    assert!(passes(4604).amqp.vanished > 0);
}
