//! Cancelling a batch.

use tanda_model::manage::job_batches::{CancelJobBatch, JobBatchError};
use tanda_model::{AdminCall, LeaseMode, Request};

use super::{FULL, RETRY_MS, Step, batched, closing_empty, member, member_of, named, paged};
use crate::harness::build;
use crate::scenarios::broker::{Broker, CLIENT, job};
use crate::scenarios::declared::{ACK, REJECT};

/// Returns when the cancellation is logged, and most of the batch's 40 jobs are still stored.
fn cancelling(settings: &str) -> Broker {
    let mut b = paged(settings);
    b.send(&vec![member("old"); 40]);
    b.close_batch();
    let reply = build::reply_to(CLIENT, b.h.token());
    let request = CancelJobBatch {
        batch: named("doc"),
    }
    .into_request();
    b.handle(Request::Admin { reply, request });
    b
}

#[test]
fn a_cancellation_removes_the_waiting_and_running_jobs_of_one_batch() {
    for settings in [
        "",
        "ordering=queue",
        "durability=committed",
        "max-in-flight=1",
    ] {
        let mut b = batched(settings);
        b.send(&["running", "ready"].map(member));
        b.send(&[member("delayed").delay(1_000), member("c").key("other")]);
        b.send(&[member_of("other", "a"), job("b").key("acme")]);
        b.close_batch();
        b.get(CLIENT, "jobs");
        assert_eq!(b.cancel_batch(), Ok(true));
        assert_eq!(b.held("jobs"), (3, 0));
        assert_eq!(b.take_all("jobs").len(), "a b c".len());
        assert_eq!(b.cancel_batch(), Ok(false));
        assert!(!b.close_batch());
        b.assert_lasting_progress("cancelled removed=3");
        assert_eq!(b.ledger("jobs"), "arrived=6 acknowledged=3 cancelled=3");
        assert_eq!(b.final_jobs(), "");
    }
}

#[test]
fn a_cancellation_frees_only_the_deduplication_keys_of_the_jobs_that_it_removes() {
    let mut b = batched("dead-letter-queue=true");
    let all = ["completed", "failed", "running", "ready"].map(|it| member(it).idempotency(it));
    b.send(&all);
    b.take("jobs", ACK);
    b.take("jobs", REJECT);
    b.get(CLIENT, "jobs");
    b.cancel_batch().unwrap();
    b.settle("jobs", &[("running", ACK)]);
    b.assert_lasting_progress("cancelled completed=1 failed=1 removed=2");
    assert_eq!(
        b.publish(&all),
        ["=completed", "=failed", "running", "ready"]
    );
    assert_eq!(b.take_all("jobs.dlq"), "failed");
}

#[test]
fn no_job_is_delivered_during_the_removal() {
    for settings in ["", "ordering=queue", "throttles=100"] {
        for lease in [LeaseMode::Timed, LeaseMode::NoAck] {
            let mut b = cancelling(settings);
            b.publish(&[member("new")]);
            b.worker_as("w", "jobs", None, lease);
            assert_eq!(b.order(), ["new"], "{settings}");
            assert_eq!(b.counts("jobs").depth, 0);
        }
    }
}

#[test]
fn a_get_skips_the_cancelled_jobs() {
    let mut b = cancelling("");
    b.publish(&[member("new")]);
    assert_eq!(b.take_all("jobs"), "new");
}

#[test]
fn the_next_leader_completes_a_cancellation() {
    let saves: [Step; 3] = [|_| (), |b| _ = b.pass(), Broker::snapshot];
    for save in saves {
        let mut b = cancelling("");
        save(&mut b);
        b.h.restart(0);
        b.worker("w", "jobs", None);
        assert!(b.order().is_empty());
        b.assert_lasting_progress("cancelled removed=40");
        assert_eq!(b.final_jobs(), "");
    }
}

#[test]
fn a_cancellation_ends_although_a_dead_letter_was_waiting() {
    let mut b = batched("dead-letter-queue=dead dead-letter-strategy=at-least-once");
    b.change("dead", FULL).unwrap();
    b.offer(member("a"));
    b.take("jobs", REJECT);
    b.cancel_batch().unwrap();
    b.change("dead", "max-length=null").unwrap();
    b.advance(RETRY_MS);
    let count = if b.counts("dead").depth == 0 {
        "removed"
    } else {
        "failed"
    };
    b.assert_lasting_progress(&format!("cancelled {count}=1"));
}

#[test]
fn an_unknown_or_finished_batch_cannot_be_cancelled() {
    let mut b = batched("");
    assert_eq!(b.cancel_batch(), Err(JobBatchError::NotFound));
    b.call(closing_empty("doc", "done")).unwrap();
    assert_eq!(b.cancel_batch(), Err(JobBatchError::Finished));
    assert_eq!(b.final_jobs(), "doc 0 0 0");
}

#[test]
fn a_cancellation_drops_a_waiting_final_job() {
    let saves: [Step; 2] = [|_| (), |b| b.restart(0)];
    for (save, has_successor) in saves.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut b = batched("");
        b.change("done", FULL).unwrap();
        b.call(closing_empty("doc", "done")).unwrap();
        if has_successor {
            b.offer(member("a"));
        }
        assert_eq!([b.cancel_batch(), b.cancel_batch()], [Ok(true), Ok(false)]);
        save(&mut b);
        assert_eq!(b.batch_problems(), None);
        b.change("done", "max-length=null").unwrap();
        b.advance(RETRY_MS);
        assert_eq!(b.final_jobs(), "");
    }
}
