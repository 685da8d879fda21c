use serde_json::json;

use super::{assert_says, broker, import, import_into};

#[test]
fn refused_settings_leave_no_queue_and_change_none() {
    let mut broker = broker();
    for (field, settings, expected) in [
        ("settings", json!({"ttl": 1}), &["'ttl' is not"][..]),
        ("settings", json!({"on-enqueue": "("}), &["on_enqueue"]),
        (
            "settings",
            json!({"durable": false}),
            &["'durable' is fixed"],
        ),
        (
            "dead_letter_queue_settings",
            json!({"max-length": 1}),
            &["needs an automatic"],
        ),
        ("settings", json!({"max-length": 2}), &[]),
        (
            "settings",
            json!({"max-length": 1}),
            &["differs in max-length"],
        ),
        ("settings", json!({"max-length": 2}), &[]),
    ] {
        let document = json!({"queues": [{"name": "q", field: settings}]});
        assert_says(
            &import_into(&mut broker, &document, None).refused.lines(),
            expected,
        );
    }
}

#[test]
fn a_refused_script_or_dead_letter_queue_withholds_limits() {
    let policy = |name, pattern, definition| {
        json!({
            "name": name, "pattern": pattern, "apply-to": "fila_queues", "definition": definition,
        })
    };
    let report = import(&json!({
        "queues": [{"name": "dead", "settings": 1}],
        "tanda_policies": [
            policy("a", "^a", json!({"on-enqueue": "("})),
            policy("b", "^a", json!({"message-ttl": 1})),
            policy("c", "^c", json!({"max-attempts": 1, "dead-letter-queue": "dead"})),
        ],
    }));
    assert_says(
        &report.refused.lines(),
        &[
            "must be an object",
            "invalid policy 'a'",
            "take the place of",
            "dead-letter route",
        ],
    );
}
