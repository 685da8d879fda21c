//! Graces during a move of a queue or of a leadership. The grace of a detached consumer continues
//! in the next engine, and that of a connected one lasts until it has found its queue.

use tanda_model::ids::QueueIndex;

use crate::leader::queue::Queue;
use crate::{AttachedConsumer, Engine, Millis, QueueId, RemainingGraces};

impl Engine {
    /// All graces of an engine.
    pub fn remaining_graces(&self, now: Millis) -> RemainingGraces {
        RemainingGraces {
            owners: self.grace.remaining_of_owners(now),
            ..Self::of_queues(self.state.queues.iter().map(|it| it.1), now)
        }
    }

    pub(crate) fn of_queues<'a>(
        queues: impl Iterator<Item = &'a Queue>,
        now: Millis,
    ) -> RemainingGraces {
        let queues = queues.filter_map(|it| Some((it.identity().id, it.remaining_grace(now)?)));
        RemainingGraces {
            queues: queues.collect(),
            owners: Vec::new(),
        }
    }

    /// Continues the graces from `now`. A frozen queue keeps them until it is activated.
    pub(crate) fn resume_graces(&mut self, graces: RemainingGraces, now: Millis) {
        for (owner, ms) in graces.owners {
            self.grace.resume_owner(owner, now.after_ms(ms));
        }
        for (id, left) in graces.queues {
            let Some(index) = self.state.queues.index_of(id) else {
                continue;
            };
            let queue = self.state.queues.at_mut(index);
            if queue.placement().is_frozen() {
                queue.awaited.get_or_insert_default().suspended = left;
            } else {
                self.grace.resume(now, &left, queue);
                self.touch(index);
            }
        }
    }

    /// Whether an engine would send this consumer to another group.
    pub fn would_redirect(&self, it: &AttachedConsumer) -> bool {
        self.is_elsewhere(self.index_in(it))
    }

    /// Renews the consumer's grace and returns its queue, if the engine serves that.
    pub(crate) fn renew_grace(&mut self, it: &AttachedConsumer, now: Millis) -> Option<QueueId> {
        let index = self
            .index_in(it)
            .filter(|it| self.placement(*it).is_here())?;
        self.grace.renew(now, it, self.state.queues.at_mut(index));
        self.touch(index);
        it.queue
    }

    fn index_in(&self, it: &AttachedConsumer) -> Option<QueueIndex> {
        let queues = &self.state.queues;
        it.queue.map_or_else(
            || queues.find_in(it.spec.vhost, &it.spec.queue),
            |id| queues.index_of(id),
        )
    }
}
