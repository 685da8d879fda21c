//! State that the shard shares with all connections.

use std::sync::{Arc, atomic};

use tanda_model::QuotaTable;
use tanda_node::{Node, Tables};
use tanda_session::quota::Ledger;
use tanda_wal::Disk;
use tokio::sync::watch;

use crate::{credentials::Principals, host::alarms::Alarms, shard::script::ScriptHost};

#[derive(Debug)]
pub(super) struct Watches {
    /// The durable API keys and users.
    pub(super) principals: watch::Sender<Principals>,
    pub(super) alarms: watch::Sender<Alarms>,
    /// The size of their buffers.
    pub(super) connection_bytes: Arc<atomic::AtomicUsize>,
    pub(super) ledger: Arc<Ledger>,
    /// The table that the ledger has.
    pub(super) quotas: Arc<QuotaTable>,
}

impl Watches {
    /// Must run before events are delivered, so that a revocation is in effect when its reply
    /// arrives.
    pub(super) fn publish(&mut self, tables: Tables<'_>) {
        let Tables {
            keys,
            users,
            quotas,
            exchanges,
            vhosts,
        } = tables;
        self.ledger.set_vhost_count(vhosts);
        if !Arc::ptr_eq(&self.quotas, quotas) {
            self.quotas = Arc::clone(quotas);
            self.ledger.set_table(Arc::clone(quotas));
        }
        let (is_known, has_exchanges) = {
            let known = self.principals.borrow();
            (
                Arc::ptr_eq(&known.keys, keys) && Arc::ptr_eq(&known.users, users),
                known.exchanges.as_ref().map(Arc::as_ptr) == exchanges.map(Arc::as_ptr),
            )
        };
        if !is_known || !has_exchanges {
            // A new exchange wakes no connection, because any tenant can declare one.
            self.principals.send_if_modified(|known| {
                *known = Principals::from(tables);
                !is_known
            });
        }
    }
}

/// Tells the node about the memory that it does not measure itself.
pub(super) fn note_memory<D: Disk>(
    node: &mut Node<D>,
    scripts: &ScriptHost,
    connection_bytes: &atomic::AtomicUsize,
) {
    node.note_script_memory(scripts.memory_bytes() as u64);
    node.note_connection_memory(connection_bytes.load(atomic::Ordering::Relaxed) as u64);
}
