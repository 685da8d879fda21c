//! Dead letters that did not reach their queues, summed up for the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::QueueId;

/// Reports that are kept until the server takes them. The queues' own counters miss nothing.
const REPORTS_MAX: usize = 100;

/// Why a dead letter did not reach the queues that it was meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeadLetterProblem {
    /// The exchange does not exist, or routes the message to no queue.
    NoRoute,
    /// Finding the route takes more work than one message may cause.
    RouteTooCostly,
    /// A target queue refused the message.
    Refused,
    /// The message has already died in every target queue.
    Cycle,
    /// The message has been copied or forwarded too often.
    Limit,
    /// The message cannot be read or stored now.
    Storage,
    /// Its queue was deleted before it could be sent.
    QueueDeleted,
}

impl DeadLetterProblem {
    /// A stable name for programs.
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
                "the dead-letter exchange leads only to queues in which the message has already \
                 died; bind another queue"
            }
            Self::Limit => {
                "the message was copied or forwarded too often between queues with dead-letter \
                 exchanges; remove the loop from their bindings"
            }
            Self::Storage => "the message cannot be read or stored now; see `tanda health`",
            Self::QueueDeleted => "their queue was deleted before they could be sent",
        }
    }
}

/// What became of a dead letter with a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeadLetterFate {
    /// It is gone, and at least one queue did not get it.
    Dropped,
    /// It stays in its queue and is retried.
    Waiting,
}

/// Dead letters of one queue with the same problem and fate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterReport {
    /// The queue's virtual host.
    pub vhost: Arc<str>,
    /// The queue in which they died.
    pub queue: Arc<str>,
    /// Why they did not arrive.
    pub problem: DeadLetterProblem,
    /// What became of them.
    pub fate: DeadLetterFate,
    /// How many they are.
    pub count: u64,
}

/// The reports since the server last took them.
#[derive(Debug, Default)]
pub struct DeadLetterReports {
    by_queue: BTreeMap<(QueueId, DeadLetterProblem, DeadLetterFate), DeadLetterReport>,
    unlisted: u64,
}

impl DeadLetterReports {
    /// Whether there is nothing to report.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_queue.is_empty()
    }

    /// The reports, by queue.
    pub fn iter(&self) -> impl Iterator<Item = &DeadLetterReport> {
        self.by_queue.values()
    }

    /// Dead letters with a problem for which the list had no room.
    #[must_use]
    pub const fn unlisted(&self) -> u64 {
        self.unlisted
    }

    pub(super) fn add(&mut self, queue: QueueId, report: DeadLetterReport) {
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
