//! Tells this node's watches when reports change, and combines their reads. A watched queue costs
//! one pending request, however many watches it has.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tanda_model::{
    manage::reports::{AwaitReports, QueueName, Report, ReportError, SHOWN_REPORTS_MAX},
    report::ReportKey,
};
use tanda_runtime::client::LocalClient;
use tokio::{
    sync::{Notify, mpsc, oneshot},
    time::{Instant, sleep},
};

use crate::http::protocol::Problem;
use crate::http::queries::reports;

/// How long a feed outlasts its last watch, because another usually follows.
const LINGER: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

type Read = (ReportKey, oneshot::Sender<Result<Option<Report>, Problem>>);

#[derive(Debug)]
pub(crate) struct ReportFeeds {
    client: LocalClient,
    by_queue: Mutex<HashMap<QueueName, Arc<Feed>>>,
    subscriptions: AtomicUsize,
}

#[derive(Debug)]
struct Feed {
    queue: QueueName,
    /// By the key and the address of the watch.
    watches: Mutex<BTreeMap<(ReportKey, usize), Arc<Notify>>>,
    used_at: Mutex<Instant>,
    /// Each connection limits its reads.
    reads: mpsc::UnboundedSender<Read>,
}

/// Wakes a watch when one report may have changed.
#[derive(Debug)]
pub(crate) struct Subscription {
    feeds: Arc<ReportFeeds>,
    feed: Arc<Feed>,
    entry: (ReportKey, usize),
}

impl ReportFeeds {
    pub(crate) fn new(client: &LocalClient) -> Arc<Self> {
        Arc::new(Self {
            client: client.bulk(),
            by_queue: Mutex::default(),
            subscriptions: AtomicUsize::new(0),
        })
    }

    pub(crate) fn subscriptions(&self) -> usize {
        self.subscriptions.load(Ordering::Relaxed)
    }

    /// A watch may have one subscription to each report.
    pub(crate) fn subscribe(
        self: &Arc<Self>,
        queue: &QueueName,
        key: ReportKey,
        watch: &Arc<Notify>,
    ) -> Subscription {
        let mut all = self.by_queue.lock();
        let feed = all.get(queue).cloned().unwrap_or_else(|| {
            let (reads, receiver) = mpsc::unbounded_channel();
            let feed = Arc::new(Feed {
                queue: queue.clone(),
                watches: Mutex::default(),
                used_at: Mutex::new(Instant::now()),
                reads,
            });
            all.insert(queue.clone(), Arc::clone(&feed));
            tokio::spawn(Arc::clone(self).serve(Arc::clone(&feed), receiver));
            feed
        });
        let entry = (key, Arc::as_ptr(watch).addr());
        feed.watches.lock().insert(entry, Arc::clone(watch));
        self.subscriptions.fetch_add(1, Ordering::Relaxed);
        let feeds = Arc::clone(self);
        Subscription { feeds, feed, entry }
    }

    async fn serve(self: Arc<Self>, feed: Arc<Feed>, reads: mpsc::UnboundedReceiver<Read>) {
        tokio::select! {
            () = self.follow(&feed) => {}
            () = self.answer(&feed.queue, reads) => {}
        }
    }

    /// Returns once the feed is unused and removed.
    async fn follow(&self, feed: &Feed) {
        let mut cursor = None;
        while !self.remove_if_unused(feed, cursor.map_or(Duration::ZERO, |_| LINGER)) {
            let queue = feed.queue.clone();
            let reply = self.client.ask_slowly(AwaitReports { queue, cursor }).await;
            cursor = None;
            match reply {
                Ok(Ok(changes)) => {
                    cursor = Some(changes.cursor);
                    feed.wake(changes.keys);
                    continue;
                }
                Ok(Err(ReportError::QueueNotFound)) => feed.wake(None),
                // The next reply wakes all watches.
                Ok(Err(_)) | Err(_) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn answer(&self, queue: &QueueName, mut reads: mpsc::UnboundedReceiver<Read>) {
        let mut taken = Vec::new();
        while reads
            .recv_many(&mut taken, SHOWN_REPORTS_MAX as usize)
            .await
            > 0
        {
            let mut waiting = VecDeque::from_iter(taken.drain(..));
            let mut count = waiting.len();
            while !waiting.is_empty() {
                let keys = waiting.iter().take(count).map(|it| it.0).collect();
                let replies: Vec<_> = match reports::read_some(&self.client, queue, keys).await {
                    Ok(reports) => reports.into_iter().map(Ok).collect(),
                    // One value must not end the other watches.
                    Err(problem) if problem.code == "unreadable" && count > 1 => {
                        count = 1;
                        continue;
                    }
                    Err(problem) => vec![Err(problem); count],
                };
                let answered = waiting.drain(..replies.len().min(waiting.len()));
                (answered.zip(replies)).for_each(|((_, to), reply)| drop(to.send(reply)));
            }
        }
    }

    fn remove_if_unused(&self, feed: &Feed, linger: Duration) -> bool {
        let mut all = self.by_queue.lock();
        let is_unused = feed.watches.lock().is_empty() && feed.used_at.lock().elapsed() >= linger;
        is_unused && all.remove(&feed.queue).is_some()
    }
}

impl Feed {
    /// `None` wakes all watches.
    fn wake(&self, keys: Option<Vec<ReportKey>>) {
        let watches = self.watches.lock();
        let Some(keys) = keys else {
            return watches.values().for_each(|it| it.notify_one());
        };
        let of_key = |key| watches.range((key, 0)..=(key, usize::MAX));
        (keys.into_iter().flat_map(of_key)).for_each(|it| it.1.notify_one());
    }
}

impl Subscription {
    pub(crate) fn is_to(&self, queue: &QueueName, key: ReportKey) -> bool {
        self.entry.0 == key && self.feed.queue == *queue
    }

    pub(crate) async fn read(&self) -> Result<Option<Report>, Problem> {
        let (to, reply) = oneshot::channel();
        drop(self.feed.reads.send((self.entry.0, to)));
        reply.await.map_err(|_dropped| Problem::stopped())?
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        *self.feed.used_at.lock() = Instant::now();
        self.feed.watches.lock().remove(&self.entry);
        self.feeds.subscriptions.fetch_sub(1, Ordering::Relaxed);
    }
}
