//! Moves the dead letters that were set aside to their queue's automatic dead-letter queue.

use std::collections::BTreeSet;

use tanda_model::dead_letter::relay::{Obstacle, Outcome};
use tanda_model::ids::QueueIndex;
use tanda_model::{
    Content, DeadLetterCause, DeadLetterProblem, DepartureReason, MessageId, Overflow,
};

use super::source::Source;
use crate::leader::classify::Classifier;
use crate::leader::classify::causes::Causes;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::rules::keeps_dead_letters;
use crate::leader::queue::dead_letters::waiter::Waiter;
use crate::leader::queue::retention::limits::body_bytes;
use crate::leader::store::QueueStore;
use crate::leader::store::messages::{Messages, Move};
use crate::leader::x_death::death::Reason;
use crate::leader::x_death::{DeadLetter, Death};
use crate::record::MoveReason;
use crate::state::queue::entries::Flags;

/// Moves one message, which keeps its id, keys and attributes.
pub(crate) struct PairedMove<'a> {
    store: &'a mut QueueStore,
    from: QueueIndex,
    to: QueueIndex,
    waiter: Waiter,
    reason: Reason,
}

impl<'a> PairedMove<'a> {
    /// `None` if the letter has another destination.
    pub(crate) fn of(store: &'a mut QueueStore, from: QueueIndex, waiter: Waiter) -> Option<Self> {
        let to = store
            .dead_letters_of(from)
            .filter(|_| store.queue(from).settings().moves_dead_letters())?;
        Some(Self {
            store,
            from,
            to,
            waiter,
            reason: waiter.kind.reason()?,
        })
    }

    /// Returns what the letter waits for. `blocked` has the obstacles of earlier letters.
    pub(crate) fn run(self, cx: &mut Cx<'_>, blocked: &BTreeSet<Obstacle>) -> Option<Obstacle> {
        let outcome = match Outgoing(self.store.queue(self.from)).dead_letter(cx, self.waiter.slot)
        {
            None => Outcome::waiting(Obstacle::Other, DeadLetterProblem::Storage),
            Some(message) => {
                let content = Content::new(message.form, &message.content);
                let Some(refusal) = self.refusal((message.id, content), blocked) else {
                    self.move_message(cx, content);
                    return None;
                };
                refusal
            }
        };
        Source::new(self.store, self.from).finish_one(cx, self.waiter, &outcome);
        outcome.waits.first().map(|it| it.obstacle)
    }

    fn refusal(
        &self,
        (id, content): (MessageId, Content<'_>),
        blocked: &BTreeSet<Obstacle>,
    ) -> Option<Outcome> {
        let target = self.store.queue(self.to);
        let waits = keeps_dead_letters(self.store.queue(self.from).settings());
        let form = content.form();
        let bytes = content.without_attributes();
        let whole = Obstacle::Queue(target.identity().id);
        let rejects = target.settings().overflow() == Some(Overflow::Reject);
        let (obstacle, problem) = if rejects
            && target
                .settings()
                .max_bytes
                .is_some_and(|max| body_bytes(form, bytes) > max)
        {
            (Obstacle::Other, DeadLetterProblem::Refused)
        } else if rejects && target.limits().is_full_for(form, bytes)
            || waits && (blocked.contains(&whole) || rejects && target.limits().is_measuring())
        {
            (whole, DeadLetterProblem::Refused)
        } else if is_cycle(target, (id, content), self.reason) {
            (Obstacle::Other, DeadLetterProblem::Cycle)
        } else {
            return None;
        };
        Some(match waits {
            true => Outcome::waiting(obstacle, problem),
            false => Outcome::failed(problem),
        })
    }

    fn move_message(self, cx: &mut Cx<'_>, content: Content<'_>) {
        let Self {
            store,
            from,
            to,
            waiter,
            reason,
        } = self;
        let (source, slot) = (store.queue_mut(from), waiter.slot);
        let entry = *source.entries.at(slot);
        source.pending_dead_letters.waiting.remove(entry.position);
        let departure = DepartureReason::dead_lettered(reason.public());
        // A settlement or a script has stored its own cause, with the error.
        let has_cause = match reason {
            Reason::Rejected => true,
            Reason::DeliveryLimit => {
                entry.flags.has(Flags::UNCLASSIFIED)
                    || DeadLetterCause::of(content)
                        .is_some_and(|it| it.reason == reason.public() && it.queue.is_none())
            }
            Reason::Expired | Reason::MaxLength => false,
        };
        if !has_cause {
            let mut causes = Causes::default();
            causes.push(slot, reason.public(), &[]);
            Classifier::new(store).store_causes(cx, from, &mut causes);
        }
        // The record of a waiting dead letter has counted its failure.
        let reason = match reason == Reason::Rejected && !waiter.is_recorded {
            true => MoveReason::DeadLetter,
            false => MoveReason::Undelivered,
        };
        Messages::new(store).move_all(cx, Move { from, to, reason }, &[slot], departure);
    }
}

/// Whether the message came from the dead-letter queue, which would send it back without end.
fn is_cycle(target: &Queue, (id, content): (MessageId, Content<'_>), reason: Reason) -> bool {
    let death = Death {
        reason,
        at: id.enqueued_at(),
        wall_offset: tanda_model::WallOffset::default(),
        queue: "",
        exchange: "",
        routing_key: None,
        continues_published: false,
    };
    target.dead_letters.is_some()
        && DeadLetter::new(content, id, &death).is_cycle(reason, &target.identity().name)
}
