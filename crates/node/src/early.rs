//! The held deliveries that wait for a time: for their throttles, or to repeat a read.

use std::collections::BTreeSet;

use tanda_engine::Engine;
use tanda_model::{ConnId, DeliveryBatch, Millis, QueueId};
use tanda_wal::Disk;

use crate::Store;
use crate::fetch::Claimant;
use crate::returns::UNREADABLE_PAUSE_MS;

/// When to try again to release the deliveries from a queue to a connection.
#[derive(Default)]
pub(crate) struct EarlyDeliveries(BTreeSet<(Millis, ConnId, QueueId)>);

impl EarlyDeliveries {
    /// Whether a committed delivery may be released. If not, it waits for a timer or for a read.
    #[inline]
    pub(crate) fn is_ready<D: Disk>(
        &mut self,
        engine: &mut Engine,
        store: &mut Store<D>,
        conn: ConnId,
        batch: &DeliveryBatch,
    ) -> bool {
        let wait_ms = engine
            .conditions()
            .on_delivery_committed(store.engine_now(), batch);
        if wait_ms > 0 {
            self.0
                .insert((store.now.after_ms(wait_ms), conn, batch.queue_id));
        }
        if !store.claim_contents(conn, batch) || wait_ms > 0 {
            return false;
        }
        // A no-ack message was removed because its content was cached. It cannot be requeued if
        // the cache has evicted it since.
        let claimant = Claimant::of_delivery(conn, batch);
        let removed = batch
            .items
            .iter()
            .filter(|it| !it.is_leased)
            .map(|it| it.at);
        if batch.consumer != DeliveryBatch::PEEK && store.fetcher.has_failed(claimant, removed) {
            store.fetcher.take_claim(claimant);
            self.0.insert((
                store.now.after_ms(UNREADABLE_PAUSE_MS),
                conn,
                batch.queue_id,
            ));
            return false;
        }
        true
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.0.first().map(|(at, ..)| *at)
    }

    pub(crate) fn pop_due(&mut self, now: Millis) -> Option<(ConnId, QueueId)> {
        self.next_time().filter(|at| *at <= now)?;
        self.0.pop_first().map(|(_, conn, queue)| (conn, queue))
    }
}
