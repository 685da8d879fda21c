//! Closing a batch, and storing its final job.

use tanda_model::manage::job_batches::{
    CloseJobBatch, FINAL_JOB_BYTES_MAX, FINAL_JOB_HEADERS_MAX, FinalJob, FinalJobState,
    JobBatchError,
};

use super::{FULL, RETRY_MS, Step, batched, closing, closing_empty, header_of, member, named};
use crate::harness::{Msg, build};
use crate::scenarios::declared::{ACK, REJECT};

#[test]
fn the_final_job_has_the_tenant_the_counts_and_the_content_of_the_request() {
    let mut b = batched("");
    b.send(&vec![
        Msg {
            transient: true,
            ..member("a")
        };
        6
    ]);
    for settlement in [ACK, REJECT, REJECT] {
        b.take("jobs", settlement);
    }
    b.admin(build::purge_queue("jobs"));
    assert_eq!(b.final_jobs(), "");
    b.close_batch();
    b.restart(0);
    assert_eq!(b.final_jobs(), "doc 1 2 3");
    let stored = b.messages_in("done").remove(0);
    assert_eq!(stored.fairness_key, "acme");
    assert_eq!(stored.dead_letter, None);
    assert_eq!(header_of(&stored, "task"), "assemble");
    assert_eq!(b.take_all("done"), "final");
    b.restart(RETRY_MS);
    assert_eq!(b.final_jobs(), "");
}

#[test]
fn a_repeated_close_changes_nothing() {
    let mut b = batched("");
    b.offer(member("a"));
    assert!(b.close_batch());
    assert_eq!(b.after, b.h.journal.end, "the reply waits for the disk");
    assert!(!b.close_batch());
    assert_eq!(b.after, b.h.journal.end, "so does that of a repetition");
    b.take("jobs", ACK);
    assert!(!b.call(closing_empty("doc", "done")).unwrap().is_changed);
    assert_eq!(b.final_jobs(), "doc 1 0 0");
}

#[test]
fn a_close_with_another_final_job_is_refused() {
    let mut b = batched("");
    b.offer(member("a"));
    b.close_batch();
    for _ in ["planned", "stored"] {
        let mut other = closing("doc", "done");
        other.then.as_mut().unwrap().headers.clear();
        assert!(!b.call(other.clone()).unwrap().is_changed);
        other.then.as_mut().unwrap().payload = "other".into();
        for request in [other, closing("doc", "dead")] {
            assert_eq!(b.call(request), Err(JobBatchError::OtherFinalJob));
        }
        b.take_all("jobs");
        b.assert_lasting_progress("finished completed=1");
    }
    assert_eq!(b.final_jobs(), "doc 1 0 0");
    assert_eq!(b.take_all("dead"), "");
}

#[test]
fn an_unknown_batch_is_closed_only_if_it_may_be_empty() {
    let mut b = batched("");
    assert_eq!(b.call(closing("doc", "done")), Err(JobBatchError::NotFound));
    assert!(b.call(closing_empty("doc", "done")).unwrap().is_changed);
    b.assert_lasting_progress("finished");
    assert_eq!(b.final_jobs(), "doc 0 0 0");
}

#[test]
fn a_batch_needs_no_final_job_and_can_get_one_until_it_finishes() {
    let closed = || {
        let mut b = batched("");
        b.offer(member("a"));
        let request = CloseJobBatch {
            then: None,
            ..closing("doc", "")
        };
        b.call(request).unwrap();
        b
    };
    let mut b = closed();
    assert!(b.close_batch());
    b.take("jobs", ACK);
    assert_eq!(b.final_jobs(), "doc 1 0 0");

    let mut b = closed();
    b.take("jobs", ACK);
    b.assert_lasting_progress("finished completed=1");
    assert_eq!(
        b.call(closing("doc", "done")),
        Err(JobBatchError::OtherFinalJob)
    );
    assert_eq!(b.final_jobs(), "");
}

#[test]
fn an_invalid_final_job_leaves_the_batch_open() {
    let mistakes: [fn(&mut FinalJob); 4] = [
        |it| it.queue.clear(),
        |it| it.payload = vec![0; FINAL_JOB_BYTES_MAX + 1].into(),
        |it| it.headers[0].0 = "x-batch-failed".to_owned(),
        |it| it.headers = vec![it.headers[0].clone(); FINAL_JOB_HEADERS_MAX + 1],
    ];
    let mut b = batched("");
    b.offer(member("a"));
    for mistake in mistakes {
        let mut request = closing("doc", "done");
        mistake(request.then.as_mut().unwrap());
        assert!(matches!(b.call(request), Err(JobBatchError::Invalid(_))));
    }
    b.assert_lasting_progress("open pending=1");
}

#[test]
fn a_crash_after_any_record_leaves_one_final_job() {
    for settlement in [ACK, REJECT] {
        for kept in 0.. {
            let mut b = batched("dead-letter-queue=dead");
            b.offer(member("a"));
            b.close_batch();
            let end = b.h.journal.records.len() + kept;
            b.take("jobs", settlement);
            let expected = b.final_jobs();
            let Some(records) = b.h.journal.records.get(..end) else {
                assert!(kept > 1);
                break;
            };
            b.h.restart_from(records.to_vec(), 0);
            b.advance(RETRY_MS);
            assert_eq!(b.counts("done").depth + b.counts("jobs").depth, 1);
            b.take("jobs", settlement);
            assert_eq!(b.final_jobs(), expected, "with {kept} records");
        }
    }
}

#[test]
fn a_final_job_waits_for_a_queue_that_refuses_it_or_is_missing() {
    let cases: [(Step, Step); 3] = [
        (
            |b| b.change("done", "ordering-key=absent").unwrap(),
            |b| b.change("done", "ordering-key=task").unwrap(),
        ),
        (
            |b| b.change("done", FULL).unwrap(),
            |b| b.change("done", "max-length=null").unwrap(),
        ),
        (
            |b| drop(b.admin(build::remove_queue("done"))),
            |b| b.define_queue("done", "").unwrap(),
        ),
    ];
    for (block, unblock) in cases {
        let mut b = batched("batch-retention=1000");
        b.offer(member("a"));
        b.close_batch();
        block(&mut b);
        b.take("jobs", ACK);
        b.advance(5_000);
        b.assert_lasting_progress("finished completed=1");
        let blocked = b.batch_problems().unwrap().blocked.unwrap();
        assert!(matches!(
            blocked.then.unwrap().state,
            FinalJobState::Waiting(Some(_))
        ));
        unblock(&mut b);
        b.advance(RETRY_MS);
        assert_eq!(b.final_jobs(), "doc 1 0 0");
        assert_eq!(b.batch_problems(), None);
        b.assert_lasting_progress("NotFound");
    }
}

#[test]
fn a_waiting_final_job_outlasts_a_purge_and_a_new_batch_of_its_name() {
    let mut b = batched("");
    b.change("done", FULL).unwrap();
    b.call(closing_empty("doc", "done")).unwrap();
    b.offer(member("a"));
    b.admin(build::purge_queue("jobs"));
    b.assert_lasting_progress("open removed=1");
    b.change("done", "max-length=null").unwrap();
    b.advance(RETRY_MS);
    assert_eq!(b.final_jobs(), "doc 0 0 0");
}

#[test]
fn a_blocked_final_job_holds_back_no_other_target_or_tenant() {
    let mut b = batched("");
    b.change("done", "max-length-per-key=1 overflow=reject-publish")
        .unwrap();
    for number in 0..100 {
        b.call(closing_empty(&number.to_string(), "done")).unwrap();
    }
    b.call(closing_empty("doc", "dead")).unwrap();
    assert_eq!(b.take_all("dead"), "final");
    let mut request = closing_empty("doc", "done");
    request.batch.fairness_key = "other".to_owned();
    b.call(request).unwrap();
    assert_eq!(b.final_jobs(), "0 0 0 0, doc 0 0 0");
}

#[test]
fn a_final_job_keeps_the_weight_of_its_tenant() {
    let mut b = batched("");
    b.send(&vec![Msg::to("done").payload("a").key("acme").weight(3); 6]);
    b.send(&vec![Msg::to("done").payload("b").key("other"); 2]);
    b.call(closing_empty("doc", "done")).unwrap();
    b.h.assert_replicated();
    assert_eq!(b.take_all("done"), "a a a b a a a b final");
}

#[test]
fn the_settings_of_its_queue_do_not_lose_a_final_job() {
    for settings in ["on-enqueue=v1", "dedup-key=task"] {
        let mut b = batched("");
        b.change("done", settings).unwrap();
        for name in ["one", "two"] {
            b.call_scripted(closing_empty(name, "done")).unwrap();
        }
        assert_eq!(b.take_all("done"), "final final", "{settings}");
    }
}

#[test]
fn a_final_job_can_start_another_batch() {
    let mut b = batched("");
    let mut request = closing_empty("first", "jobs");
    request.then.as_mut().unwrap().headers = vec![("upload".to_owned(), "doc".to_owned())];
    b.call(request).unwrap();
    b.assert_lasting_progress("open pending=1");
    assert_eq!(b.progress_of(named("first")), "finished");
}

#[test]
fn deleting_the_queue_deletes_its_batches_without_final_jobs() {
    let mut b = batched("");
    b.offer(member("a"));
    b.close_batch();
    b.admin(build::remove_queue("jobs"));
    assert_eq!(b.progress(), "QueueNotFound");
    b.declare_jobs("batch-header=upload").unwrap();
    b.assert_lasting_progress("NotFound");
    assert_eq!(b.final_jobs(), "");
}
