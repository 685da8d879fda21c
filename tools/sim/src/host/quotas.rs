//! The quota ledger that the sessions share, as in `server`.

use std::sync::Arc;

use tanda_model::{QuotaTable, Subject};
use tanda_session::quota::Ledger;

/// The virtual host of all clients.
pub(crate) fn subject() -> Subject {
    Subject::Vhost("/".into())
}

/// Outlives the process, so a count that a lost connection leaks stays visible.
#[derive(Default)]
pub(crate) struct Quotas {
    pub(crate) ledger: Arc<Ledger>,
    is_lifted: bool,
}

impl Quotas {
    /// Passes the node's durable table to the sessions.
    pub(super) fn follow(&self, table: &Arc<QuotaTable>) {
        if !self.is_lifted && !Arc::ptr_eq(&self.ledger.table(), table) {
            self.ledger.set_table(Arc::clone(table));
        }
    }

    /// Ends the limits of sessions for good, because draining does not wait for a rate. Returns
    /// whether there were any.
    pub(crate) fn lift(&mut self) -> bool {
        let had_limits = !self.ledger.table().is_empty();
        self.is_lifted = true;
        self.ledger.set_table(Arc::default());
        had_limits
    }
}
