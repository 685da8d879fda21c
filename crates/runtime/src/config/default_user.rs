//! The first user of a new data directory, from the variables of RabbitMQ's container image.

use std::fmt;

use super::{Authenticate, Config, ConfigError, Source};
use crate::credentials::{GUEST, password::PASSWORD_BYTES_MAX};

pub(super) const USER: &str = "RABBITMQ_DEFAULT_USER";
pub(super) const PASS: &str = "RABBITMQ_DEFAULT_PASS";
pub(super) const VHOST: &str = "RABBITMQ_DEFAULT_VHOST";
const NAME_BYTES_MAX: usize = 255;

/// The administrator that a new data directory starts with. The default is guest on `/`.
#[derive(Clone, PartialEq, Eq)]
pub struct DefaultUser {
    /// The user's name.
    pub name: String,
    pub(crate) password: String,
    /// The virtual host on which the user gets all permissions.
    pub vhost: String,
    /// The variables set the name or the password, so the user may log in from other machines.
    pub is_remote: bool,
    /// RabbitMQ's settings load definitions, which take the user's place.
    pub is_skipped: bool,
}

impl Default for DefaultUser {
    fn default() -> Self {
        Self {
            name: GUEST.to_owned(),
            password: GUEST.to_owned(),
            vhost: "/".to_owned(),
            is_remote: false,
            is_skipped: false,
        }
    }
}

impl fmt::Debug for DefaultUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("DefaultUser");
        fields.field("name", &self.name).field("vhost", &self.vhost);
        fields.finish_non_exhaustive()
    }
}

impl DefaultUser {
    /// Whether this is guest with the password that everyone knows.
    pub fn is_default_login(&self) -> bool {
        self.name == GUEST && self.password == GUEST
    }

    /// One message per option that contradicts the variables.
    pub(super) fn conflicts(&self, config: &Config) -> Vec<String> {
        let (name, mut problems) = (&self.name, Vec::new());
        if !self.is_remote {
            return problems;
        }
        if config.users.iter().any(|user| user.name == *name) {
            problems.push(format!(
                "{USER} or {PASS} and [[users]] both define the user {name:?}: remove one"
            ));
        }
        let is_list_set = config
            .set_keys
            .iter()
            .any(|key| key == "auth.loopback_users");
        if is_list_set && config.auth_loopback_users.contains(name) {
            problems.push(format!(
                "{USER} or {PASS} lets {name:?} log in from other machines, but \
                 auth.loopback_users forbids it: remove the name there, or unset the variables"
            ));
        }
        if self.is_default_login() && config.auth_guest == Authenticate::False {
            problems.push(format!(
                "{USER} and {PASS} set guest's default login, but auth.guest is false: set \
                 another password, or remove auth.guest"
            ));
        }
        problems
    }
}

/// Reads the variables; `None` if none is set. Errors contain no password.
pub(super) fn read(
    env: &[(String, String)],
    mistakes: &mut Vec<ConfigError>,
    warnings: &mut Vec<String>,
) -> Option<DefaultUser> {
    let others = env.iter().filter(|(name, _)| {
        name.starts_with("RABBITMQ_DEFAULT_") && ![USER, PASS, VHOST].contains(&name.as_str())
    });
    warnings.extend(others.map(|(name, _)| {
        format!("the environment variable {name} has no effect; use {USER}, {PASS} and {VHOST}")
    }));
    let mut refuse = |variable: &str, problem| {
        let source = Source::Env(variable.to_owned());
        mistakes.push(ConfigError { source, problem });
    };
    let limits = [
        (USER, NAME_BYTES_MAX),
        (PASS, PASSWORD_BYTES_MAX),
        (VHOST, NAME_BYTES_MAX),
    ];
    let [name, password, vhost] = limits.map(|(variable, max)| {
        let (_, text) = env.iter().find(|(name, _)| name == variable)?;
        let text = text.trim_end_matches(['\r', '\n']);
        if text.len() > max || text.contains(char::is_control) {
            refuse(
                variable,
                format!("expected at most {max} bytes without control characters"),
            );
        }
        // Compose passes a variable that the host lacks as an empty one.
        (!text.is_empty()).then(|| text.to_owned())
    });
    if password.is_none()
        && let Some(name) = name.as_ref().filter(|name| *name != GUEST)
    {
        refuse(
            USER,
            format!("the user {name:?} has no password: set {PASS}"),
        );
    }
    let is_remote = name.is_some() || password.is_some();
    let guest = DefaultUser::default();
    (is_remote || vhost.is_some()).then(|| DefaultUser {
        name: name.unwrap_or(guest.name),
        password: password.unwrap_or(guest.password),
        vhost: vhost.unwrap_or(guest.vhost),
        is_remote,
        is_skipped: false,
    })
}
