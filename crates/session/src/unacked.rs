//! Unacknowledged deliveries, indexed by delivery tag.
//!
//! Tags increase and are mostly settled in order, so the entries form a ring buffer whose index is
//! usually the tag minus the first tag. Settled entries remain as holes until they are the
//! majority.

use std::collections::VecDeque;

use tanda_model::{
    DeliveryBatch, DeliveryItem, MessageId, QueueId, SettleItem, SettleQueue, Settlement,
};

/// Up to this many holes are never compacted.
const HOLES_MIN: usize = 1024;

/// An unacknowledged message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeldMessage {
    pub(crate) id: MessageId,
    pub(crate) queue: QueueId,
    /// The receiving consumer's token; [`HeldMessage::GET`] for `basic.get`, [`HeldMessage::LOST`]
    /// once the broker has reclaimed it.
    pub(crate) consumer: u32,
    /// The lease's [`tanda_model::DeliveryBatch::holder`], so that a settlement cannot affect
    /// another lease.
    pub(crate) holder: u32,
}

impl HeldMessage {
    /// No consumer has this token.
    pub(crate) const GET: u32 = 0;

    #[inline]
    pub(crate) fn new(batch: &DeliveryBatch, item: &DeliveryItem, consumer: u32) -> Self {
        Self {
            id: item.id,
            queue: batch.queue_id,
            consumer,
            holder: batch.holder(),
        }
    }

    /// No consumer has this token. The message may have been redelivered, so the peer's settlement
    /// is ignored, or fails its transaction.
    pub(crate) const LOST: u32 = u32::MAX;

    /// Memory per entry, in bytes.
    pub(crate) const BYTES: usize = size_of::<TaggedMessage>();

    /// Its settlement item, addressed by queue id.
    #[inline]
    pub(crate) const fn settled(&self, settlement: Settlement) -> SettleItem {
        SettleItem {
            queue: SettleQueue::Held {
                queue: self.queue,
                holder: self.holder,
            },
            id: self.id,
            settlement,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct TaggedMessage {
    tag: u64,
    /// `None`: settled.
    message: Option<HeldMessage>,
}

/// The first entry is never a hole.
#[derive(Debug, Default)]
pub(crate) struct Unacked {
    entries: VecDeque<TaggedMessage>,
    holes: usize,
}

impl Unacked {
    pub(crate) fn len(&self) -> usize {
        self.entries.len() - self.holes
    }

    pub(crate) fn held_bytes(&self) -> usize {
        self.entries.len() * HeldMessage::BYTES
    }

    /// Appends a message. Its tag must exceed all others.
    pub(crate) fn push(&mut self, tag: u64, message: HeldMessage) {
        debug_assert!(self.entries.back().is_none_or(|last| last.tag < tag));
        self.entries.push_back(TaggedMessage {
            tag,
            message: Some(message),
        });
    }

    fn position(&self, tag: u64) -> Option<usize> {
        let first = self.entries.front()?.tag;
        let guess = usize::try_from(tag.checked_sub(first)?).ok()?;
        if self.entries.get(guess).is_some_and(|it| it.tag == tag) {
            return Some(guess);
        }
        self.entries.binary_search_by_key(&tag, |it| it.tag).ok()
    }

    pub(crate) fn contains(&self, tag: u64) -> bool {
        self.position(tag)
            .and_then(|at| self.entries.get(at))
            .is_some_and(|entry| entry.message.is_some())
    }

    pub(crate) fn take(&mut self, tag: u64) -> Option<HeldMessage> {
        let at = self.position(tag)?;
        let message = self.entries.get_mut(at)?.message.take()?;
        self.holes += 1;
        self.trim();
        Some(message)
    }

    /// Removes all messages up to and including `tag`, in order.
    pub(crate) fn take_upto(&mut self, tag: u64, mut each: impl FnMut(u64, HeldMessage)) {
        while self.entries.front().is_some_and(|entry| entry.tag <= tag) {
            match self.entries.pop_front() {
                Some(TaggedMessage {
                    tag,
                    message: Some(message),
                }) => each(tag, message),
                Some(_) => self.holes -= 1,
                None => {}
            }
        }
        self.trim();
    }

    /// Removes the messages that match `is_gone`, and returns their number.
    pub(crate) fn forget(&mut self, is_gone: impl Fn(&HeldMessage) -> bool) -> usize {
        let before = self.holes;
        for entry in &mut self.entries {
            if entry.message.as_ref().is_some_and(&is_gone) {
                entry.message = None;
                self.holes += 1;
            }
        }
        let gone = self.holes - before;
        self.trim();
        gone
    }

    /// Marks a consumer's messages as reclaimed by the broker, and returns their number.
    pub(crate) fn lose(&mut self, consumer: u32) -> usize {
        let messages = self.entries.iter_mut();
        let messages = messages.filter_map(|entry| entry.message.as_mut());
        let lost = messages.filter(|message| message.consumer == consumer);
        lost.map(|message| message.consumer = HeldMessage::LOST)
            .count()
    }

    /// Restores removed messages, given in any order.
    pub(crate) fn put_back(&mut self, messages: Vec<(u64, HeldMessage)>) {
        let mut all: Vec<TaggedMessage> = self.entries.drain(..).collect();
        all.retain(|entry| entry.message.is_some());
        all.extend(messages.into_iter().map(|(tag, message)| TaggedMessage {
            tag,
            message: Some(message),
        }));
        all.sort_by_key(|entry| entry.tag);
        self.holes = 0;
        self.entries = all.into();
    }

    /// The messages in tag order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = HeldMessage> {
        self.entries.iter().filter_map(|entry| entry.message)
    }

    /// Drops leading holes, and compacts once holes are the majority.
    fn trim(&mut self) {
        while self.entries.front().is_some_and(|it| it.message.is_none()) {
            self.entries.pop_front();
            self.holes -= 1;
        }
        if self.holes > HOLES_MIN && self.holes > self.entries.len() / 2 {
            self.entries.retain(|entry| entry.message.is_some());
            self.holes = 0;
        }
        if self.entries.is_empty() && self.entries.capacity() > HOLES_MIN {
            self.entries = VecDeque::new();
        } else if self.entries.capacity() / 8 > self.entries.len().max(HOLES_MIN) {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }

    /// Panics when the count of holes is wrong.
    pub(crate) fn assert_invariants(&self) {
        let holes = self.entries.iter().filter(|it| it.message.is_none());
        assert_eq!(holes.count(), self.holes, "holes among unacked deliveries");
        let first = self.entries.front();
        assert!(
            first.is_none_or(|entry| entry.message.is_some()),
            "the first is held"
        );
        let tags: Vec<u64> = self.entries.iter().map(|entry| entry.tag).collect();
        assert!(tags.is_sorted(), "tags grow");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(n: u64) -> HeldMessage {
        HeldMessage {
            id: MessageId(u128::from(n)),
            queue: QueueId(1),
            consumer: 7,
            holder: 1,
        }
    }

    fn with(count: u64) -> Unacked {
        let mut unacked = Unacked::default();
        for tag in 1..=count {
            unacked.push(tag, message(tag));
        }
        unacked
    }

    #[test]
    fn each_tag_is_taken_once() {
        let mut unacked = with(5);
        assert_eq!(unacked.take(3), Some(message(3)));
        assert_eq!(unacked.take(3), None);
        assert_eq!(unacked.take(6), None);
        assert_eq!(unacked.take(0), None);
        assert_eq!(unacked.len(), 4);
        let mut taken = Vec::new();
        unacked.take_upto(4, |tag, _| taken.push(tag));
        assert_eq!(taken, [1, 2, 4]);
        assert!(unacked.contains(5) && !unacked.contains(4));
        unacked.put_back(vec![(4, message(4)), (1, message(1))]);
        unacked.assert_invariants();
        assert_eq!(unacked.len(), 3);
        assert_eq!(unacked.take(4), Some(message(4)));
    }

    #[test]
    fn forgotten_messages_are_removed() {
        let mut unacked = with(5);
        assert_eq!(unacked.forget(|message| message.id.0 % 2 == 1), 3);
        unacked.assert_invariants();
        assert_eq!(unacked.len(), 2);
        assert!(unacked.contains(2) && !unacked.contains(3));
        assert_eq!(unacked.forget(|_| false), 0);
        assert_eq!(unacked.forget(|_| true), 2);
        assert_eq!(unacked.held_bytes(), 0);
    }

    #[test]
    fn one_unsettled_message_does_not_pin_later_entries() {
        let mut unacked = with(20_000);
        for tag in 2..=20_000 {
            assert_eq!(unacked.take(tag), Some(message(tag)), "{tag}");
        }
        unacked.assert_invariants();
        assert!(unacked.held_bytes() < 4 * HOLES_MIN * HeldMessage::BYTES);
        unacked.push(20_001, message(20_001));
        assert_eq!(unacked.take(20_001), Some(message(20_001)));
        assert_eq!(unacked.take(1), Some(message(1)));
        assert_eq!(unacked.held_bytes(), 0);
    }
}
