//! The HTTP API: health, statistics, and operations that the messaging protocols lack.
//!
//! It serves HTTP/1.1 and reaches the broker through the in-process client. `auth` authenticates
//! requests, and `guard` blocks cross-site requests from browsers.

mod activity;
mod alerts;
mod api;
mod attention;
mod auth;
mod backup;
mod body;
mod broker;
mod cluster;
mod connections;
mod controls;
mod cookie;
mod credential;
mod definitions;
mod dialect;
mod explain;
mod fairness;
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
mod oauth;
mod openapi;
mod overview;
mod pagination;
mod parameters;
mod partial_list;
mod peers;
mod permission_filter;
mod permissions;
mod policies;
mod principal;
mod probe;
mod problem;
mod queue_history;
mod queue_list;
mod queue_ref;
mod queue_settings;
mod queues;
mod quotas;
mod routes;
mod routing;
mod runtime_config;
mod sampler;
mod scan;
mod serve;
mod sessions;
mod starting;
mod state;
mod store;
mod tenant_requests;
mod throttles;
mod ui;
mod upgrade;
mod users;
mod vhosts;

pub use guard::{check_host, without_port};
pub(crate) use json::config as queue_config;
pub use problem::Problem;
pub use serve::{HttpService, UpgradeEndpoint, UpgradedConnection};
pub use state::{ApiDeps, Listener};
pub use upgrade::{SessionEndpoint, SessionLogin, SessionUpgrade};

use state::ApiState;

/// Extracts the API's state for a handler.
type Api = axum::extract::State<std::sync::Arc<ApiState>>;
/// A response with a JSON body.
type Answer<T> = Result<body::Json<T>, Problem>;
/// A response without a body.
type EmptyAnswer = Result<axum::http::StatusCode, Problem>;
