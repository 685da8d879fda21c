//! The source's side of a copy.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::cluster::call::{Return, ReturnKind};
use tanda_model::cluster::copy::{ChunkId, CopyChunk, CopyProgress, CopyRequest};
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupReply, Millis, QueueId, ReplyTo};

use super::chunk::ChunkBuilder;
use super::reader::{QueueReader, Walk};
use super::window::WINDOW_MAX;
use crate::leader::context::Cx;
use crate::leader::groups::moves::frozen::graces;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::record::catalog::CatalogRecord;
use crate::record::ledger;
use crate::state::queue::copies::Copies;

/// A copy ends if the meta group requests no chunk for this long.
const IDLE_MS: u64 = 60_000;
/// The changes that may wait in one queue, for each message of a page: 524,288 by default.
const CHANGES_PER_PAGE_MESSAGE: usize = 1024;
/// On a slow disk, a chunk is sent incomplete after this long, so that the move shows progress.
const READ_MS: u64 = 500;
const BUDGET_MAX: u64 = 16 << 20;

/// The queues that this group is copying to others.
#[derive(Debug, Default)]
pub(crate) struct OutgoingCopies {
    running: BTreeMap<QueueId, Outgoing>,
    started: u64,
    /// The unanswered requests of each queue, in order. No list is empty.
    waiting: BTreeMap<QueueId, VecDeque<OpenRequest>>,
}

/// A request for a chunk, with its circumstances.
#[derive(Clone, Copy, Debug, derive_more::Constructor)]
pub(crate) struct ChunkOrder {
    request: CopyRequest,
    /// `None` if the meta group is the source itself.
    reply: Option<ReplyTo>,
    epoch: u64,
    is_busy: bool,
}

#[derive(Debug)]
struct OpenRequest {
    order: ChunkOrder,
    /// A chunk of the copy; `None` until the copy has begun.
    id: Option<ChunkId>,
    chunk: ChunkBuilder,
    /// `None` until the earlier requests are answered.
    send_at: Option<Millis>,
}

#[derive(Debug)]
struct Outgoing {
    next: ChunkId,
    /// The [`ChunkId::copy`] with which the move began. Requests in flight do not know that the
    /// copy has begun again.
    first_copy: u64,
    /// The queue, and its dead-letter queue if it has one.
    walks: Vec<(QueueIndex, Walk)>,
    ends_at: Millis,
}

impl OutgoingCopies {
    /// Whether a request begins a copy, or continues one that is running.
    pub(crate) fn accepts(&self, request: &CopyRequest) -> bool {
        let waiting = self.waiting.get(&request.queue).map_or(0, VecDeque::len);
        // The requests of a failed move may still wait.
        (waiting as u64) < 2 * WINDOW_MAX && self.is_current(request.queue, request.after)
    }

    fn is_current(&self, queue: QueueId, id: Option<ChunkId>) -> bool {
        id.is_none_or(|id| {
            self.running.get(&queue).is_some_and(|it| {
                (id.group, id.epoch) == (it.next.group, it.next.epoch) && id.copy >= it.first_copy
            })
        })
    }

    /// Whether a request waits only for the next pass.
    pub(crate) fn has_work(&self) -> bool {
        let mut first = self.waiting.values().filter_map(VecDeque::front);
        first.any(|it| it.chunk.awaited.is_none())
    }

    /// Forgets the requests that the meta group has made to itself for a move that has failed.
    pub(crate) fn cancel(&mut self, id: QueueId) {
        self.waiting.remove(&id);
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.running.values().map(|it| it.ends_at).min()
    }
}

/// Whether the copy of a queue must begin again.
pub(crate) fn has_overflowed(store: &QueueStore, index: QueueIndex) -> bool {
    let both = store.lookup().with_dead_letters(index);
    let mut trackers = both.map(|it| store.queue(it).copies.tracker.as_ref());
    trackers.any(|it| it.is_none_or(|it| it.has_overflowed))
}

/// Reads the chunks of queues.
#[derive(derive_more::Constructor)]
pub(crate) struct CopySource<'a> {
    store: &'a mut QueueStore,
    copies: &'a mut OutgoingCopies,
}

impl CopySource<'_> {
    /// Adds a request that [`OutgoingCopies::accepts`], for [`Self::run`] to answer.
    pub(crate) fn enqueue(&mut self, order: ChunkOrder) {
        let waiting = self.copies.waiting.entry(order.request.queue).or_default();
        waiting.push_back(OpenRequest {
            order,
            id: order.request.after,
            chunk: ChunkBuilder::new(order.request.budget.min(BUDGET_MAX)),
            send_at: None,
        });
    }

    /// Reads at most one chunk of each queue, so that a full window does not stall other queues.
    /// Returns the answers that this group owes to itself, and sends the others.
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) -> Vec<(QueueId, ReturnKind)> {
        let mut answers = Vec::new();
        for (queue, mut requests) in core::mem::take(&mut self.copies.waiting) {
            if let Some(open) = requests.front_mut()
                && let Some(result) = self.resume(cx, open)
            {
                answers.push((open.order, result));
                requests.pop_front();
            }
            if !requests.is_empty() {
                self.copies.waiting.insert(queue, requests);
            }
        }
        let mut own = Vec::new();
        for (order, result) in answers {
            match order.reply {
                Some(to) => cx.answer(to, GroupReply::Return(Return(result)).into()),
                None => own.push((order.request.queue, result)),
            }
        }
        own
    }

    /// `None` while the request waits for a background read.
    fn resume(&mut self, cx: &mut Cx<'_>, open: &mut OpenRequest) -> Option<ReturnKind> {
        let queue = open.order.request.queue;
        let is_current = self.copies.is_current(queue, open.id);
        let Some(index) = self.store.index_of(queue).filter(|_| is_current) else {
            return Some(ReturnKind::Missing);
        };
        if open.chunk.awaited.is_some() {
            open.chunk.awaited.take_if(|it| it.fetch(cx.journal))?;
        }
        self.step(cx, index, open)
    }

    fn step(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        open: &mut OpenRequest,
    ) -> Option<ReturnKind> {
        let ChunkOrder {
            request,
            epoch,
            is_busy,
            ..
        } = open.order;
        let send_at = *open.send_at.get_or_insert_with(|| cx.now.after_ms(READ_MS));
        let running = self.copies.running.remove(&request.queue);
        let mut copy = match running.filter(|_| open.id.is_some()) {
            Some(copy) if !has_overflowed(self.store, index) => copy,
            earlier => {
                open.chunk = ChunkBuilder::new(request.budget.min(BUDGET_MAX));
                self.begin(index, epoch, earlier.map(|it| it.first_copy))
            }
        };
        let Some(progress) = self.fill_chunk(cx, &mut copy, &mut open.chunk) else {
            self.end(request.queue);
            return Some(ReturnKind::Unreadable);
        };
        copy.ends_at = cx.now.after_ms(IDLE_MS);

        if open.chunk.awaited.is_some() && (cx.now < send_at || open.chunk.is_empty()) {
            open.id = Some(copy.next);
            self.copies.running.insert(request.queue, copy);
            return None;
        }
        let chunk = core::mem::take(&mut open.chunk);
        let chunk = self.finish_chunk(cx, index, &copy, chunk, progress);
        if chunk.graces.is_none() {
            copy.next = copy.next.next();
            self.copies.running.insert(request.queue, copy);
        } else {
            self.end(request.queue);
        }
        Some(ReturnKind::Copied(Box::new(CopyChunk { is_busy, ..chunk })))
    }

    /// Stops tracking a queue.
    pub(crate) fn end(&mut self, id: QueueId) {
        self.copies.running.remove(&id);
        let Some(index) = self.store.index_of(id) else {
            return;
        };
        for index in self.store.lookup().with_dead_letters(index) {
            self.store
                .changing(index)
                .queue_mut(index)
                .state
                .copies
                .tracker = None;
        }
    }

    /// Ends a copy whose meta leader has failed.
    pub(crate) fn end_idle(&mut self, now: Millis) {
        let mut running = self.copies.running.iter();
        if let Some((&id, _)) = running.find(|(_, copy)| copy.ends_at <= now) {
            self.end(id);
        }
    }

    fn begin(&mut self, index: QueueIndex, epoch: u64, first_copy: Option<u64>) -> Outgoing {
        self.copies.started += 1;
        let next = ChunkId {
            group: self.store.config().group,
            epoch,
            copy: self.copies.started,
            sequence: 0,
        };
        let most = self.store.config().page_messages.max(1) as usize * CHANGES_PER_PAGE_MESSAGE;
        let walks = self.store.lookup().with_dead_letters(index).map(|index| {
            let queue = self.store.queue_mut(index);
            Copies::start_tracking(&mut queue.state, most);
            (index, Walk::new(queue))
        });
        Outgoing {
            next,
            first_copy: first_copy.unwrap_or(next.copy),
            walks: walks.collect(),
            ends_at: Millis::NEVER,
        }
    }

    fn fill_chunk(
        &mut self,
        cx: &mut Cx<'_>,
        copy: &mut Outgoing,
        chunk: &mut ChunkBuilder,
    ) -> Option<CopyProgress> {
        // The updates of both queues precede any key, because a removal in either releases one.
        let page_messages = self.store.config().page_messages;
        for walk in &mut copy.walks {
            self.with_reader(walk, chunk, |it| it.read_updates(cx.now, page_messages))?;
        }
        let mut progress = CopyProgress::default();
        for walk in &mut copy.walks {
            self.with_reader(walk, chunk, |it| {
                it.read_state(cx)?;
                progress.messages += it.queue.messages();
                progress.copied += it.tracker.messages;
                progress.backlog += it.walk.backlog(it.queue, it.tracker);
                Some(())
            })??;
        }
        // With room left, a backlog means that the walk has missed a message.
        if chunk.has_room() && progress.backlog > 0 {
            debug_assert_eq!(progress.backlog, 0, "a copy is incomplete");
            return None;
        }
        progress.backlog += u64::from(!chunk.has_room());
        Some(progress)
    }

    fn finish_chunk(
        &self,
        cx: &Cx<'_>,
        index: QueueIndex,
        copy: &Outgoing,
        mut chunk: ChunkBuilder,
        progress: CopyProgress,
    ) -> CopyChunk {
        let record = Box::new(self.store.queues().record(index));
        let queue = self.store.queue(index);
        let is_frozen = queue.placement().is_frozen();
        let is_last = is_frozen && chunk.has_room();
        for (index, _) in copy.walks.iter().filter(|_| is_last) {
            let queue = self.store.queue(*index);
            if let Some(record) =
                ledger::encode_if_needed(queue.ledger(), queue.identity().id, cx.now)
            {
                chunk.push(record);
            }
        }
        CopyChunk {
            queue: queue.identity().id,
            id: copy.next,
            read_at: cx.now,
            is_busy: false,
            // A frozen queue has no policies.
            dedup_window_ms: (!is_frozen).then(|| queue.settings().dedup_window_ms),
            progress,
            graces: is_last.then(|| graces(self.store, index, cx.now)),
            records: chunk.finish(CatalogRecord::Queue(record).to_bytes(cx.now)),
        }
    }

    fn with_reader<T>(
        &mut self,
        (index, walk): &mut (QueueIndex, Walk),
        chunk: &mut ChunkBuilder,
        read: impl FnOnce(&mut QueueReader<'_>) -> T,
    ) -> Option<T> {
        let QueueParts { queue, storage, .. } = self.store.queue_parts(*index);
        let mut tracker = queue.state.copies.tracker.take()?;
        let result = read(&mut QueueReader {
            queue,
            tracker: &mut tracker,
            walk,
            storage,
            chunk,
        });
        queue.state.copies.tracker = Some(tracker);
        Some(result)
    }
}
