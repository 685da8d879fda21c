//! Tracked jobs have a state in every phase of an upgrade, and a result after `finalize`.

use serde::{Deserialize, Serialize};
use tanda_client::{
    Shutdown,
    jobs::{Definition, JobError, JobState, Jobs},
};
use tanda_test_support::{PATIENCE, wait_for};
use tokio::runtime::Runtime;

use crate::cli::broker::Broker;

#[derive(Serialize, Deserialize)]
struct Question {}

const ANSWER: Definition<Question, u32> = Definition::new("answer").queue("tracked").returns();

pub(super) fn check(node: &Broker, is_finalized: bool) {
    let runtime = Runtime::new().unwrap();
    let jobs = Jobs::builder().url(&node.http).build().unwrap();
    // A leader may be moving.
    let send = || {
        let send = || runtime.block_on(jobs.send_tracked(ANSWER.job(&Question {})));
        wait_for("a tracked send", || send().ok()).handle
    };
    let (cancelled, completed) = (send(), send());
    let state = wait_for("a state", || runtime.block_on(jobs.status(&completed)).ok());
    assert_eq!(state, JobState::Waiting);
    wait_for("a cancellation", || {
        runtime.block_on(jobs.force_cancel(&cancelled)).ok()
    });
    let worker = jobs.worker().handle(ANSWER, |_| async { Ok(42) });
    let shutdown = Shutdown::new();
    let worker = runtime.spawn(worker.run_with(shutdown.clone()));
    let wait = |handle| runtime.block_on(jobs.wait(handle, PATIENCE)).unwrap();
    assert_eq!(wait(&completed), JobState::Completed);
    assert_eq!(wait(&cancelled), JobState::Cancelled);
    match runtime.block_on(jobs.result(&completed, ANSWER, PATIENCE)) {
        Ok(42) if is_finalized => {}
        Err(JobError::NoResult(_)) if !is_finalized => {}
        other => panic!("{other:?}"),
    }
    shutdown.stop(PATIENCE);
    runtime.block_on(worker).unwrap().unwrap();
}
