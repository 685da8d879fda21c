//! The principal of an HTTP request: an API key, a user, or an anonymous caller.

use std::sync::Arc;

use tanda_engine::{ApiKey, Caller, Permission, Subject, User, VhostInfo};
use tanda_session::login::{Identity, Role};

use super::{ApiState, credential::SessionCredential};

#[derive(Clone, Debug)]
pub(super) enum Principal {
    /// An anonymous caller or an API key, and the virtual host in which its grants apply.
    Caller(Caller, Arc<str>),
    /// A user who logged in with a password. Tags determine access: `administrator` may do
    /// everything and `monitoring` may read everything. These two, `management` and `policymaker`
    /// may also do what their permissions allow. Other users have no access.
    User {
        user: Arc<User>,
        identity: Arc<dyn Identity>,
    },
}

fn is_administrator(user: &User) -> bool {
    Role::of(user) == Role::Administrator
}

fn has_monitoring_access(user: &User) -> bool {
    Role::of(user) >= Role::Monitoring
}

fn can_use_http_api(user: &User) -> bool {
    Role::of(user) >= Role::Management
}

impl Principal {
    pub(super) fn of_key(key: Arc<ApiKey>, state: &ApiState) -> Self {
        let vhost = state.authenticator.vhost_of(&key);
        Self::Caller(Caller::Key(key), vhost)
    }

    /// The virtual host that the principal's API key is bound to.
    pub(super) fn bound_vhost(&self) -> Option<&VhostInfo> {
        self.key()?.vhost.as_ref()
    }

    /// Whether the principal has `permission` on a queue.
    pub(super) fn has_permission(&self, permission: Permission, vhost: &str, queue: &str) -> bool {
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
    pub(super) fn has_any_permission(&self, vhost: &str, name: &str) -> bool {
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
    pub(super) fn can_set_scripts(&self) -> bool {
        let mut grants = self.key().into_iter().flat_map(|key| key.grants.iter());
        self.is_superadmin() || grants.any(|it| it.permission == Permission::Admin)
    }

    /// Whether the principal may see a queue's settings, with its scripts.
    pub(super) fn can_inspect(&self, vhost: &str, queue: &str) -> bool {
        self.can_monitor_vhost(vhost) || self.has_permission(Permission::Admin, vhost, queue)
    }

    /// Whether the principal may know of a virtual host.
    pub(super) fn can_see_vhost(&self, vhost: &str) -> bool {
        self.can_monitor()
            || match self {
                Self::Caller(_, granted) => vhost == &**granted,
                Self::User { user, identity } => can_use_http_api(user) && identity.may_open(vhost),
            }
    }

    /// Whether the principal may read a quota and its use. Every principal may read its own.
    pub(super) fn can_see_quota(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Vhost(name) => self.can_see_vhost(name),
            Subject::User(_) | Subject::Key(_) => {
                self.can_monitor() || self.can_manage() && self.subject().as_ref() == Some(subject)
            }
        }
    }

    /// The user or API key whose quota applies.
    pub(super) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Caller(caller, _) => caller.subject(),
            Self::User { user, .. } => Some(Subject::User(Arc::clone(&user.name))),
        }
    }

    /// Whether the principal may manage the policies and parameters of a virtual host, or the
    /// global parameters.
    pub(super) fn can_set_policies(&self, vhost: Option<&str>) -> bool {
        self.is_superadmin()
            || match self {
                Self::Caller(caller, granted) => {
                    caller.may_administer_all() && vhost == Some(&**granted)
                }
                Self::User { user, identity } => {
                    user.has_tag("policymaker") && vhost.is_none_or(|it| identity.may_open(it))
                }
            }
    }

    /// Whether the principal is an API key, or a user with one of the management tags.
    pub(super) fn can_manage(&self) -> bool {
        match self {
            Self::Caller(..) => true,
            Self::User { user, .. } => can_use_http_api(user),
        }
    }

    /// Whether the principal may read broker-wide information.
    pub(super) fn can_monitor(&self) -> bool {
        match self {
            Self::Caller(caller, _) => caller.may_administer_broker(),
            Self::User { user, .. } => has_monitoring_access(user),
        }
    }

    /// Like [`Self::can_monitor`], for the contents of one virtual host: the grants of an API key
    /// apply only in its own.
    pub(super) fn can_monitor_vhost(&self, vhost: &str) -> bool {
        match self {
            Self::Caller(caller, granted) => {
                caller.is_superadmin() || caller.may_administer_all() && vhost == &**granted
            }
            Self::User { user, .. } => has_monitoring_access(user),
        }
    }

    /// Whether the principal may do everything, including managing keys and users.
    pub(super) fn is_superadmin(&self) -> bool {
        match self {
            Self::Caller(caller, _) => caller.is_superadmin(),
            Self::User { user, .. } => is_administrator(user),
        }
    }

    /// The principal with its current permissions; `None` if its credentials are no longer valid.
    pub(super) fn renew(&self, state: &ApiState) -> Option<Self> {
        SessionCredential::of(self).map_or_else(|| Some(self.clone()), |it| it.principal(state))
    }

    pub(super) const fn key(&self) -> Option<&Arc<ApiKey>> {
        match self {
            Self::Caller(caller, _) => caller.key(),
            Self::User { .. } => None,
        }
    }

    pub(super) fn user_name(&self) -> Option<&str> {
        match self {
            Self::Caller(..) => None,
            Self::User { user, .. } => Some(&user.name),
        }
    }

    /// The name and tags for `/api/whoami`.
    pub(super) fn name_and_tags(&self) -> (String, Vec<String>) {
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
            Self::User { user, .. } => {
                let tags = user.tags.iter().map(|tag| tag.to_string());
                (user.name.to_string(), tags.collect())
            }
        }
    }
}
