//! A batch whose final job needs all jobs to complete.

use tanda_model::CLUSTER_VERSION_MIN;
use tanda_model::manage::browse::Filter;
use tanda_model::manage::job_batches::{CloseJobBatchStrictly, JobBatchError};
use tanda_model::manage::work::SampleFailedJobBatches;

use super::{Step, batched, closing, member};
use crate::harness::build;
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::declared::{ACK, REJECT};

fn close(b: &mut Broker) -> Result<bool, JobBatchError> {
    let close = closing("doc", "done");
    let update = b.call(CloseJobBatchStrictly { close });
    update.map(|it| it.is_changed)
}

/// The number of failed batches in `status`.
fn listed(b: &mut Broker) -> u64 {
    b.run();
    let found = b.call(SampleFailedJobBatches { from: 0 }).part;
    found.iter().map(|it| it.count).sum()
}

/// One job of two is a dead letter.
fn failed() -> Broker {
    let mut b = batched("dead-letter-queue=true batch-retention=5000");
    b.send(&["a", "b"].map(member));
    assert_eq!(close(&mut b), Ok(true));
    b.take("jobs", ACK);
    b.take("jobs", REJECT);
    b.assert_lasting_progress("failed completed=1 failed=1");
    b
}

#[test]
fn any_end_but_completion_fails_the_batch_before_or_after_the_close() {
    let ends: [(Step, &str); 4] = [
        (|b| _ = b.take("jobs", REJECT), "failed"),
        (
            |b| _ = b.remove_matching(&Filter::default(), false),
            "removed",
        ),
        (|b| drop(b.admin(build::purge_queue("jobs"))), "removed"),
        (|b| b.move_oldest("jobs", Some("dead")), "removed"),
    ];
    for ((end, count), closes_first) in ends.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut b = batched("");
        b.offer(member("a"));
        if closes_first {
            close(&mut b).unwrap();
            b.restart(0);
        }
        end(&mut b);
        assert_eq!(close(&mut b), Ok(!closes_first));
        // The first close has decided the rule.
        assert!(!b.close_batch());
        b.assert_lasting_progress(&format!("failed {count}=1"));
        assert_eq!((b.final_jobs(), listed(&mut b)), (String::new(), 1));
    }
}

#[test]
fn a_replaced_job_is_no_failure_and_hides_none() {
    for (purges, state, final_jobs) in [(false, "finished", "doc 1 0 1"), (true, "failed", "")] {
        let mut b = batched("ordering=queue debounce=1000");
        b.offer(member("a"));
        b.offer(member("b"));
        b.assert_lasting_progress("open pending=1 removed=1");
        close(&mut b).unwrap();
        b.advance(2_000);
        match purges {
            true => drop(b.admin(build::purge_queue("jobs"))),
            false => _ = b.take("jobs", ACK),
        }
        assert!(b.progress().starts_with(state));
        assert_eq!(b.final_jobs(), final_jobs);
    }

    let mut b = batched("ordering=queue debounce=1000");
    b.offer(member("a"));
    close(&mut b).unwrap();
    b.offer(job("outside").key("acme"));
    b.assert_lasting_progress("finished removed=1");
}

#[test]
fn a_redrive_finishes_a_failed_batch_also_behind_a_newer_one() {
    for has_successor in [false, true] {
        let mut b = failed();
        if has_successor {
            b.offer(member("newer"));
            b.take("jobs", ACK);
            b.assert_lasting_progress("open completed=1");
        }
        assert_eq!(listed(&mut b), u64::from(!has_successor));
        b.move_oldest("jobs.dlq", None);
        if !has_successor {
            b.assert_lasting_progress("closed pending=1 completed=1");
        }
        assert_eq!((b.final_jobs(), listed(&mut b)), (String::new(), 0));
        b.take("jobs", ACK);
        assert_eq!(b.final_jobs(), "doc 2 0 0");
    }
}

#[test]
fn one_cancellation_ends_a_failed_batch_also_behind_a_newer_one() {
    for has_successor in [false, true] {
        let mut b = failed();
        if has_successor {
            b.offer(member("newer"));
        }
        assert_eq!([b.cancel_batch(), b.cancel_batch()], [Ok(true), Ok(false)]);
        assert!(b.redrive_some("jobs.dlq", None, 9).moved.is_empty());
        assert_eq!((b.final_jobs(), listed(&mut b)), (String::new(), 0));
    }
}

#[test]
fn a_failed_batch_is_forgotten_at_the_end_of_its_retention() {
    let mut b = failed();
    b.advance(4_000);
    assert_eq!(listed(&mut b), 1);
    b.advance(2_000);
    b.assert_lasting_progress("NotFound");
    assert_eq!(listed(&mut b), 0);
}

#[test]
fn a_strict_close_needs_the_new_cluster_version() {
    let mut b = batched("");
    b.offer(member("a"));
    (b.h.engine.conditions()).set_cluster_version(CLUSTER_VERSION_MIN);
    assert_eq!(close(&mut b), Err(JobBatchError::NeedsFinalize));
    assert_eq!(b.progress(), "open pending=1");
}
