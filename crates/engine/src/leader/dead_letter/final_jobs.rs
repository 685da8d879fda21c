//! What a queue does for a final job besides storing it as a letter (ADR 45).

use std::collections::BTreeSet;

use tanda_model::dead_letter::letter::Arrival;
use tanda_model::dead_letter::relay::{Obstacle, Outcome};
use tanda_model::manage::browse::Load;
use tanda_model::{Content, DeadLetterProblem, Overflow};

use super::receiver::{Offer, Receiver};
use crate::leader::context::Cx;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::queue::dead_letters::final_job::with_tenant_header;
use crate::leader::queue::retention::limits::body_bytes;
use crate::leader::queue::retention::reservations::Reservations;
use crate::leader::store::QueueStore;

pub(crate) struct FinalJobReceiver<'a>(pub(crate) Receiver<'a>);

impl FinalJobReceiver<'_> {
    /// Stores the job, or keeps a place for it. `finish` is that of [`Receiver::commit`].
    pub(crate) fn receive(
        mut self,
        cx: &mut Cx<'_>,
        offer: &Offer<'_>,
        blocked: &BTreeSet<Obstacle>,
        finish: impl FnOnce(&mut QueueStore, &mut Cx<'_>, Outcome),
    ) {
        let target = offer.arrival.queues.first();
        let index = target.and_then(|(id, _)| self.0.core.lookup().served(*id));
        let mut arrival = Arrival::clone(offer.arrival);
        if let Some(index) = index {
            let (queue, it) = (self.0.core.queue(index), &mut arrival.message);
            let content = Content::new(it.form, &it.content);
            it.content = with_tenant_header(queue, content, &it.key).into();
        }
        let offer = &Offer {
            arrival: &arrival,
            ..*offer
        };
        let message = &arrival.message;
        let bytes = body_bytes(message.form, &message.content);
        let mut plan = self
            .0
            .plan(cx, offer, blocked, &mut self.0.core.atomic_budget());
        // An overflow after its arrival could drop the final job itself.
        if let Some(index) = plan.must_displace {
            self.0.writer().finish_store(cx);
            let added = Load { messages: 1, bytes };
            Trimmer::new(&mut self.0.core.changing(index)).drop_excess(cx, index, added);
            plan = self
                .0
                .plan(cx, offer, blocked, &mut self.0.core.atomic_budget());
        }
        if let Some(index) = index {
            let core = &mut *self.0.core.changing(index);
            let queue = core.queue_mut(index);
            let job = (message.source, message.id);
            Reservations::edit(queue, |it| it.remove(job));
            let rejects = queue.settings().overflow() == Some(Overflow::Reject);
            let refusal = plan.outcome.waits.first();
            let refusal = refusal.filter(|it| it.problem == DeadLetterProblem::Refused);
            let place = match refusal.map(|it| it.obstacle) {
                Some(Obstacle::Queue(_)) if rejects => Some(Some(bytes)),
                Some(Obstacle::Key(..)) => Some(None),
                Some(Obstacle::Queue(_) | Obstacle::Other) | None => None,
            };
            if let Some(bytes) = place {
                let key = offer.incoming().fairness_key_in(queue).into_owned();
                Reservations::edit(queue, |it| it.add(cx.now, job, &key, bytes));
            }
        }
        self.0.commit(cx, offer, plan, finish);
    }
}
