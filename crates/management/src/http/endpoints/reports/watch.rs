//! Sends one job's report whenever it has changed.

use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use axum::http::StatusCode;
use parking_lot::Mutex;
use tanda_api::report::{JobReport, WatchEvent};
use tanda_model::VhostInfo;
use tokio::{
    sync::{Notify, Semaphore, mpsc},
    time::{Interval, sleep},
};

use super::compose::{Composer, Source};
use super::handle::{Access, Handle};
use crate::http::auth::{AuthContext, scope::audit_name};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The parts of a continuation can change its counts thousands of times in a second.
const CONTINUATION_PAUSE: Duration = Duration::from_millis(10);
/// No feed lists an untracked job, or a change of a batch that no part causes.
const POLL_MIN: Duration = Duration::from_millis(20);
const UNTRACKED_POLL_MAX: Duration = Duration::from_secs(1);
const CONTINUATION_POLL_MAX: Duration = Duration::from_secs(30);

/// What the watches of one connection share.
pub(super) struct Watcher {
    pub(super) state: Arc<ApiState>,
    pub(super) auth: Mutex<AuthContext>,
    pub(super) vhost: VhostInfo,
    /// Limits the reports that wait for a slow client.
    pub(super) reads: Semaphore,
    /// Limits the rate of the reads that no feed has caused.
    pub(super) polls: tokio::sync::Mutex<Interval>,
    pub(super) lines: mpsc::Sender<Vec<u8>>,
    pub(super) hasher: RandomState,
}

impl Watcher {
    pub(super) async fn watch(&self, id: u64, handle: Result<Handle, Problem>) {
        let outcome = match handle {
            Ok(handle) => self.follow(id, &handle).await,
            Err(problem) => Err(problem),
        };
        if let Err(problem) = outcome {
            let event = WatchEvent {
                id,
                report: None,
                status: Some(problem.status.as_u16()),
                error: Some(problem.to_error()),
            };
            drop(self.lines.send(line(&event)).await);
        }
    }

    async fn follow(&self, id: u64, handle: &Handle) -> Result<(), Problem> {
        let wake = Arc::new(Notify::new());
        let mut composer = Composer::new(&self.state, Some(&wake));
        let (mut sent, mut poll) = (None, POLL_MIN);
        loop {
            let permit = self.reads.acquire().await;
            // An idle watch must not keep the memory of a read.
            let report = Box::pin(composer.report(handle, self.access(handle)?)).await;
            let is_final = match report {
                Ok(report) => self.send(id, report, &mut sent).await,
                Err(problem) if is_transient(&problem) => {
                    drop(permit);
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
                Err(problem) => return Err(problem),
            };
            drop(permit);
            let poll_max = match composer.source {
                _ if is_final => return Ok(()),
                Source::Job => {
                    wake.notified().await;
                    continue;
                }
                Source::Continuation => CONTINUATION_POLL_MAX,
                Source::Untracked => UNTRACKED_POLL_MAX,
            };
            sleep(CONTINUATION_PAUSE).await;
            poll = tokio::select! {
                () = wake.notified() => POLL_MIN,
                () = Box::pin(self.wait_to_poll(poll)) => poll_max.min(poll * 2),
            };
        }
    }

    async fn wait_to_poll(&self, delay: Duration) {
        sleep(delay).await;
        self.polls.lock().await.tick().await;
    }

    /// Sends a report unless `sent` has its hash, and returns whether it is final.
    async fn send(&self, id: u64, report: JobReport, sent: &mut Option<u64>) -> bool {
        let is_final = report.state.is_final();
        let line = line(&WatchEvent {
            id,
            report: Some(report),
            ..WatchEvent::default()
        });
        if is_final || sent.replace(self.hasher.hash_one(&line)) != *sent {
            drop(self.lines.send(line).await);
        }
        is_final
    }

    fn access(&self, handle: &Handle) -> Result<Access, Problem> {
        let (auth, vhost, queue) = (self.auth.lock(), &self.vhost.name, &handle.queue.name);
        match Access::of(&auth.principal, vhost, queue) {
            Access::None => {
                (auth.check(false, "WatchReport", &audit_name(vhost, queue))).map(|()| Access::None)
            }
            access @ (Access::State | Access::Report | Access::Queue) => Ok(access),
        }
    }
}

fn is_transient(problem: &Problem) -> bool {
    problem.status == StatusCode::SERVICE_UNAVAILABLE && problem.code != "unreadable"
}

fn line(event: &WatchEvent) -> Vec<u8> {
    let mut line = serde_json::to_vec(event).unwrap_or_default();
    line.push(b'\n');
    line
}
