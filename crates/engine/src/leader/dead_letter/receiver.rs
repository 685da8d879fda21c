//! Stores a letter once in each of its targets.
//!
//! A source repeats a letter until it knows the outcome in all targets. Unless one record both
//! stores and removes the letter, each target therefore keeps a *receipt* for it.

use std::collections::BTreeSet;

use tanda_model::dead_letter::letter::{Arrival, Message};
use tanda_model::dead_letter::relay::{LetterBatchStamp, LetterOptions, Obstacle, Outcome, Wait};
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Load;
use tanda_model::{DeadLetterProblem, Limit, PublishError, idempotency_hash};

use crate::leader::agenda::receipts::QueuePair;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::{Admitter, Planned, Target};
use crate::leader::enqueue::writer::Writer;
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::failed_in::FailedIn;
use crate::leader::queue::dead_letters::rules::dead_letters_refusal;
use crate::leader::queue::incoming::{self, Incoming};
use crate::leader::queue::retention::limits::{PlannedLength, body_bytes};
use crate::leader::store::QueueStore;
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::x_death::copies::marks_one_of_several;
use crate::record::relay::{Receipt, RelayRecord};

/// A routed letter, as this engine's queues get it.
pub(crate) struct Offer<'a> {
    pub(crate) arrival: &'a Arrival,
    pub(crate) options: LetterOptions,
    pub(crate) origin: Origin,
    pub(crate) is_transient: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A queue of this engine, which takes the outcome in the same atomic step.
    Local(QueueIndex),
    /// A rejected publish or a local final job. No queue holds it, and it needs no receipt.
    Unstored,
    /// A batch with this stamp.
    Call(LetterBatchStamp),
}

/// What [`Receiver::commit`] will do. Nothing else may change the targets before that.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) outcome: Outcome,
    targets: Vec<Target>,
    /// The targets that refuse the letter, and dead-letter it in turn.
    refusals: Vec<(QueueIndex, PublishError)>,
    /// The targets that have the letter from an earlier attempt.
    repeats: Vec<QueueIndex>,
    added: Planned,
    /// The target would take a final job after dropping other messages.
    pub(super) must_displace: Option<QueueIndex>,
}

/// A target that does not have the letter yet.
#[derive(Clone, Copy)]
struct Candidate {
    index: QueueIndex,
    /// The message has been in this queue before.
    is_return: bool,
}

#[derive(derive_more::Constructor)]
pub(crate) struct Receiver<'a> {
    pub(crate) core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
}

impl Receiver<'_> {
    /// Decides which targets take the letter. `blocked` has the obstacles of earlier letters.
    pub(crate) fn plan(
        &mut self,
        cx: &Cx<'_>,
        offer: &Offer<'_>,
        blocked: &BTreeSet<Obstacle>,
        room: &mut AtomicBudget,
    ) -> Plan {
        let (mut plan, new) = (Plan::default(), &offer.incoming());
        let candidates = self.candidates(offer, &mut plan);
        if candidates.is_empty() {
            return plan;
        }
        let (space, indexes) = (self.core.space(), candidates.iter().map(|it| it.index));
        // A move to one queue needs no memory, and lets a consumer there end the shortage.
        let is_move = candidates.len() == 1 && offer.origin != Origin::Unstored;
        let lacks_memory = space.is_full && space.lacks_only_memory && !is_move;
        let lacks_disk = space.is_full && !space.lacks_only_memory || !cx.journal.has_room_for(1);
        // Each target may need a receipt, and the source a record.
        let fits = room.take_settlements(1 + candidates.len()).is_ok()
            && room.take_message(new, self.core.queues(), indexes).is_ok()
            && cx.journal.has_room_for(new.content.len());
        if lacks_memory && !offer.options.waits_for_room && marks_one_of_several(new.attributes) {
            // Copies that wait for memory would themselves prolong the shortage.
            plan.outcome.failure = Some(DeadLetterProblem::Storage);
        } else if lacks_disk || lacks_memory {
            for candidate in candidates {
                plan.delay(Obstacle::Queue(
                    self.core.queue(candidate.index).identity().id,
                ));
            }
        } else if !fits {
            plan.delay(Obstacle::Other);
        } else {
            let mut decided = self.plan_targets(offer, &candidates, blocked, offer.origin);
            // A letter that also stays in its source frees no quota there.
            if matches!(offer.origin, Origin::Local(_))
                && decided.outcome.is_stored
                && !decided.outcome.waits.is_empty()
            {
                decided = self.plan_targets(offer, &candidates, blocked, Origin::Unstored);
            }
            plan.outcome.merge(decided.outcome);
            (plan.targets, plan.refusals) = (decided.targets, decided.refusals);
            plan.must_displace = decided.must_displace;
        }
        plan
    }

    fn plan_targets(
        &mut self,
        offer: &Offer<'_>,
        candidates: &[Candidate],
        blocked: &BTreeSet<Obstacle>,
        origin: Origin,
    ) -> Plan {
        let mut plan = Plan::default();
        if let Origin::Local(from) = origin {
            let bytes = offer.incoming().stored_bytes();
            plan.added.bytes = self.core.quotas().plan_move(self.core.queue(from), bytes);
        }
        for candidate in candidates {
            self.plan_target(offer, *candidate, blocked, &mut plan);
        }
        plan
    }

    fn candidates(&self, offer: &Offer<'_>, plan: &mut Plan) -> Vec<Candidate> {
        let (message, mut candidates) = (&offer.arrival.message, Vec::new());
        // The source has given up on a batch that a later one has overtaken, and the receipts for
        // its letters may be gone.
        let is_current = |index: &QueueIndex| {
            let transit = &self.core.queue(*index).transit;
            let newest = transit.newest_stamp(message.source);
            !matches!(offer.origin, Origin::Call(stamp) if stamp < newest)
        };
        for &(id, is_return) in &offer.arrival.queues {
            match self.core.lookup().served(id).filter(is_current) {
                None => plan.outcome.merge(Outcome::unanswered(id)),
                Some(index) if self.has_letter(index, offer) => {
                    plan.outcome.is_stored = true;
                    plan.repeats.push(index);
                }
                Some(index) if self.revives_cancelled_batch(index, offer) => {
                    plan.outcome.failure = Some(DeadLetterProblem::CancelledBatch);
                }
                Some(index) => candidates.push(Candidate { index, is_return }),
            }
        }
        candidates
    }

    /// The redrive's own group cannot see the batch.
    fn revives_cancelled_batch(&self, index: QueueIndex, offer: &Offer<'_>) -> bool {
        let queue = self.core.queue(index);
        offer.arrival.is_redrive
            && FailedIn::among(&offer.arrival.message.attributes).is_some_and(|it| {
                it.queue == queue.identity().id && queue.job_batches().is_cancelled(it.job_batch)
            })
    }

    fn has_letter(&self, index: QueueIndex, offer: &Offer<'_>) -> bool {
        let (queues, message) = (self.core.queues(), &offer.arrival.message);
        let keys = &queues.at(queues.dedup_owner(index)).dedup;
        queues
            .at(index)
            .transit
            .has_receipt(message.source, offer.receipt())
            || keys.len() > 0
                && keys
                    .find(queues.dedup_entry(index, receipt_key(message)).1)
                    .is_some()
    }

    fn plan_target(
        &mut self,
        offer: &Offer<'_>,
        Candidate { index, is_return }: Candidate,
        blocked: &BTreeSet<Obstacle>,
        plan: &mut Plan,
    ) {
        let (queue, new) = (self.core.queue(index), &offer.incoming());
        let whole = Obstacle::Queue(queue.identity().id);
        let returns = Obstacle::returns_to(queue.identity().id);
        let key = key_obstacle(queue, new);
        let is_redrive = offer.arrival.is_redrive;
        let is_restricted = !self.core.pressure().allows_move(self.core.queues(), index);
        if is_restricted && !is_return && !is_redrive
            || offer.options.waits_for_room && queue.limits().is_measuring()
        {
            return plan.delay(whole);
        }
        // A message may always return to a queue in its history, ahead of other letters. Otherwise
        // a work queue and its retry queue, both full of dead letters, could deadlock.
        let takes_only_returns = is_restricted
            || queue
                .limits()
                .is_full_of_dead_letters(new, PlannedLength::default());
        let max_bytes = queue.settings().max_bytes;
        let can_ever_fit = max_bytes.is_none_or(|max| body_bytes(new.form, new.content) <= max);
        let must_displace = new.origin == incoming::Origin::FinalJob
            && can_ever_fit
            && queue.limits().must_displace_for(new);
        let checked = match takes_only_returns && !is_return {
            true => Err(PublishError::QueueFull),
            false if is_redrive && !must_displace => check_redrive(queue, new),
            false => Ok(()),
        };
        let admitted = checked.and_then(|()| {
            Admitter::new(self.core, self.inbound).letter_target(
                index,
                new,
                is_return,
                &mut plan.added,
            )
        });
        let obstacle = match admitted {
            Ok(target) => {
                let mut lists = key.into_iter().chain([whole]);
                let earlier = match takes_only_returns {
                    true => blocked.contains(&returns).then_some(whole),
                    false => lists.find(|it| blocked.contains(it)),
                };
                // Earlier letters may be waiting for the memory that this move helps to free.
                let earlier = earlier.filter(|_| !self.core.space().is_full);
                if earlier.is_none() && !must_displace {
                    plan.outcome.is_stored = true;
                    return plan.targets.push(target);
                }
                plan.must_displace = earlier.is_none().then_some(index);
                earlier.unwrap_or(whole)
            }
            Err(error) if !offer.options.waits_for_room => {
                let is_full = matches!(error, PublishError::QueueFull | PublishError::Limited(_));
                // A redrive tells a full destination from one that will never take the message.
                plan.outcome.failure = Some(match is_redrive && !is_full {
                    true => DeadLetterProblem::Limit,
                    false => DeadLetterProblem::Refused,
                });
                if !is_redrive && dead_letters_refusal(self.core.queue(index).settings(), error) {
                    plan.outcome.is_stored = true;
                    plan.refusals.push((index, error));
                }
                return;
            }
            Err(PublishError::Limited(Limit::KeyLength(..))) => key.unwrap_or(whole),
            Err(PublishError::QueueFull | PublishError::Limited(_)) if can_ever_fit => whole,
            Err(_) => Obstacle::Other,
        };
        plan.wait(obstacle, offer.options);
        if is_return && obstacle == whole {
            plan.wait(returns, offer.options);
        }
    }

    /// Carries out a plan in one atomic step. `finish` adds the changes of a local source to it.
    pub(crate) fn commit(
        &mut self,
        cx: &mut Cx<'_>,
        offer: &Offer<'_>,
        plan: Plan,
        finish: impl FnOnce(&mut QueueStore, &mut Cx<'_>, Outcome),
    ) {
        if self.core.atomic().is_open() {
            let outcome = self.store_letter(cx, offer, plan);
            return finish(self.core, cx, outcome);
        }
        let mut step = self.writer().begin_atomic(cx);
        let outcome = self.store_letter(&mut step.cx(), offer, plan);
        finish(self.core, &mut step.cx(), outcome);
        self.writer().commit_atomic(step);
    }

    fn store_letter(&mut self, cx: &mut Cx<'_>, offer: &Offer<'_>, plan: Plan) -> Outcome {
        let (message, new) = (&offer.arrival.message, &offer.incoming());
        let stamp = match offer.origin {
            Origin::Call(stamp) => Some(stamp),
            Origin::Local(_) => (!plan.outcome.waits.is_empty()).then(LetterBatchStamp::default),
            Origin::Unstored => None,
        };
        let mut takers = plan.repeats;
        for (index, error) in plan.refusals {
            Admitter::new(self.core, self.inbound).refuse(index, new, error);
            takers.push(index);
        }
        for target in &plan.targets {
            takers.extend(stamp.map(|_| target.index));
            if offer.arrival.is_redrive {
                self.core.note_operation_step(target.index, cx.now);
            }
        }
        if let Some(stamp) = stamp {
            self.log_receipts(cx, offer, stamp, &takers);
        }
        self.writer().put_letter(cx, message.id, new, plan.targets);
        plan.outcome
    }

    /// The queues in `takers` must not get the letter again.
    fn log_receipts(
        &mut self,
        cx: &mut Cx<'_>,
        offer: &Offer<'_>,
        stamp: LetterBatchStamp,
        takers: &[QueueIndex],
    ) {
        let source = offer.arrival.message.source;
        let mut log = |store: &mut QueueStore, index, receipts| {
            let pair = QueuePair {
                target: store.queue(index).identity().id,
                source,
            };
            store.agenda_mut().receipts.on_received(pair, cx.now);
            store.commit_relay(
                cx,
                index,
                RelayRecord::Received {
                    source,
                    stamp,
                    receipts,
                },
            );
        };
        for &index in takers {
            if !self
                .core
                .queue(index)
                .transit
                .has_receipt(source, offer.receipt())
            {
                log(self.core, index, vec![offer.receipt()]);
            }
        }
        for (target, _) in offer
            .arrival
            .queues
            .iter()
            .filter(|_| offer.options.is_in_doubt)
        {
            if let Some(index) = self.core.lookup().served(*target)
                && self.core.queue(index).transit.newest_stamp(source) < stamp
            {
                log(self.core, index, Vec::new());
            }
        }
    }

    pub(super) fn writer(&mut self) -> Writer<'_> {
        Writer::new(self.core, self.inbound)
    }
}

impl Offer<'_> {
    const fn receipt(&self) -> Receipt {
        Receipt {
            id: self.arrival.message.id,
            position: self.options.position,
        }
    }

    pub(super) fn incoming(&self) -> Incoming<'_> {
        let message = &self.arrival.message;
        Incoming {
            content: &message.content,
            buffer: None,
            form: message.form,
            attributes: &message.attributes,
            key: &message.key,
            weight: message.weight,
            is_confirmed: false,
            idempotency_key: &[],
            delay_ms: message.delay_ms,
            ttl_ms: message.ttl_ms,
            priority: message.priority,
            transient: self.is_transient,
            parked: None,
            // A final job names its queue as a redrive does, but waits for room there.
            origin: match (self.arrival.is_redrive, self.options.waits_for_room) {
                (false, _) => incoming::Origin::Letter,
                (true, false) => incoming::Origin::Redriven,
                (true, true) => incoming::Origin::FinalJob,
            },
        }
    }
}

impl Plan {
    fn wait(&mut self, obstacle: Obstacle, options: LetterOptions) {
        let problem = match options.waits_for_room {
            true => DeadLetterProblem::Refused,
            false => DeadLetterProblem::Storage,
        };
        self.outcome.waits.push(Wait { obstacle, problem });
    }

    fn delay(&mut self, obstacle: Obstacle) {
        let problem = DeadLetterProblem::Storage;
        self.outcome.waits.push(Wait { obstacle, problem });
    }
}

/// A redrive must cost no message, so it causes no overflow.
fn check_redrive(queue: &Queue, new: &Incoming<'_>) -> Result<(), PublishError> {
    let load = Load {
        messages: 1,
        bytes: body_bytes(new.form, new.content),
    };
    queue
        .limits()
        .has_room_for(load)
        .ok_or(PublishError::QueueFull)
}

/// `None` unless the queue limits the length of each fairness key.
fn key_obstacle(queue: &Queue, new: &Incoming<'_>) -> Option<Obstacle> {
    queue.settings().max_key_messages?;
    let hash = idempotency_hash(new.fairness_key_in(queue).as_bytes());
    Some(Obstacle::Key(queue.identity().id, (hash >> 64) as u64))
}

/// The deduplication key that a target has stored instead of a receipt before format version 6. No
/// client can choose it, because it is not UTF-8.
fn receipt_key(message: &Message) -> u128 {
    let (id, source) = (message.id.to_bytes(), message.source.0.to_be_bytes());
    idempotency_hash(&[&[0xff][..], &id, &source].concat())
}
