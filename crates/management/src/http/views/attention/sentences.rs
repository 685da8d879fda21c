//! The cause and the advice of an item. Any part of its subject may be unknown or hidden.

use tanda_api::attention::AttentionSubject;
use tanda_text::{counted, grouped};

use super::costs::CostText;
use crate::explain::{
    cooldowns::CooldownText,
    failures::{FaultKind, FaultText, latest_error},
    job_batches::JobBatchText,
    keys::KeyText,
    losses::LossText,
    schedules,
    starvation::StarvationText,
    text::{Commands, exact_flag, key_flag, key_or, quoted},
};
use crate::http::monitor::attention::{
    condition::{Cause, Condition},
    snapshot::Entry,
    trend::{backlog, unsent},
};

pub(crate) struct Sentences<'a> {
    pub(crate) entry: &'a Entry,
    /// One of the entry's conditions.
    pub(crate) condition: &'a Condition,
    pub(crate) subject: &'a AttentionSubject,
    pub(crate) commands: Commands<'a>,
    /// Whether the caller may see another queue of the virtual host.
    pub(crate) can_see: &'a dyn Fn(&str) -> bool,
}

impl Sentences<'_> {
    pub(crate) fn cause_and_advice(&self) -> (String, String) {
        let depths = &self.entry.depths;
        let waiting = counted(backlog(depths), "job");
        let (queue, commands) = (&*self.entry.queue.name, self.commands);
        let keys = KeyText { queue, commands };
        match self.condition.cause {
            Cause::Unavailable => (
                "The queue's group has no leader.".to_owned(),
                "Run `tanda cluster status`, which shows faults and missing nodes.".to_owned(),
            ),
            Cause::Paused => self.paused(),
            Cause::CoolingDown { keys } => self.cooling_down(keys),
            Cause::ScheduleMissed { schedules } => self.schedule_missed(schedules),
            Cause::FinalJobWaiting { jobs } => self.final_job_waiting(jobs),
            Cause::JobBatchFailed { batches } => self.job_batch_failed(batches),
            Cause::JobBatchIdle { batches } => self.job_batch_idle(batches),
            Cause::PoisonMessage => self.poison_message(),
            Cause::ConsumerNotAcking | Cause::LongJobs => self.consumer_not_acking(),
            Cause::LateAcks => self.late_acks(),
            Cause::SlowTenant { .. } => self.slow_tenant(),
            Cause::DeadLetters => self.dead_letters(),
            Cause::Growing { from } => self.growing(from),
            Cause::Losing {
                loss,
                refusal,
                count,
            } => {
                let text = LossText {
                    loss,
                    refusal,
                    queue,
                    commands,
                };
                (text.cause(count), text.advice())
            }
            Cause::UnmatchedKey => self.unmatched_key(&keys),
            Cause::FailingTenant => self.failing_tenant(&keys),
            Cause::Fault(kind) => self.fault(kind),
            Cause::StarvedTenant => keys.outranked(self.key(), self.held()),
            Cause::InvalidDueTimes { messages } => self.invalid_due_times(messages),
            Cause::Postponed { count } => self.postponed(count),
            Cause::Cost(cause) => CostText {
                queue,
                commands,
                subject: self.subject,
                limit_source: self.condition.limit_source(),
                can_see: self.can_see,
            }
            .of(cause),
            Cause::ThrottleStarvation { .. } => self.starvation(),
            Cause::Backoff { messages } => self.backoff(messages),
            Cause::WaitExceeded => self.wait_exceeded(),
            Cause::NoConsumer => (
                format!("The queue has no consumer, and {waiting} waiting."),
                "Start the application that consumes from it, or set needs-consumer to false."
                    .to_owned(),
            ),
            Cause::NotDelivering => self.with_explain(format!(
                "The queue has {waiting} waiting, but its consumers receive none."
            )),
            Cause::Parked => self.with_explain(format!(
                "Failures of the on_enqueue script hold back {}.",
                counted(depths.parked, "job")
            )),
            Cause::DeadLettersWaiting => self.with_explain(format!(
                "The queue cannot send {} to its dead-letter target.",
                counted(unsent(depths), "job")
            )),
            Cause::Retrying => self.retrying(),
        }
    }

    fn retrying(&self) -> (String, String) {
        let error = latest_error(self.subject.error.as_deref());
        self.with_explain(format!(
            "At least half of the deliveries end without an acknowledgement.{error}"
        ))
    }

    fn failing_tenant(&self, text: &KeyText<'_>) -> (String, String) {
        let id = self.subject.message_id.as_deref();
        text.failing(self.key(), self.held(), id, None)
    }

    fn fault(&self, kind: FaultKind) -> (String, String) {
        let text = FaultText {
            kind,
            count: self.held(),
            subject: self.subject,
            queue: &self.entry.queue.name,
            commands: self.commands,
        };
        (text.cause(), text.advice())
    }

    fn unmatched_key(&self, text: &KeyText<'_>) -> (String, String) {
        match (self.condition.subject.as_ref()).and_then(|it| it.unmatched_key.as_ref()) {
            Some(found) => text.unmatched(found, self.subject.throttle.as_deref()),
            None => self.with_explain("A key of the queue matches no job.".to_owned()),
        }
    }

    fn starvation(&self) -> (String, String) {
        let found = (self.condition.subject.as_ref()).and_then(|it| it.starvation.as_deref());
        // A caller who may not see the throttle may not see its bucket or the tenant either.
        let Some(starvation) = found.filter(|_| self.subject.throttle.is_some()) else {
            return self.with_explain("Jobs wait at a throttle that serves others.".to_owned());
        };
        let text = StarvationText {
            starvation,
            queue: &self.entry.queue.name,
            commands: self.commands,
        };
        (text.cause(), text.advice())
    }

    fn invalid_due_times(&self, messages: u64) -> (String, String) {
        let messages = counted(messages, "job");
        let show = self.command("queue show", None, "");
        (
            format!("The due-header had an invalid time in {messages}, and so caused no delay."),
            format!("Have the publisher send ISO 8601 or a Unix time. {show} names the header."),
        )
    }

    fn postponed(&self, count: u64) -> (String, String) {
        let id = self.subject.message_id.as_deref();
        let message = id.map_or_else(|| "A job".to_owned(), |it| format!("Job {it}"));
        let count = grouped(count);
        let update = self.command("queue update", None, " --message-ttl DURATION");
        (
            format!("{message} has been postponed {count} times, and no TTL ends that."),
            format!(
                "Fix what the job waits for, or cancel it. {update} limits how long \
                 any job of the queue waits."
            ),
        )
    }

    fn backoff(&self, messages: u64) -> (String, String) {
        let peek = self.command("queue peek", None, "");
        (
            format!(
                "Most recent jobs have failed, and {} wait for a retry.{}",
                counted(messages, "job"),
                latest_error(self.subject.error.as_deref()),
            ),
            format!(
                "Fix the consumer. {peek} lists the jobs; `tanda message show` shows the \
                 errors of one, and `tanda message release` retries it at once."
            ),
        )
    }

    fn wait_exceeded(&self) -> (String, String) {
        let explain = self.command("queue explain", None, "");
        let waiter = match (self.subject.message_id.as_deref(), self.key()) {
            (Some(id), _) => format!("The ordering group behind job {id}"),
            (None, Some(key)) => format!("A job of tenant {}", quoted(key)),
            (None, None) => "A job".to_owned(),
        };
        let remedy = match self.entry.depths {
            _ if self.subject.message_id.is_some() => "Release or cancel that job.",
            it if it.throttled > it.ready => "Raise the throttle's limit, or max-wait.",
            _ => "Start more consumers, or raise max-wait.",
        };
        (
            format!("{waiter} has waited longer than max-wait."),
            format!("{remedy} {explain} shows what holds the jobs back."),
        )
    }

    fn paused(&self) -> (String, String) {
        let held = counted(self.held(), "job");
        if self.subject.pause.is_none() {
            return self.with_explain(format!("A pause holds back {held}."));
        }
        (
            format!(
                "{} is paused, with {held} waiting.",
                key_or(self.key(), "The queue")
            ),
            self.commands.end_pause(&self.entry.queue.name, self.key()),
        )
    }

    fn cooling_down(&self, keys: u64) -> (String, String) {
        let Some((key, cooldown)) = self.key().zip(self.subject.cooldown.as_ref()) else {
            let keys = counted(keys, "tenant");
            return self.with_explain(format!("A cooldown stops {keys}."));
        };
        let text = CooldownText { key, cooldown };
        let mut cause = format!("{} {}", text.cause(), text.ends());
        if keys > 1 {
            cause.push_str(&format!(
                " A cooldown stops {}.",
                counted(keys - 1, "more tenant")
            ));
        }
        (cause, text.advice(self.commands, &self.entry.queue.name))
    }

    fn schedule_missed(&self, count: u64) -> (String, String) {
        let subject = (self.condition.subject.as_ref()).filter(|_| self.subject.schedule.is_some());
        let report = subject.and_then(|it| it.schedule.as_deref());
        let queue = &self.entry.queue.name;
        let sentences =
            report.and_then(|it| schedules::cause_and_advice(it, count, self.commands, queue));
        sentences.unwrap_or_else(|| {
            let list = self.command("schedule list", None, " --missed");
            let count = counted(count, "schedule");
            (
                format!("The queue has {count} that did not store a job."),
                format!("{list} shows the causes."),
            )
        })
    }

    fn final_job_waiting(&self, jobs: u64) -> (String, String) {
        match self.job_batch() {
            Some(text) => text.final_job_waiting(jobs, self.can_see),
            None => self.with_explain("The final job of a batch waits for its queue.".to_owned()),
        }
    }

    fn job_batch_failed(&self, batches: u64) -> (String, String) {
        match self.job_batch() {
            Some(text) => text.failed(batches),
            None => self.with_explain("A batch has failed, and has no final job.".to_owned()),
        }
    }

    fn job_batch_idle(&self, batches: u64) -> (String, String) {
        match self.job_batch() {
            Some(text) => text.idle(batches),
            None => self.with_explain("A batch has no pending job, and is still open.".to_owned()),
        }
    }

    fn job_batch(&self) -> Option<JobBatchText<'_>> {
        let visible = (self.condition.subject.as_ref()).filter(|_| self.subject.batch.is_some());
        Some(JobBatchText {
            batch: visible?.job_batch.as_deref()?,
            queue: &self.entry.queue.name,
            commands: self.commands,
        })
    }

    fn poison_message(&self) -> (String, String) {
        let held = counted(self.held(), "job");
        let rest = format!("has failed, and holds back {held} of its ordering group.");
        let Some(id) = self.subject.message_id.as_deref() else {
            return self.with_explain(format!("A job {rest}"));
        };
        let show = self.command("message show", Some(id), "");
        (
            format!("Job {id} {rest}"),
            format!("{show} shows its errors. Fix the consumer, or cancel the job."),
        )
    }

    fn consumer_not_acking(&self) -> (String, String) {
        let (cause, advice) = self.unacknowledged();
        if !self
            .condition
            .subject
            .as_ref()
            .is_some_and(|it| it.has_future_eta)
        {
            return (cause, advice);
        }
        let update = self.command("queue update", None, " --due-header eta");
        (
            format!("{cause} The oldest has a future eta, until which a Celery worker holds it."),
            format!("{update} keeps new tasks in the broker until they are due."),
        )
    }

    fn unacknowledged(&self) -> (String, String) {
        let (subject, held) = (self.subject, counted(self.held(), "job"));
        let Some(tag) = subject.consumer.as_deref().map(quoted) else {
            return self.with_explain(format!("Consumers have not acknowledged {held}."));
        };
        let client = subject
            .client_name
            .as_deref()
            .or(subject.connection.as_deref());
        let client = client
            .map(|it| format!(" of connection {}", quoted(it)))
            .unwrap_or_default();
        let blocked = self
            .key()
            .map(|it| format!(" One of them holds tenant {} at its limit.", quoted(it)));
        let update = self.command("queue update", None, " --max-wait DURATION");
        (
            format!(
                "Consumer {tag}{client} has not acknowledged {held}.{}",
                blocked.unwrap_or_default()
            ),
            format!(
                "If that client hangs, restart it or close its connection. If its jobs take this \
                 long, {update} allows them more time."
            ),
        )
    }

    fn late_acks(&self) -> (String, String) {
        let subject = self.subject;
        let tag = subject.consumer.as_deref().map(quoted);
        let consumer = tag.map_or_else(|| "A consumer".to_owned(), |it| format!("Consumer {it}"));
        let client = subject
            .client_name
            .as_deref()
            .or(subject.connection.as_deref());
        let client = client.map_or_else(String::new, |it| format!(" of connection {}", quoted(it)));
        let update = self.command("queue update", None, " --fairness deliveries");
        (
            format!(
                "{consumer}{client} acknowledges jobs in groups, so time fairness cannot measure \
                 how long each has run."
            ),
            format!(
                "Have it acknowledge each job when that job ends. Otherwise {update} shares \
                 deliveries instead of time."
            ),
        )
    }

    fn slow_tenant(&self) -> (String, String) {
        let leases = self.entry.depths.unacked.max(self.held());
        let cause = format!(
            "{} holds {} of the {} in flight, while other tenants wait.",
            key_or(self.key(), "One tenant"),
            grouped(self.held()),
            counted(leases, "job"),
        );
        if self.subject.fairness_key.is_none() {
            return self.with_explain(cause);
        }
        let limit = self.command(
            "queue limit",
            Some(&(leases / 2).to_string()),
            &key_flag(self.key()),
        );
        (
            cause,
            format!("{limit} leaves half of the workers to the other tenants."),
        )
    }

    fn dead_letters(&self) -> (String, String) {
        let count = counted(self.held(), "dead letter");
        let source = self.subject.source_queue.as_deref();
        let source = source.map(|it| format!(", most recently from {}", quoted(it)));
        let exact = exact_flag(&self.entry.queue.name);
        let groups = self.command("queue dead-letters", None, exact);
        let mut cause = format!("The queue holds {count}{}.", source.unwrap_or_default());
        if self.entry.depths.delayed > 0 {
            let delayed = counted(self.entry.depths.delayed, "delayed job");
            cause.push_str(&format!(
                " That includes {delayed}, which no consumer receives yet."
            ));
        }
        (
            cause,
            format!("{groups} groups them by error. Redrive them once the cause is fixed."),
        )
    }

    fn growing(&self, from: u64) -> (String, String) {
        let (from, to) = (grouped(from), grouped(backlog(&self.entry.depths)));
        let cause = format!("The backlog has grown from {from} to {to} jobs.");
        self.with_explain(match self.subject.throttle.as_deref() {
            Some(name) => format!("{cause} Throttle {} limits the deliveries.", quoted(name)),
            None => cause,
        })
    }

    fn with_explain(&self, cause: String) -> (String, String) {
        let explain = self.command("queue explain", None, "");
        (cause, format!("{explain} shows the details."))
    }

    fn command(&self, verb: &str, argument: Option<&str>, flags: &str) -> String {
        let arguments: Vec<_> = [&*self.entry.queue.name]
            .into_iter()
            .chain(argument)
            .collect();
        self.commands.queue(verb, &arguments, flags)
    }

    fn held(&self) -> u64 {
        let subject = self.condition.subject.as_ref();
        subject.map_or(self.entry.depths.unacked, |it| it.messages)
    }

    fn key(&self) -> Option<&str> {
        self.subject.fairness_key.as_deref()
    }
}
