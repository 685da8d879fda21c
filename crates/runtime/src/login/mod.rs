//! Logins with passwords, API keys, certificates and tokens, and their audit log.

pub mod audit;
pub mod event_log;
pub mod keyed_semaphore;
pub mod keys;
pub mod oauth;
pub mod users;
