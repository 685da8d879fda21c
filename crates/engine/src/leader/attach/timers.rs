//! What the leader keeps for detached connections, and until when.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::attach::RemainingGrace;
use tanda_model::{AttachedConsumer, ConsumerState, Millis, Origin, QueueId};

use crate::leader::queue::Queue;
use crate::leader::queue::consumers::awaited::{DETACHED, GRACE_MS};
use crate::leader::queue::leases::Lease;
use crate::record::clients::SoleConsumer;

/// Something whose grace may have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    Consumers(QueueId),
    Owner(Origin),
}

#[derive(Debug, Default)]
pub(crate) struct Grace {
    /// The exclusive queues of detached connections, with the end of their grace.
    owned: BTreeMap<Origin, (Millis, Vec<QueueId>)>,
    timers: BTreeSet<(Millis, Timer)>,
}

impl Grace {
    pub(super) fn await_owner(&mut self, now: Millis, owner: Origin, queue: &mut Queue) {
        queue.consumers.set_owner(DETACHED);
        let until = self.arm(now, Timer::Owner(owner));
        let owned = self.owned.entry(owner).or_default();
        owned.0 = until;
        owned.1.push(queue.identity().id);
    }

    pub(super) fn await_subscriptions(&mut self, now: Millis, count: u32, queue: &mut Queue) {
        let until = self.arm(now, Timer::Consumers(queue.identity().id));
        queue.consumers.await_subscriptions(count, until);
    }

    pub(super) fn await_sole(&mut self, now: Millis, sole: SoleConsumer, queue: &mut Queue) {
        let until = self.arm(now, Timer::Consumers(queue.identity().id));
        queue.consumers.await_sole(sole, until);
    }

    /// Starts the grace of the queue's kept throttles, if it has any.
    pub(super) fn await_throttles(&mut self, now: Millis, queue: &mut Queue) {
        if queue.consumers.kept_throttles().next().is_some() {
            let until = self.arm(now, Timer::Consumers(queue.identity().id));
            queue.consumers.await_throttles(until);
        }
    }

    /// Starts the grace of a consumer again, unless it has ended.
    pub(super) fn renew(&mut self, now: Millis, it: &AttachedConsumer, queue: &mut Queue) {
        for held in &it.held {
            if let Some(lease) = queue.leases.unclaimed(&queue.state, held) {
                let expires_at = lease.expires_at.max(now.after_ms(GRACE_MS));
                queue.leases.insert(
                    held.id,
                    Lease {
                        expires_at,
                        ..lease
                    },
                );
            }
        }
        if it.state == ConsumerState::Live && queue.consumers.awaited_subscriptions() > 0 {
            self.await_subscriptions(now, 0, queue);
        }
        if it.state == ConsumerState::Live && !it.spec.throttles.is_empty() {
            self.await_throttles(now, queue);
        }
        if let Some(sole) = queue
            .consumers
            .awaited_sole()
            .filter(|sole| sole.number == it.number)
        {
            self.await_sole(now, sole, queue);
        }
    }

    /// Shortens the graces of a queue that has just started to what remained of them.
    pub(crate) fn resume(&mut self, now: Millis, left: &RemainingGrace, queue: &mut Queue) {
        for (id, ms) in &left.leases {
            if let Some(lease) = queue.leases.find(*id).filter(Lease::is_reclaim) {
                let expires_at = lease.expires_at.min(now.after_ms(*ms));
                queue.leases.insert(
                    *id,
                    Lease {
                        expires_at,
                        ..lease
                    },
                );
            }
        }
        let timer = Timer::Consumers(queue.identity().id);
        let arm = |until| _ = self.timers.insert((until, timer));
        queue.consumers.resume_grace(now, left, arm);
    }

    pub(crate) fn remaining_of_owners(&self, now: Millis) -> Vec<(Origin, u64)> {
        self.owned
            .iter()
            .map(|(owner, it)| (*owner, now.until(it.0)))
            .collect()
    }

    pub(super) fn resume_owner(&mut self, owner: Origin, until: Millis) {
        if let Some(it) = self.owned.get_mut(&owner).filter(|it| until < it.0) {
            it.0 = until;
            self.timers.insert((until, Timer::Owner(owner)));
        }
    }

    fn arm(&mut self, now: Millis, timer: Timer) -> Millis {
        let until = now.after_ms(GRACE_MS);
        self.timers.insert((until, timer));
        until
    }

    /// Takes a connection's exclusive queues, if their grace ends by `by`. Some may be deleted.
    pub(super) fn take_owned(&mut self, owner: Origin, by: Millis) -> Vec<QueueId> {
        let mut ended = self.owned.extract_if(owner..=owner, |_, it| it.0 <= by);
        ended.next().map(|(_, it)| it.1).unwrap_or_default()
    }

    pub(super) fn pop_due(&mut self, now: Millis) -> Option<Timer> {
        self.next_time().filter(|at| *at <= now)?;
        Some(self.timers.pop_first()?.1)
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.timers.first().map(|it| it.0)
    }
}
