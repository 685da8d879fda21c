//! Wakes every connection on a broker-wide change: API keys and users, deleted virtual hosts,
//! alarms, or shutdown.
//!
//! One task watches for these changes, so that a connection only waits on its mailbox. Waiting on
//! four more channels cost a tenth of an Amaquet command's CPU time.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use tanda_engine::ConnId;
use tokio::sync::watch;

use super::{
    Shard,
    mailbox::{Mailbox, lock},
};

/// The set of connections to wake. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Crier {
    mailboxes: Arc<Mutex<BTreeMap<ConnId, Arc<Mailbox>>>>,
}

/// Keeps a connection subscribed until dropped.
#[derive(Debug)]
pub(crate) struct Listener {
    crier: Crier,
    conn: ConnId,
}

impl Crier {
    /// Subscribes a connection. It must check for earlier changes itself.
    pub(crate) fn listen(&self, conn: ConnId, mailbox: Arc<Mailbox>) -> Listener {
        lock(&self.mailboxes).insert(conn, mailbox);
        Listener {
            crier: self.clone(),
            conn,
        }
    }

    /// Wakes all connections on each change.
    pub(crate) async fn run(self, shard: Shard, mut stop: watch::Receiver<bool>) {
        let mut principals = shard.principals();
        let mut vhosts_gone = shard.vhosts_gone();
        let mut alarms = shard.alarms().subscribe();
        loop {
            tokio::select! {
                Ok(()) = principals.changed() => {}
                Ok(()) = vhosts_gone.changed() => {}
                Ok(()) = alarms.changed() => {}
                Ok(()) = stop.changed() => {}
                else => return,
            }
            self.call_all();
        }
    }

    fn call_all(&self) {
        for mailbox in lock(&self.mailboxes).values() {
            mailbox.call();
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        lock(&self.crier.mailboxes).remove(&self.conn);
    }
}
