//! Parameters: policies, quotas, virtual host metadata and values that the engine only stores.

pub mod definition;
pub mod name_set;
pub mod pattern;
pub mod policy;

use serde::{Deserialize, Serialize};

use crate::{ApiKeyId, QueueKind, VhostId};

/// The component that holds a virtual host's metadata, under the empty name.
pub(crate) const VHOST_COMPONENT: &str = "vhost";
/// The component that holds a virtual host's quota, under the empty name.
pub(crate) const VHOST_QUOTA_COMPONENT: &str = "vhost-limits";
/// The global components that hold the quotas of users by name, and of API keys by id.
pub const USER_QUOTA_COMPONENT: &str = "user-limits";
pub(crate) const KEY_QUOTA_COMPONENT: &str = "key-limits";
/// The component that holds the overrides of throttles.
const OVERRIDE_COMPONENT: &str = "throttle-limits";

/// The component that holds the pauses of tenants in a whole virtual host, by tenant.
const PAUSE_COMPONENT: &str = "tanda-tenant-pauses";

/// Identifies a parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ParameterKey {
    /// The virtual host, with which the parameter is deleted; `None` for a global parameter.
    pub vhost: Option<VhostId>,
    /// The feature that the parameter belongs to; empty for a global parameter.
    pub component: String,
    /// The name.
    pub name: String,
}

impl ParameterKey {
    /// The key of a virtual host's metadata.
    pub fn of_metadata(vhost: VhostId) -> Self {
        Self {
            vhost: Some(vhost),
            component: VHOST_COMPONENT.to_owned(),
            name: String::new(),
        }
    }

    /// The key of a virtual host's quota.
    pub fn of_vhost_quota(vhost: VhostId) -> Self {
        Self {
            vhost: Some(vhost),
            component: VHOST_QUOTA_COMPONENT.to_owned(),
            name: String::new(),
        }
    }

    /// The key that marks a virtual host whose deletion has begun.
    pub fn of_deletion(vhost: VhostId) -> Self {
        Self {
            name: "deleting".to_owned(),
            ..Self::of_metadata(vhost)
        }
    }

    /// The key of a user's quota.
    pub fn of_user_quota(name: &str) -> Self {
        Self {
            vhost: None,
            component: USER_QUOTA_COMPONENT.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The key of an API key's quota.
    pub fn of_key_quota(id: ApiKeyId) -> Self {
        Self {
            vhost: None,
            component: KEY_QUOTA_COMPONENT.to_owned(),
            name: id.to_string(),
        }
    }

    /// The key of a throttle's override. `name` identifies the throttle and the bucket.
    pub fn of_override(vhost: VhostId, name: String) -> Self {
        Self {
            vhost: Some(vhost),
            component: OVERRIDE_COMPONENT.to_owned(),
            name,
        }
    }

    /// Whether the parameter holds a throttle's override.
    pub fn is_override(&self) -> bool {
        self.component == OVERRIDE_COMPONENT
    }

    /// The key of a tenant's pause.
    pub fn of_tenant_pause(vhost: VhostId, tenant: &str) -> Self {
        Self {
            vhost: Some(vhost),
            component: PAUSE_COMPONENT.to_owned(),
            name: tenant.to_owned(),
        }
    }

    /// Whether the parameter holds a tenant's pause.
    pub fn is_tenant_pause(&self) -> bool {
        self.component == PAUSE_COMPONENT
    }

    /// Whether the parameter holds a quota.
    pub fn is_quota(&self) -> bool {
        matches!(
            self.component.as_str(),
            VHOST_QUOTA_COMPONENT | USER_QUOTA_COMPONENT | KEY_QUOTA_COMPONENT
        )
    }

    /// Whether the engine interprets the value, which then has typed requests.
    pub fn is_reserved(&self) -> bool {
        self.component == VHOST_COMPONENT
            || self.is_quota()
            || self.is_override()
            || self.is_tenant_pause()
            || policy::PolicyKind::of(self).is_some()
    }
}

/// A virtual host's description and defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VhostMetadata {
    /// Free text.
    pub description: String,
    /// Free labels.
    pub tags: Vec<String>,
    /// The type of queues that are declared without `x-queue-type`; `None` = classic.
    pub default_queue_type: Option<QueueKind>,
}
