//! The configuration and the data directory.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod configuration;
mod deployment;
mod disk;
mod queue_settings;
mod rabbitmq_conf;
mod rabbitmq_environment;
mod restore;
