//! The state that all handlers share.

use std::{net::SocketAddr, ops::Deref, sync::Arc};

use tanda_runtime::{
    audit::Audit,
    client::LocalClient,
    clock::{Clock, ClockWatcher},
    cluster::rpc::Rpc,
    config::{Behaviour, Config},
    connection_limit::ConnectionLimit,
    listen::TlsConfig,
    registry::Registry,
    shard::{NodeMonitor, ShardStatus},
    startup_gate::StartupGate,
    users::Authenticator,
};
use tokio::sync::{Mutex, watch};

use super::{
    Problem, attention::AttentionMonitor, cluster::compatibility::CompatibilityCheck,
    connections::ListLimit, history::History, messages::Browsing, metrics::CounterHistory,
    queue_history::QueueHistory, scan::ScanLimiter, sessions::Sessions,
    tenant_requests::TenantRequests,
};

/// What the API needs from the rest of the broker.
#[derive(Debug)]
pub struct ApiDeps {
    /// The only access to queues and other replicated state.
    pub client: LocalClient,
    /// This node's status.
    pub node: NodeMonitor,
    /// Calls to other nodes; `None` on a single node with one shard.
    pub rpc: Option<Arc<Rpc>>,
    /// The broker's clock.
    pub clock: Clock,
    /// Reports steps of the wall clock.
    pub clock_watcher: Arc<ClockWatcher>,
    /// The configuration in force.
    pub config: Arc<Config>,
    /// Checks logins, and has the current API keys and users.
    pub authenticator: Arc<Authenticator>,
    /// The audit log.
    pub audit: Arc<Audit>,
    /// The open connections of the messaging protocols.
    pub registry: Arc<Registry>,
    /// The connection limit of the messaging listeners.
    pub messaging_limit: Arc<ConnectionLimit>,
    /// The connection limit of each HTTP listener.
    pub http_limits: Vec<Arc<ConnectionLimit>>,
    /// The clients' listeners.
    pub listeners: Vec<Listener>,
    /// `None` if no listener uses TLS.
    pub tls: Option<watch::Receiver<TlsConfig>>,
    /// Holds requests until startup is complete.
    pub gate: StartupGate,
    /// Set once the broker is stopping.
    pub stop: watch::Receiver<bool>,
}

/// The API's own state. It dereferences to the dependencies.
#[derive(Debug)]
pub(super) struct ApiState {
    deps: ApiDeps,
    pub(super) behaviour: Behaviour,
    pub(super) compatibility_check: CompatibilityCheck,
    pub(super) browsing: Browsing,
    pub(super) tenant_requests: TenantRequests,
    pub(super) sessions: Sessions,
    pub(super) scan_limiter: ScanLimiter,
    /// Scrapes of a cluster hold it in turn, so that they see each counter in order.
    pub(super) counter_history: Arc<Mutex<CounterHistory>>,
    /// The same for bound keys, whose scrapes must not delay an operator's.
    pub(super) tenant_counter_history: Arc<Mutex<CounterHistory>>,
    pub(super) connection_lists: ListLimit,
    pub(super) history: History,
    pub(super) attention: Arc<AttentionMonitor>,
    pub(super) queue_history: Arc<QueueHistory>,
}

impl ApiState {
    pub(super) fn new(deps: ApiDeps) -> Self {
        Self {
            behaviour: deps.config.compatibility.behaviour(),
            compatibility_check: CompatibilityCheck::default(),
            queue_history: Arc::new(QueueHistory::new(deps.config.memory_limit.0)),
            attention: Arc::new(AttentionMonitor::new(
                deps.config.attention_threshold,
                deps.clock.now(),
            )),
            deps,
            browsing: Browsing::default(),
            tenant_requests: TenantRequests::default(),
            sessions: Sessions::default(),
            scan_limiter: ScanLimiter::default(),
            counter_history: Arc::default(),
            tenant_counter_history: Arc::default(),
            connection_lists: ListLimit::default(),
            history: History::default(),
        }
    }

    pub(super) fn queue_defaults(&self) -> tanda_model::Defaults {
        tanda_runtime::settings::defaults(&self.config)
    }

    pub(super) async fn status(&self) -> Result<ShardStatus, Problem> {
        self.node.status().await.ok_or_else(Problem::stopped)
    }
}

impl Deref for ApiState {
    type Target = ApiDeps;

    fn deref(&self) -> &ApiDeps {
        &self.deps
    }
}

/// An open listener and its address.
#[derive(Clone, Copy, Debug)]
pub struct Listener {
    /// The broker's name for it: `amqp`, `amqp tls`.
    pub name: &'static str,
    /// The bound address.
    pub addr: SocketAddr,
}

impl Listener {
    /// The protocol name in RabbitMQ's management API.
    pub(super) fn protocol(self) -> String {
        match self.name {
            "http tls" => "https".to_owned(),
            name => name.replace(" tls", "/ssl"),
        }
    }
}
