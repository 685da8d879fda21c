//! The reason and last error that a dead letter keeps.

use tanda_model::{
    AdminReply, DeadLetterCause, DeadLetterReason, QueueRequest, QueueSpec, Request, Settlement,
    Span,
};

use crate::harness::{Harness, build, settle_batch};
use crate::scenarios::broker::{Broker, CLIENT, job, queue, transient};

/// Each message has one attempt, and pages hold four messages from a lane's ninth on.
fn broker() -> Broker {
    let mut b = Broker::over(Harness::with_config(build::paging_config(4, 8)));
    b.h.create(QueueSpec {
        max_attempts: 1,
        ..queue("jobs")
    });
    b.worker("w", "jobs", None);
    b
}

fn fail(b: &mut Broker, name: &str, text: &[u8]) {
    let error = Span {
        start: u32::try_from("jobs".len()).unwrap(),
        len: u32::try_from(text.len()).unwrap(),
    };
    let settlement = Settlement::Fail {
        error,
        retry_after_ms: None,
    };
    let mut batch = settle_batch("jobs", &[(b.id(name), settlement)]);
    batch.data = [&batch.data[..], text].concat().into();
    let reply = build::reply_to(CLIENT, b.h.token());
    b.h.handle(Request::Queue(reply, QueueRequest::Settle(batch)));
    b.run();
}

pub(crate) fn cause(b: &mut Broker, name: &str) -> Option<DeadLetterCause> {
    let request = build::explain("jobs", Some(b.id(name)));
    match b.admin(request) {
        AdminReply::Explained(Ok(it)) => it.details.dead_letter.map(|(_, cause)| cause),
        other => panic!("not {other:?}"),
    }
}

#[test]
fn every_dead_letter_keeps_its_error_in_pages_logs_and_snapshots() {
    let mut b = broker();
    let names: Vec<_> = (0..40).map(|n| format!("m{n}")).collect();
    for name in &names {
        b.send(&[job(name)]);
        fail(&mut b, name, name.as_bytes());
    }
    assert!(b.h.journal.pages.iter().any(Option::is_some));
    for has_snapshot in [false, true] {
        if has_snapshot {
            b.snapshot();
        }
        b.restart(1);
        for name in &names {
            let found = cause(&mut b, name).unwrap();
            assert_eq!(found.reason, DeadLetterReason::MaxAttempts);
            assert_eq!(found.error.as_ref(), Some(name));
        }
    }
}

#[test]
fn an_error_is_truncated_and_replaces_the_one_before_a_redrive() {
    let mut b = broker();
    b.send(&[job("durable"), transient("transient")]);
    for name in ["durable", "transient"] {
        fail(
            &mut b,
            name,
            &[b"\xff", "ü".repeat(9999).as_bytes()].concat(),
        );
        let error = cause(&mut b, name).unwrap().error.unwrap();
        assert_eq!(error, format!("\u{fffd}{}", "ü".repeat(510)));
        assert_eq!(b.redrive("jobs.dlq", 0), 1);
        assert_eq!(cause(&mut b, name), None);
        fail(&mut b, name, b"again");
        assert_eq!(cause(&mut b, name).unwrap().error.unwrap(), "again");
        let id = b.id(name);
        b.worker("d", "jobs.dlq", Some(1));
        b.h.ack("jobs.dlq", &[id]);
    }
}

#[test]
fn a_message_is_dead_lettered_even_if_its_cause_cannot_be_stored() {
    for is_unreadable in [false, true] {
        let mut b = broker();
        b.send(&[job("a")]);
        b.h.journal.contents_unreadable = is_unreadable;
        b.h.journal.room_bytes = (!is_unreadable).then_some(1);
        fail(&mut b, "a", b"error");
        b.h.journal.contents_unreadable = false;
        assert_eq!(b.counts("jobs.dlq").depth, 1);
        assert_eq!(cause(&mut b, "a"), None);
    }
}
