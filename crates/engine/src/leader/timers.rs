//! Per-queue timers: delays, lease and message expiry, deduplication windows.

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::DeferredReplies;
use crate::leader::delivery::evict::Evictor;
use crate::leader::queue::retention::reservations::Reservations;
use crate::leader::queue::tenants::TenantGate;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::settle::Settlements;
use crate::leader::settle::outcome::SettleScratch;
use crate::leader::store::dedup_keys::DedupKeys;
use crate::leader::store::messages::Messages;

/// Steps of each kind per queue and pass.
const TIMER_STEPS: usize = 1024;
/// Queues served per pass.
const TIMER_QUEUES: usize = 64;

/// An unused queue that stays for its dead letters is not checked more often.
const RECHECK_MS: u64 = 1_000;
/// The pause before the next attempt to log on a full disk.
const DISK_RETRY_MS: u64 = 1_000;

/// Runs what is due in a queue.
#[derive(derive_more::Constructor)]
pub(crate) struct Timers<'a> {
    core: &'a mut LeaderCore,
    replies: &'a mut DeferredReplies,
    settle_scratch: &'a mut SettleScratch,
    is_preparing: &'a bool,
}

impl Timers<'_> {
    /// Takes all due queues at once, so that one with leftover work waits for the next pass.
    pub(crate) fn take_due(&mut self, cx: &mut Cx<'_>) -> Vec<QueueIndex> {
        let mut due = Vec::new();
        while due.len() < TIMER_QUEUES
            && let Some((at, index)) = self.core.agenda().timers.first().copied()
            && at <= cx.now
        {
            self.core.agenda_mut().timers.pop_first();
            self.core.queue_mut(index).armed = tanda_model::Millis::NEVER;
            due.push(index);
        }
        due
    }

    /// Returns the queue if it is unused or closed, and must be deleted.
    #[must_use]
    pub(crate) fn run_queue_timers(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
    ) -> Option<QueueIndex> {
        if self.core.queues().get(index)?.consumers.is_closed() {
            return Some(index);
        }
        // The dead-letter queue would be deleted too.
        let partner = self
            .core
            .dead_letters_of(index)
            .map(|it| self.core.queue(it));
        let is_needed = partner.is_some_and(|it| it.messages() > 0 || it.consumers.has_any());
        let queue = self.core.queue_mut(index);
        if queue.unused_until().is_some_and(|at| at <= cx.now) {
            if !*self.is_preparing && !is_needed {
                return Some(index);
            }
            queue.used_at = cx.now.after_ms(if is_needed { RECHECK_MS } else { 0 });
        }
        self.end_pauses(cx, index);
        let instant = self.core.pager(index).release_due(cx, TIMER_STEPS);
        let queue = self.core.queue_mut(index);
        TenantGate(queue).end_cooldowns(cx.now, TIMER_STEPS);
        queue.end_stalls(cx.now);
        queue.parking.release_timed(cx.now, TIMER_STEPS);
        Waker::new(queue).end_holds(cx.now);
        if Reservations::of(queue).is_some() {
            Reservations::edit(queue, |it| it.expire(cx.now));
        }
        if let Some(due) = instant {
            self.core.agenda_mut().note_instant(index, due);
        }
        Settlements::new(self.core, self.replies, self.settle_scratch).expire_leases(
            cx,
            index,
            TIMER_STEPS,
        );
        Evictor::new(self.core).expire_due(cx, index, TIMER_STEPS);
        Messages::new(self.core).retry_dead_letters(index, cx.now);
        DedupKeys(self.core).expire(cx, index, cx.now, TIMER_STEPS);
        None
    }

    /// Frees the tables of queues that have stayed empty, and the reserves of short ones.
    pub(crate) fn trim_emptied(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..TIMER_STEPS {
            let Some(index) = self.core.agenda_mut().emptied.pop_due(cx.now) else {
                break;
            };
            if let Some(queue) = self.core.try_queue_mut(index) {
                queue.awaits_trim = false;
                queue.shrink_if_sparse();
            }
        }
    }

    /// A log before format version 7 has no expiries of deduplication keys. The leader does not
    /// know which expired keys its followers still have, so it logs one expiry for each queue.
    pub(crate) fn log_earlier_expiries(&mut self, cx: &mut Cx<'_>) {
        let Some((_, from)) = self.core.agenda().earlier_expiries else {
            return;
        };
        let mut indexes = from..self.core.queues().end();
        let mut next_at = cx.now;
        if self.core.space().is_full && !self.core.space().lacks_only_memory {
            next_at = cx.now.after_ms(DISK_RETRY_MS);
        } else {
            for index in indexes.by_ref().take(TIMER_QUEUES) {
                if let Some(queue) = self.core.queues().get(index)
                    && !queue.is_dead_letter()
                    && self.core.placement(index).is_here()
                {
                    let before = queue.dedup.oldest_window().unwrap_or(cx.now);
                    DedupKeys(self.core).log_expiry_before(cx, index, before);
                }
            }
        }
        self.core.agenda_mut().earlier_expiries = indexes.next().map(|it| (next_at, it));
    }

    fn end_pauses(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        for _ in 0..TIMER_STEPS {
            let queue = self.core.queue(index);
            let first = queue.controls.as_ref().and_then(|it| it.ends.first());
            let Some((_, key)) = first.filter(|it| it.0 <= cx.now).cloned() else {
                break;
            };
            let mut control = queue.control(key.as_deref());
            control.pause = None;
            self.core.set_control(cx, index, key.as_deref(), control);
        }
    }
}
