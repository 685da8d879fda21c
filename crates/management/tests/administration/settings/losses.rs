//! Dry runs of policies for queues of the type `fila` and their dead-letter queues.

use serde_json::{Value, json};
use tanda_test_support::wait_until;

use super::{Api, for_fila, policy, publish, send};

/// The queue, key, messages and dead-letter queue of each loss.
fn losses(api: &Api, policy: &Value) -> Value {
    let (_, reply) = api.call("POST tanda/vhosts/%2F/policies/p/dry-run/set", policy);
    let all = reply["losses"].as_array().unwrap().iter();
    all.map(|it| {
        json!([
            it["queue"],
            it["key"],
            it["messages"],
            it["dead_letter_queue"]
        ])
    })
    .collect()
}

#[test]
fn a_dry_run_covers_every_queue_that_the_keys_reach() {
    let api = Api::start();
    send(&api, "POST", "a", &json!({"message-ttl": 0}), 201);
    send(&api, "POST", "b", &json!({}), 201);
    send(&api, "POST", "c", &json!({"queue-type": "classic"}), 201);
    send(
        &api,
        "PATCH",
        "c",
        &json!({"dead-letter-queue": "b", "max-length": 5}),
        200,
    );
    for queue in ["a", "b", "c"] {
        publish(&api, queue);
    }
    wait_until(|| api.get("queues/%2F/a.dlq")["messages"] == 1);
    let ttl = json!({"message-ttl": 3_600_000});
    assert_eq!(
        losses(&api, &policy("", &ttl)),
        json!([["c", "message-ttl", 1, "b"]])
    );
    let only_failures = policy("", &json!({"dead-letter-on": "failure"}));
    assert_eq!(
        losses(&api, &only_failures),
        json!([
            ["b", "dead-letter-on", 1, null],
            ["c", "dead-letter-on", 1, null]
        ])
    );
    api.put("policies/%2F/p", &policy("", &ttl));
    for (definition, expected) in [
        (ttl, json!([["b", "message-ttl", 1, "b.dlq"]])),
        (json!({"expires": 1}), json!([["b", "expires", 1, null]])),
        (
            json!({"max-attempts": 1}),
            json!([["b", "max-attempts", 1, "b.dlq"]]),
        ),
        (
            json!({"dead-letter-queue": false}),
            json!([["b", "dead-letter-queue", 1, null]]),
        ),
        (json!({"max-priority": 1}), json!([])),
    ] {
        assert_eq!(losses(&api, &for_fila("", &definition)), expected);
    }
}
