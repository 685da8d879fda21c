//! Walks over all queues for lists, totals and metrics.
//!
//! Each slice is one request to the shard, so deliveries continue in between. The results are
//! processed on a thread that may block, and only a few walks run at a time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tanda_engine::{
    ClusterView, VhostId, VhostInfo,
    manage::monitor::{Depths, QueueSample, SampleQueues, SumQueues},
};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

use super::{ApiState, cluster, principal::Principal, problem::Problem};
use crate::admin_handle::{AdminError, AdminHandle};

/// Concurrent walks of each class of callers. A walk holds a sample of every queue.
const WALKS_MAX: usize = 2;
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Limits concurrent walks. Monitoring has its own share, so that tenants cannot delay a scrape.
#[derive(Debug)]
pub(crate) struct Census {
    monitoring: Arc<Semaphore>,
    tenants: Arc<Semaphore>,
}

impl Default for Census {
    fn default() -> Self {
        Self {
            monitoring: Arc::new(Semaphore::new(WALKS_MAX)),
            tenants: Arc::new(Semaphore::new(WALKS_MAX)),
        }
    }
}

/// A queue with the name of its virtual host.
#[derive(Clone, Copy)]
pub(super) struct QueueRow<'a> {
    pub(super) vhost: &'a str,
    /// `None` on a single node.
    pub(super) cluster: Option<&'a ClusterView>,
    pub(super) sample: &'a QueueSample,
}

/// Calls `work` with the queues of `vhosts` that `principal` may see, in no particular order.
pub(super) async fn with_queues<T: Send + 'static>(
    state: &ApiState,
    principal: &Principal,
    vhosts: Vec<VhostInfo>,
    work: impl FnOnce(Vec<QueueRow<'_>>) -> T + Send + 'static,
) -> Result<T, Problem> {
    let census = &state.census;
    let walks = if principal.can_monitor() {
        &census.monitoring
    } else {
        &census.tenants
    };
    let permit = timeout(WAIT_MAX, Arc::clone(walks).acquire_owned()).await;
    let permit = permit.ok().and_then(Result::ok).ok_or_else(Problem::busy)?;
    let slices = match vhosts.as_slice() {
        [] => Vec::new(),
        [only] => sample(&state.admin, Some(only.id)).await?,
        _ => sample(&state.admin, None).await?,
    };
    let (principal, (done, result)) = (principal.clone(), tokio::sync::oneshot::channel());
    let view = cluster::view(state);
    spawn_blocking(move || {
        let names: BTreeMap<_, _> = vhosts.iter().map(|it| (it.id, &*it.name)).collect();
        let sees_all = sees_all_queues(&principal);
        let rows = slices.iter().flatten().filter_map(|sample| {
            let vhost = *names.get(&sample.vhost)?;
            let may = sees_all || principal.has_any_permission(vhost, &sample.name);
            may.then_some(QueueRow {
                vhost,
                cluster: view.as_deref(),
                sample,
            })
        });
        // The client need not wait until the samples are freed. It may also have left.
        drop(done.send(work(rows.collect())));
        drop(slices);
        drop(permit);
    });
    result.await.ok().ok_or_else(Problem::stopped)
}

/// An API key that may monitor still sees only the virtual host of its grants.
pub(super) fn sees_all_queues(principal: &Principal) -> bool {
    principal.is_superadmin() || principal.can_monitor() && principal.key().is_none()
}

/// The depths of all queues. It costs less than a walk and holds no memory.
pub(super) async fn sum(admin: &AdminHandle) -> Result<Depths, AdminError> {
    let (mut sum, mut next) = (Depths::default(), Some(0));
    while let Some(from) = next {
        let slice = admin.ask(SumQueues { from }).await?;
        (sum, next) = (sum + slice.part, slice.next);
    }
    Ok(sum)
}

async fn sample(
    admin: &AdminHandle,
    vhost: Option<VhostId>,
) -> Result<Vec<Vec<QueueSample>>, AdminError> {
    let (mut slices, mut next) = (Vec::new(), Some(0));
    while let Some(from) = next {
        let slice = admin.ask(SampleQueues { vhost, from }).await?;
        slices.push(slice.part);
        next = slice.next;
    }
    Ok(slices)
}
