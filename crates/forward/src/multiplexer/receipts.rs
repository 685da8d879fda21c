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

/// Matches no delivery. A message that is returned without using an attempt keeps its counts, so
/// they would match the next delivery too.
const ENDED: u32 = u32::MAX;

#[derive(Clone, Copy, Debug)]
struct Receipt {
    /// [`SettleQueue::delivery`], or [`ENDED`].
    delivery: u32,
    /// The connection has returned the message, and has not received it since.
    is_returned: bool,
}

#[derive(Debug)]
pub(super) struct Receipts {
    /// By connection, queue name and message.
    deliveries: FairCache<Receipt>,
    /// The open connections, with their unanswered settlements by token.
    pending: BTreeMap<ConnId, BTreeMap<u32, SettleBatch>>,
}

impl Receipts {
    pub(super) const fn new(seed: u64) -> Self {
        Self {
            deliveries: FairCache::new(seed, RECEIPTS_MAX),
            pending: BTreeMap::new(),
        }
    }

    pub(super) fn on_request(&mut self, request: &mut Request) {
        if let Request::Queue(reply, QueueRequest::Settle(batch)) = request {
            self.on_settle(*reply, batch);
        } else if let Request::Conn(conn, ConnRequest::Connect(_)) = request {
            self.pending.entry(*conn).or_default();
        } else if let Request::Conn(conn, ConnRequest::Disconnect) = request {
            self.pending.remove(conn);
            self.deliveries.remove_owner(conn.0);
        }
    }

    fn on_settle(&mut self, reply: ReplyTo, batch: &mut SettleBatch) {
        let mut has_receipt = false;
        for item in &mut batch.items {
            if let SettleQueue::Name(name) = item.queue
                && let key = (name.of(&batch.data), item.id)
                && let Some(mut receipt) = self.deliveries.get(reply.conn.0, key)
            {
                let delivery = receipt.delivery;
                item.queue = SettleQueue::Received { name, delivery };
                has_receipt = true;
                if is_return(item.settlement) {
                    receipt.is_returned = true;
                    self.deliveries.insert(reply.conn.0, key, receipt);
                }
            } else if let SettleQueue::Owned { name, .. } = item.queue {
                // This client identifies the delivery itself.
                let key = (name.of(&batch.data), item.id);
                self.deliveries.remove(reply.conn.0, key);
            }
        }
        if has_receipt && let Some(pending) = self.pending.get_mut(&reply.conn) {
            pending.insert(reply.token, batch.clone());
        }
    }

    pub(super) fn on_event(&mut self, conn: ConnId, event: &Event) {
        if let Some(batch) = batch_of(event) {
            // A peek has an expiry of 0, and a connection-bound lease never expires.
            let is_timed = ![Millis(0), Millis::NEVER].contains(&batch.lease_expires_at);
            if is_timed && self.pending.contains_key(&conn) {
                for item in &batch.items {
                    let receipt = Receipt {
                        delivery: SettleQueue::delivery(item.deliveries, item.redrives),
                        is_returned: false,
                    };
                    self.deliveries
                        .insert(conn.0, (batch.queue.as_bytes(), item.id), receipt);
                }
            }
        } else if let Event::Queue(token, QueueEvent::Settled(results)) = event
            && let Some(batch) = self.take_pending(conn, *token)
        {
            for (item, result) in batch.items.iter().zip(results) {
                let Some(name) = item.queue.name().filter(|_| result.is_ok()) else {
                    continue;
                };
                let key = (name.of(&batch.data), item.id);
                if item.settlement.without_value() == Settlement::Ack {
                    self.deliveries.remove(conn.0, key);
                } else if is_return(item.settlement)
                    && let Some(mut receipt) = self.deliveries.get(conn.0, key)
                    && receipt.is_returned
                {
                    receipt.delivery = ENDED;
                    self.deliveries.insert(conn.0, key, receipt);
                }
            }
        } else if let Event::Unavailable { token, .. } | Event::StorageFailed { token } = event {
            self.take_pending(conn, *token);
        }
    }

    fn take_pending(&mut self, conn: ConnId, token: u32) -> Option<SettleBatch> {
        self.pending.get_mut(&conn)?.remove(&token)
    }
}

const fn is_return(settlement: Settlement) -> bool {
    !matches!(
        settlement.without_value(),
        Settlement::Ack | Settlement::Extend { .. } | Settlement::Refused(_)
    )
}
