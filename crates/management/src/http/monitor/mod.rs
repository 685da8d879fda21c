//! Samples the broker in the background, and keeps its histories and the attention list.

pub(crate) mod attention;
pub(crate) mod broker_history;
pub(crate) mod queue_history;
pub(crate) mod sampler;
