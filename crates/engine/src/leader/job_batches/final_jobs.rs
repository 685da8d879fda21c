//! Stores the final jobs of finished batches, each once.
//!
//! A single node stores a job and marks its batch in one record. Between groups, the job is a
//! letter whose target keeps a receipt (ADR 26). Each job has its own retry time.

use std::collections::BTreeSet;

use tanda_model::cluster::call::{CallKind, ReturnKind};
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::{LetterBatch, LetterOptions, Outcome};
use tanda_model::ids::QueueIndex;
use tanda_model::{DeadLetterProblem, GroupId};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::departures::{LETTER_BATCH_BYTES, stamp};
use crate::leader::dead_letter::final_jobs::FinalJobReceiver;
use crate::leader::dead_letter::receiver::{Offer, Origin, Receiver};
use crate::leader::dead_letter::router::route_to_queue;
use crate::leader::enqueue::Inbound;
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::queue::dead_letters::final_job::final_job;
use crate::leader::store::QueueStore;
use crate::leader::store::job_batches::JobBatchLog;
use crate::record::job_batch::{Fate, JobBatchNumber};
use crate::state::queue::job_batches::table::Retry;

const RETRY_MS_MIN: u64 = 20;
const RETRY_MS_MAX: u64 = 1_000;
/// A queue with many waiting jobs retries one in this time, on average.
const RETRY_SPACING_MS: u64 = 2;

#[derive(derive_more::Constructor)]
pub(super) struct FinalJobSender<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    calls: &'a mut Calls,
    index: QueueIndex,
}

impl FinalJobSender<'_> {
    /// Sends the first of these jobs, up to [`LETTER_BATCH_BYTES`].
    pub(super) fn send(&mut self, cx: &mut Cx<'_>, numbers: &[JobBatchNumber]) {
        let queue = self.core.queue(self.index);
        let id = queue.identity().id;
        if numbers.is_empty() || self.core.agenda().job_batches.sending.contains_key(&id) {
            return;
        }
        let mut letters = LetterBatch::new(stamp(cx, Some(queue)), BTreeSet::new());
        let mut bytes = 0;
        for job in numbers.iter().filter_map(|it| final_job(queue, *it)) {
            let options = LetterOptions {
                position: job.position,
                waits_for_room: true,
                was_routed: false,
                is_in_doubt: !queue.job_batches().retry(job.position).is_refused,
            };
            letters.push(job.letter(), options);
            bytes += job.memory_bytes();
            if bytes >= LETTER_BATCH_BYTES {
                break;
            }
        }
        if self.core.config().has_groups {
            return self.relay(cx, letters);
        }
        for (letter, options) in letters.items.into_iter().zip(letters.options) {
            self.store(cx, letter, options);
        }
    }

    pub(super) fn on_relayed(
        &mut self,
        cx: &mut Cx<'_>,
        numbers: &[JobBatchNumber],
        result: Option<ReturnKind>,
    ) {
        for (number, outcome) in numbers
            .iter()
            .zip(ReturnKind::outcomes(result, numbers.len()))
        {
            let outcome = outcome.unwrap_or_else(|| Outcome {
                is_in_doubt: true,
                ..Outcome::default()
            });
            on_outcome(self.core, cx, self.index, *number, &outcome);
        }
    }

    fn relay(&mut self, cx: &mut Cx<'_>, letters: LetterBatch<Letter>) {
        let id = self.core.queue(self.index).identity().id;
        let numbers: Vec<_> = letters.options.iter().map(|it| it.position).collect();
        for &number in &numbers {
            let mut retry = self.core.queue(self.index).job_batches().retry(number);
            retry.is_refused = false;
            JobBatchLog::new(self.core, self.index).retry(number, retry);
        }
        self.core
            .agenda_mut()
            .job_batches
            .sending
            .insert(id, Vec::new());
        let purpose = CallPurpose::FinalJobs(id, numbers);
        self.calls
            .call(cx, GroupId::META, CallKind::relay(letters), purpose);
    }

    fn store(&mut self, cx: &mut Cx<'_>, letter: Letter, options: LetterOptions) {
        let index = self.index;
        let number = options.position;
        let batch = self.core.queue(index).job_batches().get(number);
        let Some(job) = batch.and_then(|it| it.waiting_job()) else {
            return;
        };
        let routed = route_to_queue(self.core, letter.vhost, letter.message, &job.queue);
        let offer = &Offer {
            arrival: &routed.arrival,
            options,
            origin: Origin::Unstored,
            is_transient: false,
        };
        let receiver = FinalJobReceiver(Receiver::new(self.core, self.inbound));
        receiver.receive(cx, offer, &BTreeSet::new(), |store, cx, mut outcome| {
            outcome.merge(routed.outcome);
            on_outcome(store, cx, index, number, &outcome)
        });
    }
}

fn on_outcome(
    store: &mut QueueStore,
    cx: &mut Cx<'_>,
    index: QueueIndex,
    number: JobBatchNumber,
    outcome: &Outcome,
) {
    let table = store.queue(index).job_batches();
    let Some(batch) = table.get(number).filter(|it| it.waiting_job().is_some()) else {
        return;
    };
    if outcome.is_stored {
        return JobBatchLog::new(store, index)
            .update(cx, number, |it| it.end_final_job(Fate::Stored));
    }
    let delay_ms_max = RETRY_MS_MAX.max(table.counts().waiting_final_jobs * RETRY_SPACING_MS);
    let waited_ms = batch.active_at.until(cx.now);
    let problem = outcome
        .waits
        .first()
        .map(|it| it.problem)
        .or(outcome.failure);
    let retry = Retry {
        at: cx.now.after_ms(waited_ms.clamp(RETRY_MS_MIN, delay_ms_max)),
        problem: problem.or(Some(DeadLetterProblem::Storage)),
        is_refused: !outcome.is_in_doubt,
    };
    JobBatchLog::new(store, index).retry(number, retry);
}
