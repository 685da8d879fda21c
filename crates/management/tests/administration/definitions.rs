//! Export and import of everything that definitions hold.

use serde_json::{Value, json};

use super::{Api, HASH, names};

/// The settings of a Fila queue, none of them with its default value.
fn fila() -> Value {
    let key = json!([{"kind": "header", "name": "a"}, {"kind": "fairness_key", "name": ""}]);
    json!({
        "visibility_timeout_ms": 1_001,
        "ordering": {"by": "key", "key": key, "missing": "unordered"},
        "dedup_key": [{"kind": "payload", "name": ""}],
        "dedup_window_ms": 1_002,
        "on_enqueue": "function on_enqueue(msg) return {} end",
        "on_failure": "function on_failure(msg) return {action = \"dlq\"} end",
        "script_failure": "park",
        "park_dead_letter_after": 4,
        "retry": {"max_attempts": 5, "backoff": "fixed", "initial_ms": 1_003, "max_ms": 1_004},
        "delivery_durability": "fast",
        "reclaim_grace_ms": 1_005,
        "max_length": {"messages": 6, "overflow": "reject"},
    })
}

/// A document with every kind of entry.
fn document() -> Value {
    let exchange = |name, kind, arguments| {
        json!({
            "name": name, "vhost": "v", "type": kind, "durable": true, "auto_delete": false,
            "internal": false, "arguments": arguments,
        })
    };
    let queue = |name, arguments| {
        json!({
            "name": name, "vhost": "v", "durable": true, "auto_delete": false,
            "arguments": arguments,
        })
    };
    let mut fila_queue = queue("fila", json!({}));
    fila_queue["fila"] = fila();
    let rule = |definition: Value| super::policy("", &definition);
    let throttles = json!([{"name": "t", "max_deliveries": 1, "window_ms": 9}]);
    let mut policy = rule(json!({"dedup-window": 7, "throttles": throttles}));
    (policy["vhost"], policy["name"]) = (json!("v"), json!("p"));
    let metadata = json!({"description": "d", "tags": ["t"], "default_queue_type": "quorum"});
    json!({
        "vhosts": [
            {"name": "/", "metadata": {"description": "", "tags": []}},
            {"name": "v", "metadata": metadata},
        ],
        "global_parameters": [{"name": "cluster_name", "value": "shop"}],
        "parameters": [{
            "vhost": "v", "component": "operator_policy", "name": "o",
            "value": rule(json!({"max-length": 3})),
        }],
        "policies": [policy],
        "exchanges": [
            exchange("delayed", "x-delayed-message", json!({"x-delayed-type": "topic"})),
            exchange("hash", "x-consistent-hash", json!({"hash-header": "h"})),
            exchange("random", "x-local-random", json!({})),
        ],
        "queues": [
            queue("classic", json!({"x-queue-type": "classic"})),
            fila_queue,
            queue("quorum", json!({"x-queue-type": "quorum"})),
        ],
        "bindings": [{
            "source": "hash", "vhost": "v", "destination": "fila", "destination_type": "queue",
            "routing_key": "2", "arguments": {},
        }],
    })
}

#[track_caller]
fn import(api: &Api, path: &str, document: &Value) -> Value {
    let (status, report) = api.call(&format!("POST {path}"), document);
    assert_eq!((status, &report["skipped"]), (200, &json!([])), "{report}");
    report
}

#[test]
fn every_kind_of_entry_round_trips() {
    let api = Api::start();
    let document = document();
    import(&api, "definitions", &document);
    let exported = api.get("definitions");
    for (list, entries) in document.as_object().unwrap() {
        assert_eq!(&exported[list], entries, "{list}");
    }
    import(&api, "definitions", &exported);
    assert_eq!(api.get("definitions"), exported);

    api.put("vhosts/copy", &Value::Null);
    let mut single = api.get("definitions/v");
    import(&api, "definitions/copy", &single);
    single["original_vhost_name"] = json!("copy");
    assert_eq!(api.get("definitions/copy"), single);
}

#[test]
fn a_queue_keeps_its_type_under_another_default() {
    let api = Api::start();
    import(
        &api,
        "definitions",
        &json!({"queues": [{"name": "before"}]}),
    );
    api.put("vhosts/%2F", &json!({"default_queue_type": "quorum"}));
    import(&api, "definitions", &json!({"queues": [{"name": "after"}]}));
    let exported = api.get("definitions");
    import(&api, "definitions", &exported);
    let other = Api::start();
    import(&other, "definitions", &exported);
    assert_eq!(other.get("queues/%2F/before")["type"], "classic");
    assert_eq!(other.get("queues/%2F/after")["type"], "quorum");
}

#[test]
fn a_dry_run_reports_what_an_import_would_and_changes_nothing() {
    let api = Api::start();
    import(&api, "definitions", &document());
    let before = api.get("definitions");
    let changes = json!({
        "users": [{"name": "u", "password_hash": HASH}],
        "queues": [
            {"name": "new", "vhost": "v"},
            {"name": "classic", "vhost": "v", "type": "quorum"},
            {"name": "broken", "fila": {"on_enqueue": "("}},
        ],
        "bindings": [{"source": "random", "vhost": "v", "destination": "fila"}],
    });
    let (status, tried) = api.call("POST tanda/definitions/dry-run", &changes);
    assert_eq!(
        (status, tried["refused"].as_array().unwrap().len()),
        (400, 2),
        "{tried}"
    );
    assert_eq!(api.get("definitions"), before);
    let (_, done) = api.call("POST definitions", &changes);
    for field in ["imported", "refused", "skipped"] {
        assert_eq!(tried[field], done[field]);
    }
    assert!(names(&api.get("queues/v")).contains(&"new"));
}
