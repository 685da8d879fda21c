//! Aggregated reports of undelivered dead letters, for the server log.

pub mod cause;
pub(crate) mod error_pattern;
pub mod letter;
pub mod relay;
pub mod x_death;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::QueueId;
use crate::stats::expired_queues::ExpiredQueues;

/// Maximum reports kept until the server takes them. Queue counters remain exact.
const REPORTS_MAX: usize = 100;

/// Why a dead letter did not reach its target queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DeadLetterProblem {
    /// The exchange does not exist, or routes the message to no queue.
    NoRoute,
    /// Routing exceeds the per-message work limit.
    RouteTooCostly,
    /// A target queue rejected the message.
    Refused,
    /// The message was already dead-lettered from every target queue.
    Cycle,
    /// The message has been copied or forwarded too often.
    Limit,
    /// The message cannot be read or stored now.
    Storage,
    /// The source queue was deleted before the message could be sent.
    QueueDeleted,
    /// A redriven message failed in a job batch that has been cancelled.
    CancelledBatch,
}

impl DeadLetterProblem {
    /// A stable machine-readable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoRoute => "no_route",
            Self::RouteTooCostly => "route_too_costly",
            Self::Refused => "refused",
            Self::Cycle => "cycle",
            Self::Limit => "limit",
            Self::Storage => "storage",
            Self::QueueDeleted => "queue_deleted",
            Self::CancelledBatch => "cancelled_batch",
        }
    }

    /// The cause and its fix, for operators.
    #[must_use]
    pub const fn advice(self) -> &'static str {
        match self {
            Self::NoRoute => {
                "the dead-letter exchange does not exist or has no matching binding; declare it \
                 and bind a queue"
            }
            Self::RouteTooCostly => {
                "routing through the dead-letter exchange takes too much work; use fewer or \
                 simpler bindings"
            }
            Self::Refused => "a target queue is full or refuses the message; consume from it",
            Self::Cycle => {
                "the dead-letter exchange routes only to queues that already dead-lettered the \
                 message; bind another queue"
            }
            Self::Limit => {
                "the message was copied or forwarded too often between queues with dead-letter \
                 exchanges; remove the loop from their bindings"
            }
            Self::Storage => "the message cannot be read or stored now; see `tanda health`",
            Self::QueueDeleted => "their queue was deleted before they could be sent",
            Self::CancelledBatch => "their batch was cancelled; remove them",
        }
    }
}

/// The outcome for a dead letter that had a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeadLetterFate {
    /// At least one target queue did not receive the message.
    Dropped,
    /// The message stays in its source queue and is retried.
    Waiting,
}

/// Dead letters of one queue with the same problem and outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterReport {
    /// The queue's virtual host.
    pub vhost: Arc<str>,
    /// The source queue.
    pub queue: Arc<str>,
    /// The cause.
    pub problem: DeadLetterProblem,
    /// The outcome.
    pub fate: DeadLetterFate,
    /// The number of messages.
    pub count: u64,
}

/// The reports since the server last took them.
#[derive(Debug, Default)]
pub struct DeadLetterReports {
    by_queue: BTreeMap<(QueueId, DeadLetterProblem, DeadLetterFate), DeadLetterReport>,
    unlisted: u64,
    /// These are logged at the same bounded rate.
    pub expired_queues: ExpiredQueues,
}

impl DeadLetterReports {
    /// Whether there is nothing to report.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_queue.is_empty() && self.expired_queues.listed.is_empty()
    }

    /// The reports, by queue.
    pub fn iter(&self) -> impl Iterator<Item = &DeadLetterReport> {
        self.by_queue.values()
    }

    /// Dead letters omitted because the report list was full.
    #[must_use]
    pub const fn unlisted(&self) -> u64 {
        self.unlisted
    }

    /// Adds a report, merging it with an earlier one of the same queue, problem and fate.
    pub fn add(&mut self, queue: QueueId, report: DeadLetterReport) {
        let key = (queue, report.problem, report.fate);
        if let Some(known) = self.by_queue.get_mut(&key) {
            known.count += report.count;
        } else if self.by_queue.len() < REPORTS_MAX {
            self.by_queue.insert(key, report);
        } else {
            self.unlisted += report.count;
        }
    }
}
