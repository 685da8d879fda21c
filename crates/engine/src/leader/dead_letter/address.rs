//! Routes a dead letter to its target queues.

use std::sync::Arc;

use tanda_model::call::{Address, Letter, Message};
use tanda_model::ids::QueueIndex;

use super::sender::WORK_STEPS;
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::{Admitter, Planned, Target};
use crate::leader::queue::Queue;
use crate::leader::queue::incoming::Incoming;
use crate::leader::routing::{RouteScratch, Router};
use crate::leader::store::QueueStore;
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::watch::Watches;
use crate::leader::x_death::copies::{Copies, Hop};
use crate::leader::x_death::death::Reason;
use crate::leader::x_death::{DeadLetter, Death};
use crate::state::queues::Queues;
use crate::{Content, DeadLetterProblem, MessageId, PublishError, QueueId, idempotency_hash};

/// A message to be dead-lettered.
pub(super) struct Source<'a> {
    pub(super) index: QueueIndex,
    pub(super) id: MessageId,
    pub(super) content: Content<'a>,
    pub(super) reason: Reason,
    pub(super) transient: bool,
    pub(super) priority: u8,
    /// False if the queue rejected the message instead of storing it.
    pub(super) is_stored: bool,
    /// The message waits unless all target queues accept it.
    pub(super) at_least_once: bool,
    /// Persist in durable queues regardless of the delivery mode.
    pub(super) stays_on_disk: bool,
}

/// A dead letter and the queues that accept it.
pub(super) struct Addressed {
    pub(super) letter: DeadLetter,
    pub(super) targets: Vec<Target>,
    /// Why some or all target queues do not receive the dead letter.
    pub(super) dropped: Option<DeadLetterProblem>,
}

impl Source<'_> {
    /// The backup of a cluster can hold a dead letter both in its queue and in a target.
    fn has_reached(&self, queues: &Queues<Queue>, target: QueueIndex) -> bool {
        let key = || idempotency_hash(&arrival_key(self.id, queues.at(self.index).identity().id));
        let keys = &queues.at(queues.dedup_owner(target)).dedup;
        keys.len() > 0 && keys.find(queues.dedup_entry(target, key()).1).is_some()
    }

    pub(super) fn incoming<'a>(&self, letter: &'a DeadLetter) -> Incoming<'a> {
        let transient = letter.persistent.map_or(self.transient, |it| !it);
        Incoming {
            content: &letter.content,
            buffer: None,
            attributes: &letter.attributes,
            form: letter.form,
            key: &letter.fairness_key,
            weight: 1,
            idempotency_key: &[],
            delay_ms: letter.delay_ms,
            ttl_ms: None,
            priority: letter.priority.unwrap_or(self.priority),
            transient: transient && !self.stays_on_disk,
            parked: None,
        }
    }
}

/// Finds the queues that accept a dead letter.
#[derive(derive_more::Constructor)]
pub(crate) struct DeadLetterRouter<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    inbound: &'a mut Inbound,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
}

impl DeadLetterRouter<'_> {
    /// Builds a message's dead letter and checks which target queues accept it. Adds the cost to
    /// `work`.
    ///
    /// # Errors
    /// The reason the message must wait. Unless it is at-least-once, only
    /// [`DeadLetterProblem::Storage`], which includes an exhausted `room`.
    pub(super) fn address(
        &mut self,
        cx: &mut Cx<'_>,
        source: &Source<'_>,
        room: &mut AtomicBudget,
        work: &mut usize,
    ) -> Result<Addressed, DeadLetterProblem> {
        let steps = self.routes.steps;
        let (mut letter, found) = self.route_dead_letter(cx, source);
        let searched = usize::try_from((self.routes.steps - steps) / WORK_STEPS);
        *work += searched.unwrap_or(0) + found.as_ref().map_or(0, Vec::len).max(1);
        let is_too_costly = found.is_none();
        let mut found = found.unwrap_or_default();
        let is_watched = !self.routes.watches.is_empty() && !source.at_least_once;
        let mut dropped = match letter.exclude(self.store, source.reason, &mut found) {
            _ if is_too_costly => Some(DeadLetterProblem::RouteTooCostly),
            Some(DeadLetterProblem::NoRoute) if is_watched => None,
            dropped => dropped,
        };
        if !self.has_storage_for(source, found.len()) {
            // Copies waiting for memory would themselves prolong the shortage.
            if letter.copies == Copies::ONE
                || source.at_least_once
                || !self.store.space.lacks_only_memory
            {
                return Err(DeadLetterProblem::Storage);
            }
            found.clear();
            dropped = Some(DeadLetterProblem::Storage);
        }
        // A message that returns to a queue of its history adds nothing to that queue's cycle.
        let queues = &self.store.state.queues;
        let is_return = |it| letter.history.has(&queues.at(it).identity().name);
        let may_move =
            |it: &QueueIndex| self.store.pressure.allows_move(queues, *it) || is_return(*it);
        if !found.iter().all(may_move) {
            return Err(DeadLetterProblem::Storage);
        }
        if !found.is_empty() && !cx.journal.has_room_for(letter.content.len()) {
            return Err(DeadLetterProblem::Storage);
        }
        let new = source.incoming(&letter);
        room.take_settlements(1)
            .and_then(|()| room.take_message(&new, &self.store.state.queues, found.iter().copied()))
            .map_err(|_too_large| DeadLetterProblem::Storage)?;
        if let Some(problem) = dropped.filter(|_| source.at_least_once && found.is_empty()) {
            return Err(problem);
        }
        let mut targets = Vec::with_capacity(found.len());
        let mut planned = Planned::default();
        if source.is_stored {
            let from = self.store.queue(source.index);
            planned.bytes = self.store.quotas.plan_move(from, new.stored_bytes());
        }
        found.retain(|it| !source.has_reached(&self.store.state.queues, *it));
        for index in found {
            match self.dead_letter_target(cx, index, &letter, &new, &mut planned) {
                Ok(target) => targets.push(target),
                Err(_) if source.at_least_once => return Err(DeadLetterProblem::Refused),
                Err(error) => {
                    self.admitter().refuse(index, &new, error);
                    dropped = dropped.or(Some(DeadLetterProblem::Refused));
                }
            }
        }
        if !self.routes.watches.is_empty() {
            let seen = core::mem::take(&mut self.routes.watches);
            let content = Content::new(letter.form, &letter.content);
            let keys: Vec<_> = letter.keys.iter().map(String::as_str).collect();
            self.watches
                .notify(cx, self.consumers, content, &keys, &seen);
            self.routes.watches = seen;
        }
        Ok(Addressed {
            letter,
            targets,
            dropped,
        })
    }

    /// Routes a dead letter of any group. Returns the message as its targets store it, each target
    /// with whether the message has been there, and why some or all targets do not get it.
    pub(crate) fn route_letter(
        &mut self,
        cx: &mut Cx<'_>,
        letter: Letter,
    ) -> (Message, Vec<(QueueIndex, bool)>, Option<DeadLetterProblem>) {
        let Letter {
            vhost,
            message,
            address,
        } = letter;
        let Address::Exchange {
            reason,
            source,
            exchange,
            routing_key,
            at_least_once,
        } = &address
        else {
            return (message, Vec::new(), Some(DeadLetterProblem::NoRoute));
        };
        let reason = Reason::of_public(*reason);
        let death = Death {
            reason,
            at: cx.now,
            wall_offset: self.store.config.wall_offset,
            queue: source,
            exchange,
            routing_key: routing_key.as_deref(),
        };
        let mut letter = DeadLetter::new(
            Content::new(message.form, &message.content),
            message.id,
            &death,
        );
        let (keys, mut found) = (core::mem::take(&mut letter.keys), Vec::new());
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        let content = Content::new(letter.form, &letter.content);
        let routed = self
            .router()
            .route(vhost, exchange, &keys, content, &mut found);
        if self.router().passed_delayed_exchange() {
            letter.delay();
        }
        let seen = core::mem::take(&mut self.routes.watches);
        let problem = match letter.exclude(self.store, reason, &mut found) {
            _ if routed.is_err() => Some(DeadLetterProblem::RouteTooCostly),
            Some(DeadLetterProblem::NoRoute) if !seen.is_empty() && !at_least_once => None,
            // The letter has gone as far as it ever can.
            Some(_) if *at_least_once && !found.is_empty() => None,
            problem => problem,
        };
        if !seen.is_empty() && (problem.is_none() || !at_least_once) {
            let content = Content::new(letter.form, &letter.content);
            self.watches
                .notify(cx, self.consumers, content, &keys, &seen);
        }
        let all = &self.store.state.queues;
        let is_return = |it| letter.history.has(&all.at(it).identity().name);
        let queues = found.into_iter().map(|it| (it, is_return(it))).collect();
        let message = Message {
            form: letter.form,
            content: letter.content.into(),
            attributes: letter.attributes.into(),
            key: letter.fairness_key,
            weight: 1,
            priority: letter.priority.unwrap_or(message.priority),
            delay_ms: letter.delay_ms,
            ..message
        };
        (message, queues, problem)
    }

    /// Whether a dead letter can be stored in `targets` queues now. Moving a stored message to one
    /// queue needs no extra memory, and lets a consumer there end the shortage.
    const fn has_storage_for(&self, source: &Source<'_>, targets: usize) -> bool {
        let is_move = targets == 1 && source.is_stored;
        !self.store.space.is_full || targets == 0 || (self.store.space.lacks_only_memory && is_move)
    }

    /// Builds a message's dead letter and routes it; the queues are `None` if routing exceeds its
    /// budget.
    fn route_dead_letter(
        &mut self,
        cx: &Cx<'_>,
        source: &Source<'_>,
    ) -> (DeadLetter, Option<Vec<QueueIndex>>) {
        let queue = self.store.queue(source.index);
        let rules = queue.dead_letters.as_ref().map(Arc::clone);
        let death = Death {
            reason: source.reason,
            at: cx.now,
            wall_offset: self.store.config.wall_offset,
            queue: &queue.identity().name,
            exchange: rules.as_ref().map_or("", |rules| &rules.exchange),
            routing_key: rules.as_ref().and_then(|it| it.routing_key.as_deref()),
        };
        let mut letter = DeadLetter::new(source.content, source.id, &death);
        if rules.is_none() {
            // The policy that named the exchange was removed.
            self.routes.watches.clear();
            return (letter, Some(Vec::new()));
        }
        let keys: Vec<_> = letter.keys.iter().map(String::as_str).collect();
        let content = Content::new(letter.form, &letter.content);
        let mut found = Vec::new();
        // An exchange that does not exist routes to no queue.
        let vhost = queue.identity().vhost;
        let routed = Router::new(&self.store.state, self.watches, self.routes).route(
            vhost,
            death.exchange,
            &keys,
            content,
            &mut found,
        );
        if self.router().passed_delayed_exchange() {
            letter.delay();
        }
        (letter, routed.ok().map(|()| found))
    }

    /// Checks whether one queue accepts a dead letter.
    fn dead_letter_target(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        letter: &DeadLetter,
        new: &Incoming<'_>,
        planned: &mut Planned,
    ) -> Result<Target, PublishError> {
        let queue = self.store.queue(index);
        // A message may always return to a queue in its history. Otherwise a work queue and its
        // retry queue, both full of dead letters, could deadlock.
        if queue.is_full_of_dead_letters(new, 0) && !letter.history.has(&queue.identity().name) {
            return Err(PublishError::QueueFull);
        }
        self.admitter()
            .target_despite_shortage(cx, index, new, planned)
    }

    fn admitter(&mut self) -> Admitter<'_> {
        Admitter::new(self.store, self.inbound)
    }

    fn router(&mut self) -> Router<'_> {
        Router::new(&self.store.state, self.watches, self.routes)
    }
}

impl DeadLetter {
    /// Removes from `found` the queues that must not get this dead letter, and counts its copies.
    /// Returns the problem when none is left or the limit on copies removed one.
    fn exclude(
        &mut self,
        store: &QueueStore,
        reason: Reason,
        found: &mut Vec<QueueIndex>,
    ) -> Option<DeadLetterProblem> {
        let queues = &store.state.queues;
        found.retain(|it| store.config.has_all_settings() || !queues.at(*it).is_dead_letter());
        let routed = found.len();
        found.retain(|index| !self.is_cycle(reason, &queues.at(*index).identity().name));
        let forwards = |index: &QueueIndex| {
            store
                .lookup()
                .with_dead_letters(*index)
                .any(|it| queues.at(it).dead_letters.is_some())
        };
        let hop = Hop {
            forwarders: found.iter().filter(|index| forwards(index)).count(),
            is_cyclic: found.len() < routed,
            deaths: self.history.deaths_since_rejection(),
        };
        let Some(copies) = self.copies.after(hop) else {
            found.retain(|index| !forwards(index));
            return Some(DeadLetterProblem::Limit);
        };
        self.attributes = copies.attributes(self.cause.as_deref());
        match (routed, found.len()) {
            (0, _) => Some(DeadLetterProblem::NoRoute),
            (_, 0) => Some(DeadLetterProblem::Cycle),
            _ => None,
        }
    }
}

/// The key by which a target remembers a message. It is not UTF-8, so no client can choose it.
pub(crate) fn arrival_key(id: MessageId, source: QueueId) -> Vec<u8> {
    [&[0xff][..], &id.to_bytes(), &source.0.to_be_bytes()].concat()
}
