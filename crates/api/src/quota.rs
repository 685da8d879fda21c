//! Quotas of virtual hosts, users and API keys.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Field;

/// An entry of `GET /api/vhost-limits`, `/api/user-limits` or `/api/key-limits`. It has one of
/// `vhost`, `user` and `key`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SubjectLimits {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The limits by name. A negative value means no limit.
    pub value: BTreeMap<String, i64>,
}

/// The body that sets one limit.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PutLimit {
    /// Negative for no limit; 0 allows nothing.
    pub value: Field<i64>,
}

/// The body of `PATCH /api/tanda/quotas/{kind}/{name}`, which changes all these limits or none.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PatchQuota {
    /// The new limits by name; `null` removes one.
    pub limits: BTreeMap<String, Option<serde_json::Number>>,
}

string_enum! {
    /// What a quota applies to.
    SubjectKind { Vhost, User, Key }
}

/// `GET /api/tanda/quotas/{kind}/{name}`, and an entry of `GET /api/tanda/quotas`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Quota {
    pub kind: SubjectKind,
    /// The name of the virtual host or user, or the id of the API key.
    pub name: String,
    /// Every kind of limit, whether it is set or not.
    pub limits: Vec<LimitUse>,
}

/// One limit, with the current use.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LimitUse {
    /// Such as `max-connections`.
    pub name: String,
    /// `null` without a limit.
    pub limit: Option<u64>,
    /// `null` for a publish rate without a limit, which is not measured.
    pub used: Option<u64>,
    /// Refusals since startup. For the publish rate, pauses count too.
    pub refusals: u64,
}
