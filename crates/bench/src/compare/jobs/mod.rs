//! Backlogs of many tenants. `saas` runs on every broker, and `tenants` only on Tanda.

mod backlog;
mod plan;
pub(crate) mod saas;
pub(crate) mod tenants;
