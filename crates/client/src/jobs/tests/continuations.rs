//! Continuations with the fake.

use std::time::Duration;

use super::*;

const PARENT: Definition<Page, Vec<u32>> = Definition::new("parent").returns();
const DOUBLE: Definition<Page, u32> = Definition::new("double").queue("parts").returns();
const MERGE: Definition<Page, Vec<u32>> = Definition::new("merge").returns();

/// The parent has as many parts as its number, and part 3 fails. The final job continues as often
/// as its number says.
fn worker(fake: &Fake, further: u32) -> JobWorker {
    let worker = fake
        .jobs()
        .worker()
        .handle_parent(PARENT, move |job| async move {
            let parts = (0..job.args.number).map(|it| DOUBLE.job(&page(it)));
            Ok(job.continue_with(parts, MERGE.job(&page(further))))
        });
    let worker = worker.handle(DOUBLE, async |job| match job.args.number {
        3 => Err("unreadable".into()),
        number => Ok(2 * number),
    });
    worker.handle_parent(MERGE, async |job| {
        if let Some(left) = job.args.number.checked_sub(1) {
            return Ok(job.continue_with([DOUBLE.job(&page(5))], MERGE.job(&page(left))));
        }
        let mut results = job.part_results(DOUBLE);
        let mut all = Vec::new();
        while let Some(result) = results.next().await {
            all.push(result?);
        }
        Ok(Continuation::complete(all))
    })
}

#[tokio::test]
async fn a_handle_has_the_result_of_the_last_final_job_or_the_first_error() {
    for (parts, further, expected) in [
        (0, 0, Ok(vec![])),
        (3, 0, Ok(vec![0, 2, 4])),
        (1, 16, Ok(vec![10])),
        (1, 17, Err("16 times")),
        (5, 0, Err("unreadable")),
    ] {
        let fake = Jobs::builder().middleware(Mark).fake();
        let job = PARENT.job(&page(parts)).tenant("acme");
        let handle = fake.jobs().send_tracked(job).await.unwrap().handle;
        assert_eq!(
            fake.drain(&worker(&fake, further)).await.is_ok(),
            expected.is_ok()
        );
        match (
            fake.jobs().result(&handle, PARENT, Duration::MAX).await,
            expected,
        ) {
            (Err(JobError::Failed(error)), Err(text)) => assert!(error.contains(text), "{error}"),
            (result, expected) => assert_eq!(result.unwrap(), expected.unwrap()),
        }
        for message in fake.messages() {
            assert_eq!(
                (&*message.fairness_key, &*message.headers["mark"]),
                ("acme", "1")
            );
        }
    }
}

#[tokio::test]
async fn a_cancellation_removes_the_parts_that_a_failure_has_left() {
    let fake = Jobs::builder().fake();
    let (jobs, worker) = (fake.jobs(), worker(&fake, 0));
    let handle = jobs
        .send_tracked(PARENT.job(&page(6)))
        .await
        .unwrap()
        .handle;
    fake.drain(&worker).await.unwrap_err();
    assert!(jobs.cancel(&handle).await.unwrap());
    assert_eq!(fake.drain(&worker).await.unwrap(), 0);
    let report = jobs.inspect(&handle).await.unwrap();
    let it = report.parts.unwrap();
    assert_eq!(
        (report.state, it.completed, it.failed, it.removed),
        (JobState::Cancelled, 3, 1, 2)
    );
}

#[tokio::test]
async fn an_invalid_continuation_is_a_permanent_failure_that_sends_nothing() {
    let job = || DOUBLE.job(&page(1));
    for (part, then, expected) in [
        (job().tenant("other"), job(), "tenant \"other\""),
        (job(), job().tenant("other"), "tenant \"other\""),
        (SPLIT.job(&page(1)), job(), "one queue"),
        (job().idempotency_key("k"), job(), "idempotency key"),
        (job(), job().track(), "track"),
    ] {
        let fake = Jobs::builder().fake();
        let worker = fake.jobs().worker().handle_parent(PARENT, move |parent| {
            std::future::ready(Ok(parent.continue_with([job(), part.clone()], then.clone())))
        });
        fake.jobs().send(PARENT.job(&page(1))).await.unwrap();
        let error = fake.drain(&worker).await.unwrap_err();
        assert!(
            error.is::<PermanentError>() && error.to_string().contains(expected),
            "{error}"
        );
        assert_eq!(fake.messages().len(), 1);
    }
}
