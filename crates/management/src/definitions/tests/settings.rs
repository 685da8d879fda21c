use std::{
    pin::pin,
    task::{Context, Poll, Waker},
};

use serde_json::json;
use tanda_model::{Defaults, VhostId};

use super::{assert_says, broker, import, import_into};
use crate::settings;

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

#[test]
fn cluster_version_1_refuses_new_settings_and_reports_the_old_ones() {
    let mut broker = broker();
    broker.cluster_version = 1;
    let document = json!({
        "queues": [
            {"name": "fila", "fila": {"visibility_timeout_ms": 7}},
            {"name": "classic", "arguments": {"x-max-length": 9, "x-max-priority": 2}},
            {"name": "new", "settings": {"max-length": 1}},
        ],
        "policies": [
            {"name": "a", "pattern": "", "definition": {"message-ttl": 5, "ordering-key": "k"}},
            {"name": "b", "pattern": "", "definition": {"max-attempts": 5}},
            {"name": "c", "pattern": "", "apply-to": "fila_queues", "definition": {"expires": 5}},
        ],
    });
    assert_says(
        &import_into(&mut broker, &document, None).refused.lines(),
        &["cluster finalize"; 3],
    );
    let cap = json!({
        "operator_policies": [{"name": "o", "pattern": "", "definition": {"max-length": 3}}],
    });
    assert_says(&import_into(&mut broker, &cap, None).refused.lines(), &[]);
    let defaults = Defaults::default();
    for name in ["fila", "fila.dlq", "classic"] {
        let [old, new] = [1, 2].map(|version| {
            broker.cluster_version = version;
            let report = pin!(settings::report(
                &mut broker,
                VhostId::DEFAULT,
                name,
                &defaults
            ));
            let Poll::Ready(report) = report.poll(&mut Context::from_waker(Waker::noop())) else {
                panic!("a dry run never waits");
            };
            report.unwrap().unwrap().effective
        });
        assert_eq!(old, new, "{name}");
    }
}
