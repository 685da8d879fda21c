//! Sends *orphans*, the dead letters and final jobs of deleted queues, to their targets.
//!
//! A deletion first logs the queue's waiting dead letters with their contents, so that they need
//! nothing of the queue. Each deleted queue has one batch in flight.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::cluster::call::ReturnKind;
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::{LetterBatch, LetterOptions, Outcome};
use tanda_model::ids::QueueIndex;
use tanda_model::{
    DeadLetterFate, DeadLetterProblem, DeadLetterReport, DepartureReason, Millis, QueueId,
};

use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::{BATCH_LETTERS, LETTER_BATCH_BYTES, stamp};
use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::final_job::final_job;
use crate::leader::queue::dead_letters::outgoing::Outgoing;
use crate::leader::store::QueueStore;
use crate::leader::store::messages::Messages;
use crate::record::catalog::CatalogRecord;
use crate::record::job_batch::JobBatchNumber;
use crate::record::orphan::{Orphan, OrphanRecord};
use crate::state::orphans::Orphans;
use crate::state::queue::job_batches::table::Task;

const RETRY_MS: u64 = 200;
const BATCHES_IN_FLIGHT_MAX: usize = 16;
/// A group's orphans may use this fraction of the memory limit, within the bounds below.
const MEMORY_DIVISOR: usize = 8;
const BYTES_MIN: usize = 1 << 20;
const BYTES_MAX: usize = 32 << 20;

#[derive(Debug, Default)]
pub(crate) struct OrphanSchedule {
    /// The orphans that the log cannot hold, because the disk is full.
    unlogged: Orphans,
    /// The queues whose next batch can be sent at once.
    ready: VecDeque<QueueId>,
    /// The queues whose batch has failed, by the time of their next try.
    paused: VecDeque<(Millis, QueueId)>,
    in_flight: usize,
}

impl OrphanSchedule {
    pub(crate) fn resume(logged: &Orphans) -> Self {
        let queues: BTreeSet<_> = logged.after(None).map(|it| it.queue).collect();
        Self {
            ready: queues.into_iter().collect(),
            ..Self::default()
        }
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.unlogged.memory_bytes()
    }

    pub(super) fn has_any_of(&self, id: QueueId, logged: &Orphans) -> bool {
        logged
            .of_queue(id)
            .chain(self.unlogged.of_queue(id))
            .next()
            .is_some()
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        Some(self.paused.front()?.0)
    }

    pub(crate) fn next_batch(
        &mut self,
        now: Millis,
        logged: &Orphans,
    ) -> Option<(QueueId, Vec<Orphan>)> {
        while let Some((_, id)) = self.paused.pop_front_if(|(until, _)| *until <= now) {
            self.ready.push_back(id);
        }
        while self.in_flight < BATCHES_IN_FLIGHT_MAX {
            let id = self.ready.pop_front()?;
            let all = logged.of_queue(id).chain(self.unlogged.of_queue(id));
            let batch = take_bytes(all.take(BATCH_LETTERS).cloned(), LETTER_BATCH_BYTES);
            if !batch.is_empty() {
                self.in_flight += 1;
                return Some((id, batch));
            }
        }
        None
    }
}

/// Keeps orphans until they are sent.
#[derive(derive_more::Constructor)]
pub(crate) struct OrphanKeeper<'a> {
    store: &'a mut QueueStore,
    orphans: &'a mut OrphanSchedule,
}

impl OrphanKeeper<'_> {
    /// Adopts the dead letters that a queue still has at its deletion, or reports them as dropped.
    pub(crate) fn on_source_deleted(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let (adopted, adopted_final) = match self.store.config().has_groups {
            true => self.adopt_orphans(cx, index),
            false => (0, 0),
        };
        let left = (self.store.queue(index).pending_dead_letters.len() - adopted) as u64;
        if left > 0 {
            let totals = &mut self.store.metrics_mut().totals;
            totals.add_departures(DepartureReason::DeadLetterDropped, left);
        }
        let left = left + (unsent_final_jobs(self.store.queue(index)) - adopted_final) as u64;
        if left > 0 {
            let problem = DeadLetterProblem::QueueDeleted;
            Messages::new(self.store).report(index, problem, DeadLetterFate::Dropped, left);
        }
    }

    /// Keeps the waiting dead letters and final jobs of a queue that is being deleted. Returns the
    /// number of each.
    ///
    /// If a crash keeps these records but not the deletion, the targets recognize the repetitions.
    fn adopt_orphans(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> (usize, usize) {
        // One queue leaves room for others.
        let room = self.room_bytes() / 2;
        let queue = self.store.queue(index);
        let positions = queue.pending_dead_letters.waiting.positions(0);
        let final_jobs = waiting_final_jobs(queue).filter_map(|it| final_job(queue, it));
        let letters = positions.filter_map(|it| read(cx, queue, it));
        let orphans = take_bytes(final_jobs.chain(letters), room);
        let final_count = orphans.iter().filter(|it| it.is_final_job).count();
        let (id, count) = (queue.identity().id, orphans.len());
        let bytes = orphans.iter().map(Orphan::memory_bytes).sum();
        let may_log = cx.journal.has_room_for(bytes);
        for orphan in orphans {
            let record = OrphanRecord::Added(Box::new(orphan));
            if may_log {
                self.store.commit(cx, CatalogRecord::Orphan(record));
            } else {
                self.orphans.unlogged.apply(record);
            }
        }
        if count > 0 {
            self.orphans.ready.push_back(id);
        }
        (count - final_count, final_count)
    }

    fn room_bytes(&self) -> usize {
        let limit = match usize::try_from(self.store.config().memory_limit_bytes) {
            Ok(limit @ 1..) => (limit / MEMORY_DIVISOR).clamp(BYTES_MIN, BYTES_MAX),
            Ok(0) | Err(_) => BYTES_MAX,
        };
        let used = self.store.state().orphans.memory_bytes() + self.orphans.memory_bytes();
        limit.saturating_sub(used)
    }

    /// Keeps the orphans whose fate is unknown, and reports those that are dropped.
    pub(crate) fn on_orphans_sent(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        batch: Vec<Orphan>,
        result: Option<ReturnKind>,
    ) {
        let (sent, mut positions) = (batch.len(), Vec::new());
        let outcomes = ReturnKind::outcomes(result, sent);
        for (orphan, outcome) in batch.into_iter().zip(outcomes) {
            let Some(mut outcome) = outcome.filter(|it| !it.waits_for_storage()) else {
                continue;
            };
            // As on a single node, the wait for a route or for room ends with the queue.
            if !outcome.waits.is_empty() {
                outcome = Outcome::failed(DeadLetterProblem::QueueDeleted);
            }
            positions.push(orphan.position);
            let reason = match outcome.failure.is_some() && !outcome.is_stored {
                true => DepartureReason::DeadLetterDropped,
                false => DepartureReason::dead_lettered(orphan.reason),
            };
            if !orphan.is_final_job {
                self.store.metrics_mut().totals.add_departures(reason, 1);
            }
            if let Some(problem) = outcome.failure {
                let report = DeadLetterReport {
                    vhost: self.store.lookup().vhost_text(orphan.vhost),
                    queue: orphan.queue_name.into(),
                    problem,
                    fate: DeadLetterFate::Dropped,
                    count: 1,
                };
                self.store.dead_letter_reports_mut().add(id, report);
            }
        }
        let schedule = &mut self.orphans;
        schedule.in_flight -= 1;
        if positions.len() == sent {
            schedule.ready.push_back(id);
        } else {
            schedule.paused.push_back((cx.now.after_ms(RETRY_MS), id));
        }
        let must_log =
            !positions.is_empty() && self.store.state().orphans.of_queue(id).next().is_some();
        let record = OrphanRecord::Removed(id, positions);
        schedule.unlogged.apply(record.clone());
        if must_log {
            self.store.commit(cx, CatalogRecord::Orphan(record));
        }
    }
}

/// The spare copy of a move has none.
fn waiting_final_jobs(queue: &Queue) -> impl Iterator<Item = JobBatchNumber> {
    let waiting = queue.job_batches().with_task(Task::SendFinalJob);
    waiting
        .map(|it| it.1)
        .take_while(|_| queue.placement().is_here())
}

/// Includes those of the batches that the deletion had no budget to finish.
fn unsent_final_jobs(queue: &Queue) -> usize {
    let table = queue.job_batches();
    let due = table
        .with_task(Task::Finish)
        .take_while(|_| queue.placement().is_here());
    let planned = due.filter_map(|(_, number)| table.get(number)?.then.as_ref());
    waiting_final_jobs(queue).count() + planned.count()
}

pub(crate) fn letters_of(cx: &Cx<'_>, orphans: &[Orphan]) -> LetterBatch<Letter> {
    let mut batch = LetterBatch::new(stamp(cx, None), BTreeSet::new());
    for it in orphans {
        let options = LetterOptions {
            position: it.position,
            waits_for_room: it.at_least_once,
            is_in_doubt: true,
            ..LetterOptions::default()
        };
        batch.push(it.letter(), options);
    }
    batch
}

/// The first orphans, up to the one that reaches `bytes_max`.
fn take_bytes(mut all: impl Iterator<Item = Orphan>, bytes_max: usize) -> Vec<Orphan> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    while bytes < bytes_max
        && let Some(orphan) = all.next()
    {
        bytes += orphan.memory_bytes();
        taken.push(orphan);
    }
    taken
}

/// `None` for a redrive, an unreadable message, or a queue that no longer has an exchange.
fn read(cx: &mut Cx<'_>, queue: &Queue, position: u64) -> Option<Orphan> {
    let (identity, rules) = (queue.identity(), queue.dead_letters.as_ref()?);
    let waiter = queue.pending_dead_letters.waiting.at(position)?;
    let reason = waiter.kind.reason()?.public();
    Outgoing(queue)
        .dead_letter(cx, waiter.slot)
        .map(|message| Orphan {
            queue: identity.id,
            position,
            vhost: identity.vhost,
            id: message.id,
            form: message.form,
            priority: message.priority,
            reason,
            queue_name: identity.name.to_string(),
            exchange: rules.exchange.to_string(),
            routing_key: rules.routing_key.as_deref().map(str::to_owned),
            at_least_once: Outgoing(queue).options(*waiter).waits_for_room,
            is_final_job: false,
            content: message.content,
        })
}
