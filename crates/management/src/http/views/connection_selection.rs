//! Selects connections on any node, by the caller's permissions and by the request.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tanda_model::ConnId;
use tanda_runtime::registry::{Entry, Registry, Snapshot};

use crate::http::principal::Principal;

/// The connections that a principal may see, or may close.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Access {
    is_unrestricted: bool,
    /// A virtual host whose connections are all included.
    vhost: Option<String>,
    /// The principal's own connections are always included.
    owner: Owner,
}

/// The user, API key or token with which a client logged in. Their names may be equal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) name: String,
    is_user: bool,
    #[serde(default)]
    is_token: bool,
}

impl Owner {
    pub(crate) const fn user(name: String) -> Self {
        Self {
            name,
            is_user: true,
            is_token: false,
        }
    }

    pub(crate) const fn key(id: String) -> Self {
        Self {
            name: id,
            is_user: false,
            is_token: false,
        }
    }

    pub(crate) fn of(status: &Snapshot) -> Self {
        Self {
            name: status.session.user.clone(),
            is_user: status.is_user,
            is_token: status.session.is_token,
        }
    }
}

impl Access {
    pub(crate) fn to_see(principal: &Principal) -> Self {
        let mut access = Self::to_close(principal);
        match principal {
            Principal::Caller(_, granted) => {
                access.vhost = principal
                    .can_monitor_vhost(granted)
                    .then(|| granted.to_string())
            }
            Principal::User { .. } => access.is_unrestricted = principal.can_monitor(),
        }
        access
    }

    pub(crate) fn to_close(principal: &Principal) -> Self {
        Self {
            is_unrestricted: principal.is_superadmin(),
            vhost: None,
            owner: Owner {
                name: principal.name_and_tags().0,
                is_user: principal.stored_user().is_some(),
                is_token: principal.is_token(),
            },
        }
    }

    pub(crate) fn includes(&self, owner: &Owner, vhost: &str) -> bool {
        self.is_unrestricted || self.vhost.as_deref() == Some(vhost) || self.owner == *owner
    }
}

/// A connection must match every field that is set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Selection {
    pub(crate) access: Access,
    pub(crate) vhost: Option<String>,
    pub(crate) user: Option<String>,
    /// `client address -> broker address`.
    pub(crate) addresses: Option<String>,
    pub(crate) conn: Option<ConnId>,
}

impl Selection {
    pub(crate) const fn all(access: Access) -> Self {
        Self {
            access,
            vhost: None,
            user: None,
            addresses: None,
            conn: None,
        }
    }

    /// The oldest first.
    pub(crate) fn entries(&self, registry: &Registry) -> Vec<Arc<Entry>> {
        let mut entries = match self.conn {
            Some(conn) => Vec::from_iter(registry.find(conn)),
            None => registry.entries(),
        };
        entries.retain(|entry| {
            self.addresses.as_ref().is_none_or(|it| *it == entry.name)
                && self.matches(&entry.status())
        });
        entries
    }

    fn matches(&self, status: &Snapshot) -> bool {
        let session = &status.session;
        self.vhost.as_ref().is_none_or(|it| *it == session.vhost)
            && self.user.as_ref().is_none_or(|it| *it == session.user)
            && self.access.includes(&Owner::of(status), &session.vhost)
    }
}
