//! Replies deferred until scripts have decided every item of a batch.

use tanda_base::collections::Slab;
use tanda_model::{
    Event, Lsn, PublishError, PublishResult, QueueEvent, Reasons, ReplyTo, SettleResult,
};

use crate::leader::context::Cx;

/// A reference to an undecided item of a deferred reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PendingItem {
    answer: u32,
    /// The item's index in the batch.
    item: u32,
}

/// All deferred replies.
#[derive(Debug, Default)]
pub(crate) struct DeferredReplies {
    slots: Slab<DeferredReply>,
}

#[derive(Debug)]
struct DeferredReply {
    reply: ReplyTo,
    results: Results,
    sent: Vec<Sent>,
    reasons: Reasons,
    /// Undecided items.
    left: u32,
    after: Lsn,
}

#[derive(Debug)]
enum Results {
    Published(Vec<PublishResult>),
    Settled(Vec<SettleResult>),
}

/// Placeholder for an undecided item. An item for several queues may be partly decided.
pub(crate) const UNDECIDED: PublishResult = PublishResult::Refused(PublishError::Overloaded);

/// A reply under construction; deferred as soon as any item is.
#[derive(Debug)]
pub(crate) struct ReplyBuilder {
    reply: ReplyTo,
    answer: Option<u32>,
    /// For the latest multi-queue message, the queues that stored it or passed it to a script.
    pub(crate) stored_in: u32,
    /// One of the queues of a multi-queue message had it already.
    pub(crate) has_duplicate: bool,
    pub(crate) reasons: Reasons,
    sent: Vec<Sent>,
}

/// An item whose result reports its receiver count.
#[derive(Clone, Copy, Debug)]
struct Sent {
    item: usize,
    receivers: u32,
}

impl ReplyBuilder {
    pub(crate) fn new(reply: ReplyTo) -> Self {
        Self {
            reply,
            answer: None,
            stored_in: 0,
            has_duplicate: false,
            reasons: Reasons::default(),
            sent: Vec::new(),
        }
    }

    /// Sets the receiver count of an undecided item.
    pub(crate) fn note_sent(&mut self, item: usize, receivers: u32) {
        self.sent.push(Sent { item, receivers });
    }
}

impl DeferredReplies {
    /// Defers one item of a reply.
    pub(crate) fn defer(&mut self, new: &mut ReplyBuilder, item: usize) -> PendingItem {
        let answer = *new.answer.get_or_insert_with(|| {
            let empty = DeferredReply {
                reply: new.reply,
                results: Results::Published(Vec::new()),
                sent: Vec::new(),
                reasons: Reasons::default(),
                left: 0,
                after: Lsn::ZERO,
            };
            self.slots.insert(empty)
        });
        if let Some(it) = self.slots.get_mut(answer) {
            it.left += 1;
        }
        let item = u32::try_from(item).unwrap_or(u32::MAX);
        PendingItem { answer, item }
    }

    fn take_if_decided(&mut self, answer: u32) -> Option<DeferredReply> {
        self.slots.get(answer).filter(|it| it.left == 0)?;
        self.slots.remove(answer)
    }

    fn at_mut(&mut self, pending_item: PendingItem) -> Option<&mut DeferredReply> {
        self.slots.get_mut(pending_item.answer)
    }

    /// The destinations of all deferred replies.
    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.slots.values().map(|it| it.reply)
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.slots.len() * size_of::<DeferredReply>()
    }

    /// Replies to a publish, now or when its last item is decided.
    pub(crate) fn reply_to_publish(
        &mut self,
        cx: &mut Cx<'_>,
        new: ReplyBuilder,
        results: Vec<PublishResult>,
        after: Lsn,
    ) {
        let ReplyBuilder {
            reply,
            answer,
            sent,
            reasons,
            ..
        } = new;
        let Some(answer) = answer else {
            let token = reply.token;
            emit_reasons(cx, reply, after, reasons);
            let event = Event::Queue(token, QueueEvent::Published(results));
            return cx.emit(reply.conn, after, event);
        };
        if let Some(it) = self.slots.get_mut(answer) {
            it.results = Results::Published(results);
            it.sent = sent;
            it.reasons = reasons;
            it.after = after;
        }
        self.emit_decided(cx, answer);
    }

    /// Replies to a settlement, now or when its last item is decided.
    pub(crate) fn reply_to_settle(
        &mut self,
        cx: &mut Cx<'_>,
        new: ReplyBuilder,
        results: Vec<SettleResult>,
        after: Lsn,
    ) {
        let ReplyBuilder { reply, answer, .. } = new;
        let Some(answer) = answer else {
            let token = reply.token;
            let event = Event::Queue(token, QueueEvent::Settled(results));
            return cx.emit(reply.conn, after, event);
        };
        if let Some(it) = self.slots.get_mut(answer) {
            it.results = Results::Settled(results);
            it.after = after;
        }
        self.emit_decided(cx, answer);
    }

    /// Keeps the script's error for the sender of a rejected item.
    pub(crate) fn note_script_error(&mut self, pending_item: PendingItem, error: String) {
        if let Some(it) = self.at_mut(pending_item) {
            it.reasons.add_script_error(pending_item.item, error);
        }
    }

    /// Keeps the texts of the limits that refused a deferred item.
    pub(crate) fn note_limits(&mut self, pending_item: PendingItem, reasons: Reasons) {
        if let Some(it) = self.at_mut(pending_item) {
            it.reasons.add_limits_of(reasons);
        }
    }

    /// Sets the result of a deferred publish item.
    pub(crate) fn decide_publish(
        &mut self,
        cx: &mut Cx<'_>,
        pending_item: PendingItem,
        result: PublishResult,
        after: Lsn,
    ) {
        if let Some(it) = self.at_mut(pending_item) {
            it.left -= 1;
            it.after = it.after.max(after);
            if let Results::Published(results) = &mut it.results
                && let Some(slot) = results.get_mut(pending_item.item as usize)
            {
                *slot = merge(*slot, result);
            }
            self.emit_decided(cx, pending_item.answer);
        }
    }

    /// Sets the result of a deferred settlement item.
    pub(crate) fn decide_settle(
        &mut self,
        cx: &mut Cx<'_>,
        pending_item: PendingItem,
        result: SettleResult,
        after: Lsn,
    ) {
        if let Some(it) = self.at_mut(pending_item) {
            it.left -= 1;
            it.after = it.after.max(after);
            if let Results::Settled(results) = &mut it.results
                && let Some(slot) = results.get_mut(pending_item.item as usize)
            {
                *slot = result;
            }
            self.emit_decided(cx, pending_item.answer);
        }
    }

    fn emit_decided(&mut self, cx: &mut Cx<'_>, answer: u32) {
        let Some(it) = self.take_if_decided(answer) else {
            return;
        };
        let token = it.reply.token;
        emit_reasons(cx, it.reply, it.after, it.reasons);
        let event = match it.results {
            Results::Published(mut results) => {
                for Sent { item, receivers } in it.sent {
                    if let Some(result) = results.get_mut(item)
                        && !matches!(result, PublishResult::Refused(_))
                    {
                        *result = PublishResult::Sent { receivers };
                    }
                }
                Event::Queue(token, QueueEvent::Published(results))
            }
            Results::Settled(results) => Event::Queue(token, QueueEvent::Settled(results)),
        };
        cx.emit(it.reply.conn, it.after, event);
    }
}

/// Merges the results of several queues: a rejection wins, then a store.
fn merge(before: PublishResult, now: PublishResult) -> PublishResult {
    let rank = |result| match result {
        PublishResult::Stored(_) | PublishResult::Sent { .. } => 3,
        PublishResult::Duplicate(_) => 2,
        PublishResult::Refused(PublishError::Overloaded) => 0,
        PublishResult::Refused(PublishError::QueueNotFound) | PublishResult::Unroutable => 1,
        PublishResult::Refused(_) => 4,
    };
    if rank(now) > rank(before) {
        now
    } else {
        before
    }
}

/// Sends the texts, if there are any, that precede a reply.
pub(crate) fn emit_reasons(cx: &mut Cx<'_>, reply: ReplyTo, after: Lsn, reasons: Reasons) {
    if !reasons.is_empty() {
        let event = Event::Queue(reply.token, QueueEvent::Reasons(reasons));
        cx.emit(reply.conn, after, event);
    }
}

/// The result of a message that only other groups store.
pub(crate) const DIVERTED: PublishResult = PublishResult::Sent { receivers: 0 };
