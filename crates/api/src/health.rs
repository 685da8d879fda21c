//! Health of the broker, and the health checks of RabbitMQ's management API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `GET /api/tanda/health`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Health {
    pub status: Status,
    /// Risks in the configuration.
    pub warnings: Vec<String>,
    /// False once the write-ahead log has failed.
    pub ready: bool,
    /// The resources that are low: `memory`, `disk`.
    pub alarms: Vec<String>,
    /// Why the write-ahead log failed or storage is full.
    pub cause: Option<String>,
    pub uptime_ms: u64,
    pub version: String,
}

string_enum! {
    /// The most severe condition that applies.
    Status { Ok, Alarm, MemoryFull, StorageFull, Failed }
}

/// `GET /api/health/checks/{check}` and `GET /api/aliveness-test/{vhost}`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    /// `ok` or `failed`.
    pub status: Status,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(flatten)]
    pub details: Option<CheckDetails>,
}

/// What a check found.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum CheckDetails {
    Alarms {
        alarms: Vec<Alarm>,
    },
    Port {
        port: u16,
    },
    MissingPort {
        missing: u16,
        ports: Vec<u16>,
    },
    Protocol {
        protocol: String,
    },
    MissingProtocol {
        missing: String,
        protocols: Vec<String>,
    },
    VhostsDown {
        #[serde(rename = "virtual-hosts")]
        vhosts: Vec<String>,
    },
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Alarm {
    pub node: String,
    /// `memory`, `disk` or `log`.
    pub resource: String,
}
