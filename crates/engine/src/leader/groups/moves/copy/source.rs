//! The source's side of a copy.

use std::collections::BTreeMap;

use tanda_model::cluster::call::{Return, ReturnKind};
use tanda_model::cluster::copy::{ChunkId, CopyChunk, CopyProgress, CopyRequest};
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupReply, Millis, QueueId, ReplyTo};

use super::reader::{ChunkBuilder, QueueReader, Walk};
use crate::leader::context::Cx;
use crate::leader::groups::moves::frozen::graces;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::record::catalog::CatalogRecord;
use crate::record::ledger;

/// A copy ends if the meta group requests no chunk for this long.
const IDLE_MS: u64 = 60_000;
/// The changes that may wait in one queue, for each message of a page: 524,288 by default.
const CHANGES_PER_PAGE_MESSAGE: usize = 1024;
/// On a slow disk, a chunk is sent incomplete after this long, so that its call does not time out.
const READ_MS: u64 = 500;
const BUDGET_MAX: u64 = 16 << 20;

/// The queues that this group is copying to others.
#[derive(Debug, Default)]
pub(crate) struct OutgoingCopies {
    running: BTreeMap<QueueId, Outgoing>,
    started: u64,
    /// The requests that wait for background reads.
    waiting: Vec<OpenRequest>,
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
    /// `None` until the copy has begun.
    id: Option<ChunkId>,
    chunk: ChunkBuilder,
    send_at: Millis,
}

#[derive(Debug)]
struct Outgoing {
    next: ChunkId,
    /// The queue, and its dead-letter queue if it has one.
    walks: Vec<(QueueIndex, Walk)>,
    ends_at: Millis,
}

impl OutgoingCopies {
    /// Whether a request begins a copy, or continues one without a gap.
    pub(crate) fn accepts(&self, request: &CopyRequest) -> bool {
        let next = self.running.get(&request.queue).map(|it| it.next);
        let is_begun = self.waiting.iter().any(|it| it.id == next);
        request
            .after
            .is_none_or(|it| Some(it.next()) == next && !is_begun)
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
    /// Answers a request that [`OutgoingCopies::accepts`], or leaves that to [`Self::resume`].
    pub(crate) fn read(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        order: ChunkOrder,
    ) -> Option<ReturnKind> {
        let open = OpenRequest {
            order,
            id: order.request.after.map(|it| it.next()),
            chunk: ChunkBuilder::new(order.request.budget.min(BUDGET_MAX)),
            send_at: cx.now.after_ms(READ_MS),
        };
        self.step(cx, index, open)
    }

    /// Continues the requests whose reads have completed. Returns the answers that this group owes
    /// to itself, and sends the others.
    pub(crate) fn resume(&mut self, cx: &mut Cx<'_>) -> Vec<(QueueId, ReturnKind)> {
        let mut answers = Vec::new();
        for mut open in core::mem::take(&mut self.copies.waiting) {
            let (order, queue) = (open.order, open.order.request.queue);
            let is_running = self.copies.running.get(&queue).map(|it| it.next) == open.id;
            let Some(index) = self.store.index_of(queue).filter(|_| is_running) else {
                answers.push((order, ReturnKind::Missing));
                continue;
            };
            match open.chunk.awaited.take_if(|it| it.fetch(cx.journal)) {
                Some(_) => answers.extend(self.step(cx, index, open).map(|it| (order, it))),
                None => self.copies.waiting.push(open),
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

    fn step(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        mut open: OpenRequest,
    ) -> Option<ReturnKind> {
        let ChunkOrder {
            request,
            epoch,
            is_busy,
            ..
        } = open.order;
        let continues = open.id.is_some() && !has_overflowed(self.store, index);
        let running = self.copies.running.remove(&request.queue);
        let mut copy = running.filter(|_| continues).unwrap_or_else(|| {
            open.chunk = ChunkBuilder::new(request.budget.min(BUDGET_MAX));
            self.begin(index, epoch)
        });
        let Some(progress) = self.fill_chunk(cx, &mut copy, &mut open.chunk) else {
            self.end(request.queue);
            return Some(ReturnKind::Unreadable);
        };
        copy.ends_at = cx.now.after_ms(IDLE_MS);

        if open.chunk.awaited.is_some() && (cx.now < open.send_at || open.chunk.is_empty()) {
            open.id = Some(copy.next);
            self.copies.waiting.push(open);
            self.copies.running.insert(request.queue, copy);
            return None;
        }
        let chunk = self.finish_chunk(cx, index, &copy, open.chunk, progress);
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

    fn begin(&mut self, index: QueueIndex, epoch: u64) -> Outgoing {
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
            queue.state.start_tracking(most);
            (index, Walk::new(queue))
        });
        Outgoing {
            next,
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
