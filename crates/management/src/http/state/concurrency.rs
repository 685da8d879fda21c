//! Limits on the expensive requests that run at once.

use std::sync::Arc;

use tanda_model::VhostId;
use tanda_runtime::{client::BULK_REQUESTS_MAX, login::keyed_semaphore::KeyedSemaphore};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use super::{task_kind::TaskKind, tasks};
use crate::http::principal::Principal;

/// Concurrent lists of each class of callers. A list holds a reply of every node.
const LISTS_MAX: usize = 4;

/// Limits concurrent lists. Monitoring has its own share, so that others cannot delay it.
#[derive(Debug)]
pub(crate) struct ListLimit {
    pub(crate) monitoring: Semaphore,
    pub(crate) others: Semaphore,
}

impl Default for ListLimit {
    fn default() -> Self {
        Self {
            monitoring: Semaphore::new(LISTS_MAX),
            others: Semaphore::new(LISTS_MAX),
        }
    }
}

impl ListLimit {
    pub(crate) async fn acquire(&self, principal: &Principal) -> Option<SemaphorePermit<'_>> {
        match principal.can_monitor() {
            true => self.monitoring.acquire().await.ok(),
            false => self.others.acquire().await.ok(),
        }
    }
}

/// Imports that run at once, which bounds their memory. Others wait.
pub(crate) const IMPORTS_MAX: usize = 8;

/// Peeks that run at once. Others wait, so that peeks do not crowd out other admin requests.
const PEEKS_MAX: usize = 8;

/// The peeks, imports and tasks in progress.
#[derive(Debug)]
pub(crate) struct Browsing {
    pub(crate) peeks: Arc<Semaphore>,
    pub(crate) imports: Semaphore,
    pub(super) redrives: tasks::Tasks,
    pub(super) removals: tasks::Tasks,
    pub(super) removal_steps: StepLimiter,
}

impl Default for Browsing {
    fn default() -> Self {
        Self {
            peeks: Arc::new(Semaphore::new(PEEKS_MAX)),
            imports: Semaphore::new(IMPORTS_MAX),
            redrives: tasks::Tasks::new(TaskKind::Redrive),
            removals: tasks::Tasks::new(TaskKind::Removal),
            removal_steps: StepLimiter::default(),
        }
    }
}

/// Concurrent steps of removals. A step holds a window of its queue in the leader's memory.
const STEPS_MAX: usize = 16;
const STEPS_PER_VHOST_MAX: usize = 4;

/// Lets tenants take turns, so that a tenant's share does not grow with the number of its tasks.
#[derive(Debug)]
pub(super) struct StepLimiter {
    tenants: KeyedSemaphore<tasks::Tenant>,
    vhosts: KeyedSemaphore<VhostId>,
    node: Arc<Semaphore>,
}

/// The permits for one step.
pub(crate) type Turn = [OwnedSemaphorePermit; 3];

impl Default for StepLimiter {
    fn default() -> Self {
        Self {
            tenants: KeyedSemaphore::new(1),
            vhosts: KeyedSemaphore::new(STEPS_PER_VHOST_MAX),
            node: Arc::new(Semaphore::new(STEPS_MAX)),
        }
    }
}

impl StepLimiter {
    pub(super) async fn acquire(&self, tenant: &tasks::Tenant) -> Option<Turn> {
        Some([
            self.tenants.acquire(tenant.clone()).await?,
            self.vhosts.acquire(tenant.vhost).await?,
            Arc::clone(&self.node).acquire_owned().await.ok()?,
        ])
    }
}

/// Concurrent scans of each class of callers. A scan holds a sample of every queue.
const SCANS_MAX: usize = 2;

/// Limits concurrent scans. Monitoring has its own share, so that others cannot delay a scrape.
#[derive(Debug)]
pub(crate) struct ScanLimiter {
    pub(crate) monitoring: Arc<Semaphore>,
    pub(crate) others: Arc<Semaphore>,
}

impl Default for ScanLimiter {
    fn default() -> Self {
        Self {
            monitoring: Arc::new(Semaphore::new(SCANS_MAX)),
            others: Arc::new(Semaphore::new(SCANS_MAX)),
        }
    }
}

/// The schedule lists of one virtual host leave half of the bulk requests to others.
pub(crate) const SCHEDULE_LIST_REQUESTS_MAX: usize = BULK_REQUESTS_MAX / 2;

/// A quarter of the requests that the API can have in flight to the shard.
const REQUESTS_MAX: usize = 16;

#[derive(Debug)]
pub(crate) struct VhostRequests(pub(crate) KeyedSemaphore<String>);

impl Default for VhostRequests {
    fn default() -> Self {
        Self(KeyedSemaphore::new(REQUESTS_MAX))
    }
}
