//! This node's running and recently ended jobs of one kind. They are kept in memory only.

use std::sync::Arc;

use axum::http::StatusCode;
use parking_lot::{Mutex, MutexGuard};
use tanda_api::redrive::{Job, State};
use tanda_model::{Millis, NodeId, UsageByVhost, VhostId};
use tokio::sync::{Notify, watch};

use super::job_kind::JobKind;
use crate::http::cluster;
use crate::http::protocol::Problem;

const RUNNING_MAX: usize = 16;
/// Lower than the total, so that one tenant cannot use it up.
const RUNNING_PER_VHOST_MAX: usize = 4;
/// Per virtual host, so that a client can read its result however many jobs others run.
const ENDED_MAX: usize = 100;
const KEPT_MS: u64 = 10 * 60 * 1000;
const NODE_SEPARATOR: &str = "-n";

#[derive(Debug)]
pub(crate) struct Jobs {
    kind: JobKind,
    table: Mutex<JobTable>,
}

#[derive(Debug, Default)]
struct JobTable {
    /// Oldest first.
    entries: Vec<Arc<JobEntry>>,
    started: u64,
}

#[derive(Debug)]
pub(crate) struct JobEntry {
    vhost: VhostId,
    pub(crate) status: watch::Sender<Job>,
    pub(crate) cancelled: Notify,
}

/// A registered job that has not started. Dropping it withdraws the job.
pub(crate) struct ReservedJob<'a> {
    jobs: &'a Jobs,
    entry: Arc<JobEntry>,
    is_kept: bool,
}

/// The node that runs the job with this ID, if the ID names one.
pub(crate) fn node_of(id: &str) -> Option<NodeId> {
    id.split_once(NODE_SEPARATOR)?.1.parse().ok().map(NodeId)
}

/// Fails if one of the `running` jobs changes the queue that `new` would change.
pub(crate) fn check_conflict(kind: JobKind, running: &[Job], new: &Job) -> Result<(), Problem> {
    let conflicts = |it: &&Job| it.queue == new.queue && !it.dry_run && !new.dry_run;
    let Some(other) = running.iter().find(conflicts) else {
        return Ok(());
    };
    let terms = kind.terms();
    Err(Problem::new(
        StatusCode::CONFLICT,
        terms.running,
        format!("the {kind} {} of {:?} is running", other.id, other.queue),
        format!(
            "wait for it, or cancel it with `tanda {} QUEUE --cancel`",
            terms.command
        ),
    ))
}

impl Jobs {
    pub(crate) fn new(kind: JobKind) -> Self {
        Self {
            kind,
            table: Mutex::default(),
        }
    }

    /// Registers a job and gives it an ID.
    pub(crate) fn reserve(&self, vhost: VhostId, mut job: Job) -> Result<ReservedJob<'_>, Problem> {
        let mut table = self.table(Millis(job.started_at_ms));
        table.check_room(self.kind, vhost, &job)?;
        table.started += 1;
        // With the time, an ID from before a restart names no new job.
        job.id = format!("{:x}-{}", job.started_at_ms, table.started);
        if let Some(node) = cluster::id_of(&job.node) {
            job.id = format!("{}{NODE_SEPARATOR}{node}", job.id);
        }
        let entry = Arc::new(JobEntry {
            vhost,
            status: watch::Sender::new(job),
            cancelled: Notify::new(),
        });
        table.entries.push(Arc::clone(&entry));
        Ok(ReservedJob {
            jobs: self,
            entry,
            is_kept: false,
        })
    }

    pub(crate) fn of(&self, vhost: VhostId, queue: &str, now: Millis) -> Vec<Arc<JobEntry>> {
        let table = self.table(now);
        let is_of_queue =
            |it: &&Arc<JobEntry>| it.vhost == vhost && it.status.borrow().queue == queue;
        table.entries.iter().filter(is_of_queue).cloned().collect()
    }

    /// The running jobs of a virtual host, except dry runs.
    pub(crate) fn active(&self, vhost: VhostId, now: Millis) -> Vec<Job> {
        let table = self.table(now);
        let running = table
            .entries
            .iter()
            .filter(|it| it.vhost == vhost && it.is_running());
        running
            .map(|it| it.job())
            .filter(|it| !it.dry_run)
            .collect()
    }

    /// The table, without the jobs that are no longer kept.
    fn table(&self, now: Millis) -> MutexGuard<'_, JobTable> {
        let mut table = self.table.lock();
        let mut ended = UsageByVhost::default();
        for entry in &table.entries {
            ended.add(entry.vhost, usize::from(!entry.is_running()));
        }
        table.entries.retain(|it| {
            let Some(ended_at_ms) = it.status.borrow().ended_at_ms else {
                return true;
            };
            let is_excess = ended.of(&it.vhost) > ENDED_MAX;
            ended.remove(&it.vhost, usize::from(is_excess));
            !is_excess && now.0 < ended_at_ms + KEPT_MS
        });
        table
    }
}

impl JobTable {
    fn check_room(&self, kind: JobKind, vhost: VhostId, new: &Job) -> Result<(), Problem> {
        let running = self.entries.iter().filter(|it| it.is_running());
        let in_vhost = running.clone().filter(|it| it.vhost == vhost);
        let in_vhost: Vec<_> = in_vhost.map(|it| it.job()).collect();
        check_conflict(kind, &in_vhost, new)?;
        // Every virtual host can run one job.
        let is_full = running.count() >= RUNNING_MAX && !in_vhost.is_empty();
        if is_full || in_vhost.len() >= RUNNING_PER_VHOST_MAX {
            return Err(Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                kind.terms().too_many,
                format!(
                    "at most {RUNNING_PER_VHOST_MAX} {kind}s run in a virtual host, and \
                     {RUNNING_MAX} in all, on each node"
                ),
                "wait for one to end, or cancel one",
            ));
        }
        Ok(())
    }
}

impl ReservedJob<'_> {
    pub(crate) fn keep(mut self) -> Arc<JobEntry> {
        self.is_kept = true;
        Arc::clone(&self.entry)
    }
}

impl Drop for ReservedJob<'_> {
    fn drop(&mut self) {
        if !self.is_kept {
            let mut table = self.jobs.table.lock();
            table.entries.retain(|it| !Arc::ptr_eq(it, &self.entry));
            // A cancellation may already wait for the job.
            (self.entry.status).send_modify(|it| it.state = State::Cancelled);
        }
    }
}

impl JobEntry {
    pub(crate) fn job(&self) -> Job {
        self.status.borrow().clone()
    }

    fn is_running(&self) -> bool {
        self.status.borrow().state == State::Running
    }

    /// Stops the job after its current step, and waits for that.
    pub(crate) async fn cancel(&self) {
        self.cancelled.notify_one();
        let mut status = self.status.subscribe();
        drop(status.wait_for(|job| job.state != State::Running).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(jobs: &Jobs, vhost: u32, queue: &str) -> Option<Arc<JobEntry>> {
        let job = Job {
            queue: queue.to_owned(),
            state: State::Running,
            ..Job::default()
        };
        jobs.reserve(VhostId(vhost), job)
            .ok()
            .map(ReservedJob::keep)
    }

    #[test]
    fn an_id_names_its_node_and_a_withdrawn_job_frees_its_queue() {
        let jobs = Jobs::new(JobKind::Redrive);
        for (node, id) in [("tanda", None), ("tanda@12", Some(NodeId(12)))] {
            let job = Job {
                node: node.to_owned(),
                state: State::Running,
                ..Job::default()
            };
            let reservation = jobs.reserve(VhostId(0), job).unwrap();
            assert_eq!(node_of(&reservation.entry.job().id), id);
        }
    }

    #[test]
    fn running_jobs_are_limited_per_queue_virtual_host_and_broker() {
        let jobs = Jobs::new(JobKind::Redrive);
        let accepted = |vhost| {
            let queues = ["a", "a", "b", "c", "d", "e"];
            queues.map(|queue| add(&jobs, vhost, queue).is_some())
        };
        for vhost in 0..4 {
            assert_eq!(accepted(vhost), [true, false, true, true, true, false]);
        }
        assert_eq!(accepted(4), [true, false, false, false, false, false]);
    }

    #[test]
    fn ended_jobs_are_kept_briefly() {
        let jobs = Jobs::new(JobKind::Redrive);
        for n in 0..2 * ENDED_MAX {
            let entry = add(&jobs, u32::from(n == 0), "a").unwrap();
            (entry.status).send_modify(|it| (it.state, it.ended_at_ms) = (State::Done, Some(0)));
        }
        add(&jobs, 0, "a").unwrap();
        let kept = |now| jobs.table(Millis(now)).entries.len();
        assert_eq!([kept(KEPT_MS - 1), kept(KEPT_MS)], [ENDED_MAX + 2, 1]);
    }
}
