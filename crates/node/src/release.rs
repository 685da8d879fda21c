//! Releases durable events, once the contents of their deliveries are in memory.

use std::collections::VecDeque;

use tanda_engine::Engine;
use tanda_model::{ConnId, DeliveryBatch, Event, QueueEvent, QueueId, SubId};
use tanda_wal::Disk;

use crate::Store;
use crate::delivery::{batch_of, resolve};
use crate::early::EarlyDeliveries;
use crate::fetch::Claimant;
use crate::held::HeldOutputs;
use crate::late::LateDeliveries;
use crate::returns::{Cause, UNREADABLE_PAUSE_MS, Withheld};
use crate::stats::Counters;

/// Borrows the parts of a node that releasing needs.
pub(crate) struct Releaser<'a, D: Disk> {
    pub(crate) engine: &'a mut Engine,
    pub(crate) store: &'a mut Store<D>,
    pub(crate) held: &'a mut HeldOutputs,
    pub(crate) early: &'a mut EarlyDeliveries,
    pub(crate) released: &'a mut Vec<(ConnId, Event)>,
    pub(crate) withheld: &'a mut VecDeque<Withheld>,
    pub(crate) counters: &'a mut Counters,
}

impl<D: Disk> Releaser<'_, D> {
    /// Releases what has waited for a delivery from `queue` to `conn`.
    pub(crate) fn resume(&mut self, conn: ConnId, queue: QueueId) {
        while let Some(event) = self.held.pop_if(conn, queue, |it| {
            self.early.is_ready(self.engine, self.store, conn, it)
        }) {
            self.release(conn, event);
        }
        for event in self.held.take_unblocked(conn) {
            self.release_or_hold(conn, event);
        }
    }

    /// Releases the deliveries that their throttles no longer hold back.
    pub(crate) fn resume_early(&mut self) {
        while let Some((conn, queue)) = self.early.pop_due(self.store.now) {
            self.resume(conn, queue);
        }
    }

    /// Releases an event whose log position is durable, unless it waits for a read or a throttle.
    pub(crate) fn release_or_hold(&mut self, conn: ConnId, event: Event) {
        let is_ready = batch_of(&event)
            .is_none_or(|it| self.early.is_ready(self.engine, self.store, conn, it));
        if is_ready && !self.held.blocks(conn, &event) {
            self.release(conn, event);
        } else {
            self.held.push(conn, event);
        }
    }

    fn release(&mut self, conn: ConnId, mut event: Event) {
        if let Event::Queue(token, QueueEvent::Delivery(batch)) = &mut event {
            let sub = SubId {
                conn,
                token: *token,
            };
            self.fill(sub, batch);
            if batch.items.is_empty() {
                return;
            }
            self.note_released(batch);
        } else if let Event::Queue(token, QueueEvent::Got(result)) = &mut event
            && let Ok(got) = result
            && let Some(batch) = &mut got.batch
        {
            let sub = SubId {
                conn,
                token: *token,
            };
            self.fill(sub, batch);
            self.note_released(batch);
            if batch.items.is_empty() {
                got.batch = None;
            }
        }
        self.counters.released_events += 1;
        self.released.push((conn, event));
    }

    fn note_released(&mut self, batch: &mut DeliveryBatch) {
        LateDeliveries::report(self.store.engine_now(), self.engine, batch);
        if batch.throttled {
            self.engine.released(self.store.engine_now(), batch);
        }
        if batch.has_types {
            self.engine.conditions().on_contents(batch);
        }
        self.counters.released_messages += batch.items.len() as u64;
    }

    /// Reads the contents of a delivery and withholds the items that cannot be sent.
    fn fill(&mut self, sub: SubId, batch: &mut DeliveryBatch) {
        let claimant = Claimant::of_delivery(sub.conn, batch);
        let claim = self.store.fetcher.take_claim(claimant);
        if batch.throttled && self.is_late(sub, batch) {
            let late = DeliveryBatch {
                items: core::mem::take(&mut batch.items),
                ..batch.clone()
            };
            return self.withhold(sub, late, Cause::Late);
        }
        let (log, counters) = (&mut self.store.log, &mut self.counters);
        let (fetcher, mut damaged) = (&mut self.store.fetcher, 0);
        let lost = resolve(batch, |at, len| {
            match fetcher.read_claimed(log, &claim, at, len) {
                Ok(chunk) => Some(chunk),
                Err(failure) => {
                    damaged += usize::from(failure.is_damage);
                    counters.on_read_failed(failure);
                    None
                }
            }
        });
        if let Some(batch) = lost {
            // In a cluster, a corrupt message waits for another node's intact copy.
            let cause = if damaged == batch.items.len() && self.store.entries.is_none() {
                Cause::Damaged
            } else {
                Cause::Unreadable
            };
            self.withhold(sub, batch, cause);
        }
    }

    /// Whether the tokens of a delivery have expired, or those of one that it must not overtake.
    fn is_late(&mut self, sub: SubId, batch: &DeliveryBatch) -> bool {
        let now = self.store.engine_now();
        let mut due = self
            .withheld
            .iter()
            .take_while(|it| it.due_at <= self.store.now);
        !self.engine.conditions().on_delivery_ready(now, batch)
            || due.any(|it| it.sub == sub && it.cause == Cause::Late)
    }

    fn withhold(&mut self, sub: SubId, batch: DeliveryBatch, cause: Cause) {
        // A very short lease could expire between two reports, and would use an attempt.
        let lease_ms = batch.leased_at.until(batch.lease_expires_at);
        let due_at = self.store.now.after_ms(match cause {
            Cause::Unreadable => UNREADABLE_PAUSE_MS.min(lease_ms),
            Cause::Late | Cause::Damaged => 0,
        });
        let index = self.withheld.partition_point(|it| it.due_at <= due_at);
        self.withheld.insert(
            index,
            Withheld {
                due_at,
                sub,
                batch,
                cause,
            },
        );
    }
}
