//! Findings about one fairness key in one queue, for the report of a tenant.

use tanda_api::{
    controls::Cooldown,
    explain::{Finding, ObjectKind, Severity},
    tenant::TenantControls,
};
use tanda_model::{
    Millis,
    manage::{
        controls::PauseReport,
        tenant::{Backlog, TenantSample},
    },
};
use tanda_text::{ahead, counted, durations::rough, grouped};

use super::{
    Draft,
    controls::LIMIT_ENDS,
    cooldowns::CooldownText,
    dead_letters::{STORED_ENDS, because},
    text::{Commands, exact_flag, key_flag, quoted},
};

pub(crate) struct TenantFindings<'a> {
    pub(crate) key: &'a str,
    pub(crate) sample: &'a TenantSample,
    pub(crate) backlog: &'a Backlog,
    pub(crate) commands: Commands<'a>,
    pub(crate) now: Millis,
}

impl TenantFindings<'_> {
    /// `controls` is `None` for a caller who may not inspect the queue.
    pub(crate) fn all(&self, controls: Option<&TenantControls>) -> Vec<Finding> {
        let mut all = match controls {
            _ if self.backlog.waiting() == 0 => Vec::new(),
            _ if self.backlog.is_dead => vec![self.dead_letters()],
            Some(controls) => self.of_waiting(controls),
            None => Vec::new(),
        };
        all.extend(self.missed_schedules());
        all.extend(self.waiting_final_jobs());
        all
    }

    fn of_waiting(&self, controls: &TenantControls) -> Vec<Finding> {
        let holds = [
            self.backlog.queue_pause.map(|it| self.paused(it, None)),
            self.sample.pause.map(|it| self.paused(it, Some(self.key))),
            controls.cooldown.as_ref().map(|it| self.cooling_down(it)),
            self.no_consumer(),
            self.at_limit(),
        ];
        let mut all: Vec<_> = holds.into_iter().flatten().collect();
        if all.is_empty() {
            all.extend(self.ready());
        }
        let others = [self.throttled(), self.not_ready(), self.settling()];
        all.extend(others.into_iter().flatten());
        all
    }

    fn paused(&self, pause: PauseReport, key: Option<&str>) -> Finding {
        let subject = key.map_or("whole queue", |_| "tenant");
        let cause = format!("The {subject} was paused {} ago.", rough(pause.elapsed_ms));
        let end = pause.remaining_ms.map(|ms| self.now.after_ms(ms));
        let when = end.map_or_else(|| "only with a resume".into(), |at| ahead(at.0, self.now.0));
        self.draft("paused", Severity::Warning, cause)
            .advice(self.commands.end_pause(&self.sample.name, key))
            .ends_at(end)
            .ends(format!("The pause ends {when}."))
    }

    fn cooling_down(&self, cooldown: &Cooldown) -> Finding {
        let key = self.key;
        let text = CooldownText { key, cooldown };
        self.draft("cooling_down", Severity::Warning, text.cause())
            .advice(text.advice(self.commands, &self.sample.name))
            .ends_at((cooldown.remaining_ms > 0).then(|| self.now.after_ms(cooldown.remaining_ms)))
            .ends(text.ends())
    }

    fn no_consumer(&self) -> Option<Finding> {
        (self.backlog.consumers == 0).then(|| {
            self.draft(
                "no_consumer",
                Severity::Warning,
                "The queue has no consumer.",
            )
            .ends("Delivery starts when a consumer subscribes.")
        })
    }

    fn at_limit(&self) -> Option<Finding> {
        let backlog = self.backlog;
        let own = (self.sample.max_in_flight).filter(|it| backlog.in_flight >= u64::from(*it));
        let subject = own.map_or("queue", |_| "tenant");
        let max = grouped(own.or(backlog.reached_max_in_flight)?.into());
        let cause = format!("The {subject} has reached its limit of {max} in flight.");
        let draft = self.draft("in_flight_limit", Severity::Info, cause);
        (backlog.ready > 0).then(|| draft.ends(LIMIT_ENDS))
    }

    fn ready(&self) -> Option<Finding> {
        let draft = self.waiting("ready", self.backlog.ready, "a turn at a free consumer")?;
        let explain = self.command("queue explain", "");
        let draft = draft.advice(format!("{explain} shows what the consumers are doing."));
        Some(draft.ends("The queue's tenants take turns."))
    }

    fn throttled(&self) -> Option<Finding> {
        let names: Vec<_> = (self.backlog.throttles.iter())
            .map(|it| format!("throttle {}", quoted(it)))
            .collect();
        let cause = match names.is_empty() {
            true => "a throttle".to_owned(),
            false => names.join(" or "),
        };
        let draft = self.waiting("throttled", self.backlog.throttled, &cause)?;
        Some(draft.ends("Each job is delivered when its bucket has capacity."))
    }

    /// A lane does not count these states apart, so this names those that occur in the queue.
    fn not_ready(&self) -> Option<Finding> {
        let backlog = self.backlog;
        let causes = [
            (backlog.has_delayed, "a delay or retry"),
            (
                backlog.has_behind,
                "an earlier job of the same ordering group",
            ),
            (backlog.has_parked, "the on-enqueue script"),
        ];
        let mut causes: Vec<_> = causes.iter().filter(|it| it.0).map(|it| it.1).collect();
        if causes.is_empty() {
            causes.push("a throttle or a redrive");
        }
        let draft = self.waiting("not_ready", backlog.not_ready, &causes.join(", or for "))?;
        let peek = self.command("queue peek", &key_flag(Some(self.key)));
        let draft = draft.advice(format!("{peek} shows the state of each job."));
        Some(draft.ends("Each job becomes ready when its wait ends."))
    }

    fn settling(&self) -> Option<Finding> {
        let cause = "a dead-letter target or the on-failure script";
        let draft = self.waiting("settling", self.backlog.settling, cause)?;
        let explain = self.command("queue explain", "");
        let draft = draft.advice(format!("If this lasts, {explain} shows the cause."));
        Some(draft.ends("The broker keeps each job until that step succeeds."))
    }

    fn dead_letters(&self) -> Finding {
        let count = counted(self.backlog.waiting(), "dead letter");
        let mut cause = format!("The tenant has {count}.");
        if let Some(it) = &self.backlog.cause {
            cause.push_str(&format!(
                " The oldest was dead-lettered {}.",
                because(it.reason)
            ));
            cause
                .extend((it.error.iter()).map(|it| format!(" Its last error was {}.", quoted(it))));
        }
        let key = key_flag(Some(self.key));
        let peek = self.command("queue peek", &key);
        let redrive = self.command(
            "redrive",
            &format!("{}{key} --dry-run", exact_flag(&self.sample.name)),
        );
        self.draft("dead_letters", Severity::Warning, cause)
            .advice(format!(
                "{peek} lists them, and {redrive} previews a redrive."
            ))
            .ends(STORED_ENDS)
    }

    fn missed_schedules(&self) -> Option<Finding> {
        let missed = self.sample.schedules.missed;
        let count = counted(missed, "schedule");
        let cause = format!("The tenant has {count} with a missed occurrence.");
        (missed > 0).then(|| {
            let list = self.command("schedule list", &key_flag(Some(self.key)));
            self.draft("schedule_missed", Severity::Warning, cause)
                .advice(format!("{list} lists its schedules."))
                .ends("The warning ends when the schedule stores a job, or is paused.")
        })
    }

    fn waiting_final_jobs(&self) -> Option<Finding> {
        let waiting = self.sample.job_batches.waiting_final_jobs;
        (waiting > 0).then(|| {
            let jobs = counted(waiting, "final job");
            let cause = format!("The tenant has {jobs} waiting to be stored.");
            let explain = self.command("queue explain", "");
            self.draft("final_job_waiting", Severity::Warning, cause)
                .advice(format!("{explain} shows why final jobs wait."))
                .ends("A final job waits until its queue stores it, or the batch is cancelled.")
        })
    }

    fn waiting(&self, code: &str, count: u64, cause: &str) -> Option<Draft> {
        let messages = counted(count, "job");
        let cause = format!("The tenant has {messages} waiting for {cause}.");
        (count > 0).then(|| self.draft(code, Severity::Info, cause))
    }

    fn draft(&self, code: &str, severity: Severity, cause: impl Into<String>) -> Draft {
        Draft::new(code, severity, cause).object(ObjectKind::Queue, &self.sample.name)
    }

    fn command(&self, verb: &str, flags: &str) -> String {
        self.commands.queue(verb, &[&self.sample.name], flags)
    }
}
