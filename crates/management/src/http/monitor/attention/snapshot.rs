//! The attention list after one round, for all callers.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use tanda_api::attention::AttentionSummary;
use tanda_model::{
    GroupId, Millis, VhostId, WallOffset,
    manage::monitor::{Depths, QueueSample},
};

use super::condition::{Cause, Condition};
use super::full_vhosts::FullVhost;
use crate::collections::CollectTree;

/// A queue's virtual host and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueName {
    pub(crate) vhost: VhostId,
    pub(crate) name: Arc<str>,
}

#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    /// When the round started; `None` before the first has ended.
    pub(crate) sampled_at: Option<Millis>,
    pub(crate) stale_at: Millis,
    pub(crate) wall_offset: WallOffset,
    pub(crate) vhosts: BTreeMap<VhostId, String>,
    /// The groups that did not answer, and since when.
    pub(crate) missing_groups: BTreeMap<GroupId, Millis>,
    /// The queues that this node has not watched for long enough.
    pub(crate) undecided: Vec<QueueName>,
    /// The queues in which messages wait for jobs whose usual time is not known yet.
    pub(crate) first_jobs: Vec<QueueName>,
    /// The queues whose inspections keep failing.
    pub(crate) uninspected: Vec<QueueName>,
    pub(crate) full_vhosts: BTreeMap<VhostId, FullVhost>,
    /// Worst first.
    pub(crate) entries: Vec<Entry>,
    /// Each queue's index in `entries`.
    pub(super) indexes: BTreeMap<QueueName, usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) queue: QueueName,
    pub(crate) depths: Depths,
    pub(crate) condition: Condition,
    /// The conditions that `condition` outranks, except those of the trend.
    pub(crate) others: Vec<Condition>,
}

impl Entry {
    /// The worst condition leads. Among equals, a cooldown, a missed schedule or a fault explains
    /// the trend, and the trend explains a loss. `None` if the queue has no condition.
    pub(super) fn new(
        queue: QueueName,
        depths: Depths,
        of_trend: Option<Condition>,
        mut others: Vec<Condition>,
        of_outcomes: Vec<Condition>,
    ) -> Option<Self> {
        let leading = of_trend.filter(|it| {
            let state = it.cause.state();
            others.iter().all(|other| other.cause.state() < state)
                && of_outcomes.iter().all(|other| other.cause.state() <= state)
        });
        others.extend(of_outcomes);
        let worst = others.iter().map(|it| it.cause.state()).max();
        let first = others.iter().position(|it| Some(it.cause.state()) == worst);
        let condition = leading.or_else(|| Some(others.remove(first?)))?;
        Some(Self {
            queue,
            depths,
            condition,
            others,
        })
    }
}

impl Snapshot {
    pub(crate) fn summary_of(&self, queue: &QueueSample) -> Option<AttentionSummary> {
        Some(self.summary(self.entries.get(self.index_of(queue)?)?))
    }

    /// Higher is worse, and 0 is not listed.
    pub(crate) fn rank_of(&self, queue: &QueueSample) -> u64 {
        self.index_of(queue)
            .map_or(0, |it| (self.entries.len() - it) as u64)
    }

    fn index_of(&self, queue: &QueueSample) -> Option<usize> {
        let (vhost, name) = (queue.vhost, Arc::clone(&queue.name));
        self.indexes.get(&QueueName { vhost, name }).copied()
    }

    /// Since when a queue has been listed with this kind of cause.
    pub(super) fn since(&self, queue: &QueueName, cause: Cause) -> Option<Millis> {
        let entry = self.entries.get(*self.indexes.get(queue)?)?;
        let mut all = entry.others.iter().chain([&entry.condition]);
        Some(all.find(|it| it.cause.code() == cause.code())?.since)
    }

    pub(crate) fn summary(&self, entry: &Entry) -> AttentionSummary {
        let Condition { cause, since, .. } = entry.condition;
        AttentionSummary {
            state: cause.state().into(),
            code: cause.code().to_owned(),
            since_ms: self.wall_offset.to_wall(since).0,
        }
    }

    /// Orders the entries by state, and then by the number of messages.
    pub(super) fn sort(&mut self) {
        let severity = |it: &Entry| Reverse((it.condition.cause.state(), it.depths.messages));
        self.entries.sort_by_cached_key(severity);
        self.indexes = self
            .entries
            .iter()
            .map(|it| it.queue.clone())
            .zip(0..)
            .collect_tree();
    }
}
