//! A queue's history, and the jobs of its tenants.

use serde_json::{Value, json};
use tanda_test_support::{TestServer, fila::deliveries, wait_until};
use tanda_wire::fila::{
    Opcode,
    settle::{NackItem, NackWriter},
};

use crate::connections::assert_fields;

const QUEUE: &str = "/api/tanda/vhosts/%2F/queues/jobs";

/// Acme's job waits for a retry, Globex's is completed, and Hooli's is scheduled.
fn with_jobs() -> TestServer {
    let server = TestServer::start(&[("attention.threshold", "1s")]);
    let mut peer = server.connect();
    peer.create_queue("jobs");
    let hour_ms = 3_600_000;
    let settings =
        json!({"retry-backoff": "fixed", "retry-initial-ms": hour_ms, "retry-max-ms": hour_ms});
    let (status, answer) = server.http(&format!("PATCH {QUEUE}/settings"), "", &settings);
    assert_eq!(status, 200, "{answer}");
    wait_until(|| samples(&server).len() > 1);
    peer.consume("jobs", 7);
    publish(&server, &json!({"headers": {"x-fairness-key": "acme"}}));
    let (id, _) = deliveries(&peer.receive())[0];
    let mut body = Vec::new();
    let mut nacks = NackWriter::new(&mut body);
    let nack = NackItem {
        queue: "jobs",
        message_id: id,
        ..NackItem::default()
    };
    assert!(nacks.push(&nack).is_ok());
    nacks.finish();
    peer.ask_bytes(Opcode::Nack, 8, &body);
    publish(&server, &json!({"headers": {"x-fairness-key": "globex"}}));
    let (id, _) = deliveries(&peer.receive())[0];
    peer.ack("jobs", id);
    let headers = json!({"x-fairness-key": "hooli", "x-delay": hour_ms});
    publish(&server, &json!({"headers": headers}));
    server
}

fn publish(server: &TestServer, properties: &Value) {
    let message = json!({
        "routing_key": "jobs", "payload": "x", "payload_encoding": "string",
        "properties": properties,
    });
    let (status, answer) = server.http("POST /api/exchanges/%2F/amq.default/publish", "", &message);
    assert_eq!(status, 200, "{answer}");
}

fn samples(server: &TestServer) -> Vec<Value> {
    let (status, history) = server.get(&format!("{QUEUE}/history"));
    assert_eq!(status, 200, "{history}");
    history["samples"]
        .as_array()
        .into_iter()
        .flatten()
        .cloned()
        .collect()
}

#[test]
fn the_history_ends_with_the_present_states_and_the_ledger() {
    let server = with_jobs();
    let states = json!({"messages": 2, "delayed": 2, "retrying": 1});
    assert_fields(samples(&server).last().unwrap(), &states);
    server.http(&format!("POST {QUEUE}/purge"), "", &json!({}));
    publish(&server, &json!({"expiration": "0"}));
    let totals = |sample: &Value| {
        [
            "completed",
            "dead_lettered",
            "dropped",
            "removed",
            "refused",
        ]
        .map(|it| sample["outcomes"][it]["total"].as_u64().unwrap())
    };
    wait_until(|| {
        let present = samples(&server).pop().unwrap();
        totals(&present) == [1, 1, 0, 2, 0] && present["outcomes"]["dead_lettered"]["rate"].is_f64()
    });
    assert_eq!(totals(&samples(&server)[0]), [0; 5]);
    let (_, history) = server.get("/api/tanda/queues/jobs/history?age=60&step=1");
    assert_eq!(history["ledger"], server.get(QUEUE).1["ledger"]);
    for (path, status) in [("jobs/history?step=1", 400), ("missing/history", 404)] {
        assert_eq!(server.get(&format!("/api/tanda/queues/{path}")).0, status);
    }
}

#[test]
fn a_tenant_has_its_failures_and_times_and_a_failing_one_is_listed_first() {
    let server = with_jobs();
    let keys =
        |query: &str| server.get(&format!("{QUEUE}/stats?{query}")).1["fairness_keys"].clone();
    let failing = keys("top=1");
    assert_eq!(failing[0]["key"], "acme", "{failing}");
    let counts = json!({"messages": 1, "completed": 0, "failed": 1, "failed_in_a_row": 1});
    assert_fields(&failing[0]["jobs"], &counts);
    let jobs = &keys("fairness_key=globex")[0]["jobs"];
    assert_fields(jobs, &json!({"completed": 1, "failed": 0}));
    assert_eq!(
        ["waiting_time", "job_time"].map(|it| &jobs[it]["count"]),
        [1, 1]
    );
}
