//! Finds the target queues of a letter. With groups, the meta group does this for all.

use tanda_model::content::claims::claimed_weight;
use tanda_model::dead_letter::letter::{Address, Arrival, Letter, Message};
use tanda_model::dead_letter::relay::{LetterOptions, Obstacle, Outcome, RouteVersion};
use tanda_model::ids::QueueIndex;
use tanda_model::{Content, DeadLetterProblem, VhostId};

use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::queue::dead_letters::failed_in::FailedIn;
use crate::leader::routing::{RouteScratch, Router};
use crate::leader::store::QueueStore;
use crate::leader::watch::Watches;
use crate::leader::x_death::copies::Hop;
use crate::leader::x_death::death::Reason;
use crate::leader::x_death::{DeadLetter, Death};

/// A letter as its targets store it.
pub(crate) struct Routed {
    pub(crate) arrival: Arrival,
    /// The outcome before any target has answered.
    pub(crate) outcome: Outcome,
    /// `None` if the letter's properties have no delivery mode.
    pub(super) persistent: Option<bool>,
    /// A target may lack the source's earlier letters, so this one must not be stored yet.
    pub(crate) has_new_route: bool,
}

#[derive(derive_more::Constructor)]
pub(crate) struct LetterRouter<'a> {
    store: &'a QueueStore,
    consumers: &'a mut Consumers,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    /// The routes on which the source's waiting letters have been tried, if it has any.
    known: Option<RouteVersion>,
}

impl LetterRouter<'_> {
    pub(crate) fn route(
        &mut self,
        cx: &mut Cx<'_>,
        letter: Letter,
        options: LetterOptions,
    ) -> Routed {
        let Letter {
            vhost,
            message,
            address,
        } = letter;
        match address {
            Address::Queue { name, is_dry_run } => {
                let mut routed = route_to_queue(self.store, vhost, message, &name);
                routed.arrival.queues.retain(|_| !is_dry_run);
                routed
            }
            Address::Exchange {
                reason,
                source,
                exchange,
                routing_key,
                at_least_once,
            } => {
                let death = Death {
                    reason: Reason::of_public(reason),
                    at: cx.now,
                    wall_offset: self.store.config().wall_offset,
                    queue: &source,
                    exchange: &exchange,
                    routing_key: routing_key.as_deref(),
                    continues_published: self.store.config().continues_published_deaths,
                };
                let options = LetterOptions {
                    waits_for_room: at_least_once,
                    ..options
                };
                self.route_dead_letter(cx, vhost, &message, &death, options)
            }
        }
    }

    fn route_dead_letter(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        message: &Message,
        death: &Death<'_>,
        options: LetterOptions,
    ) -> Routed {
        let original = Content::new(message.form, &message.content);
        let mut letter = DeadLetter::new(original, message.id, death);
        let (keys, mut found) = (core::mem::take(&mut letter.keys), Vec::new());
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        let content = Content::new(letter.form, &letter.content);
        let routed = Router::new(self.store.state(), self.watches, self.routes).route(
            vhost,
            death.exchange,
            &keys,
            content,
            &mut found,
        );
        if Router::new(self.store.state(), self.watches, self.routes).passed_delayed_exchange() {
            letter.delay();
        }
        found.retain(|_| routed.is_ok());
        let watches = core::mem::take(&mut self.routes.watches);
        // A target without priorities must still pass on one that the properties lack.
        let carried = letter.priority.map_or(message.priority, |_| 0);
        let problem = match letter.exclude(self.store, death.reason, carried, &mut found) {
            _ if routed.is_err() => Some(DeadLetterProblem::RouteTooCostly),
            Some(DeadLetterProblem::NoRoute) if !watches.is_empty() && !options.waits_for_room => {
                None
            }
            problem => problem,
        };
        let outcome = match problem {
            Some(problem) if options.waits_for_room && found.is_empty() => {
                Outcome::waiting(Obstacle::Other, problem)
            }
            problem => problem.map(Outcome::failed).unwrap_or_default(),
        };
        let has_new_route = self.has_new_route(&found);
        if !watches.is_empty() && outcome.waits.is_empty() && !options.was_routed && !has_new_route
        {
            let content = Content::new(letter.form, &letter.content);
            self.watches
                .notify(cx, self.consumers, content, &keys, &watches);
        }
        let targets = found.into_iter().map(|it| self.store.queue(it).identity());
        let failed_in = FailedIn::of(original).map(|it| it.add_to(&letter.attributes));
        let arrival = Arrival {
            queues: targets
                .map(|it| (it.id, letter.history.has(&it.name)))
                .collect(),
            is_redrive: false,
            message: Message {
                form: letter.form,
                content: letter.content.into(),
                attributes: failed_in.unwrap_or(letter.attributes).into(),
                key: letter.fairness_key,
                weight: claimed_weight(original),
                priority: letter.priority.unwrap_or(message.priority),
                delay_ms: letter.delay_ms,
                ..*message
            },
        };
        Routed {
            arrival,
            outcome,
            persistent: letter.persistent,
            has_new_route,
        }
    }

    fn has_new_route(&self, targets: &[QueueIndex]) -> bool {
        let mut ids = targets.iter().map(|it| self.store.queue(*it).identity().id);
        self.known
            .is_some_and(|known| ids.any(|id| self.store.route_changes().is_newer(id, known)))
    }
}

/// Routes a redriven message or a final job.
pub(crate) fn route_to_queue(
    store: &QueueStore,
    vhost: VhostId,
    message: Message,
    name: &str,
) -> Routed {
    let target = match store
        .lookup()
        .find_open(vhost, name)
        .map(|it| store.queue(it))
    {
        None => Err(DeadLetterProblem::NoRoute),
        Some(queue) if queue.is_dead_letter() => Err(DeadLetterProblem::Cycle),
        Some(queue) => Ok((queue.identity().id, false)),
    };
    Routed {
        arrival: Arrival {
            message,
            queues: target.into_iter().collect(),
            is_redrive: true,
        },
        outcome: target.err().map(Outcome::failed).unwrap_or_default(),
        persistent: None,
        has_new_route: false,
    }
}

impl DeadLetter {
    /// Removes from `found` the queues that must not get this dead letter, and counts its copies.
    /// Returns the problem when none is left or the limit on copies removed one.
    fn exclude(
        &mut self,
        store: &QueueStore,
        reason: Reason,
        priority: u8,
        found: &mut Vec<QueueIndex>,
    ) -> Option<DeadLetterProblem> {
        let queues = store.queues();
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
        let cause = self.cause.as_deref();
        self.attributes = copies.attributes(cause, priority, self.authorship, &self.bcc_keys);
        match (routed, found.len()) {
            (0, _) => Some(DeadLetterProblem::NoRoute),
            (_, 0) => Some(DeadLetterProblem::Cycle),
            _ => None,
        }
    }
}
