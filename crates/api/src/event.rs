//! What has changed recently.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::partial::MissingNode;

/// `GET /api/tanda/events`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Events {
    /// The newest first.
    pub events: Vec<Event>,
    /// The older events that `limit` has left out.
    pub omitted: u64,
    /// Earlier events may be missing, because a node has started or has had to forget some.
    pub since_ms: u64,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Event {
    pub at_ms: u64,
    pub kind: EventKind,
    /// Null for an event of the whole broker.
    pub vhost: Option<String>,
    pub queue: Option<String>,
    /// The tenant, if the event concerns only one.
    pub fairness_key: Option<String>,
    /// The user or API key; null for the broker itself, or without authentication.
    pub actor: Option<String>,
    /// A phrase, which may change between releases.
    pub summary: String,
    pub changes: Vec<EventChange>,
}

string_enum! {
    EventKind {
        Settings, Policy, Definitions, Pause, Resume, Limit, Purge, Redrive, Removal, AlarmStart,
        AlarmEnd, Leader, FindingStart, FindingEnd, Deletion, Override, SchedulePause,
        ScheduleResume, Cancellation, Release,
    }
}

/// Null stands for the default, and `(hidden)` for a script or a value that the caller may not see.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct EventChange {
    pub name: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

impl Event {
    /// An event of the whole broker, which gets its time when it is recorded.
    #[must_use]
    pub fn new(kind: EventKind, summary: impl Into<String>) -> Self {
        Self {
            kind,
            summary: summary.into(),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn of_queue(self, vhost: &str, queue: &str) -> Self {
        Self {
            vhost: Some(vhost.to_owned()),
            queue: Some(queue.to_owned()),
            ..self
        }
    }

    /// The changes as one line, such as `max-attempts: 3 -> 5`; `None` without any.
    #[must_use]
    pub fn changes_text(&self) -> Option<String> {
        let texts = self.changes.iter().map(|it| {
            let [before, after] = [&it.before, &it.after].map(|it| it.as_deref());
            let [before, after] = [before, after].map(|it| it.unwrap_or("(default)"));
            format!("{}: {before} -> {after}", it.name)
        });
        Some(texts.collect::<Vec<_>>().join(", ")).filter(|it| !it.is_empty())
    }
}
