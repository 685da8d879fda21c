//! The engine's interface to the node that runs it, other than requests.

pub(crate) mod conditions;
pub(crate) mod pickup;
pub(crate) mod routes;
pub(crate) mod status;
