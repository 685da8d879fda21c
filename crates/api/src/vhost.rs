//! Virtual hosts.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::user::Tags;

/// `GET /api/vhosts/{name}`. As in RabbitMQ, the metadata appears both in `metadata` and beside it.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Vhost {
    pub name: String,
    pub description: String,
    pub tags: Vec<String>,
    pub default_queue_type: String,
    pub metadata: Metadata,
    /// Always false.
    pub tracing: bool,
    /// The state on each node, by its name.
    pub cluster_state: BTreeMap<String, VhostState>,
    /// The messages in the queues that the client may see.
    pub messages: u64,
    pub messages_ready: u64,
    pub messages_unacknowledged: u64,
    /// The queues whose messages and consumers are unknown and not counted; absent if none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unavailable_queues: Option<u64>,
}

string_enum! {
    /// `stopped` is a node that is stopping or catching up, and `nodedown` one that is unreachable.
    VhostState { Running, Stopped, Nodedown }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Metadata {
    pub description: String,
    pub tags: Vec<String>,
    /// The type of a queue that is declared without `x-queue-type`: `classic` or `quorum`. Absent
    /// if it is not set, which means `classic`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_queue_type: Option<String>,
}

/// The request of `PUT /api/vhosts/{name}`. An absent field keeps its value.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PutVhost {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Tags>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_queue_type: Option<String>,
}
