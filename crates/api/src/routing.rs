//! Requests that declare queues, exchanges and bindings, publish a message or test a route.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::Field;

/// A JSON object that becomes an AMQP field table.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Table {
    Object(Map<String, Value>),
    /// RabbitMQ writes an empty table as `[]`, and some clients as `null`.
    Empty(Option<[(); 0]>),
}

/// A boolean. `rabbitmqadmin` sends the strings `"true"` and `"false"`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Flag {
    Bool(Option<bool>),
    Text(String),
}

/// The flags are false by default.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PutQueue {
    pub durable: Field<Flag>,
    pub auto_delete: Field<Flag>,
    /// Must not be true.
    pub exclusive: Field<Flag>,
    pub arguments: Field<Table>,
}

/// The flags are false by default.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PutExchange {
    /// `direct` by default.
    #[serde(rename = "type")]
    pub kind: Field<String>,
    pub durable: Field<Flag>,
    pub auto_delete: Field<Flag>,
    pub internal: Field<Flag>,
    pub arguments: Field<Table>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Bind {
    pub routing_key: Field<Option<String>>,
    pub arguments: Field<Table>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Publish {
    pub routing_key: Field<String>,
    /// AMQP properties, including `headers`. `delivery_mode` 2 makes the message persistent.
    pub properties: Field<Table>,
    pub payload: Field<String>,
    /// `string`, the default, or `base64`.
    pub payload_encoding: Field<String>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Published {
    /// False if the message matched no binding and was discarded.
    pub routed: bool,
    /// The message was dropped, because an earlier one has its deduplication key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub duplicate: bool,
}

/// A message for the route tester.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TestRoute {
    pub routing_key: Field<Option<String>>,
    /// Replaces `headers` in `properties`.
    pub headers: Field<Table>,
    pub properties: Field<Table>,
}

/// Where a message would go. The lists omit what the caller has no permission on.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Route {
    /// Whether any queue or watch would receive the message.
    pub routed: bool,
    /// Sorted by name.
    pub queues: Vec<String>,
    /// The exchanges that the message would pass, in order, including alternate exchanges.
    pub exchanges: Vec<String>,
    /// The number of matching Amaquet subscriptions.
    pub watches: usize,
    /// A list was cut at 1,000 names.
    pub truncated: bool,
}
