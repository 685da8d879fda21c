//! Transactions are atomic.

use tanda_model::{
    Event, MessageId, Output, Overflow, PublishBatch, PublishResult, PublishTarget, QueueEvent,
    QueueId, QueueRequest, QueueSpec, Request, SettleBatch, SettleError, SettleItem, SettleQueue,
    SettleResult, Settlement, Span,
};

use crate::harness::{Harness, Msg, batch, build};
use crate::scenarios::broker::{Broker, CLIENT, NOT_LEASED, OK, fail, job, jobs, queue};

type Results = (Vec<String>, Vec<SettleResult>);

/// Publishes and settles in one transaction; settlements are of queue `jobs`.
pub(crate) fn commit(b: &mut Broker, messages: &[Msg], settled: &[(&str, Settlement)]) -> Results {
    let ids: Vec<_> = settled
        .iter()
        .map(|(name, how)| (b.id(name), *how))
        .collect();
    commit_batch(b, messages, batch(messages), &ids)
}

fn commit_batch(
    b: &mut Broker,
    messages: &[Msg],
    publish: PublishBatch,
    settled: &[(MessageId, Settlement)],
) -> Results {
    let name = Span { start: 0, len: 4 };
    let items = settled.iter().map(|(id, settlement)| SettleItem {
        queue: SettleQueue::Name(name),
        id: *id,
        settlement: *settlement,
    });
    let settle = SettleBatch {
        data: "jobs".into(),
        items: items.collect(),
        ..SettleBatch::default()
    };
    let token = b.h.token();
    let reply = build::reply_to(CLIENT, token);
    let mut out = b.h.handle(Request::Queue(
        reply,
        QueueRequest::Transaction(publish, settle),
    ));
    let is_answer = |it: &Output| matches!(it.event, Event::Queue(_, QueueEvent::Committed(..)));
    let answer = out.remove(out.iter().position(is_answer).unwrap());
    b.out.extend(out);
    b.after = answer.after;
    let Event::Queue(told, QueueEvent::Committed(published, settled)) = answer.event else {
        panic!("not {answer:?}");
    };
    assert_eq!(told, token);
    let published = messages.iter().zip(published).map(|(message, result)| {
        if result == PublishResult::Stored(MessageId::NIL) {
            return "not stored".to_owned();
        }
        b.told(core::str::from_utf8(&message.payload).unwrap(), result)
    });
    let published = published.collect();
    b.run();
    (published, settled)
}

fn to(queue: &str, name: &str) -> Msg {
    Msg::to(queue).payload(name)
}

fn two_queues() -> Broker {
    let mut b = Broker::with(queue("jobs"));
    b.h.create(QueueSpec {
        max_length: Some(build::max_length(2, Overflow::Reject)),
        ..queue("full")
    });
    b
}

#[test]
fn a_transaction_is_written_as_one_record() {
    let mut b = two_queues();
    b.worker("w", "jobs", Some(2));
    b.send(&jobs(["a", "b"]));
    let records = b.h.journal.records.len();
    let done = [("a", Settlement::Ack), ("b", Settlement::Requeue)];
    let told = commit(&mut b, &[job("c"), to("full", "d")], &done);
    assert_eq!(told, (vec!["c".to_owned(), "d".to_owned()], vec![OK, OK]));
    assert_eq!(b.h.journal.records.len(), records + 1);
    assert_eq!(b.after, b.h.journal.end);
    assert_eq!(b.held("jobs"), (2, 0));
    b.restart(0);
    assert_eq!(b.held("jobs"), (2, 0));
    assert_eq!(b.held("full"), (1, 0));
    b.worker("w", "jobs", None);
    assert_eq!(b.order(), ["a", "b", "b", "c"]);
}

#[test]
fn a_transaction_whose_record_is_lost_has_no_effect() {
    let mut b = two_queues();
    b.worker("w", "jobs", Some(2));
    b.send(&jobs(["a", "b"]));
    let end = b.h.journal.records.len();
    commit(
        &mut b,
        &[job("c"), to("full", "d")],
        &[("a", Settlement::Ack)],
    );
    b.h.journal.records.truncate(end);
    b.h.restart_unchecked(0);
    b.run();
    assert_eq!(b.counts("full").depth, 0);
    b.advance(300_000);
    b.got();
    b.worker("w", "jobs", None);
    assert_eq!(b.order(), ["a", "b"]);
}

#[test]
fn nothing_happens_when_a_part_is_refused() {
    let mut b = two_queues();
    b.worker("w", "jobs", None);
    b.send(&jobs(["a", "b", "c"]));
    b.ack("jobs", ["a"]);
    let records = b.h.journal.records.len();
    let refused = |what: &[&str]| what.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>();
    // A settlement rejected by the session.
    let done = [("b", Settlement::Refused(SettleError::Forbidden))];
    let told = commit(&mut b, &[], &done);
    assert_eq!(told.1, [Err(SettleError::Forbidden)]);
    // A missing queue.
    let told = commit(
        &mut b,
        &[job("x"), to("no", "y")],
        &[("b", Settlement::Ack)],
    );
    assert_eq!(told, (refused(&["not stored", "QueueNotFound"]), vec![OK]));
    // A queue that the transaction would overflow.
    let messages = ["x", "y", "z"].map(|name| to("full", name));
    let told = commit(&mut b, &messages, &[("b", Settlement::Ack)]);
    let expected = refused(&["not stored", "not stored", "QueueFull"]);
    assert_eq!(told, (expected, vec![OK]));
    b.h.engine.conditions().set_storage_full(true);
    let told = commit(&mut b, &[job("x")], &[]);
    assert_eq!(told, (refused(&["Storage"]), vec![]));
    b.h.engine.conditions().set_storage_full(false);
    assert_eq!(b.h.journal.records.len(), records, "nothing was written");
    assert_eq!(b.counts("full").depth, 0);
    assert_eq!(b.held("jobs"), (0, 2));
    // The failed transactions left no trace, so a valid one succeeds.
    let done = [("b", Settlement::Ack), ("c", Settlement::Ack)];
    let told = commit(&mut b, &messages[..2], &done);
    assert_eq!(told, (refused(&["x", "y"]), vec![OK, OK]));
}

#[test]
fn a_late_settlement_does_not_fail_the_transaction() {
    let mut b = two_queues();
    b.worker("w", "jobs", None);
    b.send(&jobs(["a", "b", "c"]));
    b.ack("jobs", ["a"]);
    // One message is no longer leased, and one is settled twice.
    let done = [
        ("b", Settlement::Ack),
        ("a", Settlement::Ack),
        ("b", Settlement::Requeue),
    ];
    let told = commit(&mut b, &[to("full", "x")], &done);
    let settled = vec![OK, NOT_LEASED, NOT_LEASED];
    assert_eq!(told, (vec!["x".to_owned()], settled));
    assert_eq!((b.held("jobs"), b.held("full")), ((0, 1), (1, 0)));
    b.restart(0);
    assert_eq!(b.held("full"), (1, 0));
}

#[test]
fn transactional_acks_succeed_on_a_full_disk() {
    let mut b = two_queues();
    b.worker("w", "jobs", None);
    b.send(&[job("a")]);
    b.h.engine.conditions().set_storage_full(true);
    assert_eq!(commit(&mut b, &[], &[("a", Settlement::Ack)]).1, [OK]);
    assert_eq!(b.held("jobs"), (0, 0));
}

#[test]
fn an_empty_transaction_is_answered() {
    let mut b = two_queues();
    let records = b.h.journal.records.len();
    assert_eq!(commit(&mut b, &[], &[]), (vec![], vec![]));
    assert_eq!(b.h.journal.records.len(), records);
}

#[test]
fn several_queues_share_one_body_within_the_record() {
    for restarts in [false, true] {
        let mut b = Broker::with(queue("jobs"));
        b.h.create(queue("more"));
        let messages = [job("a"), job("b")];
        let mut publish = batch(&messages);
        // A dead-letter queue takes the id after its queue's.
        publish.routes = [1, 3].map(QueueId).to_vec();
        for item in &mut publish.items {
            item.target = PublishTarget::Queues(Span { start: 0, len: 2 });
        }
        commit_batch(&mut b, &messages, publish, &[]);
        let records = &b.h.journal.records;
        let bodies = records.iter().map(|(_, record)| {
            let found = record.windows(5).filter(|it| it == b"\0\0\0\x01a");
            found.count()
        });
        assert_eq!(bodies.sum::<usize>(), 1, "bodies of a");
        if restarts {
            b.restart(0);
        }
        for queue in ["jobs", "more"] {
            b.worker("w", queue, None);
            let batches = b.batches();
            let [got] = batches.as_slice() else {
                panic!("one batch, not {batches:?}");
            };
            let items = got.items.iter().map(|item| b.payload(got, item));
            assert_eq!(items.collect::<Vec<_>>(), ["a", "b"]);
        }
    }
}

#[test]
fn a_duplicate_does_not_fail_the_transaction() {
    let mut b = Broker::with(queue("jobs"));
    b.send(&[job("a").idempotency("k")]);
    let messages = [job("b").idempotency("k"), job("c").idempotency("l")];
    let messages = [&messages[..], &[job("d").idempotency("l")]].concat();
    let told = commit(&mut b, &messages, &[]);
    assert_eq!(told.0, ["=a", "c", "=c"]);
}

#[test]
fn dead_lettering_and_overflow_follow_the_transaction() {
    let mut b = Broker::with(QueueSpec {
        max_length: Some(build::max_length(1, Overflow::DropHead)),
        ..queue("jobs")
    });
    b.worker("w", "jobs", Some(1));
    b.send(&[job("a")]);
    let done = [("a", Settlement::Reject)];
    let told = commit(&mut b, &[job("b"), job("c")], &done);
    assert_eq!(told.0, ["b", "c"]);
    assert_eq!(b.held("jobs"), (1, 0));
    assert_eq!(b.counts("jobs.dlq").depth, 2);
    b.restart(0);
    assert_eq!(b.held("jobs"), (1, 0));
    assert_eq!(b.counts("jobs.dlq").depth, 2);
    b.got();
    b.worker("w", "jobs", None);
    assert_eq!(b.order(), ["c"]);
}

#[test]
fn a_retry_is_recorded_with_the_rest() {
    let mut b = Broker::with(queue("jobs"));
    b.worker("w", "jobs", Some(1));
    b.send(&[job("a")]);
    let told = commit(&mut b, &[job("b")], &[("a", fail(Some(5_000)))]);
    assert_eq!(told.1, [OK]);
    b.restart(0);
    assert_eq!(b.counts("jobs").delayed, 1);
}

#[test]
fn scripts_classify_transactional_messages_after_the_commit() {
    let mut b = Broker::over(Harness::with_scripts());
    b.h.create(QueueSpec {
        on_enqueue: Some("tenants".to_owned()),
        ..queue("jobs")
    });
    let message = job("a").header("tenant", "t1");
    let told = commit(&mut b, &[message], &[]);
    assert_eq!(told.0, ["a"]);
    assert_eq!(b.counts("jobs").unclassified, 1);
    b.h.run_scripts();
    let counts = b.counts("jobs");
    assert_eq!((counts.unclassified, counts.ready), (0, 1));
    b.worker("w", "jobs", None);
    let batches = b.batches();
    assert_eq!(batches[0].keys, b"t1");
}
