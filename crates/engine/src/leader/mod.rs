//! The leader: it decides on requests and timers, logs each decision, and applies it.
//!
//! [`engine`] owns the state and dispatches. Each other module has *handlers*: types that borrow
//! the few parts of the state that they need. `tools/tidy/src/folders.rs` orders the modules.

mod activate;
mod admin;
mod agenda;
mod attach;
mod catalog;
mod classify;
pub(crate) mod cleanup;
mod consumers;
mod context;
mod core;
mod dead_letter;
mod deferred;
mod delivery;
pub(crate) mod engine;
mod enqueue;
mod groups;
mod history;
pub(crate) mod host;
mod inspect;
mod job_batches;
mod kv;
mod metrics;
pub(crate) mod paging;
pub(crate) mod policy;
mod pressure;
mod publish;
mod queue;
mod quota;
mod reconfigure;
mod reports;
mod routing;
mod schedules;
mod script;
mod settle;
mod store;
mod throttle;
mod timers;
mod transaction;
mod watch;
mod x_death;
