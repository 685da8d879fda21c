//! Lists, exchanges and bindings, as in RabbitMQ's management API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{partial::MissingNode, rates::MessageStats};

/// A complete list, or one page of it when the query has `page`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Listing<T> {
    All(Vec<T>),
    Page(Page<T>),
    /// Either form, with only the fields that `columns` names.
    #[serde(skip_deserializing)]
    #[schemars(skip)]
    Columns(Value),
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Page<T> {
    pub total_count: usize,
    /// Items that match the `name` filter.
    pub filtered_count: usize,
    /// Items on this page.
    pub item_count: usize,
    /// Starts at 1.
    pub page: usize,
    pub page_size: usize,
    pub page_count: usize,
    pub items: Vec<T>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Exchange {
    pub name: String,
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    #[serde(rename = "type")]
    pub kind: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    pub arguments: Value,
    /// Absent if no policy applies, and in definitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    /// Open watches; absent in definitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watches: Option<u64>,
    /// Messages published to this exchange by name; absent in definitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_stats: Option<MessageStats>,
    /// Absent in definitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unroutable: Option<Unroutable>,
    /// Only for a single exchange, with `dependents=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dependents: Option<Dependents>,
}

/// The objects that use an exchange for dead letters, or as their alternate exchange.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Dependents {
    pub queues: Vec<String>,
    pub exchanges: Vec<String>,
    pub policies: Vec<String>,
    /// Further objects, which the client may not see.
    pub hidden: u64,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Binding {
    /// The exchange.
    pub source: String,
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub destination: String,
    pub destination_type: DestinationType,
    pub routing_key: String,
    pub arguments: Value,
    /// Identifies the binding in paths; absent in definitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub properties_key: Option<String>,
}

/// Messages since startup that reached no queue.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Unroutable {
    /// Dropped and returned messages.
    pub count: u64,
    /// Most recent first; empty without the read permission on the exchange.
    pub recent_keys: Vec<RecentKey>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RecentKey {
    pub key: String,
    /// Messages since the key entered the list.
    pub count: u64,
    pub last_at_ms: u64,
}

string_enum! { DestinationType { Queue, Exchange } }
