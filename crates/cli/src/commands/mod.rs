//! One module for each subcommand, which `Command` in `lib.rs` lists.
//!
//! No command uses another's module. What they share is in `args`, `input` and `resources`.

pub(crate) mod acl;
pub(crate) mod amaquet;
pub(crate) mod backup;
pub(crate) mod batch;
pub(crate) mod bench;
pub(crate) mod check_config;
pub(crate) mod cluster;
pub(crate) mod compact;
pub(crate) mod completions;
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod consume;
pub(crate) mod consumer;
pub(crate) mod definitions;
pub(crate) mod demo;
pub(crate) mod doctor;
pub(crate) mod events;
pub(crate) mod exchange;
pub(crate) mod health;
pub(crate) mod key;
pub(crate) mod man_pages;
pub(crate) mod message;
pub(crate) mod migrate;
pub(crate) mod permission;
pub(crate) mod policy;
pub(crate) mod queue;
pub(crate) mod quota;
pub(crate) mod rabbitmq_checks;
pub(crate) mod redrive;
pub(crate) mod repair;
pub(crate) mod schedule;
pub(crate) mod send;
pub(crate) mod serve;
pub(crate) mod status;
pub(crate) mod tenant;
pub(crate) mod throttle;
pub(crate) mod top;
pub(crate) mod user;
pub(crate) mod vhost;
