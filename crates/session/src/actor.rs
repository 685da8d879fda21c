//! The principal of a Fila or Amaquet connection.
//!
//! These protocols have no login for users. A user reaches them by upgrading an HTTP connection,
//! and gets the access that the HTTP API and AMQP give that user (docs/operations/security.md).

use std::sync::Arc;

use tanda_model::{ApiKey, ApiKeyHash, ApiKeyId, Caller, Millis, Permission, Subject, VhostInfo};

use crate::Permits;
use crate::audit::{AuditEvent, AuditOutcome};
use crate::login::{self, Identity, Role};

/// An anonymous client, an API key, a user or a token.
#[derive(Clone, Debug)]
pub enum Actor {
    /// An anonymous client or an API key.
    Caller(Caller),
    /// A user, and the name of the connection's virtual host.
    User(Arc<dyn Identity>, Arc<str>),
    /// A token, the name of the connection's virtual host, and the token's grants there.
    Token(Arc<dyn Identity>, Arc<str>, Caller),
}

impl Actor {
    pub(crate) const ANYONE: Self = Self::Caller(Caller::Anyone);

    pub(crate) const fn of_key(key: Arc<ApiKey>) -> Self {
        Self::Caller(Caller::Key(key))
    }

    /// A token, whose scopes in `vhost` act like the grants of an API key.
    #[must_use]
    pub fn of_token(identity: Arc<dyn Identity>, vhost: &str) -> Self {
        // The engine filters scans by a key's grants, and reads no other field.
        let key = ApiKey {
            id: ApiKeyId(0),
            name: identity.name().into(),
            created_at: Millis(0),
            expires_at: None,
            is_superadmin: identity.role() == Role::Administrator,
            is_bootstrap: false,
            grants: identity.grants(vhost).into(),
            hash: ApiKeyHash::of(b""),
            vhost: None,
        };
        Self::Token(identity, vhost.into(), Caller::Key(Arc::new(key)))
    }

    /// Replaces a user's permissions. Those of a key come from the table of keys.
    pub(crate) fn renew(&mut self, newest: &Arc<dyn Identity>) {
        if let Self::User(identity, _) = self {
            *identity = Arc::clone(newest);
        }
    }

    /// Whether the actor has `permission` on a queue.
    pub(crate) fn may(&self, permission: Permission, queue: &str) -> bool {
        match self {
            Self::Caller(caller) => caller.may(permission, queue),
            Self::User(..) | Self::Token(..) if self.is_superadmin() => true,
            // A send has no routing key, so the scopes that limit keys do not count.
            Self::Token(.., grants) if permission == Permission::Produce => {
                grants.may(permission, queue)
            }
            // Write on a queue allows only bindings; a user sends through the default exchange.
            Self::User(identity, vhost) if permission == Permission::Produce => {
                let identity = &**identity;
                let permits = Permits { identity, vhost };
                permits
                    .authorize_publish(&mut None, b"", queue.as_bytes())
                    .is_ok()
            }
            Self::User(identity, vhost) | Self::Token(identity, vhost, _) => {
                identity.may(permission.into(), vhost, queue)
            }
        }
    }

    /// Whether the actor has `permission` on a name in Amaquet. Pub/sub checks no routing keys, so
    /// topic permissions close an exchange altogether.
    pub(crate) fn may_use(&self, permission: Permission, name: &str) -> bool {
        match self {
            Self::Caller(caller) | Self::Token(.., caller) => caller.may(permission, name),
            Self::User(..) if self.is_superadmin() => true,
            Self::User(identity, vhost) => {
                identity.role() >= Role::Management
                    && identity.may(permission.into(), vhost, name)
                    && !identity.restricts_keys(vhost, name)
            }
        }
    }

    /// Whether lists show the queue.
    pub(crate) fn may_touch(&self, queue: &str) -> bool {
        let is_monitor = |it: &dyn Identity| it.role() >= Role::Monitoring;
        self.user().or_else(|| self.token()).is_some_and(is_monitor) || self.has_grant_on(queue)
    }

    /// Whether the actor has the configure permission on a name.
    #[must_use]
    pub fn may_configure(&self, name: &str) -> bool {
        self.may(Permission::Admin, name)
    }

    /// Whether the actor has any permission on a queue. The tag `monitoring` is none.
    #[must_use]
    pub fn has_grant_on(&self, queue: &str) -> bool {
        match self {
            Self::Caller(caller) => caller.may_touch(queue),
            Self::User(identity, vhost) | Self::Token(identity, vhost, _) => {
                let may = |it: Permission| identity.may(it.into(), vhost, queue);
                Permission::ALL.into_iter().any(may)
            }
        }
    }

    pub(crate) fn may_administer_all(&self) -> bool {
        self.is_superadmin() || self.as_caller().is_some_and(Caller::may_administer_all)
    }

    pub(crate) fn may_administer_broker(&self) -> bool {
        self.is_superadmin() || matches!(self, Self::Caller(it) if it.may_administer_broker())
    }

    #[inline]
    pub(crate) fn is_superadmin(&self) -> bool {
        match self {
            Self::Caller(caller) | Self::Token(.., caller) => caller.is_superadmin(),
            Self::User(identity, _) => identity.role() == Role::Administrator,
        }
    }

    /// Whether the actor can lose its permissions while it is connected.
    #[inline]
    pub(crate) const fn has_credentials(&self) -> bool {
        !matches!(self, Self::Caller(Caller::Anyone))
    }

    /// The user or API key whose quota applies.
    pub(crate) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Caller(caller) => caller.subject(),
            Self::User(identity, _) | Self::Token(identity, ..) => identity.subject(),
        }
    }

    pub(crate) const fn as_caller(&self) -> Option<&Caller> {
        match self {
            Self::Caller(caller) | Self::Token(.., caller) => Some(caller),
            Self::User(..) => None,
        }
    }

    pub(crate) fn user(&self) -> Option<&dyn Identity> {
        match self {
            Self::Caller(_) | Self::Token(..) => None,
            Self::User(identity, _) => Some(&**identity),
        }
    }

    pub(crate) fn token(&self) -> Option<&dyn Identity> {
        match self {
            Self::Caller(_) | Self::User(..) => None,
            Self::Token(identity, ..) => Some(&**identity),
        }
    }

    /// The name of the user, or the one in the token.
    pub(crate) fn user_name(&self) -> Option<&str> {
        self.user().or_else(|| self.token()).map(Identity::name)
    }

    /// The stored API key.
    pub(crate) fn key(&self) -> Option<&Arc<ApiKey>> {
        self.as_caller()?.key().filter(|_| self.token().is_none())
    }

    pub(crate) fn bound_vhost(&self) -> Option<&VhostInfo> {
        self.as_caller()?.bound_vhost()
    }

    /// An audit record of the actor's request.
    #[must_use]
    pub fn audit_event(&self, action: &str, object: &str, outcome: AuditOutcome) -> AuditEvent {
        AuditEvent::new(self.key(), action, object, outcome).by_user(self.user_name())
    }
}

impl From<Permission> for login::Permission {
    fn from(grant: Permission) -> Self {
        match grant {
            Permission::Produce => Self::Write,
            Permission::Consume | Permission::Track => Self::Read,
            Permission::Admin => Self::Configure,
        }
    }
}
