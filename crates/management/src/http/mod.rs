//! The HTTP API: health, statistics, and operations that the messaging protocols lack.
//!
//! It serves HTTP/1.1 and reaches the broker through the in-process client. Each module imports
//! only from those before it in `tools/tidy/src/folders.rs`.

mod access;
mod auth;
mod buffered_body;
mod cluster;
mod condition;
mod deps;
mod endpoints;
mod monitor;
mod peers;
mod principal;
mod prometheus;
mod protocol;
mod queries;
mod route_table;
mod server;
mod state;
mod views;

pub use self::{
    auth::guard::check_host,
    deps::{ApiDeps, Listener},
    endpoints::upgrade::{
        SessionEndpoint, SessionLogin, SessionUpgrade, UpgradedConnection, transfer,
    },
    protocol::{Problem, without_port},
    server::{HttpService, UpgradeEndpoint},
};
