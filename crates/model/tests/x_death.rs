//! Dead-letter history and cycle detection.

use tanda_model::dead_letter::x_death::{History, NewDeath};
use tanda_model::{DeadLetterReason, Millis};

fn record_death(history: &mut History, queue: &str, reason: DeadLetterReason) {
    history.record(&NewDeath {
        queue,
        reason,
        at: Millis(5_999),
        exchange: "",
        keys: &["k".to_owned()],
        expiration_ms: None,
    });
}

fn lines(history: &History) -> Vec<String> {
    let lines = history.deaths.iter();
    lines
        .map(|it| format!("{} {} {}", it.queue, it.reason, it.count))
        .collect()
}

#[test]
fn deaths_are_counted_by_queue_and_reason_newest_first() {
    let mut history = History::default();
    record_death(&mut history, "a", DeadLetterReason::Expired);
    record_death(&mut history, "b", DeadLetterReason::Rejected);
    record_death(&mut history, "a", DeadLetterReason::MaxLength);
    record_death(&mut history, "a", DeadLetterReason::Expired);
    record_death(&mut history, "c", DeadLetterReason::DeliveryLimit);
    let expected = [
        "c delivery_limit 1",
        "a expired 2",
        "a maxlen 1",
        "b rejected 1",
    ];
    assert_eq!(lines(&history), expected);
    assert_eq!(history.deaths[0].time_s, 5);
}

#[test]
fn a_loop_is_a_cycle_only_without_a_rejection() {
    let mut history = History::default();
    assert!(!history.is_cycle("a"));
    record_death(&mut history, "a", DeadLetterReason::Expired);
    assert!(history.is_cycle("a"));
    assert!(!history.is_cycle("b"));
    record_death(&mut history, "b", DeadLetterReason::Rejected);
    // A loop that contains a rejection is driven by a client, so it is allowed.
    assert!(!history.is_cycle("a"));
    assert!(!history.is_cycle("b"));
    record_death(&mut history, "c", DeadLetterReason::MaxLength);
    assert!(history.is_cycle("c"));
    assert!(!history.is_cycle("a"));
    record_death(&mut history, "a", DeadLetterReason::Expired);
    // Only the most recent visit to `a` counts.
    assert!(history.is_cycle("a"));
    assert!(history.is_cycle("c"));
}
