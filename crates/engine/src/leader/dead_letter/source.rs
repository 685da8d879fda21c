//! Applies the outcomes of letters to the queue that sent them.

use tanda_model::dead_letter::relay::Outcome;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::{DeadLetterFate, DeadLetterProblem, DepartureReason};

use crate::leader::context::Cx;
use crate::leader::queue::dead_letters::waiter::Waiter;
use crate::leader::store::QueueStore;
use crate::leader::store::lease_log::{LeaseLog, Timed};
use crate::leader::store::messages::Messages;
use crate::leader::store::recorder::Recorder;
use crate::record::Kind;
use crate::record::relay::RelayRecord;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Slot;

/// Collects outcomes until [`Self::finish`] logs them.
#[must_use]
pub(crate) struct Source<'a> {
    store: &'a mut QueueStore,
    index: QueueIndex,
    gone: Vec<(DepartureReason, Slot)>,
    /// The messages that become dead letters in the log.
    recorded: Timed,
    ended_redrives: Vec<u64>,
}

impl<'a> Source<'a> {
    pub(crate) fn new(store: &'a mut QueueStore, index: QueueIndex) -> Self {
        Self {
            store,
            index,
            gone: Vec::new(),
            recorded: Timed::default(),
            ended_redrives: Vec::new(),
        }
    }

    /// Keeps a letter for a later attempt.
    pub(crate) fn defer(&mut self, cx: &Cx<'_>, mut waiter: Waiter) {
        self.record(&mut waiter);
        let queue = self.store.queue_mut(self.index);
        let position = queue.entries.at(waiter.slot).position;
        queue
            .pending_dead_letters
            .waiting
            .push(position, waiter, cx.now);
    }

    /// Takes the outcome of the only letter.
    pub(crate) fn finish_one(mut self, cx: &mut Cx<'_>, waiter: Waiter, outcome: &Outcome) {
        self.on_outcome(cx, waiter, outcome);
        self.finish(cx);
    }

    pub(crate) fn on_outcome(&mut self, cx: &Cx<'_>, waiter: Waiter, outcome: &Outcome) {
        if !outcome.waits.is_empty() {
            return self.hold(cx, waiter, outcome);
        }
        let (index, slot) = (self.index, waiter.slot);
        let queue = self.store.queue_mut(index);
        let position = queue.entries.at(slot).position;
        queue.pending_dead_letters.waiting.remove(position);
        if let Some(reason) = waiter.kind.reason() {
            queue.pending_dead_letters.on_sent();
            self.gone
                .push(match outcome.failure.is_some() && !outcome.is_stored {
                    true => (DepartureReason::DeadLetterDropped, slot),
                    false => (DepartureReason::dead_lettered(reason.public()), slot),
                });
            if let Some(problem) = outcome.failure {
                Messages::new(self.store).report(index, problem, DeadLetterFate::Dropped, 1);
            }
            return;
        }
        let begun = queue.transit.redrive_destination(position);
        self.ended_redrives.extend(begun.map(|_| position));
        if outcome.is_stored {
            Recorder::new(self.store, index).record(&[slot], EventKind::Redriven);
            self.gone.push((DepartureReason::Redriven, slot));
        } else {
            queue.requeue(slot, queue.due(slot).filter(|at| *at > cx.now));
        }
    }

    fn hold(&mut self, cx: &Cx<'_>, mut waiter: Waiter, outcome: &Outcome) {
        // The disk may be full. If no target has the letter, a restart may deliver it again.
        if outcome.is_stored || !outcome.waits_for_storage() {
            self.record(&mut waiter);
        }
        let mut waits = outcome.waits.iter();
        waiter.was_routed |= waits.any(|it| {
            matches!(
                it.problem,
                DeadLetterProblem::Refused | DeadLetterProblem::Storage
            )
        });
        let queue = self.store.queue_mut(self.index);
        let position = queue.entries.at(waiter.slot).position;
        queue
            .pending_dead_letters
            .waiting
            .hold(position, waiter, outcome, cx.now);
        // Every election and move delays some letters between groups.
        if let Some(wait) = outcome
            .waits
            .first()
            .filter(|_| !waiter.is_tried() && !outcome.is_in_doubt)
        {
            Messages::new(self.store).report(self.index, wait.problem, DeadLetterFate::Waiting, 1);
        }
    }

    /// Logs that a message is a dead letter, and releases its ordering group.
    fn record(&mut self, waiter: &mut Waiter) {
        let Some(reason) = waiter.kind.reason().filter(|_| !waiter.is_recorded) else {
            return;
        };
        waiter.is_recorded = true;
        self.store.change_lease(
            self.index,
            waiter.slot,
            LeaseChange::Failed(reason.marker()),
        );
        let queue = self.store.queue_mut(self.index);
        queue.leave_group(waiter.slot);
        self.recorded
            .push(queue.logged_position(waiter.slot), reason.marker());
    }

    pub(crate) fn finish(mut self, cx: &mut Cx<'_>) {
        if self.store.atomic().is_open() {
            self.log(cx);
            return self.store.atomic_mut().note_touched(self.index);
        }
        let store = &mut *self.store.changing(self.index);
        let mut source = Source { store, ..self };
        if source.ended_redrives.is_empty() {
            source.log(cx);
        } else {
            // A redrive ends together with the removal of its message.
            let mut step = source.store.atomic_mut().begin(cx);
            source.log(&mut step.cx());
            let (cx, _) = source.store.atomic_mut().end(step);
            source.store.queue_mut(source.index).last_lsn = cx.journal.end();
        }
    }

    fn log(&mut self, cx: &mut Cx<'_>) {
        let (store, index) = (&mut *self.store, self.index);
        LeaseLog::new(store).write_timed(cx, index, Kind::Failed, &mut self.recorded);
        Messages::new(store).remove_each(cx, index, &self.gone);
        if !self.ended_redrives.is_empty() {
            let positions = core::mem::take(&mut self.ended_redrives);
            store.commit_relay(cx, index, RelayRecord::RedrivesEnded { positions });
        }
    }
}
