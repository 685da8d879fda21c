//! How full a queue is: its pending messages, and the bytes of their bodies where these are
//! limited.
//!
//! A body's length is not in a message's entry. Queues that limit bytes keep it beside, and in the
//! message's records. Where an older record has none it counts as 0: a guess that is too high would
//! drop messages.

use super::Queue;
use crate::leader::publish::incoming::Incoming;
use crate::state::queue::entries::Slot;
use crate::{AmqpOverflow, Content, Form, Overflow};

impl Queue {
    fn max_bytes(&self) -> Option<u64> {
        self.config().amqp.as_ref()?.max_bytes
    }

    /// The bytes of bodies are limited.
    pub(crate) fn limits_bytes(&self) -> bool {
        self.max_bytes().is_some()
    }

    /// The length of a content's body, if the queue has to know it.
    pub(crate) fn measure_body(&self, form: Form, content: &[u8]) -> Option<u32> {
        self.max_bytes()?;
        u32::try_from(body_bytes(form, content)).ok()
    }

    /// Bytes that a message counts.
    pub(crate) fn body_bytes(&self, slot: Slot) -> u64 {
        self.body_len(slot).map_or(0, u64::from)
    }

    /// A message becomes pending.
    pub(super) fn add_pending(&mut self, slot: Slot) {
        self.lanes
            .add_pending(self.entries.at(slot).lane, &self.state.keys);
        if self.max_bytes().is_some() {
            self.pending_body_bytes += self.body_bytes(slot);
        }
    }

    /// A message is no longer pending.
    pub(super) fn remove_pending(&mut self, slot: Slot) {
        self.lanes.remove_pending(self.entries.at(slot).lane);
        if self.max_bytes().is_some() {
            let bytes = self.body_bytes(slot);
            self.pending_body_bytes = self.pending_body_bytes.saturating_sub(bytes);
        }
    }

    /// What gives way when it is full; `None` = nothing limits it.
    pub(crate) fn overflow(&self) -> Option<Overflow> {
        match &self.config().amqp {
            None => self.config().max_length.map(|max| max.overflow),
            Some(policy) if !policy.is_limited() => None,
            Some(policy) => Some(match policy.overflow {
                AmqpOverflow::DropHead => Overflow::DropHead,
                AmqpOverflow::Reject | AmqpOverflow::RejectDeadLetter => Overflow::Reject,
            }),
        }
    }

    /// It holds more than it may, also when so many messages and bytes are gone.
    pub(crate) fn is_over(&self, messages: u64, bytes: u64) -> bool {
        let depth = self.depth().saturating_sub(messages);
        let pending_bytes = self.pending_body_bytes.saturating_sub(bytes);
        self.config()
            .max_length
            .is_some_and(|max| depth > max.messages)
            || self.max_bytes().is_some_and(|max| pending_bytes > max)
    }

    /// It would hold more than it may with this message, and so many that are to come before it.
    pub(crate) fn is_full_for(&self, form: Form, content: &[u8], before: u64) -> bool {
        let depth = self.depth().saturating_add(before);
        self.config()
            .max_length
            .is_some_and(|max| depth >= max.messages)
            || self
                .max_bytes()
                .is_some_and(|max| self.pending_body_bytes + body_bytes(form, content) > max)
    }

    /// At-least-once dead letters that wait count against the limits, or nothing would bound them.
    /// A queue that drops its head cannot make room that way: it refuses messages once its dead
    /// letters alone reach a limit.
    pub(crate) fn is_full_of_dead_letters(&self, new: &Incoming<'_>, before: u64) -> bool {
        let waiting = &self.departures.waiting;
        if waiting.len() == 0 || !self.keeps_dead_letters() {
            return false;
        }
        let (mut messages, mut bytes) = (waiting.len() as u64, waiting.body_bytes());
        if self.overflow() == Some(Overflow::Reject) {
            messages += self.depth() + before;
            bytes += self.pending_body_bytes;
        }
        let max_length = self.config().max_length;
        max_length.is_some_and(|max| messages >= max.messages)
            || (self.max_bytes()).is_some_and(|max| bytes + body_bytes(new.form, new.content) > max)
    }
}

fn body_bytes(form: Form, content: &[u8]) -> u64 {
    let body = Content::new(form, content).payload();
    body.map_or(content.len(), <[u8]>::len) as u64
}
