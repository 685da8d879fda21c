//! Answers that lack the part of some nodes of a cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The response header of a partial answer. Its text names the missing nodes and the reasons.
pub const HEADER: &str = "x-tanda-partial";

/// A node whose connections, jobs or totals the answer lacks.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MissingNode {
    pub node: String,
    pub reason: MissingReason,
    /// The reason as text that follows the node's name.
    pub message: String,
}

string_enum! {
    MissingReason { Unreachable, Failed }
}
