//! The shard: the thread that owns the node, and its sync, background, reader and script threads.
//!
//! ```text
//!  connection tasks ──► Inbox ──► shard thread (Node) ──► FlushJob ──► sync thread
//!        ▲                          │      ▲                               │
//!        └───── Mailbox ◄───────────┘      └────────── FlushOutcome ◄──────┘
//! ```
//!
//! This module connects those threads to the connections. It knows no protocols or sockets.

pub(crate) mod backup;
mod broadcaster;
pub mod compaction;
mod counters;
mod dead_letter_log;
mod deferred;
mod dispatch;
mod driver;
mod flush_delay;
mod gather;
mod guard;
mod inbox;
mod instance;
mod lease;
mod mailbox;
mod member_dispatch;
mod member_driver;
mod members;
mod memory_report;
mod meta_context;
mod monitor;
mod outboxes;
mod pace;
mod pieces;
mod readers;
mod relay;
mod replicas;
pub mod script;
mod store_report;
mod sync;
#[cfg(test)]
mod tests;
mod watches;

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

use bytes::Bytes;
use prometheus_client::metrics::histogram::Histogram;
use tanda_api::identity::Identity;
use tanda_cluster::{BackupOwner, BackupPacket, BackupPhase, Member, Packet, PhaseResult};
use tanda_model::{ClusterView, ConnId, GroupId, LinkReport, Request, VhostId};
use tanda_node::{BackupSource, CompactionStatus, Node, NodeStats, Tables};
use tanda_session::quota::Ledger;
use tanda_wal::Disk;
use tokio::{
    sync::{Semaphore, oneshot, watch},
    time::timeout,
};

use self::{
    backup::transfers::Transfers,
    counters::NodeCounters,
    driver::{Driver, Helpers},
    guard::abort_on_panic,
    inbox::{Inbox, Taken},
    member_driver::{MemberDriver, MemberKind, NodeContext},
    members::Members,
    meta_context::MetaContext,
    replicas::Replicas,
    script::{JobCallback, ScriptHost},
    sync::{Finished, Worker},
    watches::Watches,
};
pub use self::{
    broadcaster::BroadcastGuard, counters::Monotonic, lease::SharedLease, mailbox::Mailbox,
    monitor::NodeMonitor,
};
pub use self::{broadcaster::Broadcaster, counters::CounterTotals, inbox::InboxLimits};
use crate::{
    clock::Clock,
    cluster::{
        group_dirs::GroupDirs,
        link,
        rpc::{Rpc, RpcPacket},
    },
    credentials::Principals,
    host::{alarms::Alarms, random},
    storage::disk::RealDisk,
};

type ShardInbox<D> = Inbox<Finished<D>, Control<D>>;
type ShardTaken<D> = Taken<Finished<D>, Control<D>>;

/// The memory for packets that wait for the shard. Small ones have their own, so that heartbeats
/// never wait for entries.
const PACKET_BYTES_MAX: u32 = 32 << 20;
const SMALL_PACKET_BYTES: u32 = 8 << 10;

/// Longer than a backup's snapshot takes, even on a very large broker.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(120);

/// A control message to the shard.
enum Control<D: Disk> {
    /// Reports the shard's status.
    Status(oneshot::Sender<ShardStatus>),
    /// Starts a phase of a backup.
    Backup(BackupOwner, BackupPhase, BackupReply<D>),
    /// Announces that the listeners are opening.
    Serving,
    /// Looks up a virtual host in the node's own state.
    FindVhost(String, oneshot::Sender<Option<VhostId>>),
    /// Starts a compaction.
    Compact,
    /// Reports the status of the newest compaction.
    Compaction(oneshot::Sender<Option<CompactionStatus>>),
    /// Hands over the leadership of the cluster.
    Leave,
}

/// Virtual hosts deleted since startup.
pub type DeletedVhosts = Arc<BTreeSet<VhostId>>;

/// Receives the result of a backup's phase.
type BackupReply<D> = oneshot::Sender<PhaseResult<D>>;

/// The shard's status.
#[derive(Clone, Debug)]
pub struct ShardStatus {
    /// The statistics of the engines and logs.
    pub node: NodeStats,
    /// Why the log failed, if it has.
    pub failed: Option<String>,
    /// The alarms of all nodes, which block this node's publishers.
    pub alarms: Alarms,
    /// The alarms that this node causes.
    pub local_alarms: Alarms,
    /// The durations of the flushes of all groups, in seconds.
    pub commits: Histogram,
}

/// A handle to the shard. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Shard {
    instance: instance::Instance,
    /// These are `None` on a single node with one shard.
    pub lease: Option<Arc<SharedLease>>,
    relay: Option<Arc<relay::Relay>>,
    inbox: Arc<ShardInbox<RealDisk>>,
    principals: watch::Receiver<Principals>,
    cluster: Option<watch::Receiver<Arc<ClusterView>>>,
    /// Empty on a single node with one shard.
    members: Arc<Members>,
    counters: Arc<NodeCounters>,
    /// `None` on a single node with one shard.
    transfers: Option<Arc<Transfers>>,
    /// `None` on a single node with one shard.
    rpc: Option<Arc<Rpc>>,
    /// For small packets and for large ones.
    packet_memory: [Arc<Semaphore>; 2],
    quotas: Arc<Ledger>,
    alarms: watch::Sender<Alarms>,
    deleted_vhosts: watch::Sender<DeletedVhosts>,
    broadcaster: Broadcaster,
    next_conn: Arc<AtomicU64>,
    connection_bytes: Arc<AtomicUsize>,
}

/// The shard thread and its helpers.
#[derive(Debug)]
pub struct Threads(Vec<JoinHandle<()>>);

impl Shard {
    /// The identity of this process and its cluster.
    pub fn identity(&self) -> Identity {
        let view = self.cluster.as_ref().map(|it| Arc::clone(&it.borrow()));
        self.instance.identity(view.as_deref())
    }

    /// The counter of all connections' buffers, which count toward `memory.limit`.
    pub fn connection_bytes(&self) -> Arc<AtomicUsize> {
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
        let (shard, watches) = Self::new(limits, node.tables(), 1);
        let backlog_bytes_max = limits.backlog_bytes_max(node.stats().memory_limit_bytes);
        let threads = Threads::spawn(&shard.inbox, script_limits, move |inbox, helpers| {
            Driver::new(node, watches, clock, inbox, helpers, backlog_bytes_max).run();
        })?;
        Ok((shard, threads))
    }

    /// Like [`Self::start`], for a cluster's node. `send` takes its packets, and must not block.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub(crate) fn start_member(
        member: Member<RealDisk>,
        groups: GroupDirs,
        send: Arc<dyn Fn(Packet) + Send + Sync>,
        clock: Clock,
        limits: InboxLimits,
        script_limits: tanda_script::Limits,
    ) -> io::Result<(Self, Threads)> {
        // Operators see the connections of all nodes, so their IDs should differ.
        let prefix = u64::try_from(random::u128() >> 104).unwrap_or(0) << 40;
        let (mut shard, watches) = Self::new(limits, member.tables(), prefix + 1);
        let relay = Arc::clone(shard.relay.insert(Arc::new(relay::Relay::new(send))));
        let send = relay.sender();
        let (view, cluster) = watch::channel(Arc::clone(member.view()));
        shard.transfers = Some(Arc::new(Transfers::new(Arc::clone(&send), cluster.clone())));
        shard.rpc = Some(Arc::new(Rpc::new(Arc::clone(&send), cluster.clone())));
        shard.cluster = Some(cluster);
        let node = NodeContext {
            send,
            members: Arc::clone(&shard.members),
            counters: Arc::clone(&shard.counters),
            commits: pace::histogram(),
            alarms: shard.alarms.clone(),
            connection_bytes: shard.connection_bytes(),
            clock,
            limits,
            script_limits,
        };
        let kind = MemberKind::Meta(Box::new(MetaContext {
            watches,
            relay,
            lease: Arc::clone(shard.lease.insert(Arc::default())),
            view,
            deleted_vhosts: shard.deleted_vhosts.clone(),
            replicas: Replicas::new(node.clone(), groups),
        }));
        let handle = shard.members.add(GroupId::META, Arc::clone(&shard.inbox));
        let threads = Threads::spawn(&shard.inbox, script_limits, move |_, helpers| {
            MemberDriver::new(member, node, kind, handle, helpers).run();
        })?;
        Ok((shard, threads))
    }

    fn new(limits: InboxLimits, tables: Tables<'_>, first_conn: u64) -> (Self, Watches) {
        let (publisher, principals) = watch::channel(Principals::from(tables));
        let shard = Self {
            instance: instance::Instance::random(),
            lease: None,
            relay: None,
            inbox: Arc::new(ShardInbox::new(limits)),
            principals,
            quotas: Arc::default(),
            alarms: watch::Sender::default(),
            deleted_vhosts: watch::Sender::default(),
            broadcaster: Broadcaster::default(),
            next_conn: Arc::new(AtomicU64::new(first_conn)),
            connection_bytes: Arc::default(),
            cluster: None,
            members: Arc::default(),
            counters: Arc::default(),
            transfers: None,
            rpc: None,
            packet_memory: [(); 2].map(|()| Arc::new(Semaphore::new(PACKET_BYTES_MAX as usize))),
        };
        shard.quotas.set_table(Arc::clone(tables.quotas));
        let watches = Watches {
            connection_bytes: shard.connection_bytes(),
            ledger: Arc::clone(&shard.quotas),
            quotas: Arc::clone(tables.quotas),
            principals: publisher,
            alarms: shard.alarms.clone(),
        };
        (shard, watches)
    }

    /// Passes on a packet from another node. Waits while the shard is behind.
    pub(crate) async fn on_packet(&self, packet: Bytes) {
        if self.relay.as_ref().is_some_and(|it| it.pass_on(&packet)) {
            return;
        }
        if let Some((transfers, packet)) = self.transfers().zip(BackupPacket::decode(&packet)) {
            return transfers.on_packet(self, packet);
        }
        if let Some((rpc, packet)) = self.rpc().zip(RpcPacket::decode(&packet)) {
            return rpc.on_packet(packet);
        }
        let Some(inbox) = self.members.inbox(Packet::group_of(&packet)) else {
            return;
        };
        let bytes = u32::try_from(packet.len()).unwrap_or(u32::MAX);
        let [small, large] = &self.packet_memory;
        let memory = Arc::clone(if bytes <= SMALL_PACKET_BYTES {
            small
        } else {
            large
        });
        let bytes = bytes.clamp(SMALL_PACKET_BYTES / 8, PACKET_BYTES_MAX);
        if let Ok(permit) = memory.acquire_many_owned(bytes).await {
            inbox.finished(Finished::Packet(packet, permit));
        }
    }

    /// Hands the leadership to another node, if possible, and starts no more elections.
    pub fn leave(&self) {
        self.inbox.ask(Control::Leave);
        self.members
            .replicas()
            .iter()
            .for_each(|it| it.ask(Control::Leave));
    }

    /// The virtual host with this name in the node's own state, which needs no quorum.
    pub async fn find_vhost(&self, name: &str) -> Option<VhostId> {
        let (reply, answer) = oneshot::channel();
        self.inbox.ask(Control::FindVhost(name.to_owned(), reply));
        answer.await.ok()?
    }

    /// Watches the durable API keys and users. A change appears here before its reply is sent.
    pub fn principals(&self) -> watch::Receiver<Principals> {
        self.principals.clone()
    }

    /// Watches this node's view of its cluster; `None` on a single node.
    pub fn cluster(&self) -> Option<watch::Receiver<Arc<ClusterView>>> {
        self.cluster.clone()
    }

    /// The durable quotas and their use. A change appears here before its reply is sent.
    pub const fn quotas(&self) -> &Arc<Ledger> {
        &self.quotas
    }

    /// The alarms that block this node's publishers.
    pub const fn alarms(&self) -> &watch::Sender<Alarms> {
        &self.alarms
    }

    /// Watches the virtual hosts deleted since startup.
    pub fn deleted_vhosts(&self) -> watch::Receiver<DeletedVhosts> {
        self.deleted_vhosts.subscribe()
    }

    /// Announces that a virtual host's deletion is durable, so that its connections close.
    pub(crate) fn mark_vhost_deleted(&self, id: VhostId) {
        self.deleted_vhosts.send_modify(|gone| {
            Arc::make_mut(gone).insert(id);
        });
    }

    /// Wakes all connections when one of the watched values changes.
    pub const fn broadcaster(&self) -> &Broadcaster {
        &self.broadcaster
    }

    /// Allocates a connection ID.
    pub fn new_conn(&self) -> ConnId {
        ConnId(self.next_conn.fetch_add(1, Ordering::Relaxed))
    }

    /// Registers a connection's mailbox. Call it before the first request, which must be `Connect`;
    /// `Disconnect` unregisters it.
    pub fn open(&self, conn: ConnId, mailbox: Arc<Mailbox>) {
        self.inbox.open(conn, mailbox);
    }

    /// Sends requests, leaving the rejected ones in `requests`.
    pub fn try_send(&self, requests: &mut Vec<Request>) {
        self.inbox.try_send(requests);
    }

    /// Like `try_send`, for a connection's task: [`Self::gather`] batches cheap requests.
    pub fn try_send_gathered(&self, requests: &mut Vec<Request>) {
        gather::try_send(&self.inbox, requests);
    }

    /// Wakes the shard for cheap requests. Must run while there are connections; never returns.
    pub async fn gather(self) {
        gather::run(&self.inbox).await;
    }

    /// Runs a phase of a backup on this node's replica. The last returns the source, to be read on
    /// a thread that may block.
    pub(crate) async fn backup(
        &self,
        group: GroupId,
        owner: &BackupOwner,
        phase: BackupPhase,
    ) -> Result<Option<BackupSource<RealDisk>>, String> {
        let inbox = self.inbox_of(group).ok_or("the node has no replica")?;
        let (reply, answer) = oneshot::channel();
        inbox.ask(Control::Backup(owner.clone(), phase, reply));
        match timeout(BACKUP_TIMEOUT, answer).await {
            Ok(Ok(result)) => result.map_err(|refused| refused.to_string()),
            Ok(Err(_)) | Err(_) => Err("the node is stopping or does not respond".to_owned()),
        }
    }

    /// Whether this node runs a member of the group.
    pub(crate) fn has_member(&self, group: GroupId) -> bool {
        self.inbox_of(group).is_some()
    }

    fn inbox_of(&self, group: GroupId) -> Option<Arc<ShardInbox<RealDisk>>> {
        let own = group.is_meta().then(|| Arc::clone(&self.inbox));
        own.or_else(|| self.members.inbox(group))
    }

    /// The backups that pass between this node and others.
    pub(crate) const fn transfers(&self) -> Option<&Arc<Transfers>> {
        self.transfers.as_ref()
    }

    /// The calls between this node and others.
    pub const fn rpc(&self) -> Option<&Arc<Rpc>> {
        self.rpc.as_ref()
    }

    /// Tells the shard that startup is complete.
    pub fn note_serving(&self) {
        self.inbox.ask(Control::Serving);
    }

    /// Asks the shard to finish its pending work and exit.
    pub fn stop(&self) {
        self.inbox.stop();
    }
}

impl link::Receiver for Shard {
    fn on_packet(&self, packet: Bytes) -> impl Future<Output = ()> + Send {
        Self::on_packet(self, packet)
    }
}

impl link::Observer for Shard {
    fn view(&self) -> Arc<ClusterView> {
        let view = self.cluster.as_ref().map(|it| Arc::clone(&it.borrow()));
        view.unwrap_or_default()
    }

    fn on_peer_closed(&self, address: &str) {
        for inbox in self.members.replicas().iter().chain([&self.inbox]) {
            inbox.finished(Finished::PeerClosed(address.to_owned()));
        }
    }

    fn on_reports(&self, reports: Vec<(Arc<str>, LinkReport)>) {
        self.inbox
            .finished_without_waking(Finished::LinkReports(reports));
    }
}

impl Threads {
    /// Starts the helper threads, and the shard thread, which runs `drive`.
    fn spawn(
        inbox: &Arc<ShardInbox<RealDisk>>,
        script_limits: tanda_script::Limits,
        drive: impl FnOnce(Arc<ShardInbox<RealDisk>>, Helpers<RealDisk>) + Send + 'static,
    ) -> io::Result<Self> {
        let (helpers, mut threads) = Self::helpers(inbox, script_limits)?;
        let inbox = Arc::clone(inbox);
        let shard = std::thread::Builder::new()
            .name("tanda-shard".to_owned())
            .spawn(move || abort_on_panic("shard", || drive(inbox, helpers)))?;
        threads.0.push(shard);
        Ok(threads)
    }

    fn helpers(
        inbox: &Arc<ShardInbox<RealDisk>>,
        script_limits: tanda_script::Limits,
    ) -> io::Result<(Helpers<RealDisk>, Self)> {
        let (flusher, sync) = Worker::sync(Arc::clone(inbox))?;
        let (background, jobs) = Worker::background(Arc::clone(inbox))?;
        let (scripts, script_threads) = ScriptHost::start(script_limits, &script_done(inbox))?;
        let threads = [sync, jobs].into_iter().chain(script_threads);
        Ok((
            Helpers {
                flusher,
                background,
                readers: readers::Readers::new(Arc::clone(inbox)),
                scripts,
            },
            Self(threads.collect()),
        ))
    }

    /// Waits for all threads, which end after [`Shard::stop`].
    pub fn join(self) {
        // A panic in these threads has already aborted the process.
        self.0.into_iter().for_each(|it| drop(it.join()));
    }
}

/// Sends script results to the shard as requests that are never rejected.
fn script_done<D: Disk + 'static>(inbox: &Arc<ShardInbox<D>>) -> JobCallback {
    let inbox = Arc::clone(inbox);
    Arc::new(move |job, outcome| {
        let job = Box::new(job);
        let mut requests = vec![Request::ScriptDone { run: job, outcome }];
        inbox.try_send(&mut requests);
        debug_assert!(requests.is_empty(), "results of scripts are never refused");
    })
}
