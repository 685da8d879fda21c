//! The jobs of the workers that resume their subscriptions, and what those workers have received.

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};

use tanda_model::Millis;
use tanda_wire::fila::resume::DeliveryName;

pub(crate) const QUEUE: &str = "resumed";

#[derive(Default)]
pub(crate) struct WorkerHistory {
    /// The queue's visibility timeout, and the length of each renewal.
    pub(crate) lease_ms: u64,
    /// The outcome of each send. Its index is the job's payload.
    pub(crate) sends: Vec<Send>,
    pub(crate) jobs: BTreeMap<u128, Job>,
    /// The spans, each of at least one lease, in which a worker may have had a lease without
    /// learning of it or subscribing again.
    pub(crate) gaps: Vec<RangeInclusive<Millis>>,
    /// The jobs of which a worker has dropped a delivery unread.
    pub(crate) dropped: BTreeSet<u128>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Send {
    Unknown,
    Confirmed(u128),
    /// The broker has said that the request had no effect.
    Refused,
}

#[derive(Debug)]
pub(crate) struct Job {
    /// An index into [`WorkerHistory::sends`].
    pub(crate) tag: usize,
    pub(crate) enqueued_at: Millis,
    /// In the order of their receipt, which may differ from that of their leases.
    pub(crate) deliveries: Vec<Delivery>,
}

/// A delivery that a worker has received.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) name: DeliveryName,
    pub(crate) leased_at: Millis,
    /// The latest end of the lease that the broker has announced.
    pub(crate) expires_at: Millis,
    /// The worker decides once, and repeats that settlement.
    pub(crate) outcome: Option<Outcome>,
    /// The settlements that were sent, less those that are known to have had no effect.
    pub(crate) settlements: u32,
    pub(crate) is_confirmed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Ack,
    Fail,
    Requeue,
    Postpone,
}

/// A job's ID, and an index into its deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeliveryKey {
    pub(crate) id: u128,
    pub(crate) index: usize,
}

impl WorkerHistory {
    pub(crate) fn delivery(&self, key: DeliveryKey) -> Option<&Delivery> {
        self.jobs.get(&key.id)?.deliveries.get(key.index)
    }

    pub(crate) fn delivery_mut(&mut self, key: DeliveryKey) -> Option<&mut Delivery> {
        self.jobs.get_mut(&key.id)?.deliveries.get_mut(key.index)
    }

    pub(crate) fn note_gap(&mut self, from: Millis, to: Millis) {
        if from.after_ms(self.lease_ms) <= to {
            self.gaps.push(from..=to);
        }
    }

    /// About how many confirmed jobs the queue has.
    pub(crate) fn backlog(&self) -> usize {
        let waits = |it: &&Send| match it {
            Send::Confirmed(id) => !self.jobs.get(id).is_some_and(Job::may_be_acked),
            Send::Unknown | Send::Refused => false,
        };
        self.sends.iter().filter(waits).count()
    }
}

impl Job {
    pub(crate) fn may_be_acked(&self) -> bool {
        let mut all = self.deliveries.iter();
        all.any(|it| it.outcome == Some(Outcome::Ack) && it.settlements > 0)
    }
}
