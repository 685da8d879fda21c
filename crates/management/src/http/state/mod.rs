//! The state that all handlers share.

pub(crate) mod body_budget;
pub(crate) mod browse;
pub(crate) mod concurrency;
mod path_locks;
pub(crate) mod refresh;
pub(crate) mod report_feeds;
pub(crate) mod sessions;
pub(crate) mod task_kind;
pub(crate) mod tasks;

use std::{ops::Deref, sync::Arc};

use axum::http::StatusCode;
use tanda_model::VhostId;
use tanda_runtime::{
    config::Behaviour,
    login::keyed_semaphore::KeyedSemaphore,
    shard::{ShardStatus, compaction::NodeCompaction},
};
use tokio::sync::{Mutex, watch};

use self::{
    body_budget::BodyBudget,
    concurrency::{Browsing, ListLimit, ScanLimiter, VhostRequests},
    path_locks::PathLocks,
    report_feeds::ReportFeeds,
    sessions::Sessions,
};
use super::{
    deps::ApiDeps, monitor::Monitor, prometheus::counter_history::CounterHistory, protocol::Problem,
};

/// The API's own state. It dereferences to the dependencies.
#[derive(Debug)]
pub(crate) struct ApiState {
    deps: Arc<ApiDeps>,
    pub(crate) behaviour: Behaviour,
    /// From the last comparison of the nodes, so that a health check waits for no other node.
    pub(crate) compatibility_warning: watch::Sender<Option<String>>,
    pub(crate) compaction: NodeCompaction,
    pub(crate) bodies: BodyBudget,
    pub(crate) browsing: Browsing,
    pub(crate) vhost_requests: VhostRequests,
    /// The requests to the shard that all schedule lists of a virtual host have in flight.
    pub(crate) schedule_list_requests: KeyedSemaphore<VhostId>,
    pub(crate) sessions: Sessions,
    pub(crate) path_locks: PathLocks,
    pub(crate) scan_limiter: ScanLimiter,
    /// Scrapes of a cluster hold it in turn, so that they see each counter in order.
    pub(crate) counter_history: Arc<Mutex<CounterHistory>>,
    /// The same for bound keys, whose scrapes must not delay an operator's.
    pub(crate) bound_key_counter_history: Arc<Mutex<CounterHistory>>,
    pub(crate) connection_lists: ListLimit,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) report_feeds: Arc<ReportFeeds>,
}

impl ApiState {
    pub(crate) fn new(deps: ApiDeps) -> Self {
        let deps = Arc::new(deps);
        Self {
            behaviour: deps.config.compatibility.behaviour(),
            compatibility_warning: watch::Sender::default(),
            monitor: Arc::new(Monitor::new(Arc::clone(&deps))),
            compaction: NodeCompaction::new(deps.node.clone()),
            bodies: BodyBudget::new(deps.config.memory_limit.0),
            report_feeds: ReportFeeds::new(&deps.client),
            deps,
            browsing: Browsing::default(),
            schedule_list_requests: KeyedSemaphore::new(concurrency::SCHEDULE_LIST_REQUESTS_MAX),
            vhost_requests: VhostRequests::default(),
            sessions: Sessions::default(),
            path_locks: PathLocks::default(),
            scan_limiter: ScanLimiter::default(),
            counter_history: Arc::default(),
            bound_key_counter_history: Arc::default(),
            connection_lists: ListLimit::default(),
        }
    }

    pub(crate) fn check_upgrades(&self) -> Result<(), Problem> {
        (!self.config.no_http_upgrades).ok_or_else(|| {
            Problem::new(
                StatusCode::FORBIDDEN,
                "upgrades_disabled",
                "this broker serves no other protocol on its HTTP port, because no_http_upgrades \
                 is set",
                "connect to the protocol's own listener",
            )
        })
    }

    pub(crate) async fn status(&self) -> Result<ShardStatus, Problem> {
        self.node.status().await.ok_or_else(Problem::stopped)
    }
}

impl Deref for ApiState {
    type Target = ApiDeps;

    fn deref(&self) -> &ApiDeps {
        &self.deps
    }
}

/// Extracts the API's state for a handler.
pub(crate) type Api = axum::extract::State<Arc<ApiState>>;
