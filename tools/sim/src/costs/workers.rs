//! Keeps one subscription to each queue, and settles its deliveries.

use std::collections::BTreeMap;

use tanda_model::{
    DeliveryBatch, LeaseMode, QueueRequest, SettleBatch, SettleItem, Settlement, Span,
    SubscribeSpec,
};

use crate::failure::Check;
use crate::faultless::{Client, held_in};
use crate::random::Random;

#[derive(Default)]
pub(super) struct Workers {
    /// The token of each queue's subscription.
    tokens: BTreeMap<&'static str, u32>,
    /// The workers settle no job of this queue and tenant.
    pub(super) stalled: Option<(&'static str, &'static str)>,
    held: Vec<SettleItem>,
    finished: Vec<SettleItem>,
}

impl Workers {
    /// Replaces the queue's subscription. The worker never renews a limited credit.
    pub(super) fn start(
        &mut self,
        client: &mut Client<'_>,
        queue: &'static str,
        lease: LeaseMode,
        credit: Option<u32>,
    ) -> Check {
        self.stop(client, queue);
        if lease == LeaseMode::NoAck {
            client.auto_acks.insert(client.token + 1);
        }
        let token = client.subscribe(SubscribeSpec {
            queue: queue.to_owned(),
            lease,
            credit,
            ..SubscribeSpec::default()
        })?;
        self.tokens.insert(queue, token);
        Ok(())
    }

    pub(super) fn stop(&mut self, client: &mut Client<'_>, queue: &str) {
        if let Some(token) = self.tokens.remove(queue) {
            client.unsubscribe(token);
        }
    }

    /// Some first attempts fail, because a retry must be charged too.
    pub(super) fn on_delivery(&mut self, batch: &DeliveryBatch, random: &mut Random) {
        for item in &batch.items {
            let list = match self.stalled == Some((&*batch.queue, batch.fairness_key(item))) {
                true => &mut self.held,
                false => &mut self.finished,
            };
            list.push(SettleItem {
                queue: held_in(batch),
                id: item.id,
                settlement: match item.attempts == 1 && random.one_in(10) {
                    true => Settlement::Fail {
                        error: Span::default(),
                        retry_after_ms: Some(random.below(100)),
                    },
                    false => Settlement::Ack,
                },
            });
        }
    }

    pub(super) fn settle(&mut self, client: &mut Client<'_>) -> Check {
        if self.stalled.is_none() {
            self.finished.append(&mut self.held);
        }
        if !self.finished.is_empty() {
            client.send(QueueRequest::Settle(SettleBatch {
                items: core::mem::take(&mut self.finished),
                ..SettleBatch::default()
            }))?;
        }
        Ok(())
    }
}
