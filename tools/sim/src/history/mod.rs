//! The history of what clients sent and received, which is all that the invariants use.
//!
//! It is built from bytes on the clients' side of the wire. A cluster adds what its guarantees
//! depend on, such as the group of each queue.

pub(crate) mod amaquet;
pub(crate) mod amqp;
pub(crate) mod batches;
pub(crate) mod jobs;
mod keys;
pub(crate) mod leaders;
mod message;
mod order;
mod placements;
mod purge;
mod queue;
mod resends;
pub(crate) mod schedules;
pub(crate) mod settings;
mod settled;
pub(crate) mod throttle_owners;
pub(crate) mod timing;
mod wall_errors;
pub(crate) mod workers;

use std::collections::BTreeMap;

use tanda_engine::Engine;
use tanda_model::{AdminRequest, GroupRequest, Millis, QueueRequest, Request};
use tanda_wire::fila::delivery::DeliveryMessage;

use crate::coverage::CheckCounter;
use crate::failure::{Check, Violation, ensure};
use crate::host::Death;
use crate::invariants;
use crate::invariants::commit_first::CONN_BITS;
use crate::invariants::scripted::Decided;

pub(crate) use keys::{Change, Holder, KeyFacts, Keys, Need, Right, draw_acl};
pub(crate) use message::{ExtendSend, Holding, MessageFacts, Sending, Sent, enqueued_at};
use order::Order;
pub(crate) use placements::QueueGroups;
pub(crate) use purge::Purge;
use queue::earlier;
pub(crate) use queue::{
    Dedup, GROUP_HEADER, Grouping, QueueDraw, QueueFacts, TAG_HEADER, ThrottleDraw, attempts_max,
    dedup_window_ms, lease_ms,
};
pub(crate) use settled::{Forbidden, Settled};

/// A leased message. Any consumer may settle it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Held {
    /// The queue it was delivered from.
    pub(crate) queue: String,
    pub(crate) id: u128,
}

/// A message delivered during the final drain.
#[derive(Clone, Debug)]
pub(crate) struct Drained {
    pub(crate) queue: String,
    pub(crate) id: u128,
    pub(crate) leased_at: Millis,
}

/// Counters of a run, used to check that it exercised the broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Messages confirmed as new.
    pub confirmed: u64,
    /// Publishes confirmed as duplicates.
    pub duplicates: u64,
    /// Sends without a response.
    pub unknown_sends: u64,
    /// Deliveries, including redeliveries.
    pub delivered: u64,
    /// Successful acks.
    pub acked: u64,
    /// Successful nacks.
    pub nacked: u64,
    /// Nacks that asked for a postponement or a cooldown.
    pub postponements: u64,
    /// Deliveries that repeated the attempt number of a postponed one.
    pub repeated_attempts: u64,
    /// Deliveries from dead-letter queues.
    pub dead_lettered: u64,
    /// Deliveries of redriven messages.
    pub redriven: u64,
    /// Messages that redrive jobs moved.
    pub redriven_by_job: u64,
    /// Messages that peeks returned.
    pub peeked: u64,
    /// Forbidden publishes, settlements and subscriptions.
    pub forbidden: u64,
    /// Connections rejected or closed because of an invalid API key.
    pub unauthorized: u64,
    /// Redeliveries of messages whose holder's key was revoked.
    pub inherited: u64,
}

/// The history of a run.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) queues: BTreeMap<String, QueueFacts>,
    pub(crate) sent: Vec<Sent>,
    pub(crate) messages: BTreeMap<u128, MessageFacts>,
    /// Leased messages that any consumer may pick up and settle.
    pub(crate) pool: Vec<Held>,
    /// Faults have stopped, and every delivery is part of the final drain.
    pub(crate) is_draining: bool,
    pub(crate) drain_began: Millis,
    pub(crate) workers: workers::WorkerHistory,
    pub(crate) counts: Counts,
    pub(crate) purges: Vec<Purge>,
    /// Deliveries during the final drain.
    pub(crate) drained: Vec<Drained>,
    /// The newest script decision for each failed message since the last crash.
    pub(crate) decided: BTreeMap<u128, Decided>,
    /// Sorted lease times, by throttle name and bucket key.
    pub(crate) throttled: BTreeMap<(String, String), Vec<u64>>,
    pub(crate) keys: Keys,
    pub(crate) late_settlements: invariants::late_settlements::LateSettlements,
    pub(crate) leaders: leaders::Leaders,
    pub(crate) placements: placements::Placements,
    pub(crate) liveness_queues: Vec<String>,
    pub(crate) resends: resends::Resends,
    pub(crate) wall_errors: wall_errors::WallErrors,
    pub(crate) checks: CheckCounter,
    pub(crate) amqp: amqp::Amqp,
    pub(crate) amaquet: amaquet::Amaquet,
    /// Keep contents small, because the largest record counts toward the memory limit.
    pub(crate) is_small: bool,
    /// Some nacks of Fila consumers ask for a postponement or a cooldown.
    pub(crate) has_postponements: bool,
    /// The queues in which such a nack has asked for a cooldown.
    pub(crate) cooled_queues: std::collections::BTreeSet<String>,
    /// The logical clock.
    pub(crate) ticks: u64,
}

/// Returns the main queue's name, and whether `name` is its dead-letter queue.
pub(crate) fn main_of(name: &str) -> (&str, bool) {
    name.strip_suffix(".dlq")
        .map_or((name, false), |main| (main, true))
}

/// The outcome of sending one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendOutcome {
    New(u128),
    Duplicate(u128),
    Refused,
    /// No response will arrive.
    Unknown,
}

impl History {
    pub(crate) fn queue(&self, name: &str) -> Result<&QueueFacts, Violation> {
        self.queues.get(main_of(name).0).ok_or_else(|| Violation {
            invariant: invariants::delivered_was_sent::NAME,
            detail: format!("queue {name:?} was never created"),
        })
    }

    pub(crate) fn sent(&self, tag: usize) -> Result<&Sent, Violation> {
        self.sent.get(tag).ok_or_else(|| unsent(tag))
    }

    pub(crate) fn message(&self, id: u128) -> Result<&MessageFacts, Violation> {
        self.messages.get(&id).ok_or_else(|| Violation {
            invariant: invariants::delivered_was_sent::NAME,
            detail: format!("message {id:032x} was never seen before"),
        })
    }

    /// Names of the queues that a request sent now must find.
    pub(crate) fn existing_queues(&self) -> Vec<String> {
        let presence = self.queues.iter().filter(|(_, facts)| facts.exists);
        presence.map(|(name, _)| name.clone()).collect()
    }

    /// Follows the engine of the meta group's newest leader.
    pub(crate) fn observe_placements(&mut self, now: Millis, engine: &Engine) {
        let names = self.queues.keys().chain(self.amqp.queues.keys());
        for name in names.chain(&self.liveness_queues) {
            self.placements.observe(now, engine, name);
        }
    }

    /// Follows a request to any engine of a cluster.
    pub(crate) fn on_forwarded(&mut self, now: Millis, request: &Request) {
        let Some(reply) = request.reply_to() else {
            return;
        };
        self.resends.on_request(request);
        let since = self.placements.on_request(now, reply.conn.0 & CONN_BITS);
        if let Request::Admin {
            request: AdminRequest::Group(request),
            ..
        } = request
            && let GroupRequest::Call(call) = &**request
        {
            self.amqp.on_call(reply, call);
        }
        if let Request::Queue(_, QueueRequest::Transaction(batch, _)) = request {
            // A connection divides a transaction by the groups that it remembers.
            self.amqp
                .on_tx_part(batch, self.placements.unchanged_since(since));
        }
    }

    /// Records one send of a message.
    pub(crate) fn on_send(&mut self, tag: usize, conn: u64, right: Right) {
        let tick = self.tick();
        if let Some(sent) = self.sent.get_mut(tag) {
            sent.rights.push(right);
            sent.only_conn = (sent.rights.len() == 1).then_some(conn);
            sent.first_sent = sent.first_sent.min(tick);
            sent.open += 1;
        }
    }

    /// Records the outcome of a send.
    pub(crate) fn on_send_ended(
        &mut self,
        now: Millis,
        sent_at: Millis,
        tag: usize,
        outcome: SendOutcome,
    ) -> Check {
        let sent = self.sent.get_mut(tag).ok_or_else(|| unsent(tag))?;
        sent.open = sent.open.saturating_sub(1);
        match outcome {
            SendOutcome::Refused => {}
            SendOutcome::Unknown => {
                sent.unknown += 1;
                self.counts.unknown_sends += 1;
            }
            SendOutcome::New(id) => {
                self.counts.confirmed += 1;
                let message = self.learn(tag, id)?;
                let was_known = message.is_known_new;
                message.is_known_new = true;
                message.is_confirmed = true;
                ensure(!was_known, invariants::delivered_was_sent::NAME, || {
                    format!("id {id:032x} was given to two messages")
                })?;
                self.note_confirmed(id);
                invariants::dedup::on_id(self, id)?;
            }
            SendOutcome::Duplicate(id) => {
                self.counts.duplicates += 1;
                self.learn(tag, id)?.is_confirmed = true;
                self.note_confirmed(id);
                invariants::dedup::on_duplicate(self, tag, id, sent_at)?;
                invariants::dedup::on_id(self, id)?;
            }
        }
        ensure(now >= sent_at, invariants::not_early::NAME, || {
            "a response arrived before its request".to_owned()
        })?;
        invariants::delivered_was_sent::once_per_send(self, tag)
    }

    /// Checks and records a delivery.
    pub(crate) fn on_delivery(
        &mut self,
        now: Millis,
        message: &DeliveryMessage<'_>,
    ) -> Result<Held, Violation> {
        let id = u128::from_be_bytes(message.meta.message_id);
        let tag = invariants::delivered_was_sent::tag_of(self, message)?;
        let is_new_id = !self.messages.contains_key(&id);
        self.learn(tag, id)?;
        if is_new_id {
            invariants::delivered_was_sent::once_per_send(self, tag)?;
            invariants::dedup::on_id(self, id)?;
        }
        invariants::acked_stays_gone::on_delivery(self, message)?;
        invariants::attempts::on_delivery(self, message)?;
        invariants::not_early::on_delivery(self, now, message)?;
        invariants::scripted::on_delivery(self, message)?;
        invariants::throttles::on_delivery(self, message)?;
        invariants::authority::on_message(self, tag)?;
        self.hold(id, message)?;
        invariants::leases::on_delivery(self, id)?;
        invariants::one_per_group::on_delivery(self, id)?;
        self.counts.delivered += 1;
        if self.is_draining {
            self.drained.push(Drained {
                queue: message.queue.to_owned(),
                id,
                leased_at: Millis(message.meta.leased_at_ms),
            });
        }
        let is_main = !main_of(message.queue).1;
        self.counts.dead_lettered += u64::from(!is_main);
        self.counts.redriven += u64::from(message.meta.redrive_count > 0);
        Ok(Held {
            queue: message.queue.to_owned(),
            id,
        })
    }

    /// Records a crash, in which fast queues may lose their leases.
    pub(crate) fn on_crash(&mut self, now: Millis, death: Death) {
        self.amqp.on_crash(death);
        self.keys.on_crash();
        self.leaders.changes.push(now);
        self.decided.clear();
        let Self {
            queues,
            sent,
            messages,
            ..
        } = self;
        for message in messages.values_mut() {
            let queue = sent.get(message.tag).map(|sent| sent.queue.as_str());
            let facts = queue.and_then(|queue| queues.get(queue));
            if facts.is_some_and(|facts| facts.is_committed()) {
                continue;
            }
            for holding in &mut message.holdings {
                holding.forgotten_at = earlier(holding.forgotten_at, now);
            }
        }
    }

    /// Associates an ID with a tag.
    fn learn(&mut self, tag: usize, id: u128) -> Result<&mut MessageFacts, Violation> {
        let message = self
            .messages
            .entry(id)
            .or_insert_with(|| MessageFacts::new(tag));
        ensure(
            message.tag == tag,
            invariants::delivered_was_sent::NAME,
            || {
                format!(
                    "id {id:032x} identifies both message {} and message {tag}",
                    message.tag
                )
            },
        )?;
        if let Some(sent) = self.sent.get_mut(tag) {
            sent.ids.insert(id);
        }
        Ok(message)
    }

    fn hold(&mut self, id: u128, message: &DeliveryMessage<'_>) -> Check {
        let is_draining = self.is_draining;
        let leased_at = Millis(message.meta.leased_at_ms);
        let facts = self.messages.get_mut(&id).ok_or_else(|| unsent(0))?;
        facts.was_drained |= is_draining;
        self.counts.inherited += u64::from(core::mem::take(&mut facts.is_orphan));
        facts.holdings.push(Holding {
            leased_at,
            expires_at: Millis(message.meta.lease_expires_at_ms),
            forgotten_at: None,
            redrives: message.meta.redrive_count,
            is_main: !main_of(message.queue).1,
        });
        Ok(())
    }
}

fn unsent(tag: usize) -> Violation {
    Violation {
        invariant: invariants::delivered_was_sent::NAME,
        detail: format!("message {tag} was never sent"),
    }
}
