//! Graces during a move of a queue or of a leadership. The grace of a detached consumer continues
//! in the next engine, and that of a connected one lasts until it has found its queue.

use crate::api::ids::QueueIndex;
use crate::leader::queue::Queue;
use crate::{AttachedConsumer, Engine, Millis, QueueId, RemainingGraces};

impl RemainingGraces {
    /// All graces of an engine.
    pub fn of(engine: &Engine, now: Millis) -> Self {
        Self {
            owners: engine.grace.remaining_of_owners(now),
            ..Self::of_queues(engine.state.queues.iter().map(|it| it.1), now)
        }
    }

    pub(crate) fn of_queues<'a>(queues: impl Iterator<Item = &'a Queue>, now: Millis) -> Self {
        let queues = queues.filter_map(|it| Some((it.identity().id, it.remaining_grace(now)?)));
        Self {
            queues: queues.collect(),
            owners: Vec::new(),
        }
    }

    /// Continues the graces from `now`. A frozen queue keeps them until it is activated.
    pub(crate) fn resume(self, engine: &mut Engine, now: Millis) {
        for (owner, ms) in self.owners {
            engine.grace.resume_owner(owner, now.after_ms(ms));
        }
        for (id, left) in self.queues {
            let Some(index) = engine.state.queues.index_of(id) else {
                continue;
            };
            let queue = engine.state.queues.at_mut(index);
            if queue.home().is_frozen() {
                queue.awaited.get_or_insert_default().suspended = left;
            } else {
                engine.grace.resume(now, &left, queue);
                engine.touch(index);
            }
        }
    }
}

impl AttachedConsumer {
    /// Whether an engine would send this consumer to another group.
    pub fn is_elsewhere(&self, engine: &Engine) -> bool {
        engine.is_elsewhere(self.index_in(engine))
    }

    /// Renews the consumer's grace and returns its queue, if the engine serves that.
    pub(crate) fn renew_grace(&self, engine: &mut Engine, now: Millis) -> Option<QueueId> {
        let index = self
            .index_in(engine)
            .filter(|it| engine.home(*it).is_here())?;
        engine
            .grace
            .renew(now, self, engine.state.queues.at_mut(index));
        engine.touch(index);
        self.queue
    }

    fn index_in(&self, engine: &Engine) -> Option<QueueIndex> {
        let queues = &engine.state.queues;
        self.queue.map_or_else(
            || queues.find_in(self.spec.vhost, &self.spec.queue),
            |id| queues.index_of(id),
        )
    }
}
