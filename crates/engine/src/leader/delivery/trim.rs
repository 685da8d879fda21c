//! Enforces length limits, also on the messages that a queue holds when a policy changes.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Load;
use tanda_model::{Ordering, Overflow};

use super::evict::Evictor;
use super::largest::LargestBacklog;
use super::measure::BodyMeter;
use super::{Scheduler, TURN_MESSAGES};
use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::core::LeaderCore;
use crate::leader::paging::reads::{PageReads, ReadWait};
use crate::leader::queue::Queue;
use crate::leader::queue::retention::expiry::Expirer;
use crate::leader::store::access::QueueParts;
use crate::leader::store::messages::Messages;
use crate::leader::x_death::death::Reason;
use crate::storage::fetches::Waiter;

/// How far a queue may exceed its byte limit because its consumers wait for a read.
const EXCESS_BYTES_MAX: u64 = 16 << 20;

/// Drops messages of a queue that is over its limit.
#[derive(derive_more::Constructor)]
pub(crate) struct Trimmer<'a> {
    core: &'a mut LeaderCore,
}

impl Trimmer<'_> {
    /// Drops the oldest ready or delayed messages of a queue over its maximum length, or those of
    /// its longest backlogs.
    pub(crate) fn drop_overflow(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue_mut(index);
        if queue.settings().overflow() != Some(Overflow::DropHead) || !queue.limits().is_over(0, 0)
        {
            return;
        }
        // Expire first, so that requeued expired messages neither displace others nor block
        // consumers.
        Expirer(queue).refresh_oldest();
        let budget = self.core.config().slice();
        Evictor::new(self.core).expire_due(cx, index, budget);
        let queue = self.core.queue_mut(index);
        if queue.settings().always_checks_overflow && queue.can_deliver() {
            // Deliver first, since messages that consumers can take do not count against the limit.
            Scheduler::new(self.core).serve(cx, index, cx.now);
        }
        // The expiry or deliveries that wait for a read may yet make room.
        let is_far_over = self
            .core
            .queue(index)
            .limits()
            .is_over(TURN_MESSAGES.into(), EXCESS_BYTES_MAX);
        let fetches = &mut self.core.storage_mut().fetches;
        if !is_far_over && fetches.join(Waiter::Queue(index), Waiter::Overflow(index)) {
            return;
        }
        self.drop_excess(cx, index, Load::default());
    }

    /// Drops messages until the queue is within its limits with `added`.
    pub(crate) fn drop_excess(&mut self, cx: &mut Cx<'_>, index: QueueIndex, added: Load) {
        let queue = self.core.queue(index);
        let drops_largest = queue.settings().drops_largest;
        // In an ordered queue, dropping a message makes its successor ready, which may then be the
        // oldest.
        let one_by_one = queue.settings().ordering != Ordering::None;
        let mut dropped = Vec::new();
        let mut reads = PageReads::new(Waiter::Overflow(index));
        // A lowered limit may leave millions over it, which the scan of the backlog drops.
        let mut left = match queue.policy.is_catching_up() {
            true => self
                .core
                .config()
                .slice()
                .min(queue.pending_dead_letters.room()),
            false => usize::MAX,
        };
        // The choice of `drop-largest` must not depend on when a letter leaves, so it continues.
        while drops_largest || !self.core.queue(index).limits().waits_for_letter() {
            let mut largest = LargestBacklog::new(index);
            let mut removed = Load::default();
            while left > 0 && self.core.queue(index).limits().is_over_with(added, removed) {
                let taken = match drops_largest {
                    true => largest.take(cx, self.core, &mut reads),
                    false => Evictor::new(self.core).take_head(cx, index, &mut reads),
                };
                let Some(slot) = taken else { break };
                removed.messages += 1;
                removed.bytes += self.core.queue(index).limits().body_bytes(slot);
                dropped.push(slot);
                left -= 1;
                if one_by_one {
                    break;
                }
            }
            if dropped.is_empty() {
                let queue = self.core.queue_mut(index);
                if reads.left == 0 && queue.limits().is_over(0, 0) {
                    self.core.scan_later(index);
                }
                return;
            }
            Messages::new(self.core).dead_letter_messages(cx, index, &dropped, Reason::MaxLength);
            dropped.clear();
        }
    }

    /// Enforces the length limit after a requeue.
    pub(crate) fn trim_after_requeue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        if self.core.queue(index).settings().always_checks_overflow {
            self.drop_overflow(cx, index);
        }
    }

    /// Enforces length limits, since previously unacknowledged messages are ready again.
    pub(crate) fn drop_overflows(&mut self, cx: &mut Cx<'_>) {
        let limited = self.core.queues().iter().filter(|(_, queue)| {
            queue.placement().is_here()
                && queue.settings().overflow().is_some()
                && (queue.settings().always_checks_overflow || queue.is_dead_letter())
        });
        let limited: Vec<QueueIndex> = limited.map(|(index, _)| index).collect();
        for index in limited {
            if !self.core.is_suspended(cx.now) {
                self.drop_overflow(cx, index);
            } else if self.core.queue(index).limits().is_over(0, 0) {
                self.core.scan_later(index);
            }
        }
    }

    /// Runs one slice on the next queue.
    pub(crate) fn scan_backlog(&mut self, cx: &mut Cx<'_>) {
        let Some(id) = self.core.agenda_mut().policies.backlogs.pop_front() else {
            return;
        };
        let Some(index) = self.core.index_of(id) else {
            return;
        };
        let QueueParts { queue, storage, .. } = self.core.queue_parts(index);
        let is_indexed = Expirer(queue).index_backlog(SLICE_SLOTS);
        let cursor = queue.policy.measuring();
        let cursor = cursor
            .filter(|_| queue.limits().counts_bytes())
            .and_then(|cursor| BodyMeter::new(index, queue, storage, cx.journal).advance(cursor));
        let is_done = self.trim(cx, index) && is_indexed && cursor.is_none();
        let queue = self.core.queue_mut(index);
        queue.policy.end_scan_slice(is_done, cursor);
        // The end of a read lists the queue again.
        let is_waiting = self.core.read_wait(index) != ReadWait::None
            || self
                .core
                .storage()
                .fetches
                .is_waiting(Waiter::Measure(index));
        if !is_done && !is_waiting {
            self.core.agenda_mut().policies.backlogs.push_back(id);
        }
    }

    /// Drops one slice of the overflow. Returns true if nothing more can be dropped.
    fn trim(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> bool {
        let progress = |queue: &Queue| {
            (
                queue.depth(),
                queue.paged(),
                queue.groups.wanted_pages().len(),
                queue.lanes.backlogs().map(|it| it.interruptions),
            )
        };
        let before = progress(self.core.queue(index));
        self.drop_overflow(cx, index);
        let queue = self.core.queue(index);
        let is_stuck = progress(queue) == before
            && queue.pending_dead_letters.room() > 0
            && self.core.read_wait(index) == ReadWait::None;
        is_stuck
            || queue.settings().overflow() != Some(Overflow::DropHead)
            || !queue.limits().is_over(0, 0)
    }
}
