//! Dead letters, grouped by reason and error.

use std::cmp::Reverse;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const GROUPS_MAX: usize = 100;
const QUEUES_MAX: usize = 5;
const TYPES_MAX: usize = 20;
const COUNTED_TYPES_MAX: usize = 100;

/// `GET .../queues/{name}/dead-letters`: the groups in one part of a queue.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterGroups {
    /// At most 100, largest first.
    pub groups: Vec<DeadLetterGroup>,
    /// The messages of this part that match the request.
    pub examined: u64,
    /// Messages of further groups, and those that are unreadable or are not dead letters.
    pub ungrouped: u64,
    /// The `cursor` of the next part, whose counts add to these; `null` at the end of the queue.
    pub next_cursor: Option<String>,
}

/// `GET .../queues/{name}/dead-letter-targets`: where a queue's dead letters go.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterTargets {
    /// The queues that its settings and the bindings can send them to, by name.
    pub queues: Vec<String>,
    /// Whether there are further queues, from which the client may not consume.
    pub has_hidden: bool,
    /// Whether the queue itself has consumers.
    pub has_consumers: bool,
}

/// A filter with this `reason` and `error` selects exactly this group.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterGroup {
    pub reason: String,
    /// The last error, with `*` for IDs and numbers; empty for dead letters without an error.
    pub error: String,
    pub count: u64,
    /// The group's first message.
    pub example_id: String,
    /// That message's error.
    pub example_error: Option<String>,
    /// Up to five of the queues that the messages came from.
    pub queues: Vec<String>,
    pub oldest_enqueued_at_ms: u64,
    /// Up to 20 job types, largest first; absent without a `type-header`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<DeadLetterType>,
}

/// The dead letters of one type in a group. The filter `header=HEADER:NAME` selects them.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterType {
    pub header: String,
    pub name: String,
    pub count: u64,
}

impl DeadLetterGroups {
    /// Sorts the groups, and counts the smallest as ungrouped if there are too many.
    pub fn keep_largest(&mut self) {
        self.groups.sort_by_key(|it| Reverse(it.count));
        self.groups.truncate(GROUPS_MAX);
        for group in &mut self.groups {
            group.types.sort_by_key(|it| Reverse(it.count));
            group.types.truncate(TYPES_MAX);
        }
        let grouped = self.groups.iter().map(|it| it.count).sum();
        self.ungrouped = self.examined.saturating_sub(grouped);
    }

    /// Adds later messages to their group.
    pub fn add(&mut self, new: DeadLetterGroup) {
        let mut groups = self.groups.iter_mut();
        let Some(group) = groups.find(|it| it.error == new.error && it.reason == new.reason) else {
            return self.groups.push(new);
        };
        group.count += new.count;
        group.oldest_enqueued_at_ms = group.oldest_enqueued_at_ms.min(new.oldest_enqueued_at_ms);
        for new in new.types {
            let has_room = group.types.len() < COUNTED_TYPES_MAX;
            let mut types = group.types.iter_mut();
            match types.find(|it| it.name == new.name && it.header == new.header) {
                Some(known) => known.count += new.count,
                None if has_room => group.types.push(new),
                None => {}
            }
        }
        for queue in new.queues {
            if group.queues.len() < QUEUES_MAX && !group.queues.contains(&queue) {
                group.queues.push(queue);
            }
        }
    }
}
