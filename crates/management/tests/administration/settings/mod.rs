//! Queue settings in the HTTP API.

pub(super) mod authority;
mod definitions;
mod losses;

use serde_json::{Value, json};
use tanda_test_support::wait_until;

use super::{Api, names, policy};

const ON_ENQUEUE: &str = "function on_enqueue(msg) return {} end -- private";
const ON_FAILURE: &str = "function on_failure(msg) return {action = 'dlq'} end -- private";

fn path(queue: &str) -> String {
    format!("tanda/queues/{queue}/settings")
}

#[track_caller]
fn send(api: &Api, method: &str, queue: &str, body: &Value, expected: u16) -> Value {
    let (status, reply) = api.call(&format!("{method} {}", path(queue)), body);
    assert_eq!(status, expected, "{method} {queue} {body}: {reply}");
    reply
}

fn publish(api: &Api, queue: &str) {
    let message = json!({
        "routing_key": queue, "properties": {}, "payload": "x", "payload_encoding": "string",
    });
    assert_eq!(
        api.call("POST exchanges/%2F/amq.default/publish", &message)
            .1["routed"],
        true
    );
}

fn for_fila(pattern: &str, definition: &Value) -> Value {
    json!({"pattern": pattern, "apply-to": "fila_queues", "definition": definition})
}

#[test]
fn each_value_has_its_source() {
    let api = Api::start();
    let created = send(
        &api,
        "POST",
        "q",
        &json!({"message-ttl": 6e6, "max-length": 9}),
        201,
    );
    assert_eq!(created, api.get("tanda/vhosts/%2F/queues/q/settings"));
    assert_eq!(created["dead_letter_queue"], "q.dlq");
    assert_eq!(created["settings"]["message-ttl"]["value"], 6_000_000);
    assert_eq!(
        send(&api, "POST", "q", &json!({}), 409)["error"]["code"],
        "queue_exists"
    );
    publish(&api, "q");
    api.put("policies/%2F/p", &policy("", &json!({"fairness-key": "t"})));
    api.put(
        "operator-policies/%2F/o",
        &policy("", &json!({"max-length": 5})),
    );
    let changed = send(
        &api,
        "PATCH",
        "q",
        &json!({"message-ttl": null, "ordering": "queue"}),
        200,
    );
    let entry = |value: Value, source, pending| {
        json!({
            "value": value, "source": source, "pending": pending,
        })
    };
    let settings = &changed["settings"];
    let mut removed = entry(Value::Null, "default", false);
    removed["replaced"] = json!([6_000_000]);
    assert_eq!(settings["message-ttl"], removed);
    assert_eq!(settings["ordering"], entry(json!("queue"), "queue", true));
    assert_eq!(settings["fairness-key"], entry(json!("t"), "policy", false));
    let mut capped = entry(json!(5), "operator_policy", false);
    capped["queue_value"] = json!(9);
    assert_eq!(settings["max-length"], capped);
}

#[test]
fn the_table_has_the_defaults_and_each_invalid_value_is_named() {
    let api = Api::start();
    let queues = ["classic", "quorum", "fila"]
        .map(|it| (it, send(&api, "POST", it, &json!({"queue-type": it}), 201)));
    for spec in api.get("tanda/queue-settings")["settings"]
        .as_array()
        .unwrap()
    {
        let name = spec["name"].as_str().unwrap();
        for (kind, queue) in &queues {
            assert_eq!(
                queue["settings"][name]["value"], spec["defaults"][kind],
                "{name}"
            );
        }
        for (method, queue) in [("POST", "new"), ("PATCH", "fila")] {
            let reply = send(&api, method, queue, &json!({name: 0.5}), 400);
            assert!(reply["reason"].as_str().unwrap().contains(name), "{reply}");
        }
    }
    send(&api, "PATCH", "fila", &json!({"ttl": 1}), 400);
    send(&api, "PATCH", "new", &json!({}), 404);
    send(&api, "GET", "new", &Value::Null, 404);
}

#[test]
fn a_later_dead_letter_queue_is_created_only_with_a_valid_change() {
    let api = Api::start();
    api.put("queues/%2F/q", &json!({"durable": true}));
    api.put(
        "policies/%2F/p",
        &policy("", &json!({"retry-backoff": "fixed"})),
    );
    for (name, value) in [
        ("max-length", "x"),
        ("on-enqueue", "("),
        ("dead-letter-exchange", "x"),
        ("retry-backoff", "none"),
    ] {
        send(
            &api,
            "PATCH",
            "q",
            &json!({"dead-letter-queue": true, name: value}),
            400,
        );
        assert_eq!(names(&api.get("queues")), ["q"]);
    }
    for _ in 0..2 {
        let reply = send(&api, "PATCH", "q", &json!({"dead-letter-queue": true}), 200);
        assert_eq!(reply["settings"]["dead-letter-queue"]["value"], "q.dlq");
    }
    assert_eq!(api.get("queues/%2F/q.dlq")["durable"], true);
    assert_eq!(api.status("DELETE queues/%2F/q.dlq"), 204);
}

#[test]
fn an_explanation_names_the_queue_that_dead_letters_wait_for() {
    let api = Api::start();
    send(&api, "POST", "a", &json!({"message-ttl": 0}), 201);
    send(
        &api,
        "PATCH",
        "a.dlq",
        &json!({"max-length": 0, "overflow": "reject-publish"}),
        200,
    );
    send(
        &api,
        "POST",
        "b",
        &json!({"message-ttl": 0, "dead-letter-queue": "none"}),
        201,
    );
    for (queue, target, advice) in [("a", "a.dlq", "is full"), ("b", "none", "does not exist")] {
        publish(&api, queue);
        let finding = || {
            let explanation = api.get(&format!("tanda/queues/{queue}/explain"));
            let mut all = explanation["findings"].as_array().unwrap().iter();
            all.find(|it| it["code"] == "dead_letters_waiting").cloned()
        };
        wait_until(|| finding().is_some());
        let finding = finding().unwrap();
        assert_eq!(finding["object"], json!({"kind": "queue", "name": target}));
        assert!(
            finding["advice"].as_str().unwrap().contains(advice),
            "{finding}"
        );
    }
}
