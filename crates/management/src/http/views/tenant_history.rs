//! Finds the queues that remember finished jobs of a tenant, which its samples do not show.

use std::time::Duration;

use futures_util::future::join_all;
use tanda_api::tenant::{TenantHistory, TenantQueue};
use tanda_model::{
    VhostId,
    manage::{
        messages::{ForgetTenant, Forgotten},
        settings::ShowSettings,
    },
    settings::Setting,
};

use crate::http::state::ApiState;
use crate::settings;

/// The queues that one search asks together.
const QUEUES_MAX: usize = 8;
/// The client asks the remaining queues itself, instead of waiting beyond its timeout.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct HistorySearch<'a> {
    pub(crate) state: &'a ApiState,
    pub(crate) vhost: VhostId,
    pub(crate) key: &'a str,
}

impl HistorySearch<'_> {
    /// Sets the `history` of each queue that answers in time.
    pub(crate) async fn run(&self, queues: &mut [TenantQueue]) {
        let search = async {
            for some in queues.chunks_mut(QUEUES_MAX) {
                let reads: Vec<_> = some.iter().map(|it| self.read(it)).collect();
                let found = join_all(reads).await;
                for (queue, history) in some.iter_mut().zip(found) {
                    queue.history = history;
                }
            }
        };
        _ = tokio::time::timeout(SEARCH_TIMEOUT, search).await;
    }

    async fn read(&self, queue: &TenantQueue) -> Option<TenantHistory> {
        let _permit = self.state.browsing.peeks.acquire().await.ok()?;
        let client = &self.state.client;
        let mut history = TenantHistory::default();
        // A queue holds the history and the keys of its automatic dead-letter queue.
        if queue.may_read && !queue.automatic_dead_letter_queue {
            let request = ForgetTenant {
                vhost: self.vhost,
                name: queue.name.clone(),
                fairness_key: self.key.to_owned(),
                dry_run: true,
            };
            history.has_records = client.ask(request).await.ok()?.ok()? != Forgotten::default();
        }
        if queue.may_configure {
            let request = ShowSettings {
                vhost: self.vhost,
                name: queue.name.clone(),
            };
            let report = client.ask(request).await.ok()?.ok()?;
            history.counts_failures =
                settings::effective_value(&report, Setting::CooldownAfter).is_some();
        }
        Some(history)
    }
}
