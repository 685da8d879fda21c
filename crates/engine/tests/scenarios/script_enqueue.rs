//! The `on_enqueue` hook and the precedence of the scheduling metadata it returns.

use tanda_model::{
    AdminReply, AdminRequest, CheckScriptsError, ConnId, ConnRequest, Content, CreateQueueError,
    EngineConfig, Form, KeyKind, KeyPart, Limits, MissingOrderingKey, QueueChanges, QueueRequest,
    QueueSpec, Request, ScriptFault, ScriptOutcome, ScriptTask, UpdateQueueError,
};

use crate::harness::{CONN, Harness, Msg, batch, build};
use crate::scenarios::scripted::{Scripted, classified, msg};

#[test]
fn messages_wait_for_their_script_and_others_do_not() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.h.create_plain("other");
    s.h.subscribe(CONN, "other", None);
    let other = Msg::to("other").payload("x");
    assert_eq!(s.send(&[msg("a"), other, msg("b")]), [""; 0]);
    let run = s.h.script_run();
    // The other queue's message is delivered immediately; the reply waits for the whole batch.
    let out = s.h.run();
    assert_eq!(s.lines(&out), ["other: x(*1)"]);
    assert_eq!(s.stats_of("jobs"), [0, 0, 0, 0]);
    assert_eq!(s.send(&[msg("c")]), [""; 0]);
    assert!(s.h.script_runs().is_empty(), "one run at a time");
    assert_eq!(s.finish(run), ["#1 stored stored stored"]);
    let run = s.h.script_run();
    assert_eq!(s.finish(run), ["#2 stored"]);
    assert_eq!(
        s.consume("jobs"),
        ["jobs: a(*1)", "jobs: b(*1)", "jobs: c(*1)"]
    );
}

#[test]
fn a_scripted_publish_is_confirmed_only_once_on_disk() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.send(&[msg("a"), msg("b").header("fails", "v1")]);
    let run = s.h.script_run();
    let out = s.h.finish(run);
    assert_eq!(s.lines(&out), ["#1 stored ScriptFailed"]);
    assert_eq!(out[0].after, s.h.journal.end);
}

#[test]
fn the_hook_wins_for_every_field_it_returns() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let claims = |name: &str| msg(name).key("claimed").weight(9);
    s.publish(&[
        claims("nothing"),
        claims("key").header("tenant", "t"),
        claims("weight").header("w", "4"),
        claims("unkeyed").header("tenant", ""),
        claims("attribute").header("@tier", "gold"),
    ]);
    let mut lines = s.consume("jobs");
    lines.sort();
    assert_eq!(
        lines,
        [
            "jobs: attribute@(claimed*9)",
            "jobs: key(t*9)",
            "jobs: nothing(claimed*9)",
            "jobs: unkeyed(*9)",
            "jobs: weight(claimed*4)",
        ]
    );
}

#[test]
fn calls_carry_the_producers_claims_and_nothing_else() {
    let mut s = Scripted::with(classified("jobs", "config K"));
    s.h.admin(AdminRequest::SetConfig {
        key: "K".to_owned(),
        value: "on".to_owned(),
    });
    s.send(&[msg("a").key("claimed").weight(0).header("h", "v")]);
    let run = s.h.script_run();
    assert_eq!((&*run.queue, run.runtime.len()), ("jobs", 1));
    let ScriptTask::Enqueue(calls) = &run.task else {
        panic!("{run:?}")
    };
    let call = &calls[0];
    assert_eq!((&*call.fairness_key, call.weight), ("claimed", 1));
    let content = Content::new(Form::Fila, call.content.bytes());
    assert_eq!(content.header(b"h").as_deref(), Some(&b"v"[..]));
    assert_eq!(content.payload(), Ok(&b"a"[..]));
    // Only later runs see a configuration change.
    s.h.admin(AdminRequest::SetConfig {
        key: "K".to_owned(),
        value: "off".to_owned(),
    });
    assert_eq!(run.runtime["K"], "on");
    assert_eq!(s.finish(run), ["#1 stored"]);
    s.send(&[msg("b")]);
    assert_eq!(s.h.script_run().runtime["K"], "off");
}

#[test]
fn a_failing_script_refuses_its_message_and_stores_nothing() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let lines = s.publish(&[
        msg("a").header("fails", "v1"),
        msg("b").header("hangs", "v1"),
        msg("c"),
    ]);
    assert_eq!(lines, ["#1 ScriptFailed ScriptTimedOut stored"]);
    assert_eq!(s.stats_of("jobs"), [1, 0, 0, 0]);
    s.h.restart(0);
    assert_eq!(s.consume("jobs"), ["jobs: c(*1)"]);
}

#[test]
fn an_invalid_script_result_is_a_failure() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let long = "x".repeat(65_535);
    s.publish(&[msg("most").header("tenant", &long)]);
    s.send(&[msg("a"), msg("b"), msg("c")]);
    let run = s.h.script_run();
    let too_long = tanda_model::Classification {
        fairness_key: Some(long.clone() + "x"),
        ..Default::default()
    };
    let too_many = tanda_model::Classification {
        attributes: vec![("name".to_owned(), long)],
        ..Default::default()
    };
    // The host also returns too few results.
    let outcome = ScriptOutcome::Enqueue(vec![Ok(too_long), Ok(too_many)]);
    let out = s.h.finish_with(run, outcome);
    assert_eq!(s.lines(&out), ["#2 ScriptFailed ScriptFailed ScriptFailed"]);
    s.send(&[msg("d")]);
    let run = s.h.script_run();
    let out = s.h.finish_with(run, ScriptOutcome::Checked(Ok(())));
    assert_eq!(s.lines(&out), ["#3 ScriptFailed"]);
}

fn attribute(name: &str) -> KeyPart {
    build::key_part(KeyKind::Attribute, name)
}

#[test]
fn keys_of_attributes_are_known_after_the_hook() {
    let mut s = Scripted::with(QueueSpec {
        ordering: build::ordered_by(vec![attribute("account")], MissingOrderingKey::Reject),
        dedup_key: Some(vec![attribute("order")]),
        ..classified("jobs", "v1")
    });
    let of = |name: &str, account: &str, order: &str| {
        msg(name)
            .header("@account", account)
            .header("@order", order)
    };
    let lines = s.publish(&[
        of("a", "1", "x"),
        of("b", "1", "y"),
        of("again", "2", "x"),
        msg("no account"),
    ]);
    assert_eq!(lines, ["#1 stored stored =dup OrderingKeyMissing"]);
    assert_eq!(s.consume("jobs"), ["jobs: a@(*1)"]);
    assert_eq!(s.publish(&[of("later", "3", "y")]), ["#2 =dup"]);
    // The keys survive a restart.
    s.h.restart(60_000);
    assert_eq!(s.publish(&[of("later", "3", "y")]), ["#3 =dup"]);
}

#[test]
fn a_duplicate_that_no_script_can_change_does_not_wait() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let of = |name: &str| msg(name).idempotency("k");
    // Two in one batch: the second is the duplicate.
    assert_eq!(s.publish(&[of("a"), of("b")]), ["#1 stored =dup"]);
    assert_eq!(s.send(&[of("c").header("fails", "v1")]), ["#2 =dup"]);
    assert!(s.h.script_runs().is_empty());
}

#[test]
fn a_full_script_backlog_rejects_whole_batches_of_that_queue_only() {
    let config = EngineConfig {
        has_script_host: true,
        limits: Limits {
            script_waiting_max: 3,
            ..Limits::default()
        },
        ..EngineConfig::default()
    };
    let mut s = Scripted::over(Harness::with_config(config));
    s.h.create(classified("jobs", "v1"));
    s.h.create_plain("other");
    let other = || Msg::to("other").payload("x");
    assert_eq!(s.send(&[msg("a"), msg("b")]), [""; 0]);
    let refused = "#2 Overloaded Overloaded Overloaded";
    assert_eq!(s.send(&[other(), msg("c"), msg("d")]), [refused]);
    assert_eq!(s.send(&[other()]), ["#3 stored"]);
    assert_eq!(s.send(&[msg("e")]), [""; 0]);
    assert_eq!(s.run(), ["#1 stored stored", "#4 stored"]);
    // A batch over the limit is accepted when no other is waiting.
    let many: Vec<_> = (0..5).map(|n| msg(&n.to_string())).collect();
    assert_eq!(s.publish(&many).len(), 1);
    assert_eq!(s.stats_of("jobs"), [8, 0, 0, 0]);
    assert_eq!(s.stats_of("other"), [1, 0, 0, 0]);
}

#[test]
fn messages_of_a_producer_that_left_are_stored() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let conn = ConnId(7);
    s.h.connect(conn);
    let reply = tanda_model::ReplyTo { conn, token: 1 };
    let batch = batch(&[msg("a")]);
    s.h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    s.h.handle(Request::Conn(conn, ConnRequest::Disconnect));
    s.run();
    assert_eq!(s.consume("jobs"), ["jobs: a(*1)"]);
}

#[test]
fn deleting_a_queue_answers_its_pending_publishes() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.send(&[msg("a")]);
    let run = s.h.script_run();
    s.send(&[msg("b")]);
    let reply = build::reply_to(CONN, 99);
    let name = "jobs".to_owned();
    let request = build::delete_queue(name);
    let out = s.h.handle(Request::Admin { reply, request });
    let mut lines = s.lines(&out);
    lines.sort();
    assert_eq!(
        lines,
        ["#1 QueueNotFound", "#2 QueueNotFound", "Deleted(Ok(()))"]
    );
    // The run in flight does not affect a new queue of the same name.
    s.h.create(classified("jobs", "v1"));
    assert_eq!(s.finish(run), [""; 0]);
    assert_eq!(s.stats_of("jobs"), [0, 0, 0, 0]);
}

#[test]
fn a_full_disk_rejects_messages_that_waited_for_a_script() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.send(&[msg("a")]);
    s.h.engine.conditions().set_storage_full(true);
    assert_eq!(s.run(), ["#1 Storage"]);
}

#[test]
fn scripts_are_checked_before_a_queue_has_them() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let bad = classified("bad", "syntax error");
    let reply = s.h.admin(AdminRequest::CreateQueue(Box::new(bad)));
    let problem = "line 1: syntax error".to_owned();
    let refused = CreateQueueError::ScriptRefused {
        problem: problem.clone(),
    };
    assert_eq!(reply, AdminReply::Created(Err(refused)));
    let found = s.h.admin(build::inspect_queue("bad"));
    assert!(matches!(found, AdminReply::Inspected(Err(_))));
    let reply = s.update(QueueChanges {
        on_failure: Some(Some("syntax error".to_owned())),
        lease_ms: Some(7),
        ..QueueChanges::default()
    });
    let refused = UpdateQueueError::ScriptRefused { problem };
    assert_eq!(reply, AdminReply::Updated(Err(refused)));
    let AdminReply::Inspected(Ok(it)) = s.h.admin(build::inspect_queue("jobs")) else {
        panic!("jobs is there")
    };
    assert_eq!((it.config.lease_ms, &it.config.on_failure), (30_000, &None));
}

#[test]
fn scripts_can_be_checked_without_a_queue() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let mut check = |on_enqueue: &str, on_failure: &str| {
        let [on_enqueue, on_failure] = [on_enqueue, on_failure].map(|it| Some(it.to_owned()));
        s.h.admin(AdminRequest::CheckScripts {
            on_enqueue,
            on_failure,
        })
    };
    assert_eq!(check("v1", "retry"), AdminReply::ScriptsChecked(Ok(())));
    let problem = "line 1: syntax error".to_owned();
    let refused = CheckScriptsError::Refused { problem };
    let reply = check("v1", "syntax error");
    assert_eq!(reply, AdminReply::ScriptsChecked(Err(refused)));
    let reply = check("v1", &"x".repeat((1 << 20) + 1));
    assert!(
        matches!(&reply, AdminReply::ScriptsChecked(Err(CheckScriptsError::Refused { problem }))
            if problem.contains("1048577")),
        "{reply:?}"
    );
    let mut h = Harness::new();
    let reply = h.admin(AdminRequest::CheckScripts {
        on_enqueue: Some("v1".to_owned()),
        on_failure: None,
    });
    let refused = CheckScriptsError::Unsupported;
    assert_eq!(reply, AdminReply::ScriptsChecked(Err(refused)));
}

#[test]
fn creation_fails_if_the_name_is_taken_during_the_script_check() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let reply = build::reply_to(CONN, 99);
    let request = AdminRequest::CreateQueue(Box::new(classified("new", "v1")));
    let out = s.h.handle(Request::Admin { reply, request });
    assert!(out.is_empty());
    let run = s.h.script_run();
    s.h.create_plain("new");
    let lines = s.finish(run);
    assert_eq!(lines, ["Created(Err(AlreadyExists))"]);
}

#[test]
fn without_a_host_scripts_are_refused() {
    let mut h = Harness::new();
    let spec = classified("jobs", "v1");
    let reply = h.admin(AdminRequest::CreateQueue(Box::new(spec)));
    let refused = CreateQueueError::ScriptsUnsupported;
    assert_eq!(reply, AdminReply::Created(Err(refused)));
    h.create_plain("jobs");
    let reply = h.admin(build::update_queue(
        "jobs",
        build::on_enqueue_change(Some("v1".to_owned())),
    ));
    let refused = UpdateQueueError::ScriptsUnsupported;
    assert_eq!(reply, AdminReply::Updated(Err(refused)));
}

#[test]
fn a_script_too_long_is_refused() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let long = classified("long", &"x".repeat((1 << 20) + 1));
    let reply = s.h.admin(AdminRequest::CreateQueue(Box::new(long)));
    let AdminReply::Created(Err(CreateQueueError::InvalidSetting { setting, .. })) = reply else {
        panic!("{reply:?}")
    };
    assert_eq!(setting, "on_enqueue_script");
}

#[test]
fn changing_or_removing_a_script_affects_later_messages() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.publish(&[msg("a").header("tenant", "t")]);
    // A run in flight when the script changes still counts.
    s.send(&[msg("b").header("fails", "v1")]);
    let run = s.h.script_run();
    s.send(&[msg("c").header("fails", "v1")]);
    let reply = build::reply_to(CONN, 99);
    let request = build::update_queue("jobs", build::on_enqueue_change(None));
    s.h.handle(Request::Admin { reply, request });
    assert_eq!(s.finish(run), ["#2 ScriptFailed", "#3 stored"]);
    assert_eq!(s.send(&[msg("d").header("tenant", "x")]), ["#4 stored"]);
    assert_eq!(
        s.consume("jobs"),
        ["jobs: a(t*1)", "jobs: c(*1)", "jobs: d(*1)"]
    );
}

#[test]
fn scripts_survive_a_restart_but_pending_publishes_do_not() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.publish(&[msg("a").header("tenant", "t").header("@x", "1")]);
    s.send(&[msg("lost")]);
    s.h.restart(0);
    s.h.take_snapshot();
    s.h.restart(0);
    assert_eq!(
        s.publish(&[msg("b").header("fails", "v1")]),
        ["#3 ScriptFailed"]
    );
    assert_eq!(s.consume("jobs"), ["jobs: a@(t*1)"]);
}

#[test]
fn scripts_do_not_run_while_contents_cannot_be_read() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    s.send(&[msg("a")]);
    let run = s.h.script_run();
    let outcome = ScriptOutcome::Enqueue(vec![Err(ScriptFault::Unreadable)]);
    let out = s.h.finish_with(run, outcome);
    assert_eq!(s.lines(&out), ["#1 ScriptTimedOut"]);
}
