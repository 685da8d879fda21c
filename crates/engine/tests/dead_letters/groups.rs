//! Dead letters that pass between groups. The engine calls itself, and the test carries its calls.

use tanda_engine::Merge;
use tanda_model::{
    AdminReply, AdminRequest, CALLS, DeadLetterFate, DeadLetterProblem, EngineConfig, Event,
    GroupId, GroupReply, GroupRequest, PublishError, PublishResult, QueueRequest, ReplyTo, Request,
};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{Msg, World, dead_to, publish_batch};
use crate::harness::{CONN, build};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Loss {
    Nothing,
    Call,
    Result,
}

const LOSSES: [Loss; 3] = [Loss::Nothing, Loss::Call, Loss::Result];

/// The queue `in` holds one message, and dead-letters to `dead`.
fn world(overflow: &str) -> World {
    let mut w = World::with(EngineConfig {
        is_replicated: true,
        has_groups: true,
        ..EngineConfig::default()
    });
    w.queue("dead", &[]);
    declare_source(&mut w, overflow);
    w
}

fn declare_source(w: &mut World, overflow: &str) {
    let mut args = dead_to("dead");
    args.push(("x-max-length", Value::I32(1)));
    args.push(("x-overflow", Value::text(overflow)));
    w.queue("in", &args);
    w.send(&Msg::to("in", "first"));
}

fn handle(w: &mut World, reply: ReplyTo, request: impl Into<AdminRequest>) -> Option<AdminReply> {
    let request = request.into();
    let out = w.h.handle(Request::Admin { reply, request });
    let answer = out.iter().find_map(|it| match &it.event {
        Event::Admin { reply, .. } if it.conn == CONN => Some((**reply).clone()),
        _ => None,
    });
    w.take(out);
    w.run();
    answer
}

const CLIENT: ReplyTo = build::reply_to(CONN, 0);

/// Carries the engine's calls for some seconds.
fn carry(w: &mut World, loss: Loss, seconds: u64) {
    for _ in 0..seconds {
        for (token, call) in std::mem::take(&mut w.calls) {
            let answer = (loss != Loss::Call).then(|| handle(w, CLIENT, GroupRequest::Call(call)));
            let result = answer.flatten().filter(|_| loss == Loss::Nothing);
            let result = result.map(|it| match it {
                AdminReply::Group(it) => match *it {
                    GroupReply::Return(result) => result,
                    other => panic!("{other:?}"),
                },
                other => panic!("{other:?}"),
            });
            handle(
                w,
                ReplyTo { conn: CALLS, token },
                GroupRequest::Return(result),
            );
        }
        w.advance(1_000);
    }
}

fn overflow(w: &mut World, name: &str) {
    let (result, _) = w.publish(&Msg::to("in", name));
    assert_eq!(result, PublishResult::Refused(PublishError::QueueFull));
}

fn delete_source(w: &mut World) {
    let request = build::remove_queue("in");
    handle(w, CLIENT, request);
}

fn dropped(w: &mut World) -> Vec<(DeadLetterProblem, u64)> {
    let reports = w.h.engine.pickup().take_dead_letter_reports();
    let all = reports
        .iter()
        .filter(|it| it.fate == DeadLetterFate::Dropped && &*it.queue == "in");
    all.map(|it| (it.problem, it.count)).collect()
}

#[test]
fn rejected_publishes_arrive_once_and_in_order() {
    for loss in LOSSES {
        for (has_snapshot, restarts) in [(false, false), (false, true), (true, true)] {
            let mut w = world("reject-publish-dlx");
            overflow(&mut w, "a");
            overflow(&mut w, "b");
            carry(&mut w, loss, 3);
            if has_snapshot {
                w.h.take_snapshot();
            }
            if restarts {
                w.calls.clear();
                w.h.restart(10);
            }
            carry(&mut w, Loss::Nothing, 5);
            assert_eq!(w.counts("in").dead_lettering, 0);
            let names = w.all_names(&["in", "dead"]);
            assert_eq!(names["in"], ["first"], "{loss:?}");
            assert_eq!(names["dead"], ["a", "b"], "{loss:?}");
            w.consume("dead");
            assert_eq!(w.newest("a").deaths(), ["in maxlen*1 /in"]);
        }
    }
}

#[test]
fn a_waiting_rejected_publish_is_not_delivered_and_takes_no_room() {
    let mut w = world("reject-publish-dlx");
    overflow(&mut w, "a");
    w.consume("in");
    w.send(&Msg::to("in", "second"));
    let names: Vec<_> = w.held.iter().map(|it| &it.name).collect();
    assert_eq!(names, ["first", "second"]);
}

#[test]
fn a_rejected_publish_that_is_dropped_is_reported() {
    let mut w = world("reject-publish-dlx");
    w.delete("dead");
    overflow(&mut w, "unroutable");
    carry(&mut w, Loss::Nothing, 3);
    assert_eq!(dropped(&mut w), [(DeadLetterProblem::NoRoute, 1)]);
    assert_eq!(w.counts("in").dead_lettering, 0);
}

/// Dead-letters `first` and `second`, and deletes their queue before they have arrived.
fn orphan_two(w: &mut World) {
    w.send(&Msg::to("in", "second"));
    w.send(&Msg::to("in", "third"));
    delete_source(w);
}

fn restart(w: &mut World) {
    w.calls.clear();
    w.h.restart(10);
}

#[test]
fn the_dead_letters_of_a_deleted_queue_arrive_once_under_any_leader() {
    for loss in LOSSES {
        for (has_snapshot, restarts) in [(false, false), (false, true), (true, true)] {
            let mut w = world("drop-head");
            orphan_two(&mut w);
            w.queue("in", &[]);
            carry(&mut w, loss, 100);
            if has_snapshot {
                w.h.take_snapshot();
            }
            if restarts {
                restart(&mut w);
            }
            carry(&mut w, Loss::Nothing, 3);
            assert_eq!(dropped(&mut w), []);
            restart(&mut w);
            w.advance(1_000);
            assert!(w.calls.is_empty());
            assert_eq!(w.counts("in").depth, 0);
            assert_eq!(
                w.all_names(&["dead"])["dead"],
                ["first", "second"],
                "{loss:?}"
            );
            w.consume("dead");
            assert_eq!(w.newest("first").deaths(), ["in maxlen*1 /in"]);
        }
    }
}

#[test]
fn a_restored_node_stores_each_waiting_dead_letter_once() {
    for loss in LOSSES {
        for is_deleted in [false, true] {
            let mut w = world("drop-head");
            w.send(&Msg::to("in", "second"));
            if is_deleted {
                delete_source(&mut w);
            }
            carry(&mut w, loss, 3);
            w.h.take_snapshot();
            (w.h.config.has_groups, w.h.config.is_replicated) = (false, false);
            w.h.restart_unchecked(10);
            w.advance(1_000);
            assert_eq!(w.all_names(&["dead"])["dead"], ["first"], "{loss:?}");
        }
    }
}

#[test]
fn a_backup_has_the_dead_letters_of_a_queue_that_is_deleted_meanwhile() {
    let (mut w, mut records) = (world("drop-head"), Vec::new());
    w.h.engine.begin_snapshot(w.h.now, &w.h.journal);
    assert!(!w.h.engine.snapshot_slice(1, &mut records));
    orphan_two(&mut w);
    while !w.h.engine.snapshot_slice(1, &mut records) {}
    let mut merge = Merge::for_backup();
    let kept = (records.into_iter()).filter_map(|it| merge.push(GroupId(1), it).unwrap());
    let kinds: Vec<_> = kept.map(|it| tanda_engine::record_kind(&it)).collect();
    assert_eq!(kinds, ["Orphan", "Orphan"]);
}

#[test]
fn dead_letters_that_cannot_be_logged_are_sent_from_memory() {
    let mut w = world("drop-head");

    w.send(&Msg::to("in", "second"));
    w.h.journal.room_bytes = Some(0);
    delete_source(&mut w);
    w.h.journal.room_bytes = None;
    carry(&mut w, Loss::Call, 3);
    w.h.assert_replicated();
    carry(&mut w, Loss::Nothing, 3);
    let mut kinds = (w.h.journal.records.iter()).map(|it| tanda_engine::record_kind(&it.1));
    assert!(!kinds.any(|it| it.starts_with("Orphan")));
    assert_eq!(w.all_names(&["dead"])["dead"], ["first"]);
    assert!(w.calls.is_empty());
}

#[test]
fn the_dead_letters_of_deleted_queues_count_as_memory_up_to_their_limit() {
    let (mut w, large) = (world("drop-head"), "x".repeat(1 << 20));
    for _ in 0..2 {
        (0..16).for_each(|_| w.send(&Msg::to("in", &large)));
        delete_source(&mut w);
        declare_source(&mut w, "drop-head");
    }
    // The first queue has left 17 MiB, of which the second may take half.
    assert_eq!(dropped(&mut w), [(DeadLetterProblem::QueueDeleted, 6)]);
    let waiting = w.h.engine.memory_bytes();
    w.delete("dead");
    carry(&mut w, Loss::Nothing, 20);
    assert!(w.h.engine.memory_bytes() < waiting - (23 << 20));
    let no_route = DeadLetterProblem::NoRoute;
    assert_eq!(dropped(&mut w), [(no_route, 16), (no_route, 10)]);
}

#[test]
fn rejected_publishes_beyond_the_waiting_limit_are_dropped() {
    let mut w = world("reject-publish-dlx");
    let mut batch = publish_batch(&Msg::to("in", "m"));
    batch.items = batch.items.repeat(1 << 14);
    for _ in 0..8 {
        let out =
            w.h.handle(Request::Queue(CLIENT, QueueRequest::Publish(batch.clone())));
        w.take(out);
        w.run();
    }
    assert_eq!(dropped(&mut w), []);
    overflow(&mut w, "last");
    assert_eq!(dropped(&mut w), [(DeadLetterProblem::Storage, 1)]);
    assert_eq!(w.counts("in").dead_lettering, 1 << 17);
}

#[test]
fn a_delayed_exchange_delays_dead_letters_with_and_without_groups() {
    let cases = [
        ("x-delayed-message", Value::I32(9_000), 1),
        ("x-delayed-message", Value::F64(9_000.5), 1),
        ("x-delayed-message", Value::text("9000"), 1),
        ("x-delayed-message", Value::I32(-9_000), 0),
        ("direct", Value::I32(9_000), 0),
    ];
    let settings = [
        ("x-overflow", "drop-head"),
        ("x-overflow", "reject-publish-dlx"),
        ("x-dead-letter-strategy", "at-least-once"),
    ];
    for (kind, header, delayed) in cases {
        for (key, value) in settings {
            for mut w in [World::new(), world("drop-head")] {
                w.exchange("retry", kind);
                w.queue("dead", &[]);
                w.bind("retry", "dead", "q");
                w.queue(
                    "q",
                    &[
                        ("x-dead-letter-exchange", Value::text("retry")),
                        ("x-max-length", Value::I32(1)),
                        (key, Value::text(value)),
                    ],
                );
                for name in ["a", "b"] {
                    w.publish(&Msg {
                        delay_header: Some(header),
                        ..Msg::to("q", name)
                    });
                }
                carry(&mut w, Loss::Nothing, 3);
                w.h.restart(0);
                w.advance(5_999);
                assert_eq!(w.counts("dead").delayed, delayed, "{header:?} {value}");
                w.advance(3_000);
                let counts = w.counts("dead");
                assert_eq!((counts.depth, counts.delayed), (1, 0), "{header:?} {value}");
            }
        }
    }
}
