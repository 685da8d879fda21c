//! Runs the first seeds on a single node, and checks determinism.

use tanda_sim::{Options, Report};

use crate::search::{passes, passes_again, rare_checks, run_until_covered};

const SEEDS_MIN: u64 = 105;

#[test]
fn the_first_seeds_hold_every_invariant() {
    run_until_covered(SEEDS_MIN..=400, &Options::default(), |reports| {
        [rare_events(reports), rare_checks(reports)].concat()
    });
}

/// Shares its runs with the previous test, so that two threads divide them.
#[test]
fn the_first_seeds_pass_in_reverse_order() {
    for seed in (0..SEEDS_MIN).rev() {
        passes(seed, &Options::default());
    }
}

/// The events that these runs had too seldom. A set of seeds that does nothing proves nothing.
fn rare_events(reports: &[Report]) -> Vec<String> {
    let runs = reports.len() as u64;
    let mut rare = Vec::new();
    let mut exceeds = |name: &str, floor: u64, count: fn(&Report) -> u64| {
        let sum: u64 = reports.iter().map(count).sum();
        if sum <= floor {
            rare.push(format!("{name}: {sum}, but more than {floor} are needed"));
        }
    };
    exceeds("starts", 2 * runs, |it| it.starts);
    exceeds("backups", runs / 2, |it| it.backups);
    exceeds("blocks", 0, |it| it.blocks);
    exceeds("pages[0]", runs, |it| it.pages[0]);
    exceeds("pages[1]", runs, |it| it.pages[1]);
    exceeds("pages[2]", runs, |it| it.pages[2]);
    exceeds("pages[3]", runs, |it| it.pages[3]);
    exceeds("confirmed", runs, |it| it.counts.confirmed);
    exceeds("duplicates", runs, |it| it.counts.duplicates);
    exceeds("unknown_sends", runs, |it| it.counts.unknown_sends);
    exceeds("acked", runs, |it| it.counts.acked);
    exceeds("nacked", runs, |it| it.counts.nacked);
    exceeds("dead_lettered", runs, |it| it.counts.dead_lettered);
    exceeds("redriven", runs, |it| it.counts.redriven);
    exceeds("forbidden", runs, |it| it.counts.forbidden);
    exceeds("unauthorized", runs, |it| it.counts.unauthorized);
    exceeds("peeked", 0, |it| it.counts.peeked);
    exceeds("redriven_by_job", 0, |it| it.counts.redriven_by_job);
    exceeds("inherited", 0, |it| it.counts.inherited);
    exceeds("repeated_attempts", 5, |it| it.counts.repeated_attempts);
    exceeds("amqp.confirmed", 5, |it| it.amqp.confirmed);
    exceeds("amqp.refused", 5, |it| it.amqp.refused);
    exceeds("amqp.returned", 5, |it| it.amqp.returned);
    exceeds("amqp.redelivered", 5, |it| it.amqp.redelivered);
    exceeds("amqp.dead_lettered", 5, |it| it.amqp.dead_lettered);
    exceeds("amqp.acked", 5, |it| it.amqp.acked);
    exceeds("amqp.requeued", 5, |it| it.amqp.requeued);
    exceeds("amqp.committed", 5, |it| it.amqp.committed);
    exceeds("amqp.crossed", 5, |it| it.amqp.crossed);
    exceeds("amqp.confirmed_by_fire", 5, |it| it.amqp.confirmed_by_fire);
    exceeds("amqp.vanished", 5, |it| it.amqp.vanished);
    exceeds("amqp.locked", 5, |it| it.amqp.locked);
    exceeds("amqp.unknown_commits", 0, |it| it.amqp.unknown_commits);
    exceeds("amaquet.answered", 5, |it| it.amaquet.answered);
    exceeds("amaquet.popped", 5, |it| it.amaquet.popped);
    exceeds("amaquet.waited", 5, |it| it.amaquet.waited);
    exceeds("amaquet.granted", 5, |it| it.amaquet.granted);
    exceeds("amaquet.acked", 5, |it| it.amaquet.acked);
    exceeds("amaquet.events", 5, |it| it.amaquet.events);
    exceeds("amaquet.dropped", 5, |it| it.amaquet.dropped);
    exceeds("amaquet.unknown", 5, |it| it.amaquet.unknown);
    rare
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    let options = &Options::default();
    for seed in [3, 7, 1_000_003] {
        let first = passes(seed, options);
        assert!(first.events > 1_000, "{first:?}");
        assert_eq!(first, passes_again(seed, options));
    }
    assert_ne!(passes(1, options).digest, passes(2, options).digest);
}
