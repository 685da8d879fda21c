//! The end of a queue at one moment, which bounds an action to the jobs that a user has counted.

use std::fmt;

use axum::http::StatusCode;
use tanda_model::{
    QueueId, VhostId,
    manage::browse::{OpenRedrive, RedriveSource},
};

use crate::http::deps::ApiDeps;
use crate::http::protocol::{Problem, bad};

/// Jobs that arrive later have the position `end` or a higher one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tail {
    pub(crate) queue: QueueId,
    pub(crate) end: u64,
}

impl Tail {
    /// `None` if the queue is missing or exclusive. Read it before the counts, which then include
    /// every job that it covers.
    pub(crate) async fn read(
        deps: &ApiDeps,
        vhost: VhostId,
        name: &str,
    ) -> Result<Option<Self>, Problem> {
        let name = name.to_owned();
        let source = deps.client.ask(OpenRedrive { vhost, name }).await?;
        Ok(source.ok().map(Self::from))
    }

    /// Parses `before`, which must be a tail of the same queue.
    pub(crate) fn earlier(self, before: &str) -> Result<Self, Problem> {
        let parsed = before
            .split_once('-')
            .and_then(|(queue, end)| Some((QueueId(queue.parse().ok()?), end.parse().ok()?)));
        let (queue, end) = parsed.ok_or_else(|| {
            bad(format!(
                "before is {before:?}; use the queue's tail, such as \"{self}\""
            ))
        })?;
        if queue != self.queue {
            return Err(Problem::new(
                StatusCode::PRECONDITION_FAILED,
                "other_queue",
                "the jobs were counted in another queue, or before this one was created again",
                "count them again",
            ));
        }
        Ok(Self {
            queue,
            end: self.end.min(end),
        })
    }
}

impl From<RedriveSource> for Tail {
    fn from(RedriveSource { queue, end, .. }: RedriveSource) -> Self {
        Self { queue, end }
    }
}

impl fmt::Display for Tail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.queue.0, self.end)
    }
}
