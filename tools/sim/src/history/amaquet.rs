//! The history of Amaquet commands and their known outcomes.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::Millis;

use crate::failure::Check;
use crate::invariants::amaquet as invariant;
use crate::invariants::linearizable::Register;
use crate::random::Random;

/// Keys that all clients share.
pub(crate) const COUNTERS: [&str; 2] = ["counter-a", "counter-b"];
pub(crate) const LISTS: [&str; 2] = ["list-a", "list-b"];
pub(crate) const LOCKS: [&str; 2] = ["lock-a", "lock-b"];
/// The keys of the published dialect's clients.
pub(crate) const DECLARED_COUNTERS: [&str; 2] = ["multiset", "event_log"];
pub(crate) const DECLARED_LIST: &str = "blocking_queue";
/// Keys that all clients of a cluster read and write.
pub(crate) const REGISTERS: [&str; 2] = ["register-a", "register-b"];
/// The shared queue and topic exchange.
pub(crate) const QUEUE: &str = "of-amaquet";
pub(crate) const TOPIC: &str = "bus";
/// The queue's lease duration.
pub(crate) const LEASE_MS: u64 = 3_000;

/// Amaquet counters of a run, used to check that it exercised the broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AmaquetCounts {
    /// Successful responses.
    pub answered: u64,
    /// List items popped.
    pub popped: u64,
    /// Items popped by a blocking pop.
    pub waited: u64,
    /// Commands that were cancelled.
    pub cancelled: u64,
    /// Locks that were granted.
    pub granted: u64,
    /// Messages of the queue that were acknowledged.
    pub acked: u64,
    /// Subscription events received.
    pub events: u64,
    /// Events that subscriptions dropped.
    pub dropped: u64,
    /// Commands with an unknown outcome.
    pub unknown: u64,
}

/// A key to which one connection writes increasing numbers.
#[derive(Debug, Default)]
pub(crate) struct Written {
    /// The newest number that was sent.
    pub(crate) issued: u64,
    /// The newest number that was confirmed or read.
    pub(crate) floor: u64,
}

/// A counter that all clients increment.
#[derive(Debug, Default)]
pub(crate) struct Added {
    /// Additions that were sent.
    pub(crate) issued: u64,
    /// Additions that were confirmed.
    pub(crate) answered: u64,
    /// The highest value returned or read.
    pub(crate) floor: u64,
    /// The values that additions returned.
    seen: BTreeSet<u64>,
}

/// Whether an item or message exists, as far as clients know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Sent but not confirmed.
    Maybe,
    Yes,
    No,
}

/// A list of unique text items.
#[derive(Debug, Default)]
pub(crate) struct Listed {
    pub(crate) items: BTreeMap<String, Presence>,
    /// Pops without a response. Each may have removed an item.
    pub(crate) lost_pops: u64,
}

/// A granted lock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Granted {
    pub(crate) token: u64,
    pub(crate) at: Millis,
    pub(crate) ends_at: Millis,
    /// The holder has sent a release.
    pub(crate) is_released: bool,
}

/// A message of the queue.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) presence: Presence,
    pub(crate) id: Option<String>,
    /// The expiry times of the observed leases, in any order.
    pub(crate) leased_until: Vec<Millis>,
    /// Acks without a response. Each may have removed the message.
    pub(crate) acks_open: u32,
    /// The number of confirmed acks when this message's ack was confirmed.
    pub(crate) gone_at: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Amaquet {
    pub(crate) exists: bool,
    pub(crate) written: BTreeMap<String, Written>,
    /// Empty on a single node.
    pub(crate) registers: BTreeMap<&'static str, Register>,
    pub(crate) added: BTreeMap<&'static str, Added>,
    pub(crate) lists: BTreeMap<&'static str, Listed>,
    pub(crate) locks: BTreeMap<&'static str, Vec<Granted>>,
    /// The newest lock token observed.
    pub(crate) newest_token: u64,
    /// Messages of the queue by their texts.
    pub(crate) queued: BTreeMap<String, Queued>,
    /// The newest number that each connection published.
    pub(crate) published: BTreeMap<String, u64>,
    /// The topic exchange may exist.
    pub(crate) has_topic: bool,
    /// The IDs of all uploads, of which an interrupted one stays in the store.
    pub(crate) uploads: Vec<String>,
    pub(crate) counts: AmaquetCounts,
}

impl Amaquet {
    /// A quarter of the runs without AMQP have Amaquet clients. The stream name is chosen so that
    /// no regression seed has them.
    pub(crate) fn draw(seed: u64, is_free: bool) -> Self {
        let exists = is_free && Random::stream(seed, "amaquet?").one_in(4);
        Self {
            exists,
            ..Self::default()
        }
    }

    /// Half of the clusters without AMQP have Amaquet clients, which also use registers.
    pub(crate) fn draw_for_cluster(seed: u64, is_free: bool) -> Self {
        Self {
            exists: is_free && Random::stream(seed, "amaquet?").one_in(2),
            registers: REGISTERS.map(|key| (key, Register::default())).into(),
            ..Self::default()
        }
    }

    pub(crate) fn register(&mut self, key: &'static str) -> &mut Register {
        self.registers.entry(key).or_default()
    }

    /// Records a confirmed addition that was sent when the counter was at least `floor`.
    pub(crate) fn on_added(&mut self, key: &'static str, floor: u64, value: u64) -> Check {
        let added = self.added.entry(key).or_default();
        invariant::in_bounds(key, value, floor + 1, added.issued)?;
        invariant::once(key, value, added.seen.insert(value))?;
        added.answered += 1;
        added.floor = added.floor.max(value);
        Ok(())
    }

    /// Records a popped item.
    pub(crate) fn on_popped(&mut self, list: &'static str, item: &str) -> Check {
        let listed = self.lists.entry(list).or_default();
        let before = listed.items.insert(item.to_owned(), Presence::No);
        self.counts.popped += 1;
        invariant::popped(list, item, before)
    }

    /// Records a granted lock. `newest` is the newest token known when it was requested.
    pub(crate) fn on_granted(
        &mut self,
        lock: &'static str,
        newest: u64,
        granted: Granted,
    ) -> Check {
        let grants = self.locks.entry(lock).or_default();
        invariant::granted(lock, newest, grants, granted)?;
        grants.push(granted);
        self.newest_token = self.newest_token.max(granted.token);
        self.counts.granted += 1;
        Ok(())
    }

    /// Records that a release was sent.
    pub(crate) fn on_release(&mut self, lock: &'static str, token: u64) {
        let grants = self.locks.entry(lock).or_default();
        for granted in grants.iter_mut().filter(|it| it.token == token) {
            granted.is_released = true;
        }
    }

    /// Records a delivered message. `acked` is the number of confirmed acks when it was requested.
    pub(crate) fn on_taken(
        &mut self,
        text: &str,
        id: &str,
        leased_until: Millis,
        acked: u64,
    ) -> Check {
        let known = self.queued.get(text);
        invariant::taken(text, id, known, leased_until, acked)?;
        if let Some(queued) = self.queued.get_mut(text) {
            queued.id = Some(id.to_owned());
            queued.leased_until.push(leased_until);
            if queued.presence == Presence::Maybe {
                queued.presence = Presence::Yes;
            }
        }
        Ok(())
    }

    /// Records that acks were sent.
    pub(crate) fn on_acks(&mut self, texts: &[String]) {
        for text in texts {
            if let Some(queued) = self.queued.get_mut(text) {
                queued.acks_open += 1;
            }
        }
    }

    /// Records the response to an ack.
    pub(crate) fn on_acked(&mut self, text: &str, is_ok: bool) {
        self.counts.acked += u64::from(is_ok);
        if let Some(queued) = self.queued.get_mut(text) {
            queued.acks_open -= 1;
            if is_ok && queued.presence != Presence::No {
                (queued.presence, queued.gone_at) = (Presence::No, self.counts.acked);
            }
        }
    }
}
