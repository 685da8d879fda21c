//! Stores a message that has left a queue of another group.
//!
//! The source repeats a message until it hears that the targets have it. Each target therefore
//! remembers the message like a deduplication key.

use tanda_model::call::{Arrival, Fate};
use tanda_model::ids::QueueIndex;

use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::dead_letter::address::arrival_key;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::{Admitter, Planned, Target};
use crate::leader::enqueue::writer::Writer;
use crate::leader::policy::Policies;
use crate::leader::queue::incoming::Incoming;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::store::QueueStore;
use crate::manage::browse::Load;
use crate::throttle::registry::Throttles;
use crate::{Content, DeadLetterProblem, PublishError, idempotency_hash};

/// Stores relayed messages once each.
#[derive(derive_more::Constructor)]
pub(crate) struct Arrivals<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    throttles: &'a mut Throttles,
    inbound: &'a mut Inbound,
    policies: &'a mut Policies,
}

impl Arrivals<'_> {
    pub(crate) fn arrive(&mut self, cx: &mut Cx<'_>, arrival: &Arrival) -> Fate {
        let message = &arrival.message;
        let key = arrival_key(message.id, message.source);
        let new = Incoming {
            content: &message.content,
            buffer: None,
            form: message.form,
            attributes: &message.attributes,
            key: &message.key,
            weight: message.weight,
            idempotency_key: &key,
            delay_ms: message.delay_ms,
            ttl_ms: message.ttl_ms,
            priority: message.priority,
            transient: false,
            parked: None,
        };
        let Some(queues) = self.receivers(cx, arrival, &new) else {
            return Fate::Unknown;
        };
        let (mut fate, mut targets, mut planned) = (Fate::Stored, Vec::new(), Planned::default());
        for (index, is_return) in queues {
            // A limit that the new policies remove must not drop the message.
            if self
                .store
                .agenda
                .policies
                .is_walking_in(self.store.queue(index).identity().vhost)
            {
                self.reconfigurer().match_queue(cx, index);
                self.store.touch(index);
            }
            if self
                .store
                .remembered(cx, index, Some(idempotency_hash(&key)))
                .is_some()
            {
                continue;
            }
            match self.receive(
                cx,
                index,
                &new,
                (arrival.is_redrive, is_return),
                &mut planned,
            ) {
                Ok(target) => targets.push(target),
                Err(error) => {
                    if !arrival.is_redrive {
                        self.admitter().refuse(index, &new, error);
                    }
                    fate = Fate::Failed(DeadLetterProblem::Refused);
                }
            }
        }
        self.writer().put_atomically(cx, &new, targets);
        fate
    }

    /// The queues of an arrival; `None` if one is not here, or the message must wait for space.
    fn receivers(
        &self,
        cx: &Cx<'_>,
        arrival: &Arrival,
        new: &Incoming<'_>,
    ) -> Option<Vec<(QueueIndex, bool)>> {
        let queues = &self.store.state.queues;
        let find = |&(id, is_return): &(_, bool)| {
            let index = queues
                .index_of(id)
                .filter(|it| self.store.placement(*it).is_here())?;
            (is_return || self.store.pressure.allows_move(queues, index))
                .then_some((index, is_return))
        };
        let found: Vec<_> = arrival.queues.iter().map(find).collect::<Option<_>>()?;
        // Moving a message to one queue may let a consumer end a shortage of memory.
        let has_space =
            !self.store.space.is_full || self.store.space.lacks_only_memory && found.len() == 1;
        let mut room = self.store.atomic_budget();
        let fits = room
            .take_message(new, queues, found.iter().map(|it| it.0))
            .is_ok();
        (has_space && fits && cx.journal.has_room_for(new.content.len())).then_some(found)
    }

    fn receive(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        (is_redrive, is_return): (bool, bool),
        planned: &mut Planned,
    ) -> Result<Target, PublishError> {
        let queue = self.store.queue(index);
        let payload = Content::new(new.form, new.content).payload();
        let load = Load {
            messages: 1,
            bytes: payload.map_or(0, |it| it.len() as u64),
        };
        // A message may always return to a queue in its history, or two full queues could deadlock.
        if queue.is_full_of_dead_letters(new, 0) && !is_return
            || is_redrive && !queue.has_room_for(load)
        {
            return Err(PublishError::QueueFull);
        }
        // The script's result could make a redriven message a duplicate.
        if is_redrive && queue.holds_publishes() && queue.settings().dedup_needs_script() {
            return Err(PublishError::ScriptFailed);
        }
        let mut target = self
            .admitter()
            .target_despite_shortage(cx, index, new, planned)?;
        // The queue may remember its own key from the original publish of a redriven message.
        let own = target.keys.dedup.filter(|_| !is_redrive);
        target.keys.dedup = own.or_else(|| Some(idempotency_hash(new.idempotency_key)));
        Ok(target)
    }

    fn reconfigurer(&mut self) -> Reconfigurer<'_> {
        Reconfigurer::new(self.store, self.consumers, self.throttles, self.policies)
    }

    fn admitter(&mut self) -> Admitter<'_> {
        Admitter::new(self.store, self.inbound)
    }

    fn writer(&mut self) -> Writer<'_> {
        Writer::new(self.store, self.consumers, self.throttles, self.inbound)
    }
}
