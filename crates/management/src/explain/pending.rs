//! Findings about settings that are not in effect yet.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::settings::Setting;

use super::{Draft, Facts, text::quoted};

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let applied = &facts.details().policy;
    let pending = |key: &String| {
        let (settings, ends): (&[_], _) = match key.as_str() {
            "debounce" => (&[Setting::Debounce], "the new ordering is in effect"),
            _ => (
                &[
                    Setting::OrderingKey,
                    Setting::Ordering,
                    Setting::MissingOrderingKey,
                ],
                match facts.details().dead_letter_queue {
                    Some(_) => "the queue and its dead-letter queue are empty",
                    None => "consumers have emptied the queue",
                },
            ),
        };
        let (place, kind, name) = match settings.iter().find_map(|it| facts.policy_of(*it)) {
            Some(name) => (
                format!(" in policy {}", quoted(name)),
                ObjectKind::Policy,
                name,
            ),
            None => (String::new(), ObjectKind::Queue, facts.queue.name.as_str()),
        };
        let cause = format!("The change of {key}{place} is not in effect yet.");
        Draft::new("policy_pending", Severity::Warning, cause)
            .object(kind, name)
            .ends(format!("The change applies when {ends}."))
    };
    applied.pending.iter().map(pending).collect()
}
