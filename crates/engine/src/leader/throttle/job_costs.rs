//! Charges the cost of a delivered job to its wait lists, and adds it to the queue's statistics.

use tanda_model::Millis;
use tanda_model::cost::FAIRNESS_COST_MAX;

use super::wanted::Scratch;
use crate::leader::inspect::activity::costs::{CostWatch, DeliveredCost};
use crate::leader::queue::Queue;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::state::queue::entries::{Entry, Slot};
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::registry::Throttles;

pub(super) fn on_delivery(
    queue: &mut Queue,
    throttles: &Throttles,
    now: Millis,
    slot: Slot,
    scratch: &Scratch,
) {
    let Entry { id, lane, .. } = *queue.entries.at(slot);
    let mut delivered = DeliveredCost {
        header: scratch.header_cost,
        charged: scratch.fairness_cost(),
        exceeded: None,
    };
    for wanted in scratch.wanted.iter().filter(|it| it.counts_cost) {
        let Some(hold) = wanted.hold() else { continue };
        let Some(it) = Capacity::of_bucket(throttles, hold.bucket) else {
            continue;
        };
        let tokens = throttles.tokens.as_ref().filter(|_| wanted.amount > 0);
        if u64::from(scratch.cost()) > it.limits().lowest()
            || tokens.is_some_and(|it| it.is_above_limit(hold.bucket))
        {
            delivered.exceeded = Some(it.throttle.declared_name().to_owned());
        }
        if wanted.scope == Scope::Message {
            ListTurn::new(queue, hold, lane)
                .charge(delivered.charged, it.amount_of(FAIRNESS_COST_MAX));
        }
    }
    if (queue.throttled.above_limit.as_ref()).is_some_and(|it| it.job.message == id) {
        queue.throttled.above_limit = None;
    }
    CostWatch::on_delivery(queue, now, slot, delivered);
}
