//! Keeps one subscription to each queue, and settles its deliveries.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    DeliveryBatch, DeliveryItem, LeaseMode, Millis, QueueRequest, SettleBatch, SettleItem,
    Settlement, Span, SubscribeSpec,
};

use super::credit::Credit;
use super::stream::StreamSpec;
use crate::failure::Check;
use crate::faultless::{Client, held_in};
use crate::random::Random;

pub(super) struct Workers {
    /// The token of each queue's subscription.
    tokens: BTreeMap<&'static str, u32>,
    /// The subscriptions that renew their credit, by token.
    pools: BTreeMap<u32, Pool>,
    /// The subscriptions to the dead-letter queues.
    pub(super) dead_letter_tokens: BTreeSet<u32>,
    pub(super) stalled: Option<Stall>,
    pub(super) credit: Credit,
    held: Vec<Job>,
    running: Vec<Job>,
}

/// A limited number of workers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pool {
    pub(super) concurrency: u32,
    /// A job lasts from three quarters of this time to all of it.
    pub(super) job_ms: u64,
}

/// The workers settle no job of this queue, or of one of its tenants.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    pub(super) queue: &'static str,
    pub(super) tenant: Option<&'static str>,
}

#[derive(Clone, Copy)]
pub(super) struct Arrival {
    pub(super) at: Millis,
    /// The token of the subscription or get.
    pub(super) token: u32,
    pub(super) stream: StreamSpec,
}

struct Job {
    arrival: Arrival,
    ends_at: Millis,
    item: SettleItem,
}

impl Workers {
    pub(super) const fn new(credit: Credit) -> Self {
        Self {
            tokens: BTreeMap::new(),
            pools: BTreeMap::new(),
            dead_letter_tokens: BTreeSet::new(),
            stalled: None,
            credit,
            held: Vec::new(),
            running: Vec::new(),
        }
    }

    /// Replaces the queue's subscription with one that renews its credit at each settlement.
    pub(super) fn start_pool(
        &mut self,
        client: &mut Client<'_>,
        queue: &'static str,
        pool: Pool,
    ) -> Check {
        // A timed lease would expire during a long job.
        self.start(client, queue, LeaseMode::Connection, Some(pool.concurrency))?;
        self.pools
            .extend(self.tokens.get(queue).map(|it| (*it, pool)));
        Ok(())
    }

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

    pub(super) fn take_dead_letters(&mut self, client: &mut Client<'_>, queue: &str) -> Check {
        client.auto_acks.insert(client.token + 1);
        self.dead_letter_tokens
            .insert(client.subscribe(SubscribeSpec {
                queue: format!("{queue}.dlq"),
                lease: LeaseMode::NoAck,
                ..SubscribeSpec::default()
            })?);
        Ok(())
    }

    pub(super) fn stop(&mut self, client: &mut Client<'_>, queue: &str) {
        if let Some(token) = self.tokens.remove(queue) {
            self.pools.remove(&token);
            client.unsubscribe(token);
        }
    }

    /// Some first attempts fail, because a retry must be charged too.
    pub(super) fn on_delivery(
        &mut self,
        arrival: Arrival,
        batch: &DeliveryBatch,
        item: &DeliveryItem,
        random: &mut Random,
    ) {
        let StreamSpec { queue, tenant, .. } = arrival.stream;
        let is_stalled = |it: Stall| it.queue == queue && it.tenant.is_none_or(|it| it == tenant);
        let list = match self.stalled.is_some_and(is_stalled) {
            true => &mut self.held,
            false => &mut self.running,
        };
        let pool = self.pools.get(&arrival.token);
        let job_ms = pool.map_or(0, |it| random.between(it.job_ms * 3 / 4, it.job_ms));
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
            arrival,
            ends_at: arrival.at.after_ms(job_ms),
            item,
        });
    }

    pub(super) fn next_end(&self) -> Option<Millis> {
        self.running.iter().map(|it| it.ends_at).min()
    }

    pub(super) fn settle(&mut self, client: &mut Client<'_>) -> Check {
        let now = client.broker.now;
        let mut ended = Vec::from_iter(self.running.extract_if(.., |it| it.ends_at <= now));
        // The broker may assume that jobs which end together have run one after another.
        let count = ended.len() as u64;
        let first_queue = ended.first().map(|it| it.arrival.stream.queue);
        for Job {
            arrival, ends_at, ..
        } in &ended
        {
            let age_ms = arrival.at.until(now);
            if *ends_at > arrival.at {
                self.credit.on_long_job(&arrival.stream, age_ms);
            }
            // A job may seem to have waited in the connection's buffer for that of another queue.
            let least_ms = match first_queue == Some(arrival.stream.queue) {
                true => age_ms / count,
                false => 0,
            };
            self.credit.on_settled(&arrival.stream, age_ms, least_ms);
        }
        if self.stalled.is_none() {
            for Job { arrival, .. } in &self.held {
                self.credit
                    .on_long_job(&arrival.stream, arrival.at.until(now));
            }
            ended.append(&mut self.held);
        }
        if ended.is_empty() {
            return Ok(());
        }
        client.send(QueueRequest::Settle(SettleBatch {
            items: ended.iter().map(|it| it.item).collect(),
            ..SettleBatch::default()
        }))?;
        let tokens = ended.iter().map(|it| it.arrival.token);
        tokens
            .filter(|it| self.pools.contains_key(it))
            .for_each(|it| client.grant(it, 1));
        Ok(())
    }
}
