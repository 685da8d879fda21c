//! API keys.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Field;

/// The request of `POST /api/tanda/keys`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CreateKey {
    pub name: Field<String>,
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub is_superadmin: Field<bool>,
    /// Absent or `null`: the key never expires.
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub expires_at_ms: Field<Option<u64>>,
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub grants: Field<Vec<Grant>>,
    /// Binds the key to this virtual host. Not allowed with `is_superadmin`.
    #[serde(skip_serializing_if = "Field::is_absent")]
    pub vhost: Field<Option<String>>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// `produce`, `consume` or `admin`.
    pub kind: String,
    /// A glob over queue names.
    pub pattern: String,
}

/// The response of `POST /api/tanda/keys`.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CreatedKey {
    pub key_id: String,
    /// The secret, which the broker does not store.
    pub key: String,
    /// The virtual host that the key is bound to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
}

/// An item of `GET /api/tanda/keys`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ApiKey {
    pub key_id: String,
    pub name: String,
    pub created_at_ms: u64,
    pub expires_at_ms: Option<u64>,
    pub is_superadmin: bool,
    pub grants: Vec<Grant>,
    /// The virtual host that the key is bound to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
}

/// The request of `PUT /api/tanda/keys/{id}/grants`, which replaces all grants.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PutGrants {
    pub grants: Field<Vec<Grant>>,
}
