//! Returns unsent deliveries to the engine without counting an attempt.

use tanda_model::{
    ConnId, ConnRequest, DeliveryBatch, Event, Held, KvInput, Millis, QueueEvent, QueueRequest,
    ReplyTo, Request, SettleBatch, SettleItem, Settlement, SubId, SubRequest, VhostId,
};
use tanda_wal::Disk;

use crate::Node;
use crate::delivery::batch_of;
use crate::effects::{Undelivered, is_delivery_to, undelivered_of};
use crate::fetch::Claimant;

/// Delay before an unreadable content is tried again. Without it the engine would redeliver and
/// fail in a tight loop.
pub(crate) const UNREADABLE_PAUSE_MS: u64 = 1_000;

/// Leased messages of one delivery that the node does not send. They still count against their
/// connection's outbound budget, which bounds their number.
pub(crate) struct Withheld {
    pub(crate) due_at: Millis,
    pub(crate) sub: SubId,
    pub(crate) batch: DeliveryBatch,
    pub(crate) cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The throttle tokens have expired.
    Late,
    Unreadable,
    /// The content is corrupt, so a retry cannot succeed.
    Damaged,
}

impl<D: Disk> Node<D> {
    /// Requeues the unsent deliveries of a closed connection and drops its other effects.
    pub(crate) fn return_of_conn(&mut self, conn: ConnId) {
        let held = self.held.take(conn).into_iter();
        self.undelivered.extend(held.filter_map(undelivered_of));
        self.effects.remove_conn(conn, &mut self.undelivered);
        self.drop_claims_of_undelivered(conn);
        self.take_released(|to, _| to == conn);
        self.take_withheld(|sub| sub.conn == conn);
        self.return_undelivered(conn);
    }

    /// Requeues the unsent deliveries of a cancelled subscription.
    pub(crate) fn return_of_sub(&mut self, sub: SubId, unacked: Held) {
        // Some of these have no lease, and would overtake the others if those were requeued.
        if unacked == Held::Keep && self.engine.status().is_no_ack(sub) {
            return;
        }
        // Messages without a lease cannot be requeued, and the session still sends them.
        let is_final = |batch: &DeliveryBatch| {
            matches!(unacked, Held::Keep) && batch.items.iter().any(|item| !item.is_leased)
        };
        let is_returned = |event: &Event| {
            is_delivery_to(event, sub.token) && !batch_of(event).is_some_and(is_final)
        };
        self.take_released(|to, event| to == sub.conn && is_returned(event));
        self.take_withheld(|of| of == sub);
        self.return_waiting(sub, is_returned);
    }

    /// Requeues the deliveries of a subscription that wait for the log, a read or a throttle.
    fn return_waiting(&mut self, sub: SubId, is_returned: impl Fn(&Event) -> bool) {
        let mut held = self.held.take(sub.conn);
        let returned = held.extract_if(.., |event| is_returned(event));
        self.undelivered.extend(returned.filter_map(undelivered_of));
        self.effects
            .remove_sub(sub, is_returned, &mut self.undelivered);
        self.drop_claims_of_undelivered(sub.conn);
        for event in held {
            self.releaser().release_or_hold(sub.conn, event);
        }
        self.return_undelivered(sub.conn);
    }

    fn drop_claims_of_undelivered(&mut self, conn: ConnId) {
        for undelivered in &self.undelivered {
            if let Undelivered::Messages(batch) = undelivered {
                self.store
                    .fetcher
                    .take_claim(Claimant::of_delivery(conn, batch));
            }
        }
    }

    /// Takes back events that were released but not drained yet.
    fn take_released(&mut self, gone: impl Fn(ConnId, &Event) -> bool) {
        if !self.released.iter().any(|(to, event)| gone(*to, event)) {
            return;
        }
        let mut released = core::mem::take(&mut self.released);
        for (to, event) in released.drain(..) {
            if !gone(to, &event) {
                self.released.push((to, event));
            } else {
                self.undelivered.extend(undelivered_of(event));
            }
        }
    }

    fn take_withheld(&mut self, gone: impl Fn(SubId) -> bool) {
        if !self.withheld.iter().any(|u| gone(u.sub)) {
            return;
        }
        for withheld in core::mem::take(&mut self.withheld) {
            if gone(withheld.sub) {
                let batch = withheld.batch;
                self.undelivered.push(Undelivered::Messages(batch));
            } else {
                self.withheld.push_back(withheld);
            }
        }
    }

    pub(crate) fn return_withheld(&mut self) {
        while self
            .withheld
            .front()
            .is_some_and(|u| u.due_at <= self.store.now)
            && let Some(withheld) = self.withheld.pop_front()
        {
            let Withheld {
                sub, batch, cause, ..
            } = withheld;
            if cause == Cause::Damaged {
                self.abandon_corrupt(sub, batch);
                continue;
            }
            self.undelivered.push(Undelivered::Messages(batch));
            self.return_undelivered(sub.conn);
            if cause == Cause::Late {
                // The later deliveries would overtake the requeued messages.
                self.return_waiting(sub, |event| {
                    is_delivery_to(event, sub.token)
                        && batch_of(event).is_some_and(|it| it.throttled)
                });
            }
        }
    }

    /// Lets the leases of corrupt messages expire, so that they end up dead-lettered, and restores
    /// the consumer's credit and budget now. Requeued, they would always be delivered first and
    /// starve the intact messages.
    fn abandon_corrupt(&mut self, sub: SubId, mut batch: DeliveryBatch) {
        let now = self.store.engine_now();
        // An open permit would occupy its throttle forever.
        self.engine.released(now, &mut batch);
        let credit = u32::try_from(batch.items.len()).unwrap_or(u32::MAX);
        let drained = Request::Conn(sub.conn, ConnRequest::Drained(batch.budget_bytes()));
        for request in [drained, Request::Sub(sub, SubRequest::Grant(credit))] {
            self.with_engine(|engine, journal, out| engine.handle(now, journal, request, out));
        }
        if self.engine.status().is_no_ack(sub) {
            self.reject_corrupt(sub, &batch);
        }
    }

    /// A no-ack lease never expires, and would block its ordering group or its tenant's limit.
    fn reject_corrupt(&mut self, SubId { conn, token }: SubId, batch: &DeliveryBatch) {
        let items = batch.items.iter().map(|it| SettleItem {
            settlement: Settlement::Reject,
            ..SettleItem::unsent(batch, it)
        });
        let rejections = QueueRequest::Settle(SettleBatch {
            vhost: VhostId::DEFAULT,
            data: bytes::Bytes::new(),
            items: items.collect(),
        });
        let request = Request::Queue(ReplyTo { conn, token }, rejections);
        let now = self.store.engine_now();
        self.with_engine(|engine, journal, out| {
            engine.handle(now, journal, request, out);
            // The session expects no reply.
            out.retain(|it| {
                it.conn != conn
                    || !matches!(it.event, Event::Queue(to, QueueEvent::Settled(_)) if to == token)
            });
        });
    }

    /// Returns all of `undelivered` to the engine.
    fn return_undelivered(&mut self, conn: ConnId) {
        let now = self.store.engine_now();
        // Newest first, so that list items regain their original order.
        while let Some(undelivered) = self.undelivered.pop() {
            match undelivered {
                Undelivered::Messages(batch) => {
                    self.counters.returned_messages += batch.items.len() as u64;
                    self.with_engine(|engine, journal, _| {
                        engine.undelivered(now, journal, conn, &batch);
                    });
                }
                Undelivered::Key {
                    token,
                    vhost,
                    answer,
                } => {
                    let request = Request::Kv(
                        ReplyTo { conn, token },
                        KvInput::Undelivered(vhost, Box::new(answer)),
                    );
                    self.with_engine(|engine, journal, out| {
                        engine.handle(now, journal, request, out);
                    });
                }
            }
        }
    }
}
