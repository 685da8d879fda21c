//! The messages that a redrive sends to queues of other groups.
//!
//! Their destinations are logged first. If the answer is lost, or the leader fails, the queue
//! repeats them like dead letters until it knows which have arrived.

use std::collections::BTreeSet;

use tanda_model::DeadLetterProblem;
use tanda_model::cluster::call::ReturnKind;
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::{LetterBatch, LetterOptions, Outcome};
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{Load, Skip};

use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::{BATCH_LETTERS, LETTER_BATCH_BYTES, stamp};
use crate::leader::dead_letter::source::Source;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiter::{LetterKind, Waiter, WaiterState};
use crate::leader::store::QueueStore;
use crate::record::relay::RelayRecord;
use crate::state::queue::entries::Slot;

#[derive(Debug, Default)]
pub(super) struct Relayed {
    letters: Vec<Letter>,
    options: Vec<LetterOptions>,
    held: Vec<Held>,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct Held {
    /// `None` in a dry run.
    waiter: Option<Waiter>,
    pub(super) destination: String,
    pub(super) load: Load,
}

impl Relayed {
    pub(super) const fn len(&self) -> u64 {
        self.held.len() as u64
    }

    pub(super) const fn is_full(&self) -> bool {
        self.held.len() >= BATCH_LETTERS || self.bytes >= LETTER_BATCH_BYTES
    }

    pub(super) fn push(
        &mut self,
        queue: &mut Queue,
        slot: Option<Slot>,
        letter: Letter,
        destination: String,
        load: Load,
    ) {
        let waiter = slot.map(|slot| {
            queue.set_dead_lettering(slot);
            queue.pending_dead_letters.begin_relay();
            Waiter {
                is_in_doubt: true,
                state: WaiterState::Resumed,
                ..Waiter::new(queue, slot, LetterKind::Redrive)
            }
        });
        self.bytes += letter.message.content.len();
        self.letters.push(letter);
        self.options.push(
            waiter
                .map(|it| Outgoing(queue).options(it))
                .unwrap_or_default(),
        );
        self.held.push(Held {
            waiter,
            destination,
            load,
        });
    }

    pub(super) fn take_batch(
        &mut self,
        store: &mut QueueStore,
        cx: &mut Cx<'_>,
        from: QueueIndex,
    ) -> Option<LetterBatch<Letter>> {
        if self.letters.is_empty() {
            return None;
        }
        for run in self.held.chunk_by(|a, b| a.destination == b.destination) {
            let entries = &store.queue(from).entries;
            let waiters = run.iter().filter_map(|it| it.waiter);
            let positions: Vec<_> = waiters.map(|it| entries.at(it.slot).position).collect();
            if let Some(first) = run.first().filter(|_| !positions.is_empty()) {
                let to = first.destination.as_str().into();
                store.commit_relay(cx, from, RelayRecord::RedrivesBegun { to, positions });
            }
        }
        let mut batch = LetterBatch::new(stamp(cx, Some(store.queue(from))), BTreeSet::new());
        batch.items = core::mem::take(&mut self.letters);
        batch.options = core::mem::take(&mut self.options);
        Some(batch)
    }

    /// Returns each message with its final outcome, if that is known.
    pub(super) fn finish(
        self,
        store: &mut QueueStore,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        result: Option<ReturnKind>,
    ) -> Vec<(Held, Option<Outcome>)> {
        let taken = self.held.iter().filter_map(|it| it.waiter).count();
        store.queue_mut(from).pending_dead_letters.end_relays(taken);
        let outcomes = ReturnKind::outcomes(result, self.held.len()).into_iter();
        let outcomes = outcomes.map(|outcome| outcome.filter(|it| it.waits.is_empty()));
        let all: Vec<_> = self.held.into_iter().zip(outcomes).collect();
        let mut source = Source::new(store, from);
        for (held, outcome) in &all {
            match (held.waiter, outcome) {
                (None, _) => {}
                (Some(waiter), Some(outcome)) => source.on_outcome(cx, waiter, outcome),
                (Some(waiter), None) => source.defer(cx, waiter),
            }
        }
        source.finish(cx);
        if taken > 0 && all.iter().any(|it| it.1.is_none()) {
            // The repetition needs a later stamp, so that the target refuses this batch afterwards.
            let waiting = &mut store.queue_mut(from).pending_dead_letters.waiting;
            waiting.on_unanswered(cx.now);
        }
        all
    }
}

/// Why a message stays in its queue after a final outcome.
pub(super) fn skip_of(outcome: &Outcome) -> Option<Skip> {
    match outcome.failure {
        None => None,
        Some(DeadLetterProblem::NoRoute) => Some(Skip::Missing),
        Some(DeadLetterProblem::Refused) => Some(Skip::Full),
        Some(DeadLetterProblem::CancelledBatch) => Some(Skip::CancelledBatch),
        Some(_) => Some(Skip::Refused),
    }
}
