//! The HTTP API of a running broker, over sockets.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod administration;
mod bodies;
mod connections;
mod full_listener;
mod http_api;
mod messages;
mod monitoring;
mod store;
mod web_ui;
