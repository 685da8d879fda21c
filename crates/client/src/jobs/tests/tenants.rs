//! Middleware that sets the tenant.

use super::*;

const SCAN: Definition<Page> = Definition::new("scan").unique(|it| it.number.to_string());

struct Change(fn(&mut JobMessage));

impl Middleware for Change {
    async fn send(&self, mut message: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
        self.0(&mut message);
        next.send(message).await
    }
}

fn fake(change: fn(&mut JobMessage)) -> Fake {
    Jobs::builder().middleware(Change(change)).fake()
}

#[tokio::test]
async fn the_keys_and_the_handle_get_the_tenant_that_a_middleware_sets() {
    let fake = fake(|it| it.fairness_key = "acmé".into());
    let job = SCAN
        .job(&page(1))
        .tenant("1:x")
        .idempotency_key("2:k")
        .track();
    let tracked = fake.jobs().send_tracked(job.clone()).await.unwrap();
    let expected = job.tenant("acmé").message().unwrap();
    assert_eq!(tracked.handle, JobHandle::of(&expected));
    assert_eq!(fake.messages(), [expected]);
}

#[tokio::test]
async fn a_key_that_a_middleware_has_replaced_stays() {
    let fake = fake(|it| {
        it.fairness_key = "acme".into();
        it.idempotency_key = Some("acme/k".into());
    });
    fake.jobs().send(SCAN.job(&page(1))).await.unwrap();
    assert_eq!(
        fake.messages()[0].idempotency_key.as_deref(),
        Some("acme/k")
    );
}

#[tokio::test]
async fn a_final_job_gets_the_tenant_of_the_other_jobs() {
    let last = SCAN.job(&page(9));
    let expected = last.clone().tenant("acme").message().unwrap();
    for last in [last.clone(), last.tenant("acme")] {
        let fake = fake(|it| it.fairness_key = "acme".into());
        let batch = SCAN.batch("b").jobs([SCAN.job(&page(1))]).then(last);
        fake.jobs().send_batch(batch).await.unwrap();
        assert_eq!(fake.messages()[1], expected);
    }
}

#[tokio::test]
async fn a_batch_stores_no_job_of_a_second_tenant() {
    let batch = |count| {
        SCAN.batch("b")
            .jobs((0..count).map(|it| SCAN.job(&page(it))))
    };
    let last = || SCAN.job(&page(9));
    for (batch, stored) in [
        (batch(2), 1),
        (batch(2).then(last()), 0),
        (batch(1).then(last().tenant("other")), 0),
        (batch(0).then(last().tenant("other")), 0),
    ] {
        let fake = fake(|it| it.fairness_key = it.payload.clone());
        let error = fake.jobs().send_batch(batch).await.unwrap_err();
        assert!(error.to_string().contains("tenant"), "{error}");
        assert_eq!(fake.messages().len(), stored);
    }
}

#[tokio::test]
async fn every_job_that_is_stored_later_gets_the_tenant_that_a_middleware_sets() {
    let fake = fake(|it| it.fairness_key = "acme".into());
    let (jobs, job) = (fake.jobs(), SCAN.job(&page(1)));
    let expected = job.clone().tenant("acme").message().unwrap();
    assert_eq!(jobs.prepare(job.clone()).await.unwrap(), expected);
    let daily = crate::management::ScheduleSpec::cron("@daily");
    jobs.schedule("a", daily, job.clone()).await.unwrap();
    assert_eq!(fake.schedules()["a"], expected);
    jobs.send_batch(SCAN.batch("b").then(job)).await.unwrap();
    assert_eq!(fake.messages(), [expected]);
}

#[tokio::test]
async fn many_jobs_stop_after_the_window_of_a_failure() {
    let fake = fake(|_| {});
    let key = |it| if it == 300 { "" } else { "k" };
    let job = |it: u32| {
        SCAN.job(&page(it))
            .tenant(it.to_string())
            .idempotency_key(key(it))
    };
    let error = fake.jobs().send_many((0..).map(job)).await.unwrap_err();
    assert_eq!(error.results.iter().position(Result::is_err), Some(300));
    assert_eq!((error.results.len(), fake.messages().len()), (512, 511));
}
