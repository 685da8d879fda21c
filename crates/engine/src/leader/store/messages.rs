//! Removes messages or moves them to another queue.

use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::queue::retry::RetryRules;
use crate::manage::monitor::Counter;
use crate::record::{Kind, MoveReason, POSITIONS_MAX, begin, put_positions};
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::{Flags, Location, Slot};
use crate::{Engine, Millis};

/// A move from one queue to another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Move {
    pub(crate) from: QueueIndex,
    pub(crate) to: QueueIndex,
    pub(crate) reason: MoveReason,
}

impl Engine {
    /// Removes messages that are leased, or already out of their lane or wait list.
    pub(crate) fn remove_all(&mut self, cx: &mut Cx<'_>, index: QueueIndex, slots: &[Slot]) {
        for slots in slots.chunks(POSITIONS_MAX) {
            let mut positions = core::mem::take(&mut self.pass.positions);
            positions.clear();
            let mut has_dedup_key = false;
            for slot in slots {
                let queue = self.state.queues.at_mut(index);
                positions.extend(queue.logged_position(*slot));
                has_dedup_key |= queue.entries.at(*slot).flags.has(Flags::DEDUP);
                queue.unschedule(*slot);
                self.apply(index, MessageChange::Removed(*slot, cx.now));
            }
            if has_dedup_key && let Some(owner) = self.state.queues.source_of(index) {
                self.touch(owner);
            }
            if !positions.is_empty() {
                positions.sort_unstable();
                let queue = self.state.queues.at(index).identity().id;
                begin(&mut self.record, Kind::Removed, queue, cx.now);
                put_positions(&mut self.record, &positions);
                self.state.queues.at_mut(index).last_lsn = self.append(cx);
            }
            // The next turn records whatever it finds here as leased.
            positions.clear();
            self.pass.positions = positions;
        }
    }

    /// Moves messages that are leased, or already out of their lane, to the back of another queue.
    pub(crate) fn move_all(&mut self, cx: &mut Cx<'_>, how: Move, slots: &[Slot]) {
        let Move { from, to, reason } = how;
        self.count(to, Counter::Enqueue, slots.len());
        for slots in slots.chunks(POSITIONS_MAX) {
            let (mut old, mut new) = (Vec::new(), Vec::new());
            for &slot in slots {
                let position = self.state.queues.at(to).next_position();
                let queue = self.state.queues.at_mut(from);
                if let Some(before) = queue.logged_position(slot) {
                    old.push(before);
                    new.push(position);
                }
                queue.unschedule(slot);
                let slot = self.apply(
                    from,
                    MessageChange::Moved {
                        slot,
                        to,
                        position,
                        reason,
                    },
                );
                self.state.queues.at_mut(to).schedule(slot, cx.now);
            }
            if old.is_empty() {
                continue;
            }
            let [from_id, to_id] = [from, to].map(|it| self.state.queues.at(it).identity().id);
            begin(&mut self.record, Kind::Moved, from_id, cx.now);
            self.record.extend_from_slice(&to_id.0.to_be_bytes());
            self.record.push(reason as u8);
            put_positions(&mut self.record, &old);
            put_positions(&mut self.record, &new);
            let end = self.append(cx);
            self.state.queues.at_mut(from).last_lsn = end;
            let to = self.state.queues.at_mut(to);
            (to.last_lsn, to.stored_lsn) = (end, end);
        }
        self.touch(from);
        self.touch(to);
    }

    /// Ends a lease without a failure; the message is ready again at its old position.
    pub(crate) fn requeue(&mut self, index: QueueIndex, slot: Slot, change: LeaseChange) {
        self.change_lease(index, slot, change);
        self.state.queues.at_mut(index).requeue(slot, None);
    }

    /// Like [`Self::retry`], but returns `None` and changes nothing if the message has used up
    /// its attempts and is to be dead-lettered.
    pub(crate) fn fail(&mut self, index: QueueIndex, slot: Slot, retry: Retry) -> Option<Millis> {
        let queue = self.state.queues.at(index);
        let failures = queue.entries.at(slot).failures.saturating_add(1);
        let is_last = failures >= queue.config().retry.max_attempts;
        if is_last && self.state.queues.dead_letters_of(index).is_some() {
            return None;
        }
        Some(self.retry(index, slot, retry))
    }

    /// Ends a lease with a failure, and returns when the message is due again.
    pub(crate) fn retry(&mut self, index: QueueIndex, slot: Slot, retry: Retry) -> Millis {
        let queue = self.state.queues.at(index);
        let entry = queue.entries.at(slot);
        debug_assert!(
            matches!(entry.location, Location::Leased | Location::Deciding),
            "{} fails without a lease",
            entry.id
        );
        let backoff_ms = || RetryRules(queue).failure_delay_ms(entry.failures);
        let delay_ms = retry.delay_ms.unwrap_or_else(backoff_ms);
        let due = retry.now.after_ms(delay_ms);
        self.change_lease(index, slot, LeaseChange::Failed(due));
        self.state
            .queues
            .at_mut(index)
            .requeue(slot, (delay_ms > 0).then_some(due));
        due
    }
}

/// Inputs for computing a retry time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retry {
    pub(crate) now: Millis,
    /// Overrides the policy's delay.
    pub(crate) delay_ms: Option<u64>,
}
