//! Random histories with restarts and crashes: every confirmed message is in exactly one queue.

use std::collections::{BTreeMap, BTreeSet};

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;
use tanda_model::{Lsn, PublishResult, Settlement};
use tanda_wire::amqp::Value;

use crate::dead_letters::at_least_once::AT_LEAST_ONCE;
use crate::dead_letters::world::{Msg, REJECT, REQUEUE, World, dead_to};
use crate::harness::late_reads::ReadMode;
use crate::harness::random::Random;

const QUEUES: [&str; 4] = ["in", "short", "wait", "dead"];

/// `in` and `short` dead-letter to `wait`, which dead-letters everything to `dead`. With
/// `at_least_once`, `dead` does not exist until the end.
fn world(at_least_once: bool) -> World {
    let mut w = World::new();
    let mut args = dead_to("wait");
    args.push(("x-message-ttl", Value::I32(2_000)));
    w.queue("in", &args);
    let mut args = dead_to("wait");
    args.push(("x-max-length", Value::I32(3)));
    args.push(("x-delivery-limit", Value::I32(1)));
    w.queue("short", &args);
    let mut args = dead_to("dead");
    args.push(("x-message-ttl", Value::I32(500)));
    if at_least_once {
        args.push(AT_LEAST_ONCE);
    } else {
        w.queue("dead", &[]);
    }
    w.queue("wait", &args);
    w
}

/// The expected state.
#[derive(Default)]
struct Known {
    /// Confirmed messages, with the position that made them durable.
    stored: BTreeMap<String, Lsn>,
    acked: BTreeSet<String>,
    sent: u32,
}

fn step(w: &mut World, random: &mut Random, known: &mut Known) {
    match random.below(8) {
        0..=2 => {
            let queue = ["in", "short"][random.index(2)];
            let name = format!("m{}", known.sent);
            known.sent += 1;
            let ttl_ms = (random.below(3) == 0).then(|| random.below(3_000));
            let msg = Msg {
                ttl_ms,
                delay_ms: random.below(3) / 2 * random.below(1_500),
                ..Msg::to(queue, &name)
            };
            let (result, after) = w.publish(&msg);
            assert!(matches!(result, PublishResult::Stored(_)), "{result:?}");
            known.stored.insert(name, after);
        }
        3 if w.held.len() < 5 => {
            let queue = QUEUES[random.index(3)];
            let sub = w.consume(queue);
            if random.below(2) == 0 {
                let conn = sub;
                w.held.retain(|it| it.queue != queue);
                w.disconnect(conn);
            }
        }
        4 | 5 => {
            let Some(name) = w.held.last().map(|it| it.name.clone()) else {
                return;
            };
            let settlement = [Settlement::Ack, REJECT, REQUEUE][random.index(3)];
            w.settle(&name, settlement);
            if settlement == Settlement::Ack {
                known.acked.insert(name);
            }
        }
        6 => {
            let ms = random.below(700);
            w.advance(ms);
        }
        _ => {
            let flips = random.below(2) == 0;
            w.h.journal.contents_unreadable = flips;
        }
    }
}

/// Checks the state after a crash that lost the records, including acks, from `cut` on. Returns the
/// depth of the last queue.
fn check(w: &mut World, known: &Known, cut: Lsn) -> usize {
    w.h.journal.contents_unreadable = false;
    w.queue("dead", &[]);
    w.advance(8_000);
    let mut seen: BTreeMap<String, u32> = BTreeMap::new();
    let all = w.all_names(&QUEUES);
    for name in all.values().flatten() {
        *seen.entry(name.clone()).or_default() += 1;
    }
    for (name, count) in &seen {
        assert_eq!(*count, 1, "{name} is there {count} times");
    }
    for (name, after) in &known.stored {
        let is_lost = !seen.contains_key(name) && !known.acked.contains(name);
        assert!(!is_lost || *after > cut, "{name} is lost");
    }
    all["dead"].len()
}

#[test]
fn nothing_confirmed_is_lost_and_nothing_is_doubled() {
    let mut dead = 0;
    for seed in 0..120 {
        let mut random = Random(SplitMix64::seed_from_u64(seed));
        let mut w = world(seed % 2 == 1);
        w.h.journal.reads.mode = ReadMode::LateOnly.for_seed(seed);
        let mut known = Known::default();
        let begun = w.h.journal.records.len();
        for _ in 0..60 {
            step(&mut w, &mut random, &mut known);
        }
        w.h.assert_replicated();
        let snapshot = random.below(3) == 0;
        if snapshot {
            w.h.take_snapshot();
            for _ in 0..20 {
                step(&mut w, &mut random, &mut known);
            }
        } else {
            let records = &mut w.h.journal.records;
            let lost = random.index(records.len() - begun + 1);
            records.truncate(records.len() - lost);
        }
        let last = w.h.journal.records.last().unwrap();
        let cut = Lsn(last.0.0 + last.1.len() as u64);
        w.held.clear();
        w.h.restart_unchecked(random.below(1_000));
        dead += check(&mut w, &known, cut);
    }
    assert!(dead > 400, "only {dead} dead letters");
}
