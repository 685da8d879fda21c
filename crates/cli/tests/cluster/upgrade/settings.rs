//! Queue settings that the previous release cannot store wait for `cluster finalize`.

use tanda_test_support::{http, wait_for};

use crate::{cli::broker::Broker, cluster::harness::Cluster};

/// Requests that every release accepts at every cluster version.
const OLD: [(&str, &str); 2] = [
    (
        "PUT /api/queues/%2F/old-declared",
        r#"{"durable":true,"arguments":{"x-message-ttl":60000}}"#,
    ),
    (
        "PUT /api/policies/%2F/old",
        r#"{"pattern":"^old-","definition":{"max-length":100}}"#,
    ),
];

const NEW: [(&str, &str); 8] = [
    (
        "POST /api/tanda/queues/old-created/removals",
        r#"{"filter":{"contains":"x"}}"#,
    ),
    ("PUT /api/queues/%2F/old-created/pause", "{}"),
    (
        "POST /api/tanda/queues/new/settings",
        r#"{"message-ttl":60000}"#,
    ),
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"max-priority":5}"#,
    ),
    (
        "PATCH /api/tanda/queues/old-created.dlq/settings",
        r#"{"max-length":5}"#,
    ),
    (
        "POST /api/bindings/%2F/e/amq.direct/q/old-created.dlq",
        r#"{"routing_key":"dead"}"#,
    ),
    (
        "PUT /api/policies/%2F/new-key",
        r#"{"pattern":"^old-declared$","priority":1,"definition":{"max-attempts":5}}"#,
    ),
    (
        "PUT /api/policies/%2F/new-target",
        r#"{"pattern":"^new$","apply-to":"fila_queues","definition":{"max-length":5}}"#,
    ),
];

pub(super) fn create_queue(cluster: &Cluster) {
    cluster.retry(0, "queue create old-created --max-attempts 2");
}

pub(super) fn assert_old_ones_work(cluster: &Cluster, index: usize) {
    assert_accepted(cluster.node(index), &OLD);
    let attempts = index + 3;
    cluster.retry(
        index,
        &format!("queue update old-created --max-attempts {attempts}"),
    );
    let queue = send(cluster.node(index), "GET /api/tanda/queues/old-created", "").json();
    assert_eq!(queue["config"]["retry"]["max_attempts"], attempts);
}

/// `node` runs this build. A leader of the previous release refuses the binding in its own words.
pub(super) fn assert_new_ones_are_refused(node: &Broker) {
    let cancel = "DELETE /api/tanda/queues/old-created/messages/k?by=idempotency_key";
    for (request, body) in NEW.into_iter().chain([(cancel, "")]) {
        let response = send(node, request, body);
        let has_advice = response.text.contains("cluster finalize") || request.contains("bindings");
        assert!(
            response.status >= 400 && has_advice,
            "{request}: {response:?}"
        );
    }
}

pub(super) fn set_new_ones(node: &Broker) {
    assert_accepted(node, &NEW);
}

pub(super) fn assert_new_ones_apply(node: &Broker) {
    for (queue, setting) in [
        ("new", "max-length"),
        ("old-created", "max-priority"),
        ("old-created.dlq", "max-length"),
        ("old-declared", "max-attempts"),
    ] {
        let request = format!("GET /api/tanda/queues/{queue}/settings");
        wait_for(&format!("{setting} of {queue}"), || {
            (send(node, &request, "").json()["settings"][setting]["value"] == 5).then_some(())
        });
    }
}

fn assert_accepted(node: &Broker, requests: &[(&str, &str)]) {
    for (request, body) in requests {
        // A queue's group learns a new cluster version after the meta group.
        let response = wait_for(request, || {
            Some(send(node, request, body)).filter(|it| !it.text.contains("cluster finalize"))
        });
        assert!(response.status < 300, "{request}: {response:?}");
    }
}

/// Repeats the request while a leader is unavailable.
fn send(node: &Broker, request: &str, body: &str) -> http::Response {
    wait_for(request, || {
        let response = http::send(
            node.address("http"),
            request,
            "Content-Type: application/json",
            body,
        );
        (response.status != 503).then_some(response)
    })
}
