//! The cause and the advice for a queue that does not count costs as intended.

use tanda_api::attention::AttentionSubject;
use tanda_text::{counted, grouped};

use crate::explain::text::{Commands, quoted};
use crate::http::monitor::attention::condition::CostCause;

pub(super) struct CostText<'a> {
    pub(super) queue: &'a str,
    pub(super) commands: Commands<'a>,
    pub(super) subject: &'a AttentionSubject,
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
            CostCause::Conflict => (
                format!(
                    "The queue delivers nothing, because the declarations of {throttle} have \
                     different values of counts."
                ),
                "Give the throttles different names, or the same value of counts.".to_owned(),
            ),
            CostCause::Missing { deliveries } => self.charged_one(deliveries, "missing"),
            CostCause::Invalid { deliveries } => self.charged_one(deliveries, "invalid"),
            CostCause::Oversized { deliveries, cost } => (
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

    fn charged_one(&self, deliveries: u64, problem: &str) -> (String, String) {
        let jobs = counted(deliveries, "job");
        let show = self.command("queue show", "");
        (
            format!("The queue has delivered {jobs} whose cost was {problem}, and counted as 1."),
            format!("Have the publisher send a whole number from 0. {show} names the cost-header."),
        )
    }

    fn command(&self, verb: &str, flags: &str) -> String {
        self.commands.queue(verb, &[self.queue], flags)
    }
}
