//! Sends a queue's waiting letters to the meta group, which routes them.
//!
//! A letter is first logged as waiting, so that it is never delivered again here, and is removed
//! once its targets have it. A queue has one batch in flight.

use tanda_model::cluster::call::{CallKind, ReturnKind};
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::{LetterBatch, LetterBatchStamp, LetterOptions};
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupId, QueueId};

use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::{
    BATCH_LETTERS, Departures, LETTER_BATCH_BYTES, stamp,
};
use crate::leader::dead_letter::paired::PairedMove;
use crate::leader::dead_letter::source::Source;
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::inspect::operations::{Operation, Work};
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::queue::dead_letters::waiting::{Attempt, Waiting};
use crate::leader::store::QueueStore;
use crate::leader::store::messages::Messages;

/// The bytes of all batches in flight, from which no further one starts.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;

/// A batch in flight.
#[derive(Debug)]
pub(crate) struct SentLetterBatch {
    queue: QueueId,
    stamp: LetterBatchStamp,
    attempt: Attempt,
    letters: Vec<LetterOptions>,
    bytes: usize,
}

/// Sends batches of letters, and takes their outcomes.
#[derive(derive_more::Constructor)]
pub(crate) struct DepartureSender<'a> {
    store: &'a mut QueueStore,
    calls: &'a mut Calls,
    departures: &'a mut Departures,
}

impl DepartureSender<'_> {
    pub(crate) fn run_departures(&mut self, cx: &mut Cx<'_>) {
        while self.departures.in_flight_bytes < IN_FLIGHT_BYTES_MAX
            && let Some(id) = self.departures.take_due()
        {
            if let Some(index) = self.store.lookup().served(id) {
                self.send_batch(cx, index);
            }
        }
    }

    fn send_batch(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let version =
            (!self.store.is_data_group()).then_some(self.store.route_changes().version().changes);
        let Some(mut attempt) = self
            .waiting(index)
            .next_attempt(cx.now, BATCH_LETTERS, version)
        else {
            return;
        };
        let mut batch = self.read_batch(cx, index, &mut attempt);
        if attempt.positions.is_empty() {
            // The first letter is still being fetched.
            return self.waiting(index).postpone(&attempt);
        }
        if batch.items.is_empty() {
            self.waiting(index).on_answered(&attempt, cx.now, 1);
            return Messages::new(self.store).retry_dead_letters(index, cx.now);
        }
        let queue = self.store.queue(index);
        let departure = SentLetterBatch {
            queue: queue.identity().id,
            stamp: stamp(cx, Some(queue)),
            attempt,
            letters: batch.options.clone(),
            bytes: batch.items.iter().map(|it| it.message.content.len()).sum(),
        };
        batch.stamp = departure.stamp;
        self.waiting(index).in_flight = Some(departure.stamp);
        self.departures.in_flight_bytes += departure.bytes;
        let call = match self.waiting(index).known_routes() {
            Some(known) => CallKind::RelayIfUnchanged(Box::new(batch), known),
            None => CallKind::relay(batch),
        };
        (self.calls).call(cx, GroupId::META, call, CallPurpose::Depart(departure));
    }

    /// Shortens the attempt to one batch, and settles its letters that need no other group.
    fn read_batch(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        attempt: &mut Attempt,
    ) -> LetterBatch<Letter> {
        let blocked = self.waiting(index).obstacles(Some(attempt));
        let (mut batch, mut bytes) = (LetterBatch::new(LetterBatchStamp::default(), blocked), 0);
        let mut is_fetched = true;
        attempt.positions.retain(|&position| {
            let Some(&waiter) = self
                .waiting(index)
                .at(position)
                .filter(|_| bytes < LETTER_BATCH_BYTES)
            else {
                return false;
            };
            is_fetched =
                is_fetched && Messages::new(self.store).fetch_letter(cx, index, waiter.slot);
            if !is_fetched {
                return false;
            }
            bytes += self.store.queue(index).entries.at(waiter.slot).len as usize;
            if let Some(paired) = PairedMove::of(self.store, index, waiter) {
                let obstacle = paired.run(cx, &batch.blocked);
                batch.blocked.extend(obstacle);
                return true;
            }
            let outgoing = Outgoing(self.store.queue(index));
            match outgoing.letter(cx, waiter) {
                Ok(letter) => {
                    batch.push(letter, outgoing.options(waiter));
                    self.waiting(index).set_in_doubt(position);
                }
                Err(outcome) => Source::new(self.store, index).finish_one(cx, waiter, &outcome),
            }
            true
        });
        batch
    }

    pub(crate) fn on_departed(
        &mut self,
        cx: &mut Cx<'_>,
        sent: &SentLetterBatch,
        result: Option<ReturnKind>,
    ) {
        self.departures.in_flight_bytes -= sent.bytes;
        let Some(index) = self.store.lookup().served(sent.queue) else {
            return;
        };
        // A queue that was frozen meanwhile has started again with all its letters.
        let waiting = self.waiting(index);
        if waiting.in_flight.take_if(|it| *it == sent.stamp).is_none() {
            return;
        }
        if let Some(ReturnKind::RoutesChanged(version)) = result {
            waiting.sweep.on_routes_changed(version);
            return self.departures.list(sent.queue);
        }
        let waiters: Vec<_> = sent
            .letters
            .iter()
            .map(|it| waiting.at(it.position).copied())
            .collect();
        let outcomes = ReturnKind::outcomes(result, sent.letters.len());
        let mut source = Source::new(self.store, index);
        for (waiter, outcome) in waiters.into_iter().zip(&outcomes) {
            if let (Some(waiter), Some(outcome)) = (waiter, outcome) {
                source.on_outcome(cx, waiter, outcome);
            }
        }
        source.finish(cx);
        match outcomes.iter().all(Option::is_some) {
            true => self.waiting(index).on_answered(&sent.attempt, cx.now, 1),
            false => self.waiting(index).on_unanswered(cx.now),
        }
        self.departures.list(sent.queue);
    }

    pub(crate) fn on_redrive_relayed(
        &mut self,
        cx: &mut Cx<'_>,
        mut operation: Operation,
        result: Option<ReturnKind>,
    ) -> Operation {
        let exists = operation
            .queue
            .and_then(|id| self.store.index_of(id))
            .is_some();
        if let Work::RedriveStep(step) = &mut operation.work
            && exists
        {
            step.on_relayed(self.store, cx, result);
        }
        operation
    }

    fn waiting(&mut self, index: QueueIndex) -> &mut Waiting {
        &mut self.store.queue_mut(index).pending_dead_letters.waiting
    }
}
