//! `POST /api/tanda/definitions/apply`, which changes the broker to match a definitions document.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Error, policy::Loss};

/// The value of the parameter `confirm` that allows every deletion and loss.
pub const CONFIRM_ALL: &str = "all";

/// The difference between a document and the broker.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ApplyReport {
    /// The broker has applied all of `changes`.
    pub applied: bool,
    pub changes: Vec<ObjectChange>,
    /// The objects that the document lacks and that pruning leaves, each with the reason.
    pub spared: Vec<String>,
    /// The stored messages that the new settings and policies remove.
    pub losses: Vec<Loss>,
    /// The value for the parameter `confirm`, if the changes delete objects or discard messages.
    pub confirmation: Option<String>,
    pub warnings: Vec<String>,
    /// The invalid entries, each with the reason. If there is one, nothing has changed.
    pub refused: Vec<String>,
    /// The entries that are not supported, each with the reason.
    pub skipped: Vec<String>,
    /// Present when an entry is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
    /// The error's message, where every failed request has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectChange {
    pub action: ChangeAction,
    /// The kind and the identifying fields, such as `queue "jobs"`.
    pub object: String,
    /// Null for an object of the whole broker.
    pub vhost: Option<String>,
    /// Empty for a deletion.
    pub fields: Vec<FieldChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChangeAction {
    Create,
    Update,
    Delete,
}

/// Null stands for the default, and `"(hidden)"` for a value that may be secret.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FieldChange {
    pub name: String,
    pub before: Value,
    pub after: Value,
}
