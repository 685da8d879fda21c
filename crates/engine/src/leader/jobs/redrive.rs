//! Redrives dead letters to their source queue, optionally through its script.

use tanda_base::collections::ChunkedDeque;
use tanda_model::claims::reclassified;
use tanda_model::ids::QueueIndex;

use super::{Job, SliceResult, Work};
use crate::leader::classify;
use crate::leader::classify::{
    ClassifiedRecord, Faulted, JOB_BYTES, JOB_CALLS, MessageRef, NewValues, no_result, with_content,
};
use crate::leader::context::Cx;
use crate::leader::paging::{Next, READS_MAX, TakeResult};
use crate::leader::queue::Queue;
use crate::leader::script::Purpose;
use crate::leader::store::messages::Move;
use crate::record::MoveReason;
use crate::record::classified::FailedTry;
use crate::state::queue::entries::{Flags, Slot};
use crate::{
    AdminReply, Classification, Content, Engine, EnqueueCall, MessageId, Millis, Reclassify,
    Redriven, ScriptFailure, ScriptFault, ScriptJob, ScriptTask,
};

/// A dead letter held by a redrive.
#[derive(Debug)]
pub(crate) struct Candidate {
    slot: Slot,
    id: MessageId,
    /// A script must classify it first.
    needs_script: bool,
}

/// Dead letters held until a script has run.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    list: Vec<Candidate>,
    /// The script calls that they need, and the content bytes of those.
    calls: usize,
    bytes: usize,
}

impl Candidates {
    /// Adds a held dead letter of `from`, whose source queue is `to`.
    pub(crate) fn push(&mut self, from: &Queue, to: &Queue, slot: Slot, reclassify: Reclassify) {
        let entry = from.entries.at(slot);
        let needs_script = to.has_on_enqueue()
            && match reclassify {
                Reclassify::All => true,
                Reclassify::Unclassified => entry.flags.has(Flags::UNCLASSIFIED),
                Reclassify::None => false,
            };
        if needs_script {
            self.calls += 1;
            self.bytes += entry.len as usize;
        }
        self.list.push(Candidate {
            slot,
            id: entry.id,
            needs_script,
        });
    }

    pub(crate) const fn len(&self) -> u64 {
        self.list.len() as u64
    }

    /// Whether they fill a script job.
    pub(crate) const fn is_full(&self) -> bool {
        self.calls >= JOB_CALLS || self.bytes >= JOB_BYTES
    }
}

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
        }
    }
}

/// Messages moved in one slice.
const SLICE: usize = 1024;

/// What the script said about one dead letter.
struct Rerun<'a> {
    slot: Slot,
    result: Result<Classification, ScriptFault>,
    content: Content<'a>,
    /// The version of the script; 0 if it has changed since.
    version: u64,
}

impl Engine {
    pub(crate) fn redrive_slice(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        work: &mut Redrive,
    ) -> SliceResult {
        let Some(to) = self.state.queues.source_of(from) else {
            return SliceResult::done(AdminReply::Redriven(Ok(work.done)));
        };
        if work.is_over {
            return self.end_redrive(from, work);
        }
        let (mut candidates, mut finished) = (Candidates::default(), work.left == 0);
        let mut reads = READS_MAX;
        for _ in 0..SLICE {
            if candidates.len() >= work.left || candidates.is_full() {
                break;
            }
            // Overfilling a drop-head queue would drop confirmed messages.
            let source = self.state.queues.at(to);
            let max = source.config().max_length;
            if max.is_some_and(|max| source.depth() + candidates.len() >= max.messages) {
                finished = true;
                break;
            }
            let (slot, due) = match self.take_dead_letter(cx, from, work.limit, &mut reads) {
                TakeResult::Message(taken) => taken,
                TakeResult::OutOfReads => break,
                TakeResult::Nothing => {
                    finished = true;
                    break;
                }
            };
            let queue = self.state.queues.at_mut(from);
            queue.hold_for_redrive(slot, due);
            let unclassified = queue.entries.at(slot).flags.has(Flags::UNCLASSIFIED);
            if unclassified && work.reclassify == Reclassify::None {
                work.done.left_unclassified += 1;
                work.held_for_redrive.push_back(slot);
                continue;
            }
            let queues = &self.state.queues;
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
    pub(crate) fn move_or_classify(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        candidates: Candidates,
        work: &mut Redrive,
    ) -> SliceResult {
        if candidates.calls > 0 {
            return SliceResult::Ask(candidates);
        }
        if let Some(to) = self.state.queues.source_of(from) {
            let reason = MoveReason::Redrive;
            self.redrive(cx, Move { from, to, reason }, candidates.list, None, work);
        }
        SliceResult::More
    }

    /// Takes the next dead letter, with its not-before time.
    fn take_dead_letter(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        limit: u64,
        reads: &mut u32,
    ) -> TakeResult<(Slot, Option<Millis>)> {
        match self.take_ready(cx, from, limit, &mut Next::Oldest, reads) {
            TakeResult::Message(slot) => TakeResult::Message((slot, None)),
            TakeResult::OutOfReads => TakeResult::OutOfReads,
            TakeResult::Nothing => match self.state.queues.at_mut(from).take_first_delayed(limit) {
                Some((due, slot)) => TakeResult::Message((slot, Some(due))),
                None => TakeResult::Nothing,
            },
        }
    }

    /// Sends candidates to the source queue's script; the redrive resumes with the result.
    pub(crate) fn classify_dead_letters(&mut self, job: Job, candidates: Candidates) {
        let candidates = candidates.list;
        let from = job.queue.and_then(|id| self.state.queues.index_of(id));
        let Some((from, to)) =
            from.and_then(|from| Some((from, self.state.queues.source_of(from)?)))
        else {
            return;
        };
        let queue = self.state.queues.at(from);
        let asked = candidates.iter().filter(|it| it.needs_script);
        let calls = asked.map(|it| queue.call_of(it.slot)).collect();
        let purpose = Purpose::Redrive(Box::new(job), candidates);
        self.send_job_of(to, ScriptTask::Enqueue(calls), purpose);
    }

    pub(crate) fn on_redrive_done(
        &mut self,
        cx: &mut Cx<'_>,
        mut job: Job,
        candidates: Vec<Candidate>,
        ran: FinishedJob<'_>,
    ) {
        let Some(from) = job.queue.and_then(|id| self.state.queues.index_of(id)) else {
            return;
        };
        let work = if let Work::RedriveStep(step) = &mut job.work {
            Some(&mut step.to_parent)
        } else if let Work::Redrive(work) = &mut job.work {
            Some(work)
        } else {
            None
        };
        if let (Some(work), Some(to)) = (work, self.state.queues.source_of(from)) {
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
        self.agenda.jobs.push_back(job);
        self.touch(from);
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
                let version = classify::version_of(self.state.queues.at(to), &job.scripts);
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
            debug_assert_eq!(self.state.queues.at(from).entries.at(it.slot).id, it.id);
            if should_move {
                moved.push(it.slot);
            } else {
                work.held_for_redrive.push_back(it.slot);
            }
        }
        self.finish_classified(cx, from, &mut record);

        self.move_all(cx, how, &moved);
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
        let queue = self.state.queues.at(from);
        if !queue.entries.at(slot).flags.has(Flags::UNCLASSIFIED) {
            return;
        }
        let (key, weight) = queue.producers_values(slot);
        let new = NewValues {
            key: &key,
            weight,
            group: queue.group(slot),
            dedup: None,
            attributes: &[],
        };
        self.record_classified(cx, MessageRef { index: from, slot }, new, None, record);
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
        let queue = self.state.queues.at(from);
        let (key, weight) = queue.producers_values(slot);
        let outcome = result.and_then(|it| {
            let (key, weight, attributes) = reclassified(it, content, (&key, weight));
            let keys = self.late_keys(to, &key, &attributes, content, &[])?;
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
                self.record_classified(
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
        self.note_script_error(to, &fault.error);
        match self.state.queues.at(to).config().script_failure {
            ScriptFailure::Reject => {
                work.done.rejected_by_script += 1;
                false
            }
            ScriptFailure::Park => {
                let failed = FailedTry {
                    version,
                    timed_out: fault.timed_out,
                };
                self.record_try(cx, from, slot, failed, record);
                true
            }
        }
    }

    /// Restores one slice of the skipped dead letters.
    fn end_redrive(&mut self, from: QueueIndex, work: &mut Redrive) -> SliceResult {
        for _ in 0..self.config.slice() {
            let Some(slot) = work.held_for_redrive.pop_front() else {
                break;
            };
            self.state.queues.at_mut(from).put_back(slot);
        }
        self.touch(from);
        if !work.held_for_redrive.is_empty() {
            return SliceResult::More;
        }
        SliceResult::done(AdminReply::Redriven(Ok(work.done)))
    }
}
