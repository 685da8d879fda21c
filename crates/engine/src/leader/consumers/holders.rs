//! Keeps a connection whose timed lease has ended from settling the message's next lease.
//!
//! Fila and Amaquet name only the message, and any connection may settle it. The leader therefore
//! remembers the former holders. A cluster node reports those of earlier leaders with
//! [`SettleQueue::Received`].

use std::collections::BTreeMap;

use ahash::RandomState;
use tanda_base::collections::FairCache;
use tanda_model::{ConnId, MessageId, Origin, SettleItem, SettleQueue, Settlement};

use crate::leader::queue::Queue;
use crate::leader::queue::leases::{Holder, Lease};

/// The ended leases that an engine remembers, for all connections together.
const ENDED_MAX: usize = 1 << 17;

/// The open connections, and the leases of each that ended without an ack.
#[derive(Debug)]
pub(crate) struct Holders {
    hasher: RandomState,
    /// The number of attachments of each connection.
    open: BTreeMap<Holder, u32>,
    ended: FairCache<()>,
}

impl Holders {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            open: BTreeMap::new(),
            ended: FairCache::new(hasher.hash_one("ended"), ENDED_MAX),
            hasher,
        }
    }

    pub(super) fn on_connect(&mut self, conn: ConnId, origin: Option<Origin>) -> Holder {
        let identity = origin.map_or((None, conn.0), |it| {
            (Some((it.node.0, it.incarnation)), it.conn.0)
        });
        let holder = Holder((self.hasher.hash_one(identity) >> 32) as u32).max(Holder::FIRST);
        *self.open.entry(holder).or_default() += 1;
        holder
    }

    pub(super) fn on_disconnect(&mut self, holder: Holder) {
        match self.open.remove(&holder) {
            Some(count @ 2..) => _ = self.open.insert(holder, count - 1),
            _ => self.ended.remove_owner(holder.0.into()),
        }
    }

    pub(crate) fn has_closed(&self, lease: Lease) -> bool {
        lease.is_reclaim()
            || lease.holder >= Holder::FIRST && !self.open.contains_key(&lease.holder)
    }

    /// Call when a lease ends and its message may be delivered again.
    pub(crate) fn on_ended(&mut self, queue: &Queue, id: MessageId, lease: Lease) {
        if lease.is_timed() && self.open.contains_key(&lease.holder) {
            self.ended
                .insert(lease.holder.0.into(), (queue.identity().id.0, id), ());
        }
    }

    /// Whether the sender's lease on the message has ended, and another open connection holds it.
    #[inline]
    pub(crate) fn is_superseded(&self, sender: Holder, queue: &Queue, item: &SettleItem) -> bool {
        let received = match item.queue {
            SettleQueue::Received { delivery, .. } => Some(delivery),
            SettleQueue::Name(_) | SettleQueue::Owned { .. }
                if self.ended.has_owner(sender.0.into()) =>
            {
                None
            }
            SettleQueue::Name(_)
            | SettleQueue::Owned { .. }
            | SettleQueue::Id(_)
            | SettleQueue::Held { .. }
            | SettleQueue::Delivered { .. } => return false,
        };
        let Some(lease) = queue.leases.find(item.id).filter(|it| it.holder != sender) else {
            return false;
        };
        if matches!(item.queue, SettleQueue::Owned { .. })
            && queue.lease_owner(lease.slot).is_some()
        {
            // The owner decides, and may use any of its connections.
            return false;
        }
        let entry = queue.entries.at(lease.slot);
        let present = SettleQueue::delivery(entry.deliveries, entry.redrives.into());
        let key = (queue.identity().id.0, item.id);
        let is_known = lease.holder >= Holder::FIRST;
        let has_ended = received.is_some_and(|it| is_known || it != present)
            || self.ended.get(sender.0.into(), key).is_some();
        has_ended
            && (!is_known || self.open.contains_key(&lease.holder))
            && !matches!(item.settlement, Settlement::Refused(_))
    }
}
