//! A cancelled batch stays cancelled.

use tanda_model::manage::browse::Skip;
use tanda_model::manage::job_batches::{BlockJobBatch, JobBatchError};

use super::super::queue_restore::save;
use super::{batched, member, member_of, named};
use crate::harness::build;
use crate::scenarios::broker::{Broker, fail, job};
use crate::scenarios::declared::ACK;

fn block(b: &mut Broker) -> Result<bool, JobBatchError> {
    let batch = named("doc");
    b.call(BlockJobBatch { batch }).map(|it| it.is_changed)
}

#[test]
fn later_jobs_of_a_blocked_name_are_removed_and_cost_no_other_job() {
    for settings in [
        "max-length=1 overflow=drop-head",
        "ordering-key=fairness-key debounce=10",
        "ordering-key=fairness-key dedup-key=payload",
        "on-enqueue=v1",
    ] {
        let mut b = batched(&format!("batch-retention=5000 {settings}"));
        b.offer(member("a"));
        assert_eq!([block(&mut b), block(&mut b)], [Ok(true), Ok(false)]);
        b.restart(0);
        b.offer(job("kept").key("acme"));
        b.offer(member("b"));
        b.offer(member("b"));
        b.assert_lasting_progress("cancelled removed=3");
        b.advance(2_000);
        assert_eq!(b.take_all("jobs"), "kept", "{settings}");
        b.advance(5_000);
        b.offer(member("c"));
        assert_eq!(b.progress(), "open pending=1");
    }
}

#[test]
fn a_block_can_precede_the_first_job() {
    let mut b = batched("batch-retention=5000");
    assert_eq!([block(&mut b), block(&mut b)], [Ok(true), Ok(false)]);
    b.assert_lasting_progress("cancelled");
    b.send(&["a", "b"].map(member));
    assert!(!b.close_batch());
    b.assert_lasting_progress("cancelled removed=2");
    assert_eq!((b.take_all("jobs"), b.final_jobs()), Default::default());
    b.advance(6_000);
    b.assert_lasting_progress("NotFound");
}

#[test]
fn a_block_covers_only_its_tenant_and_name_and_no_finished_batch() {
    let mut b = batched("");
    b.offer(member("a"));
    b.cancel_batch().unwrap();
    assert_eq!(block(&mut b), Ok(true));
    assert_eq!(b.cancel_batch(), Ok(false));
    b.send(&[member("b"), member("c").key("z"), member_of("next", "d")]);
    assert_eq!(b.take_all("jobs"), "c d");

    let mut b = batched("");
    b.offer(member("a"));
    b.close_batch();
    b.take("jobs", ACK);
    b.run();
    assert_eq!(block(&mut b), Err(JobBatchError::Finished));
}

#[test]
fn a_redrive_leaves_the_dead_letters_of_a_cancelled_batch() {
    for (target, from) in [("true", "jobs.dlq"), ("dead", "dead")] {
        let settings = format!("max-attempts=1 batch-retention=5000 dead-letter-queue={target}");
        let mut b = batched(&settings);
        b.send(&[member("a"), member_of("open", "b")]);
        b.take("jobs", fail(None));
        b.take("jobs", fail(None));
        b.cancel_batch().unwrap();
        b.offer(member("newer"));
        b.restart(0);
        let mut skips = |to, count| {
            let progress = b.redrive_some(from, to, count);
            Vec::from_iter(progress.skipped.into_iter().map(|it| (it.0.0, it.1)))
        };
        assert_eq!(skips(None, 9), [(Skip::CancelledBatch, 1)]);
        assert_eq!(skips(Some("done"), 9), [(Skip::CancelledBatch, 1)]);
        assert_eq!(b.take_all("jobs"), "newer b");
        b.advance(5_000);
        let skipped = b.redrive_some(from, None, 9).skipped;
        assert_eq!(Vec::from_iter(skipped), [((Skip::OutsideBatch, None), 1)]);
        assert_eq!(b.take_all("jobs"), "a");
    }
}

#[test]
fn a_restored_dead_letter_joins_no_batch() {
    let mut b = batched("max-attempts=1 dead-letter-queue=dead");
    b.offer(member("a"));
    b.take("jobs", fail(None));
    let saved = save(&mut b, "dead");
    b.admin(build::purge_queue("dead"));
    assert_eq!(b.call(saved).unwrap().import.stored, 1);
    b.restart(0);
    b.move_oldest("dead", None);
    assert_eq!(b.progress(), "open failed=1");
    assert_eq!(b.take_all("jobs"), "a");
}
