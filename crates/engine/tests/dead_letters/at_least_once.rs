//! `x-dead-letter-strategy: at-least-once`: a dead letter waits until its queues accept it.

use tanda_engine::{Replica, record_kind};
use tanda_model::{
    AdminReply, AdminRequest, DeadLetterFate, DeadLetterProblem, DeclareQueue, PublishError,
    PublishResult, Settlement, VhostId,
};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{Msg, REJECT, World, dead_to, table};
use crate::harness::build;

pub(crate) const AT_LEAST_ONCE: (&str, Value<'_>) =
    ("x-dead-letter-strategy", Value::text("at-least-once"));
const QUORUM: (&str, Value<'_>) = ("x-queue-type", Value::text("quorum"));
pub(crate) const REJECT_PUBLISH: (&str, Value<'_>) = ("x-overflow", Value::text("reject-publish"));
pub(crate) const NO_TTL: (&str, Value<'_>) = ("x-message-ttl", Value::I32(0));
const TO_DLX: (&str, Value<'_>) = ("x-dead-letter-exchange", Value::text("dlx"));

pub(crate) const fn max_length(messages: i32) -> (&'static str, Value<'static>) {
    ("x-max-length", Value::I32(messages))
}

fn problem(w: &mut World, queue: &str) -> Option<DeadLetterProblem> {
    let request = build::explain(queue, None);
    match w.h.admin(request) {
        AdminReply::Explained(Ok(explanation)) => explanation.dead_letter_problem,
        other => panic!("{other:?}"),
    }
}

fn send_all(w: &mut World, queue: &str, names: &str) {
    for name in names.split(' ') {
        w.send(&Msg::to(queue, name));
    }
}

fn is_refused(w: &mut World, queue: &str) -> bool {
    w.publish(&Msg::to(queue, "more")).0 == PublishResult::Refused(PublishError::QueueFull)
}

#[test]
fn a_dead_letter_waits_for_its_exchange_and_its_binding() {
    let mut w = World::new();
    w.queue("q", &[QUORUM, AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    w.queue("dead", &[]);
    send_all(&mut w, "q", "a b");
    w.exchange("dlx", "fanout");
    w.advance(5_000);
    assert_eq!(w.counts("q").dead_letters_waiting, 2);
    assert_eq!(problem(&mut w, "q"), Some(DeadLetterProblem::NoRoute));
    let reports = w.h.engine.pickup().take_dead_letter_reports();
    let reports = reports.iter().map(|it| (&*it.queue, it.fate, it.count));
    assert!(reports.eq([("q", DeadLetterFate::Waiting, 2)]));

    w.bind("dlx", "dead", "");
    w.advance(1_000);
    assert_eq!(w.all_names(&["dead"])["dead"], ["a", "b"]);
    let counts = w.counts("q");
    assert_eq!((counts.dead_lettering, counts.dead_letters_dropped), (0, 0));
    assert_eq!(problem(&mut w, "q"), None);
}

#[test]
fn a_full_target_gets_dead_letters_in_order_and_no_other_target_gets_them_twice() {
    let mut w = World::new();
    w.exchange("dlx", "fanout");
    let key = ("x-dead-letter-routing-key", Value::text("k"));
    w.queue("q", &[QUORUM, AT_LEAST_ONCE, TO_DLX, key, NO_TTL]);
    w.queue("small", &[max_length(1), REJECT_PUBLISH]);
    w.queue("audit", &[]);
    w.bind("dlx", "small", "");
    w.bind("dlx", "audit", "");
    send_all(&mut w, "q", "a b c");
    w.advance(5_000);
    assert_eq!(w.depths(["small", "audit"]), [1, 3]);
    assert_eq!(problem(&mut w, "q"), Some(DeadLetterProblem::Refused));

    w.consume("small");
    w.send(&Msg::to("q", "d"));
    w.advance(2_000);
    let names: Vec<_> = w.held.iter().map(|it| it.name.clone()).collect();
    assert_eq!(names, ["a", "b", "c", "d"]);
    assert_eq!(w.all_names(&["audit"])["audit"], names);
}

#[test]
fn a_dead_letter_without_a_route_blocks_no_other() {
    let mut w = World::new();
    w.exchange("in", "fanout");
    w.exchange("dlx", "direct");
    w.queue("q", &[AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    w.queue("dead", &[]);
    w.bind("in", "q", "");
    for key in ["never"; 300].into_iter().chain(["later"]) {
        w.send(&Msg {
            exchange: "in",
            ..Msg::to(key, key)
        });
    }
    w.bind("dlx", "dead", "later");
    w.advance(3_000);
    assert_eq!(w.all_names(&["dead"])["dead"], ["later"]);
    assert_eq!(w.counts("q").dead_letters_waiting, 300);
}

#[test]
fn a_stuck_dead_letter_does_not_slow_those_behind_it() {
    let mut w = World::new();
    w.exchange("in", "fanout");
    w.exchange("dlx", "direct");
    w.queue("q", &[AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    w.queue("small", &[max_length(1), REJECT_PUBLISH]);
    w.bind("in", "q", "");
    w.bind("dlx", "small", "bound");
    for key in ["never"; 10].into_iter().chain(["bound"; 50]) {
        w.send(&Msg {
            exchange: "in",
            ..Msg::to(key, key)
        });
    }
    w.consume("small");
    w.advance(2_000);
    assert_eq!(w.held.len(), 50);
}

#[test]
fn a_stuck_backlog_is_hardly_probed_until_the_topology_changes() {
    let mut w = World::new();
    w.exchange("dlx", "direct");
    w.queue("q", &[AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    send_all(&mut w, "q", &["a"; 200].join(" "));
    let steps_in_a_second = |w: &mut World| {
        let before = w.h.engine.status().routing_steps();
        w.advance(1_000);
        w.h.engine.status().routing_steps() - before
    };
    let probing = steps_in_a_second(&mut w);
    w.advance(2_000);
    assert!(steps_in_a_second(&mut w) * 20 < probing);
    w.exchange("other", "direct");
    assert!(steps_in_a_second(&mut w) * 2 > probing);
}

#[test]
fn a_queue_expires_only_after_its_dead_letters_have_left() {
    let mut w = World::new();
    let expires = ("x-expires", Value::I32(100));
    w.queue(
        "q",
        &[dead_to("dead"), vec![AT_LEAST_ONCE, NO_TTL, expires]].concat(),
    );
    send_all(&mut w, "q", "a");
    w.advance(5_000);
    w.queue("dead", &[]);
    w.advance(1_000);
    assert_eq!(w.counts("dead").depth, 1);
    let (vhost, name) = (VhostId::DEFAULT, "q".to_owned());
    let reply = w.h.admin(AdminRequest::InspectQueue { vhost, name });
    assert!(matches!(reply, AdminReply::Inspected(Err(_))));
}

#[test]
fn dead_letters_deleted_with_their_queue_are_reported() {
    let mut w = World::new();
    w.queue("q", &[AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    send_all(&mut w, "q", "a b");
    w.delete("q");
    let reports = w.h.engine.pickup().take_dead_letter_reports();
    let dropped = reports.iter().find(|it| it.fate == DeadLetterFate::Dropped);
    let dropped = dropped.map(|it| (it.problem, it.count));
    assert_eq!(dropped, Some((DeadLetterProblem::QueueDeleted, 2)));
}

#[test]
fn a_pending_dead_letter_and_its_reason_survive_a_restart() {
    for from_snapshot in [false, true] {
        let mut w = World::new();
        let limit = ("x-delivery-limit", Value::I32(0));
        w.queue("q", &[dead_to("dead"), vec![AT_LEAST_ONCE, limit]].concat());
        send_all(&mut w, "q", "a b");
        w.consume("q");
        w.settle("a", REJECT);
        w.settle("b", Settlement::Nack { requeue: true });
        if from_snapshot {
            w.h.take_snapshot();
        }
        for _ in 0..2 {
            w.h.restart(10);
            w.advance(100);
            let counts = w.counts("q");
            assert_eq!((counts.depth, counts.dead_letters_waiting), (0, 2));
        }
        w.queue("dead", &[]);
        w.advance(1_000);
        w.consume("dead");
        assert_eq!(w.newest("a").deaths(), ["q rejected*1 /q"]);
        assert_eq!(w.newest("b").deaths(), ["q delivery_limit*1 /q"]);
    }
}

#[test]
fn a_transient_dead_letter_is_stored_on_disk_in_its_target() {
    let mut w = World::new();
    w.queue(
        "q",
        &[dead_to("dead"), vec![QUORUM, AT_LEAST_ONCE, NO_TTL]].concat(),
    );
    w.queue("dead", &[]);
    w.send(&Msg {
        transient: true,
        ..Msg::to("q", "a")
    });
    w.h.restart(10);
    assert_eq!(w.depths(["q", "dead"]), [0, 1]);
}

#[test]
fn waiting_dead_letters_count_against_the_limits() {
    let bytes = ("x-max-length-bytes", Value::I32(2));
    let drop_head = ("x-overflow", Value::text("drop-head"));
    for limit in [max_length(2), bytes] {
        for (overflow, accepted) in [(REJECT_PUBLISH, "a b"), (drop_head, "a b c d")] {
            let mut w = World::new();
            let ttl = ("x-message-ttl", Value::I32(100));
            w.queue("q", &[AT_LEAST_ONCE, TO_DLX, limit, overflow, ttl]);
            send_all(&mut w, "q", accepted);
            assert!(is_refused(&mut w, "q"), "{limit:?} {overflow:?}");
            w.advance(100);
            assert_eq!(w.counts("q").depth, 0);
            assert!(is_refused(&mut w, "q"), "{limit:?} {overflow:?}");
        }
    }
}

#[test]
fn two_full_queues_that_wait_for_each_other_make_progress() {
    let mut w = World::new();
    let full = [AT_LEAST_ONCE, max_length(1), REJECT_PUBLISH];
    let ttl = vec![("x-message-ttl", Value::I32(100))];
    w.queue("work", &[dead_to("retry"), full.to_vec()].concat());
    w.queue("retry", &[dead_to("work"), full.to_vec(), ttl].concat());
    w.consume("work");
    send_all(&mut w, "work", "a b");
    w.settle("a", REJECT);
    w.settle("b", REJECT);
    assert_eq!(w.counts("work").dead_letters_waiting, 1);
    w.advance(2_000);
    assert_eq!(w.held.len(), 2);
}

#[test]
fn a_waiting_dead_letter_releases_its_ordering_group() {
    let mut w = World::new();
    let ordered = ("x-ordering-key", Value::text("amqp.delivery_mode"));
    w.queue("q", &[AT_LEAST_ONCE, TO_DLX, ordered]);
    send_all(&mut w, "q", "a b");
    w.consume("q");
    assert_eq!(w.held.len(), 1);
    w.settle("a", REJECT);
    assert_eq!(w.newest("b").deliveries, 1);
    w.held.clear();
    w.h.restart(10);
    assert_eq!(w.all_names(&["q"])["q"], ["b"]);
}

#[test]
fn waiting_dead_letters_prevent_a_delete_if_empty_and_a_purge_removes_them() {
    let mut w = World::new();
    w.queue("q", &[AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    send_all(&mut w, "q", "a b");
    let (vhost, name) = (VhostId::DEFAULT, || "q".to_owned());
    let reply = w.h.admin(AdminRequest::RemoveQueue {
        vhost,
        name: name(),
        if_unused: false,
        if_empty: true,
    });
    assert!(matches!(reply, AdminReply::QueueRemoved(Err(_))));
    let name = name();
    let reply = w.h.admin(AdminRequest::Purge { vhost, name });
    assert_eq!(reply, AdminReply::QueuePurged(Ok(2)));
    w.h.restart(10);
    assert_eq!(w.counts("q").dead_lettering, 0);
}

#[test]
fn a_declaration_is_refused_when_the_queue_guarantees_less() {
    let mut w = World::new();
    w.queue("safe", &[AT_LEAST_ONCE, TO_DLX]);
    w.queue("safe", &[TO_DLX]);
    w.queue("lossy", &[TO_DLX]);
    let declare = DeclareQueue {
        name: "lossy".to_owned(),
        durable: true,
        args: table(&[AT_LEAST_ONCE, TO_DLX]),
        ..DeclareQueue::default()
    };
    let reply = w.h.admin(AdminRequest::DeclareQueue(Box::new(declare)));
    let AdminReply::QueueDeclared(Err(error)) = reply else {
        panic!("{reply:?}");
    };
    let text = "inequivalent arg 'x-dead-letter-strategy'";
    assert!(error.text.starts_with(text), "{error:?}");
}

#[test]
fn the_delivery_journal_does_not_revive_a_waiting_dead_letter() {
    let mut w = World::new();
    w.queue("q", &[QUORUM, AT_LEAST_ONCE, TO_DLX, NO_TTL]);
    send_all(&mut w, "q", "a");
    w.advance(5_000);
    let mut replica = Replica::new(w.h.config.clone());
    for (at, record) in &w.h.journal.records {
        replica.replay(*at, record).unwrap();
    }
    // A `Leased` record for position 1, with the header of the `Failed` record that marks it.
    let (_, failed) = w.h.journal.records.last().unwrap();
    assert_eq!(record_kind(failed), "Failed");
    let leased = [&[4], &failed[1..26], &[0xff; 8], &[0, 0, 0, 1, 2, 1]].concat();
    replica.replay_delivery_journal(&leased).unwrap();
    w.h.assert_replicated_by(&mut replica);
}
