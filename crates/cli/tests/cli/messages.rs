//! Single messages, their histories, and removals by filter.

use serde_json::{Value, json};
use tanda_test_support::{
    amaquet,
    amqp::{AmqpPeer, short},
    firemq::FirePeer,
    http, wait_until,
};
use tanda_wire::{amqp::PropertyValues, firemq};

use super::{broker::Broker, controls::AuditLog, url::KEY};

const UNKNOWN: &str = "0190a1b2-0000-7000-8000-000000000001";

/// `request` is a method and what follows the path of the queue `q`.
fn call(broker: &Broker, request: &str, body: &Value) -> http::Response {
    let request = request.replacen(' ', " /api/tanda/queues/q/", 1);
    http::send(broker.address("http"), &request, "", &body.to_string())
}

fn column(list: &Value, name: &str) -> Vec<Value> {
    list.as_array()
        .unwrap()
        .iter()
        .map(|it| it[name].clone())
        .collect()
}

fn payloads(broker: &Broker) -> Vec<Value> {
    column(
        &call(broker, "GET messages", &Value::Null).json()["messages"],
        "payload",
    )
}

fn amqp(broker: &Broker) -> AmqpPeer {
    AmqpPeer::open(&broker.address("amqp"), "guest", "guest").unwrap()
}

#[track_caller]
fn fails(broker: &Broker, line: &str, code: i32, text: &str) {
    let ran = broker.run(line);
    assert!(
        ran.code == code && ran.err.contains(text),
        "{line}: {ran:?}"
    );
}

#[test]
fn messages_of_every_protocol_are_found_but_not_one_of_several() {
    let broker = Broker::start();
    broker.ok("queue create q");
    let id = broker.ok("send q fila");
    let message = json!({"payload": amaquet::of_text("amaquet"), "idempotency_key": "a/b?%é"});
    amaquet::Peer::dial(broker.process.address("amaquet"))
        .run("queue.push", json!({"queue": "q", "messages": [message]}));
    let mut fire = FirePeer::open_in(broker.address("firemq"), "/");
    let properties = firemq::Properties {
        message_id: "fire",
        ..firemq::Properties::default()
    };
    fire.publish("", "q", &properties, b"\x80", b"fire");
    let mut peer = amqp(&broker);
    for name in ["twice", "amqp", "twice"] {
        let values = PropertyValues {
            message_id: Some(short(name)),
            ..PropertyValues::default()
        };
        peer.publish_with("", "q", values, name.as_bytes());
    }
    wait_until(|| payloads(&broker).len() == 6);
    for (selector, payload) in [
        (id.trim(), "fila"),
        ("--idempotency-key a/b?%é", "amaquet"),
        ("--message-id fire", "fire"),
        ("--message-id amqp", "amqp"),
    ] {
        let shown = broker.json(&format!("message show q {selector}"));
        assert_eq!(shown["message"]["payload"], payload);
        let cancel = format!("message cancel q {selector}");
        let cancelled = broker.json(&cancel);
        assert_eq!(
            [&cancelled["id"], &cancelled["message"]],
            [&shown["id"], &Value::Null]
        );
        fails(&broker, &cancel, 3, "has no message");
    }
    fails(
        &broker,
        "message cancel q --message-id twice",
        1,
        "several jobs",
    );
    assert_eq!(payloads(&broker), ["twice"; 2]);
    let metrics = http::send(broker.address("http"), "GET /metrics", "", "").text;
    assert!(metrics.contains("tanda_queue_messages_cancelled_total{vhost=\"/\",queue=\"q\"} 4"));
    for series in [
        r#"tanda_queue_messages_arrived_total{vhost="/",queue="q"} 6"#,
        r#"tanda_queue_messages_departed_total{vhost="/",queue="q",reason="cancelled"} 4"#,
        r#"tanda_messages_departed_total{reason="cancelled"} 4"#,
    ] {
        assert!(metrics.contains(series), "{series}");
    }
    assert_eq!(
        broker.json("queue show q")["ledger"]["departed"]["cancelled"],
        4
    );
    let shown = broker.ok("queue show q");
    let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains("arrived 6 in the queue 2 cancelled 4"),
        "{shown}"
    );
    assert_eq!(broker.json("queue list")[0]["controls"], Value::Null);
}

#[test]
fn a_history_follows_a_message_into_the_dead_letter_queue() {
    let broker = Broker::start();
    broker.ok("queue create q --max-attempts 2 --retry-initial 1h --retry-max 1h");
    let id = broker.ok("send q x --idempotency-key k");
    broker.ok("consume q --count 1 --exec false");
    assert_eq!(
        broker.json(&format!("message release q {id}"))["message"]["state"],
        "ready"
    );
    broker.ok("consume q --count 1 --exec false");
    let shown = broker.json("message show q --idempotency-key k");
    let events = &shown["history"]["events"];
    assert_eq!(
        column(events, "event"),
        ["nacked", "released", "nacked", "dead_lettered"]
    );
    let fields = [
        &shown["queue"],
        &events[2]["attempt"],
        &events[2]["error"],
        &events[3]["reason"],
    ];
    assert_eq!(
        json!(fields),
        json!(["q.dlq", 2, "exit code 1", "max_attempts"])
    );
    fails(
        &broker,
        &format!("message cancel q {id}"),
        3,
        "dead-lettered",
    );
    broker.ok(&format!("message cancel q.dlq {id}"));
    let text = broker.ok(&format!("message show q {id}"));
    assert!(
        text.contains("no longer in q") && text.contains("cancelled"),
        "{text}"
    );
    let text = broker.run(&format!("queue explain q {id}")).out;
    assert!(
        text.contains("It was cancelled") && text.contains("Attempt 2 failed"),
        "{text}"
    );
}

#[test]
fn cancellations_releases_and_pauses_survive_kill_9() {
    let mut broker = Broker::start();
    broker.ok("queue create q --max-in-flight 1");
    let leased = broker.ok("send q --tenant a leased");
    let mut peer = amqp(&broker);
    peer.consume("q", false).unwrap();
    peer.delivery().unwrap();
    broker.ok("queue pause q");
    broker.ok("send q --tenant a x y z");
    let delayed = broker.ok("send q --delay 1h kept");
    for (flags, removed, left) in [("--dry-run", 3, 5), ("--count 1 -y", 1, 4), ("-y", 2, 2)] {
        let job = broker.json(&format!("queue remove q --tenant a {flags}"));
        assert_eq!([&job["removed"], &job["skipped"]], [removed, 1], "{job}");
        assert_eq!(payloads(&broker).len(), left);
    }
    fails(&broker, &format!("message cancel q {leased}"), 1, "--force");
    broker.ok(&format!("message cancel q {leased} --force"));
    broker.ok(&format!("message release q {delayed}"));
    broker.kill_and_restart();
    assert_eq!(payloads(&broker), ["kept"]);
    let queue = broker.json("queue show q");
    assert!(
        queue["counts"]["ready"] == 1 && queue["controls"]["pause"].is_object(),
        "{queue}"
    );
    assert_eq!(broker.json("queue peek q.dlq")["messages"], json!([]));
}

#[test]
fn a_slow_removal_is_no_redrive_and_can_be_cancelled() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok_with("send q", &"x\n".repeat(200));
    let body = json!({"filter": {"contains": "x"}, "rate": 1});
    let job = call(&broker, "POST removals", &body).json();
    let other = call(&broker, "POST removals", &body).json();
    let id = other["id"].as_str().unwrap();
    fails(&broker, "queue remove q --cancel", 1, id);
    let without_cancel = format!("queue remove q --removal {id} --contains x -y");
    fails(&broker, &without_cancel, 2, "--cancel");
    let other = broker.json(&format!("queue remove q --cancel --removal {id}"));
    assert_eq!([&other["id"], &other["state"]], [id, "cancelled"]);
    let read = |request: &str| call(&broker, request, &Value::Null).json();
    assert_eq!(read("GET redrives"), json!({"redrives": []}));
    let as_redrive = format!("DELETE redrives/{}", job["id"].as_str().unwrap());
    assert_eq!(read(&as_redrive)["error"]["code"], "redrive_not_found");
    wait_until(|| read("GET removals")["removals"][0]["removed"] != 0);
    let job = broker.json("queue remove q --cancel");
    assert_eq!(job["state"], "cancelled");
    assert_eq!(
        broker.json("queue show q")["counts"]["depth"],
        200 - job["removed"].as_u64().unwrap() - other["removed"].as_u64().unwrap()
    );
}

#[test]
fn a_removal_does_not_cascade_through_an_ordering_group() {
    let broker = Broker::start();
    for (queue, flags) in [
        ("whole", "--ordering queue"),
        ("keyed", "--ordering-key header:g"),
    ] {
        broker.ok(&format!("queue create {queue} {flags}"));
        broker.ok(&format!("send {queue} --header g=1 x y z"));
    }
    // The stored messages stay ordered while this change is pending.
    broker.ok("queue update keyed --unset ordering-key");
    for queue in ["whole", "keyed"] {
        for flags in ["ready -y", "delayed -y", "throttled --dry-run"] {
            fails(
                &broker,
                &format!("queue remove {queue} --state {flags}"),
                1,
                "is ordered",
            );
        }
        let job = broker.json(&format!(
            "queue remove {queue} --state waiting-for-order -y"
        ));
        assert_eq!(job["removed"], 2);
    }
    broker.ok("queue remove whole.dlq --state ready -y");
    broker.ok("queue create plain");
    broker.ok("queue remove plain --state ready -y");
}

#[test]
fn wrong_input_is_named_and_changes_nothing() {
    let broker = Broker::start();
    broker.ok("queue create q --dedup-key payload");
    let id = broker.ok("send q x");
    let fill = |text: &str| text.replace("ID", id.trim()).replace("UNKNOWN", UNKNOWN);
    for (request, status, text) in [
        ("DELETE messages/7", 400, "not a UUID"),
        ("DELETE messages/ID?by=key", 400, "by is"),
        ("DELETE messages/ID?force=1", 400, "true or false"),
        ("DELETE messages/ID?dry_run=true", 400, "not a parameter"),
        ("DELETE messages/ID?by=id&by=message_id", 400, "several"),
        ("DELETE messages/", 405, "method_not_allowed"),
        ("DELETE messages/UNKNOWN", 404, "message_not_found"),
        ("GET messages/UNKNOWN", 404, "no history of it since"),
        ("GET messages/m?by=message_id", 404, "ID finds its history"),
        (
            "DELETE messages/k?by=idempotency_key",
            409,
            "keys_not_indexed",
        ),
        ("POST messages/ID/release", 409, "message_not_delayed"),
        ("POST redrives?dry_run=true", 400, "no query"),
        ("POST removals?dry_run=true", 400, "no query"),
    ] {
        let response = call(
            &broker,
            &fill(request),
            &json!({"filter": {"contains": "x"}}),
        );
        assert!(
            response.status == status && response.text.contains(text),
            "{request}: {response:?}"
        );
    }
    for body in [
        json!({}),
        json!({"filter": {"header": []}}),
        json!({"filter": {"contains": "x", "fairness_key": null}}),
        json!({"filter": {"contains": "x", "state": null}}),
        json!({"filter": {"contains": "x", "reason": null}}),
        json!({"filter": {"contains": "x", "header": null}}),
        json!({"filter": {"state": "ready", "contains": null}}),
        json!({"filter": {"contains": ""}}),
        json!({"filter": {"contains": "x", "key": "a"}}),
        json!({"filter": {"contains": "x"}, "to": "other"}),
        json!({"filter": {"contains": "x"}, "rate": 0}),
        json!({"filter": {"contains": "x"}, "force": "yes"}),
        json!({"filter": {"state": "leased"}, "force": true}),
    ] {
        assert_eq!(call(&broker, "POST removals", &body).status, 400, "{body}");
    }
    for (line, code, text) in [
        ("queue remove q --yes", 2, "not the queue itself"),
        ("queue remove q --contains x", 2, "--yes"),
        ("queue remove q --cancel", 3, "no running removal"),
        ("message cancel q", 2, "<ID>"),
        ("message cancel q order-7", 2, "--idempotency-key"),
        ("message cancel q ID --message-id m", 2, "cannot be used"),
        ("message cancel q --message-id=", 2, "value is required"),
        ("message cancel missing ID", 3, "no queue"),
        ("message cancel q ID --vhost missing", 3, "missing"),
    ] {
        fails(&broker, &fill(line), code, text);
    }
    assert_eq!(payloads(&broker), ["x"]);
}

#[test]
fn messages_need_the_permission_to_consume_and_changes_are_audited() {
    let (broker, log) = AuditLog::start_broker();
    let run = |key: &str, line: &str| broker.run(&format!("{line} --api-key {key}"));
    let admin = |line: &str| broker.ok(&format!("{line} --api-key {KEY}"));
    admin("queue create q --max-attempts 1");
    let dead = admin("send q x");
    admin("consume q --count 1 --exec false");
    let id = admin("send q y --delay 1h --idempotency-key known");
    let [owner, worker, of_dlq] = [
        "owner --grant admin:*,produce:*",
        "worker --grant consume:q",
        "dlq --grant consume:q.dlq,admin:q.dlq",
    ]
    .map(|it| admin(&format!("key create {it}")));
    for (line, entry) in [
        ("message show q ID", ["ShowMessage", "owner", "forbidden"]),
        (
            "message release q ID",
            ["ReleaseMessage", id.trim(), "done"],
        ),
        (
            "message cancel q ID --force",
            ["CancelMessage", "q, force, message", "done"],
        ),
        (
            "queue remove q --contains secret --header h=secret --tenant a -y",
            [
                "removal",
                "\"q, payload text, header h, fairness key a\"",
                "done",
            ],
        ),
    ] {
        let line = line.replace("ID", &id);
        assert!(
            run(&owner, &line).err.contains("permission denied"),
            "{line}"
        );
        assert_eq!(run(&worker, &line).code, 0, "{line}");
        log.wait_for(&entry);
    }
    assert!(
        run(&worker, &format!("message show q {dead}"))
            .out
            .contains("no longer in q")
    );
    assert_eq!(run(&of_dlq, &format!("message show q.dlq {dead}")).code, 0);
    assert_eq!(run(&of_dlq, &format!("message show q.dlq {id}")).code, 3);
    let [known, unknown] = ["known", "unknown"].map(|it| {
        run(
            &of_dlq,
            &format!("message show q.dlq --idempotency-key {it}"),
        )
        .err
        .replace(it, "")
    });
    assert_eq!(known, unknown);
    let explain = |id| run(&of_dlq, &format!("queue explain q.dlq {id}")).out;
    assert!(explain(&dead).contains("[last_failure]"));
    assert!(explain(&id).contains("or was never in this queue"));
    for (message, text) in [(&dead, "[last_failure]"), (&id, "cancelled")] {
        let sees = |key| {
            run(key, &format!("queue explain q {message}"))
                .out
                .contains(text)
        };
        assert_eq!([sees(KEY), sees(&owner)], [true, false], "{text}");
    }
}
