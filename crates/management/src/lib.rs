//! The HTTP API with the web UI, definitions, and explanations of why messages wait. It reaches
//! queues only through [`tanda_runtime::client::LocalClient`].
//!
//! Programs should depend on `tanda-server`, which re-exports the stable part of this crate.

mod admin;
mod arguments;
mod blocking;
mod collections;
mod dead_letter_route;
pub mod definitions;
mod explain;
pub mod http;
mod json_text;
mod listing;
mod queue_config;
mod settings;
