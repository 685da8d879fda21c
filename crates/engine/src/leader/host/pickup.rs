//! What a node takes between steps.

use std::sync::Arc;

use tanda_model::{ApiKeyTable, DeadLetterReports, QuotaTable, ScriptJob, UserTable};

use crate::leader::cleanup::{DeletedQueues, Garbage};
use crate::leader::script::Scripts;
use crate::leader::store::QueueStore;
use crate::state::users::published::PublishedUsers;

/// The versions of the tables that the node took last; 0 before the first time.
#[derive(Debug, Default)]
pub(crate) struct TakenVersions {
    api_keys: u64,
    users: PublishedUsers,
}

/// Hands over what the engine has produced for its node, rather than for a connection.
pub struct Pickup<'a> {
    store: &'a mut QueueStore,
    scripts: &'a mut Scripts,
    deleted_queues: &'a mut DeletedQueues,
    taken: &'a mut TakenVersions,
}

impl<'a> Pickup<'a> {
    pub(crate) const fn new(
        store: &'a mut QueueStore,
        scripts: &'a mut Scripts,
        deleted_queues: &'a mut DeletedQueues,
        taken: &'a mut TakenVersions,
    ) -> Self {
        Self {
            store,
            scripts,
            deleted_queues,
            taken,
        }
    }

    /// Returns the API key table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_api_keys(&mut self) -> Option<Arc<ApiKeyTable>> {
        let keys = &self.store.state().api_keys;
        let taken = core::mem::replace(&mut self.taken.api_keys, keys.version());
        (taken != keys.version()).then(|| Arc::new(keys.table().clone()))
    }

    /// Returns the user table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_users(&mut self) -> Option<Arc<UserTable>> {
        self.taken
            .users
            .take(self.store.state(), self.store.config())
    }

    /// Returns the quotas if they changed since the last call. Use them only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_quotas(&mut self) -> Option<Arc<QuotaTable>> {
        self.store.quotas_mut().take_table()
    }

    /// Appends the pending script jobs to `out`. Call after each request and each pass. Every job
    /// must be returned in a [`tanda_model::Request::ScriptDone`].
    pub fn take_script_jobs(&mut self, out: &mut Vec<ScriptJob>) {
        out.append(&mut self.scripts.jobs);
    }

    /// The dead letters that were dropped or began to wait since the last call.
    #[must_use]
    pub fn take_dead_letter_reports(&mut self) -> DeadLetterReports {
        core::mem::take(self.store.dead_letter_reports_mut())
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
        self.store.storage_mut().segments.take_unreferenced(out);
    }
}
