//! Per-queue timers: delays, lease and message expiry, deduplication windows.

use tanda_model::ids::QueueIndex;

use crate::Engine;
use crate::leader::context::Cx;

/// Steps of each kind per queue and pass.
const TIMER_STEPS: usize = 1024;
/// Queues served per pass.
const TIMER_QUEUES: usize = 64;

impl Engine {
    pub(crate) fn run_timers(&mut self, cx: &mut Cx<'_>) {
        // Collect first, so that a queue with leftover work waits for the next pass.
        let mut due = core::mem::take(&mut self.pass.due);
        while due.len() < TIMER_QUEUES
            && let Some((at, index)) = self.agenda.timers.first().copied()
            && at <= cx.now
        {
            self.agenda.timers.pop_first();
            self.state.queues.at_mut(index).armed = None;
            due.push(index);
        }
        for index in due.drain(..) {
            self.run_queue_timers(cx, index);
        }
        self.pass.due = due;
        for _ in 0..TIMER_STEPS {
            let Some(index) = self.agenda.emptied.pop_due(cx.now) else {
                break;
            };
            if let Some(queue) = self.state.queues.get_mut(index) {
                queue.awaits_trim = false;
                self.touch(index);
            }
        }
    }

    fn run_queue_timers(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        if self.delete_if_unused(cx, index) {
            return;
        }
        let instant = self.pager().release_due(cx, index, TIMER_STEPS);
        let queue = self.state.queues.at_mut(index);
        queue.end_stalls(cx.now);
        queue.parking.release_timed(cx.now, TIMER_STEPS);
        queue.end_holds(cx.now);
        if let Some(due) = instant {
            self.note_instant(index, due);
        }
        self.expire_leases(cx, index, TIMER_STEPS);
        self.expire_due(cx, index, TIMER_STEPS);
        self.retry_dead_letters(index, cx.now);
        self.state
            .queues
            .at_mut(index)
            .expire_dedup_keys(cx.now, TIMER_STEPS);
        self.touch(index);
    }
}
