//! The principal of an HTTP request: an API key, a user, or an anonymous caller.

pub(crate) mod credential;

use std::sync::Arc;

use tanda_model::{ApiKey, Caller, Permission, Restriction, Subject, User, VhostInfo};
use tanda_runtime::login::oauth::Token;
use tanda_session::login::{Authentication, Identity, Role};

use self::credential::SessionCredential;
use super::deps::ApiDeps;

#[derive(Clone, Debug)]
pub(crate) enum Principal {
    /// An anonymous caller or an API key, and the virtual host in which its grants apply.
    Caller(Caller, Arc<str>),
    /// A user with a password or a token. Tags determine access: `administrator` may do
    /// everything and `monitoring` may read everything. These two, `management` and `policymaker`
    /// may also do what their permissions allow. Other users have no access.
    User {
        user: UserSource,
        identity: Arc<dyn Identity>,
    },
}

/// The source of a user's name and tags. A token has nothing of the stored user with its name.
#[derive(Clone, Debug)]
pub(crate) enum UserSource {
    Stored(Arc<User>),
    Token(Arc<Token>),
}

impl UserSource {
    pub(crate) fn is_policymaker(&self) -> bool {
        self.tags().iter().any(|it| &**it == "policymaker")
    }

    fn tags(&self) -> &[Box<str>] {
        match self {
            Self::Stored(user) => &user.tags,
            Self::Token(token) => token.tags(),
        }
    }
}

fn is_administrator(user: &UserSource) -> bool {
    Role::of_tags(user.tags()) == Role::Administrator
}

fn has_monitoring_access(user: &UserSource) -> bool {
    Role::of_tags(user.tags()) >= Role::Monitoring
}

fn can_use_http_api(user: &UserSource) -> bool {
    Role::of_tags(user.tags()) >= Role::Management
}

impl Principal {
    pub(crate) fn of_user(user: Arc<User>, deps: &ApiDeps) -> Self {
        let identity = deps.authenticator.identity_of(&user);
        Self::User {
            user: UserSource::Stored(user),
            identity,
        }
    }

    pub(crate) fn of_token(token: Arc<Token>) -> Self {
        Self::User {
            user: UserSource::Token(Arc::clone(&token)),
            identity: token,
        }
    }

    pub(crate) fn of_key(key: Arc<ApiKey>, deps: &ApiDeps) -> Self {
        let vhost = deps.authenticator.vhost_of(&key);
        Self::Caller(Caller::Key(key), vhost)
    }

    /// The virtual host that the principal's API key is bound to.
    pub(crate) fn bound_vhost(&self) -> Option<&VhostInfo> {
        self.key()?.vhost.as_ref()
    }

    /// Whether the principal has `permission` on a queue.
    pub(crate) fn has_permission(&self, permission: Permission, vhost: &str, queue: &str) -> bool {
        match self {
            Self::Caller(caller, granted) => {
                caller.is_superadmin() || vhost == &**granted && caller.may(permission, queue)
            }
            Self::User { user, identity } => {
                let may = identity.may(permission.into(), vhost, queue);
                is_administrator(user) || can_use_http_api(user) && may
            }
        }
    }

    /// Whether the principal has any permission on a queue or exchange.
    pub(crate) fn has_any_permission(&self, vhost: &str, name: &str) -> bool {
        match self {
            Self::Caller(caller, granted) => {
                caller.is_superadmin() || vhost == &**granted && caller.may_touch(name)
            }
            Self::User { user, identity } => {
                let mut all = Permission::ALL.into_iter();
                let may = all.any(|it| identity.may(it.into(), vhost, name));
                has_monitoring_access(user) || can_use_http_api(user) && may
            }
        }
    }

    /// Whether the principal may change the scripts of some queues: those that it may configure.
    pub(crate) fn can_set_scripts(&self) -> bool {
        let mut grants = self.key().into_iter().flat_map(|key| key.grants.iter());
        self.is_superadmin() || grants.any(|it| it.permission == Permission::Admin)
    }

    /// Whether the principal may see a queue's settings, with its scripts.
    pub(crate) fn can_inspect(&self, vhost: &str, queue: &str) -> bool {
        self.can_monitor_vhost(vhost) || self.has_permission(Permission::Admin, vhost, queue)
    }

    /// Whether the principal may know of a virtual host.
    pub(crate) fn can_see_vhost(&self, vhost: &str) -> bool {
        self.can_monitor()
            || match self {
                Self::Caller(_, granted) => vhost == &**granted,
                Self::User { user, identity } => can_use_http_api(user) && identity.may_open(vhost),
            }
    }

    /// Whether the principal may read a quota and its use. Every principal may read its own.
    pub(crate) fn can_see_quota(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Vhost(name) => self.can_see_vhost(name),
            Subject::User(_) | Subject::Key(_) => {
                self.can_monitor() || self.can_manage() && self.subject().as_ref() == Some(subject)
            }
        }
    }

    /// The user or API key whose quota applies.
    pub(crate) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Caller(caller, _) => caller.subject(),
            Self::User { identity, .. } => identity.subject(),
        }
    }

    /// Whether the principal may manage the policies and parameters of a virtual host, or the
    /// global parameters.
    pub(crate) fn can_set_policies(&self, vhost: Option<&str>) -> bool {
        self.is_superadmin()
            || match self {
                Self::Caller(caller, granted) => {
                    caller.may_administer_all() && vhost == Some(&**granted)
                }
                Self::User { user, identity } => {
                    user.is_policymaker() && vhost.is_none_or(|it| identity.may_open(it))
                }
            }
    }

    /// Whether the principal is an API key, or a user with one of the management tags.
    pub(crate) fn can_manage(&self) -> bool {
        match self {
            Self::Caller(..) => true,
            Self::User { user, .. } => can_use_http_api(user),
        }
    }

    /// Whether the principal may read broker-wide information.
    pub(crate) fn can_monitor(&self) -> bool {
        match self {
            Self::Caller(caller, _) => caller.may_administer_broker(),
            Self::User { user, .. } => has_monitoring_access(user),
        }
    }

    /// Like [`Self::can_monitor`], for the contents of one virtual host: the grants of an API key
    /// apply only in its own.
    pub(crate) fn can_monitor_vhost(&self, vhost: &str) -> bool {
        match self {
            Self::Caller(caller, granted) => {
                caller.is_superadmin() || caller.may_administer_all() && vhost == &**granted
            }
            Self::User { user, .. } => has_monitoring_access(user),
        }
    }

    /// Whether the principal may do everything, including managing keys and users.
    pub(crate) fn is_superadmin(&self) -> bool {
        match self {
            Self::Caller(caller, _) => caller.is_superadmin(),
            Self::User { user, .. } => is_administrator(user),
        }
    }

    /// The principal with its current permissions; `None` if its credentials are no longer valid.
    pub(crate) fn renew(&self, deps: &ApiDeps) -> Option<Self> {
        let is_open = deps.authenticator.authentication() == Authentication::Off;
        match SessionCredential::of(self) {
            Some(credential) => credential.principal(deps),
            None => is_open.then(|| self.clone()),
        }
    }

    pub(crate) const fn key(&self) -> Option<&Arc<ApiKey>> {
        match self {
            Self::Caller(caller, _) => caller.key(),
            Self::User { .. } => None,
        }
    }

    pub(crate) const fn stored_user(&self) -> Option<&Arc<User>> {
        match self {
            Self::User {
                user: UserSource::Stored(user),
                ..
            } => Some(user),
            Self::User { .. } | Self::Caller(..) => None,
        }
    }

    pub(crate) const fn is_token(&self) -> bool {
        matches!(
            self,
            Self::User {
                user: UserSource::Token(_),
                ..
            }
        )
    }

    /// The name under which events list the principal's changes.
    pub(crate) fn actor(&self) -> Option<String> {
        let key = self.key().map(|it| &*it.name);
        key.or_else(|| self.user_name()).map(str::to_owned)
    }

    pub(crate) fn user_name(&self) -> Option<&str> {
        match self {
            Self::Caller(..) => None,
            Self::User { identity, .. } => Some(identity.name()),
        }
    }

    /// The name and tags for `/api/whoami`.
    pub(crate) fn name_and_tags(&self) -> (String, Vec<String>) {
        let administrator = || vec!["administrator".to_owned()];
        match self {
            Self::Caller(Caller::Anyone, _) => (String::new(), administrator()),
            Self::Caller(Caller::Key(key), _) => {
                let tags = if key.is_superadmin {
                    administrator()
                } else {
                    Vec::new()
                };
                (key.id.to_string(), tags)
            }
            Self::User { user, identity } => {
                let tags = user.tags().iter().map(|tag| tag.to_string());
                (identity.name().to_owned(), tags.collect())
            }
        }
    }
}

pub(crate) fn can_see_restriction(viewer: &Principal, restriction: &Restriction) -> bool {
    match restriction.queue() {
        Some(queue) => viewer.has_any_permission(&restriction.vhost, queue),
        None => viewer.can_see_vhost(&restriction.vhost),
    }
}

/// An API key that may monitor still sees only the virtual host of its grants.
pub(crate) fn sees_all_queues(principal: &Principal) -> bool {
    principal.is_superadmin() || principal.can_monitor() && principal.key().is_none()
}
