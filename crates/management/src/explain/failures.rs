//! The rules and sentences for failing types, lost workers, missing handlers and outages. The
//! attention list uses them too.

use tanda_api::attention::AttentionSubject;
use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::manage::failures::FailureReport;
use tanda_model::manage::outcomes::Streak;
use tanda_text::counted;

use super::{
    Draft, Facts,
    series::{RARE_THRESHOLDS, expects_failures, lasts, span_ms},
    text::{Commands, key_flag, quoted},
};

/// A job can wait an hour for its next attempt, and that attempt can take as long.
const LOST_THRESHOLDS: u64 = 2 * RARE_THRESHOLDS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    LostWorkers,
    MissingHandler { other_types: u64 },
    FailingType { other_types: u64 },
}

/// A cause that needs attention.
pub(crate) struct Fault {
    pub(crate) kind: FaultKind,
    pub(crate) streak: Streak,
    pub(crate) subject: AttentionSubject,
}

/// The sentences about one fault. Any part of its subject may be hidden.
pub(crate) struct FaultText<'a> {
    pub(crate) kind: FaultKind,
    pub(crate) count: u64,
    pub(crate) subject: &'a AttentionSubject,
    pub(crate) queue: &'a str,
    pub(crate) commands: Commands<'a>,
}

impl FaultKind {
    pub(crate) const fn code(self) -> &'static str {
        match self {
            Self::LostWorkers => "worker_lost",
            Self::MissingHandler { .. } => "missing_handler",
            Self::FailingType { .. } => "failing_type",
        }
    }
}

impl Fault {
    /// At most one fault of each kind.
    pub(crate) fn all(report: &FailureReport, threshold_ms: u64) -> Vec<Self> {
        let all = [
            Self::lost_workers(report, threshold_ms),
            Self::missing_handler(report, threshold_ms),
            Self::failing_type(report, threshold_ms),
        ];
        all.into_iter().flatten().collect()
    }

    fn lost_workers(report: &FailureReport, threshold_ms: u64) -> Option<Self> {
        let job = report.lost_workers.as_ref()?;
        let mut fault = Self::new(FaultKind::LostWorkers, job.streak, job.job_type.as_deref());
        fault.subject.fairness_key = Some(job.tenant.clone()).filter(|it| !it.is_empty());
        (job.streak.last_ago_ms <= LOST_THRESHOLDS * threshold_ms).then_some(fault)
    }

    /// The postponements of a short deployment do not span the threshold.
    fn missing_handler(report: &FailureReport, threshold_ms: u64) -> Option<Self> {
        let all = report.missing_handlers.iter();
        let all = all.filter(|it| span_ms(it.streak) >= threshold_ms);
        let worst = all.clone().max_by_key(|it| it.streak.failures)?;
        let other_types = all.count() as u64 - 1;
        let kind = FaultKind::MissingHandler { other_types };
        let (job_type, argument) = worst.parts();
        let mut fault = Self::new(kind, worst.streak, Some(job_type));
        fault.subject.argument = argument.map(str::to_owned);
        Some(fault)
    }

    fn failing_type(report: &FailureReport, threshold_ms: u64) -> Option<Self> {
        let lost = report.lost_workers.as_ref().map(|it| it.streak.message);
        let all = report.failing_types.iter().filter(|it| {
            Some(it.streak.message) != lost && lasts(it.streak, it.may_retry, threshold_ms)
        });
        let worst = all.clone().max_by_key(|it| it.streak.failures)?;
        let other_types = all.count() as u64 - 1;
        let kind = FaultKind::FailingType { other_types };
        let mut fault = Self::new(kind, worst.streak, Some(&worst.name));
        fault.subject.error = Some(worst.error.clone()).filter(|it| !it.is_empty());
        Some(fault)
    }

    fn new(kind: FaultKind, streak: Streak, job_type: Option<&str>) -> Self {
        let subject = AttentionSubject {
            message_id: Some(streak.message.to_string()),
            job_type: job_type.map(str::to_owned),
            ..AttentionSubject::default()
        };
        Self {
            kind,
            streak,
            subject,
        }
    }
}

impl FaultText<'_> {
    pub(crate) fn cause(&self) -> String {
        let job_type = self.subject.job_type.as_deref().map(quoted);
        let of_type = job_type.as_ref().map(|it| format!(" of type {it}"));
        let job_type = job_type.map_or_else(|| "one type".to_owned(), |it| format!("type {it}"));
        let others = |count| match count {
            0 => String::new(),
            _ => format!(" The same applies to {}.", counted(count, "other type")),
        };
        match self.kind {
            FaultKind::LostWorkers => format!(
                "{}{} has lost its worker {}, so it may be what crashes them.",
                (self.subject.message_id.as_ref())
                    .map_or_else(|| "A job".to_owned(), |it| format!("Job {it}")),
                of_type.unwrap_or_default(),
                counted(self.count, "time"),
            ),
            FaultKind::MissingHandler { other_types } if let Some(it) = &self.subject.argument => {
                format!(
                    "The workers do not know the argument {} of {job_type}, and keep postponing \
                     the jobs that have it.{}",
                    quoted(it),
                    others(other_types),
                )
            }
            FaultKind::MissingHandler { other_types } => format!(
                "The workers have no handler for jobs of {job_type}, and keep postponing them.{}",
                others(other_types),
            ),
            FaultKind::FailingType { other_types } => format!(
                "The last {} of {job_type} have failed, while other jobs succeed.{}{}",
                counted(self.count, "attempt"),
                others(other_types),
                latest_error(self.subject.error.as_deref()),
            ),
        }
    }

    pub(crate) fn advice(&self) -> String {
        let show = match self.subject.message_id.as_deref() {
            Some(id) => self.commands.queue("message show", &[self.queue, id], ""),
            None => "`tanda message show`".to_owned(),
        };
        match self.kind {
            FaultKind::LostWorkers => {
                let flag = key_flag(self.subject.fairness_key.as_deref());
                let pause = self.commands.queue("queue pause", &[self.queue], &flag);
                format!(
                    "Read the worker's log, and fix the handler or give the worker more memory. \
                     {show} shows the job. Until then, {pause} protects the workers and keeps \
                     the jobs."
                )
            }
            FaultKind::MissingHandler { .. } if self.subject.argument.is_some() => {
                "Deploy a worker that has the argument, or that lists it among the former \
                 arguments. The jobs wait, and use no attempt."
                    .to_owned()
            }
            FaultKind::MissingHandler { .. } => "Deploy a worker that has the handler, or check \
                 the type's name and queue. The jobs wait, and use no attempt."
                .to_owned(),
            FaultKind::FailingType { .. } => format!(
                "Fix that type's handler, or what it depends on, and then redrive any dead \
                 letters. {show} shows the errors of one job."
            ),
        }
    }

    fn finding(&self) -> Finding {
        let draft = Draft::new(self.kind.code(), Severity::Warning, self.cause());
        let id = self.subject.message_id.as_deref().unwrap_or_default();
        let ends = match self.kind {
            FaultKind::LostWorkers => {
                "The finding ends when a worker answers for the job, or the job leaves the queue."
            }
            FaultKind::MissingHandler { .. } if self.subject.argument.is_some() => {
                "The finding ends a minute after the last postponement."
            }
            FaultKind::MissingHandler { .. } | FaultKind::FailingType { .. } => {
                "The finding ends when a job of the type succeeds."
            }
        };
        let draft = draft.object(ObjectKind::Message, id);
        draft.advice(self.advice()).ends(ends)
    }
}

/// A sentence after a space, or nothing.
pub(crate) fn latest_error(error: Option<&str>) -> String {
    let sentence = error.map(|it| format!(" The latest error is {}.", quoted(it)));
    sentence.unwrap_or_default()
}

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let queue = &*facts.queue.name;
    let faults = Fault::all(facts.failures, facts.threshold_ms);
    let findings = faults.into_iter().map(|mut it| {
        (it.subject.error).take_if(|_| !facts.visibility.can_read(queue));
        let text = FaultText {
            kind: it.kind,
            count: it.streak.failures,
            subject: &it.subject,
            queue,
            commands: facts.commands(),
        };
        text.finding()
    });
    findings.chain(outage(facts)).collect()
}

fn outage(facts: &Facts<'_>) -> Option<Finding> {
    let (queue, outcomes) = (&*facts.queue.name, &facts.jobs.outcomes);
    let streak = facts.failures.streak?;
    let is_failing = lasts(streak, outcomes.retrying > 0, facts.threshold_ms)
        && !expects_failures(outcomes.expectations, streak.failures);
    is_failing.then(|| {
        let cause = format!(
            "The queue's last {} have failed.{}",
            counted(streak.failures, "attempt"),
            latest_error(facts.error_of(streak.message)),
        );
        let id = streak.message.to_string();
        let show = facts.commands().queue("message show", &[queue, &id], "");
        Draft::new("retrying", Severity::Warning, cause)
            .object(ObjectKind::Queue, queue)
            .advice(format!(
                "Fix the worker, or what it depends on. {show} shows the errors of one job."
            ))
            .ends("The finding ends when a job succeeds.")
    })
}
