//! The delivery scheduler.
//!
//! Queues with a ready message and an available consumer each get a bounded turn, round robin.
//! Within a queue the lanes pick the message and the consumers take turns. A turn's leases form one
//! record, which its deliveries wait for.

mod admit;
mod batch;
mod empty;
pub(crate) mod evict;
pub(crate) mod get;
mod largest;
mod measure;
pub(crate) mod pop;
pub(crate) mod resume;
mod take;
pub(crate) mod trim;
mod turn_log;
pub(crate) mod wake;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Counter;
use tanda_model::{DeliveryBatch, Event, Got, LeaseMode, Millis, QueueEvent};

use self::admit::{admit, in_next_page};
use self::batch::{add_item, new_batch};
use self::evict::Evictor;
use self::take::take_for;
use self::turn_log::TurnLog;
use crate::leader::consumers::budget::outbound::Body;
use crate::leader::consumers::turn::{OpenDeliveryBatch, PassScratch, Recipient};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::paging::prefetch::Prefetcher;
use crate::leader::paging::reads::ReadWait;
use crate::leader::queue::consumers::turns::Turn;
use crate::leader::queue::lanes::peek::LanePage;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::queue::tenants::{Delivered, TenantGate};
use crate::leader::store::access::QueueParts;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::recorder::Recorder;
use crate::leader::throttle::admit::CONTENT_READS_MAX;
use crate::leader::throttle::job_gate::JobGate;
use crate::record::lease::LoggedLease;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::{Flags, Location, Slot};

/// Maximum older messages expired ahead of them in one step.
const INSTANT_STEPS: usize = 4096;

/// Maximum delivery turns for a queue with messages whose TTL is zero.
const INSTANT_TURNS: usize = 64;

/// The result of picking a message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Picked {
    Message(Delivery),
    /// The next message was throttled; try again for another.
    Again,
    /// The next message is in this page.
    InPage(LanePage),
    Nothing,
}

/// The result of one step of a queue's turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Served {
    /// A message was delivered or throttled, or a consumer was descheduled.
    One,
    /// The next message is in this page.
    InPage(LanePage),
    /// There is no message or no consumer.
    Nothing,
}

/// Maximum deliveries per turn of a queue.
const TURN_MESSAGES: u32 = 1024;
/// Turns in one pass.
const PASS_TURNS: usize = 8;

/// A message that was taken for a consumer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Delivery {
    pub(crate) slot: Slot,
    /// Its throttle permit; 0 if no throttle applies.
    pub(crate) permit: u32,
    /// See [`tanda_model::DeliveryItem::is_unchecked`].
    pub(crate) is_unchecked: bool,
    pub(crate) expires_at: Millis,
}

/// Leases messages to consumers.
#[derive(derive_more::Constructor)]
pub(crate) struct Scheduler<'a> {
    core: &'a mut LeaderCore,
}

impl Scheduler<'_> {
    /// Gives the next runnable queues one turn each.
    pub(crate) fn deliver(&mut self, cx: &mut Cx<'_>) {
        self.core.consumers.pass.allow_reads();
        for _ in 0..PASS_TURNS.min(self.core.agenda().runnable.len()) {
            let Some(index) = self.core.agenda_mut().runnable.pop_front() else {
                break;
            };
            self.core.queue_mut(index).runnable = false;
            Scheduler::new(&mut self.core.changing(index)).serve(cx, index, cx.now);
        }
    }

    /// Delivers messages that would otherwise expire in this step. Older expired messages are
    /// removed first; a large backlog takes several steps, during which the queue's regular expiry
    /// pauses.
    pub(crate) fn deliver_instant(&mut self, cx: &mut Cx<'_>) {
        if self.core.agenda().instant.is_empty() {
            return;
        }
        self.core.consumers.pass.reads = READS_MAX;
        self.core.consumers.pass.throttle.reads = CONTENT_READS_MAX;
        let mut left = INSTANT_STEPS;
        let newest = Millis(cx.now.0.saturating_sub(1));
        for (index, before) in core::mem::take(&mut self.core.agenda_mut().instant) {
            let before = before.min(newest);
            // A change of the queue would schedule another pass, and so on until the read ends.
            if self.core.read_wait(index) == ReadWait::All && self.core.queue(index).can_deliver() {
                self.core.agenda_mut().instant.push((index, before));
                continue;
            }
            let core = &mut *self.core.changing(index);
            for _ in 0..INSTANT_TURNS {
                if core.queues().get(index).is_none() {
                    break;
                }
                let expired = core.queue(index).expiry.expired();
                Evictor::new(core).expire_messages(cx, index, before, left);
                let gone = core.queue(index).expiry.expired() - expired;
                left = left.saturating_sub(usize::try_from(gone).unwrap_or(left));
                if left == 0 && core.queue(index).has_expired(before) {
                    core.agenda_mut().instant.push((index, before));
                    break;
                }
                let queue = core.queue(index);
                if !queue.has_expired(cx.now) || !queue.can_deliver() {
                    break;
                }
                if core.read_wait(index) == ReadWait::All {
                    // A consumer is ready, so the messages must not expire because of the disk.
                    core.agenda_mut().instant.push((index, before));
                    break;
                }
                Scheduler::new(&mut core.changing(index)).serve(cx, index, before);
            }
        }
    }

    /// Runs the queue's pending expiry and deliveries now, so that results do not depend on how
    /// requests are split across socket reads.
    pub(crate) fn catch_up(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let budget = self.core.config().slice();
        let core = &mut *self.core.changing(index);
        Evictor::new(core).expire_due(cx, index, budget);
        if core.queue(index).can_deliver() {
            core.consumers.pass.allow_reads();
            Scheduler::new(core).serve(cx, index, cx.now);
        }
    }

    /// Runs one turn of a queue, unless messages that expired by `expired_by` must be removed
    /// first.
    fn serve(&mut self, cx: &mut Cx<'_>, index: QueueIndex, expired_by: Millis) {
        if self.core.queue(index).groups.wants_page() {
            self.core
                .pager(index)
                .load_for_groups(cx, &mut { READS_MAX });
        }
        if self.core.queue(index).has_expired(expired_by)
            || self.core.read_wait(index) == ReadWait::All
        {
            return;
        }
        let mut pass = core::mem::take(&mut self.core.consumers.pass);
        for _ in 0..TURN_MESSAGES {
            match self.serve_one(cx, index, &mut pass) {
                Served::One => {}
                Served::InPage(page) if pass.reads > 0 => {
                    pass.reads -= 1;
                    if !self.core.pager(index).load_for_delivery(cx, page)
                        || self.core.queue(index).has_expired(expired_by)
                    {
                        break;
                    }
                }
                Served::InPage(_) | Served::Nothing => break,
            }
        }
        self.prefetch(cx, index);
        let after = TurnLog::new(self.core).write_leases(cx, index, &mut pass);
        let remaining = self.core.queue(index).depth();
        for open in pass.batches.drain(..) {
            let (token, batch) = (open.sub.token, open.batch);
            let (mut is_one_shot, mut counter) = (false, Counter::Deliver);
            if let Some(it) = self.core.consumers.at_mut(open.consumer) {
                it.batch = u32::MAX;
                is_one_shot = it.options.once.is_some();
                if is_one_shot {
                    counter = Counter::Get;
                } else if it.options.lease == LeaseMode::NoAck {
                    counter = Counter::DeliverNoAck;
                }
            }
            self.count_delivery(index, counter, &batch);
            let event = if is_one_shot {
                pass.served.push(open.consumer);
                let batch = Some(batch);
                let result = Ok(Got { batch, remaining });
                Event::Queue(token, QueueEvent::Got(result))
            } else {
                Event::Queue(token, QueueEvent::Delivery(batch))
            };
            cx.emit(open.sub.conn, after, event);
        }
        let mut served = core::mem::take(&mut pass.served);
        self.core.consumers.pass = pass;
        for consumer in served.drain(..) {
            self.core.subscriptions().end_one_shot(cx, consumer);
        }
        self.core.consumers.pass.served = served;
    }

    /// Adds a batch to the queue's metrics and history.
    #[inline]
    fn count_delivery(&mut self, index: QueueIndex, counter: Counter, batch: &DeliveryBatch) {
        Accounting::new(self.core).on_delivery(index, counter, batch);
        if Recorder::may_record_all(self.core.queue(index)) {
            let consumer = self.core.consumers.identify(batch.consumer);
            Recorder::new(self.core, index).record_deliveries(batch, consumer.as_ref());
        }
    }

    /// Reads ahead for the next turn, unless reads are fast anyway.
    fn prefetch(&self, cx: &mut Cx<'_>, index: QueueIndex) {
        let (journal, queue) = (&mut *cx.journal, self.core.queue(index));
        if journal.wants_prefetch() || self.core.read_wait(index) == ReadWait::All {
            Prefetcher { journal, queue }.deliveries();
        }
    }

    /// Delivers one message to the consumer whose turn it is.
    fn serve_one(&mut self, cx: &mut Cx<'_>, index: QueueIndex, pass: &mut PassScratch) -> Served {
        let QueueParts { queue, leases, .. } = self.core.store.queue_parts(index);
        let Some(turn) = queue.next_turn() else {
            return Served::Nothing;
        };
        let Some(recipient) = self
            .core
            .consumers
            .ready(cx.now, turn.consumer, queue, leases)
        else {
            queue.consumers.turns.pop(turn);
            return Served::One;
        };
        match self.pick_for(cx, index, recipient, pass) {
            Picked::Again => Served::One,
            Picked::InPage(page) => Served::InPage(page),
            Picked::Nothing => Served::Nothing,
            Picked::Message(delivery) => {
                self.put_delivery(cx.now, index, turn, delivery, pass);
                Served::One
            }
        }
    }

    /// Takes a queue's next unthrottled message.
    fn pick_for(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        recipient: Recipient,
        pass: &mut PassScratch,
    ) -> Picked {
        let queue = self.core.queue(index);
        let throttled = queue.throttled.is_any();
        let has_tenants = queue.tenants.is_some();
        let mut trial = None;
        let mut has_costs = false;
        if throttled || has_tenants {
            has_costs = queue.settings().costs.is_some();
            match admit(
                self.core,
                cx,
                index,
                recipient.frame_limit,
                &mut pass.throttle,
            ) {
                Ok(it) => trial = it,
                Err(picked) => return picked,
            }
        }
        let queue = self.core.queue_mut(index);
        let (expires_at, taken) = take_for(cx, queue, recipient, trial, pass);
        let slot = match taken {
            Taken::Message(slot) if pass.cancelled.last() == Some(&slot) => {
                self.core.gate().unwake(cx.now, index, slot);
                return Picked::Again;
            }
            Taken::Message(slot) => slot,
            Taken::InPage(lane) => return in_next_page(self.core, index, lane),
            Taken::Nothing => return Picked::Nothing,
        };
        // The throttle that woke a message may have been withdrawn since.
        let has_woken = queue.throttled.has_woken();
        if has_tenants {
            let delivered = Delivered {
                consumer: recipient.number,
                slot,
                cost: if has_costs {
                    pass.throttle.fairness_cost()
                } else {
                    1
                },
            };
            TenantGate(queue).on_delivery(cx.now, delivered);
        }
        if let Some(owner) = recipient.owner {
            let id = queue.entries.at(slot).id;
            queue.leases.note_owner(id, owner);
        }
        Accounting::new(self.core).on_taken(index, slot);
        let lease = LoggedLease {
            end: expires_at,
            owner: recipient.owner,
        };
        self.core
            .change_lease(index, slot, LeaseChange::Leased(lease));
        if has_woken {
            self.core.gate().unwake(cx.now, index, slot);
        }
        let permit = if throttled {
            self.core.gate().charge(cx.now, index, &mut pass.throttle)
        } else {
            0
        };
        if throttled || has_costs {
            JobGate::new(self.core.gate(), index, cx.now).on_delivery(slot, &pass.throttle);
        }
        Picked::Message(Delivery {
            slot,
            permit,
            is_unchecked: throttled && pass.throttle.is_unchecked,
            expires_at,
        })
    }

    /// Adds a message to its consumer's batch for this turn.
    fn put_delivery(
        &mut self,
        now: Millis,
        index: QueueIndex,
        turn: Turn,
        delivery: Delivery,
        pass: &mut PassScratch,
    ) {
        let Delivery {
            slot, expires_at, ..
        } = delivery;
        let queue = self.core.store.queue_mut(index);
        let consumer = turn.consumer;
        if !self.core.consumers.cancelled.is_empty()
            && let Some(number) = self.core.consumers.at(consumer).map(|it| it.number)
        {
            // This delivery replaces one whose lease was lost.
            let id = queue.entries.at(slot).id;
            self.core.consumers.cancelled.remove(number, id);
        }
        let Some((it, conn, budgets)) = self.core.consumers.with_budgets(consumer) else {
            return;
        };
        let entry = queue.entries.at(slot);
        let mut ack_timer = None;
        let durable = !entry.flags.has(Flags::TRANSIENT);
        let (end, owner) = (expires_at, it.options.owner);
        it.timed += u32::from(it.options.lease == LeaseMode::Timed);
        match it.options.lease {
            LeaseMode::Timed if durable && (it.options.once.is_some() || owner.is_some()) => {
                (pass.custom_leases).push((LoggedLease { end, owner }, entry.position));
            }
            LeaseMode::Timed if durable => pass.positions.push(entry.position),
            LeaseMode::Timed => {}
            LeaseMode::NoAck if entry.location != Location::Leased => pass.gone.push(slot),
            LeaseMode::Connection | LeaseMode::NoAck => {
                if durable {
                    pass.untimed.push(entry.position);
                }
                it.holds.push(now, slot);
                let timeout_ms = it.options.ack_timeout_ms.filter(|_| it.ack_timer.is_none());
                ack_timer = timeout_ms.map(|ms| now.after_ms(ms));
            }
        }
        if pass
            .batches
            .get(it.batch as usize)
            .is_none_or(|open| open.consumer != consumer)
        {
            it.batch = u32::try_from(pass.batches.len()).unwrap_or(u32::MAX);
            let batch = new_batch(queue, it.number, now, expires_at);
            pass.batches.push(OpenDeliveryBatch {
                sub: it.sub,
                consumer,
                batch,
            });
        }
        if let Some(open) = pass.batches.get_mut(it.batch as usize) {
            let item = add_item(queue, delivery, &mut open.batch);
            let (bytes, body) = (item.budget_bytes(), Body::of(queue, slot));
            budgets.outbound.charge(&mut conn.outbound, bytes, body);
        }
        it.take_credit(conn);
        if it.can_take(conn) {
            queue.consumers.turns.rotate(turn);
        } else {
            it.is_ready = false;
            queue.consumers.turns.pop(turn);
        }
        if conn.subscriptions > 1
            && it.options.lease != LeaseMode::NoAck
            && it.options.once.is_none()
        {
            let holder = conn.holder;
            (self.core.consumers.shared_buffers).on_delivery(now, holder, index, queue, slot);
        }
        if let Some(at) = ack_timer {
            self.core.flow().arm_ack_timer(consumer, at);
        }
    }
}
