//! One publish causes a bounded number of dead letters, and every dropped one is counted.

use tanda_model::{DeadLetterFate, DeadLetterProblem};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{Msg, REJECT, World, dead_to};

const NO_TTL: (&str, Value<'_>) = ("x-message-ttl", Value::I32(0));

const fn to(exchange: &str) -> (&str, Value<'_>) {
    ("x-dead-letter-exchange", Value::text(exchange))
}

/// A fanout exchange with `count` queues, named after it.
fn layer(w: &mut World, name: &str, count: u32, args: &[(&str, Value<'_>)]) -> Vec<String> {
    w.exchange(name, "fanout");
    let queues: Vec<_> = (0..count).map(|n| format!("{name}{n}")).collect();
    for queue in &queues {
        w.queue(queue, args);
        w.bind(name, queue, "");
    }
    queues
}

fn dropped(w: &mut World) -> Vec<(DeadLetterProblem, u64)> {
    let reports = w.h.engine.pickup().take_dead_letter_reports();
    assert!(reports.iter().all(|it| it.fate == DeadLetterFate::Dropped));
    reports.iter().map(|it| (it.problem, it.count)).collect()
}

#[test]
fn a_fanout_cycle_ends_for_every_dead_letter_reason() {
    let length = |messages| ("x-max-length", Value::I32(messages));
    let refuse = ("x-overflow", Value::text("reject-publish-dlx"));
    for args in [
        &[NO_TTL][..],
        &[length(0)],
        &[length(0), refuse],
        &[length(1)],
    ] {
        let mut w = World::new();
        let queues = layer(&mut w, "f", 12, &[args, &[to("f")]].concat());
        for queue in queues.iter().chain(queues.first()) {
            w.publish(&Msg::to(queue, "m"));
        }
        let counts: Vec<_> = queues.iter().map(|queue| w.counts(queue)).collect();
        let deaths: u64 = counts.iter().map(|it| it.dead_lettered).sum();
        assert!((13..=13 * 12).contains(&deaths), "{args:?}: {deaths}");
        assert!(counts.iter().all(|it| it.dead_lettering == 0), "{args:?}");
        let reported = dropped(&mut w);
        assert!(reported.iter().any(|it| it.0 == DeadLetterProblem::Limit));
        let counted: u64 = counts.iter().map(|it| it.dead_letters_dropped).sum();
        assert_eq!(counted, reported.iter().map(|it| it.1).sum::<u64>());
    }
}

#[test]
fn a_wide_cycle_is_not_followed() {
    let mut w = World::new();
    let queues = layer(&mut w, "f", 102, &[NO_TTL, to("f")]);
    w.send(&Msg::to("f0", "m"));
    assert_eq!(w.counts(&queues[1]).dead_lettered, 0);
    assert_eq!(dropped(&mut w), [(DeadLetterProblem::Limit, 1)]);
}

#[test]
fn dead_letters_do_not_wait_for_the_memory_that_they_hold() {
    let mut w = World::new();
    let later = ("x-message-ttl", Value::I32(100));
    w.queue("in", &[NO_TTL, to("a")]);
    layer(&mut w, "a", 2, &[later, to("b")]);
    layer(&mut w, "b", 2, &[]);
    w.queue("first", &[later, to("b")]);
    w.queue("moves", &[dead_to("b0"), vec![later]].concat());
    for queue in ["in", "first", "moves"] {
        w.send(&Msg::to(queue, queue));
    }
    w.h.engine.conditions().set_storage_full(true);
    w.h.engine.conditions().set_lacks_only_memory(true);
    w.advance(100);
    assert_eq!(w.all_names(&["b0"])["b0"], ["moves"]);
    assert_eq!(w.counts("a0").dead_letters_dropped, 1);
    // The only copy of a client's message is never dropped for lack of memory.
    assert_eq!(w.counts("first").dead_letters_waiting, 1);
}

#[test]
fn a_small_cycle_is_followed_on_every_path() {
    let mut w = World::new();
    layer(&mut w, "f", 4, &[NO_TTL, to("f")]);
    w.queue("audit", &[]);
    w.bind("f", "audit", "");
    w.send(&Msg::to("f0", "m"));
    assert_eq!(w.counts("audit").depth, 1 + 3 + 3 * 2 + 3 * 2);
    assert_eq!(dropped(&mut w), []);
}

#[test]
fn layers_of_fanouts_stop_multiplying_and_the_count_survives_a_restart() {
    let mut w = World::new();
    let later = ("x-message-ttl", Value::I32(100));
    w.queue("in", &[NO_TTL, to("a")]);
    layer(&mut w, "a", 101, &[later, to("b")]);
    let last = layer(&mut w, "b", 100, &[NO_TTL, to("c")]);
    w.queue("audit", &[]);
    w.bind("b", "audit", "");
    w.send(&Msg::to("in", "m"));
    w.h.restart(0);
    w.advance(100);
    assert_eq!(w.counts(&last[0]).dead_lettered, 0);
    // A queue without a dead-letter exchange multiplies nothing, and gets every copy.
    assert_eq!(w.counts("audit").depth, 101);
    assert_eq!(w.counts("a0").dead_letters_dropped, 1);
    assert_eq!(w.h.engine.pickup().take_dead_letter_reports().unlisted(), 1);
}

#[test]
fn a_rejection_starts_the_count_again() {
    let mut w = World::new();
    layer(&mut w, "f", 12, &[to("f")]);
    w.send(&Msg::to("f0", "m"));
    w.consume("f0");
    for _ in 0..5 {
        w.settle("m", REJECT);
    }
    assert_eq!(w.counts("f11").depth, 5);
}

#[test]
fn a_chain_of_queues_has_a_maximum_length() {
    let mut w = World::new();
    for n in 0..110 {
        let next = (n + 1).to_string();
        w.queue(&n.to_string(), &[dead_to(&next), vec![NO_TTL]].concat());
    }
    w.send(&Msg::to("0", "m"));
    assert_eq!(w.counts("99").dead_letters_dropped, 1);
    assert_eq!(dropped(&mut w), [(DeadLetterProblem::Limit, 1)]);
}

#[test]
fn each_cause_of_a_dropped_dead_letter_is_reported() {
    let mut w = World::new();
    let full = ("x-max-length", Value::I32(0));
    w.queue(
        "full",
        &[full, ("x-overflow", Value::text("reject-publish"))],
    );
    for (queue, target, problem) in [
        ("a", "missing", DeadLetterProblem::NoRoute),
        ("b", "full", DeadLetterProblem::Refused),
        ("c", "c", DeadLetterProblem::Cycle),
    ] {
        w.queue(queue, &[dead_to(target), vec![NO_TTL]].concat());
        w.send(&Msg::to(queue, "m"));
        assert_eq!(dropped(&mut w), [(problem, 1)]);
    }
}
