//! The record that stores messages: put together message by message, then appended.

use bytes::Bytes;

use super::incoming::{Incoming, Keys};
use crate::api::ids::QueueIndex;
use crate::leader::Cx;
use crate::leader::dead_letter::death::Reason;
use crate::leader::paging::{Next, READS_MAX, Took};
use crate::record::atomic::is_relative;
use crate::record::stored::{StoredAt, StoredHead};
use crate::state::queue::entries::{NIL, Slot};
use crate::{Engine, Lsn, MessageId, Ordering, Overflow};

/// The `Stored` record under construction: messages of one queue, one after the other.
#[derive(Debug)]
pub(crate) struct StoreScratch {
    pub(crate) queue: QueueIndex,
    pub(crate) record: Vec<u8>,
    pub(crate) head: StoredHead,
    /// Messages stored since the start.
    pub(crate) stored: u64,
    /// Transient messages came for that queue, which is to be looked at when all are there.
    pub(crate) transient: bool,
    /// Messages and the offsets of their contents: positions in the log are known at the end.
    pub(crate) contents: Vec<(Slot, StoredAt)>,
}

/// The one content of a message for several queues, once the first of them has it.
#[derive(Debug, Default)]
pub(crate) struct SharedBody {
    /// In the log.
    pub(crate) at: Option<Lsn>,
    /// In memory, for queues in which it is transient.
    bytes: Option<Bytes>,
}

impl Default for StoreScratch {
    fn default() -> Self {
        Self {
            queue: NIL,
            record: Vec::new(),
            head: StoredHead::default(),
            stored: 0,
            transient: false,
            contents: Vec::new(),
        }
    }
}

/// A record is closed when it has grown to this, so that one batch is not one huge record.
pub(crate) const RECORD_BYTES: usize = 1 << 20;

impl Engine {
    /// Stores a message in one more of several queues, within an atomic step.
    pub(crate) fn store_shared(
        &mut self,
        cx: &mut Cx<'_>,
        (index, keys): (QueueIndex, &Keys),
        new: &Incoming<'_>,
        body: &mut SharedBody,
    ) -> MessageId {
        self.finish_store(cx);
        let id = self.store_message(cx, index, new, keys, Some(body));
        let at = self.finish_store(cx);
        body.at = body.at.or(at);
        id
    }

    /// Appends the record under construction and tells its messages where their contents lie;
    /// returns where the last one's does. Transient messages that came are all there, too.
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
        let record = cx.journal.append(&store.record);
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

    /// A transient message goes into a queue. Those of one request are looked at together, unless
    /// each may push others out.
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

    /// What came back to a queue counts again: in one that was declared the first ones give way.
    pub(crate) fn make_way(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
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
        // What came back after its time leaves for that, pushes nobody out, and holds up no
        // consumer.
        queue.look_at_oldest();
        self.expire_due(cx, index, self.config.slice());
        let queue = self.state.queues.at_mut(index);
        if queue.config().amqp.is_some() && queue.can_deliver() {
            // What a consumer can take now does not wait, and is not over anything.
            self.serve(cx, index, cx.now);
        }
        let queue = self.state.queues.at(index);
        // In an ordered queue the next of a group is ready, and may be the oldest, only once the
        // one
        // before it left.
        let one_by_one = queue.config().ordering != Ordering::None;
        let mut dropped = Vec::new();
        // What is left over then goes with the next messages that come.
        let mut reads = READS_MAX;
        loop {
            let mut bytes = 0;
            while self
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
                if one_by_one {
                    break;
                }
            }
            if dropped.is_empty() {
                return;
            }
            self.die(cx, index, &dropped, Reason::MaxLength);
            dropped.clear();
        }
    }

    /// Takes the oldest message that is ready or delayed.
    fn take_head(&mut self, cx: &mut Cx<'_>, index: QueueIndex, reads: &mut u32) -> Option<Slot> {
        let delayed = self.state.queues.at(index).oldest_delayed_position();
        let before = (index, delayed.unwrap_or(u64::MAX));
        match self.take_ready(cx, before, &mut Next::Oldest, reads) {
            Took::Message(slot) => Some(slot),
            Took::Nothing => self.state.queues.at_mut(index).take_oldest_delayed(),
            Took::OutOfReads => None,
        }
    }
}
