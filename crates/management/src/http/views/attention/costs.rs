//! The cause and the advice for a queue that does not count costs or apply throttles as intended.

use tanda_api::attention::AttentionSubject;
use tanda_model::ThrottleLimit;
use tanda_text::{counted, durations, grouped};

use crate::explain::text::{Commands, quoted};
use crate::http::monitor::attention::condition::{CostCause, LimitSource};

pub(super) struct CostText<'a> {
    pub(super) queue: &'a str,
    pub(super) commands: Commands<'a>,
    pub(super) subject: &'a AttentionSubject,
    pub(super) limit_source: Option<&'a LimitSource>,
    /// Whether the caller may see another queue of the virtual host.
    pub(super) can_see: &'a dyn Fn(&str) -> bool,
}

impl CostText<'_> {
    pub(super) fn of(&self, cause: CostCause) -> (String, String) {
        let throttle = (self.subject.throttle.as_deref()).map_or_else(
            || "a throttle".to_owned(),
            |it| format!("throttle {}", quoted(it)),
        );
        match cause {
            CostCause::NoHeader => (
                "The queue counts costs but has no cost-header, so every job costs 1.".to_owned(),
                format!(
                    "Name the header in the policy, or run {}.",
                    self.command("queue update", " --cost-header NAME")
                ),
            ),
            CostCause::Conflict => Self::conflict(&throttle, "value of counts"),
            CostCause::KeyConflict => Self::conflict(&throttle, "key"),
            CostCause::OutOfBuckets => (
                format!(
                    "Jobs wait because the buckets of {throttle} fill their part of memory.limit."
                ),
                "Raise memory.limit, or shorten the longest window of the throttle and its \
                 overrides. Until then, the jobs wait for older buckets to expire."
                    .to_owned(),
            ),
            CostCause::AboveLimitWaiting { cost, limit } => self.waiting(&throttle, cost, limit),
            CostCause::Missing { deliveries } => self.charged_one(deliveries, "missing"),
            CostCause::Invalid { deliveries } => self.charged_one(deliveries, "invalid"),
            CostCause::AboveLimit { deliveries, cost } => (
                format!(
                    "The queue has delivered {} whose cost exceeded a whole limit. The last one \
                     cost {}, which is more than {throttle} allows.",
                    counted(deliveries, "job"),
                    grouped(cost.into())
                ),
                "Split such jobs, or raise the limit.".to_owned(),
            ),
        }
    }

    fn conflict(throttle: &str, field: &str) -> (String, String) {
        (
            format!(
                "Not all declarations of {throttle} have the same {field}. Those that differ \
                 have separate buckets, so together they can exceed the limit."
            ),
            format!(
                "Give them the same {field}, or different names. `tanda throttle list` shows them."
            ),
        )
    }

    fn waiting(&self, throttle: &str, cost: u32, limit: ThrottleLimit) -> (String, String) {
        let id = self.subject.message_id.as_deref();
        let job = id.map_or_else(|| "A job".to_owned(), |it| format!("Job {it}"));
        let (reason, remedy) = self.reason_to_wait();
        (
            format!(
                "{job} costs {}, but {throttle} allows {} in {}. It waits in queue {} because \
                 {reason}.",
                grouped(cost.into()),
                grouped(limit.max_deliveries),
                durations::exact(limit.window_ms),
                quoted(self.queue)
            ),
            format!(
                "{remedy}, or send the job again in smaller parts. {} removes it.",
                (self.commands).queue("message cancel", &[self.queue, id.unwrap_or("ID")], "")
            ),
        )
    }

    /// Why a job above a limit is not dead-lettered, and the start of the advice.
    fn reason_to_wait(&self) -> (String, &'static str) {
        const OF_OTHER_QUEUE: &str = "Give both queues the same limit";
        match self.limit_source {
            Some(LimitSource::Own) => (
                "it has no dead-letter target, it is already a dead letter, or the disk is full"
                    .to_owned(),
                "Raise the limit, set a dead-letter queue, free disk space",
            ),
            Some(LimitSource::Queue(other)) if (self.can_see)(other) => (
                format!("queue {} declares that limit", quoted(other)),
                OF_OTHER_QUEUE,
            ),
            Some(LimitSource::Queue(_)) => (
                "a queue that you may not see declares that limit".to_owned(),
                OF_OTHER_QUEUE,
            ),
            None => (
                "the limit is not the queue's own, or the queue cannot dead-letter it".to_owned(),
                "Raise the limit in every queue and consumer that declares it",
            ),
        }
    }

    fn charged_one(&self, deliveries: u64, problem: &str) -> (String, String) {
        let jobs = counted(deliveries, "job");
        let show = self.command("queue show", "");
        (
            format!("The queue has delivered {jobs} whose cost was {problem}, and counted as 1."),
            format!("Have the publisher send a number from 0. {show} names the cost-header."),
        )
    }

    fn command(&self, verb: &str, flags: &str) -> String {
        self.commands.queue(verb, &[self.queue], flags)
    }
}
