//! The HTTP API: health, statistics, and operations that the messaging protocols lack.
//!
//! It serves HTTP/1.1 and talks to the shard as an ordinary connection. `auth` authenticates
//! requests, `guard` blocks cross-site requests from browsers, and `fire` upgrades requests to
//! FireMQ connections.

mod activity;
mod alerts;
mod api;
mod auth;
mod backup;
mod body;
mod broker;
mod census;
mod cluster;
mod connections;
mod cookie;
mod credential;
mod definitions;
mod explain;
mod fairness;
mod fire;
mod guard;
mod health;
mod health_checks;
mod history;
mod json;
mod keys;
mod limits;
mod login;
mod message_state;
mod messages;
mod metrics;
mod node_metrics;
mod node_totals;
mod nodes;
mod openapi;
mod overview;
mod pagination;
mod parameters;
mod partial_list;
mod peers;
mod permissions;
mod policies;
mod principal;
mod probe;
mod problem;
mod queue_list;
mod queues;
mod quotas;
mod routes;
mod routing;
mod serve;
mod sessions;
mod starting;
mod store;
mod tenant_requests;
mod throttles;
mod ui;
mod users;
mod vhosts;

pub(crate) use census::Census;
pub(crate) use fire::Fire;
pub(crate) use history::History;
pub(crate) use json::config as queue_config;
pub(crate) use messages::Browsing;
pub(crate) use peers::serve_peers;
pub(crate) use serve::Server;
pub(crate) use sessions::Sessions;

use std::{net::SocketAddr, sync::Arc};

use tokio::sync::watch;

use crate::{
    admin_handle::AdminHandle,
    audit::Audit,
    clock::{Clock, ClockWatcher},
    config::Config,
    connection_limit::ConnectionLimit,
    disk::RealDisk,
    registry::Registry,
    server::Gate,
    shard::Shard,
    tls::Certificates,
    users::{Authenticator, Principals},
};

/// State shared by all handlers.
#[derive(Debug)]
pub(crate) struct ApiState {
    pub(crate) shard: Shard,
    pub(crate) admin: AdminHandle,
    pub(crate) browsing: Browsing,
    pub(crate) clock: Clock,
    pub(crate) clock_watcher: Arc<ClockWatcher>,
    pub(crate) config: Arc<Config>,
    /// The current API keys and users.
    pub(crate) principals: watch::Receiver<Principals>,
    pub(crate) tenant_requests: tenant_requests::TenantRequests,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) sessions: Sessions,
    pub(crate) audit: Arc<Audit>,
    /// The open connections of the messaging protocols.
    pub(crate) registry: Arc<Registry>,
    /// The connection limit of the messaging listeners.
    pub(crate) fila: Arc<ConnectionLimit>,
    /// Holds requests until startup is complete.
    pub(crate) gate: Gate,
    /// The connection limit of each HTTP listener.
    pub(crate) connections: Vec<Arc<ConnectionLimit>>,
    pub(crate) listeners: Vec<Listener>,
    /// Set once the broker is stopping.
    pub(crate) stop: watch::Receiver<bool>,
    /// The log's directory.
    pub(crate) disk: Arc<RealDisk>,
    pub(crate) certificates: Option<Arc<Certificates>>,
    pub(crate) census: Census,
    /// Scrapes of a cluster hold it in turn, so that they see each counter in order.
    pub(crate) counter_history: Arc<tokio::sync::Mutex<metrics::CounterHistory>>,
    pub(crate) connection_lists: connections::ListLimit,
    pub(crate) history: Arc<History>,
}

/// An open listener and its address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listener {
    /// The broker's name for it: `amqp`, `amqp tls`.
    pub(crate) name: &'static str,
    pub(crate) addr: SocketAddr,
}

impl Listener {
    /// The protocol name in RabbitMQ's management API.
    fn protocol(self) -> String {
        match self.name {
            "http tls" => "https".to_owned(),
            name => name.replace(" tls", "/ssl"),
        }
    }
}

/// A healthy cluster of four nodes, as the node `own` sees it.
#[cfg(test)]
pub(crate) fn test_view(own: u64) -> tanda_engine::ClusterView {
    let mut view = cluster::tests::view(tanda_engine::OwnState::Current, Some(1), &[]);
    (view.own_id, view.version) = (Some(tanda_engine::NodeId(own)), 2);
    view
}
