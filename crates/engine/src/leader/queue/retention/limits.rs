//! Queue length limits, in messages and body bytes.
//!
//! Entries do not store the body length, so queues with a byte limit keep it in a side table and in
//! the message's records. A message without it counts as 0 until it has been measured, since an
//! overestimate would drop messages.

use std::collections::BTreeMap;

use tanda_model::manage::browse::Load;
use tanda_model::{Content, Form, Ordering, Overflow, ReachedLimit};

use super::reservations::Reservations;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::rules::keeps_dead_letters;
use crate::leader::queue::incoming::Incoming;
use crate::state::queue::entries::Slot;

/// The body lengths that count against a byte limit, and the places that final jobs will need.
#[derive(Debug, Default)]
pub(crate) struct BodyLens {
    /// The total of all pending messages.
    pending: u64,
    /// Messages below this position were stored before a policy set the limit.
    limited_from: u64,
    /// The lengths of messages that were stored without the limit, by position.
    measured: BTreeMap<u64, u32>,
    pub(in crate::leader::queue) reservations: Reservations,
}

impl BodyLens {
    #[inline]
    pub(in crate::leader::queue) fn forget(&mut self, position: u64) {
        if !self.measured.is_empty() {
            self.measured.remove(&position);
        }
    }

    pub(in crate::leader::queue) fn is_unused(&self) -> bool {
        self.pending == 0
            && self.limited_from == 0
            && self.measured.is_empty()
            && self.reservations.next_end().is_none()
    }

    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        self.measured.len() * 24 + self.reservations.memory_bytes()
    }

    /// No lengths, for a byte limit that begins or ends at this position.
    pub(crate) fn starting_at(limited_from: u64) -> Self {
        Self {
            limited_from,
            ..Self::default()
        }
    }

    /// Call before the bodies are measured again, because only their total is known.
    pub(crate) fn forget_all(queue: &mut Queue) {
        let reservations = core::mem::take(&mut queue.body_lens.reservations);
        *queue.body_lens = Self {
            reservations,
            ..Self::starting_at(queue.next_position())
        };
        queue.lanes.forget_sizes();
    }

    /// Records a measured length. Returns whether it is new.
    pub(crate) fn insert(&mut self, position: u64, len: u32) -> bool {
        self.measured.insert(position, len).is_none()
    }

    pub(crate) const fn add_pending(&mut self, bytes: u64) {
        self.pending += bytes;
    }

    pub(crate) const fn remove_pending(&mut self, bytes: u64) {
        self.pending = self.pending.saturating_sub(bytes);
    }
}

/// What the messages of a step add to a queue that were checked but are not stored yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PlannedLength {
    pub(crate) messages: u64,
    /// Negative if they replace larger messages.
    pub(crate) bytes: i64,
}

/// Compares a queue's length with its limits.
pub(crate) struct LengthLimits<'a>(pub(crate) &'a Queue);

impl LengthLimits<'_> {
    fn max_bytes(&self) -> Option<u64> {
        self.0.settings().max_bytes
    }

    pub(crate) fn counts_bytes(&self) -> bool {
        self.max_bytes().is_some()
    }

    /// With a limit on bytes: the size at which a message takes the same part of both limits.
    pub(crate) fn bytes_per_message(&self) -> Option<u64> {
        let max_messages = self.0.settings().max_messages.unwrap_or(u64::MAX);
        Some((self.max_bytes()? / max_messages.max(1)).max(1))
    }

    /// Whether `drop-largest` compares the tenants' bytes.
    pub(crate) fn needs_tenant_sizes(&self) -> bool {
        self.0.settings().drops_largest && self.counts_bytes()
    }

    /// Whether the queue cannot tell yet if it has room, as after a restart.
    pub(crate) fn is_measuring(&self) -> bool {
        self.0.policy.measuring().is_some()
    }

    /// The body length of a content, if the queue has a byte limit.
    pub(crate) fn measure_body(&self, form: Form, content: &[u8]) -> Option<u32> {
        self.max_bytes()?;
        u32::try_from(body_bytes(form, content)).ok()
    }

    /// A message's size for the byte limit.
    pub(crate) fn body_bytes(&self, slot: Slot) -> u64 {
        self.known_body_len(slot).map_or(0, u64::from)
    }

    pub(crate) fn known_body_len(&self, slot: Slot) -> Option<u32> {
        let queue = self.0;
        let (position, lens) = (queue.entries.at(slot).position, &queue.body_lens);
        let stored = queue
            .body_len(slot)
            .filter(|_| position >= lens.limited_from);
        stored.or_else(|| lens.measured.get(&position).copied())
    }

    /// Whether the body of a message in a mixed page has been counted since it was stored.
    pub(crate) fn counts_stored_body(&self, position: u64, len: Option<u32>) -> bool {
        len.is_some() && position >= self.0.body_lens.limited_from
    }

    /// The limit that another message of average size would exceed.
    pub(crate) fn reached_limit(&self) -> Option<ReachedLimit> {
        let queue = self.0;
        let overflow = queue.settings().overflow()?;
        let waiting = queue.pending_dead_letters.waiting.held_up();
        let (mut messages, mut bytes) = (queue.depth(), queue.body_lens.pending);
        if overflow == Overflow::Reject && keeps_dead_letters(queue.settings()) {
            messages += waiting.messages;
            bytes += waiting.bytes;
        }
        let next_bytes = bytes.checked_div(messages).unwrap_or(1);
        let max_messages = queue.settings().max_messages;
        let by_count = max_messages.filter(|max| messages >= *max);
        let by_size = self.max_bytes().filter(|max| bytes + next_bytes > *max);
        Some(ReachedLimit {
            max: by_count.or(by_size)?,
            is_bytes: by_count.is_none(),
            overflow,
        })
    }

    /// Whether the queue would still exceed a limit without these messages and bytes.
    pub(crate) fn is_over(&self, messages: u64, bytes: u64) -> bool {
        self.is_over_with(Load::default(), Load { messages, bytes })
    }

    pub(crate) fn is_over_with(&self, added: Load, removed: Load) -> bool {
        let queue = self.0;
        let depth = (queue.depth() + added.messages).saturating_sub(removed.messages);
        let pending_bytes = (queue.body_lens.pending + added.bytes).saturating_sub(removed.bytes);
        queue.settings().max_messages.is_some_and(|max| depth > max)
            || self.max_bytes().is_some_and(|max| pending_bytes > max)
    }

    /// Whether a dropped message may still hold its ordering group, and so hide the oldest message.
    /// The sender of its dead letter continues to drop the overflow.
    pub(crate) fn waits_for_letter(&self) -> bool {
        self.0.settings().ordering != Ordering::None
            && self.0.pending_dead_letters.ends_with_overflow()
    }

    /// Whether the queue stays within its limits with `added`.
    pub(crate) fn has_room_for(&self, added: Load) -> bool {
        let queue = self.0;
        let (depth, bytes) = (queue.depth(), queue.body_lens.pending);
        (queue.settings().max_messages).is_none_or(|max| depth + added.messages <= max)
            && (self.max_bytes()).is_none_or(|max| bytes + added.bytes <= max)
    }

    /// Whether the queue has room for this message only if it drops others.
    pub(crate) fn must_displace_for(&self, new: &Incoming<'_>) -> bool {
        let settings = self.0.settings();
        settings.overflow() == Some(Overflow::DropHead)
            && settings.max_messages != Some(0)
            && self.is_full_for(new.form, new.content)
    }

    /// Whether this message would exceed a limit.
    pub(crate) fn is_full_for(&self, form: Form, content: &[u8]) -> bool {
        self.is_full_after(PlannedLength::default(), form, content)
    }

    /// Like [`Self::is_full_for`], once the planned messages are stored.
    pub(crate) fn is_full_after(&self, planned: PlannedLength, form: Form, content: &[u8]) -> bool {
        let depth = self.0.depth().saturating_add(planned.messages);
        let bytes = || self.bytes_after(planned) + body_bytes(form, content);
        let max_messages = self.0.settings().max_messages;
        max_messages.is_some_and(|max| depth >= max)
            || self.max_bytes().is_some_and(|max| bytes() > max)
    }

    /// Whether the queue rejects a message that is `bytes` larger than those that it replaces.
    pub(crate) fn rejects_growth(&self, bytes: u64, planned: PlannedLength) -> bool {
        let queue = self.0;
        let mut held = match keeps_dead_letters(queue.settings()) {
            true => queue.pending_dead_letters.waiting.held_up().bytes,
            false => 0,
        };
        let rejects = queue.settings().overflow() == Some(Overflow::Reject);
        if rejects {
            held += self.bytes_after(planned);
        }
        bytes > 0 && (rejects || held > 0) && self.max_bytes().is_some_and(|max| held + bytes > max)
    }

    /// Waiting at-least-once dead letters count against the limits, or they would be unbounded.
    /// Dropping the head cannot free them, so a drop-head queue rejects messages once its dead
    /// letters alone reach a limit.
    #[inline(always)]
    pub(crate) fn is_full_of_dead_letters(
        &self,
        new: &Incoming<'_>,
        planned: PlannedLength,
    ) -> bool {
        let queue = self.0;
        if !queue.pending_dead_letters.is_allocated() {
            return false;
        }
        let waiting = queue.pending_dead_letters.waiting.held_up();
        if waiting.messages == 0 || !keeps_dead_letters(queue.settings()) {
            return false;
        }
        let (mut messages, mut bytes) = (waiting.messages, waiting.bytes);
        if queue.settings().overflow() == Some(Overflow::Reject) {
            messages += queue.depth() + planned.messages;
            bytes += self.bytes_after(planned);
        }
        let max_length = queue.settings().max_messages;
        max_length.is_some_and(|max| messages >= max)
            || (self.max_bytes()).is_some_and(|max| bytes + body_bytes(new.form, new.content) > max)
    }

    fn bytes_after(&self, planned: PlannedLength) -> u64 {
        self.0
            .body_lens
            .pending
            .saturating_add_signed(planned.bytes)
    }
}

pub(crate) fn body_bytes(form: Form, content: &[u8]) -> u64 {
    let body = Content::new(form, content).payload();
    body.map_or(content.len(), <[u8]>::len) as u64
}
