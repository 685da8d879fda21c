//! Lists the changed reports of each queue that some node watches, and answers `AwaitReports`.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::manage::reports::{AWAIT_MS, ChangedReports, FeedCursor, Reply};
use tanda_model::report::ReportKey;
use tanda_model::{Lsn, Millis, QueueId, ReplyTo};

use crate::leader::context::{Cx, reply_after};
use crate::state::timers::Timers;

/// A node that falls further behind reads all its reports again.
const CHANGES_MAX: usize = 8192;
/// Each node has one request for a queue, but the leader does not learn of abandoned ones.
const WAITERS_MAX: usize = 64;
/// The queues that one pass answers.
const PASS_QUEUES: usize = 256;

#[derive(Debug)]
struct Feed {
    /// The position after the newest change.
    end: FeedCursor,
    keys: VecDeque<ReportKey>,
    /// Each with the offset that it has seen.
    waiters: Vec<(ReplyTo, u64)>,
    is_ended: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Feeds {
    by_queue: BTreeMap<QueueId, Feed>,
    /// When a feed's waiters get their replies, or else when it is dropped.
    pub(super) timers: Timers<QueueId>,
    created: u64,
    /// The length of all lists.
    keys: usize,
}

impl Feeds {
    pub(crate) fn note(&mut self, queue: QueueId, key: ReportKey) {
        let Some(feed) = self.by_queue.get_mut(&queue) else {
            return;
        };
        match feed.keys.len() {
            CHANGES_MAX => _ = feed.keys.pop_front(),
            _ => self.keys += 1,
        }
        feed.keys.push_back(key);
        feed.end.offset += 1;
        if !feed.waiters.is_empty() {
            self.timers.wake(queue);
        }
    }

    pub(crate) fn on_request(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        queue: QueueId,
        cursor: Option<FeedCursor>,
    ) {
        let feed = self.by_queue.entry(queue).or_insert_with(|| {
            self.created += 1;
            Feed::new(cx, self.created)
        });
        let offset = cursor
            .filter(|it| it.feed == feed.end.feed)
            .map(|it| it.offset);
        let had_waiters = !feed.waiters.is_empty();
        match offset.filter(|it| *it == feed.end.offset && feed.waiters.len() < WAITERS_MAX) {
            Some(offset) => feed.waiters.push((to, offset)),
            None => feed.answer(cx, to, offset),
        }
        if !had_waiters && !feed.is_ended {
            self.timers.set(queue, cx.now.after_ms(AWAIT_MS));
        }
    }

    #[inline]
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..PASS_QUEUES {
            let Some(queue) = self.timers.pop_due(cx.now) else {
                break;
            };
            let Some(mut feed) = self.by_queue.remove(&queue) else {
                continue;
            };
            let waiters = core::mem::take(&mut feed.waiters);
            for (to, offset) in &waiters {
                feed.answer(cx, *to, (!feed.is_ended).then_some(*offset));
            }
            if !waiters.is_empty() && !feed.is_ended {
                self.timers.set(queue, cx.now.after_ms(AWAIT_MS));
                self.by_queue.insert(queue, feed);
            } else {
                self.keys -= feed.keys.len();
            }
        }
    }

    /// Has the waiters ask again, because the queue has moved or is gone.
    pub(super) fn end(&mut self, queue: QueueId) {
        if let Some(feed) = self.by_queue.get_mut(&queue) {
            feed.is_ended = true;
            self.timers.wake(queue);
        }
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        let waiters = self.by_queue.values().flat_map(|it| &it.waiters);
        waiters.map(|it| it.0)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.by_queue.len() * size_of::<Feed>() + self.keys * size_of::<ReportKey>()
    }
}

impl Feed {
    /// No other leader has the same time and log position.
    fn new(cx: &Cx<'_>, number: u64) -> Self {
        let Millis(now) = cx.now;
        Self {
            end: FeedCursor {
                feed: (now << 20 ^ number, cx.journal.order().0),
                offset: 0,
            },
            keys: VecDeque::new(),
            waiters: Vec::new(),
            is_ended: false,
        }
    }

    /// The reply waits for no sync, because the node then reads the reports, which does.
    fn answer(&self, cx: &mut Cx<'_>, to: ReplyTo, offset: Option<u64>) {
        let keys = offset.and_then(|offset| {
            let count = usize::try_from(self.end.offset.checked_sub(offset)?).ok()?;
            let first = self.keys.len().checked_sub(count)?;
            Some(self.keys.range(first..).copied().collect())
        });
        let cursor = self.end;
        let reply = Reply::AwaitReports(Ok(ChangedReports { cursor, keys }));
        reply_after(cx, to, Lsn::ZERO, reply.into());
    }
}
