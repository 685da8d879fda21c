//! Returns items, locks and messages whose reply never reached the client.

use tanda_model::{
    ConnRequest, DeliveryBatch, DeliveryItem, KvInput, KvReply, Millis, Request, SettleItem,
    VhostId,
};

use super::link::Link;
use crate::pending::NO_ANSWER;

/// What a reply acquired for its client.
#[derive(Debug)]
pub(crate) enum Undelivered {
    /// A list item, or a lock granted after a wait.
    Keys {
        token: u32,
        vhost: VhostId,
        answer: Box<KvReply>,
    },
    /// Messages leased together, without their contents.
    Popped(Box<DeliveryBatch>),
}

impl Undelivered {
    pub(super) fn popped(batch: &DeliveryBatch) -> Self {
        Self::popped_of(batch, batch.items.iter())
    }

    pub(super) fn popped_of<'a>(
        batch: &DeliveryBatch,
        items: impl Iterator<Item = &'a DeliveryItem>,
    ) -> Self {
        Self::Popped(Box::new(DeliveryBatch {
            items: items.copied().collect(),
            chunks: Vec::new(),
            ..batch.clone()
        }))
    }
}

/// Whether the batch was peeked rather than leased.
pub(super) fn is_peek(batch: &DeliveryBatch) -> bool {
    batch.lease_expires_at == Millis(0)
}

impl Link {
    /// Requeues messages that this client will not receive.
    pub(super) fn settle_own(&mut self, items: Vec<SettleItem>) {
        self.send_settlements(NO_ANSWER, VhostId::DEFAULT, items);
    }

    /// Returns a reply's acquisition to the engine.
    pub(super) fn return_after_close(&mut self, undelivered: Undelivered) {
        let request = match undelivered {
            Undelivered::Keys {
                token,
                vhost,
                answer,
            } => Request::Kv(self.reply_to(token), KvInput::Undelivered(vhost, answer)),
            Undelivered::Popped(batch) => {
                Request::Conn(self.conn, ConnRequest::GotUndelivered(batch))
            }
        };
        self.requests.push(request);
    }
}
