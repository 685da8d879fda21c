//! The warning that users do not protect every listener.

use tanda_model::UserTable;
use tanda_session::fila::Authentication;

use crate::{
    config::{ClientAuth, Config},
    login::keys,
};

/// Protocols whose clients need no credentials while authentication is off.
const WITHOUT_LOGIN: [&str; 4] = ["fila", "amaquet", "amaquet-native", "http"];

/// A warning when users exist and some of `listeners` (`fila`, `fila tls`, ...) accept clients
/// without credentials. The unchanged `guest` of a new data directory does not count as a user.
pub fn open_listeners_warning<'a>(
    config: &Config,
    authentication: Authentication,
    users: &UserTable,
    listeners: impl Iterator<Item = &'a str>,
) -> Option<String> {
    if authentication == Authentication::On || users.iter().all(|user| user.is_unchanged_guest()) {
        return None;
    }
    let needs_certificate =
        config.tls_client_ca.is_some() && config.tls_client_auth == ClientAuth::Required;
    let is_open = |listener: &&str| match listener.strip_suffix(" tls") {
        Some(protocol) => WITHOUT_LOGIN.contains(&protocol) && !needs_certificate,
        None => WITHOUT_LOGIN.contains(listener),
    };
    let open: Vec<_> = listeners.filter(is_open).collect();
    (!open.is_empty()).then(|| {
        format!(
            "users exist, but authentication is off: anyone has full access without credentials \
             on these listeners: {}. {}",
            open.join(", "),
            keys::how_to_require_credentials(config.auth_enabled)
        )
    })
}
