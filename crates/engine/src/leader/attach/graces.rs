//! Starts and ends graces. When a queue or a leadership moves, the grace of a detached consumer
//! continues in the next engine, and that of a connected one lasts until it has found its queue.

use tanda_model::ids::QueueIndex;
use tanda_model::{AttachedConsumer, Millis, QueueId, RemainingGraces};

use super::timers::{Grace, Timer};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;
use crate::leader::queue::consumers::awaited::remaining_grace;
use crate::leader::throttle::kept::KeptThrottles;

/// The queues that end with a grace.
pub(crate) enum Abandoned {
    Exclusive(Vec<QueueId>),
    AutoDelete(Option<QueueIndex>),
}

/// Keeps the places of detached clients for a time.
#[derive(derive_more::Constructor)]
pub(crate) struct Graces<'a> {
    core: &'a mut LeaderCore,
    grace: &'a mut Grace,
}

impl Graces<'_> {
    /// Keeps what the clients of the previous leader had in a queue.
    pub(crate) fn await_clients(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.core.queue_mut(index);
        self.grace.await_throttles(now, queue);
        let clients = queue.clients();
        if queue.definition().exclusive {
            (self.grace).await_owner(now, clients.owner.unwrap_or_default(), queue);
        }
        if clients.subscriptions > 0 {
            (self.grace).await_subscriptions(now, clients.subscriptions, queue);
        }
        if let Some(sole) = clients.sole {
            self.grace.await_sole(now, sole, queue);
        }
    }

    /// Ends the next grace that is due, if any. Returns the queues that must now be deleted.
    #[must_use]
    pub(crate) fn end_next_grace(&mut self, cx: &mut Cx<'_>) -> Option<Abandoned> {
        let queues = self.core.queues();
        Some(match self.grace.pop_due(cx.now)? {
            Timer::Owner(owner) => Abandoned::Exclusive(self.grace.take_owned(owner, cx.now)),
            Timer::Consumers(id) => {
                let index = queues
                    .index_of(id)
                    .filter(|it| self.core.placement(*it).is_here());
                Abandoned::AutoDelete(index.and_then(|it| self.end_grace(cx, it)))
            }
        })
    }

    /// Returns the queue if it must now be deleted.
    #[must_use]
    fn end_grace(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<QueueIndex> {
        KeptThrottles::new(self.core.gate(), index).end(cx.now, cx.now);
        let queue = self.core.store.queue_mut(index);
        let is_redeclared = queue.consumers.is_redeclared();
        if queue.consumers.end_grace(cx.now) {
            queue.used_at = cx.now;
            let queue = self.core.store.queue(index);
            if !is_redeclared && queue.consumers.has_abandoned(queue.definition()) {
                return Some(index);
            }
        }
        self.core.note_clients(index);
        self.core.flow().choose_active(index);
        None
    }

    /// Continues the graces from `now`. A frozen queue keeps them until it is activated.
    pub(crate) fn resume_graces(&mut self, graces: RemainingGraces, now: Millis) {
        for (owner, ms) in graces.owners {
            self.grace.resume_owner(owner, now.after_ms(ms));
        }
        for (id, left) in graces.queues {
            let Some(index) = self.core.index_of(id) else {
                continue;
            };
            let queue = self.core.queue_mut(index);
            if queue.placement().is_frozen() {
                queue.consumers.suspend_grace(left);
            } else {
                self.grace.resume(now, &left, queue);
            }
        }
    }

    /// Renews the consumer's grace and returns its queue, if the engine serves that.
    pub(crate) fn renew_grace(&mut self, it: &AttachedConsumer, now: Millis) -> Option<QueueId> {
        let index = self
            .core
            .lookup()
            .index_in(it)
            .filter(|it| self.core.placement(*it).is_here())?;
        self.grace.renew(now, it, self.core.queue_mut(index));
        it.queue
    }
}

pub(crate) fn graces_of_queues<'a>(
    queues: impl Iterator<Item = &'a Queue>,
    now: Millis,
) -> RemainingGraces {
    let queues = queues.filter_map(|it| Some((it.identity().id, remaining_grace(it, now)?)));
    RemainingGraces {
        queues: queues.collect(),
        owners: Vec::new(),
    }
}
