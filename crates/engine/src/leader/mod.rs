//! The leader: it decides on requests and timers, logs each decision, and applies it.
//!
//! Schedules, consumers, timers and everything else that only the leader needs is derived from the
//! replicated [`State`] in [`Engine::start`]. None of it is logged.

mod admin;
mod agenda;
mod attach;
mod catalog;
mod classify;
pub(crate) mod cleanup;
mod consumers;
mod context;
mod dead_letter;
mod deferred;
mod delivery;
pub(crate) mod engine;
mod enqueue;
mod groups;
mod inspect;
mod jobs;
mod kv;
mod metrics;
pub(crate) mod paging;
pub(crate) mod policy;
mod pressure;
mod publish;
mod queue;
mod quota;
mod reconfigure;
mod routing;
mod script;
mod settle;
mod store;
mod throttle;
mod transaction;
mod watch;
mod x_death;
