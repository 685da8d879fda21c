//! What the API needs from the rest of the broker.

use std::{net::SocketAddr, sync::Arc};

use tanda_runtime::{
    client::LocalClient,
    clock::{Clock, ClockWatcher},
    cluster::rpc::Rpc,
    config::Config,
    listen::{TlsConfig, connection_limit::ConnectionLimit, startup_gate::StartupGate},
    login::{audit::Audit, users::Authenticator},
    registry::Registry,
    shard::NodeMonitor,
};
use tokio::sync::watch;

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

impl ApiDeps {
    pub(crate) fn queue_defaults(&self) -> tanda_model::Defaults {
        tanda_runtime::settings::defaults(&self.config)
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
    pub(crate) fn protocol(self) -> String {
        match self.name {
            "http tls" => "https".to_owned(),
            name => name.replace(" tls", "/ssl"),
        }
    }
}
