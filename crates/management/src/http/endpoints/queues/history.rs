//! Asks the nodes for their history of a queue.

use serde::{Deserialize, Serialize};
use tanda_model::Millis;

use crate::http::monitor::{QueueKey, queue_history::timeline::Timeline};
use crate::http::peers::{Call, Nodes};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

/// Asks a node for its history of one queue.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadQueueHistory {
    queue: QueueKey,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeTimeline {
    /// The time of the answer, on the clock of the points.
    now: Millis,
    timeline: Timeline,
}

impl Call for ReadQueueHistory {
    const METHOD: &str = "queue.history";
    type Reply = NodeTimeline;

    async fn answer(self, state: &ApiState) -> Result<NodeTimeline, Problem> {
        let now = state.clock.now();
        let timeline = state.monitor.queue_history.timeline(self.queue, now);
        Ok(NodeTimeline { now, timeline })
    }
}

/// The history of the node that knows most of the last `age_ms`, since this one may have been
/// stopped or cut off.
pub(super) async fn longest_timeline(
    state: &ApiState,
    queue: QueueKey,
    age_ms: u64,
) -> Result<Timeline, Problem> {
    let now = state.clock.now();
    let own = state.monitor.queue_history.timeline(queue, now);
    let start_ms = now.0.saturating_sub(age_ms);
    if own.is_unbroken_since(start_ms) {
        return Ok(own);
    }
    let replies = Nodes::Others.ask(state, ReadQueueHistory { queue }).await?;
    let now = state.clock.now();
    let others = replies
        .into_parts()
        .0
        .map(|it| it.timeline.shifted(it.now, now));
    // The timeline stays whole, so that the totals of a time do not depend on `age_ms`.
    let covered_ms = |it: &Timeline| it.clone().since(start_ms).covered_ms();
    let longest = others.chain([own]).max_by_key(covered_ms);
    Ok(longest.unwrap_or_default())
}
