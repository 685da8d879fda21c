//! Authentication and authorization interfaces.
//!
//! Password checks are deliberately slow, so a session only produces a [`Login`] and the driver
//! verifies it elsewhere. The resulting [`Identity`] decides all later permission checks.

use std::sync::Arc;

use core::fmt;

use tanda_model::{Grant, Millis, Subject, User};

use crate::access_token::{TokenError, is_jwt};

/// Whether clients of a protocol without users must present an API key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Authentication {
    /// No key is needed, and a client without one may do everything.
    #[default]
    Off,
    /// A valid key is required.
    On,
}

/// A login attempt.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The mechanism's name in its protocol.
    pub mechanism: &'static str,
    /// The credentials.
    pub proof: Proof,
}

impl Login {
    /// The claimed name and mechanism, for the audit log.
    #[must_use]
    pub fn account(&self) -> String {
        let mechanism = self.mechanism;
        match &self.proof {
            // A misconfigured client may send its token as the user name.
            Proof::Password { user, .. } if is_jwt(user.as_bytes()) => mechanism.to_owned(),
            Proof::Password { user, .. } => format!("{user} ({mechanism})"),
            Proof::Certificate { name } => format!("{name} ({mechanism})"),
            Proof::Token(_) => mechanism.to_owned(),
        }
    }
}

/// The result of verifying a [`Login`].
pub(crate) type LoginResult = Result<Arc<dyn Identity>, LoginError>;

/// A client's credentials.
#[derive(Clone, PartialEq, Eq)]
pub enum Proof {
    /// A user's name and password.
    Password {
        /// The name; at most 255 bytes.
        user: String,
        /// The password.
        password: Password,
    },
    /// A TLS client certificate.
    Certificate {
        /// The certificate's name, as the driver passed it to the session.
        name: String,
    },
    /// A JWT.
    Token(Password),
}

/// A secret to verify. `Debug` output redacts it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(Vec<u8>);

impl Password {
    /// Wraps a secret.
    #[must_use]
    pub const fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    /// The secret bytes. Use them only for verification.
    #[must_use]
    pub fn reveal(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({} {:?})", self.mechanism, self.proof)
    }
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "Password({user:?}, ..)"),
            Self::Certificate { name } => write!(f, "Certificate({name:?})"),
            Self::Token(_) => f.write_str("Token(..)"),
        }
    }
}

/// Why a login failed. Peers cannot distinguish the first two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginError {
    /// Unknown user or wrong password.
    Refused,
    /// The user may connect only from loopback (`guest`).
    LoopbackOnly,
    /// Too many checks are pending; the client should retry later.
    Overloaded,
    /// The node cannot confirm that its users and keys are current; see [`STALE_NODE`].
    Stale,
    /// The secret is a token that was refused.
    Token(TokenError),
}

impl LoginError {
    /// The text for a client that should try again with the same credentials.
    pub(crate) const fn retry_text(self) -> Option<&'static str> {
        match self {
            Self::Stale => Some(STALE_NODE),
            Self::Token(error @ TokenError::Unavailable) => Some(error.reason()),
            Self::Refused | Self::LoopbackOnly | Self::Overloaded | Self::Token(_) => None,
        }
    }
}

/// Why guest's login from another machine is refused, with the remedy.
pub const GUEST_IS_LOCAL: &str = "guest may connect only from loopback; use another user, or \
    start the broker with RABBITMQ_DEFAULT_USER=guest and RABBITMQ_DEFAULT_PASS=guest, with which \
    anyone who reaches the port is an administrator";

/// The error text of a cluster node that does not check credentials at present.
pub const STALE_NODE: &str =
    "this node cannot confirm that its users and keys are current: try another node";

/// A permission on an exchange or queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// Create or delete the resource.
    Configure,
    /// Publish or route messages to the resource.
    Write,
    /// Consume or route messages from the resource.
    Read,
}

impl Permission {
    /// The name used in error messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Configure => "configure",
            Self::Write => "write",
            Self::Read => "read",
        }
    }
}

/// A use of a routing key, which topic permissions may restrict.
#[derive(Clone, Copy, Debug)]
pub struct TopicAccess<'a> {
    /// The virtual host's name.
    pub vhost: &'a str,
    /// The topic exchange's name.
    pub exchange: &'a str,
    /// The routing key.
    pub key: &'a str,
    /// [`Permission::Write`] to publish, [`Permission::Read`] to bind.
    pub permission: Permission,
}

/// What a user's tags allow. Each role includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// No management tag.
    Messaging,
    /// The tag `management` or `policymaker`.
    Management,
    /// The tag `monitoring`.
    Monitoring,
    /// The tag `administrator`.
    Administrator,
}

impl Role {
    /// The highest role that the user's tags give.
    #[must_use]
    pub fn of(user: &User) -> Self {
        Self::of_tags(&user.tags)
    }

    /// The highest role that these tags give.
    #[must_use]
    pub fn of_tags(tags: &[Box<str>]) -> Self {
        let roles = [
            ("administrator", Self::Administrator),
            ("monitoring", Self::Monitoring),
            ("policymaker", Self::Management),
            ("management", Self::Management),
        ];
        let found = roles
            .into_iter()
            .find(|(tag, _)| tags.iter().any(|it| **it == **tag));
        found.map_or(Self::Messaging, |(_, role)| role)
    }
}

/// An authenticated user and its permissions.
pub trait Identity: fmt::Debug + Send + Sync {
    /// The user's name, at most 255 bytes.
    fn name(&self) -> &str;

    /// The user or API key whose quota applies.
    fn subject(&self) -> Option<Subject> {
        None
    }

    /// The user's role, which counts only on connections of the HTTP listener.
    fn role(&self) -> Role {
        Role::Messaging
    }

    /// Whether every permission check below succeeds, so that callers can skip them.
    fn is_unrestricted(&self) -> bool {
        false
    }

    /// Whether messages may carry a `user_id` other than the user's name.
    fn may_impersonate(&self) -> bool {
        false
    }

    /// Whether the identity may install and remove the scripts of queues that it may configure.
    fn may_set_scripts(&self) -> bool {
        self.is_unrestricted() || self.role() == Role::Administrator
    }

    /// Whether the identity never expires. That holds for users, but not for all API keys.
    fn needs_no_renewal(&self) -> bool {
        false
    }

    /// When the token expires, by the wall clock; `None` for other credentials.
    fn token_expiry(&self) -> Option<Millis> {
        None
    }

    /// A token's scopes in a virtual host, as far as the grants of an API key can express them.
    fn grants(&self, _vhost: &str) -> Vec<Grant> {
        Vec::new()
    }

    /// Whether the user may open a virtual host.
    fn may_open(&self, vhost: &str) -> bool;

    /// The virtual host that the API key is bound to.
    fn bound_vhost(&self) -> Option<&str> {
        None
    }

    /// Whether the user has a permission on the named exchange or queue.
    fn may(&self, permission: Permission, vhost: &str, name: &str) -> bool;

    /// Whether [`Identity::may_use_key`] can fail for this exchange. If not, callers skip the
    /// per-message check.
    fn restricts_keys(&self, _vhost: &str, _exchange: &str) -> bool {
        false
    }

    /// Whether the user may use a routing key with a topic exchange.
    fn may_use_key(&self, _access: TopicAccess<'_>) -> bool {
        true
    }
}

/// An identity with all permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unrestricted {
    name: String,
}

impl Unrestricted {
    /// Creates an identity with this user name.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into() }
    }
}

impl Identity for Unrestricted {
    fn name(&self) -> &str {
        &self.name
    }

    fn is_unrestricted(&self) -> bool {
        true
    }

    fn may_open(&self, _vhost: &str) -> bool {
        true
    }

    fn may(&self, _permission: Permission, _vhost: &str, _name: &str) -> bool {
        true
    }
}

/// The identity before login, without any permission.
#[derive(Debug)]
pub(crate) struct Nobody;

impl Identity for Nobody {
    fn name(&self) -> &'static str {
        ""
    }

    fn may_open(&self, _vhost: &str) -> bool {
        false
    }

    fn may(&self, _permission: Permission, _vhost: &str, _name: &str) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_redacts_secrets() {
        let login = Login {
            mechanism: "PLAIN",
            proof: Proof::Password {
                user: "anna".to_owned(),
                password: Password::new(b"hush".to_vec()),
            },
        };
        assert_eq!(format!("{login:?}"), "Login(PLAIN Password(\"anna\", ..))");
        assert_eq!(login.account(), "anna (PLAIN)");
        let token = Proof::Token(Password::new(b"hush".to_vec()));
        assert_eq!(format!("{token:?}"), "Token(..)");
        assert_eq!(format!("{:?}", Password::new(vec![1])), "Password(..)");
    }
}
