//! The requests and the background work of reports: links, notices and retention (ADR 53).

pub(crate) mod admin;
mod links;
mod notices;
pub(crate) mod runner;
