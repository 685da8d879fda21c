//! The finding about a queue or tenant that is starved at a throttle.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::throttle::faults::{Starvation, StarvationCause};
use tanda_text::durations::{exact, rough};

use super::{
    Draft, Facts,
    text::{Commands, quoted},
};

/// The sentences about one starvation, which the attention list uses too.
pub(crate) struct StarvationText<'a> {
    pub(crate) starvation: &'a Starvation,
    pub(crate) queue: &'a str,
    pub(crate) commands: Commands<'a>,
}

impl StarvationText<'_> {
    pub(crate) fn cause(&self) -> String {
        let it = self.starvation;
        let subject = match it.tenant.as_deref() {
            None => "The queue is".to_owned(),
            Some("") => "The jobs without a tenant are".to_owned(),
            Some(tenant) => format!("Tenant {} is", quoted(tenant)),
        };
        let values: Vec<_> = it.bucket.iter().map(|it| quoted(it)).collect();
        let bucket = match values.is_empty() {
            true => "the bucket".to_owned(),
            false => format!("the bucket for {}", values.join(", ")),
        };
        let reason = match it.cause {
            StarvationCause::BusyWorkers => {
                "No worker of the queue was free when the bucket had capacity."
            }
            StarvationCause::Competition => {
                "Other queues, other tenants or jobs with a higher priority get the capacity first."
            }
        };
        format!(
            "{subject} starved at throttle {}, whose window is {}. A job has waited {} while \
             {bucket} served others. {reason}",
            quoted(&it.throttle),
            exact(it.window_ms),
            rough(it.waited_ms),
        )
    }

    pub(crate) fn advice(&self) -> String {
        match self.starvation.cause {
            StarvationCause::BusyWorkers => format!(
                "Add workers to the queue. {} shows the jobs that keep its workers busy.",
                self.commands.queue("message running", &[self.queue], "")
            ),
            StarvationCause::Competition => "Raise the limit with `tanda throttle limit`, or send \
                 the competing jobs more slowly or with a lower priority."
                .to_owned(),
        }
    }

    fn finding(&self) -> Finding {
        let ends = match self.starvation.cause {
            StarvationCause::BusyWorkers => "The job waits for a free worker and for capacity.",
            StarvationCause::Competition => "The job waits until those ahead of it are served.",
        };
        Draft::new("throttle_starvation", Severity::Warning, self.cause())
            .object(ObjectKind::Throttle, &self.starvation.throttle)
            .advice(self.advice())
            .ends(ends)
    }
}

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let text = facts.starvation.map(|starvation| StarvationText {
        starvation,
        queue: &facts.queue.name,
        commands: facts.commands(),
    });
    text.iter().map(StarvationText::finding).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn starved_queue() -> Starvation {
        Starvation {
            throttle: "api".to_owned(),
            bucket: Vec::new(),
            tenant: None,
            waited_ms: 45_000,
            window_ms: 1000,
            cause: StarvationCause::BusyWorkers,
        }
    }

    fn finding(starvation: &Starvation) -> Value {
        let text = StarvationText {
            starvation,
            queue: "mail out",
            commands: Commands {
                vhost: "eu",
                is_default_vhost: false,
            },
        };
        serde_json::to_value(text.finding()).unwrap()
    }

    #[test]
    fn a_queue_with_busy_workers_is_told_to_add_workers() {
        let expected = json!({
            "code": "throttle_starvation",
            "severity": "warning",
            "cause": "The queue is starved at throttle \"api\", whose window is 1s. A job has \
                waited 45.0 s while the bucket served others. No worker of the queue was free \
                when the bucket had capacity.",
            "object": {"kind": "throttle", "name": "api"},
            "ends": "The job waits for a free worker and for capacity.",
            "ends_at_ms": null,
            "advice": "Add workers to the queue. `tanda message running 'mail out' --vhost eu` \
                shows the jobs that keep its workers busy.",
        });
        assert_eq!(finding(&starved_queue()), expected);
    }

    #[test]
    fn names_from_clients_are_escaped_and_stay_out_of_the_advice() {
        let found = finding(&Starvation {
            throttle: "`api`\n".to_owned(),
            bucket: vec!["eu".to_owned(), "\x1b[2J".to_owned()],
            tenant: Some("acme\x1b".to_owned()),
            cause: StarvationCause::Competition,
            ..starved_queue()
        });
        let cause = found["cause"].as_str().unwrap();
        assert!(cause.starts_with(r#"Tenant "acme\u{1b}" is starved"#));
        assert!(cause.contains(r#"the bucket for "eu", "\u{1b}[2J" served others. Other queues"#));
        assert!(!cause.contains(char::is_control), "{cause}");
        let advice = found["advice"].as_str().unwrap();
        assert!(advice.starts_with("Raise the limit") && !advice.contains("api"));
    }
}
