//! The deliveries with a timed lease that a node's connections have received and not acked.
//!
//! A leader does not know which connection received a delivery from an earlier leader, or from a
//! queue's previous group. The node therefore identifies the delivery in each settlement, so that
//! the leader can refuse a late one.

use std::collections::BTreeMap;

use tanda_base::collections::FairCache;
use tanda_model::{
    ConnId, ConnRequest, Event, Millis, QueueEvent, QueueRequest, ReplyTo, Request, SettleBatch,
    SettleQueue, Settlement,
};

use crate::event::batch_of;

/// The most deliveries that a node remembers, for all connections together.
const RECEIPTS_MAX: usize = 1 << 17;

#[derive(Debug)]
pub(super) struct Receipts {
    /// [`SettleQueue::delivery`] by connection, queue name and message.
    deliveries: FairCache<u32>,
    /// The open connections, with their unanswered acks by token.
    acks: BTreeMap<ConnId, BTreeMap<u32, SettleBatch>>,
}

impl Receipts {
    pub(super) const fn new(seed: u64) -> Self {
        Self {
            deliveries: FairCache::new(seed, RECEIPTS_MAX),
            acks: BTreeMap::new(),
        }
    }

    pub(super) fn on_request(&mut self, request: &mut Request) {
        if let Request::Queue(reply, QueueRequest::Settle(batch)) = request {
            self.on_settle(*reply, batch);
        } else if let Request::Conn(conn, ConnRequest::Connect(_)) = request {
            self.acks.entry(*conn).or_default();
        } else if let Request::Conn(conn, ConnRequest::Disconnect) = request {
            self.acks.remove(conn);
            self.deliveries.remove_owner(conn.0);
        }
    }

    fn on_settle(&mut self, reply: ReplyTo, batch: &mut SettleBatch) {
        let mut has_ack = false;
        for item in &mut batch.items {
            if let SettleQueue::Name(name) = item.queue
                && let key = (name.of(&batch.data), item.id)
                && let Some(delivery) = self.deliveries.get(reply.conn.0, key)
            {
                item.queue = SettleQueue::Received { name, delivery };
                has_ack |= item.settlement == Settlement::Ack;
            }
        }
        if has_ack && let Some(acks) = self.acks.get_mut(&reply.conn) {
            acks.insert(reply.token, batch.clone());
        }
    }

    pub(super) fn on_event(&mut self, conn: ConnId, event: &Event) {
        if let Some(batch) = batch_of(event) {
            // A peek has an expiry of 0, and a connection-bound lease never expires.
            let is_timed = ![Millis(0), Millis::NEVER].contains(&batch.lease_expires_at);
            if is_timed && self.acks.contains_key(&conn) {
                for item in &batch.items {
                    let delivery = SettleQueue::delivery(item.deliveries, item.redrives);
                    self.deliveries
                        .insert(conn.0, (batch.queue.as_bytes(), item.id), delivery);
                }
            }
        } else if let Event::Queue(token, QueueEvent::Settled(results)) = event
            && let Some(batch) = self.take_acks(conn, *token)
        {
            for (item, result) in batch.items.iter().zip(results) {
                if let (Some(name), Settlement::Ack, Ok(_)) =
                    (item.queue.name(), item.settlement, result)
                {
                    self.deliveries
                        .remove(conn.0, (name.of(&batch.data), item.id));
                }
            }
        } else if let Event::Unavailable { token, .. } | Event::StorageFailed { token } = event {
            self.take_acks(conn, *token);
        }
    }

    fn take_acks(&mut self, conn: ConnId, token: u32) -> Option<SettleBatch> {
        self.acks.get_mut(&conn)?.remove(&token)
    }
}
