//! Connection settings.

use std::fmt;

use tanda_wire::firemq::url::{USER_DEFAULT, VHOST_DEFAULT};

/// Default heartbeat interval.
const HEARTBEAT_S: u16 = 20;
/// Default limit on incoming frame size.
const FRAME_BYTES_MAX: u32 = 256 * 1024 * 1024;

/// Connection settings.
#[derive(Clone, PartialEq, Eq)]
pub struct ConnectionConfig {
    /// The virtual host.
    pub vhost: String,
    /// The user.
    pub user: String,
    /// The password.
    pub password: String,
    /// The client name that the server displays; may be empty.
    pub name: String,
    /// The requested heartbeat interval in seconds; 0 requests none. The server may choose a
    /// shorter one.
    pub heartbeat_s: u16,
    /// The maximum incoming frame size, in bytes. A larger frame closes the connection.
    pub frame_bytes_max: u32,
}

impl Default for ConnectionConfig {
    fn default() -> Self {
        Self {
            vhost: VHOST_DEFAULT.to_owned(),
            user: USER_DEFAULT.to_owned(),
            password: USER_DEFAULT.to_owned(),
            name: String::new(),
            heartbeat_s: HEARTBEAT_S,
            frame_bytes_max: FRAME_BYTES_MAX,
        }
    }
}

impl fmt::Debug for ConnectionConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keep the password out of logs.
        f.debug_struct("ConnectionConfig")
            .field("vhost", &self.vhost)
            .field("user", &self.user)
            .field("name", &self.name)
            .field("heartbeat_s", &self.heartbeat_s)
            .field("frame_bytes_max", &self.frame_bytes_max)
            .finish_non_exhaustive()
    }
}
