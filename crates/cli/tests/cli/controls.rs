//! Pauses and the limits of fairness keys, over HTTP and in the CLI.

use std::fs::{self, File};

use serde_json::{Value, json};
use tanda_test_support::{TempDir, http, temp_path, wait_until};

use super::{
    broker::{Broker, serve},
    url::KEY,
};

/// The log of a broker whose bootstrap key is [`KEY`].
pub(super) struct AuditLog(TempDir);

impl AuditLog {
    pub(super) fn start_broker() -> (Broker, Self) {
        let (data_dir, directory) = (temp_path(), TempDir::new());
        let mut command = serve(&data_dir);
        command.args(["--auth-bootstrap-apikey", KEY]);
        command.stderr(File::create(directory.join("log")).unwrap());
        (Broker::spawn(command, data_dir), Self(directory))
    }

    /// Waits for a line with all of `parts`.
    pub(super) fn wait_for(&self, parts: &[&str]) {
        let is_entry = |line: &str| parts.iter().all(|it| line.contains(it));
        let read = || fs::read_to_string(self.0.join("log")).unwrap();
        wait_until(|| read().lines().any(is_entry));
    }
}

#[test]
fn a_paused_key_waits_while_others_are_served() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok("send q --tenant a first");
    broker.ok("send q --tenant b second");
    broker.ok("queue pause q --tenant a");
    assert!(broker.ok("top --count 1").contains("1 tenant\n"));
    broker.ok("queue pause q");
    for vhost in ["", "--vhost /"] {
        assert!(
            broker
                .ok(&format!("top --count 1 {vhost}"))
                .contains(" queue\n")
        );
        assert_eq!(
            broker.run(&format!("queue list --filter dlq {vhost}")).err,
            ""
        );
    }
    assert!(broker.run("queue list").err.contains("\"q\" is paused"));
    assert!(
        broker
            .run("queue resume q")
            .err
            .contains("still paused: 1 tenant")
    );
    assert_eq!(broker.ok("consume q --ack --raw --count 1"), "second\n");
    assert!(
        broker
            .run("queue list --vhost /")
            .err
            .contains("1 paused tenant")
    );
    assert!(broker.ok("queue show q").contains("until resumed"));
    broker.ok("queue pause q --tenant a --for 1ms");
    assert_eq!(broker.ok("consume q --ack --raw --count 1"), "first\n");
}

#[test]
fn a_limit_and_a_weight_change_independently() {
    let broker = Broker::start();
    broker.ok("queue create q --max-in-flight-per-key 2");
    for (arguments, expected) in [
        ("5", json!([5, null])),
        ("--weight 3", json!([5, 3])),
        ("none", json!([2, 3])),
        ("--weight none", json!([null, null])),
    ] {
        let controls = broker.json(&format!("queue limit q --tenant a {arguments}"));
        let key = &controls["fairness_keys"][0];
        assert_eq!(json!([key["max_in_flight"], key["weight"]]), expected);
    }
    for line in ["q 1", "q --tenant a", "q --tenant a 0"] {
        assert_eq!(broker.run(&format!("queue limit {line}")).code, 2, "{line}");
    }
    assert_eq!(broker.run("queue pause missing").code, 3);
}

#[test]
fn a_wrong_request_is_named_and_changes_nothing() {
    let broker = Broker::start();
    broker.ok("queue create q");
    let controls = || broker.json("queue show q")["controls"].take();
    let before = controls();
    for (verb, body, text) in [
        ("pause", json!({"key": "a"}), "unknown field `key`"),
        ("pause?fairness_key=a", json!({}), "no query"),
        ("pause", json!({"fairness_key": null}), "a string"),
        (
            "pause",
            json!({"fairness_key": "k".repeat(256)}),
            "255 bytes",
        ),
        ("pause", json!({"duration_ms": "10m"}), "duration_ms"),
        ("pause", json!({"duration_ms": 0}), "not 0"),
        ("pause", Value::Null, "JSON object"),
        ("resume", json!({"duration_ms": 1}), "unknown field"),
        ("limit", json!({"limit": 1}), "fairness_key"),
        ("limit", json!({"fairness_key": "a"}), "or both"),
        (
            "limit",
            json!({"fairness_key": "a", "limit": -1}),
            "positive",
        ),
        (
            "limit",
            json!({"fairness_key": "a", "limit": 1, "weight": 0}),
            "a weight",
        ),
    ] {
        let request = format!("PUT /api/queues/%2F/q/{verb}");
        let response = http::send(broker.address("http"), &request, "", &body.to_string());
        assert!(
            response.status == 400 && response.text.contains(text),
            "{body}: {response:?}"
        );
    }
    assert_eq!(controls(), before);
}

#[test]
fn a_change_needs_the_configure_permission_and_is_audited() {
    let (broker, log) = AuditLog::start_broker();
    let admin = |line: &str| broker.ok(&format!("{line} --api-key {KEY}"));
    admin("queue create q");
    admin("vhost create shop");
    let keys = [
        (
            admin("key create worker --grant produce:*,consume:*,admin:other"),
            403,
        ),
        (admin("key create bound --vhost shop --grant admin:*"), 403),
        (admin("key create owner --grant admin:q"), 204),
    ];
    for (verb, body, action, object) in [
        ("pause", "", "PauseQueue", "\"q\""),
        ("pause", r#"{"duration_ms":9}"#, "PauseQueue", "q, for 9 ms"),
        ("resume", "", "ResumeQueue", "\"q\""),
        (
            "limit",
            r#"{"fairness_key":"a","limit":1,"weight":null}"#,
            "LimitFairnessKey",
            "q, limit 1, weight none, fairness key a",
        ),
    ] {
        for (key, status) in &keys {
            let send = |request: &str, body| {
                http::send(
                    broker.address("http"),
                    request,
                    &http::bearer(key.trim()),
                    body,
                )
                .status
            };
            assert_eq!(
                send(&format!("PUT /api/queues/%2F/q/{verb}"), body),
                *status
            );
            assert_eq!(
                send("GET /api/tanda/vhosts/%2F/queues/q/controls", "") == 200,
                *status == 204
            );
        }
        log.wait_for(&[action, object, "owner", "done"]);
    }
}

#[test]
fn queue_show_starts_with_what_is_wrong() {
    let broker = Broker::start();
    broker.ok("queue create q");
    assert!(broker.ok("queue show q").starts_with("queue "));
    broker.ok("queue pause q");
    let shown = broker.ok("queue show q");
    assert!(shown.starts_with("warning [paused]"), "{shown}");
}
