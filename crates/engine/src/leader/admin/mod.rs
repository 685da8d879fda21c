//! Requests that create, change or delete queues and policies.

pub(crate) mod closing;
pub(crate) mod controls;
pub(crate) mod create;
pub(crate) mod declare;
pub(crate) mod policies;
pub(crate) mod remove;
pub(crate) mod tenant_pauses;
pub(crate) mod update;
mod validate;
pub(crate) mod vhost_deletion;
pub(crate) mod waiting;
