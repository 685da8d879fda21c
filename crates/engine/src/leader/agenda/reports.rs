//! What only the leader knows about reports: their progress, their size and their next pass.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tanda_model::{EngineConfig, MessageId, Millis, QueueId};

use super::report_feeds::Feeds;
use crate::leader::queue::Queue;
use crate::leader::queue::retention::reports::{budget, expires_at};
use crate::state::queue::reports::table::REPORT_BYTES;
use crate::state::timers::Timers;

/// Reports that expire within this time share one record.
const EXPIRY_SLACK_MS: u64 = 1_000;
/// The ended reports of all queues may take this fraction of the memory limit.
const MEMORY_DIVISOR: u64 = 4;
const PROGRESS_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct ReportAgenda {
    pub(crate) timers: Timers<QueueId>,
    pub(crate) feeds: Feeds,
    /// Only of leased jobs.
    progress: BTreeMap<(QueueId, MessageId), Bytes>,
    progress_bytes: usize,
    /// The number of ended reports in each queue that has any.
    ended: BTreeMap<QueueId, u64>,
    by_ended: BTreeSet<(u64, QueueId)>,
    ended_total: u64,
}

impl ReportAgenda {
    #[inline(never)]
    pub(crate) fn on_change(&mut self, queue: &Queue, now: Millis, config: &EngineConfig) {
        let (id, table) = (queue.identity().id, queue.reports.as_deref());
        self.count(id, table.map_or(0, |it| it.accounts.ended().messages));
        let next = table.and_then(|table| {
            let expiry = table.oldest().map(|it| expires_at(queue, it));
            let expiry = expiry.map(|it| it.after_ms(EXPIRY_SLACK_MS));
            let surplus = table.surplus(budget(queue)).map(|_| now);
            let times = [expiry, surplus, table.notices.next_time()];
            times.into_iter().flatten().min()
        });
        match next {
            // A queue that has had its turn goes behind those that are due already.
            Some(at) => self.timers.advance(id, at.max(now)),
            None => self.timers.remove(id),
        }
        if let Some((largest, _)) = self.excess(config) {
            self.timers.advance(largest, now);
        }
    }

    #[inline]
    pub(crate) fn counts(&self, queue: &Queue) -> bool {
        self.ended_total > 0 && self.ended.contains_key(&queue.identity().id)
    }

    /// The queue with the most ended reports and how many must go, if memory is short for them.
    pub(crate) fn excess(&self, config: &EngineConfig) -> Option<(QueueId, u64)> {
        let limit = Some(config.memory_limit_bytes).filter(|it| *it > 0)?;
        let most = limit / MEMORY_DIVISOR / REPORT_BYTES;
        let excess = self.ended_total.checked_sub(most).filter(|it| *it > 0)?;
        Some((self.by_ended.last()?.1, excess))
    }

    pub(crate) fn progress(&self, queue: QueueId, id: MessageId) -> Option<Bytes> {
        self.progress.get(&(queue, id)).cloned()
    }

    /// Returns whether the progress has changed.
    pub(crate) fn set_progress(
        &mut self,
        queue: QueueId,
        id: MessageId,
        to: Option<&[u8]>,
    ) -> bool {
        let old = match to {
            Some(it) => self
                .progress
                .insert((queue, id), Bytes::copy_from_slice(it)),
            None => self.progress.remove(&(queue, id)),
        };
        self.progress_bytes += to.map_or(0, <[u8]>::len);
        self.progress_bytes -= old.as_ref().map_or(0, Bytes::len);
        old.as_deref() != to
    }

    /// Call when this engine no longer serves a queue.
    pub(super) fn remove(&mut self, queue: QueueId) {
        self.timers.remove(queue);
        self.feeds.end(queue);
        self.count(queue, 0);
        let jobs = (queue, MessageId(0))..=(queue, MessageId(u128::MAX));
        let removed = self.progress.extract_if(jobs, |_, _| true);
        self.progress_bytes -= removed.map(|it| it.1.len()).sum::<usize>();
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.progress.len() * PROGRESS_BYTES + self.progress_bytes + self.feeds.memory_bytes()
    }

    fn count(&mut self, queue: QueueId, ended: u64) {
        if let Some(old) = self.ended.remove(&queue) {
            self.by_ended.remove(&(old, queue));
            self.ended_total -= old;
        }
        if ended > 0 {
            self.ended.insert(queue, ended);
            self.by_ended.insert((ended, queue));
            self.ended_total += ended;
        }
    }
}
