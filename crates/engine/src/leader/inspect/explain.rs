//! Explains why a queue or a message is not being delivered.

use tanda_model::ids::QueueIndex;
use tanda_model::{FrameLimit, MessageStatus, Millis, QueueExplanation, QueueMemory, Restriction};

use super::Inspector;
use super::details::VISITS_MAX;
use crate::leader::consumers::budget::Shortage;
use crate::leader::consumers::conn::Conn;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::scripts::parking::NextTry;
use crate::leader::throttle::wanted::{BucketFinder, Subject};
use crate::state::queue::entries::{Location, Slot};

/// Upper bound when counting the messages ahead of another.
const AHEAD_MAX: u64 = 10_000;

impl Inspector<'_> {
    pub(crate) fn explanation(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        message: Option<MessageStatus>,
    ) -> QueueExplanation {
        let queue = self.queues.at(index);
        let (oversized, first_oversized) = self.oversized(index);
        let (mut ready, mut without_credit, mut full) = (0, 0, 0);
        let serving = queue
            .consumers
            .live()
            .iter()
            .filter(|it| queue.consumers.may_serve(queue.settings(), **it));
        for consumer in serving.filter_map(|index| self.consumers.at(*index)) {
            let conn = self.consumers.conn(consumer.sub.conn);
            if conn.is_some_and(|conn| consumer.can_take(conn)) {
                match consumer.shortage {
                    None => ready += 1,
                    Some(Shortage::Leases) => without_credit += 1,
                    Some(Shortage::Connection | Shortage::Body) => full += 1,
                }
            } else if consumer.credit == Some(0) || conn.is_some_and(Conn::has_room) {
                without_credit += 1;
            } else {
                full += 1;
            }
        }
        QueueExplanation {
            name: queue.identity().name.to_string(),
            counts: queue.counts(),
            consumers_ready: ready,
            consumers_without_credit: without_credit,
            consumers_with_full_buffer: full,
            next_due_at: queue.next_due_at(),
            next_lease_end_at: queue.leases.next_end(),
            groups_held: queue.groups.held(),
            last_script_error: last_script_error(queue),
            dead_letter_problem: queue.pending_dead_letters.waiting.problem(),
            oversized,
            first_oversized: first_oversized.map(|slot| queue.entries.at(slot).id),
            throttles: super::throttles::queue_throttles(
                self.throttles,
                index,
                self.queues.at(index),
            ),
            details: Box::new(self.details(cx, index, message.as_ref())),
            message,
        }
    }

    /// Divides a queue's memory by the number of messages in each state.
    pub(super) fn memory(&self, index: QueueIndex) -> QueueMemory {
        let queue = self.queues.at(index);
        let dedup_keys = queue.dedup.memory_bytes() as u64;
        let rest = (queue.memory_counted as u64).saturating_sub(dedup_keys);
        let in_memory = u64::from(queue.entries.len());
        let each = rest / in_memory.max(1);
        let leased = queue.in_flight().min(in_memory);
        let throttled = queue.counts().throttled.min(in_memory - leased);
        let dead_letters = self
            .queues
            .dead_letters_of(index)
            .map(|it| self.queues.at(it));
        QueueMemory {
            messages: rest - each * (leased + throttled),
            dedup_keys,
            throttled: each * throttled,
            unacknowledged: each * leased,
            dead_letters: dead_letters.map_or(0, |it| it.memory_counted as u64),
        }
    }

    pub(super) fn restriction(&self, index: QueueIndex) -> Option<Restriction> {
        let limit = self.pressure.on_queue(self.queues, index).next()?;
        self.pressure.restriction(limit).cloned()
    }

    /// Describes a message's state.
    pub(crate) fn status_of(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
    ) -> MessageStatus {
        let queue = self.queues.at(index);
        let entry = queue.entries.at(slot);
        match entry.location {
            Location::Ready | Location::Throttled => self
                .throttled_status(cx, index, Subject::in_memory(queue, slot), entry.failures)
                .unwrap_or_else(|| self.ready_status(index, slot)),
            Location::Behind => self.behind_status(cx, index, entry.group),
            Location::Delayed => delayed_status(queue, slot),
            Location::Leased => leased_status(queue, slot),
            Location::Parked => parked_status(queue, slot),
            Location::Stopped => match queue.parking.first() {
                Some(first) => MessageStatus::Stopped {
                    first_unclassified: queue.entries.at(first).id,
                    place: Box::new(parked_status(queue, first)),
                },
                // The message is released in the next step.
                None => MessageStatus::Unknown,
            },
            Location::Deciding => MessageStatus::Deciding {
                attempts: entry.failures.saturating_add(1),
            },
            Location::DeadLettering => MessageStatus::DeadLettering {
                reason: queue
                    .pending_dead_letters
                    .reason_of(slot, entry)
                    .unwrap_or_default()
                    .to_owned(),
            },
            Location::HeldForRedrive => MessageStatus::Redriving,
            Location::New => MessageStatus::Unknown,
        }
    }

    /// Describes a message in a page, whose messages are `page`.
    pub(crate) fn paged_status(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        it: &Found,
        page: &[Found],
    ) -> MessageStatus {
        let (queue, attempts) = (self.queues.at(index), it.message.failures);
        let group = it.group.and_then(|key| queue.groups.find(key));
        if let Some(group) = group.filter(|_| it.location == Location::Behind) {
            return self.behind_status(cx, index, group);
        }
        if let Some(due_at) = it.due.filter(|_| it.location == Location::Delayed) {
            return MessageStatus::Delayed { due_at, attempts };
        }
        if let Some(throttled) = self.throttled_status(cx, index, it.into(), attempts) {
            return throttled;
        }
        let position = it.message.position;
        let before = page
            .iter()
            .filter(|other| other.message.position < position);
        // The lane counts a mixed page whole if it begins before the position.
        let in_page = it.mixed_page.map_or_else(|| before.count(), |_| 0);
        let ahead = queue.lanes.ahead(queue, it.lane, position, AHEAD_MAX);
        MessageStatus::Ready {
            fairness_key: queue.keys.at(it.lane).name.to_string(),
            ahead_in_key: (ahead + in_page as u64).min(AHEAD_MAX),
            keys_in_ring: u64::from(queue.lanes.ring_lanes(it.lane)),
            // Oversized messages are never paged.
            is_oversized: false,
            attempts,
        }
    }

    /// The head is unknown while the group waits for a page.
    fn behind_status(&self, cx: &mut Cx<'_>, index: QueueIndex, group: u32) -> MessageStatus {
        let queue = self.queues.at(index);
        let head = queue.groups.head(group);
        let place = head.map(|head| self.status_of(cx, index, head));
        MessageStatus::Behind {
            head: head
                .map(|head| queue.entries.at(head).id)
                .unwrap_or_default(),
            head_place: Box::new(place.unwrap_or(MessageStatus::Unknown)),
        }
    }

    fn ready_status(&self, index: QueueIndex, slot: Slot) -> MessageStatus {
        let queue = self.queues.at(index);
        let entry = queue.entries.at(slot);
        let limits = self.frame_limits(index);
        let fits = limits.is_empty() || queue.lanes.fits_any(entry.lane, &limits);
        MessageStatus::Ready {
            fairness_key: queue.keys.at(entry.lane).name.to_string(),
            ahead_in_key: queue
                .lanes
                .ahead(queue, entry.lane, entry.position, AHEAD_MAX),
            keys_in_ring: u64::from(queue.lanes.ring_lanes(entry.lane)),
            is_oversized: !fits,
            attempts: entry.failures,
        }
    }

    /// Counts messages that exceed every consumer's frame size, and returns the first ready one.
    fn oversized(&self, index: QueueIndex) -> (u64, Option<Slot>) {
        let limits = self.frame_limits(index);
        if limits.is_empty() {
            return (0, None);
        }
        let queue = self.queues.at(index);
        queue.lanes.oversized(&queue.state.entries, &limits)
    }

    /// The distinct frame limits of a queue's consumers.
    fn frame_limits(&self, index: QueueIndex) -> Vec<FrameLimit> {
        let mut limits = Vec::new();
        let consumers = self.queues.at(index).consumers.live().iter();
        for it in consumers.filter_map(|consumer| self.consumers.at(*consumer)) {
            if !limits.contains(&it.options.frame_limit) {
                limits.push(it.options.frame_limit);
            }
        }
        limits
    }

    /// Describes the bucket that a message waits for, if any.
    pub(crate) fn throttled_status(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        message: Subject,
        attempts: u32,
    ) -> Option<MessageStatus> {
        let queue = self.queues.at(index);
        if !queue.throttled.is_any() {
            return None;
        }
        let finder = BucketFinder {
            queue,
            throttles: self.throttles,
        };
        let (bucket, amount) = finder.waits_for(cx, message)?;
        Some(MessageStatus::Throttled {
            throttle: self.throttles.of_bucket(bucket)?.declared_name().to_owned(),
            bucket: Box::new(self.bucket_stats(cx.now, bucket, amount)),
            attempts,
        })
    }
}

fn delayed_status(queue: &Queue, slot: Slot) -> MessageStatus {
    // The set is ordered by time. It differs from the recorded time only for short internal delays.
    let mut first = queue.delayed.after(None).take(VISITS_MAX as usize);
    let due = first.find_map(|((due, _), other)| (other == slot).then_some(due));
    MessageStatus::Delayed {
        due_at: due.or_else(|| queue.due(slot)).unwrap_or_default(),
        attempts: queue.entries.at(slot).failures,
    }
}

fn leased_status(queue: &Queue, slot: Slot) -> MessageStatus {
    let entry = queue.entries.at(slot);
    let lease = queue.leases.find(entry.id);
    MessageStatus::Leased {
        expires_at: lease
            .map(|lease| lease.expires_at)
            .filter(|end| *end != Millis::NEVER),
        attempts: entry.failures.saturating_add(1),
        consumer: lease
            .map(|lease| lease.consumer)
            .filter(|number| *number != 0),
    }
}

fn parked_status(queue: &Queue, slot: Slot) -> MessageStatus {
    let entry = queue.entries.at(slot);
    let parked = queue.parking.get(entry.position);
    let error = parked.map(|it| it.error.to_string());
    MessageStatus::Parked {
        enqueued_at: entry.id.enqueued_at(),
        tries: queue.unclassified(slot).tries,
        error: error.filter(|error| !error.is_empty()),
        next_try_at: match queue.parking.next_try(entry.position) {
            Some(NextTry::At(at)) => Some(at),
            Some(NextTry::Soon | NextTry::Running) => Some(Millis(0)),
            Some(NextTry::OnChange) | None => None,
        },
    }
}

fn last_script_error(queue: &Queue) -> Option<String> {
    queue.hooks.as_ref()?.last_error().map(str::to_owned)
}
