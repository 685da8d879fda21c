//! Backlogs of many tenants. `saas` runs on every broker, and `tenants` only on Tanda.

mod backlog;
pub(crate) mod saas;
pub(crate) mod tenants;
