//! Connection settings.

use std::fmt;

use tanda_wire::fila::continuation::ReassemblyLimits;

use super::keepalive::KeepaliveConfig;

/// Connection settings.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ConnectionConfig {
    /// The API key, if the server requires one.
    pub api_key: Option<String>,
    /// Keepalive timing.
    pub keepalive: KeepaliveConfig,
    /// Limits on partially received responses. Exceeding them closes the connection.
    pub reassembly: ReassemblyLimits,
}

impl fmt::Debug for ConnectionConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keep the secret out of logs.
        f.debug_struct("ConnectionConfig")
            .field("has_api_key", &self.api_key.is_some())
            .field("keepalive", &self.keepalive)
            .field("reassembly", &self.reassembly)
            .finish()
    }
}
