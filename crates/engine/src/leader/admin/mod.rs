//! Requests that create, change or delete queues and policies.

pub(crate) mod declare;
pub(crate) mod policies;
pub(crate) mod queues;
pub(crate) mod remove;
mod validate;
