//! Findings about a key that matches no message or has no effect, and about fairness keys whose
//! jobs fail or do not start.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::manage::failures::STREAK_MIN;
use tanda_model::manage::outcomes::{KeyUse, UnmatchedKey};
use tanda_text::counted;

use super::{
    Draft, Facts,
    failures::latest_error,
    text::{Commands, quoted},
};
use crate::settings::deduplication::DedupNeed;

/// The sentences about the keys of one queue. Each method returns a cause and its remedy.
pub(crate) struct KeyText<'a> {
    pub(crate) queue: &'a str,
    pub(crate) commands: Commands<'a>,
}

impl KeyText<'_> {
    /// `throttle` is the name of the key's throttle, if the caller may see it.
    pub(crate) fn unmatched(&self, it: &UnmatchedKey, throttle: Option<&str>) -> (String, String) {
        let of_throttle = throttle.map_or_else(
            || "a throttle".to_owned(),
            |it| format!("throttle {}", quoted(it)),
        );
        let (key, effect) = match it.key {
            KeyUse::Fairness => ("tenant-header".to_owned(), "all jobs count as one tenant"),
            KeyUse::Ordering => ("ordering-key".to_owned(), "no job is ordered"),
            KeyUse::Dedup => ("dedup-key".to_owned(), "no duplicate is detected"),
            KeyUse::Throttle(_) => (
                format!("the key of {of_throttle}"),
                "no key has its own limit",
            ),
        };
        let messages = counted(it.messages, "job");
        let [show, peek] = ["queue show", "queue peek"].map(|it| self.command(it, None, ""));
        (
            format!("None of {messages} has had a value for {key}, so {effect}."),
            format!(
                "Correct the key or the publisher. {show} shows the settings, and {peek} the \
                 jobs' headers."
            ),
        )
    }

    pub(crate) fn failing(
        &self,
        key: Option<&str>,
        failures: u64,
        id: Option<&str>,
        error: Option<&str>,
    ) -> (String, String) {
        let attempts = counted(failures, "attempt");
        let errors = match id {
            Some(_) => format!(
                "{} shows the last error.",
                self.command("message show", id, "")
            ),
            None => format!(
                "{} shows the details.",
                self.command("queue explain", None, "")
            ),
        };
        (
            format!(
                "The last {attempts} of {} have failed.{}",
                tenant(key),
                latest_error(error)
            ),
            format!("{errors} Fix the consumer, or what that tenant's jobs depend on."),
        )
    }

    pub(crate) fn outranked(&self, key: Option<&str>, messages: u64) -> (String, String) {
        let (tenant, messages) = (tenant(key), counted(messages, "job"));
        let update = self.command("queue update", None, " --priority-scope key");
        (
            format!("Other tenants' higher priorities keep the {messages} of {tenant} waiting."),
            format!("{update} applies priorities only within each tenant."),
        )
    }

    fn command(&self, verb: &str, argument: Option<&str>, flags: &str) -> String {
        let arguments: Vec<_> = [self.queue].into_iter().chain(argument).collect();
        self.commands.queue(verb, &arguments, flags)
    }
}

/// `None` is a key that the caller may not see.
fn tenant(key: Option<&str>) -> String {
    match key {
        None => "one tenant".to_owned(),
        Some("") => "the jobs without a tenant".to_owned(),
        Some(key) => format!("tenant {}", quoted(key)),
    }
}

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let (queue, commands, jobs) = (&*facts.queue.name, facts.commands(), facts.jobs);
    let text = KeyText { queue, commands };
    let finding = |code, severity, (cause, advice): (String, String), ends| {
        let draft = Draft::new(code, severity, cause).advice(advice);
        draft.object(ObjectKind::Queue, queue).ends(ends)
    };
    let unmatched = jobs.outcomes.unmatched_key.as_ref().map(|it| {
        let sentences = text.unmatched(it, it.key.throttle());
        let ends = "The finding ends when a job has the key, or the key changes.";
        finding("unmatched_key", Severity::Warning, sentences, ends)
    });
    let unused = DedupNeed::of(facts.settings, facts.is_replicated).map(|need| {
        let advice = match need {
            DedupNeed::Durability => "Use a durable queue, and publish persistent jobs.",
            DedupNeed::Script => "Set on-enqueue, or take the key from a header.",
        };
        let sentences = (format!("The queue {}.", need.problem()), advice.to_owned());
        let ends = "The finding ends when the queue can use its dedup-key, or has none.";
        finding("dedup_key_unused", Severity::Warning, sentences, ends)
    });
    let keys = jobs.keys.iter();
    let keys = keys.filter(|it| it.messages > 0 && !it.key.is_empty());
    let streaks = keys.filter(|it| facts.state().cooldown(&it.key).is_none());
    let streaks = streaks.filter_map(|it| Some((&it.key, it.streak?)));
    let longest = streaks.max_by_key(|(_, it)| it.failures);
    // A type that fails for everyone can fail several times in a row for one tenant.
    let is_of_type = |id| {
        let error = facts.failures.error_of(id);
        (facts.failures.failing_types.iter()).any(|it| Some(&*it.error) == error)
    };
    let failing = longest
        .filter(|it| !is_of_type(it.1.message))
        .filter(|it| it.1.failures >= STREAK_MIN && jobs.others_succeed(it.1))
        .map(|(key, it)| {
            let id = it.message.to_string();
            let sentences = text.failing(
                Some(key),
                it.failures,
                Some(&id),
                facts.error_of(it.message),
            );
            let ends = "The finding ends when a job of the tenant succeeds.";
            finding("failing_tenant", Severity::Warning, sentences, ends)
        });
    let outranked = jobs.outranked.as_ref().map(|it| {
        let sentences = text.outranked(Some(&it.key), it.messages);
        let ends = "The tenant is served when no job of a higher priority is ready.";
        finding("outranked", Severity::Info, sentences, ends)
    });
    [unused, unmatched, failing, outranked]
        .into_iter()
        .flatten()
        .collect()
}
