//! Carries the backups of single groups between nodes.

mod export;
pub(crate) mod transfers;
