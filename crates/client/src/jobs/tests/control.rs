//! `wait` and `set_schedules` with the fake.

use std::time::Duration;

use super::{Page, RENDER, SPLIT, page};
use crate::jobs::{Definition, JobError, JobState, Jobs, ScheduleEntry};
use crate::management::ScheduleSpec;

#[tokio::test(start_paused = true)]
async fn a_wait_ends_with_its_time_or_with_the_job() {
    let fake = Jobs::builder().fake();
    let jobs = fake.jobs();
    let worker = jobs.worker().handle(SPLIT, |job| async move {
        match job.args.number {
            0 => Err("no page".into()),
            _ => Ok(()),
        }
    });
    for (number, expected) in [(1, JobState::Completed), (0, JobState::Failed)] {
        let sent = jobs.send_tracked(SPLIT.job(&page(number))).await.unwrap();
        let early = async {
            let result = jobs.wait(&sent.handle, Duration::from_secs(5)).await;
            assert_eq!(fake.drain(&worker).await.is_ok(), number == 1);
            result.unwrap_err()
        };
        let (state, error) = tokio::join!(jobs.wait(&sent.handle, Duration::MAX), early);
        assert_eq!(state.unwrap(), expected);
        assert!(matches!(&error, JobError::WaitTimeout(it) if it.contains("still waiting")));
    }
    let unknown = "4:jobs:1:a:0::k".parse().unwrap();
    let state = jobs.wait(&unknown, Duration::MAX).await;
    assert_eq!(state.unwrap(), JobState::Unknown);
    let refused = jobs.wait(&unknown, Duration::ZERO).await;
    assert!(matches!(refused, Err(JobError::Invalid(_))));
}

#[tokio::test]
async fn a_worker_refuses_limits_of_zero() {
    let fake = Jobs::builder().fake();
    for definition in [SPLIT.attempts(0), SPLIT.timeout(Duration::ZERO)] {
        let worker = fake.jobs().worker().handle(definition, async |_| Ok(()));
        assert!(matches!(worker.dispatchers(), Err(JobError::Invalid(_))));
    }
}

#[tokio::test]
async fn the_fake_sets_adopts_and_deletes_schedules() {
    let fake = Jobs::builder().fake();
    let jobs = fake.jobs();
    let daily = || ScheduleSpec::cron("@daily");
    let entry = |name: &str| ScheduleEntry::new(name, daily(), SPLIT.job(&page(1)));
    for name in ["single", "adopted"] {
        let job = SPLIT.job(&page(2));
        jobs.schedule(name, daily(), job).await.unwrap();
    }
    for (application, names) in [("other", &["foreign"][..]), ("shop", &["adopted", "moved"])] {
        let set = jobs.set_schedules(application, names.iter().copied().map(entry));
        assert!(set.await.unwrap().is_empty());
    }
    let moved = ScheduleEntry::new("moved", daily(), RENDER.job(&page(3)));
    let deleted = jobs.set_schedules("shop", [moved]).await.unwrap();
    assert_eq!(deleted, ["adopted", "moved"]);
    let conflict = jobs.set_schedules("shop", [entry("foreign")]).await;
    assert!(conflict.unwrap_err().to_string().contains("\"other\""));
    let schedules = fake.schedules();
    assert!(schedules.keys().eq(["foreign", "moved", "single"]));
    assert_eq!(schedules["moved"].queue, "media");
}

#[test]
fn a_worker_refuses_a_timeout_of_zero() {
    let worker = Jobs::builder().fake().jobs().worker();
    let worker = worker.handle(SPLIT.timeout(Duration::ZERO), |_| async { Ok(()) });
    let error = worker.dispatchers().map(drop).unwrap_err().to_string();
    assert!(error.contains("\"split\" has a timeout of 0"), "{error}");
}

#[tokio::test]
async fn the_fake_keeps_the_schedule_of_another_tenant_or_job() {
    const OTHER: Definition<Page> = Definition::new("other");
    let fake = Jobs::builder().fake();
    let set = |job| fake.jobs().schedule("a", ScheduleSpec::cron("@daily"), job);
    let split = || SPLIT.job(&page(1));
    set(split()).await.unwrap();
    set(split().tenant("acme")).await.unwrap();
    let other = OTHER.job(&page(1)).tenant("acme");
    for job in [split(), split().tenant("globex"), other] {
        assert!(set(job).await.unwrap_err().has_code("schedule_taken"));
    }
    assert_eq!(fake.schedules()["a"].fairness_key, "acme");
}

#[tokio::test]
async fn the_next_drain_runs_the_handler_of_a_dead_letter_once() {
    const LIVE: Definition<Page> = Definition::new("split").queue("docs");
    const DEAD: Definition<Page> = Definition::new("split").queue("docs.dlq");
    let fake = Jobs::builder().fake();
    let worker = fake.jobs().worker();
    let worker = worker.handle(LIVE, |_| async { Err("no text".into()) });
    let worker = worker.handle(DEAD, |job| async move {
        let header = |name| job.delivery().header(name);
        assert_eq!(header("x-dead-letter-source"), Some("docs"));
        assert_eq!(header("x-dead-letter-error"), Some("no text"));
        assert_eq!(job.tenant(), "acme");
        Ok(())
    });
    let job = LIVE.job(&page(1)).tenant("acme");
    let sent = fake.jobs().send_tracked(job).await.unwrap();
    assert_eq!(
        fake.drain(&worker).await.unwrap_err().to_string(),
        "no text"
    );
    assert_eq!(fake.drain(&worker).await.unwrap(), 1);
    assert_eq!(fake.drain(&worker).await.unwrap(), 0);
    let state = fake.jobs().status(&sent.handle).await.unwrap();
    assert_eq!(state, JobState::Failed);
}
