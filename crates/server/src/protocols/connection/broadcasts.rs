//! A connection's subscriptions to the state that all connections share.

use std::sync::Arc;

use tanda_model::{ClusterView, ConnId};
use tanda_runtime::{
    credentials::Principals,
    host::alarms::Alarms,
    shard::{BroadcastGuard, DeletedVhosts, Mailbox, Shard},
};
use tokio::sync::watch;

pub(super) struct Broadcasts {
    /// Wakes the task when one of the watch channels below changes.
    _guard: BroadcastGuard,
    /// The current API keys and users.
    pub(super) principals: watch::Receiver<Principals>,
    /// `None` on a single node.
    pub(super) cluster: Option<watch::Receiver<Arc<ClusterView>>>,
    /// Deleted virtual hosts.
    pub(super) deleted_vhosts: watch::Receiver<DeletedVhosts>,
    /// The deleted virtual hosts that this task has already seen.
    pub(super) gone: DeletedVhosts,
    pub(super) alarms: watch::Receiver<Alarms>,
    /// Whether the process is shutting down.
    pub(super) stop: watch::Receiver<bool>,
}

impl Broadcasts {
    /// The cluster's view and the stop signal count as changed, so that the first check reads them.
    pub(super) fn subscribe(
        shard: &Shard,
        conn: ConnId,
        mailbox: &Arc<Mailbox>,
        mut stop: watch::Receiver<bool>,
    ) -> Self {
        // Subscribe before reading any state that may change.
        let guard = shard.broadcaster().listen(conn, Arc::clone(mailbox));
        stop.mark_changed();
        let mut cluster = shard.cluster();
        cluster.iter_mut().for_each(watch::Receiver::mark_changed);
        let mut deleted_vhosts = shard.deleted_vhosts();
        let gone = Arc::clone(&deleted_vhosts.borrow_and_update());
        Self {
            _guard: guard,
            principals: shard.principals(),
            cluster,
            deleted_vhosts,
            gone,
            alarms: shard.alarms().subscribe(),
            stop,
        }
    }
}
