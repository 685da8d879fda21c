//! The history of what AMQP and FireMQ clients sent and received.
//!
//! A copy of a message belongs to the queue it was routed to, even after it is dead-lettered.
//! Routing is derived from the bindings at the time of the publish and from those that changed
//! before its confirm.

mod args;
mod copies;
mod draw;
mod ephemeral;
mod groups;
mod known;
mod life;
mod properties;
mod routes;
mod seen;
mod settled;
mod topology;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::Millis;

use crate::Options;
use crate::coverage::CheckCounter;
use crate::failure::{Check, Violation, ensure};
use crate::host;
use crate::invariants::amqp::{unexpected, was_published};
use crate::random::Random;

pub(crate) use args::args_of_exchange;
pub(crate) use copies::{
    Arrived, Copy, CopyId, Death, Holder, Outcome, Published, Tx, origin_of, tag_of,
};
pub(crate) use draw::{
    BindingDraw, Dead, HeaderMatch, Overflow, QueueDraw, ROUTING_KEYS, alternate_of, exchanges,
    headers_of, kind_of,
};
pub(crate) use known::{Known, Presence};
pub(crate) use life::{Asked, ConsumerTicks, Life};
pub(crate) use properties::{DecodedProperties, Plain, Protocol};
pub(crate) use settled::Settlement;
pub(crate) use topology::Change;

/// A queue of AMQP clients.
#[derive(Clone, Debug)]
pub(crate) struct AmqpQueue {
    pub(crate) draw: QueueDraw,
    pub(crate) known: Known,
    /// Some message routed to the queue has its own TTL.
    pub(crate) has_ttl: bool,
    pub(crate) life: Life,
}

impl AmqpQueue {
    pub(crate) fn new(draw: QueueDraw) -> Self {
        Self {
            draw,
            known: Known::default(),
            has_ttl: false,
            life: Life::default(),
        }
    }
}

/// The AMQP history of a run. A run without queues has no AMQP clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Amqp {
    pub(crate) queues: BTreeMap<String, AmqpQueue>,
    pub(crate) exchanges: BTreeMap<&'static str, Known>,
    pub(crate) bindings: BTreeMap<BindingDraw, Known>,
    /// Whether the run has the additional exchanges and policies.
    pub(crate) has_more: bool,
    /// Whether memory or the disk may be full.
    pub(crate) may_be_full: bool,
    /// A disk has been full or unreadable.
    pub(crate) has_failed_disk: bool,
    /// Bits have flipped under a running broker.
    pub(crate) has_corrupt_disk: bool,
    pub(crate) checks: CheckCounter,
    pub(crate) sent: Vec<Published>,
    pub(crate) copies: BTreeMap<CopyId, Copy>,
    pub(crate) txs: Vec<Tx>,
    /// The dead letters of unanswered calls to the meta group, by connection and token.
    relays: BTreeMap<(u64, u32), Vec<Option<CopyId>>>,
    /// The newest message confirmed since the last crash that is known to be on disk.
    pub(crate) proven: Option<usize>,
    /// Crashes so far.
    pub(crate) epoch: u64,
    /// Faults have stopped, and every delivery is part of the final drain.
    pub(crate) is_draining: bool,
    /// The tags delivered from each queue during the drain, in order.
    pub(crate) drained: BTreeMap<String, Vec<usize>>,
    /// Channels that published so far.
    pub(crate) streams: u64,
    /// Connections that a cluster has failed to serve in time, or that a broker closes for lack of
    /// room. They may have lost their deliveries and settlements without knowing, and a nack on
    /// them leaves the outcome open.
    pub(crate) disturbed: BTreeSet<u64>,
    /// When a leader last took back the deliveries of a connection that was cut off from it.
    pub(crate) expired_at: BTreeMap<u64, Millis>,
    /// When a cluster last leased each copy.
    pub(crate) leased_at: BTreeMap<CopyId, Millis>,
    /// The lease times of the deliveries that no client has read, by connection, tag and queue.
    pub(crate) unread: BTreeMap<(u64, usize, String), VecDeque<Millis>>,
    /// Until then, a cluster may count a subscription whose reply was lost as a consumer.
    pub(crate) detached_until: Millis,
    /// The broker is a cluster, which stores transient messages like persistent ones.
    pub(crate) is_replicated: bool,
    /// The cluster has data groups.
    pub(crate) has_groups: bool,
    /// Whether clients use several protocols.
    pub(crate) is_mixed: bool,
    /// Whether the run has ephemeral queues.
    pub(crate) has_ephemeral: bool,
    /// Server-named queues that may exist although no client learned their name.
    pub(crate) names_lost: u64,
    /// Server-named queues requested so far.
    pub(crate) names_asked: u64,
    /// The logical clock.
    pub(crate) ticks: u64,
    pub(crate) now: Millis,
    pub(crate) counts: AmqpCounts,
}

/// AMQP counters of a run, used to check that it exercised the broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AmqpCounts {
    /// Messages confirmed.
    pub confirmed: u64,
    /// Messages nacked.
    pub refused: u64,
    /// Messages returned as unroutable.
    pub returned: u64,
    /// Deliveries, including redeliveries.
    pub delivered: u64,
    /// Deliveries marked as redelivered.
    pub redelivered: u64,
    /// Deliveries of messages that were dead-lettered.
    pub dead_lettered: u64,
    /// Acknowledgements that the broker is known to have processed.
    pub acked: u64,
    /// Messages requeued.
    pub requeued: u64,
    /// Messages delivered over a different protocol than they were published with.
    pub crossed: u64,
    /// Times that FireMQ publishers were blocked.
    pub paused: u64,
    /// Messages of FireMQ's clients that were confirmed.
    pub confirmed_by_fire: u64,
    /// Times that an ephemeral queue was known to be deleted.
    pub vanished: u64,
    /// Requests for another connection's exclusive queue.
    pub locked: u64,
    /// Transactions committed.
    pub committed: u64,
    /// Commits without a response.
    pub unknown_commits: u64,
}

impl Amqp {
    pub(crate) fn draw(seed: u64, options: &Options) -> Self {
        let mut random = Random::stream(seed, "amqp");
        let is_for_amqp = random.one_in(4) || options.interrupts_confirms();
        let is_mixed = !is_for_amqp && Random::stream(seed, "fire").one_in(3);
        if !is_for_amqp && !is_mixed {
            return Self::default();
        }
        let mut queues = draw::queues(&mut random);
        let mut bindings = draw::bindings(&mut random, &queues);
        let mut random = Random::stream(seed, "amqp more");
        let has_more = random.percent(60);
        if has_more {
            draw::more(&mut random, &mut queues, &mut bindings);
        }
        let mut random = Random::stream(seed, "amqp lives");
        let has_ephemeral = random.one_in(2);
        if has_ephemeral {
            ephemeral::draw(&mut random, &mut queues, &mut bindings);
        }
        if options.is_cluster {
            ephemeral::add_dead_letters(&mut random, &mut queues);
        }
        let queues = queues.into_iter();
        let queues = queues.map(|(name, draw)| (name, AmqpQueue::new(draw)));
        Self {
            queues: queues.collect(),
            has_more,
            has_ephemeral,
            exchanges: exchanges(has_more)
                .map(|name| (name, Known::default()))
                .collect(),
            bindings: bindings
                .into_iter()
                .map(|binding| (binding, Known::default()))
                .collect(),
            is_mixed,
            ..Self::default()
        }
    }

    /// Whether the broker may have taken the delivery back without the client knowing yet.
    pub(crate) fn is_unsure(&self, holder: &Holder) -> bool {
        holder.is_unsure || self.disturbed.contains(&holder.conn)
    }

    /// Whether the run has AMQP clients.
    pub(crate) fn exists(&self) -> bool {
        !self.queues.is_empty()
    }

    pub(crate) fn queue(&self, name: &str) -> Result<&AmqpQueue, Violation> {
        let found = self.queues.get(name);
        found.ok_or_else(|| unexpected::of(format!("there is no queue {name:?}")))
    }

    pub(crate) fn published(&self, tag: usize) -> Result<&Published, Violation> {
        let found = self.sent.get(tag);
        found.ok_or_else(|| was_published::never(tag))
    }

    /// Records a publish and returns its tag.
    pub(crate) fn on_publish(&mut self, message: Published) -> usize {
        let tag = self.sent.len();
        let (must, may) = self.routes(tag, &message);
        if message.ttl_ms.is_some() {
            for name in &may {
                if let Some(queue) = self.queues.get_mut(name) {
                    queue.has_ttl = true;
                }
            }
        }
        self.sent.push(Published {
            must,
            may,
            ..message
        });
        tag
    }

    /// Records the outcome of a publish.
    pub(crate) fn on_verdict(&mut self, tag: usize, outcome: Outcome) -> Check {
        let message = self
            .sent
            .get_mut(tag)
            .ok_or_else(|| was_published::never(tag))?;
        ensure(message.outcome == Outcome::Open, unexpected::NAME, || {
            format!(
                "message {tag} was {:?}, and is {outcome:?}",
                message.outcome
            )
        })?;
        message.outcome = outcome;
        match outcome {
            Outcome::Confirmed(_) => {
                self.counts.confirmed += 1;
                self.counts.confirmed_by_fire += u64::from(message.protocol == Protocol::Fire);
                let queues = &self.queues;
                let is_durable = |name| queues.get(name).is_some_and(|it| it.draw.durable);
                if message.is_persistent && message.must.iter().any(is_durable) {
                    self.proven = self.proven.max(Some(tag));
                }
                was_published::when_confirmed(tag, message)?;
            }
            Outcome::Refused => self.counts.refused += 1,
            Outcome::Open | Outcome::Unknown | Outcome::RolledBack => {}
        }
        Ok(())
    }

    /// Records that a message was returned as unroutable.
    pub(crate) fn on_returned(&mut self, tag: usize) -> Check {
        let message = self
            .sent
            .get_mut(tag)
            .ok_or_else(|| was_published::never(tag))?;
        message.is_returned = true;
        self.counts.returned += 1;
        was_published::when_returned(tag, message)
    }

    /// Records a broker crash.
    pub(crate) fn on_crash(&mut self, death: host::Death) {
        self.epoch += 1;
        let proven = self.proven.take();
        self.on_start();
        self.end_ephemeral();
        for copy in self.copies.values_mut() {
            copy.holder = None;
            copy.is_gone = false;
            copy.deaths = 0;
            if death == host::Death::PowerLoss {
                // A delivery is durable if a message published after it is.
                copy.delivered.retain(|_, next| Some(*next) <= proven);
            }
        }
        for tx in &mut self.txs {
            (tx.seen_in, tx.is_undone) = (BTreeSet::new(), false);
        }
    }

    /// Whether the message was confirmed and nothing known may have removed it.
    pub(crate) fn must_exist(&self, tag: usize, queue: &str) -> Result<bool, Violation> {
        if self.keeps_relayed(&(tag, queue.to_owned())) {
            return Ok(true);
        }
        let message = self.published(tag)?;
        let facts = self.queue(queue)?;
        let is_taken = match (message.outcome, message.tx) {
            (Outcome::Confirmed(_), _) => true,
            (Outcome::Unknown, Some(tx)) => self.txs.get(tx).is_some_and(|tx| {
                tx.seen_in
                    .iter()
                    .any(|it| self.is_same_group(tx, it, queue))
            }),
            _ => false,
        };
        let outlives = message.is_persistent && facts.draw.durable;
        let is_kept = outlives || message.epoch == self.epoch;
        let keeps_dead = facts.draw.keeps_dead();
        let expires =
            message.ttl_ms.is_some() && (!keeps_dead || facts.draw.dead != Some(Dead::Stay));
        let may_go = facts.draw.drops() || expires;
        let copy = self.copies.get(&(tag, queue.to_owned()));
        // A message over its delivery limit is dead-lettered, and lost if the dead-letter queue is
        // gone.
        let is_spent = |copy: &Copy| {
            let has_limit = facts.draw.delivery_limit.is_some() && facts.draw.dead_may_go;
            // Not `delivered`, which omits deliveries that a crash may or may not have undone.
            has_limit && !copy.place.is_empty()
        };
        let is_gone =
            copy.is_some_and(|copy| copy.may_be_gone || copy.may_be_deleted || is_spent(copy));
        Ok(message.must.contains(queue) && is_taken && is_kept && !may_go && !is_gone)
    }

    /// Whether messages may expire from this queue or its dead-letter queue.
    pub(crate) fn leaves_by_time(&self, queue: &str) -> bool {
        let family = [queue.to_owned(), format!("{queue}.dead")];
        let mut family = family.iter().filter_map(|name| self.queues.get(name));
        family.any(|it| it.has_ttl || it.draw.ttl_ms.is_some() || it.draw.expires_ms.is_some())
    }

    /// The time by which a confirmed message must have expired if it never left `queue`.
    pub(crate) fn expires_by(&self, tag: usize, queue: &str) -> Option<Millis> {
        let message = self.sent.get(tag)?;
        let of_queue = self.queues.get(queue)?.draw.ttl_ms;
        let ttl_ms = of_queue.into_iter().chain(message.ttl_ms).min()?;
        match message.outcome {
            Outcome::Confirmed(at) => Some(at.after_ms(ttl_ms)),
            Outcome::Open | Outcome::Refused | Outcome::Unknown | Outcome::RolledBack => None,
        }
    }
}
