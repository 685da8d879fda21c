//! Throttle checks in the scheduler: admitting, parking and waking messages.

pub(crate) mod admit;
pub(crate) mod consumer_keys;
pub(crate) mod kept;
mod limits;
pub(crate) mod namespace;
pub(crate) mod queue_keys;
pub(crate) mod sorter;
pub(crate) mod wanted;
