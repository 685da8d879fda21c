//! Redrives dead letters to their source queue, optionally through its script.
//!
//! [`super::filtered_redrive`] moves its dead letters through here too, but selects them by
//! position and skips those that do not fit. Fila's redrive takes the ready ones first, then the
//! delayed ones by due time, and ends at the first that does not fit.

use tanda_base::collections::ChunkedDeque;
use tanda_model::content::claims::reclassified;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Load;
use tanda_model::{
    AdminReply, Classification, Content, DepartureReason, EnqueueCall, Millis, Reclassify,
    Redriven, ScriptFailure, ScriptFault, ScriptJob, ScriptTask,
};

use super::candidates::{Candidate, Candidates};
use super::{Job, SliceResult, Work};
use crate::leader::classify;
use crate::leader::classify::{
    ClassifiedRecord, Classifier, Faulted, MessageRef, NewValues, no_result, with_content,
};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::evict::{Evictor, Next, TakeResult};
use crate::leader::paging::prefetch::Prefetcher;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::delayed::DueKey;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::retention::limits::body_bytes;
use crate::leader::queue::scripts::hooks::ScriptCalls;
use crate::leader::store::access::Readable;
use crate::leader::store::messages::Move;
use crate::record::MoveReason;
use crate::record::classified::FailedTry;
use crate::state::queue::entries::{Flags, Slot};

/// A finished job and its results.
#[derive(Debug)]
pub(crate) struct FinishedJob<'a> {
    pub(crate) job: &'a ScriptJob,
    pub(crate) results: Vec<Result<Classification, ScriptFault>>,
}

/// A redrive in progress. It affects only positions below `limit`: the dead letters present when it
/// was requested.
#[derive(Debug)]
pub(crate) struct Redrive {
    pub(crate) limit: u64,
    /// How many more may be moved.
    pub(crate) left: u64,
    pub(crate) reclassify: Reclassify,
    pub(crate) done: Redriven,
    /// Skipped dead letters, held until the end so that none is visited twice.
    pub(crate) held_for_redrive: ChunkedDeque<Slot>,
    /// Moving is done; the skipped ones are being restored.
    pub(crate) is_over: bool,
    /// The last delayed dead letter that was visited.
    delayed_cursor: Option<DueKey>,
}

impl Redrive {
    pub(crate) fn new(limit: u64, left: u64, reclassify: Reclassify) -> Self {
        Self {
            limit,
            left,
            reclassify,
            done: Redriven::default(),
            held_for_redrive: ChunkedDeque::new(),
            is_over: false,
            delayed_cursor: None,
        }
    }
}

/// Messages moved in one slice.
const SLICE: usize = 1024;
/// Delayed dead letters visited in one slice, including those that are newer than the request.
const SLICE_VISITS: u32 = 4096;

/// What the script said about one dead letter.
struct Rerun<'a> {
    slot: Slot,
    result: Result<Classification, ScriptFault>,
    content: Content<'a>,
    /// The version of the script; 0 if it has changed since.
    version: u64,
}

/// Moves the messages of a [`Redrive`].
#[derive(derive_more::Constructor)]
pub(crate) struct Redriver<'a> {
    core: &'a mut LeaderCore,
}

impl Redriver<'_> {
    pub(super) fn redrive_slice(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        work: &mut Redrive,
        reads: &mut PageReads,
    ) -> SliceResult {
        let Some(to) = self.core.queues().source_of(from) else {
            return SliceResult::done(AdminReply::Redriven(Ok(work.done)));
        };
        if work.is_over {
            return self.end_redrive(from, work);
        }
        let (mut candidates, mut finished) = (Candidates::default(), work.left == 0);
        let mut visits = SLICE_VISITS;
        for _ in 0..SLICE {
            if candidates.len() >= work.left || candidates.is_full() {
                break;
            }
            // Overfilling a drop-head queue would drop confirmed messages.
            let source = self.core.queue(to);
            let max = source.settings().max_messages;
            if max.is_some_and(|max| source.depth() + candidates.len() >= max) {
                finished = true;
                break;
            }
            if source.limits().counts_bytes() && !self.fetch_oldest(cx, from, reads) {
                break;
            }
            let (slot, due) = match self.take_dead_letter(cx, from, work, reads, &mut visits) {
                TakeResult::Message(taken) => taken,
                TakeResult::OutOfReads => break,
                TakeResult::Nothing => {
                    finished = true;
                    break;
                }
            };
            let queue = self.core.queue_mut(from);
            queue.hold_for_redrive(slot, due);
            let unclassified = queue.entries.at(slot).flags.has(Flags::UNCLASSIFIED);
            if unclassified && work.reclassify == Reclassify::None {
                work.done.left_unclassified += 1;
                work.held_for_redrive.push_back(slot);
                continue;
            }
            let queues = self.core.queues();
            let (queue, mut content) = (queues.at(from), Vec::new());
            if queues.at(to).limits().counts_bytes()
                && queue.read_whole(cx, slot, &mut content).is_read()
            {
                candidates.body_bytes += body_bytes(queue.entries.at(slot).flags.form(), &content);
            }
            let bytes = candidates.body_bytes;
            if !queues
                .at(to)
                .limits()
                .has_room_for(Load { messages: 0, bytes })
            {
                work.held_for_redrive.push_back(slot);
                finished = true;
                break;
            }
            candidates.push(queues.at(from), queues.at(to), slot, work.reclassify);
        }
        if let ask @ SliceResult::Ask(_) = self.move_or_classify(cx, from, candidates, work) {
            return ask;
        }
        work.is_over = finished || work.left == 0;
        if work.is_over {
            return self.end_redrive(from, work);
        }
        SliceResult::More
    }

    /// Moves candidates to their source queue, unless its script must run first.
    pub(super) fn move_or_classify(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        candidates: Candidates,
        work: &mut Redrive,
    ) -> SliceResult {
        if candidates.calls > 0 {
            return SliceResult::Ask(candidates);
        }
        if let Some(to) = self.core.queues().source_of(from) {
            let reason = MoveReason::Redrive;
            self.redrive(cx, Move { from, to, reason }, candidates.list, None, work);
        }
        SliceResult::More
    }

    /// Whether the content of the oldest ready dead letter can be read now.
    fn fetch_oldest(&mut self, cx: &mut Cx<'_>, from: QueueIndex, reads: &mut PageReads) -> bool {
        while let Some((lane, slot)) = self.core.queue_mut(from).oldest_ready() {
            if let Some(slot) = slot {
                let Readable {
                    queues, storage, ..
                } = self.core.readable();
                let (journal, queue) = (&mut *cx.journal, queues.at(from));
                let (fetches, read) = (&mut storage.fetches, queue.content_read(slot));
                if read.is_none_or(|read| fetches.fetch(journal, read, reads.waiter)) {
                    break;
                }
                Prefetcher { journal, queue }.deliveries();
                return false;
            }
            if !self
                .core
                .pager(from)
                .load_next(cx, lane, Subset::All, reads)
            {
                return false;
            }
        }
        true
    }

    /// Takes the next dead letter, with its not-before time.
    fn take_dead_letter(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        work: &mut Redrive,
        reads: &mut PageReads,
        visits: &mut u32,
    ) -> TakeResult<(Slot, Option<Millis>)> {
        match Evictor::new(self.core).take_ready(cx, from, work.limit, &mut Next::Oldest, reads) {
            TakeResult::Message(slot) => TakeResult::Message((slot, None)),
            TakeResult::OutOfReads => TakeResult::OutOfReads,
            TakeResult::Nothing => {
                let (queue, cursor) = (self.core.queue_mut(from), &mut work.delayed_cursor);
                match queue
                    .delayed
                    .take_after(&queue.state.entries, cursor, work.limit, visits)
                {
                    Some(slot) => TakeResult::Message((slot, cursor.map(|(due, _)| due))),
                    None if *visits == 0 => TakeResult::OutOfReads,
                    None => TakeResult::Nothing,
                }
            }
        }
    }

    /// Returns the job, unless its queue is gone.
    #[must_use]
    pub(crate) fn on_redrive_done(
        &mut self,
        cx: &mut Cx<'_>,
        mut job: Job,
        candidates: Vec<Candidate>,
        ran: FinishedJob<'_>,
    ) -> Option<Job> {
        let from = job.queue.and_then(|id| self.core.index_of(id))?;
        let work = if let Work::RedriveStep(step) = &mut job.work {
            Some(&mut step.to_parent)
        } else if let Work::Redrive(work) = &mut job.work {
            Some(work)
        } else {
            None
        };
        if let (Some(work), Some(to)) = (work, self.core.queues().source_of(from)) {
            self.redrive(
                cx,
                Move {
                    from,
                    to,
                    reason: MoveReason::Redrive,
                },
                candidates,
                Some(ran),
                work,
            );
        }
        // The next slice checks whether more remains.

        Some(job)
    }

    /// Moves candidates according to their script results.
    fn redrive(
        &mut self,
        cx: &mut Cx<'_>,
        how: Move,
        candidates: Vec<Candidate>,
        ran: Option<FinishedJob<'_>>,
        work: &mut Redrive,
    ) {
        let Move { from, to, .. } = how;
        let (results, version, calls) = match ran {
            Some(FinishedJob { job, results }) => {
                let version = classify::version_of(self.core.queue(to), &job.scripts);
                let calls: &[EnqueueCall] = match &job.task {
                    ScriptTask::Enqueue(calls) => calls,
                    ScriptTask::Check | ScriptTask::Failure(_) => &[],
                };
                (results, version, calls)
            }
            None => (Vec::new(), 0, &[][..]),
        };
        let (mut results, mut calls) = (results.into_iter(), calls.iter());
        let mut record = ClassifiedRecord::default();
        let mut moved = Vec::with_capacity(candidates.len());
        for it in candidates {
            let should_move = if it.needs_script {
                let result = results.next().unwrap_or_else(|| Err(no_result()));
                let (result, content) = with_content(result, calls.next());
                let outcome = Rerun {
                    result: result.and_then(classify::checked),
                    content,
                    version,
                    slot: it.slot,
                };
                self.apply_redrive_result(cx, how, outcome, &mut record, work)
            } else {
                self.classify_unchanged(cx, from, it.slot, &mut record);
                true
            };
            debug_assert_eq!(self.core.queue(from).entries.at(it.slot).id, it.id);
            if should_move {
                moved.push(it.slot);
            } else {
                work.held_for_redrive.push_back(it.slot);
            }
        }
        Classifier::new(self.core).finish_classified(cx, from, &mut record);

        self.core
            .messages()
            .move_all(cx, how, &moved, DepartureReason::Redriven);
        let moved = moved.len() as u64;
        work.left = work.left.saturating_sub(moved);
        work.done.redriven += moved;
    }

    /// Without a script call, an unclassified dead letter keeps its producer's values.
    fn classify_unchanged(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        slot: Slot,
        record: &mut ClassifiedRecord,
    ) {
        let queue = self.core.queue(from);
        if !queue.entries.at(slot).flags.has(Flags::UNCLASSIFIED) {
            return;
        }
        let (key, weight) = ScriptCalls(queue).producers_values(slot);
        let new = NewValues {
            key: &key,
            weight,
            group: queue.group(slot),
            dedup: None,
            attributes: &[],
        };
        Classifier::new(self.core).record_classified(
            cx,
            MessageRef { index: from, slot },
            new,
            None,
            record,
        );
    }

    /// Applies a script result to a dead letter. Returns false if it must not be moved.
    fn apply_redrive_result(
        &mut self,
        cx: &mut Cx<'_>,
        Move { from, to, .. }: Move,
        Rerun {
            slot,
            result,
            content,
            version,
        }: Rerun<'_>,
        record: &mut ClassifiedRecord,
        work: &mut Redrive,
    ) -> bool {
        let queue = self.core.queue(from);
        let (key, weight) = ScriptCalls(queue).producers_values(slot);
        let outcome = result.and_then(|it| {
            let (key, weight, attributes) = reclassified(it, content, (&key, weight));
            let keys = Classifier::new(self.core).late_keys(to, &key, &attributes, content, &[])?;
            Ok((key, weight, keys.group, attributes))
        });
        let fault = match outcome {
            Ok((key, weight, group, attributes)) => {
                let new = NewValues {
                    key: &key,
                    weight,
                    group,
                    dedup: None,
                    attributes: &attributes,
                };
                Classifier::new(self.core).record_classified(
                    cx,
                    MessageRef { index: from, slot },
                    new,
                    Some(content),
                    record,
                );

                return true;
            }
            Err(fault) => Faulted::of(fault),
        };
        if fault.unreadable {
            return false;
        }
        Classifier::new(self.core).note_script_error(to, &fault.error);
        match self.core.queue(to).settings().script_failure {
            ScriptFailure::Reject => {
                work.done.rejected_by_script += 1;
                false
            }
            ScriptFailure::Park => {
                let failed = FailedTry {
                    version,
                    timed_out: fault.timed_out,
                };
                Classifier::new(self.core).record_try(cx, from, slot, failed, record);
                true
            }
        }
    }

    /// Restores one slice of the skipped dead letters.
    fn end_redrive(&mut self, from: QueueIndex, work: &mut Redrive) -> SliceResult {
        let core = &mut *self.core.changing(from);
        for _ in 0..core.config().slice() {
            let Some(slot) = work.held_for_redrive.pop_front() else {
                break;
            };
            core.queue_mut(from).put_back(slot);
        }
        if !work.held_for_redrive.is_empty() {
            return SliceResult::More;
        }
        SliceResult::done(AdminReply::Redriven(Ok(work.done)))
    }
}
