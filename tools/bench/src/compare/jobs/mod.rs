//! Backlogs of many tenants. `saas` runs on every broker, and the others only on Tanda.

pub(crate) mod aged;
mod backlog;
pub(crate) mod saas;
pub(crate) mod tenants;
