//! `/api/tanda/compaction`: erasing finished messages from the files of all nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The newest compaction. It is complete when the stage of every node is `done`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Compaction {
    pub nodes: Vec<NodeCompaction>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeCompaction {
    pub node: String,
    pub stage: CompactionStage,
    /// Bytes of live messages that the node has yet to copy.
    pub remaining_bytes: u64,
    /// The cause of the stage `failed`.
    pub error: Option<String>,
}

string_enum! {
    /// `not_started`: the node has begun no compaction since its own start.
    CompactionStage {
        NotStarted, Starting, AwaitingBackup, AwaitingMove, AwaitingPeers, Copying, Erasing, Done,
        Failed,
    }
}
