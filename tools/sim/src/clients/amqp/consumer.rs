//! Consumer actions: subscriptions, gets and settlements.

use std::collections::BTreeMap;

use super::link::{ClientRequest, Link};
use super::{AmqpClient, Call, Cx};
use crate::history::amqp::{CopyId, Dead, Presence, Protocol, Settlement};
use crate::random::Random;

/// Minimum credit of the draining client.
const DRAINER_CREDIT: u64 = 50;

/// A consumer's behaviour. `ack`, `requeue` and `reject` are percentages; otherwise it keeps the
/// message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConsumerBehavior {
    consumers_max: usize,
    prefetch: u16,
    ack: u64,
    requeue: u64,
    reject: u64,
}

impl ConsumerBehavior {
    pub(crate) fn draw(random: &mut Random) -> Self {
        let [ack, requeue, reject] = *random
            .pick(&[
                [80, 5, 5],
                [40, 40, 5],
                [20, 10, 60],
                [0, 60, 0],
                [60, 20, 20],
            ])
            .unwrap_or(&[100, 0, 0]);
        Self {
            consumers_max: random.length(3),
            prefetch: u16::try_from(random.below(6)).unwrap_or(1),
            ack,
            requeue,
            reject,
        }
    }
}

impl AmqpClient {
    pub(super) fn consume(
        &mut self,
        random: &mut Random,
        link: &mut Link,
        cx: &mut Cx<'_>,
        behavior: ConsumerBehavior,
    ) {
        if self.protocol == Protocol::Amqp && !self.channel.has_qos {
            link.ask(ClientRequest::Prefetch {
                count: behavior.prefetch,
                is_global: random.one_in(4),
            });
            return self.call(cx, Call::Qos);
        }
        match random.below(12) {
            0..=1 if self.channel.consumers.len() < behavior.consumers_max => {
                self.subscribe(random, link, cx, behavior);
            }
            2 => self.get(random, link, cx),
            3 if random.one_in(6) => self.cancel(random, link, cx),
            4 if self.protocol == Protocol::Amqp && random.one_in(10) => self.recover(link, cx),
            4 | 6 if self.protocol == Protocol::Fire => self.grant(random, link, behavior),
            5 => self.barrier(link, cx),
            _ => self.settle(random, link, cx, behavior),
        }
    }

    /// Grants more credit to a random consumer.
    pub(super) fn grant(
        &mut self,
        random: &mut Random,
        link: &mut Link,
        behavior: ConsumerBehavior,
    ) {
        let tags: Vec<String> = self.channel.credit.keys().cloned().collect();
        let Some(tag) = random.pick(&tags) else {
            return;
        };
        let more = 1 + random.below(behavior.prefetch.into());
        if let Some(credit) = self.channel.credit.get_mut(tag) {
            *credit += more;
            link.ask(ClientRequest::Credit(tag, more));
        }
    }

    /// Subscribes to every queue and acknowledges every delivery.
    pub(super) fn drain(&mut self, link: &mut Link, cx: &mut Cx<'_>) {
        let queues = cx.history.amqp.queues.iter();
        let now = cx.now;
        let missing = queues
            .filter(|(_, it)| it.known.presence == Presence::Yes && it.stays_a_while(now))
            .map(|(name, _)| name)
            .find(|name| !self.channel.consumers.values().any(|it| it == *name));
        if let Some(name) = missing.cloned() {
            return self.consume_from(link, cx, name, false, DRAINER_CREDIT);
        }
        for (tag, credit) in &mut self.channel.credit {
            if *credit < DRAINER_CREDIT {
                link.ask(ClientRequest::Credit(tag, DRAINER_CREDIT));
                *credit += DRAINER_CREDIT;
            }
        }
        if let Some(last) = self.channel.held.keys().next_back().copied() {
            for (number, id) in core::mem::take(&mut self.channel.held) {
                let held = (self.conn, number);
                let amqp = &mut cx.history.amqp;
                amqp.on_settle_sent(&id, held, Settlement::Ack);
                self.channel.acked.push(id);
            }
            link.ask(ClientRequest::Settle {
                delivery_tag: last,
                multiple: true,
                settlement: Settlement::Ack,
                by_nack: false,
            });
        }
    }

    /// Picks a queue that is known to exist.
    pub(super) fn draw_queue(random: &mut Random, cx: &Cx<'_>) -> Option<(String, bool, bool)> {
        let queues = cx.history.amqp.queues.iter();
        let queues = queues.filter(|(_, it)| {
            // Skip retry queues, whose messages return to their origin.
            let comes_back = it.draw.ttl_ms.is_some() && it.draw.dead_key.is_some();
            let is_dead = it.draw.dead == Some(Dead::Stay);
            let exists = it.known.presence == Presence::Yes && !it.draw.is_temporary();
            exists && (!comes_back || is_dead)
        });
        let queues: Vec<_> = queues
            .map(|(name, it)| (name.clone(), it.draw.is_lossy, it.draw.single_active))
            .collect();
        random.pick(&queues).cloned()
    }

    fn subscribe(
        &mut self,
        random: &mut Random,
        link: &mut Link,
        cx: &mut Cx<'_>,
        behavior: ConsumerBehavior,
    ) {
        if let Some((name, is_lossy, _)) = Self::draw_queue(random, cx) {
            let no_ack = is_lossy && random.one_in(2);
            let credit = match self.protocol {
                Protocol::Amqp => 0,
                Protocol::Fire => u64::from(behavior.prefetch) * random.below(3),
            };
            self.consume_from(link, cx, name, no_ack, credit);
        }
    }

    pub(super) fn consume_from(
        &mut self,
        link: &mut Link,
        cx: &mut Cx<'_>,
        name: String,
        no_ack: bool,
        credit: u64,
    ) {
        self.channel.since.entry(name.clone()).or_insert(cx.now);
        self.channel.tags += 1;
        let mark = if no_ack { "n" } else { "c" };
        let tag = format!("{mark}{}", self.channel.tags);
        link.ask(ClientRequest::Consume {
            tag: &tag,
            queue: &name,
            no_ack,
            credit,
        });
        if self.protocol == Protocol::Fire {
            self.channel.credit.insert(tag.clone(), credit);
        }
        self.call(cx, Call::Consume(tag.clone(), name.clone()));
        let asked = self.channel.asked;
        self.channel.began.insert(tag.clone(), asked.tick);
        cx.history.amqp.on_consume_sent(&name, &tag, asked);
    }

    pub(super) fn get(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if let Some((name, _, false)) = Self::draw_queue(random, cx) {
            self.get_from(link, cx, name);
        }
    }

    pub(super) fn get_from(&mut self, link: &mut Link, cx: &mut Cx<'_>, name: String) {
        self.channel.gets.entry(name.clone()).or_insert(cx.now);
        link.ask(ClientRequest::Get(&name));
        self.call(cx, Call::Get(name));
    }

    pub(super) fn cancel(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        let tags: Vec<String> = self.channel.consumers.keys().cloned().collect();
        if let Some(tag) = random.pick(&tags) {
            link.ask(ClientRequest::Cancel(tag));
            self.call(cx, Call::Cancel(tag.clone()));
        }
    }

    fn recover(&mut self, link: &mut Link, cx: &mut Cx<'_>) {
        link.ask(ClientRequest::Recover);
        for (number, id) in core::mem::take(&mut self.channel.held) {
            let (amqp, held) = (&mut cx.history.amqp, (self.conn, number));
            amqp.on_settle_sent(&id, held, Settlement::Requeue);
        }
        self.channel.is_stale = true;
        self.call(cx, Call::Recover);
    }

    pub(super) fn settle(
        &mut self,
        random: &mut Random,
        link: &mut Link,
        cx: &mut Cx<'_>,
        behavior: ConsumerBehavior,
    ) {
        let tags: Vec<u64> = self.channel.held.keys().copied().collect();
        let Some(delivery_tag) = random.pick(&tags).copied() else {
            return;
        };
        let draw = random.below(100);
        let settlement = if draw < behavior.ack {
            Settlement::Ack
        } else if draw < behavior.ack + behavior.requeue {
            Settlement::Requeue
        } else if draw < behavior.ack + behavior.requeue + behavior.reject {
            Settlement::Reject
        } else {
            return;
        };
        // In FireMQ a multiple settlement fails entirely if its last delivery has timed out.
        let may_fail = self.protocol == Protocol::Fire && cx.history.amqp.has_ack_timeouts();
        let multiple = random.one_in(3) && !may_fail;
        let by_nack = settlement != Settlement::Ack && (multiple || random.one_in(2));
        link.ask(ClientRequest::Settle {
            delivery_tag,
            multiple,
            settlement,
            by_nack,
        });
        let rest = self.channel.held.split_off(&(delivery_tag + 1));
        let mut settled = core::mem::replace(&mut self.channel.held, rest);
        if !multiple {
            let one = settled.remove(&delivery_tag);
            self.channel.held.append(&mut settled);
            settled.extend(one.map(|id| (delivery_tag, id)));
        }
        self.note(link, cx, settlement, settled);
    }

    fn note(
        &mut self,
        link: &Link,
        cx: &mut Cx<'_>,
        settlement: Settlement,
        settled: BTreeMap<u64, CopyId>,
    ) {
        let conn = link.line.conn;
        cx.trace
            .note(cx.now, || format!("  c{conn} {settlement:?} {settled:?}"));
        for (number, id) in settled {
            let amqp = &mut cx.history.amqp;
            amqp.on_settle_sent(&id, (conn, number), settlement);
            if settlement == Settlement::Ack {
                self.channel.acked.push(id);
            }
        }
    }
}
