//! The queues with their log, and what must follow every change of a queue: accounting and
//! scheduling.

pub(crate) mod atomic;
pub(crate) mod lease_budget;
pub(crate) mod lease_log;
pub(crate) mod lookup;
pub(crate) mod messages;

/// Target size of a record, so that a large batch is split.
pub(crate) const RECORD_BYTES: usize = 1 << 20;
