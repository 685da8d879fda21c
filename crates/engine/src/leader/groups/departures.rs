//! Sends a queue's dead letters and redriven messages to the meta group, which routes them.
//!
//! A dead letter is first logged as waiting, so that it is never delivered again here, and is
//! removed once its targets have it. A queue has one batch in flight.

use std::collections::VecDeque;

use tanda_model::call::{Address, CallKind, Fate, Letter, Message, ReturnKind};
use tanda_model::ids::QueueIndex;

use super::calls::{CallPurpose, Calls};
use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::{BATCH_BYTES, BATCH_LETTERS, Departures};
use crate::leader::jobs::{Job, Work};
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::store::QueueStore;
use crate::leader::x_death::death::Reason;
use crate::{DeadLetterFate, DeadLetterProblem, DepartureReason, GroupId, QueueId};

/// The bytes of all batches in flight, from which no further one starts.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;

/// A batch in flight.
#[derive(Debug)]
pub(crate) struct Departure {
    queue: QueueId,
    positions: Vec<u64>,
    bytes: usize,
}

/// Sends batches of letters, and removes those that have arrived.
#[derive(derive_more::Constructor)]
pub(crate) struct DepartureSender<'a> {
    store: &'a mut QueueStore,
    calls: &'a mut Calls,
    departures: &'a mut Departures,
}

impl DepartureSender<'_> {
    pub(crate) fn run_departures(&mut self, cx: &mut Cx<'_>) {
        while self.departures.in_flight_bytes < IN_FLIGHT_BYTES_MAX
            && let Some(id) = self.departures.due.pop_front()
        {
            self.departures.listed.remove(&id);
            match self
                .store
                .index_of(id)
                .filter(|it| self.store.placement(*it).is_here())
            {
                Some(index) => self.send_batch(cx, index, id),
                None => _ = self.departures.queues.remove(&id),
            }
        }
    }

    fn send_batch(&mut self, cx: &mut Cx<'_>, index: QueueIndex, id: QueueId) {
        let (queue, departures) = (self.store.queue(index), &mut self.departures);
        let Some(it) = departures.queues.get_mut(&id).filter(|it| !it.is_in_flight) else {
            return;
        };
        let waiting = &queue.pending_dead_letters.waiting;
        // New letters must not overtake those that a full queue or a failure has held up.
        let is_held_up = matches!(
            waiting.problem(),
            Some(DeadLetterProblem::Refused | DeadLetterProblem::Storage)
        );
        if is_held_up {
            (it.cursor, it.fresh) = (0, VecDeque::new());
        }
        let (positions, letters) = if queue.settings().moves_dead_letters() {
            // The target has changed, and the next retry moves the letters.
            Default::default()
        } else if !it.fresh.is_empty() {
            batch(cx, queue, &mut core::iter::from_fn(|| it.fresh.pop_front()))
        } else if core::mem::take(&mut it.is_retrying) {
            let taken = batch(cx, queue, &mut waiting.positions(it.cursor));
            let next = taken
                .0
                .last()
                .and_then(|last| waiting.positions(last + 1).next());
            it.cursor = next.unwrap_or(0);
            taken
        } else {
            Default::default()
        };
        let departure = Departure {
            queue: id,
            positions,
            bytes: letters.iter().map(|it| it.message.content.len()).sum(),
        };
        if letters.is_empty() {
            return self.await_retry(cx, index, None);
        }
        it.is_in_flight = true;
        departures.in_flight_bytes += departure.bytes;
        self.calls.call(
            cx,
            GroupId::META,
            CallKind::Relay(letters),
            CallPurpose::Depart(departure),
        );
    }

    pub(crate) fn on_departed(
        &mut self,
        cx: &mut Cx<'_>,
        sent: &Departure,
        result: Option<ReturnKind>,
    ) {
        let departures = &mut self.departures;
        departures.in_flight_bytes -= sent.bytes;
        let index = self.store.index_of(sent.queue);
        let Some(index) = index.filter(|it| self.store.queue(*it).placement().is_here()) else {
            departures.queues.remove(&sent.queue);
            return;
        };
        let (mut slots, mut problem) = (Vec::new(), None);
        let at_least_once = self.store.queue(index).keeps_dead_letters();
        for (position, fate) in sent.positions.iter().zip(fates(result)) {
            let pending = &mut self.store.queue_mut(index).pending_dead_letters;
            let Some((slot, reason)) = pending.waiting.at(*position).map(|it| (it.slot, it.reason))
            else {
                continue;
            };
            match fate {
                Fate::Unknown => problem = problem.or(Some(DeadLetterProblem::Storage)),
                Fate::Failed(cause) if at_least_once => problem = problem.or(Some(cause)),
                Fate::Stored | Fate::Failed(_) => {
                    pending.waiting.on_sent(*position);
                    pending.sent += 1;
                    slots.push(match fate == Fate::Stored {
                        true => (DepartureReason::dead_lettered(reason.public()), slot),
                        false => (DepartureReason::DeadLetterDropped, slot),
                    });
                    if let Fate::Failed(cause) = fate {
                        self.store
                            .messages()
                            .report(index, cause, DeadLetterFate::Dropped, 1);
                    }
                }
            }
        }
        self.store.messages().remove_each(cx, index, &slots);
        let waiting = &mut self.store.queue_mut(index).pending_dead_letters.waiting;
        let was_stuck = waiting.set_problem(problem, !slots.is_empty()).is_some();
        let progress = self.departures.queues.entry(sent.queue).or_default();
        progress.is_in_flight = false;
        progress.is_retrying |=
            !slots.is_empty() && (was_stuck || progress.fresh.is_empty()) && problem.is_none();
        self.departures.list(sent.queue);
        if let Some(cause) = problem.filter(|it| !was_stuck && *it != DeadLetterProblem::Storage) {
            let count = (sent.positions.len() - slots.len()) as u64;
            self.store
                .messages()
                .report(index, cause, DeadLetterFate::Waiting, count);
        }
        self.await_retry(cx, index, problem);
    }

    /// Arms the queue's timer for the letters that remain.
    fn await_retry(&mut self, cx: &Cx<'_>, index: QueueIndex, problem: Option<DeadLetterProblem>) {
        let queue = self.store.queue_mut(index);
        if queue.pending_dead_letters.waiting.len() == 0 {
            self.departures.queues.remove(&queue.identity().id);
        } else {
            queue.pending_dead_letters.waiting.schedule(cx.now, problem);
        }
        self.store.touch(index);
    }

    pub(crate) fn on_redrive_relayed(
        &mut self,
        cx: &mut Cx<'_>,
        mut job: Job,
        result: Option<ReturnKind>,
    ) -> Job {
        let exists = job.queue.and_then(|id| self.store.index_of(id)).is_some();
        if let Work::RedriveStep(step) = &mut job.work
            && exists
        {
            step.on_relayed(self.store, cx, fates(result));
        }
        job
    }
}

/// The fate of each letter, however many were sent.
pub(crate) fn fates(result: Option<ReturnKind>) -> impl Iterator<Item = Fate> {
    let known = if let Some(ReturnKind::Relayed(fates)) = result {
        fates
    } else {
        Vec::new()
    };
    known.into_iter().chain(core::iter::repeat(Fate::Unknown))
}

/// The next letters that still wait and can be read, with their positions.
fn batch(
    cx: &mut Cx<'_>,
    queue: &Queue,
    positions: &mut dyn Iterator<Item = u64>,
) -> (Vec<u64>, Vec<Letter>) {
    let (mut taken, mut letters, mut bytes) = (Vec::new(), Vec::new(), 0);
    while letters.len() < BATCH_LETTERS
        && bytes < BATCH_BYTES
        && let Some(position) = positions.next()
    {
        let waiter = queue.pending_dead_letters.waiting.at(position);
        let Some((content, it)) =
            waiter.and_then(|it| Some((Outgoing(queue).read(cx, it.slot)?, it)))
        else {
            continue;
        };
        bytes += content.len();
        let entry = queue.entries.at(it.slot);
        let message = Message {
            id: entry.id,
            source: queue.identity().id,
            form: entry.flags.form(),
            content: content.into(),
            priority: queue.outgoing_priority(entry.lane),
            ..Message::default()
        };
        taken.push(position);
        letters.push(letter(queue, message, it.reason).unwrap_or_else(|| nowhere(queue)));
    }
    (taken, letters)
}

/// `None` if the policy that named the queue's exchange was removed.
fn letter(queue: &Queue, message: Message, reason: Reason) -> Option<Letter> {
    let rules = queue.dead_letters.as_ref()?;
    let address = Address::Exchange {
        reason: reason.public(),
        source: queue.identity().name.to_string(),
        exchange: rules.exchange.to_string(),
        routing_key: rules.routing_key.as_deref().map(str::to_owned),
        at_least_once: rules.at_least_once,
    };
    Some(Letter {
        vhost: queue.identity().vhost,
        message,
        address,
    })
}

/// A letter that has no route.
fn nowhere(queue: &Queue) -> Letter {
    Letter {
        vhost: queue.identity().vhost,
        message: Message::default(),
        address: Address::Queue {
            name: String::new(),
            is_dry_run: true,
        },
    }
}
