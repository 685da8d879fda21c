//! The rules that explanations share with the attention list.

use tanda_model::manage::controls::KeyReport;

/// Whether a pause or its limit keeps a fairness key from receiving another delivery.
pub(crate) fn is_held(key: &KeyReport) -> bool {
    key.pause.is_some()
        || key
            .max_in_flight
            .is_some_and(|max| key.in_flight >= u64::from(max))
}

/// Without this flag, a command about the dead letters in `queue` would prefer the queue's own.
pub(crate) fn exact_flag(queue: &str) -> &'static str {
    if queue.ends_with(".dlq") {
        ""
    } else {
        " --exact"
    }
}
