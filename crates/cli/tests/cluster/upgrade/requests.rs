//! Requests that the previous release cannot serve wait for `cluster finalize`.

use tanda_test_support::{http, wait_for};

use crate::{cli::broker::Broker, cluster::harness::Cluster};

/// Requests that both releases accept.
const OLD: &[(&str, &str)] = &[
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"throttles":[{"name":"calls","max_deliveries":10,"window_ms":1000}]}"#,
    ),
    ("GET /api/tanda/throttles", ""),
    ("GET /api/tanda/throttles/calls", ""),
    ("GET /api/tanda/queues/old-created/explain", ""),
    ("GET /api/definitions", ""),
    (
        "PUT /api/tanda/queues/old-created/schedules/mondays",
        r#"{"cron":"0 9 */1 * mon","paused":true}"#,
    ),
    (
        "PUT /api/queues/%2F/old-declared",
        r#"{"durable":true,"arguments":{"x-message-ttl":60000}}"#,
    ),
    (
        "PUT /api/policies/%2F/old",
        r#"{"pattern":"^old-","definition":{"max-length":100}}"#,
    ),
    (
        "POST /api/tanda/queues/old-created/settings/dry-run",
        r#"{"max-length":0}"#,
    ),
    ("PUT /api/queues/%2F/old-created/pause", "{}"),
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
        "PUT /api/policies/%2F/attempts",
        r#"{"pattern":"^old-declared$","priority":1,"definition":{"max-attempts":5}}"#,
    ),
    (
        "PUT /api/policies/%2F/length",
        r#"{"pattern":"^old-created$","apply-to":"fila_queues","definition":{"max-length":5}}"#,
    ),
    ("GET /api/tanda/queues/old-created/demand", ""),
    (
        "PUT /api/tanda/queues/old-created/schedules/yearly",
        r#"{"cron":"@yearly","paused":true}"#,
    ),
    ("GET /api/tanda/queues/old-created/dead-letter-targets", ""),
    (
        "GET /api/tanda/queues/old-created.dlq/messages?origin=old-created",
        "",
    ),
    ("PUT /api/tanda/throttles/calls/limits", r#"{"limits":[]}"#),
    ("GET /api/tanda/queues/old-created/batches", ""),
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"batch-header":"upload"}"#,
    ),
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"cost-header":"tokens"}"#,
    ),
    (
        "PUT /api/policies/%2F/shared-cost",
        r#"{"pattern":"^new-","definition":{"fairness":"cost"}}"#,
    ),
    (
        "PUT /api/policies/%2F/limited-cost",
        r#"{"pattern":"^new-","definition":{"throttles":[
            {"name":"tokens","max_deliveries":10,"window_ms":1000,"counts":"cost"}]}}"#,
    ),
    ("POST /api/tanda/definitions/apply", "{}"),
    ("GET /api/tanda/tenants/acme", ""),
    (
        "POST /api/tanda/queues/old-created/removals",
        r#"{"filter":{"fairness_key":"acme"},"force":true}"#,
    ),
    ("POST /api/tanda/queues/old-created/restore", ""),
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"dedup-key":["fairness-key","payload",{"fairness-key":"tenant"}]}"#,
    ),
    (
        "PUT /api/tanda/throttles/calls/limits",
        r#"{"limits":[{"max_deliveries":20,"window_ms":1000}],"counts":"deliveries"}"#,
    ),
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"type-header":"kind"}"#,
    ),
    ("GET /api/tanda/queues/old-created/times", ""),
    ("GET /api/tanda/running", ""),
    ("GET /api/tanda/tenants", ""),
];

/// Routes that the previous release lacks, but that need nothing new of a leader.
const NEW_ROUTES: &[(&str, &str)] = &[
    (
        "PUT /api/tanda/applications/shop/schedules",
        r#"{"schedules":[{"queue":"old-created","name":"listed","cron":"@yearly","paused":true}]}"#,
    ),
    (
        "POST /api/tanda/throttles/calls/limits/dry-run",
        r#"{"limits":[]}"#,
    ),
];

/// Requests that need a cluster version which the previous release lacks.
pub(super) const NEW: &[(&str, &str)] = &[
    (
        "PUT /api/users/imported",
        r#"{"tags":"","hashing_algorithm":"rabbit_password_hashing_pbkdf2_sha256",
        "password_hash":"AAECAwQFBgcICQoLDA0ODxTE56M7zvew00TL+bw4s8IOKMvxCdIIyAfZyi6eagjm"}"#,
    ),
    (
        "PATCH /api/tanda/queues/old-created/settings",
        r#"{"max-results":5}"#,
    ),
    ("GET /api/tanda/reports/4:jobs:key", ""),
];

pub(super) fn create_queue(cluster: &Cluster) {
    cluster.retry(0, "queue create old-created --max-attempts 2");
}

pub(super) fn assert_old_ones_work(cluster: &Cluster, index: usize) {
    assert_accepted(cluster.node(index), OLD);
    let attempts = index + 3;
    cluster.retry(
        index,
        &format!("queue update old-created --max-attempts {attempts}"),
    );
    let queue = send(cluster.node(index), "GET /api/tanda/queues/old-created", "").json();
    assert_eq!(queue["config"]["retry"]["max_attempts"], attempts);
    assert_settings_apply(cluster.node(index));
    for command in ["redrive", "queue dead-letters", "queue show"] {
        cluster.retry(index, &format!("{command} old-created"));
    }
}

/// `node` runs this build.
pub(super) fn assert_new_ones_are_refused(node: &Broker) {
    let session = send(node, "GET /api/tanda/session", "").json();
    assert_eq!(session["account"]["needs_finalize"], true);
    assert_accepted(node, NEW_ROUTES);
    let schedule = "PUT /api/tanda/queues/old-created/schedules/owned";
    let of = |tenant| format!(r#"{{"cron":"@yearly","message":{{"tenant":"{tenant}"}}}}"#);
    assert_accepted(node, &[(schedule, &of("acme"))]);
    assert_eq!(send(node, schedule, &of("globex")).status, 409);
    for (request, body) in NEW {
        let response = send(node, request, body);
        let has_advice = response.text.contains("cluster finalize");
        assert!(
            response.status >= 400 && has_advice,
            "{request}: {response:?}"
        );
    }
}

pub(super) fn assert_new_ones_work(node: &Broker) {
    assert_accepted(node, NEW_ROUTES);
    assert_accepted(node, NEW);
}

fn assert_settings_apply(node: &Broker) {
    for (queue, setting) in [
        ("old-created", "max-length"),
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
            Some(send(node, request, body))
                .filter(|it| it.status < 300 || !it.text.contains("cluster finalize"))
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
