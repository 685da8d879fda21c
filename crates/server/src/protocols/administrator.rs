//! An administrator's permissions on a connection of the HTTP listener.

use std::sync::Arc;

use tanda_model::{Millis, Subject};
use tanda_session::login::{Identity, Permission, Role, TopicAccess};

/// Has every permission on queues and exchanges, as in the HTTP API. Topic permissions and the
/// validation of `user_id` still apply.
#[derive(Debug)]
pub(super) struct Administrator(Arc<dyn Identity>);

impl Administrator {
    /// Leaves other users and API keys unchanged.
    pub(super) fn widen(identity: Arc<dyn Identity>) -> Arc<dyn Identity> {
        match identity.role() == Role::Administrator {
            true => Arc::new(Self(identity)),
            false => identity,
        }
    }
}

impl Identity for Administrator {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn subject(&self) -> Option<Subject> {
        self.0.subject()
    }

    fn role(&self) -> Role {
        Role::Administrator
    }

    fn may_impersonate(&self) -> bool {
        self.0.may_impersonate()
    }

    fn token_expiry(&self) -> Option<Millis> {
        self.0.token_expiry()
    }

    fn may_open(&self, _vhost: &str) -> bool {
        true
    }

    fn may(&self, _permission: Permission, _vhost: &str, _name: &str) -> bool {
        true
    }

    fn restricts_keys(&self, vhost: &str, exchange: &str) -> bool {
        self.0.restricts_keys(vhost, exchange)
    }

    fn may_use_key(&self, access: TopicAccess<'_>) -> bool {
        self.0.may_use_key(access)
    }
}
