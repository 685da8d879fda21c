//! x

pub(crate) mod api_keys;
pub(crate) mod queue;
pub(crate) mod queues;
pub(crate) mod snapshot;
pub(crate) mod topology;
pub(crate) mod users;
