//! Maps an API key's grants to user permissions, for protocols that have users.
//!
//! | grant | permission |
//! |---|---|
//! | admin | configure |
//! | produce | write |
//! | consume | read |
//!
//! They apply to queues and exchanges with matching names in the virtual host that the key is bound
//! to, or else in `fila.vhost`. On the default exchange, the routing key must be a queue name that
//! a produce grant covers. A superadmin key may do everything in every virtual host.

use std::sync::Arc;

use tanda_model::{ApiKey, Permission as Granted, Subject};
use tanda_session::login::{Identity, Permission, TopicAccess};

const DEFAULT_EXCHANGE: &str = "amq.default";
/// Direct replies are allowed regardless of the key's grants.
const REPLY_TO: &str = "amq.rabbitmq.reply-to.";

/// An API key acting as a user.
#[derive(Debug)]
pub struct KeyIdentity {
    key: Arc<ApiKey>,
    name: String,
    /// The virtual host in which its grants apply.
    vhost: Arc<str>,
}

impl KeyIdentity {
    /// The key's grants apply in `vhost`.
    pub fn new(key: &Arc<ApiKey>, vhost: Arc<str>) -> Self {
        Self {
            name: key.id.to_string(),
            key: Arc::clone(key),
            vhost,
        }
    }

    fn has_any(&self, granted: Granted) -> bool {
        self.key.grants.iter().any(|it| it.permission == granted)
    }
}

const fn granted(permission: Permission) -> Granted {
    match permission {
        Permission::Configure => Granted::Admin,
        Permission::Write => Granted::Produce,
        Permission::Read => Granted::Consume,
    }
}

impl Identity for KeyIdentity {
    fn name(&self) -> &str {
        &self.name
    }

    fn is_unrestricted(&self) -> bool {
        self.key.is_superadmin
    }

    fn may_set_scripts(&self) -> bool {
        true
    }

    fn subject(&self) -> Option<Subject> {
        Some(Subject::Key(self.key.id))
    }

    fn may_open(&self, vhost: &str) -> bool {
        self.key.is_superadmin || vhost == &*self.vhost && !self.key.grants.is_empty()
    }

    fn bound_vhost(&self) -> Option<&str> {
        self.key.vhost.as_ref().map(|it| it.name.as_str())
    }

    fn may(&self, permission: Permission, vhost: &str, name: &str) -> bool {
        if self.key.is_superadmin {
            return true;
        }
        if vhost != &*self.vhost {
            return false;
        }
        if name == DEFAULT_EXCHANGE {
            return permission == Permission::Write && self.has_any(Granted::Produce);
        }
        self.key.may(granted(permission), name)
    }

    fn restricts_keys(&self, _vhost: &str, exchange: &str) -> bool {
        !self.key.is_superadmin && (exchange.is_empty() || exchange == DEFAULT_EXCHANGE)
    }

    fn may_use_key(&self, access: TopicAccess<'_>) -> bool {
        if !self.restricts_keys(access.vhost, access.exchange) {
            return true;
        }
        access.key.starts_with(REPLY_TO) || self.key.may(granted(access.permission), access.key)
    }
}
