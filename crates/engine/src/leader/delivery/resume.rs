//! Resumes the work of queues whose background reads have completed.

use tanda_model::ids::QueueIndex;

use super::PASS_TURNS;
use super::trim::Trimmer;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::store::access::QueueParts;
use crate::leader::store::messages::Messages;
use crate::storage::fetches::Waiter;

/// Reads whose completion is checked in one pass.
const CHECKS_MAX: u32 = 256;

#[derive(derive_more::Constructor)]
pub(crate) struct Resumer<'a> {
    core: &'a mut LeaderCore,
}

impl Resumer<'_> {
    pub(crate) fn resume_fetched(&mut self, cx: &mut Cx<'_>) {
        let mut checks = CHECKS_MAX;
        for _ in 0..PASS_TURNS {
            let fetches = &mut self.core.storage_mut().fetches;
            let Some(waiter) = fetches.take_completed(cx.journal, &mut checks) else {
                break;
            };
            // An operation has kept its place in the list of operations.
            let Some(index) = waiter.queue() else {
                continue;
            };
            // Gets need an answer even if their queue is gone.
            self.core.agenda_mut().gets.resume(index);
            let queue = self.core.queues().get(index);
            if queue.is_some_and(|it| it.placement().is_here()) {
                self.resume(cx, index, waiter);
            }
        }
    }

    fn resume(&mut self, cx: &mut Cx<'_>, index: QueueIndex, waiter: Waiter) {
        let core = &mut *self.core.changing(index);
        match waiter {
            Waiter::Queue(_) | Waiter::Release(_) => {
                if waiter == Waiter::Release(index) {
                    // Arms the timer between two reads, because the groups may never stop reading.
                    drop(core.changing(index));
                }
                core.pager(index).load_for_groups(cx, &mut { READS_MAX });
            }
            Waiter::Overflow(_) => {
                Trimmer::new(core).drop_overflow(cx, index);
            }
            Waiter::DeadLetters(_) => Messages::new(core).retry_dead_letters(index, cx.now),
            Waiter::Merge(_, page) => core.pager(index).load_for_merge(cx, page),
            Waiter::WaitLists(_) => core.queue_mut(index).throttled.set_fetching(false),
            Waiter::Measure(_) | Waiter::Operation(..) => {}
        }
        let QueueParts { queue, agenda, .. } = core.queue_parts(index);
        let backlogs = &mut agenda.policies.backlogs;
        if queue.policy.is_catching_up() && !backlogs.contains(&queue.identity().id) {
            backlogs.push_back(queue.identity().id);
        }
    }
}
