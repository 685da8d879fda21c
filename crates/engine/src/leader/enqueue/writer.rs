//! Builds `Stored` records and enforces length limits.

use bytes::Bytes;
use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::paging::{Next, READS_MAX, TakeResult};
use crate::leader::queue::incoming::{Incoming, MessageKeys};
use crate::leader::store::RECORD_BYTES;
use crate::leader::x_death::death::Reason;
use crate::record::atomic::is_relative;
use crate::record::stored::{StoredAt, StoredHead, StoredMessage};
use crate::state::queue::entries::{NIL, Slot};
use crate::{Engine, Lsn, MessageId, Ordering, Overflow};

/// The `Stored` record under construction: consecutive messages of one queue.
#[derive(Debug)]
pub(crate) struct StoreScratch {
    pub(crate) queue: QueueIndex,
    pub(crate) record: Vec<u8>,
    /// A large content that ends the record, and is not copied into `record`.
    pub(crate) large: Option<Bytes>,
    pub(crate) head: StoredHead,
    /// Messages stored since startup.
    pub(crate) stored: u64,
    /// Of those, transient messages that spilled to the log.
    pub(crate) spilled: u64,
    /// The queue received transient messages and needs a `touch` when the record is finished.
    pub(crate) transient: bool,
    /// Messages with their content offsets, resolved once the record is appended.
    pub(crate) contents: Vec<(Slot, StoredAt)>,
}

/// The shared content of a multi-queue message, set by the first queue that stores it.
#[derive(Debug, Default)]
pub(crate) struct SharedBody {
    /// In the log.
    pub(crate) at: Option<Lsn>,
    /// In memory, for queues in which it is transient.
    bytes: Option<Bytes>,
    /// The number of queues, each of which counts a body in memory in full.
    pub(crate) queues: usize,
}

impl SharedBody {
    pub(crate) fn for_queues(queues: usize) -> Self {
        Self {
            queues,
            ..Self::default()
        }
    }
}

impl Default for StoreScratch {
    fn default() -> Self {
        Self {
            queue: NIL,
            record: Vec::new(),
            large: None,
            head: StoredHead::default(),
            stored: 0,
            spilled: 0,
            transient: false,
            contents: Vec::new(),
        }
    }
}

impl StoreScratch {
    /// Adds a message to the record. Its content is left out if the log has it at `shared`.
    #[inline]
    pub(crate) fn encode(
        &mut self,
        message: &StoredMessage<'_>,
        new: &Incoming<'_>,
        shared: Option<Lsn>,
    ) -> StoredAt {
        if new.content.len() >= RECORD_BYTES
            && let (Some((buffer, _)), [], None) = (new.buffer, new.attributes, shared)
        {
            self.large = Some(buffer.slice_ref(new.content));
            return message.encode(&mut self.record, [&[], &[]], None);
        }
        message.encode(&mut self.record, [new.content, new.attributes], shared)
    }
}

impl Engine {
    /// Stores a multi-queue message in one more queue. Call within an atomic step.
    pub(crate) fn store_shared(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        keys: &MessageKeys,
        new: &Incoming<'_>,
        body: &mut SharedBody,
    ) -> MessageId {
        self.finish_store(cx);
        let id = self.store_message(cx, index, new, keys, Some(body));
        let at = self.finish_store(cx);
        body.at = body.at.or(at);
        // The queue is touched only after the step, which may check the same quota again.
        self.quotas.count_bytes(self.state.queues.at_mut(index));
        id
    }

    /// Appends the current record, updates its messages' content locations and returns the last
    /// one. Also completes any pending transient messages.
    pub(crate) fn finish_store(&mut self, cx: &mut Cx<'_>) -> Option<Lsn> {
        let store = &mut self.store;
        let index = core::mem::replace(&mut store.queue, NIL);
        let transient = core::mem::take(&mut store.transient);
        if transient {
            self.state.queues.at_mut(index).state.close_bodies();
        }
        let last = self.append_stored(cx, index);
        if last.is_none() && !transient {
            return None;
        }
        if self.atomic.is_open() {
            self.atomic.note_stored(index);
            return last;
        }
        self.drop_overflow(cx, index);
        self.touch(index);
        last
    }

    fn append_stored(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<Lsn> {
        let store = &mut self.store;
        if store.head.count == 0 {
            return None;
        }
        store.head.finish(&mut store.record);
        let record = match store.large.take() {
            None => cx.journal.append(&store.record),
            Some(large) => cx
                .journal
                .append_parts(&[Bytes::copy_from_slice(&store.record), large]),
        };
        let queue = self.state.queues.at_mut(index);
        queue.last_lsn = cx.journal.end();
        queue.stored_lsn = queue.last_lsn;
        let mut last = None;
        for (slot, at) in store.contents.drain(..) {
            let at = match at {
                StoredAt::Here(offset) => Lsn(record.0 + offset as u64),
                StoredAt::Log(at) => at,
            };
            last = Some(at);
            if is_relative(at) {
                queue.state.locate_relative(slot, at);
                self.atomic.note_placed(index, slot);
            } else {
                queue.state.locate(slot, at, &mut self.storage.segments);
            }
        }
        store.stored += u64::from(store.head.count);
        store.head.count = 0;
        if store.record.capacity() > 4 * RECORD_BYTES {
            store.record = Vec::new();
        }
        last
    }

    /// Stores a transient body. Post-processing is batched per request unless the queue has a
    /// length limit.
    pub(crate) fn store_transient(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
        new: &Incoming<'_>,
        shared: Option<&mut SharedBody>,
    ) {
        let queue = self.state.queues.at_mut(index);
        let copy = || Bytes::from([new.content, new.attributes].concat());
        match (shared, new.buffer.filter(|_| new.attributes.is_empty())) {
            (Some(shared), _) => queue
                .state
                .keep_body(slot, shared.bytes.get_or_insert_with(copy)),
            (None, Some((buffer, start))) => queue.state.share_body(slot, buffer, start),
            (None, None) => queue.state.keep_body(slot, &copy()),
        }
        self.store.queue = index;
        self.store.transient = true;
        if queue.overflow().is_some() {
            self.finish_store(cx);
        }
    }

    /// Enforces a declared queue's length limit after a requeue.
    pub(crate) fn trim_after_requeue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        if self.state.queues.at(index).config().amqp.is_some() {
            self.drop_overflow(cx, index);
        }
    }

    /// Drops the oldest ready or delayed messages of a queue over its maximum length.
    pub(crate) fn drop_overflow(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        if queue.overflow() != Some(Overflow::DropHead) || !queue.is_over(0, 0) {
            return;
        }
        // Expire first, so that requeued expired messages neither displace others nor block
        // consumers.
        queue.refresh_oldest_expiry();
        self.expire_due(cx, index, self.config.slice());
        let queue = self.state.queues.at_mut(index);
        if queue.config().amqp.is_some() && queue.can_deliver() {
            // Deliver first, since messages that consumers can take do not count against the limit.
            self.serve(cx, index, cx.now);
        }
        let queue = self.state.queues.at(index);
        // In an ordered queue, dropping a message makes its successor ready, which may then be the
        // oldest.
        let one_by_one = queue.config().ordering != Ordering::None;
        let mut dropped = Vec::new();
        let mut reads = READS_MAX;
        // A lowered limit may leave millions over it, which the scan of the backlog drops.
        let mut left = match queue.policy.is_catching_up() {
            true => self.config.slice().min(queue.pending_dead_letters.room()),
            false => usize::MAX,
        };
        loop {
            let mut bytes = 0;
            while left > 0
                && self
                    .state
                    .queues
                    .at(index)
                    .is_over(dropped.len() as u64, bytes)
            {
                let Some(slot) = self.take_head(cx, index, &mut reads) else {
                    break;
                };
                bytes += self.state.queues.at(index).body_bytes(slot);
                dropped.push(slot);
                left -= 1;
                if one_by_one {
                    break;
                }
            }
            if dropped.is_empty() {
                let queue = self.state.queues.at_mut(index);
                if reads == 0 && queue.is_over(0, 0) {
                    self.policies.scan_later(queue);
                }
                return;
            }
            self.dead_letter_messages(cx, index, &dropped, Reason::MaxLength);
            dropped.clear();
        }
    }

    /// Takes the oldest message that is ready or delayed.
    fn take_head(&mut self, cx: &mut Cx<'_>, index: QueueIndex, reads: &mut u32) -> Option<Slot> {
        self.pager().load_for_groups(cx, index, reads);
        if self.state.queues.at(index).groups.wants_page() {
            return None;
        }
        loop {
            let queue = self.state.queues.at(index);
            let in_memory = queue.oldest_delayed_position().unwrap_or(u64::MAX);
            let paged = queue
                .paged
                .oldest_delayed()
                .filter(|(first, _)| *first < in_memory);
            let limit = paged.map_or(in_memory, |(first, _)| first);
            match self.take_ready(cx, index, limit, &mut Next::Oldest, reads) {
                TakeResult::Message(slot) => return Some(slot),
                TakeResult::OutOfReads => return None,
                TakeResult::Nothing => {}
            }
            let Some((_, page)) = paged else {
                return self.state.queues.at_mut(index).take_oldest_delayed();
            };
            *reads = reads.checked_sub(1)?;
            self.pager().load_mixed(cx, index, page)?;
        }
    }
}
