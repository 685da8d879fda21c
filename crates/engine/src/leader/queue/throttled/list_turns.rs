//! The turns of wait lists. A list pays when its message is woken, and keeps its turn if the
//! message returns. At a bucket that counts cost, it pays at the delivery, when the cost is known.

use tanda_model::Millis;

use super::BucketRef;
use super::wait_lists::ListKey;
use crate::leader::queue::Queue;
use crate::state::queue::entries::NIL;

/// A job that costs the whole limit takes this many rounds.
const ROUNDS_MAX: u32 = 256;

/// The list of one lane at one bucket.
#[derive(derive_more::Constructor)]
pub(crate) struct ListTurn<'a> {
    queue: &'a mut Queue,
    hold: BucketRef,
    lane: u32,
}

impl ListTurn<'_> {
    /// Call when a woken message has returned to the list, which may have left its ring meanwhile.
    pub(crate) fn keep(self, has_paid: bool) {
        let throttled = &mut self.queue.throttled;
        if let Some(list) = throttled.lists.find(ListKey::of(self.hold, self.lane))
            && throttled.lists.at(list).next != NIL
        {
            throttled.lists.at_mut(list).deficit += i64::from(has_paid);
            throttled.change_wait(list, |wait| wait.current = list);
        }
    }

    pub(crate) fn since(&mut self) -> Option<&mut Option<Millis>> {
        let lists = &mut self.queue.throttled.lists;
        let list = lists.find(ListKey::of(self.hold, self.lane))?;
        Some(&mut lists.at_mut(list).since)
    }

    /// Charges a delivery, and passes the turn on to the next list that has credit.
    pub(crate) fn charge(self, cost: u32, cost_max: u32) {
        let Self { queue, hold, lane } = self;
        let shares_cost = queue
            .settings()
            .costs
            .as_ref()
            .is_some_and(|it| it.shares_cost);
        let (charge, quantum) = match shares_cost {
            true => (cost.into(), cost_max.div_ceil(ROUNDS_MAX).into()),
            false => (1, queue.lanes.quantum()),
        };
        let throttled = &mut queue.throttled;
        if let Some(list) = throttled.lists.find(ListKey::of(hold, lane)) {
            let it = throttled.lists.at_mut(list);
            it.deficit = (it.deficit - charge).max(-2 * i64::from(cost_max));
        }
        let wait = throttled.wait(hold, queue.state.keys.priority(lane));
        let Some(mut list) = wait.map(|it| it.current).filter(|it| *it != NIL) else {
            return;
        };
        for _ in 0..4 * ROUNDS_MAX {
            let it = throttled.lists.at_mut(list);
            if it.deficit > 0 {
                break;
            }
            let weight = queue.state.weight_of(it.key.lane).max(1);
            it.deficit += i64::from(weight).saturating_mul(quantum);
            list = it.next;
        }
        throttled.change_wait(list, |wait| wait.current = list);
    }
}
