//! Findings about keys of a policy that are not in effect yet.

use tanda_api::explain::{Finding, ObjectKind, Severity};

use super::{Draft, Facts, text::quoted};

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let applied = &facts.details().policy;
    let pending = |key: &String| {
        let ends = match key.as_str() {
            "ordering-key" => "The change applies when consumers have emptied the queue.",
            _ => "The change applies when no consumer declares that throttle with another key.",
        };
        let Some(name) = applied.policy.as_ref().or(applied.operator_policy.as_ref()) else {
            let cause = format!("The {key} of a former policy is still in effect.");
            return Draft::new("policy_pending", Severity::Warning, cause).ends(ends);
        };
        let cause = format!(
            "The change of {key} in policy {} is not in effect yet.",
            quoted(name)
        );
        Draft::new("policy_pending", Severity::Warning, cause)
            .object(ObjectKind::Policy, name)
            .ends(ends)
    };
    applied.pending.iter().map(pending).collect()
}
