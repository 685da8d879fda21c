//! The rules for logins that follow from the configuration and the stored users and keys.

use std::sync::Arc;

use tanda_model::{ApiKeyTable, PasswordHash, UserTable};
use tanda_session::login::Authentication;

use crate::{
    config::{Authenticate, Config},
    credentials::{
        GUEST, Principals,
        password::{self, PasswordMatch},
    },
};

/// When a restriction applies. In a cluster, another node may create the bootstrap key at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    Always,
    Never,
    OnceBootstrapped,
}

/// The rules that depend only on the configuration.
#[derive(Clone, Debug)]
pub struct Rules {
    pub(crate) requires_credentials: When,
    /// The virtual host in which API key grants apply.
    pub(crate) grants_vhost: Arc<str>,
    pub(crate) memory_limit_bytes: u64,
}

/// The rules that also depend on guest's stored password.
#[derive(Clone, Debug)]
pub struct GuestRules {
    pub(crate) refuses_default_password: When,
    /// Users who may connect only from this machine.
    pub(crate) loopback_users: Vec<String>,
}

impl When {
    pub(crate) fn applies(self, keys: &ApiKeyTable) -> bool {
        match self {
            Self::Always => true,
            Self::Never => false,
            Self::OnceBootstrapped => keys.was_bootstrapped(),
        }
    }
}

impl Rules {
    pub(crate) fn authentication(&self, principals: &Principals) -> Authentication {
        let when = self.requires_credentials;
        let lacks_guest = when != When::Never && principals.users.has_lacked_guest();
        match lacks_guest || when.applies(&principals.keys) {
            true => Authentication::On,
            false => Authentication::Off,
        }
    }

    /// The rules that the configuration sets.
    pub fn of(config: &Config) -> Self {
        Self {
            requires_credentials: requires_credentials(config),
            grants_vhost: config.fila_vhost.as_str().into(),
            memory_limit_bytes: config.memory_limit.0,
        }
    }
}

impl GuestRules {
    /// Adapts `auth.loopback_users` and `auth.guest = auto` to the default user and to `bind`.
    pub fn of(config: &Config, users: &UserTable) -> Self {
        let mut loopback_users = config.auth_loopback_users.clone();
        let named = config.default_user.as_ref();
        let automatic = match named.filter(|user| user.is_remote && user.name == GUEST) {
            Some(user) if user.is_default_login() || !has_default_password(users) => {
                tracing::warn!(
                    "guest may log in from other machines, because RABBITMQ_DEFAULT_USER or _PASS \
                     is set for guest; outside of tests, use another user with a strong password"
                );
                loopback_users.retain(|name| name != GUEST);
                // A definitions file may still set the default password after this check.
                if user.is_default_login() {
                    When::Never
                } else {
                    When::Always
                }
            }
            Some(_) => {
                tracing::warn!(
                    "RABBITMQ_DEFAULT_PASS does not let guest log in from other machines, because \
                     guest still has the default password; change it with `tanda user`, and restart"
                );
                refuses_local_default_login(config)
            }
            None => refuses_local_default_login(config),
        };
        let refuses_default_password = match config.auth_guest {
            Authenticate::Auto => automatic,
            Authenticate::True => When::Never,
            Authenticate::False => When::Always,
        };
        Self {
            refuses_default_password,
            loopback_users,
        }
    }
}

fn requires_credentials(config: &Config) -> When {
    match config.auth_enabled {
        Authenticate::False => When::Never,
        Authenticate::Auto if !config.requires_api_keys() => When::OnceBootstrapped,
        Authenticate::Auto | Authenticate::True => When::Always,
    }
}

/// Without a bootstrap key, guest on loopback may be the only way into a broker that `bind` closed.
fn refuses_local_default_login(config: &Config) -> When {
    let is_local = config.auth_loopback_users.iter().any(|name| name == GUEST);
    let has_other_login = config.has_bootstrap_key() || config.accepts_tokens();
    if is_local && config.bind_requires_credentials() && !has_other_login {
        When::OnceBootstrapped
    } else {
        requires_credentials(config)
    }
}

fn has_default_password(users: &UserTable) -> bool {
    let hash = users.find(GUEST).and_then(|user| user.password.as_ref());
    password::verify(hash.map(PasswordHash::reveal), GUEST.as_bytes()) != PasswordMatch::Wrong
}
