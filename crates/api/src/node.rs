//! Metrics of the node. Counters start at zero with the process.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `GET /api/tanda/node`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Metrics {
    pub version: String,
    pub uptime_ms: u64,
    /// Resident memory of the process.
    pub resident_bytes: Option<u64>,
    pub connections: Connections,
    pub log: Log,
    pub effects: Effects,
    pub memory: Memory,
    pub snapshot: Snapshots,
    pub pages: Pages,
    #[serde(rename = "delivery_notes")]
    pub delivery_journal: DeliveryJournal,
    pub reclaim: Reclaim,
    /// Failed reads of message contents from the write-ahead log.
    pub read_errors: u64,
    pub last_read_error: Option<String>,
    /// Messages whose contents could not be read and will be retried.
    pub unreadable_messages: usize,
    /// The write-ahead log cannot create a file, so publishes are rejected.
    pub storage_full: bool,
    /// The disk alarm is raised.
    pub storage_low: bool,
    /// Why the write-ahead log failed.
    pub failed: Option<String>,
    pub limits: Limits,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Connections {
    /// Open connections of all messaging protocols.
    pub fila: usize,
    pub fila_max: usize,
    pub http: usize,
    pub http_max: usize,
}

/// The write-ahead log.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Log {
    pub segments: usize,
    /// Empty files that are ready for use.
    pub spare_segments: usize,
    pub bytes_on_disk: u64,
    pub cached_bytes: usize,
    /// Appended and not yet synced.
    pub undurable_bytes: usize,
    /// The position up to which records survive a crash.
    pub durable: u64,
    /// The position after the newest record.
    pub end: u64,
}

/// Replies and deliveries, which wait until the write-ahead log is durable.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Effects {
    pub waiting: usize,
    pub waiting_bytes: usize,
    /// Events sent to connections, including deliveries.
    pub released_events: u64,
    pub released_messages: u64,
    /// Messages that were requeued because their delivery was never sent.
    pub returned_messages: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Memory {
    /// Estimated size of the index, caches and scripts.
    pub bytes: u64,
    pub script_bytes: u64,
    /// 0 means no limit.
    pub limit_bytes: u64,
    /// The memory alarm is raised.
    #[serde(rename = "short")]
    pub alarm: bool,
    /// The limit is reached, so publishes are rejected.
    pub full: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Snapshots {
    pub newest: Option<Snapshot>,
    /// A snapshot is in progress.
    pub taking: bool,
    pub failures: u64,
    pub last_error: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Snapshot {
    pub sequence: u64,
    /// Its position in the write-ahead log.
    pub at: u64,
    pub taken_at_ms: u64,
    pub bytes: u64,
    pub took_ms: u64,
}

/// The page file.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Pages {
    pub count: usize,
    pub file_bytes: u64,
    pub errors: u64,
    pub last_error: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryJournal {
    pub errors: u64,
    pub last_error: Option<String>,
}

/// Segments that are kept only for the message contents in them.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Reclaim {
    /// Size of their files.
    pub kept_bytes: u64,
    /// Contents that messages still need.
    pub live_bytes: u64,
    /// `kept_bytes` minus `live_bytes`.
    pub pinned_bytes: u64,
    /// Bytes of all closed segments and of the page file that no message needs.
    #[serde(default)]
    pub reclaimable_bytes: u64,
    pub oldest_kept_segment: Option<u64>,
    /// Messages that were copied out of mostly unused segments.
    pub copied_messages: u64,
    pub copied_bytes: u64,
    pub failures: u64,
    pub last_error: Option<String>,
}

/// The `limits` table of the configuration.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Limits {
    pub connections_max: u32,
    pub max_frame_bytes: u64,
    pub max_body_bytes: u64,
    pub max_message_bytes: u64,
    pub unfinished_max: u32,
    pub requests_max: u32,
    pub subscriptions_max: u32,
    pub outbound_bytes: u64,
    pub queues_max: u32,
    pub vhosts_max: u32,
    pub exchanges_max: u32,
    pub bindings_max: u32,
    pub waiting_max: u32,
    pub waiting_bytes: u64,
}

/// `GET /api/nodes/{name}`. Sizes are in bytes.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Node {
    pub name: String,
    /// Whether this node answered the request. The measurements of a missing node are zero or null.
    #[serde(default)]
    pub local: bool,
    /// Always `disc`.
    #[serde(rename = "type")]
    pub kind: String,
    /// False once the write-ahead log has failed, or if the node is unreachable.
    pub running: bool,
    /// The node is shutting down, or an operator has drained it.
    pub being_drained: bool,
    pub rabbitmq_version: String,
    /// In milliseconds.
    pub uptime: u64,
    pub os_pid: String,
    pub mem_used: u64,
    pub mem_limit: u64,
    pub mem_alarm: bool,
    pub resident_bytes: Option<u64>,
    pub disk_free: Option<u64>,
    pub disk_free_limit: u64,
    pub disk_free_alarm: bool,
    pub fd_used: Option<usize>,
    pub fd_total: u32,
    /// Connections of all protocols, HTTP included.
    pub sockets_used: usize,
    pub sockets_total: usize,
    /// The same as `sockets_used`: each connection is one task.
    pub proc_used: usize,
    pub proc_total: usize,
    /// Tasks that wait for any thread.
    pub run_queue: usize,
    pub processors: usize,
    /// Always `basic`.
    pub rates_mode: String,
    /// RabbitMQ's plugins whose features are built in.
    pub enabled_plugins: Vec<String>,
    /// Always empty.
    pub partitions: Vec<String>,
}

/// `GET /api/nodes/{name}/memory`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeMemory {
    pub memory: MemoryBreakdown,
}

/// Bytes, under the nearest of RabbitMQ's names.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct MemoryBreakdown {
    /// Queues, keys and topology.
    pub queue_procs: u64,
    /// The cache of the log.
    pub binary: u64,
    /// Scripts.
    pub other_proc: u64,
    /// The rest of the resident memory.
    pub other_system: u64,
    /// Always `rss`.
    pub strategy: String,
    pub total: MemoryTotals,
    /// RabbitMQ's other parts, all 0.
    #[serde(flatten)]
    pub unused: BTreeMap<String, u64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct MemoryTotals {
    /// What counts against `memory.limit`.
    pub erlang: u64,
    pub rss: u64,
    /// The same as `rss`.
    pub allocated: u64,
}
