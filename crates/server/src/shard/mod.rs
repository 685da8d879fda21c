//! The shard: the thread that owns the node, and its sync, background and script threads.
//!
//! ```text
//!  connection tasks ──► Inbox ──► shard thread (Node) ──► FlushJob ──► sync thread
//!        ▲                          │      ▲                               │
//!        └───── Mailbox ◄───────────┘      └────────── FlushOutcome ◄──────┘
//! ```
//!
//! This module connects those threads to the connections. It knows no protocols or sockets.

mod broadcaster;
mod dead_letter_log;
mod deferred;
mod dispatch;
mod driver;
mod gather;
mod guard;
mod inbox;
mod mailbox;
mod memory_report;
mod outboxes;
mod pace;
mod pieces;
mod sync;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeSet,
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

use prometheus_client::metrics::histogram::Histogram;
use tanda_engine::{ClusterView, ConnId, Request, VhostId};
use tanda_node::{BackupRefused, BackupSource, Node, NodeStats};
use tanda_session::quota::Ledger;
use tanda_wal::Disk;
use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};

pub(crate) use self::{
    broadcaster::{BroadcastGuard, Broadcaster},
    inbox::InboxLimits,
    mailbox::Mailbox,
};
use self::{
    driver::{Driver, Helpers, Watches},
    guard::abort_on_panic,
    inbox::{Inbox, Taken},
    sync::{Finished, Worker},
};
use crate::{
    alarms::Alarms,
    clock::Clock,
    disk::RealDisk,
    script::{Done, ScriptHost},
    users::Principals,
};

type ShardInbox<D> = Inbox<Finished<D>, Control<D>>;
type ShardTaken<D> = Taken<Finished<D>, Control<D>>;

/// Records that wait for the disk take at most 1/N of the memory limit. Nothing else slows a
/// publisher whose confirms wait for no sync.
const BACKLOG_OF_LIMIT: usize = 8;

/// Longer than any call to a healthy disk.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer than a backup's snapshot takes, even on a very large broker.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(120);

/// A control message to the shard.
enum Control<D: Disk> {
    /// Reports the shard's status.
    Status(oneshot::Sender<ShardStatus>),
    /// Starts a backup.
    Backup(BackupReply<D>),
    /// Announces that the listeners are opening.
    Serving,
}

/// Virtual hosts deleted since startup.
pub(crate) type DeletedVhosts = Arc<BTreeSet<VhostId>>;

/// Receives a backup once it is readable.
type BackupReply<D> = oneshot::Sender<Result<BackupSource<D>, BackupRefused>>;

/// The shard's status.
#[derive(Clone, Debug)]
pub(crate) struct ShardStatus {
    pub(crate) node: NodeStats,
    /// Why the log failed, if it has.
    pub(crate) failed: Option<String>,
    pub(crate) alarms: Alarms,
    /// The durations of flushes, in seconds.
    pub(crate) commits: Histogram,
}

/// A handle to the shard. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Shard {
    inbox: Arc<ShardInbox<RealDisk>>,
    principals: watch::Receiver<Principals>,
    cluster: Option<watch::Receiver<Arc<ClusterView>>>,
    quotas: Arc<Ledger>,
    alarms: watch::Sender<Alarms>,
    deleted_vhosts: watch::Sender<DeletedVhosts>,
    broadcaster: Broadcaster,
    next_conn: Arc<AtomicU64>,
    connection_bytes: Arc<AtomicUsize>,
}

#[derive(Debug)]
pub(crate) struct Threads {
    shard: JoinHandle<()>,
    sync: JoinHandle<()>,
    background: JoinHandle<()>,
    scripts: [JoinHandle<()>; 2],
}

impl Shard {
    /// The counter of all connections' buffers, which count toward `memory.limit`.
    pub(crate) fn connection_bytes(&self) -> Arc<AtomicUsize> {
        Arc::clone(&self.connection_bytes)
    }

    /// Starts the threads.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub(crate) fn start(
        node: Node<RealDisk>,
        clock: Clock,
        limits: InboxLimits,
        script_limits: tanda_script::Limits,
    ) -> io::Result<(Self, Threads)> {
        let inbox = Arc::new(ShardInbox::new(limits));
        let (flusher, sync) = Worker::sync(Arc::clone(&inbox))?;
        let (jobs, background) = Worker::background(Arc::clone(&inbox))?;
        let (script_host, scripts) = ScriptHost::start(script_limits, &script_done(&inbox))?;
        let helpers = Helpers {
            flusher,
            background: jobs,
            scripts: script_host,
        };
        let (publisher, principals) = watch::channel(Principals {
            keys: Arc::clone(node.keys()),
            users: Arc::clone(node.users()),
        });
        let (alarms, _) = watch::channel(Alarms::default());
        let (deleted_vhosts, _) = watch::channel(DeletedVhosts::default());
        let quotas = Arc::<Ledger>::default();
        quotas.set_table(Arc::clone(node.quotas()));
        let connection_bytes = Arc::<AtomicUsize>::default();
        let watches = Watches {
            connection_bytes: Arc::clone(&connection_bytes),
            ledger: Arc::clone(&quotas),
            quotas: Arc::clone(node.quotas()),
            principals: publisher,
            alarms: alarms.clone(),
        };
        let backlog_bytes_max = match usize::try_from(node.stats().memory_limit_bytes) {
            Ok(0) | Err(_) => limits.bytes_max,
            Ok(limit) => limits.bytes_max.min(limit / BACKLOG_OF_LIMIT),
        };
        let driver = Driver::new(
            node,
            watches,
            clock,
            Arc::clone(&inbox),
            helpers,
            backlog_bytes_max,
        );
        let shard = std::thread::Builder::new()
            .name("tanda-shard".to_owned())
            .spawn(move || abort_on_panic("shard", || driver.run()))?;
        let next_conn = Arc::new(AtomicU64::new(1));
        Ok((
            Self {
                inbox,
                principals,
                cluster: None,
                quotas,
                alarms,
                deleted_vhosts,
                broadcaster: Broadcaster::default(),
                next_conn,
                connection_bytes,
            },
            Threads {
                shard,
                sync,
                background,
                scripts,
            },
        ))
    }

    /// Watches the durable API keys and users. A change appears here before its reply is sent.
    pub(crate) fn principals(&self) -> watch::Receiver<Principals> {
        self.principals.clone()
    }

    /// Watches this node's view of its cluster; `None` on a single node.
    pub(crate) fn cluster(&self) -> Option<watch::Receiver<Arc<ClusterView>>> {
        self.cluster.clone()
    }

    /// The durable quotas and their use. A change appears here before its reply is sent.
    pub(crate) const fn quotas(&self) -> &Arc<Ledger> {
        &self.quotas
    }

    pub(crate) const fn alarms(&self) -> &watch::Sender<Alarms> {
        &self.alarms
    }

    /// Watches the virtual hosts deleted since startup.
    pub(crate) fn deleted_vhosts(&self) -> watch::Receiver<DeletedVhosts> {
        self.deleted_vhosts.subscribe()
    }

    /// Announces that a virtual host's deletion is durable, so that its connections close.
    pub(crate) fn mark_vhost_deleted(&self, id: VhostId) {
        self.deleted_vhosts.send_modify(|gone| {
            Arc::make_mut(gone).insert(id);
        });
    }

    /// Wakes all connections when one of the watched values changes.
    pub(crate) const fn broadcaster(&self) -> &Broadcaster {
        &self.broadcaster
    }

    /// Allocates a connection ID.
    pub(crate) fn new_conn(&self) -> ConnId {
        ConnId(self.next_conn.fetch_add(1, Ordering::Relaxed))
    }

    /// Registers a connection's mailbox. Call it before the first request, which must be `Connect`;
    /// `Disconnect` unregisters it.
    pub(crate) fn open(&self, conn: ConnId, mailbox: Arc<Mailbox>) {
        self.inbox.open(conn, mailbox);
    }

    /// Sends requests, leaving the rejected ones in `requests`.
    pub(crate) fn try_send(&self, requests: &mut Vec<Request>) {
        self.inbox.try_send(requests);
    }

    /// Like `try_send`, for a connection's task: [`Self::gather`] batches cheap requests.
    pub(crate) fn try_send_gathered(&self, requests: &mut Vec<Request>) {
        gather::try_send(&self.inbox, requests);
    }

    /// Wakes the shard for cheap requests. Must run while there are connections; never returns.
    pub(crate) async fn gather(self) {
        gather::run(&self.inbox).await;
    }

    /// The shard's status; `None` if it does not reply within [`STATUS_TIMEOUT`].
    pub(crate) async fn snapshot(&self) -> Option<ShardStatus> {
        let (reply, answer) = oneshot::channel();
        self.inbox.ask(Control::Status(reply));
        timeout(STATUS_TIMEOUT, answer).await.ok()?.ok()
    }

    /// A backup of everything confirmed so far, to be read on a thread that may block. `None` if
    /// the shard does not reply within [`BACKUP_TIMEOUT`].
    pub(crate) async fn backup(&self) -> Option<Result<BackupSource<RealDisk>, BackupRefused>> {
        let (reply, answer) = oneshot::channel();
        self.inbox.ask(Control::Backup(reply));
        timeout(BACKUP_TIMEOUT, answer).await.ok()?.ok()
    }

    /// Tells the shard that startup is complete.
    pub(crate) fn note_serving(&self) {
        self.inbox.ask(Control::Serving);
    }

    /// Asks the shard to finish its pending work and exit.
    pub(crate) fn stop(&self) {
        self.inbox.stop();
    }
}

impl Threads {
    /// Waits for all threads, which end after [`Shard::stop`].
    pub(crate) fn join(self) {
        // A panic in these threads has already aborted the process.
        drop(self.shard.join());
        drop(self.sync.join());
        drop(self.background.join());
        for scripts in self.scripts {
            drop(scripts.join());
        }
    }
}

/// Sends script results to the shard as requests that are never rejected.
fn script_done<D: Disk + 'static>(inbox: &Arc<ShardInbox<D>>) -> Done {
    let inbox = Arc::clone(inbox);
    Arc::new(move |job, outcome| {
        let job = Box::new(job);
        let mut requests = vec![Request::ScriptDone { job, outcome }];
        inbox.try_send(&mut requests);
        debug_assert!(requests.is_empty(), "results of scripts are never refused");
    })
}
