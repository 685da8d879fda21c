//! Redrive with reclassification by the queue's script.

use tanda_model::{
    AdminReply, Ordering, QueueChanges, QueueSpec, Reclassify, Redriven, ScriptFailure,
};

use crate::harness::build;
use crate::scenarios::scripted::{Scripted, classified, msg};

/// A queue that dead-letters on a script failure and after one failed delivery.
fn spec(script_failure: ScriptFailure) -> QueueSpec {
    QueueSpec {
        script_failure,
        park_dead_letter_after: 1,
        max_attempts: 1,
        ..classified("jobs", "v1")
    }
}

/// Dead letters: `a` classified by `v1`, `b` and `c` not, `d` classified.
fn dead_letters() -> Scripted {
    let mut s = Scripted::with(spec(ScriptFailure::Park));
    let of = |name: &str| msg(name).key("claimed").header("@by", "x");
    s.publish(&[of("a").header("tenant", "t")]);
    let ids = s.take("jobs");
    s.nack(ids[0], None);
    s.publish(&[
        of("b").header("fails", "v1 v2"),
        of("c").header("fails", "v1"),
    ]);
    s.publish(&[of("d").header("fails", "v2")]);
    assert_eq!(s.stats_of("jobs"), [0, 1, 0, 0]);
    s
}

fn redrive(s: &mut Scripted, count: u64, reclassify: Reclassify) -> [u64; 3] {
    let reply = s.h.admin(build::redrive("jobs.dlq", count, reclassify));
    match reply {
        AdminReply::Redriven(Ok(done)) => [
            done.redriven,
            done.left_unclassified,
            done.rejected_by_script,
        ],
        other => panic!("{other:?}"),
    }
}

/// `d` fails too, so that all four are dead letters.
fn all_dead() -> Scripted {
    let mut s = dead_letters();
    s.after(30_000);
    assert_eq!(s.stats_of("jobs.dlq"), [4, 0, 0, 0]);
    // Drop the consumers, so that redriven messages stay in the queue.
    s.h.restart(0);
    s
}

#[test]
fn reclassify_none_leaves_unclassified_dead_letters() {
    let mut s = all_dead();
    s.set_script(Some("v2"));
    assert_eq!(redrive(&mut s, 0, Reclassify::None), [2, 2, 0]);
    assert_eq!(s.stats_of("jobs.dlq"), [2, 0, 0, 0]);
    s.h.restart(0);
    let mut lines = s.consume("jobs.dlq");
    lines.sort();
    assert_eq!(lines, ["jobs.dlq: b(claimed*1)", "jobs.dlq: c(claimed*1)"]);
}

#[test]
fn reclassify_unclassified_runs_the_script_only_for_those() {
    let mut s = all_dead();
    s.set_script(Some("v2"));
    // `b` fails again and is parked in its queue; `d` would fail but is not reclassified.
    assert_eq!(redrive(&mut s, 0, Reclassify::Unclassified), [4, 0, 0]);
    s.h.restart(0);
    assert_eq!(s.stats_of("jobs"), [4, 0, 1, 0]);
    let mut lines = s.consume("jobs");
    lines.sort();
    assert_eq!(
        lines,
        [
            "jobs: a@(t*1)",
            "jobs: c@(claimed*1)",
            "jobs: d@(claimed*1)"
        ]
    );
    s.set_script(Some("v3"));
    assert_eq!(s.stats_of("jobs"), [0, 4, 0, 0]);
}

#[test]
fn reclassify_all_runs_the_script_for_every_message_in_order() {
    let mut s = all_dead();
    s.set_script(Some("v3"));
    assert_eq!(redrive(&mut s, 3, Reclassify::All), [3, 0, 0]);
    s.h.restart(0);
    assert_eq!(s.stats_of("jobs.dlq"), [1, 0, 0, 0]);
    let lines = s.consume("jobs");
    assert_eq!(lines.len(), 3, "{lines:?}");
}

#[test]
fn rejected_messages_stay_and_are_counted() {
    let mut s = Scripted::with(spec(ScriptFailure::Reject));
    s.publish(&[msg("a"), msg("b").header("fails", "v2"), msg("c")]);
    let ids = s.take("jobs");
    for id in ids {
        s.nack(id, None);
    }
    assert_eq!(s.stats_of("jobs.dlq"), [3, 0, 0, 0]);
    s.set_script(Some("v2"));
    assert_eq!(redrive(&mut s, 0, Reclassify::All), [2, 0, 1]);
    assert_eq!(s.stats_of("jobs.dlq"), [1, 0, 0, 0]);
    // The message stays, so a second redrive finds it again.
    assert_eq!(redrive(&mut s, 0, Reclassify::All), [0, 0, 1]);
    s.h.restart(0);
    assert_eq!(s.consume("jobs.dlq"), ["jobs.dlq: b(*1)#2"]);
}

#[test]
fn without_a_script_messages_are_redriven_unchanged() {
    let mut s = all_dead();
    s.set_script(None);
    assert_eq!(redrive(&mut s, 0, Reclassify::Unclassified), [4, 0, 0]);
    s.h.restart(0);
    assert_eq!(s.stats_of("jobs"), [4, 0, 0, 0]);
}

#[test]
fn dead_letters_are_reserved_while_the_script_runs() {
    let mut s = all_dead();
    s.set_script(Some("v3"));
    let request = build::redrive("jobs.dlq", 0, Reclassify::All);
    let mut out = s.ask(request);
    out.extend(s.h.run());
    assert!(out.is_empty(), "{out:?}");
    let run = s.h.script_run();
    assert_eq!(&*run.queue, "jobs");
    assert_eq!(s.stats_now_of("jobs.dlq"), [4, 0]);
    assert_eq!(s.take("jobs.dlq"), []);
    // Neither a crash nor a snapshot at this point changes the result.
    s.h.take_snapshot();
    let mut lines = s.finish(run);
    lines.extend(s.run());
    let done = Redriven {
        redriven: 4,
        ..Redriven::default()
    };
    assert_eq!(lines, [format!("{:?}", AdminReply::Redriven(Ok(done)))]);
    s.h.restart(0);
    assert_eq!(s.stats_of("jobs"), [4, 0, 0, 0]);
}

#[test]
fn a_queue_deleted_under_a_redrive_ends_it() {
    let mut s = all_dead();
    s.set_script(Some("v3"));
    let request = build::redrive("jobs.dlq", 0, Reclassify::All);
    s.ask(request);
    s.h.run();
    let run = s.h.script_run();
    let request = build::delete_queue("jobs");
    let out = s.ask(request);
    let out: Vec<_> = out
        .into_iter()
        .filter(|it| matches!(it.event, tanda_model::Event::Admin { .. }))
        .collect();
    let redriven = AdminReply::Redriven(Ok(Redriven::default()));
    assert_eq!(
        s.lines(&out),
        [format!("{redriven:?}"), "Deleted(Ok(()))".to_owned()]
    );
    assert_eq!(s.finish(run), [""; 0]);
    s.run();
}

#[test]
fn a_redriven_message_that_is_parked_stops_an_ordered_queue() {
    let mut s = Scripted::with(QueueSpec {
        ordering: Ordering::Queue,
        ..spec(ScriptFailure::Park)
    });
    s.publish(&[msg("a")]);
    let ids = s.take("jobs");
    s.nack(ids[0], None);
    s.update(QueueChanges {
        on_enqueue: Some(Some("v2".to_owned())),
        park_dead_letter_after: Some(0),
        ..QueueChanges::default()
    });
    let all = |name: &str| msg(name).header("fails", "v3");
    s.publish(&[all("b")]);
    s.set_script(Some("v3"));
    assert_eq!(redrive(&mut s, 0, Reclassify::All), [1, 0, 0]);
    assert_eq!(s.publish(&[all("c"), msg("d")]), ["#4 stored stored"]);
    s.h.take_snapshot();
    s.h.restart(60_000);
    let counts = s.stats_of("jobs");
    assert_eq!(counts[2..], [1, 1], "{counts:?}");
}

#[test]
fn a_script_that_runs_again_sees_the_producers_claims() {
    for (script, again) in [
        ("builds on claims", ["jobs: a(t:acme*2)", "jobs: b(t:*2)"]),
        ("says nothing", ["jobs: a(acme*1)", "jobs: b(*1)"]),
    ] {
        let mut s = Scripted::with(spec(ScriptFailure::Reject));
        s.set_script(Some("builds on claims"));
        s.publish(&[msg("a").key("acme"), msg("b")]);
        for id in s.take("jobs") {
            s.nack(id, None);
        }
        s.h.restart(0);
        s.set_script(Some(script));
        assert_eq!(redrive(&mut s, 0, Reclassify::All), [2, 0, 0]);
        s.h.restart(0);
        assert_eq!(s.consume("jobs"), again);
    }
}
