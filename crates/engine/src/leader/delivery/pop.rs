//! One-shot requests for timed leases, optionally blocking, and peeks.
//!
//! A one-shot request is scheduled like a subscription that ends after its first delivery, so
//! waiting is fair in arrival order, also relative to subscriptions.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Counter;
use tanda_model::{
    ConsumerState, DeliveryBatch, Event, FrameLimit, Got, LeaseMode, Millis, QueueEvent, ReplyTo,
    SubId,
};

use super::batch::{add_item, new_batch};
use super::empty::EmptyCheck;
use super::evict::Evictor;
use super::{Delivery, Scheduler};
use crate::leader::consumers::Once;
use crate::leader::consumers::budget::Shortage;
use crate::leader::consumers::options::ConsumerOptions;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::paging::reads::ReadWait;
use crate::leader::queue::lanes::peek::PeekResult;
use crate::leader::queue::leases::LEASE_MS_MAX;
use crate::state::queue::entries::Slot;

/// Maximum expired messages removed before serving a request.
const EXPIRED_MAX: usize = 1024;

/// A peek stops at the message that reaches this size.
const PEEK_BYTES_MAX: u64 = 16 << 20;

/// How long a non-blocking request may wait for outbound capacity or an expiry backlog.
const HELD_UP_MS: u64 = 1000;

/// The parameters of [`Take::Leased`](tanda_model::Take::Leased).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pop {
    pub(crate) frame_limit: FrameLimit,
    pub(crate) max: u32,
    pub(crate) lease_ms: Option<u64>,
    pub(crate) wait_ms: u64,
}

/// A request cannot be answered until background work or a request for tokens completes.
pub(super) struct Fetching;

/// Answers pops and peeks.
#[derive(derive_more::Constructor)]
pub(crate) struct Pops<'a> {
    core: &'a mut LeaderCore,
}

impl Pops<'_> {
    /// Replies immediately or registers a one-shot consumer.
    pub(super) fn pop(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        reply: ReplyTo,
        Pop {
            frame_limit,
            max,
            lease_ms,
            wait_ms,
        }: Pop,
        bucket_waits: &mut u32,
    ) -> Result<(), Fetching> {
        let sub = sub_of(reply);
        self.core.queue_mut(index).used_at = cx.now;
        if max == 0 || self.core.consumers.find(sub).is_some() {
            self.reply_empty(cx, index, sub);
            return Ok(());
        }
        Evictor::new(self.core).expire_messages(cx, index, cx.now, EXPIRED_MAX);
        let options = ConsumerOptions {
            credit: Some(max),
            lease: LeaseMode::Timed,
            once: Some(Once {
                lease_ms: lease_ms.map(|ms| ms.min(LEASE_MS_MAX)),
            }),
            frame_limit,
            ..ConsumerOptions::default()
        };
        let (consumer, _) = self
            .core
            .consumers
            .insert(sub, index, options, ConsumerState::Live);
        self.core.queue_mut(index).consumers.add_pop(consumer);
        self.core.flow().choose_active(index);
        self.core.flow().refresh_consumer(consumer);
        let check = EmptyCheck::begin(&self.core.store, index);
        self.core.consumers.pass.allow_reads();
        Scheduler::new(&mut self.core.changing(index)).serve(cx, index, cx.now);
        if self.core.consumers.find(sub) != Some(consumer) {
            return Ok(());
        }
        if wait_ms == 0 && check.must_wait(&mut self.core.store, &self.core.throttles, bucket_waits)
        {
            self.core.subscriptions().end_one_shot(cx, consumer);
            return Err(Fetching);
        }
        let conn = self.core.consumers.conn(sub.conn);
        let shortage = self.core.consumers.at(consumer).and_then(|it| it.shortage);
        let held_up = self.core.read_wait(index) != ReadWait::None
            || self.core.queue(index).throttled.has_reads()
            || conn.is_some_and(|conn| !conn.has_room())
            || matches!(shortage, Some(Shortage::Connection | Shortage::Body))
            || self.core.queue(index).has_expired(cx.now);
        let wait_ms = if held_up {
            wait_ms.max(HELD_UP_MS)
        } else {
            wait_ms
        };
        if wait_ms == 0 {
            self.end_wait(cx, consumer);
        } else {
            self.core
                .flow()
                .arm_ack_timer(consumer, cx.now.after_ms(wait_ms));
        }
        Ok(())
    }

    /// Ends a one-shot consumer's wait with an empty reply.
    pub(crate) fn end_wait(&mut self, cx: &mut Cx<'_>, consumer: u32) {
        let Some(it) = self.core.consumers.at(consumer) else {
            return;
        };
        let (sub, index) = (it.sub, it.queue);
        self.reply_empty(cx, index, sub);
        self.core.subscriptions().end_one_shot(cx, consumer);
    }

    /// Cancels a blocked pop.
    pub(crate) fn on_cancel_wait(&mut self, cx: &mut Cx<'_>, reply: ReplyTo) {
        let sub = sub_of(reply);
        let waits = self.core.consumers.find(sub).filter(|consumer| {
            let it = self.core.consumers.at(*consumer);
            it.is_some_and(|it| it.options.once.is_some())
        });
        if let Some(consumer) = waits {
            self.end_wait(cx, consumer);
        }
    }

    fn reply_empty(&mut self, cx: &mut Cx<'_>, index: QueueIndex, sub: SubId) {
        self.core.count(index, Counter::GetEmpty, 1);
        let queue = self.core.queue(index);
        let (batch, remaining) = (None, queue.depth());
        let event = Event::Queue(sub.token, QueueEvent::Got(Ok(Got { batch, remaining })));
        cx.emit(sub.conn, queue.last_lsn, event);
    }

    /// Peeks at the messages that would be delivered next.
    pub(super) fn peek(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        most: u32,
    ) -> Option<DeliveryBatch> {
        Evictor::new(self.core).expire_messages(cx, index, cx.now, EXPIRED_MAX);
        let mut slots = Vec::new();
        for _ in 0..=READS_MAX {
            slots.clear();
            let queue = self.core.queue(index);
            match queue
                .lanes
                .peek(queue, queue.tenants.as_deref(), most, &mut slots)
            {
                PeekResult::InPage(lane) if self.core.load_page(cx, index, lane) => {}
                PeekResult::InPage(_) | PeekResult::Done => break,
            }
        }
        self.peek_batch(cx.now, index, &slots)
    }

    /// Peeks at the oldest deliverable message.
    pub(super) fn peek_oldest(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
    ) -> Option<DeliveryBatch> {
        Evictor::new(self.core).expire_messages(cx, index, cx.now, EXPIRED_MAX);
        let mut slots = Vec::new();
        for _ in 0..=READS_MAX {
            match self.core.queue_mut(index).oldest_ready() {
                Some((_, Some(slot))) => {
                    slots.push(slot);
                    break;
                }
                Some((lane, None)) if self.core.load_page(cx, index, lane) => {}
                Some(_) | None => break,
            }
        }
        self.peek_batch(cx.now, index, &slots)
    }

    /// Builds a delivery batch without leases.
    fn peek_batch(&self, now: Millis, index: QueueIndex, slots: &[Slot]) -> Option<DeliveryBatch> {
        let queue = self.core.queue(index);
        let mut batch = new_batch(queue, DeliveryBatch::PEEK, now, Millis(0));
        let mut bytes = 0;
        for &slot in slots {
            let delivery = Delivery {
                slot,
                ..Delivery::default()
            };
            bytes += add_item(queue, delivery, &mut batch).budget_bytes();
            if bytes >= PEEK_BYTES_MAX {
                break;
            }
        }
        (!batch.items.is_empty()).then_some(batch)
    }
}

/// A request's consumer has the token of the request.
pub(super) const fn sub_of(ReplyTo { conn, token }: ReplyTo) -> SubId {
    SubId { conn, token }
}
