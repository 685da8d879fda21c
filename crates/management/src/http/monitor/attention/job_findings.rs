//! Finds the responsible fairness key in a leader's report of a queue's jobs.

use tanda_api::attention::AttentionSubject;
use tanda_model::{
    Millis,
    manage::failures::STREAK_MIN,
    manage::outcomes::{JobReport, KeyJobs, RunningJob, Streak, Wait},
};

use super::{
    condition::{Cause, Condition},
    job_trend::{BACKOFF_MESSAGES_MIN, Delays, JobTrend},
};
use crate::explain::series::{RARE_THRESHOLDS, continues, expects_failures, span_ms};

pub(super) struct JobFindings<'a> {
    pub(super) report: &'a JobReport,
    pub(super) trend: &'a JobTrend,
    pub(super) threshold_ms: u64,
    /// The time of the sample that the report follows.
    pub(super) now: Millis,
}

impl JobFindings<'_> {
    /// The key with the most failures in a row. If no other key succeeds, the whole queue fails.
    pub(super) fn failing(&self) -> Option<Condition> {
        let keys = self.report.keys.iter();
        let streaks = keys.filter_map(|it| Some((it, it.streak?)));
        let failing = streaks.filter(|(key, streak)| self.is_failing(key, *streak));
        let (key, streak) = failing.max_by_key(|(_, it)| it.failures)?;
        let since = self.ago(streak.first_ago_ms);
        if !self.report.others_succeed(streak) {
            // A short burst that leaves a backlog of retries belongs to the rule for backoffs.
            let is_burst = span_ms(streak) < self.threshold_ms
                && self.report.outcomes.retrying >= BACKOFF_MESSAGES_MIN;
            return (!is_burst).then(|| Cause::Retrying.since(since));
        }
        let names = AttentionSubject {
            fairness_key: Some(key.key.clone()),
            message_id: Some(streak.message.to_string()),
            ..AttentionSubject::default()
        };
        Some(
            Cause::FailingTenant
                .since(since)
                .about(names, streak.failures),
        )
    }

    fn is_failing(&self, key: &KeyJobs, streak: Streak) -> bool {
        let continues = continues(streak, self.threshold_ms)
            && !expects_failures(self.trend.expectations, streak.failures);
        // The retries may be another key's, so an old streak proves nothing.
        let is_in_backoff = key.messages > 0
            && self.report.outcomes.retrying > 0
            && streak.last_ago_ms <= RARE_THRESHOLDS * self.threshold_ms;
        streak.failures >= STREAK_MIN && (continues || is_in_backoff)
    }

    /// The key may have waited for other reasons before `previous` first found a priority.
    pub(super) fn starved(&self, previous: Option<&Condition>) -> Option<Condition> {
        let wait = self.report.outranked.as_ref()?;
        let since = previous.map_or(self.now, |it| it.since.max(self.ago(wait.waited_ms)));
        Some(about(Cause::StarvedTenant.since(since), wait))
    }

    /// The message that has been due for longest, if the queue has a `max-wait`.
    pub(super) fn longest_wait(&self) -> Option<Condition> {
        self.trend.expectations.max_wait_ms?;
        let wait = self.report.longest_wait.as_ref()?;
        let since = self.ago(wait.waited_ms).max(self.trend.no_backlog_at);
        let condition = Cause::WaitExceeded.since(since);
        Some(match wait.key.is_empty() {
            true => condition,
            false => about(condition, wait),
        })
    }

    /// An overdue job that holds its key at the limit.
    pub(super) fn blocking(&self) -> Option<&RunningJob> {
        let job = self.report.blocking_job.as_ref()?;
        (job.age_ms >= self.job_ms_max(Some(job), Delays::Messages)).then_some(job)
    }

    /// A tenant's long jobs are usual for it, however many short ones the other tenants have.
    pub(super) fn job_ms_max(&self, job: Option<&RunningJob>, delays: Delays) -> u64 {
        let own_ms = job.and_then(|it| self.report.key(&it.key)?.jobs.usual_ms);
        let limit_ms = self.trend.job_ms_max(delays, self.threshold_ms);
        limit_ms.max(JobTrend::tolerated_ms(own_ms.unwrap_or(0)))
    }

    const fn ago(&self, ms: u64) -> Millis {
        Millis(self.now.0.saturating_sub(ms))
    }
}

fn about(condition: Condition, wait: &Wait) -> Condition {
    let names = AttentionSubject {
        fairness_key: Some(wait.key.clone()),
        ..AttentionSubject::default()
    };
    condition.about(names, wait.messages)
}
