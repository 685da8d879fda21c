//! The threads for blocking disk work: one syncs the log, and one runs low-priority jobs.

use std::{
    io,
    sync::{
        Arc,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use bytes::Bytes;
use tanda_node::{BackgroundJob, BackgroundOutcome};
use tanda_wal::{Disk, FlushJob, FlushOutcome};
use tokio::sync::OwnedSemaphorePermit;

use super::{ShardInbox, guard::abort_on_panic, readers::Completion};
use crate::cluster::group_dirs::ReplicaFailure;
use tanda_cluster::Handoff;
use tanda_model::{GroupId, LinkReport};

/// After a job, the background thread rests this many times as long as the job took, which leaves
/// most of the disk's time to the log.
const REST_PER_WORK: u32 = 4;
/// Minimum rest. Even on a fast disk, a burst of background writes delays the log. This caps
/// snapshot writes at 60 MiB/s.
const REST_MIN: Duration = Duration::from_millis(2);
/// Maximum rest, so that one disk stall does not cause a long pause.
const REST_MAX: Duration = Duration::from_millis(20);

/// What another thread passes to the shard, ahead of any requests.
pub(crate) enum Finished<D: Disk> {
    /// With the time that the flush took.
    Flush(FlushOutcome<D>, Duration),
    Background(BackgroundOutcome<D>),
    Fetch(Completion),
    /// A packet from another node, with its share of the memory for such packets.
    Packet(Bytes, OwnedSemaphorePermit),
    /// The node at this address has closed its link and refuses a new one.
    PeerClosed(String),
    /// What the links have observed about each dialed address.
    LinkReports(Vec<(Arc<str>, LinkReport)>),
    /// Messages from another member of this node.
    Handoffs(Vec<Handoff>),
    ReplicaFailed(GroupId, ReplicaFailure),
}

/// A handle to a worker thread. Dropping it stops the thread.
#[derive(Debug)]
pub(super) struct Worker<J> {
    jobs: SyncSender<J>,
}

impl<D: Disk> Worker<FlushJob<D>> {
    /// Starts the sync thread; outcomes go to `inbox`.
    pub(super) fn sync(inbox: Arc<ShardInbox<D>>) -> io::Result<(Self, JoinHandle<()>)> {
        spawn("sync", move |work: Receiver<FlushJob<D>>| {
            for job in work {
                let began = Instant::now();
                inbox.finished(Finished::Flush(job.run(), began.elapsed()));
            }
        })
    }
}

impl<D: Disk> Worker<BackgroundJob<D>> {
    /// Starts the background thread; outcomes go to `inbox`.
    pub(super) fn background(inbox: Arc<ShardInbox<D>>) -> io::Result<(Self, JoinHandle<()>)> {
        spawn("background", move |work: Receiver<BackgroundJob<D>>| {
            for job in work {
                let began = Instant::now();
                let is_urgent = job.is_urgent;
                let outcome = job.run();
                let rest = (began.elapsed() * REST_PER_WORK).clamp(REST_MIN, REST_MAX);
                inbox.finished(Finished::Background(outcome));
                if !is_urgent {
                    std::thread::sleep(rest);
                }
            }
        })
    }
}

impl<J> Worker<J> {
    /// Submits a job. Its outcome arrives through the inbox.
    pub(super) fn begin(&self, job: J) {
        // The thread exits only after this sender is dropped.
        let sent = self.jobs.send(job);
        debug_assert!(sent.is_ok(), "a worker thread is gone");
    }
}

pub(super) fn spawn<J: Send + 'static>(
    name: &'static str,
    run: impl FnOnce(Receiver<J>) + Send + 'static,
) -> io::Result<(Worker<J>, JoinHandle<()>)> {
    // A worker has at most one job.
    let (jobs, work) = sync_channel(1);
    let thread = std::thread::Builder::new()
        .name(format!("tanda-{name}"))
        .spawn(move || abort_on_panic(name, || run(work)))?;
    Ok((Worker { jobs }, thread))
}
