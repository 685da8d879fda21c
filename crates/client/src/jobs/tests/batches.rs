//! Batches in the fake.

use super::*;

#[tokio::test]
async fn a_failure_stops_the_final_job_unless_it_always_runs() {
    for (always, state, runs) in [(false, "failed", 1), (true, "finished", 2)] {
        let fake = Jobs::builder().fake();
        let jobs = fake.jobs();
        let worker = jobs.worker().handle(RENDER, |job| async move {
            assert_eq!(job.batch(), None);
            Ok(job.args.number.checked_sub(1).map(drop).ok_or("no")?)
        });
        let worker = worker.handle(SPLIT, |job| async move {
            let it = job.batch().unwrap();
            assert_eq!((&*it.name, it.completed, it.failed), ("doc", 1, 1));
            Ok(())
        });
        let then = if always {
            Batch::then_always
        } else {
            Batch::then
        };
        let batch = RENDER
            .batch("doc")
            .jobs([0, 1].map(|it| RENDER.job(&page(it))));
        jobs.send_batch(then(batch, SPLIT.job(&page(9))))
            .await
            .unwrap();
        fake.drain(&worker).await.unwrap_err();
        assert_eq!(fake.drain(&worker).await.unwrap(), runs);
        let counts = jobs.batch(RENDER, "doc", "").counts().await.unwrap();
        assert_eq!(counts.unwrap().state, state);
    }
}

#[tokio::test]
async fn a_cancellation_removes_earlier_and_later_jobs() {
    for earlier in [0, 1] {
        let fake = Jobs::builder().fake();
        let (jobs, job) = (fake.jobs(), || RENDER.job(&page(1)));
        let send = || jobs.send_batch(RENDER.batch("doc").jobs([job()]).then_always(job()));
        let batch = jobs.batch(RENDER, "doc", "");
        assert_eq!(batch.counts().await.unwrap(), None);
        if earlier > 0 {
            send().await.unwrap();
        }
        assert!(batch.cancel().await.unwrap());
        assert!(!batch.cancel().await.unwrap());
        assert!(matches!(send().await, Err(JobError::BatchCancelled(_))));
        let worker = jobs.worker().handle(RENDER, |_| async { Ok(()) });
        assert_eq!(fake.drain(&worker).await.unwrap(), 0);
        assert_eq!(batch.counts().await.unwrap().unwrap().removed, earlier + 1);
    }
}
