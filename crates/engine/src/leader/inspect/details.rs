//! Finds the consumers, groups, buckets and dead letters that an explanation names.
//!
//! The cost does not depend on the size of the queue: each search visits a bounded sample.

use std::borrow::Cow;
use std::cmp::Reverse;

use tanda_model::dead_letter::x_death::History;
use tanda_model::ids::QueueIndex;
use tanda_model::{
    BucketStats, Content, DeadLetterCause, ExplanationDetails, HeldGroup, KeyKind, KeyPart,
    MessageId, MessageStatus, OldestLease, Ordering,
};

use super::Inspector;
use super::describe::Describer;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::scripts::hooks::Hooks;
use crate::state::queue::entries::{Flags, Slot};

/// Entries that one search visits.
pub(super) const VISITS_MAX: u32 = 16 << 10;
/// Groups and buckets that are named.
const NAMED_MAX: usize = 3;
const CONSUMERS_MAX: usize = 256;
/// A larger content is not read.
const CONTENT_BYTES_MAX: u32 = 4 << 20;
/// Bytes kept of each part of an ordering key.
const VALUE_BYTES_MAX: usize = 256;

impl Inspector<'_> {
    /// The details of a queue, or of its message with the status `message`.
    pub(super) fn details(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        message: Option<&MessageStatus>,
    ) -> ExplanationDetails {
        let queue = self.queues.at(index);
        let dead_letters = self.queues.dead_letters_of(index);
        let dead_letters = dead_letters.map(|it| self.queues.at(it));
        let (identity, pending) = (queue.identity(), &queue.pending_dead_letters);
        let mut details = ExplanationDetails {
            is_dead_letter_queue: queue.is_dead_letter(),
            awaits_handover: queue.consumers.awaits_handover(),
            is_at_unacked_share: !self.leases.allows(queue, None),
            reached_limit: queue.limits().reached_limit(),
            memory: self.memory(index),
            restriction: self.restriction(index),
            exhausted_quotas: self.quotas.exhausted(queue),
            full_key: self.key_limits.full_key(queue),
            script_backlog: Hooks::backlog(queue) as u64,
            unreadable_page_retry_at: (queue.paged.stalled.front().map(|(at, _)| *at))
                .or_else(|| queue.paged.unreadable_until()),
            dead_letter_queue: dead_letters
                .map(|it| (it.identity().name.to_string(), it.messages())),
            dead_letter_exchange: queue.dead_letters.as_ref().map(|it| it.exchange.clone()),
            last_dead_letter_reason: pending.last_reason(),
            last_dead_letter_drop: pending.last_drop(),
            policy: queue.applied_policy(),
            ..ExplanationDetails::default()
        };
        if message.is_none() {
            details.oldest_lease = self.oldest_lease(cx, index);
            let groups = queue
                .groups
                .most_held(&queue.entries, VISITS_MAX, NAMED_MAX);
            let groups = groups
                .into_iter()
                .filter_map(|it| self.held_group(cx, index, it));
            details.groups = groups.collect();
            details.buckets = self.fullest_buckets(cx, queue);
            details.dead_letter = recent_dead_letter(cx, dead_letters.unwrap_or(queue));
            let (vhost, id, name) = (identity.vhost, identity.id, &identity.name);
            details.unroutable = self.traffic.unroutable_near(self.topology, vhost, id, name);
        }
        let heads = details.groups.iter().map(|it| &it.head_status);
        let oldest = details.oldest_lease.as_ref().map(|it| &it.status);
        let holders = heads.chain(oldest).chain(message).filter_map(holder);
        let holders = holders.filter_map(|number| self.consumers.index_of(number));
        let first = queue.consumers.live().iter().take(CONSUMERS_MAX).copied();
        let mut named: Vec<u32> = holders
            .chain(queue.consumers.active())
            .chain(first)
            .collect();
        named.sort_unstable();
        named.dedup();
        let mut describer = Describer::new(self.queues, self.consumers);
        let described = named.into_iter().filter_map(|it| describer.describe(it));
        details.consumers = described.collect();
        details
    }

    fn oldest_lease(&self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<OldestLease> {
        let leases = self.queues.at(index).leases.iter();
        let leases = leases.take(VISITS_MAX as usize);
        let (id, lease) = leases.min_by_key(|(id, lease)| (lease.since, **id))?;
        Some(OldestLease {
            id: *id,
            since: lease.since,
            status: self.status_of(cx, index, lease.slot),
        })
    }

    /// Only the hash of an ordering key is stored, so the values are read from the head.
    pub(crate) fn held_group(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        group: u32,
    ) -> Option<HeldGroup> {
        let queue = self.queues.at(index);
        let head = queue.groups.head(group)?;
        let entry = queue.entries.at(head);
        let parts = match &queue.settings().ordering {
            Ordering::Key { key, .. } => key.as_slice(),
            Ordering::None | Ordering::Queue => &[],
        };
        let needs_content = parts
            .iter()
            .any(|it| it.kind.is_named() || it.header_name().is_some());
        let bytes = needs_content.then(|| read(cx, queue, head)).flatten();
        let content = bytes
            .as_ref()
            .map(|it| Content::new(entry.flags.form(), it));
        let value = |part: &KeyPart| {
            let header = part
                .header_name()
                .and_then(|it| content?.header(it.as_bytes()));
            let value = match part.kind {
                KeyKind::FairnessKey if header.is_none() => {
                    Cow::from(queue.keys.at(entry.lane).name.as_bytes())
                }
                KeyKind::Header | KeyKind::FairnessKey => header?,
                KeyKind::Attribute => content?.attribute(part.name.as_bytes())?.into(),
                KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders => return None,
            };
            let value = value.get(..VALUE_BYTES_MAX).unwrap_or(&value);
            Some(String::from_utf8_lossy(value).into_owned())
        };
        Some(HeldGroup {
            key: parts.iter().map(|it| (it.exact(), value(it))).collect(),
            waiting: queue.groups.behind(group),
            head: entry.id,
            head_status: self.status_of(cx, index, head),
        })
    }

    fn fullest_buckets(&self, cx: &Cx<'_>, queue: &Queue) -> Vec<(String, BucketStats)> {
        let mut fullest: Vec<(u64, u32)> = Vec::new();
        for (hold, priority) in queue.throttled.waits().take(VISITS_MAX as usize) {
            let waiting = queue.throttled.waiting_for(&queue.lanes, hold, priority);
            match fullest.last_mut() {
                Some((sum, bucket)) if *bucket == hold.bucket => *sum += waiting,
                Some(_) | None => fullest.push((waiting, hold.bucket)),
            }
        }
        fullest.retain(|(waiting, _)| *waiting > 0);
        fullest.sort_unstable_by_key(|(waiting, bucket)| (Reverse(*waiting), *bucket));
        let describe = |(waiting, bucket): (u64, u32)| {
            let name = self.throttles.of_bucket(bucket)?.declared_name().to_owned();
            let stats = self.bucket_stats(cx.now, bucket, 1);
            Some((name, BucketStats { waiting, ..stats }))
        };
        let named = fullest.into_iter().take(NAMED_MAX);
        named.filter_map(describe).collect()
    }
}

/// The number of the consumer that holds a message, or the head of its group.
fn holder(status: &MessageStatus) -> Option<u64> {
    if let MessageStatus::Behind { head_place, .. } = status {
        holder(head_place)
    } else if let MessageStatus::Leased { consumer, .. } = status {
        *consumer
    } else {
        None
    }
}

/// The cause of the newest message that can have one, among those visited.
fn recent_dead_letter(cx: &mut Cx<'_>, queue: &Queue) -> Option<(MessageId, DeadLetterCause)> {
    let entries = &queue.entries;
    let slots = entries.live_slots(0, VISITS_MAX);
    let slots = slots.filter(|slot| entries.at(*slot).flags.has(Flags::ATTRIBUTES));
    let slot = slots.max_by_key(|slot| entries.at(*slot).position)?;
    let found = Found::in_memory(queue, slot);
    Some((found.message.id, cause_of(cx, queue, &found)?))
}

/// Why a message was dead-lettered into this queue.
pub(crate) fn cause_of(cx: &mut Cx<'_>, queue: &Queue, found: &Found) -> Option<DeadLetterCause> {
    let (flags, mut bytes) = (Flags::from_bits(found.message.flags), Vec::new());
    if !flags.has(Flags::ATTRIBUTES) || found.message.len > CONTENT_BYTES_MAX {
        return None;
    }
    let read = found.read(cx, queue, &mut bytes);
    cause(queue, Content::new(flags.form(), &bytes)).filter(|_| read.is_read())
}

/// A message that a redrive or a delay queue has returned keeps its cause, but is no dead letter.
fn cause(queue: &Queue, content: Content<'_>) -> Option<DeadLetterCause> {
    let (cause, name) = (DeadLetterCause::of(content)?, &*queue.identity().name);
    let has_returned = cause.queue.as_ref().is_none_or(|it| it == name)
        || cause.reason == tanda_model::DeadLetterReason::Expired
            && History::of(content)
                .deaths
                .iter()
                .any(|it| it.queue == name);
    (queue.is_dead_letter() || !has_returned).then_some(cause)
}

fn read(cx: &mut Cx<'_>, queue: &Queue, slot: Slot) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let is_small = queue.entries.at(slot).len <= CONTENT_BYTES_MAX;
    (is_small && queue.read_whole(cx, slot, &mut bytes).is_read()).then_some(bytes)
}
