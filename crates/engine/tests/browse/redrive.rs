//! Redrive of AMQP dead letters, and of Fila's through a script.

use std::collections::BTreeMap;

use tanda_model::manage::browse::{BrowseError, Filter, RedriveStep};
use tanda_model::{KeyKind, QueueSpec, Reclassify, ScriptFailure};
use tanda_wire::amqp::Value;

use super::{ask, containing, content, payloads, peek_all, redrive, run};
use crate::dead_letters::world::{Msg, REJECT, World, dead_to};
use crate::harness::build::key_part;
use crate::scenarios::scripted::{Scripted, classified, msg};

/// Dead-letters these messages, as (queue, name), to the queue `dead`.
fn dead_letters(messages: &[(&str, &str)]) -> World {
    let mut w = World::new();
    w.queue("dead", &[]);
    for (queue, name) in messages {
        w.queue(queue, &dead_to("dead"));
        let sub = w.consume(queue);
        w.send(&Msg::to(queue, name));
        w.settle(name, REJECT);
        w.disconnect(sub);
    }
    w
}

#[test]
fn dead_letters_return_to_their_queues_with_their_routing_keys() {
    let mut w = dead_letters(&[("a", "1"), ("b", "2"), ("a", "3")]);
    w.send(&Msg::to("dead", "no history"));
    let step = redrive(&mut w.h, "dead", &["a", "b"]);
    w.send(&Msg::to("dead", "later"));
    let expected = ["2 to a", "1 to b", "1 NoDestination -"];
    let (records, mut dry) = (w.h.journal.records.len(), step.clone());
    dry.dry_run = Some(BTreeMap::new());
    assert_eq!(run(&mut w.h, dry), expected);
    assert_eq!(w.h.journal.records.len(), records);
    assert_eq!(run(&mut w.h, step), expected);
    w.h.restart(0);
    assert_eq!(payloads(&mut w.h, "a"), ["1", "3"]);
    assert_eq!(payloads(&mut w.h, "dead"), ["no history", "later"]);
    let returned = peek_all(&mut w.h, "b", &Filter::default());
    assert_eq!(content(&returned[0]).routing_key(), "b");
}

#[test]
fn a_crash_after_any_record_leaves_each_message_in_one_queue() {
    let names: Vec<_> = (10..30).map(|n| n.to_string()).collect();
    let mut w = dead_letters(&names.iter().map(|it| ("a", &**it)).collect::<Vec<_>>());
    let before = w.h.journal.records.len();
    let step = redrive(&mut w.h, "dead", &["a"]);
    assert_eq!(run(&mut w.h, step), ["20 to a"]);
    let records = w.h.journal.records.clone();
    for kept in before..=records.len() {
        w.h.restart_from(records[..kept].to_vec(), 0);
        let all = [payloads(&mut w.h, "a"), payloads(&mut w.h, "dead")];
        assert_eq!(all.concat(), names);
    }
}

#[test]
fn a_missing_forbidden_or_full_destination_leaves_the_message() {
    let mut w = dead_letters(&[
        ("gone", "1"),
        ("secret", "2"),
        ("short", "3"),
        ("short", "4"),
    ]);
    w.delete("gone");
    w.delete("short");
    // The queue would drop its head to take another message.
    w.queue("short", &[("x-max-length", Value::I32(1))]);
    let mut step = redrive(&mut w.h, "dead", &["short"]);
    let first = ask(&mut w.h, step.clone()).unwrap();
    assert_eq!(
        (first.unchecked.as_deref(), first.examined),
        (Some("secret"), 1)
    );
    step.permitted.insert("secret".to_owned(), false);
    for dry_run in [Some(BTreeMap::new()), None] {
        let counts = run(
            &mut w.h,
            RedriveStep {
                dry_run,
                ..step.clone()
            },
        );
        assert_eq!(
            counts,
            [
                "1 to short",
                "1 Missing gone",
                "1 Forbidden secret",
                "1 Full short"
            ]
        );
    }
    assert_eq!(payloads(&mut w.h, "dead"), ["1", "2", "4"]);
}

#[test]
fn a_leased_message_and_a_full_disk_stop_nothing_else() {
    let mut w = dead_letters(&[("a", "1")]);
    let step = redrive(&mut w.h, "dead", &["a"]);
    let sub = w.consume("dead");
    assert_eq!(run(&mut w.h, step.clone()), ["1 InUse -"]);
    w.disconnect(sub);
    w.h.engine.conditions().set_storage_full(true);
    assert_eq!(
        ask(&mut w.h, step).unwrap().failure,
        Some(BrowseError::Storage)
    );
    assert_eq!(w.depths(["a", "dead"]), [0, 1]);
}

#[test]
fn a_redriven_message_takes_the_same_path_again_without_being_a_cycle() {
    let mut w = World::new();
    w.queue("dead", &[]);
    for (queue, next) in [("work", "retry"), ("retry", "dead")] {
        let args = [dead_to(next), vec![("x-message-ttl", Value::I32(100))]];
        w.queue(queue, &args.concat());
    }
    w.send(&Msg::to("work", "m"));
    for _ in 0..3 {
        w.advance(1_000);
        assert_eq!(w.depths(["work", "retry", "dead"]), [0, 0, 1]);
        let mut step = redrive(&mut w.h, "dead", &["work"]);
        step.to = Some("work".to_owned());
        assert_eq!(run(&mut w.h, step), ["1 to work"]);
    }
}

#[test]
fn fila_dead_letters_pass_through_the_script() {
    let mut s = Scripted::with(QueueSpec {
        script_failure: ScriptFailure::Reject,
        max_attempts: 1,
        ..classified("jobs", "v1")
    });
    let sent = [
        msg("skip"),
        msg("a 1").header("fails", "v2"),
        msg("a 2"),
        msg("a 3"),
    ];
    s.publish(&sent);
    for id in s.take("jobs") {
        s.nack(id, None);
    }
    s.h.restart(0);
    s.set_script(Some("v2"));
    let mut step = redrive(&mut s.h, "jobs.dlq", &["jobs"]);
    step.filter = containing("a ");
    assert_eq!(
        run(&mut s.h, step.clone()),
        ["2 to jobs", "1 ScriptFailed jobs"]
    );
    assert_eq!(payloads(&mut s.h, "jobs.dlq"), ["skip", "a 1"]);
    step.reclassify = Reclassify::None;
    assert_eq!(run(&mut s.h, step), ["1 to jobs"]);
    s.h.restart(0);
    assert_eq!(payloads(&mut s.h, "jobs"), ["a 2", "a 3", "a 1"]);
}

#[test]
fn a_script_does_not_turn_a_redriven_message_into_a_duplicate() {
    for part in [
        key_part(KeyKind::Payload, ""),
        key_part(KeyKind::FairnessKey, ""),
    ] {
        let mut s = Scripted::with(QueueSpec {
            dedup_key: Some(vec![part]),
            ..classified("jobs", "v1")
        });
        s.h.create_plain("parked");
        s.publish(&[msg("same").key("a")]);
        s.h.publish_ids(&[crate::harness::Msg {
            queue: "parked".to_owned(),
            ..msg("same").key("a")
        }]);
        let mut step = redrive(&mut s.h, "parked", &["jobs"]);
        step.to = Some("jobs".to_owned());
        assert_eq!(run(&mut s.h, step), ["1 to jobs"]);
        s.after(1_000);
        assert_eq!(s.counts("jobs").ready, 2);
    }
}

#[test]
fn the_rest_of_a_page_returns_to_the_disk() {
    let names: Vec<_> = (0..60)
        .map(|n| format!("{n} {}", ["x", "-", "-"][n % 3]))
        .collect();
    let mut w = dead_letters(&names.iter().map(|it| ("a", &**it)).collect::<Vec<_>>());
    w.queue("other", &[("x-max-length-bytes", Value::I32(1_000))]);
    let pages = w.h.engine.status().page_slots().count();
    let mut step = redrive(&mut w.h, "dead", &["other"]);
    (step.filter, step.to) = (containing("x"), Some("other".to_owned()));
    assert_eq!(run(&mut w.h, step), ["20 to other"]);
    assert!(pages > 10 && w.h.engine.status().page_slots().count() >= pages - 1);
}
