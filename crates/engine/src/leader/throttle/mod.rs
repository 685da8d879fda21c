//! Throttle checks in the scheduler: admitting, parking and waking messages.

pub(crate) mod admit;
pub(crate) mod consumer_keys;
pub(crate) mod kept;
pub(crate) mod namespace;
pub(crate) mod queue_keys;
pub(crate) mod wanted;
