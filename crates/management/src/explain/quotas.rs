//! Findings about quotas and limits per key that keep messages out of the queue.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{FullKey, QuotaExceeded, Resource};
use tanda_text::{counted, grouped};

use super::{Draft, Facts, text::quoted};

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let details = facts.details();
    let reached = details.exhausted_quotas.iter().chain(&facts.reached_rate);
    let full_key = details.full_key.iter().map(|it| key_limit(facts, it));
    reached.map(|it| quota(facts, it)).chain(full_key).collect()
}

fn quota(facts: &Facts<'_>, reached: &QuotaExceeded) -> Finding {
    let (subject, used, limit) = (&reached.subject, reached.used, grouped(reached.limit));
    let (cause, ends) = if reached.resource == Resource::PublishRate {
        let used = counted(used, "job");
        (
            format!(
                "The publishers of {subject} sent {used} in the last second, and its \
                 max-publish-rate is {limit}, so the broker pauses or refuses them."
            ),
            "The limit stops applying when the publishers slow down.",
        )
    } else {
        let used = counted(used, "byte");
        (
            format!(
                "The queues of {subject} store {used}, and its max-stored-bytes is {limit}, so \
                 this queue rejects new jobs."
            ),
            "The queue has room again when consumers acknowledge jobs of those queues.",
        )
    };
    Draft::new("quota_reached", Severity::Warning, cause)
        .object(ObjectKind::Queue, &facts.queue.name)
        .advice("`tanda quota list` shows the use, and `tanda quota set` raises the limit.")
        .ends(ends)
}

fn key_limit(facts: &Facts<'_>, full: &FullKey) -> Finding {
    let cause = format!(
        "Tenant {} has {}, and max-length-per-key is {}, so the queue rejects new jobs \
         of this tenant.",
        quoted(&full.key),
        counted(full.messages, "job"),
        grouped(full.max)
    );
    Draft::new("key_limit", Severity::Warning, cause)
        .object(ObjectKind::Queue, &facts.queue.name)
        .advice("Start more consumers, or raise the limit.")
        .ends("The tenant has room again when consumers acknowledge its jobs.")
}
