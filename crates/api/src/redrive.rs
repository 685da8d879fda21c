//! Redrive jobs, which move dead letters back to a queue.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{message::Filter, partial::MissingNode};

/// The body of `POST .../queues/{name}/redrives`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Start {
    pub filter: Filter,
    /// The most messages to move.
    pub count: Option<u64>,
    /// The `tail` of the queue or of a dry run. The jobs that arrived later stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The most messages to move per second.
    pub rate: Option<u32>,
    /// Counts what would move, and moves nothing.
    pub dry_run: bool,
    /// The destination; by default the queue that each message was last dead-lettered from.
    pub to: Option<String>,
    /// Which of a Fila queue's dead letters run through `on_enqueue` again; by default `all`.
    pub reclassify: Option<Reclassify>,
}

string_enum! {
    Reclassify { All, Unclassified, None }
}

/// `GET .../queues/{name}/redrives`: running and recently ended jobs, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct List {
    pub redrives: Vec<Job>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
}

/// A job and its progress. In a dry run, `moved` and `destinations` count what would move.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Job {
    pub id: String,
    /// The node that runs the job.
    pub node: String,
    /// The dead-letter queue.
    pub queue: String,
    /// The `origin` of the job's filter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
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
    /// The messages compared with the filter so far.
    pub examined: u64,
    pub matched: u64,
    pub moved: u64,
    /// Matching messages that stay in the queue.
    pub skipped: u64,
    pub destinations: Vec<Destination>,
    pub skipped_reasons: Vec<Skipped>,
    /// What the redrive cannot do for the messages that it moves.
    pub warnings: Vec<String>,
    pub started_at_ms: u64,
    pub ended_at_ms: Option<u64>,
    /// Why the job failed.
    pub error: Option<String>,
}

string_enum! {
    State { Running, Done, Cancelled, Failed }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Destination {
    pub queue: String,
    pub count: u64,
}

/// Messages that were skipped for one reason.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Skipped {
    /// A stable code, such as `destination_full`.
    pub reason: String,
    /// The destination, if the reason concerns it.
    pub queue: Option<String>,
    pub count: u64,
    /// The reason and what to do about it.
    pub message: String,
}
