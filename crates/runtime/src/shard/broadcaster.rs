//! Wakes every connection on a broker-wide change: API keys and users, deleted virtual hosts,
//! alarms, the cluster's leader, or shutdown.
//!
//! One task watches for these changes, so that a connection only waits on its mailbox. Waiting on
//! four more channels cost a tenth of an Amaquet command's CPU time.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use tanda_model::{ClusterView, ConnId};
use tokio::sync::watch;

use super::{Shard, mailbox::Mailbox};

/// The set of connections to wake. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Broadcaster {
    mailboxes: Arc<Mutex<BTreeMap<ConnId, Arc<Mailbox>>>>,
}

/// Keeps a connection subscribed until dropped.
#[derive(Debug)]
pub struct BroadcastGuard {
    broadcaster: Broadcaster,
    conn: ConnId,
}

impl Broadcaster {
    /// Subscribes a connection. It must check for earlier changes itself.
    pub fn listen(&self, conn: ConnId, mailbox: Arc<Mailbox>) -> BroadcastGuard {
        self.mailboxes.lock().insert(conn, mailbox);
        BroadcastGuard {
            broadcaster: self.clone(),
            conn,
        }
    }

    /// Wakes all connections on each change.
    pub async fn run(self, shard: Shard, mut stop: watch::Receiver<bool>) {
        let mut principals = shard.principals();
        let mut deleted_vhosts = shard.deleted_vhosts();
        let mut alarms = shard.alarms().subscribe();
        let mut cluster = shard.cluster();
        loop {
            // A change after this point wakes the connections again.
            let seen = cluster.as_ref().map(|it| Arc::clone(&it.borrow()));
            self.wake_all();
            tokio::select! {
                Ok(()) = principals.changed() => {}
                Ok(()) = deleted_vhosts.changed() => {}
                Ok(()) = alarms.changed() => {}
                Some(()) = leader_or_state_changed(cluster.as_mut().zip(seen)) => {}
                Ok(()) = stop.changed() => {}
                else => return,
            }
        }
    }

    fn wake_all(&self) {
        for mailbox in self.mailboxes.lock().values() {
            mailbox.call();
        }
    }
}

/// Ignores the changes of a view's details, which are frequent.
async fn leader_or_state_changed(
    cluster: Option<(&mut watch::Receiver<Arc<ClusterView>>, Arc<ClusterView>)>,
) -> Option<()> {
    let (cluster, seen) = cluster?;
    let differs =
        |view: &Arc<ClusterView>| (view.leader, &view.own_state) != (seen.leader, &seen.own_state);
    cluster.wait_for(differs).await.ok().map(drop)
}

impl Drop for BroadcastGuard {
    fn drop(&mut self) {
        self.broadcaster.mailboxes.lock().remove(&self.conn);
    }
}
