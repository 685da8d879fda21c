//! `tanda job report`, and `tanda job cancel --handle`.

use std::{
    io::{BufRead, BufReader},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tanda_client::{
    PermanentError, Shutdown,
    jobs::{Continuation, Definition, Jobs},
};
use tanda_test_support::wait_until;
use tokio::{runtime::Runtime, sync::Semaphore};

use super::{broker::Broker, url::KEY};

/// A user's text, with the sequences that could control a terminal.
const TEXT: &str = "a\x1b[31m\u{9b}2J\x7f\rb\nFORGED";

#[derive(Serialize, Deserialize)]
enum Task {
    Return {},
    Fail {},
    Split {},
}

const TASK: Definition<Task, String> = Definition::new("task").returns();

/// A worker whose handlers report a progress, and then wait for a permit.
struct Application {
    runtime: Runtime,
    jobs: Jobs,
    permits: Arc<Semaphore>,
}

impl Application {
    fn start(broker: &Broker, api_key: Option<&str>) -> Self {
        let builder = api_key
            .into_iter()
            .fold(Jobs::builder(), |it, key| it.api_key(key));
        let jobs = builder.url(&broker.http).log(|_| ()).build().unwrap();
        let permits = Arc::new(Semaphore::new(0));
        let shared = Arc::clone(&permits);
        let worker = jobs.worker().handle_parent(TASK, move |job| {
            let permits = Arc::clone(&shared);
            async move {
                job.progress(TEXT)?;
                permits.acquire().await?.forget();
                let part = || TASK.job(&Task::Return {});
                match job.args {
                    Task::Return {} => Ok(Continuation::complete(TEXT.to_owned())),
                    Task::Fail {} => Err(PermanentError::new(TEXT).into()),
                    Task::Split {} => Ok(job.continue_with([part(), part()], part())),
                }
            }
        });
        let runtime = Runtime::new().unwrap();
        runtime.spawn(worker.run_with(Shutdown::new()));
        Self {
            runtime,
            jobs,
            permits,
        }
    }

    fn send(&self, task: &Task) -> String {
        let sent = self
            .runtime
            .block_on(self.jobs.send_tracked(TASK.job(task)));
        sent.unwrap().handle.to_string()
    }
}

/// Waits until the report has a line with this label and value.
#[track_caller]
fn wait_for_line(broker: &Broker, handle: &str, label: &str, value: &str) {
    wait_until(|| {
        let text = broker.ok(&format!("job report {handle}"));
        assert!(
            !text.contains(|it: char| it.is_control() && it != '\n'),
            "{text:?}"
        );
        assert!(!text.contains("\nFORGED"), "{text:?}");
        text.lines()
            .any(|it| it.starts_with(label) && it.contains(value))
    });
}

#[test]
fn a_report_is_followed_to_its_end_and_escaped() {
    let broker = Broker::start();
    let application = Application::start(&broker, None);
    for (task, state, field, code) in [
        (Task::Return {}, "completed", "result", 0),
        (Task::Fail {}, "failed", "error", 4),
    ] {
        let handle = application.send(&task);
        wait_for_line(&broker, &handle, "progress", "FORGED");
        let mut follow = broker.command(&format!("job report {handle} --follow --json"));
        let mut follow = follow.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(follow.stdout.take().unwrap()).lines();
        let mut reports = lines.map(|line| {
            let line = line.unwrap();
            assert!(!line.contains(char::is_control), "{line:?}");
            serde_json::from_str::<Value>(&line).unwrap()
        });
        let first = reports.next().unwrap();
        assert_eq!([&first["state"], &first["progress"]], ["running", TEXT]);
        application.permits.add_permits(1);
        let last = reports.last().unwrap();
        assert_eq!([&last["state"], &last[field]], [state, TEXT]);
        assert_eq!(follow.wait().unwrap().code(), Some(code));
        assert_eq!(broker.json(&format!("job report {handle}")), last);
        wait_for_line(&broker, &handle, field, "FORGED");
    }
    let unknown = broker.run("job report 4:jobs:unknown");
    assert!(
        unknown.code == 3 && unknown.err.contains("4:jobs:unknown"),
        "{unknown:?}"
    );
}

#[test]
fn a_handle_cancels_a_running_job_by_force_and_parts_without() {
    let broker = Broker::start();
    let application = Application::start(&broker, None);
    let cancel =
        |handle: &str, flags: &str| broker.run(&format!("job cancel --handle {handle} {flags}"));

    let running = application.send(&Task::Return {});
    wait_for_line(&broker, &running, "state", "running");
    for (flags, code) in [
        ("--dry-run", 1),
        ("", 1),
        ("--dry-run --force", 0),
        ("--force jobs", 2),
        ("--force", 0),
        ("--dry-run", 3),
        ("", 3),
        ("--forget-key", 0),
    ] {
        let ran = cancel(&running, flags);
        assert_eq!(ran.code, code, "{flags}: {ran:?}");
    }

    let parent = application.send(&Task::Split {});
    wait_for_line(&broker, &parent, "progress", "FORGED");
    application.permits.add_permits(2);
    wait_for_line(&broker, &parent, "parts", "1 of 2 completed, 1 pending");
    assert_eq!(cancel(&parent, "--dry-run").code, 0);
    let cancelled = broker.json(&format!("job cancel --handle {parent}"));
    assert_eq!(cancelled, json!({ "cancelled": true }));
    assert_eq!(broker.run(&format!("job report {parent} --follow")).code, 4);
    for incomplete in ["job cancel", "job cancel jobs"] {
        assert_eq!(broker.run(incomplete).code, 2, "{incomplete}");
    }
}

#[test]
fn a_handle_that_is_too_long_for_a_watch_still_has_a_result() {
    let broker = Broker::start();
    let Application {
        runtime,
        jobs,
        permits,
    } = Application::start(&broker, None);
    permits.add_permits(1);
    let job = TASK
        .job(&Task::Return {})
        .idempotency_key("k".repeat(4_100));
    let handle = runtime.block_on(jobs.send_tracked(job)).unwrap().handle;
    let result = runtime.block_on(jobs.result(&handle, TASK, Duration::from_mins(1)));
    assert_eq!(result.unwrap(), TEXT);
    assert_eq!(broker.json(&format!("job report {handle}"))["result"], TEXT);
}

#[test]
fn the_grant_track_reads_and_cancels_and_sends_nothing() {
    let broker = Broker::start_with(
        tanda_test_support::temp_path(),
        &["--auth-bootstrap-apikey", KEY],
    );
    let handle = Application::start(&broker, Some(KEY)).send(&Task::Return {});
    let created = broker.json(&format!(
        "key create page --grant track:jobs --api-key {KEY}"
    ));
    let login = format!("--api-key {}", created["key"].as_str().unwrap());
    assert_eq!(broker.run(&format!("send jobs x {login}")).code, 1);
    broker.ok(&format!("job cancel --handle {handle} --force {login}"));
    assert_eq!(
        broker.json(&format!("job report {handle} {login}"))["state"],
        "cancelled"
    );
}
