//! Totals of the broker, and their recent history.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    partial::MissingNode,
    rates::{ChurnRates, MessageStats, Rate},
};

/// `GET /api/overview`. Totals cover the objects that the caller may access. Optional fields are
/// only for a caller who may monitor the whole broker.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Overview {
    pub product_name: String,
    pub product_version: String,
    /// The version of RabbitMQ that Tanda reports to clients.
    pub rabbitmq_version: String,
    pub management_version: String,
    /// The answering node's option: `tanda`, `rabbitmq-3.12`, `rabbitmq-4.1` or `rabbitmq-4.3`.
    pub compatibility: String,
    /// Always empty.
    pub erlang_version: String,
    /// Always empty.
    pub erlang_full_version: String,
    pub cluster_name: String,
    pub node: String,
    /// Always `basic`.
    pub rates_mode: String,
    /// Always false.
    pub disable_stats: bool,
    /// Always 0: statistics are never behind.
    pub statistics_db_event_queue: u64,
    pub exchange_types: Vec<ExchangeType>,
    pub object_totals: ObjectTotals,
    pub queue_totals: QueueTotals,
    pub message_stats: MessageStats,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn_rates: Option<ChurnRates>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listeners: Option<Vec<Listener>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contexts: Option<Vec<Context>>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ObjectTotals {
    pub exchanges: u64,
    pub queues: u64,
    /// The queues whose messages and consumers are unknown and not counted; absent if none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unavailable_queues: Option<u64>,
    pub consumers: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channels: Option<u64>,
}

/// The sums of the queues' fields of the same names.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueueTotals {
    pub messages: u64,
    pub messages_details: Rate,
    pub messages_ready: u64,
    pub messages_ready_details: Rate,
    pub messages_unacknowledged: u64,
    pub messages_unacknowledged_details: Rate,
    pub messages_delayed: u64,
    pub messages_throttled: u64,
    pub messages_behind: u64,
    pub messages_parked: u64,
    pub message_bytes: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Listener {
    pub node: String,
    pub protocol: String,
    pub ip_address: String,
    pub port: u16,
}

/// An HTTP listener.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Context {
    pub node: String,
    pub description: String,
    pub path: String,
    pub port: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExchangeType {
    pub name: String,
    pub description: String,
    pub enabled: bool,
}

/// `GET /api/tanda/history`: up to a day, lost at a restart.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct History {
    pub interval_ms: u64,
    /// The oldest first.
    pub samples: Vec<Sample>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
}

/// The whole broker at one time. Rates are per second, and depths are numbers of messages.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Sample {
    pub at_ms: u64,
    pub publish_rate: f64,
    pub deliver_rate: f64,
    pub ack_rate: f64,
    pub redeliver_rate: f64,
    pub dead_letter_rate: f64,
    pub unroutable_rate: f64,
    pub messages: u64,
    pub ready: u64,
    pub unacknowledged: u64,
    pub delayed: u64,
    pub throttled: u64,
    pub behind: u64,
    pub parked: u64,
    pub consumers: u64,
    pub connections: u64,
}
