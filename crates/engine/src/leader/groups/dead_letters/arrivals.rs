//! Stores the letters that the meta group has routed to this group's queues.

use tanda_model::dead_letter::letter::Arrival;
use tanda_model::dead_letter::relay::{LetterBatch, Outcome};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::final_jobs::FinalJobReceiver;
use crate::leader::dead_letter::receiver::{Offer, Origin, Receiver};
use crate::leader::enqueue::Inbound;
use crate::leader::policy::Policies;
use crate::leader::reconfigure::Reconfigurer;

#[derive(derive_more::Constructor)]
pub(crate) struct Arrivals<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    policies: &'a mut Policies,
}

impl Arrivals<'_> {
    pub(crate) fn arrive(
        &mut self,
        cx: &mut Cx<'_>,
        mut batch: LetterBatch<Arrival>,
    ) -> Vec<Outcome> {
        let mut outcomes: Vec<Outcome> = Vec::with_capacity(batch.items.len());
        for (arrival, options) in batch.items.iter().zip(batch.options) {
            self.match_policies(cx, arrival);
            let offer = &Offer {
                arrival,
                options,
                origin: Origin::Call(batch.stamp),
                is_transient: false,
            };
            let room = &mut self.core.atomic_budget();
            let mut receiver = Receiver::new(self.core, self.inbound);
            let finish = |_: &mut _, _: &mut Cx<'_>, outcome| outcomes.push(outcome);
            if arrival.is_redrive && options.waits_for_room {
                FinalJobReceiver(receiver).receive(cx, offer, &batch.blocked, finish);
            } else {
                let plan = receiver.plan(cx, offer, &batch.blocked, room);
                receiver.commit(cx, offer, plan, finish);
            }
            let waits = outcomes.last().into_iter().flat_map(|it| &it.waits);
            batch.blocked.extend(waits.map(|it| it.obstacle));
        }
        outcomes
    }

    /// A limit that the new policies remove must not drop the letter.
    fn match_policies(&mut self, cx: &mut Cx<'_>, arrival: &Arrival) {
        for (id, _) in &arrival.queues {
            if let Some(index) = self.core.lookup().served(*id)
                && self
                    .core
                    .agenda()
                    .policies
                    .is_walking_in(self.core.queue(index).identity().vhost)
            {
                Reconfigurer::new(&mut self.core.changing(index), self.policies)
                    .match_queue(cx, index);
            }
        }
    }
}
