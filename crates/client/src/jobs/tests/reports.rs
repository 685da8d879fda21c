//! Results, progress and cancellation with the fake.

use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::*;
use crate::CancelCause;
use crate::jobs::values::encode_result;
use crate::management::CancelOptions;

const REPEAT: Definition<Page, String> = Definition::new("repeat").returns();

#[tokio::test]
async fn a_result_is_stored_only_if_it_fits_and_the_job_is_tracked() {
    let fake = Jobs::builder().fake();
    let jobs = fake.jobs();
    let worker = jobs
        .worker()
        .handle(REPEAT, async |job| Ok("x".repeat(job.args.number as usize)));
    let largest = jobs
        .send_tracked(REPEAT.job(&page(65_534)))
        .await
        .unwrap()
        .handle;
    let too_large = jobs
        .send_tracked(REPEAT.job(&page(65_535)))
        .await
        .unwrap()
        .handle;
    jobs.send(REPEAT.job(&page(1)).idempotency_key("k"))
        .await
        .unwrap();
    fake.drain(&worker).await.unwrap();

    let result = jobs.result(&largest, REPEAT, Duration::MAX).await;
    assert_eq!(result.unwrap().len(), 65_534);
    for (handle, expected) in [
        (largest, "does not fit u8"),
        (too_large, "65537 bytes"),
        (REPEAT.handle_of("k", ""), "not tracked"),
        (REPEAT.handle_of("k", "acme"), "unknown"),
    ] {
        let error = jobs
            .result_as::<u8>(&handle, Duration::MAX)
            .await
            .unwrap_err();
        let JobError::NoResult(text) = error else {
            panic!("{error:?}")
        };
        assert!(text.contains(expected) && !text.contains("xx"), "{text}");
    }
}

#[test]
fn a_result_that_would_change_is_refused() {
    assert_eq!(encode_result(&()).unwrap(), "null");
    assert_eq!(encode_result(&u128::MAX).unwrap(), u128::MAX.to_string());
    encode_result(&Some(f64::NAN)).unwrap_err();
    encode_result(&Some(None::<u8>)).unwrap_err();
}

#[tokio::test]
async fn a_forced_cancellation_drops_the_handler_and_ends_the_watch() {
    let fake = Jobs::builder().fake();
    let jobs = fake.jobs();
    let delivery = Arc::new(OnceLock::new());
    let seen = Arc::clone(&delivery);
    let worker = jobs.worker().handle(SPLIT, move |job| {
        seen.set(Arc::clone(job.delivery())).unwrap();
        job.progress(&"x".repeat(1_023)).unwrap_err();
        job.progress(&page(7)).unwrap();
        pending()
    });
    let job = || SPLIT.job(&page(1)).idempotency_key("k");
    let handle = &jobs.send_tracked(job()).await.unwrap().handle;
    let mut reports = jobs.watch(handle);
    assert_eq!(
        reports.next().await.unwrap().unwrap().state,
        JobState::Waiting
    );
    let cancel = async {
        let expected = Some(json!({ "number": 7 }));
        while reports.next().await.unwrap().unwrap().progress != expected {}
        assert!(
            jobs.cancel(handle)
                .await
                .unwrap_err()
                .has_code("message_leased")
        );
        assert!(jobs.force_cancel(handle).await.unwrap());
    };
    tokio::join!(biased; fake.drain(&worker), cancel).0.unwrap();
    assert_eq!(
        delivery.get().unwrap().cancel_cause(),
        Some(CancelCause::LeaseLost)
    );
    assert_eq!(
        reports.next().await.unwrap().unwrap().state,
        JobState::Cancelled
    );
    assert!(reports.next().await.is_none());

    assert!(jobs.send(job()).await.unwrap().duplicate);
    let options = CancelOptions::default().forget_key();
    jobs.cancel_with(handle, options).await.unwrap();
    assert!(!jobs.send(job()).await.unwrap().duplicate);
}

#[tokio::test]
async fn the_next_drain_runs_the_job_that_follows_a_dead_letter() {
    const NOTIFY: Definition<FailedJob> = Definition::new("notify");
    const GUARDED: Definition<Page> = SPLIT.on_dead_letter(NOTIFY);
    let fake = Jobs::builder().fake();
    let jobs = fake.jobs();
    let worker = jobs
        .worker()
        .handle(GUARDED, async |_| Err("no text".into()));
    let worker = worker.handle(NOTIFY, async |job| {
        assert_eq!(
            (job.tenant(), job.delivery().header("own")),
            ("acme", Some("1"))
        );
        Ok(())
    });
    let job = GUARDED.job(&page(3)).tenant("acme").header("own", "1");
    let handle = jobs.send_tracked(job).await.unwrap().handle;
    fake.drain(&worker).await.unwrap_err();
    assert_eq!(fake.drain(&worker).await.unwrap(), 1);
    let expected = json!([{ "name": "split", "args": { "number": 3 }, "error": "no text" }]);
    assert_eq!(json!(fake.sent(NOTIFY).unwrap()), expected);
    let result = jobs.result(&handle, GUARDED, Duration::MAX).await;
    assert!(matches!(result, Err(JobError::Failed(it)) if it == "no text"));
}

#[test]
fn on_dead_letter_is_checked_in_the_definition() {
    const NOTIFY: Definition<FailedJob> = Definition::new("notify");
    let invalid: [fn() -> Definition<Page>; 4] = [
        || RENDER.on_dead_letter(NOTIFY),
        || SPLIT.queue("job").on_dead_letter(NOTIFY),
        || SPLIT.on_dead_letter(NOTIFY).queue("media"),
        || SPLIT.on_dead_letter(NOTIFY.on_dead_letter(NOTIFY)),
    ];
    for define in invalid {
        std::panic::catch_unwind(define).unwrap_err();
    }
}
