//! The source's side of a copy.

use std::collections::BTreeMap;

use tanda_model::call::ReturnKind;
use tanda_model::copy::{ChunkId, CopyChunk, CopyProgress, CopyRequest};
use tanda_model::ids::QueueIndex;

use super::reader::{ChunkBuilder, QueueReader, Walk};
use crate::leader::context::Cx;
use crate::leader::groups::frozen::graces;
use crate::leader::store::QueueStore;
use crate::record::catalog::CatalogRecord;
use crate::record::ledger;
use crate::{Millis, QueueId};

/// A copy ends if the meta group requests no chunk for this long.
const IDLE_MS: u64 = 60_000;
/// The changes that may wait in one queue, for each message of a page: 524,288 by default.
const CHANGES_PER_PAGE_MESSAGE: usize = 1024;
const BUDGET_MAX: u64 = 16 << 20;

/// The queues that this group is copying to others.
#[derive(Debug, Default)]
pub(crate) struct OutgoingCopies {
    running: BTreeMap<QueueId, Outgoing>,
    started: u64,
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
        request.after.is_none_or(|it| Some(it.next()) == next)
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
    /// Answers a request that [`OutgoingCopies::accepts`].
    pub(crate) fn read(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        request: &CopyRequest,
        epoch: u64,
        is_busy: bool,
    ) -> ReturnKind {
        let continues = request.after.is_some() && !has_overflowed(self.store, index);
        let running = self.copies.running.remove(&request.queue);
        let mut copy = (running.filter(|_| continues)).unwrap_or_else(|| self.begin(index, epoch));
        let chunk = self.read_chunk(cx, index, &mut copy, request.budget);
        if chunk.as_ref().is_some_and(|it| it.graces.is_none()) {
            (copy.next, copy.ends_at) = (copy.next.next(), cx.now.after_ms(IDLE_MS));
            copy.walks.iter().for_each(|it| self.store.touch(it.0));
            self.copies.running.insert(request.queue, copy);
        } else {
            self.end(request.queue);
        }
        chunk.map_or(ReturnKind::Unreadable, |it| {
            ReturnKind::Copied(Box::new(CopyChunk { is_busy, ..it }))
        })
    }

    /// Stops tracking a queue.
    pub(crate) fn end(&mut self, id: QueueId) {
        self.copies.running.remove(&id);
        let Some(index) = self.store.index_of(id) else {
            return;
        };
        for index in self.store.lookup().with_dead_letters(index) {
            self.store.queue_mut(index).state.copies.tracker = None;
            self.store.touch(index);
        }
    }

    /// Ends a copy whose meta leader has failed.
    pub(crate) fn end_idle(&mut self, now: Millis) {
        if let Some((&id, _)) = self.copies.running.iter().find(|it| it.1.ends_at <= now) {
            self.end(id);
        }
    }

    fn begin(&mut self, index: QueueIndex, epoch: u64) -> Outgoing {
        self.copies.started += 1;
        let next = ChunkId {
            group: self.store.config.group,
            epoch,
            copy: self.copies.started,
            sequence: 0,
        };
        let most = self.store.config.page_messages.max(1) as usize * CHANGES_PER_PAGE_MESSAGE;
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

    fn read_chunk(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        copy: &mut Outgoing,
        budget: u64,
    ) -> Option<CopyChunk> {
        let mut chunk = ChunkBuilder::new(budget.min(BUDGET_MAX));
        let record = Box::new(self.store.state.queues.record(index));
        chunk.push(CatalogRecord::Queue(record).to_bytes(cx.now));
        // The updates of both queues precede any key, because a removal in either releases one.
        let page_messages = self.store.config.page_messages;
        for walk in &mut copy.walks {
            self.with_reader(walk, &mut chunk, |it| {
                it.read_updates(cx.now, page_messages)
            })?;
        }
        let mut progress = CopyProgress::default();
        for walk in &mut copy.walks {
            self.with_reader(walk, &mut chunk, |it| {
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
        Some(CopyChunk {
            queue: queue.identity().id,
            id: copy.next,
            read_at: cx.now,
            is_busy: false,
            // A frozen queue has no policies.
            dedup_window_ms: (!is_frozen).then(|| queue.settings().dedup_window_ms),
            progress,
            graces: is_last.then(|| graces(self.store, index, cx.now)),
            records: chunk.finish(),
        })
    }

    fn with_reader<T>(
        &mut self,
        (index, walk): &mut (QueueIndex, Walk),
        chunk: &mut ChunkBuilder,
        read: impl FnOnce(&mut QueueReader<'_>) -> T,
    ) -> Option<T> {
        let queue = self.store.state.queues.at_mut(*index);
        let mut tracker = queue.state.copies.tracker.take()?;
        let result = read(&mut QueueReader {
            queue,
            tracker: &mut tracker,
            walk,
            storage: &mut self.store.storage,
            chunk,
        });
        queue.state.copies.tracker = Some(tracker);
        Some(result)
    }
}
