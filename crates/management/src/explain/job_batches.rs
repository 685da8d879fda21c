//! Says which batches of a queue need an operator.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{
    DeadLetterProblem,
    manage::job_batches::{FinalJobReport, FinalJobState, JobBatchReport, PAGE_JOB_BATCHES_MAX},
};
use tanda_text::{durations::rough, grouped};

use super::{
    Draft, Facts,
    text::{Commands, key_flag, quoted},
};

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let Some(summary) = facts.job_batches else {
        return Vec::new();
    };
    let text = |batch| JobBatchText {
        batch,
        queue: &facts.queue.name,
        commands: facts.commands(),
    };
    let draft = |code, (cause, advice): (String, String)| {
        Draft::new(code, Severity::Warning, cause)
            .object(ObjectKind::Queue, &facts.queue.name)
            .advice(advice)
    };
    let blocked = summary.blocked.as_deref().map(|it| {
        let can_see = |queue: &str| facts.visibility.can_see(queue);
        let sentences = text(it).final_job_waiting(summary.counts.waiting_final_jobs, &can_see);
        draft("final_job_waiting", sentences)
            .ends("The job waits until its queue stores it, or the batch is cancelled.")
    });
    let idle = summary.longest_idle.as_deref().map(|it| {
        draft("batch_idle", text(it).idle(summary.idle))
            .ends("The broker forgets the batch at the end of its batch-retention.")
    });
    let failed = facts.failed_job_batches.map(|it| {
        draft("batch_failed", text(&it.latest).failed(it.count))
            .ends("The broker forgets the batch at the end of its batch-retention.")
    });
    blocked.into_iter().chain(failed).chain(idle).collect()
}

/// Writes the cause and the advice for a batch that is one of `count` with the same problem.
pub(crate) struct JobBatchText<'a> {
    pub(crate) batch: &'a JobBatchReport,
    pub(crate) queue: &'a str,
    pub(crate) commands: Commands<'a>,
}

impl JobBatchText<'_> {
    pub(crate) fn final_job_waiting(
        &self,
        count: u64,
        can_see: &dyn Fn(&str) -> bool,
    ) -> (String, String) {
        let reason = self
            .batch
            .then
            .as_ref()
            .and_then(|it| refusal_text(it, can_see(&it.queue)));
        let reason = reason.map_or_else(String::new, |it| format!(", because {it}"));
        let mut cause = format!("The final job of batch {} waits{reason}.", self.name());
        if count > 1 {
            cause.push_str(&format!(" In total, {} final jobs wait.", grouped(count)));
        }
        let advice = "The broker keeps trying. Create the final job's queue, or remove the cause \
                      of the refusal.";
        (cause, advice.to_owned())
    }

    pub(crate) fn failed(&self, count: u64) -> (String, String) {
        let jobs = self.batch.jobs;
        let cause = format!(
            "Batch {} has failed, so its final job has not run. Of its jobs, {} completed, {} \
             failed, and {} were removed.{}",
            self.name(),
            grouped(jobs.completed),
            grouped(jobs.failed),
            grouped(jobs.removed),
            total(count, "have failed"),
        );
        let arguments = [self.queue, &self.batch.name];
        let cancel = (self.commands).queue("batch cancel", &arguments, &key_flag(self.key()));
        let repair = match jobs.failed {
            0 => "Send its jobs again as a new batch",
            _ => "Fix the cause and redrive the dead letters, so that the batch can finish",
        };
        (cause, format!("{repair}, or end it with {cancel}."))
    }

    pub(crate) fn idle(&self, count: u64) -> (String, String) {
        let name = self.name();
        let time = rough(self.batch.idle_ms.unwrap_or(0));
        let cause = format!("Batch {name} is open, and has had no pending job for {time}.")
            + &total(count, "are idle");
        let arguments = [self.queue, &self.batch.name];
        let close = (self.commands).queue("batch close", &arguments, &key_flag(self.key()));
        let advice = format!(
            "Check that the application has sent all jobs. {close} finishes the batch; add --then \
             if it needs a final job."
        );
        (cause, advice)
    }

    fn name(&self) -> String {
        let owner = self.key().map(|it| format!(" of tenant {}", quoted(it)));
        quoted(&self.batch.name) + &owner.unwrap_or_default()
    }

    fn key(&self) -> Option<&str> {
        Some(self.batch.fairness_key.as_str()).filter(|it| !it.is_empty())
    }
}

/// A further sentence, if several batches have the problem.
fn total(count: u64, predicate: &str) -> String {
    let is_exact = count < u64::from(PAGE_JOB_BATCHES_MAX);
    let start = if is_exact { "In total," } else { "At least" };
    match count {
        0 | 1 => String::new(),
        _ => format!(" {start} {} batches {predicate}.", grouped(count)),
    }
}

/// Why the last attempt to store a final job has failed, as a clause. `is_visible` says
/// whether the caller may see the job's queue.
pub(crate) fn refusal_text(job: &FinalJobReport, is_visible: bool) -> Option<String> {
    use DeadLetterProblem::{
        CancelledBatch, Cycle, Limit, NoRoute, QueueDeleted, Refused, RouteTooCostly, Storage,
    };
    let FinalJobState::Waiting(Some(problem)) = job.state else {
        return None;
    };
    if !is_visible {
        return Some("a queue that you may not see has not stored it".to_owned());
    }
    let predicate = match problem {
        NoRoute => "does not exist",
        Storage => "has not answered, or is out of memory or storage",
        Refused | RouteTooCostly | Cycle | Limit | QueueDeleted | CancelledBatch => {
            "is full or refuses the job"
        }
    };
    Some(format!("the queue {} {predicate}", quoted(&job.queue)))
}
