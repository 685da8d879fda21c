//! Keeps one subscription to each queue, and settles its deliveries.

use std::collections::BTreeMap;

use tanda_model::{
    DeliveryBatch, DeliveryItem, LeaseMode, Millis, QueueRequest, SettleBatch, SettleItem,
    Settlement, Span, SubscribeSpec,
};

use super::stream::StreamSpec;
use super::worker_time::WorkerTime;
use crate::failure::Check;
use crate::faultless::{Client, held_in};
use crate::random::Random;

#[derive(Default)]
pub(super) struct Workers {
    /// The token of each queue's subscription.
    tokens: BTreeMap<&'static str, u32>,
    /// The workers settle no job of this queue and tenant.
    pub(super) stalled: Option<(&'static str, &'static str)>,
    pub(super) time: WorkerTime,
    held: Vec<Job>,
    finished: Vec<Job>,
}

struct Job {
    stream: StreamSpec,
    arrived_at: Millis,
    item: SettleItem,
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
            self.time.unmeasured.insert(queue);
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
        self.time.unmeasured.remove(queue);
        if let Some(token) = self.tokens.remove(queue) {
            client.unsubscribe(token);
        }
    }

    /// Some first attempts fail, because a retry must be charged too.
    pub(super) fn on_delivery(
        &mut self,
        arrived_at: Millis,
        stream: StreamSpec,
        batch: &DeliveryBatch,
        item: &DeliveryItem,
        random: &mut Random,
    ) {
        let list = match self.stalled == Some((stream.queue, stream.tenant)) {
            true => &mut self.held,
            false => &mut self.finished,
        };
        let item = SettleItem {
            queue: held_in(batch),
            id: item.id,
            settlement: match item.attempts == 1 && random.one_in(10) {
                true => Settlement::Fail {
                    error: Span::default(),
                    retry_after_ms: Some(random.below(100)),
                },
                false => Settlement::Ack,
            },
        };
        list.push(Job {
            stream,
            arrived_at,
            item,
        });
    }

    pub(super) fn settle(&mut self, client: &mut Client<'_>) -> Check {
        let age_ms = |it: &Job| it.arrived_at.until(client.broker.now);
        // The broker may assume that jobs which end together have run one after another.
        let count = self.finished.len() as u64;
        for job in &self.finished {
            self.time.on_settled(&job.stream, age_ms(job) / count);
        }
        if self.stalled.is_none() {
            for job in &self.held {
                self.time.on_held(&job.stream, age_ms(job));
            }
            self.finished.append(&mut self.held);
        }
        if !self.finished.is_empty() {
            client.send(QueueRequest::Settle(SettleBatch {
                items: self.finished.drain(..).map(|it| it.item).collect(),
                ..SettleBatch::default()
            }))?;
        }
        Ok(())
    }
}
