//! The leases under which a node relies on its own copies of users, keys and routes.

pub(crate) mod node;
pub(crate) mod route_notifier;
pub(crate) mod routes;
