//! Moves the dead letters that were set aside to their queue's automatic dead-letter queue.

use tanda_model::ids::QueueIndex;

use crate::leader::classify::Classifier;
use crate::leader::classify::causes::Causes;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::waiting::Waiter;
use crate::leader::store::QueueStore;
use crate::leader::store::messages::Move;
use crate::leader::x_death::death::Reason;
use crate::leader::x_death::{DeadLetter, Death};
use crate::record::MoveReason;
use crate::state::queue::entries::Flags;
use crate::{
    Content, DeadLetterCause, DeadLetterFate, DeadLetterProblem, DepartureReason, MessageId,
    Overflow,
};

/// Moves one message, which keeps its id, keys and attributes.
pub(super) struct PairedMove<'a> {
    pub(super) store: &'a mut QueueStore,
    pub(super) from: QueueIndex,
    pub(super) to: QueueIndex,
}

impl PairedMove<'_> {
    /// # Errors
    /// The dead-letter queue is full, and the message must wait.
    pub(super) fn run(
        self,
        cx: &mut Cx<'_>,
        waiter: Waiter,
        content: Content<'_>,
    ) -> Result<(), DeadLetterProblem> {
        let Self { store, from, to } = self;
        let Waiter { slot, reason, .. } = waiter;
        let (source, target) = (store.queue(from), store.queue(to));
        let entry = *source.entries.at(slot);
        let is_full = target.overflow() == Some(Overflow::Reject)
            && target.is_full_for(content.form(), content.without_attributes(), 0);
        let problem = match is_full {
            true => Some(DeadLetterProblem::Refused),
            false => {
                is_cycle(target, (entry.id, content), reason).then_some(DeadLetterProblem::Cycle)
            }
        };
        if let Some(problem) = problem.filter(|_| source.keeps_dead_letters()) {
            return Err(problem);
        }
        store
            .queue_mut(from)
            .pending_dead_letters
            .waiting
            .on_sent(entry.position);
        if let Some(problem) = problem {
            store
                .messages()
                .report(from, problem, DeadLetterFate::Dropped, 1);
            store
                .messages()
                .remove_all(cx, from, &[slot], DepartureReason::DeadLetterDropped);
            store.touch(from);
            return Ok(());
        }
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
        store.messages().move_all(
            cx,
            Move { from, to, reason },
            &[slot],
            DepartureReason::dead_lettered(waiter.reason.public()),
        );
        Ok(())
    }
}

/// Whether the message came from the dead-letter queue, which would send it back without end.
fn is_cycle(target: &Queue, (id, content): (MessageId, Content<'_>), reason: Reason) -> bool {
    let death = Death {
        reason,
        at: id.enqueued_at(),
        wall_offset: crate::WallOffset::default(),
        queue: "",
        exchange: "",
        routing_key: None,
    };
    target.dead_letters.is_some()
        && DeadLetter::new(content, id, &death).is_cycle(reason, &target.identity().name)
}
