//! How long a queue keeps its messages, and how many: TTLs and length limits.

pub(crate) mod expiry;
pub(crate) mod limits;
pub(crate) mod reports;
pub(crate) mod reservations;
