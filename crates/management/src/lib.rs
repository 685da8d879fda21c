//! The HTTP API with the web UI, definitions, and explanations of why messages wait. It reaches
//! queues only through [`tanda_runtime::client::LocalClient`].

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
mod schedule_replacement;
mod settings;
