//! The public types of the engine: requests, events, configuration and identifiers.

pub(crate) mod admin;
pub mod admin_call;
pub(crate) mod args;
pub(crate) mod auth;
pub(crate) mod binding;
pub(crate) mod config;
pub(crate) mod content;
pub(crate) mod counts;
pub(crate) mod dead_letter;
pub(crate) mod explanation;
pub(crate) mod ids;
pub(crate) mod kv;
pub(crate) mod output;
pub(crate) mod policy;
pub(crate) mod publish;
pub(crate) mod queue_config;
pub(crate) mod request;
pub(crate) mod script;
pub(crate) mod settle;
pub(crate) mod stats;
pub(crate) mod subscribe;
pub(crate) mod throttle;
pub(crate) mod throttle_limit;
pub(crate) mod throttle_stats;
pub(crate) mod topology;
pub(crate) mod watch;
