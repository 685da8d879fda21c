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
    /// False once the write-ahead log has failed, and while a cluster node cannot serve requests.
    pub ready: bool,
    /// The resources that are low: `memory`, `disk`.
    pub alarms: Vec<String>,
    /// What is wrong and what to do, the most severe first.
    pub alerts: Vec<Alert>,
    /// Why the write-ahead log failed, storage is full, or the node or a group is unavailable.
    pub cause: Option<String>,
    /// The queues that need attention, which `status` does not cover. Absent without a login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attention: Option<crate::attention::AttentionCounts>,
    /// The links to the other nodes of a cluster whose round trip is known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    pub uptime_ms: u64,
    pub version: String,
}

/// The link from the answering node to another node.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Link {
    pub node: u64,
    pub round_trip_ms: u32,
}

/// The texts are sentences, with options and commands between backticks.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Alert {
    /// `log`, `disk`, `memory` or `file_descriptors`; `memory_share` for a restricted queue or
    /// virtual host; `cluster` if the node cannot serve requests, `group` if a group has no leader
    /// or no quorum, and `peer` if the node misses others, or a node or a link has a fault.
    /// `reclaim` if the space of finished messages returns too slowly.
    pub resource: String,
    pub cause: String,
    pub advice: String,
    /// The restricted virtual host, if the caller may see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    /// The restricted queue, if the caller may see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
}

string_enum! {
    /// The most severe condition that applies.
    Status {
        Ok, Restricted, Alarm, MemoryFull, StorageFull, QueuesUnavailable, Unavailable, Failed,
    }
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
    Expiring {
        expired: Vec<ExpiringCertificate>,
    },
    VhostsDown {
        #[serde(rename = "virtual-hosts")]
        vhosts: Vec<String>,
    },
}

/// A TLS listener whose certificate expires soon.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExpiringCertificate {
    #[serde(flatten)]
    pub listener: crate::overview::Listener,
    /// In RFC 3339.
    pub certfile_expires_on: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Alarm {
    pub node: String,
    /// `memory`, `disk` or `log`.
    pub resource: String,
}
