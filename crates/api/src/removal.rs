//! Removal jobs, which discard the messages that match a filter.

use serde::{Deserialize, Serialize};

use crate::message::Filter;
#[cfg(feature = "server")]
use crate::{
    partial::MissingNode,
    redrive::{Job, Skipped, State},
};

/// The body of `POST .../queues/{name}/removals`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct StartRemoval {
    /// Must not be empty.
    pub filter: Filter,
    /// The most messages to remove.
    pub count: Option<u64>,
    /// The `tail` of the queue or of a dry run. The jobs that arrived later stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The most messages to remove per second.
    pub rate: Option<u32>,
    /// Counts what would be removed, and removes nothing.
    pub dry_run: bool,
    /// Also forgets the deduplication keys, so that the messages can be sent again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub forget_key: bool,
    /// Also removes messages in flight, and ends their leases.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// `GET .../queues/{name}/removals`: running and recently ended jobs, oldest first.
#[cfg(feature = "server")]
#[derive(Clone, Debug, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct RemovalList {
    pub removals: Vec<Removal>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
}

/// A job and its progress. In a dry run, `removed` counts what would be removed.
#[cfg(feature = "server")]
#[derive(Clone, Debug, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct Removal {
    pub id: String,
    /// The node that runs the job.
    pub node: String,
    pub queue: String,
    /// The `fairness_key` of the job's filter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fairness_key: Option<String>,
    pub state: State,
    pub dry_run: bool,
    /// The messages in the queue when the job started.
    pub total: u64,
    /// For a dry run, the end of the queue at its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<String>,
    /// The messages compared with the filter so far. With a tenant, only its own are compared.
    pub examined: u64,
    pub matched: u64,
    pub removed: u64,
    /// Matching messages that stay in the queue.
    pub skipped: u64,
    pub skipped_reasons: Vec<Skipped>,
    pub started_at_ms: u64,
    pub ended_at_ms: Option<u64>,
    /// Why the job failed.
    pub error: Option<String>,
}

#[cfg(feature = "server")]
impl From<Job> for Removal {
    fn from(job: Job) -> Self {
        Self {
            id: job.id,
            node: job.node,
            queue: job.queue,
            fairness_key: job.fairness_key,
            state: job.state,
            dry_run: job.dry_run,
            total: job.total,
            tail: job.tail,
            examined: job.examined,
            matched: job.matched,
            removed: job.moved,
            skipped: job.skipped,
            skipped_reasons: job.skipped_reasons,
            started_at_ms: job.started_at_ms,
            ended_at_ms: job.ended_at_ms,
            error: job.error,
        }
    }
}
