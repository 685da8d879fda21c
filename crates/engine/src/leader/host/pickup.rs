//! What a node takes between steps.

use std::sync::Arc;

use tanda_model::{ApiKeyTable, DeadLetterReports, QuotaTable, ScriptRun, UserTable};
use tanda_routing::ExchangeKinds;

use crate::leader::cleanup::{DeletedQueues, Garbage};
use crate::leader::core::LeaderCore;
use crate::leader::script::Scripts;
use crate::leader::store::guard::Guarded;
use crate::state::users::published::PublishedUsers;

/// The versions of the tables that the node took last; 0 before the first time.
#[derive(Debug, Default)]
pub(crate) struct TakenVersions {
    api_keys: u64,
    users: PublishedUsers,
}

/// Hands over what the engine has produced for its node, rather than for a connection.
pub struct Pickup<'a> {
    pub(crate) core: &'a mut Guarded<LeaderCore>,
    pub(crate) scripts: &'a mut Scripts,
    pub(crate) deleted_queues: &'a mut DeletedQueues,
    pub(crate) taken: &'a mut TakenVersions,
}

impl Pickup<'_> {
    /// Returns the API key table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_api_keys(&mut self) -> Option<Arc<ApiKeyTable>> {
        let keys = &self.core.state().api_keys;
        let taken = core::mem::replace(&mut self.taken.api_keys, keys.version());
        (taken != keys.version()).then(|| Arc::new(keys.table().clone()))
    }

    /// Returns the user table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_users(&mut self) -> Option<Arc<UserTable>> {
        self.taken.users.take(self.core.state(), self.core.config())
    }

    /// The types of the exchanges, if permissions depend on them.
    #[must_use]
    pub fn exchange_kinds(&self) -> Option<Arc<ExchangeKinds>> {
        let is_needed = self.core.config().restricts_only_topic_exchanges;
        is_needed.then(|| Arc::clone(self.core.state().topology.kinds()))
    }

    /// Returns the quotas if they changed since the last call. Use them only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_quotas(&mut self) -> Option<Arc<QuotaTable>> {
        self.core.change().quotas_mut().take_table()
    }

    /// Appends the pending script runs to `out`. Call after each request and each pass. Every run
    /// must be returned in a [`tanda_model::Request::ScriptDone`].
    pub fn take_script_runs(&mut self, out: &mut Vec<ScriptRun>) {
        out.append(&mut self.scripts.runs);
    }

    /// The dead letters that were dropped or began to wait since the last call.
    #[must_use]
    pub fn take_dead_letter_reports(&mut self) -> DeadLetterReports {
        core::mem::take(self.core.change().dead_letter_reports_mut())
    }

    /// Takes the memory of cleaned-up queues, if any. Drop it on a background thread.
    #[must_use]
    pub fn take_garbage(&mut self) -> Option<Garbage> {
        let pending = core::mem::take(&mut self.deleted_queues.garbage);
        (!pending.is_empty()).then_some(Garbage { pending })
    }

    /// Appends to `out` the segments that have become unreferenced, each once. Check
    /// `Status::segment_use` before freeing one later, since the newest may be referenced again.
    pub fn take_unreferenced(&mut self, out: &mut Vec<u64>) {
        self.core
            .change()
            .storage_mut()
            .segments
            .take_unreferenced(out);
    }
}
