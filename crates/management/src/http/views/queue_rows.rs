//! Scans all queues for lists, totals and metrics.
//!
//! Each slice is one request to the shard, so deliveries continue in between. The results are
//! processed on a thread that may block, and only a few scans run at a time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tanda_model::{
    ClusterView, Ledger, VhostInfo,
    manage::{
        controls::ControlSummary,
        monitor::QueueSample,
        work::{Selection, WorkStats},
    },
};
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

use crate::http::monitor::attention::Snapshot;
use crate::http::principal::{Principal, sees_all_queues};
use crate::http::protocol::Problem;
use crate::http::queries::scan::QueueScan;
use crate::http::state::ApiState;
use crate::{blocking, collections::CollectTree, listing};

const WAIT_MAX: Duration = Duration::from_secs(10);

/// A queue with the name of its virtual host.
#[derive(Clone, Copy)]
pub(crate) struct QueueRow<'a> {
    pub(crate) vhost: &'a str,
    /// `None` on a single node.
    pub(crate) cluster: Option<&'a ClusterView>,
    pub(crate) sample: &'a QueueSample,
    pub(crate) controls: ControlSummary,
    /// Only with [`Depth::Metrics`], and if the ledger is known.
    pub(crate) ledger: Option<&'a Ledger>,
    /// Only with [`Depth::Metrics`], and if they are known.
    pub(crate) work: Option<&'a WorkStats>,
    /// The delayed messages that wait for a retry, if they are known.
    pub(crate) retrying: Option<u64>,
    pub(crate) viewer: &'a Principal,
    pub(crate) attention: &'a Snapshot,
    /// Only in a list that folds dead-letter queues.
    pub(crate) dead_letter_queue: Option<&'a QueueSample>,
    /// The queue's group has not answered, so the sample has no counts.
    pub(crate) is_unavailable: bool,
}

/// What a scan reads of each queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    Samples,
    /// Also the ledger and the [`WorkStats`].
    Metrics,
}

static EMPTY_LEDGER: Ledger = Ledger::EMPTY;

/// Calls `work` with the queues of `vhosts` that `principal` may see, in no particular order.
pub(crate) async fn with_queues<T: Send + 'static>(
    state: &ApiState,
    principal: &Principal,
    vhosts: Vec<VhostInfo>,
    work: impl FnOnce(Vec<QueueRow<'_>>) -> T + Send + 'static,
) -> Result<T, Problem> {
    with_depth(state, principal, vhosts, Depth::Samples, work).await
}

/// Like [`with_queues`].
pub(crate) async fn with_depth<T: Send + 'static>(
    state: &ApiState,
    principal: &Principal,
    vhosts: Vec<VhostInfo>,
    depth: Depth,
    work: impl FnOnce(Vec<QueueRow<'_>>) -> T + Send + 'static,
) -> Result<T, Problem> {
    let (done, result) = tokio::sync::oneshot::channel();
    // The client need not wait until the samples are freed. It may also have left.
    let work: Work = Box::new(move |rows| drop(done.send(work(rows))));
    start(state, principal, vhosts, depth, work).await?;
    result.await.ok().ok_or_else(Problem::stopped)
}

/// Waits until the caller may scan.
pub(crate) async fn scan_permit(
    state: &ApiState,
    principal: &Principal,
) -> Result<OwnedSemaphorePermit, Problem> {
    let scans = if principal.can_monitor() {
        &state.scan_limiter.monitoring
    } else {
        &state.scan_limiter.others
    };
    let permit = timeout(WAIT_MAX, Arc::clone(scans).acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or_else(Problem::busy)
}

/// One type for all callers, so that the scan is compiled once.
type Work = Box<dyn FnOnce(Vec<QueueRow<'_>>) + Send>;

async fn start(
    state: &ApiState,
    principal: &Principal,
    vhosts: Vec<VhostInfo>,
    depth: Depth,
    work: Work,
) -> Result<(), Problem> {
    let permit = scan_permit(state, principal).await?;
    let mut scan = QueueScan::begin(&state.client).await;
    let only = listing::only(&vhosts);
    let (ledgers, stats) = match depth == Depth::Metrics && !vhosts.is_empty() {
        true => (
            Some(scan.ledgers(only).await?),
            scan.work(only, Selection::All).await?,
        ),
        false => (None, BTreeMap::new()),
    };
    let (controls, slices, unavailable) = if vhosts.is_empty() {
        (BTreeMap::new(), Vec::new(), Vec::new())
    } else {
        (
            scan.controls(only).await?,
            scan.sample(only).await?,
            scan.unavailable_queues(only).await?,
        )
    };
    let principal = principal.clone();
    let monitor = Arc::clone(&state.monitor);
    let (view, attention) = (scan.view, state.monitor.attention.snapshot());
    blocking::spawn(Box::new(move || {
        let names: BTreeMap<_, _> = vhosts.iter().map(|it| (it.id, &*it.name)).collect_tree();
        let sees_all = sees_all_queues(&principal);
        let samples = slices.iter().flatten().map(|it| (it, false));
        let samples = samples.chain(unavailable.iter().map(|it| (it, true)));
        let rows = samples.filter_map(|(sample, is_unavailable)| {
            let vhost = *names.get(&sample.vhost)?;
            let may = sees_all || principal.has_any_permission(vhost, &sample.name);
            let key = (sample.vhost, Arc::clone(&sample.name));
            let ledgers = ledgers.as_ref().filter(|_| !is_unavailable);
            may.then_some(QueueRow {
                vhost,
                cluster: view.as_deref(),
                sample,
                controls: controls.get(&key).copied().unwrap_or_default(),
                ledger: ledgers.map(|all| all.get(&key).map_or(&EMPTY_LEDGER, |it| &it.ledger)),
                work: stats.get(&key).filter(|_| !is_unavailable),
                retrying: monitor.queue_history.retrying(sample),
                viewer: &principal,
                attention: &attention,
                dead_letter_queue: None,
                is_unavailable,
            })
        });
        let mut rows: Vec<_> = rows.collect();
        if view.is_some() {
            remove_partial_copies(&mut rows);
        }
        work(rows);
        drop(slices);
        drop(permit);
    }));
    Ok(())
}

/// Both groups list a moving queue, and the target has only a part of its messages.
fn remove_partial_copies(rows: &mut Vec<QueueRow<'_>>) {
    rows.sort_unstable_by_key(
        |&QueueRow {
             sample: it,
             is_unavailable,
             ..
         }| {
            let completeness = (is_unavailable, it.depths.messages);
            (it.vhost, &it.name, std::cmp::Reverse(completeness))
        },
    );
    rows.dedup_by_key(|&mut QueueRow { sample: it, .. }| (it.vhost, &it.name));
}
