//! The paths that middleware treats specially.

/// The health endpoint, which process supervisors can call without credentials.
pub(crate) const HEALTH: &str = "/api/tanda/health";

pub(crate) const CLUSTER: &str = "/api/tanda/cluster";

pub(crate) const SESSION: &str = "/api/tanda/session";
