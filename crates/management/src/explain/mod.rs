//! Turns the engine's explanation of a queue into findings: the cause, the object responsible, and
//! when or how it ends. The API, the CLI and the web UI all show these sentences.
//!
//! Advice never removes a message. `docs/operations/troubleshooting.md` lists the codes.

mod arrivals;
mod consumers;
mod controls;
pub(crate) mod cooldowns;
mod dead_letters;
mod delays;
pub(crate) mod failures;
mod history;
pub(crate) mod job_batches;
pub(crate) mod keys;
pub(crate) mod losses;
pub(crate) mod memory;
mod message;
mod pending;
mod quotas;
pub(crate) mod rules;
pub(crate) mod schedules;
pub(crate) mod series;
pub(crate) mod starvation;
pub(crate) mod tenant;
pub(crate) mod text;
mod waiting;

use tanda_api::explain::{Finding, Object, ObjectKind, Severity};
use tanda_api::redrive::Job as Task;
use tanda_model::{
    ConnId, ExplanationDetails, MessageId, Millis, QueueExplanation,
    cost::CostTurn,
    manage::policy::ThrottleOverride,
    manage::{
        controls::ControlReport,
        failures::FailureReport,
        job_batches::{FailedJobBatches, JobBatchSummary},
        messages::MessageReport,
        outcomes::JobReport,
        schedules::ScheduleReport,
        settings::SettingsReport,
        work::WorkReport,
    },
    settings::{Setting, SettingValue, Source},
    throttle::faults::Starvation,
};
use tanda_runtime::host::alarms::Alarms;
use tanda_text::{ahead, counted, grouped};

use self::{
    rules::QueueState,
    text::{Commands, quoted},
};
use crate::{collections, settings::effective_value};

/// What the caller may see.
pub(crate) trait Visibility {
    /// Whether the caller may see the name and the state of a queue.
    fn can_see(&self, queue: &str) -> bool;

    /// Whether the caller may consume from a queue, or bind to an exchange, of this name.
    fn can_read(&self, name: &str) -> bool;

    /// The name of a connection, if it is the caller's own or the caller may monitor the broker.
    fn connection_name(&self, conn: ConnId) -> Option<String>;
}

/// Everything that findings are derived from.
pub(crate) struct Facts<'a> {
    pub(crate) queue: &'a QueueExplanation,
    pub(crate) settings: &'a SettingsReport,
    pub(crate) controls: &'a ControlReport,
    pub(crate) work: &'a WorkReport,
    pub(crate) jobs: &'a JobReport,
    /// The buckets that have an override, each with all its limits, or with none if the caller may
    /// not list overrides.
    pub(crate) overridden: &'a [ThrottleOverride],
    pub(crate) turns: &'a [CostTurn],
    pub(crate) starvation: Option<&'a Starvation>,
    pub(crate) failures: &'a FailureReport,
    /// The option `attention.threshold`.
    pub(crate) threshold_ms: u64,
    /// A schedule that has a miss.
    pub(crate) missed: Option<&'a ScheduleReport>,
    pub(crate) job_batches: Option<&'a JobBatchSummary>,
    pub(crate) failed_job_batches: Option<&'a FailedJobBatches>,
    /// The message to explain, with its history.
    pub(crate) message: Option<&'a MessageReport>,
    pub(crate) vhost: &'a str,
    /// Whether the CLI's queue commands select the virtual host without `--vhost`.
    pub(crate) is_default_vhost: bool,
    pub(crate) is_replicated: bool,
    pub(crate) alarms: Alarms,
    /// The virtual host's publish rate, if it is at its limit.
    pub(crate) reached_rate: Option<tanda_model::QuotaExceeded>,
    /// The running redrives of the virtual host.
    pub(crate) redrives: &'a [Task],
    pub(crate) now: Millis,
    pub(crate) visibility: &'a dyn Visibility,
}

/// The findings of a queue, or of its message `id`, most important first.
pub(crate) fn findings(facts: &Facts<'_>, id: Option<MessageId>) -> Vec<Finding> {
    if let Some((id, status)) = id.zip(facts.queue.message.as_ref()) {
        return message::findings(facts, id, status);
    }
    let controls = [controls::findings(facts), cooldowns::findings(facts)].concat();
    let failures = failures::findings(facts);
    let needs_action = !controls.is_empty() || !failures.is_empty();
    let parts = [
        memory::findings(facts),
        controls,
        consumers::findings(facts),
        failures,
        starvation::findings(facts),
        waiting::findings(facts),
        arrivals::findings(facts),
        schedules::finding(facts).into_iter().collect(),
        job_batches::findings(facts),
        quotas::findings(facts),
        dead_letters::findings(facts),
        losses::findings(facts),
        keys::findings(facts),
        pending::findings(facts),
    ];
    let mut findings = parts.concat();
    findings.retain(|it| !needs_action || it.severity != Severity::Ok);
    collections::sort_by_key(&mut findings, |it| match it.severity {
        Severity::Critical => 0,
        Severity::Warning => 1,
        Severity::Ok => 2,
        // Messages in flight are normal, and do not explain why others wait.
        Severity::Info if it.code == "in_flight" => 4,
        Severity::Info | Severity::Other(_) => 3,
    });
    findings
}

/// Whether the dead letters go to a queue that the caller may not see.
pub(crate) fn hides_dead_letter_queue(facts: &Facts<'_>) -> bool {
    matches!(
        dead_letters::Target::of(facts),
        Some(dead_letters::Target::Hidden)
    )
}

/// How many messages wait, by state.
pub(crate) fn summary(queue: &QueueExplanation) -> String {
    let counts = &queue.counts;
    let states = [
        (counts.ready, "ready"),
        (counts.in_flight, "in flight"),
        (counts.delayed, "delayed"),
        (counts.throttled, "throttled"),
        (counts.behind, "waiting for order"),
        (counts.unclassified, "parked"),
        (counts.stopped, "waiting for order after a parked job"),
        (counts.dead_lettering, "being dead-lettered"),
    ];
    let states = states.into_iter().filter(|(count, _)| *count > 0);
    let states = states.map(|(count, state)| format!("{} {state}", grouped(count)));
    let states = states.collect::<Vec<_>>().join(", ");
    let colon = if states.is_empty() { "" } else { ": " };
    let total = counts.depth + counts.in_flight + counts.dead_lettering;
    let (name, total) = (quoted(&queue.name), counted(total, "job"));
    format!("Queue {name} holds {total}{colon}{states}.")
}

impl<'a> Facts<'a> {
    const fn state(&self) -> QueueState<'a> {
        QueueState {
            queue: self.queue,
            controls: self.controls,
            cooldowns: self.work.cooldowns.as_slice(),
            now: self.now,
        }
    }

    fn details(&self) -> &ExplanationDetails {
        &self.queue.details
    }

    /// The recent error of a job, if the caller may read it.
    fn error_of(&self, id: MessageId) -> Option<&str> {
        (self.failures.error_of(id)).filter(|_| self.visibility.can_read(&self.queue.name))
    }

    /// The effective value of a setting.
    fn setting(&self, setting: Setting) -> Option<&SettingValue> {
        effective_value(self.settings, setting)
    }

    fn text(&self, setting: Setting) -> Option<&str> {
        self.setting(setting)?.as_text()
    }

    /// The policy or operator policy that supplies a setting.
    fn policy_of(&self, setting: Setting) -> Option<&str> {
        let SettingsReport {
            effective, policy, ..
        } = self.settings;
        let (_, _, source) = effective.iter().find(|(name, ..)| *name == setting)?;
        match source {
            Source::Policy => policy.policy.as_deref(),
            Source::OperatorPolicy => policy.operator_policy.as_deref(),
            Source::Default | Source::Queue => None,
        }
    }

    /// Where a setting is changed: "in policy ...", or "with" and a command.
    fn where_to_set(&self, setting: Setting, placeholder: &str) -> String {
        if let Some(name) = self.policy_of(setting) {
            return format!("in policy {}", quoted(name));
        }
        let flag = format!(" --{} {placeholder}", setting.name());
        format!(
            "with {}",
            self.commands()
                .queue("queue update", &[&self.queue.name], &flag)
        )
    }

    const fn commands(&self) -> Commands<'_> {
        Commands {
            vhost: self.vhost,
            is_default_vhost: self.is_default_vhost,
        }
    }

    /// "in 12.3 s (at ...)", or "now".
    fn when(&self, at: Millis) -> String {
        ahead(at.0, self.now.0)
    }

    const fn age_ms(&self, since: Millis) -> u64 {
        self.now.0.saturating_sub(since.0)
    }
}

/// A finding under construction.
#[must_use]
struct Draft(Finding);

impl Draft {
    fn new(code: &str, severity: Severity, cause: impl Into<String>) -> Self {
        Self(Finding {
            code: code.to_owned(),
            severity,
            cause: cause.into(),
            ..Finding::default()
        })
    }

    fn object(mut self, kind: ObjectKind, name: impl ToString) -> Self {
        let name = name.to_string();
        self.0.object = Some(Object { kind, name });
        self
    }

    fn advice(mut self, advice: impl Into<String>) -> Self {
        self.0.advice = Some(advice.into());
        self
    }

    /// A time of zero stands for "now" in the engine, and is left out.
    fn ends_at(mut self, at: Option<Millis>) -> Self {
        self.0.ends_at_ms = at.map(|at| at.0).filter(|at| *at > 0);
        self
    }

    fn ends(mut self, ends: impl Into<String>) -> Finding {
        self.0.ends = ends.into();
        self.0
    }
}
