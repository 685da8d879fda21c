//! A connection's output buffer, with accounting for deliveries.
//!
//! Frames are appended to `filling`, and the server writes from `writing`. In-flight requests bound
//! the replies. The engine's budget bounds the deliveries, so written ones must be reported to it
//! ([`Outflow::take_drained`]). Each protocol's `Outbound` does the framing.
//!
//! A large body is not copied to `filling`. It waits in `chunks`, which precede `filling`, and is
//! encoded into `writing` one piece at a time.

mod body;
mod chunks;

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use tanda_model::{DeliveryBatch, DeliveryItem};

pub(crate) use self::body::{Body, Encoding};
pub(crate) use self::chunks::Bodies;
use self::chunks::Chunks;

/// Up to this size, `filling` is copied to `writing`; above it the buffers are swapped.
const COPY_BYTES_MAX: usize = 8 << 10;

/// How far the start and end of a frame may extend a piece.
const FRAMING_BYTES_MAX: usize = 16;
/// Capacity an idle connection may keep.
const IDLE_CAPACITY_MAX: usize = 16 << 10;
/// Larger buffers are freed as soon as all output is written.
const DRAINED_CAPACITY_MAX: usize = 64 << 10;

/// A run of unwritten deliveries.
#[derive(Debug)]
struct Mark<L> {
    /// The stream offset of their end.
    end: u64,
    /// Their encoded size.
    wire_bytes: u64,
    /// Their cost in the engine's budget.
    budget_bytes: u64,
    /// What to return to the engine if they are withdrawn.
    undelivered: Option<L>,
}

/// A connection's output. `written <= queued`, both counted from the start of the stream.
#[derive(Debug)]
pub(crate) struct Outflow<L, E = ()> {
    /// The protocol's settings. Its type selects the methods that write frames.
    pub(crate) encoder: E,
    filling: Vec<u8>,
    chunks: Chunks,
    writing: BytesMut,
    /// A buffer has grown beyond [`DRAINED_CAPACITY_MAX`].
    has_grown: bool,
    queued: u64,
    written: u64,
    /// Deliveries between `written` and `queued`, in order.
    marks: VecDeque<Mark<L>>,
    /// Sum of the marks' `wire_bytes`.
    delivery_bytes: u64,
    /// Budget bytes written since the last report.
    drained: u64,
    /// The stream was cut, possibly inside a frame, so nothing may follow.
    is_shut: bool,
}

impl<L, E> Outflow<L, E> {
    pub(crate) fn new(encoder: E) -> Self {
        Self {
            encoder,
            filling: Vec::new(),
            chunks: Chunks::default(),
            writing: BytesMut::new(),
            has_grown: false,
            queued: 0,
            written: 0,
            marks: VecDeque::new(),
            delivery_bytes: 0,
            drained: 0,
            is_shut: false,
        }
    }

    /// The bytes to write next. The server removes what it writes from the front.
    pub(crate) fn writing(&mut self) -> &mut BytesMut {
        if !self.chunks.is_empty() && self.writing.is_empty() {
            let mut piece = self.take_writing();
            piece.reserve(DeliveryItem::PIECE_BYTES + FRAMING_BYTES_MAX);
            self.chunks.write_to(&mut piece, DeliveryItem::PIECE_BYTES);
            self.writing = BytesMut::from(Bytes::from(piece));
            self.has_grown = true;
        }
        if self.filling.is_empty() || !self.chunks.is_empty() {
            return &mut self.writing;
        }
        if self.filling.len() <= COPY_BYTES_MAX {
            self.writing.extend_from_slice(&self.filling);
            self.filling.clear();
        } else if self.writing.is_empty() {
            let empty = self.take_writing();
            let full = core::mem::replace(&mut self.filling, empty);
            self.writing = BytesMut::from(Bytes::from(full));
        }
        &mut self.writing
    }

    /// Takes the allocation of `writing`. It is uniquely owned once written, so nothing is copied.
    fn take_writing(&mut self) -> Vec<u8> {
        let mut empty = Vec::from(core::mem::take(&mut self.writing));
        empty.clear();
        empty
    }

    /// Unwritten bytes, without the shared bodies.
    pub(crate) fn held_bytes(&self) -> usize {
        self.filling.len() + self.chunks.own_bytes() + self.writing.len()
    }

    /// Bytes not yet reported as written.
    pub(crate) const fn unwritten(&self) -> u64 {
        self.queued - self.written
    }

    /// Total bytes ever queued.
    pub(crate) const fn queued(&self) -> u64 {
        self.queued
    }

    pub(crate) fn delivery_bytes(&self) -> usize {
        usize::try_from(self.delivery_bytes).unwrap_or(usize::MAX)
    }

    /// Whether a delivery, or the reply to a get, is not completely written.
    pub(crate) fn has_deliveries(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Unwritten bytes that are not deliveries.
    pub(crate) const fn unwritten_replies(&self) -> u64 {
        self.unwritten().saturating_sub(self.delivery_bytes)
    }

    pub(crate) fn on_written(&mut self, bytes: usize) {
        self.written = self.written.saturating_add(bytes as u64).min(self.queued);
        if self.has_grown && self.written == self.queued && self.held_bytes() == 0 {
            (self.filling, self.writing) = (Vec::new(), BytesMut::new());
            self.has_grown = false;
        }
        while self
            .marks
            .front()
            .is_some_and(|mark| mark.end <= self.written)
        {
            let Some(mark) = self.marks.pop_front() else {
                return;
            };
            self.delivery_bytes -= mark.wire_bytes;
            self.drained += mark.budget_bytes;
        }
    }

    /// Budget bytes written but not yet reported.
    pub(crate) const fn drained(&self) -> u64 {
        self.drained
    }

    pub(crate) const fn take_drained(&mut self) -> u64 {
        core::mem::replace(&mut self.drained, 0)
    }

    /// Releases the budget of deliveries that will not be sent.
    pub(crate) const fn count_drained(&mut self, budget_bytes: u64) {
        self.drained += budget_bytes;
    }

    /// Panics if the counters are inconsistent.
    pub(crate) fn assert_invariants(&self) {
        let (written, queued) = (self.written, self.queued);
        assert!(written <= queued, "{written} written of {queued}");
        let marked: u64 = self.marks.iter().map(|mark| mark.wire_bytes).sum();
        assert_eq!(marked, self.delivery_bytes, "bytes of unwritten deliveries");
        let (held, unwritten) = (self.held_bytes() as u64, self.unwritten());
        assert!(held <= unwritten, "{held} held, {unwritten} unwritten");
    }

    /// Discards current and future output. A frame may be partly written, and later bytes would be
    /// read as its remainder.
    pub(crate) fn shut(&mut self) {
        self.is_shut = true;
        self.chunks = Chunks::default();
        self.filling = Vec::new();
        self.writing = BytesMut::new();
        self.marks.clear();
        self.delivery_bytes = 0;
        self.written = self.queued;
    }

    /// Takes what to return for the deliveries not completely written, newest first.
    pub(crate) fn take_undelivered(&mut self) -> Vec<L> {
        let marks = self.marks.iter_mut().rev();
        marks.filter_map(|mark| mark.undelivered.take()).collect()
    }

    /// Withdraws the completely unwritten deliveries that `may_send` rejects.
    #[must_use]
    pub(crate) fn withdraw(&mut self, may_send: impl Fn(&L) -> bool) -> Vec<L> {
        let is_gone = |mark: &Mark<L>| {
            mark.undelivered
                .as_ref()
                .is_some_and(|undelivered| !may_send(undelivered))
        };
        if !self.marks.iter().any(is_gone) {
            return Vec::new();
        }
        let mut all = Chunks::default();
        all.push_encoded(core::mem::take(&mut self.writing).freeze());
        self.chunks.move_to(&mut all, usize::MAX);
        all.push_encoded(core::mem::take(&mut self.filling).into());
        let first = self.queued.saturating_sub(all.wire_bytes() as u64);
        let count = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let mut returned = Vec::new();
        let (mut from, mut gone_bytes) = (first, 0);
        for mut mark in core::mem::take(&mut self.marks) {
            let start = mark.end - mark.wire_bytes;
            // A partly written delivery must be completed.
            if start < first || !is_gone(&mark) {
                mark.end -= gone_bytes;
                self.marks.push_back(mark);
                continue;
            }
            all.move_to(&mut self.chunks, count(start - from));
            all.move_to(&mut Chunks::default(), count(mark.wire_bytes));
            from = mark.end;
            gone_bytes += mark.wire_bytes;
            self.drained += mark.budget_bytes;
            returned.extend(mark.undelivered);
        }
        self.delivery_bytes -= gone_bytes;
        self.queued -= gone_bytes;
        all.move_to(&mut self.chunks, usize::MAX);
        returned
    }

    /// Frees large buffers when they are empty.
    pub(crate) fn on_idle(&mut self) {
        if self.unwritten() == 0 && self.writing.is_empty() && self.filling.is_empty() {
            self.writing = BytesMut::new();
            if self.filling.capacity() > IDLE_CAPACITY_MAX {
                self.filling = Vec::new();
            }
        }
    }

    /// Appends complete frames, unless the stream is shut.
    pub(crate) fn raw(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        if !self.is_shut {
            let before = self.filling.len();
            write(&mut self.filling);
            self.count(before);
        }
    }

    /// Like [`Self::raw`], for frames with large bodies.
    pub(crate) fn raw_with(&mut self, write: impl FnOnce(&mut Vec<u8>, &mut Bodies)) {
        if !self.is_shut {
            self.append(write);
        }
    }

    /// Appends frames and their bodies, and returns their encoded size.
    #[inline]
    fn append(&mut self, write: impl FnOnce(&mut Vec<u8>, &mut Bodies)) -> u64 {
        let (before, mut bodies) = (self.filling.len(), Bodies::default());
        write(&mut self.filling, &mut bodies);
        let encoded_bytes = self.count(before);
        if bodies.is_empty() {
            return encoded_bytes;
        }
        let encoded = core::mem::take(&mut self.filling).into();
        let body_bytes = self.chunks.push_with(encoded, bodies) as u64;
        self.queued += body_bytes;
        encoded_bytes + body_bytes
    }

    /// Reserves space for a batch at once, since growing the buffer would copy it.
    pub(crate) fn reserve_for(&mut self, batch: &DeliveryBatch) {
        let copied = batch.items.iter().filter(|item| !item.is_shared());
        let bytes: u64 = copied.map(DeliveryItem::budget_bytes).sum();
        self.filling.reserve(usize::try_from(bytes).unwrap_or(0));
    }

    /// Appends the reply to a get. It costs `budget_bytes` like a delivery, but the engine ignores
    /// the budget for gets, so it counts against the reply limit.
    pub(crate) fn got(&mut self, budget_bytes: u64, write: impl FnOnce(&mut Vec<u8>, &mut Bodies)) {
        let marked = self.marks.len();
        self.deliveries(budget_bytes, write);
        if let Some(mark) = self.marks.get_mut(marked) {
            self.delivery_bytes -= core::mem::take(&mut mark.wire_bytes);
        }
    }

    /// Appends the deliveries that `write` encodes, at a cost of `budget_bytes`.
    pub(crate) fn deliveries(
        &mut self,
        budget_bytes: u64,
        write: impl FnOnce(&mut Vec<u8>, &mut Bodies),
    ) {
        if self.is_shut {
            return self.count_drained(budget_bytes);
        }
        let wire_bytes = self.append(write);
        self.mark(wire_bytes, budget_bytes);
    }

    /// The append buffer. Callers must then call `count` or `count_deliveries`.
    pub(crate) const fn filling(&mut self) -> &mut Vec<u8> {
        &mut self.filling
    }

    pub(crate) const fn is_shut(&self) -> bool {
        self.is_shut
    }

    /// Accounts for the bytes appended after offset `before`, and returns their number.
    pub(crate) fn count(&mut self, before: usize) -> u64 {
        let wire_bytes = self.filling.len().saturating_sub(before) as u64;
        self.queued += wire_bytes;
        self.has_grown |= self.filling.capacity() > DRAINED_CAPACITY_MAX;
        wire_bytes
    }

    /// Like `count`, for deliveries that cost `budget_bytes`.
    pub(crate) fn count_deliveries(&mut self, before: usize, budget_bytes: u64) {
        let wire_bytes = self.count(before);
        self.mark(wire_bytes, budget_bytes);
    }

    fn mark(&mut self, wire_bytes: u64, budget_bytes: u64) {
        self.delivery_bytes += wire_bytes;
        self.marks.push_back(Mark {
            end: self.queued,
            wire_bytes,
            budget_bytes,
            undelivered: None,
        });
    }

    /// Sets what to return if the deliveries just counted are not written.
    pub(crate) fn set_undelivered(&mut self, undelivered: L) {
        if let Some(mark) = self.marks.back_mut() {
            mark.undelivered = Some(undelivered);
        }
    }
}

#[cfg(test)]
mod tests;
