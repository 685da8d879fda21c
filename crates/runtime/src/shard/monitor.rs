//! The status of this node, for callers that must not send requests to its shard.

use std::{sync::Arc, time::Duration};

use tanda_api::identity::Identity;
use tanda_session::quota::Ledger;
use tanda_wal::Disk as _;
use tokio::{sync::oneshot, time::timeout};

use super::{Control, CounterTotals, Shard, ShardInbox, ShardStatus};
use crate::{host::alarms::Alarms, storage::disk::RealDisk};

/// Longer than any call to a healthy disk.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the status of this node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct NodeMonitor {
    pub(super) shard: Shard,
    pub(super) disk: Arc<RealDisk>,
}

impl NodeMonitor {
    /// `disk` is the log's directory.
    pub const fn new(shard: Shard, disk: Arc<RealDisk>) -> Self {
        Self { shard, disk }
    }

    /// The identity of this process and its cluster.
    pub fn identity(&self) -> Identity {
        self.shard.identity()
    }

    /// The status of all groups on this node; `None` if one does not reply in time.
    pub async fn status(&self) -> Option<ShardStatus> {
        let ask = |inbox: &Arc<ShardInbox<RealDisk>>| {
            let (reply, answer) = oneshot::channel();
            inbox.ask(Control::Status(reply));
            timeout(STATUS_TIMEOUT, answer)
        };
        let (own, replicas): (_, Vec<_>) = (
            ask(&self.shard.inbox),
            self.shard.members.replicas().iter().map(ask).collect(),
        );
        let mut status = own.await.ok()?.ok()?;
        for answer in replicas {
            // A replica that was discarded meanwhile does not answer.
            if let Ok(it) = answer.await.ok()? {
                status.node.add(it.node);
                status.local_alarms = status.local_alarms.or(it.local_alarms);
                status.failed = status.failed.or(it.failed);
            }
        }
        if self.shard.cluster.is_some() {
            let totals = self.totals();
            status.node.reads = totals.reads;
            status.node.read_errors = totals.read_errors;
            status.node.snapshot_failures = totals.snapshot_failures;
        }
        Some(status)
    }

    /// What this node of a cluster has counted since its start.
    pub fn totals(&self) -> CounterTotals {
        self.shard.counters.totals()
    }

    /// The alarms that block this node's publishers.
    pub fn alarms(&self) -> Alarms {
        *self.shard.alarms.borrow()
    }

    /// The durable quotas and their use.
    pub fn quotas(&self) -> &Ledger {
        &self.shard.quotas
    }

    /// The free space for the log. A network file system may block this call.
    pub fn disk_free_bytes(&self) -> Option<u64> {
        self.disk.free_bytes()
    }
}
