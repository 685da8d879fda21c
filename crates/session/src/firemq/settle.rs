//! `ack` and `nack`.

use tanda_model::{ConnRequest, PoolChange, Request, Settlement};
use tanda_wire::firemq::consume::{Ack, Nack};

use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::subscribe::POOL;
use crate::unacked::HeldMessage;

/// Maximum settlements per request.
const ITEMS_MAX: usize = 16 << 10;

impl Open {
    #[inline]
    pub(super) fn on_ack(&mut self, link: &mut Link, ack: &Ack) -> Result<(), Fault> {
        self.settle(link, ack.tag, ack.multiple, Settlement::Ack)
    }

    pub(super) fn on_nack(&mut self, link: &mut Link, nack: &Nack) -> Result<(), Fault> {
        let requeue = nack.requeue;
        self.settle(link, nack.tag, nack.multiple, Settlement::Nack { requeue })
    }

    /// Settles one delivery, or all up to it. `tag` itself must be unsettled.
    #[inline]
    fn settle(
        &mut self,
        link: &mut Link,
        tag: u64,
        multiple: bool,
        settlement: Settlement,
    ) -> Result<(), Fault> {
        if multiple {
            if !self.unacked.contains(tag) {
                return Err(unknown_tag(tag));
            }
            let Self {
                unacked, settled, ..
            } = self;
            let mut freed = 0;
            unacked.take_upto(tag, |_, message| {
                settled.push(message.settled(settlement));
                freed += i64::from(message.consumer != HeldMessage::GET);
            });
            self.pool_freed += freed;
        } else {
            let message = self.unacked.take(tag).ok_or_else(|| unknown_tag(tag))?;
            self.settled.push(message.settled(settlement));
            self.pool_freed += i64::from(message.consumer != HeldMessage::GET);
        }
        if self.settled.len() >= ITEMS_MAX {
            self.flush(link);
        }
        Ok(())
    }

    /// Sends the current read's requests. Publishes go first, so that a forwarded message is stored
    /// before its original is acked.
    pub(super) fn flush(&mut self, link: &mut Link) {
        self.send_batch(link);
        // After an immediate rejection, no engine reply may follow to trigger the confirm.
        self.confirms.say(&mut link.outbound);
        link.flush_settlements(&mut self.settled);
        self.report_freed(link);
    }

    /// Returns the freed capacity to the connection's unacked limit.
    pub(super) fn report_freed(&mut self, link: &mut Link) {
        let freed = core::mem::take(&mut self.pool_freed);
        if freed > 0 && self.has_pool {
            link.requests.push(Request::Conn(
                link.conn,
                ConnRequest::Pool(POOL, PoolChange::Add(freed)),
            ));
        }
    }
}

fn unknown_tag(tag: u64) -> Fault {
    Fault::precondition(format!("unknown delivery tag {tag}"))
}
