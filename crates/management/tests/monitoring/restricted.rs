//! A queue over its share of memory: what each protocol's publisher and the operator see.

use serde_json::{Value, json};
use tanda_test_support::{
    TestServer,
    amaquet::{Peer, of_text},
    amqp::AmqpPeer,
    fila::frames,
    firemq::FirePeer,
    http::bearer,
    wait_until,
};
use tanda_wire::{
    amqp::PropertyValues,
    fila::{
        ErrorCode, Opcode,
        enqueue::{EnqueueItem, EnqueueResult},
        queue_admin::CreateQueue,
    },
    firemq::Properties,
};

const LIMITS: [(&str, &str); 2] = [("memory.limit", "8MiB"), ("memory.log_cache", "2MiB")];
const NAMED: &str = "queue 'large' in vhost '/' uses";

/// Fills the queue `large` with deduplication keys, until Fila's publisher is refused.
fn fill(server: &TestServer) {
    let mut peer = server.connect();
    peer.create_queue("small");
    peer.create(&CreateQueue {
        name: "large",
        dedup_window_ms: 3_600_000,
        ..CreateQueue::default()
    });
    let code = (0..100).find_map(|batch| {
        let keys: Vec<_> = (0..2000).map(|n| format!("{batch}.{n}")).collect();
        let items = keys.iter().map(|key| EnqueueItem {
            queue: "large",
            idempotency_key: Some(key),
            ..EnqueueItem::default()
        });
        let body = frames::enqueue(&items.collect::<Vec<_>>());
        let answer = peer.ask_bytes(Opcode::Enqueue, 2, &body);
        let code = answer.parse::<EnqueueResult<'_>>().results[0].error_code;
        (code != ErrorCode::Ok).then_some(code)
    });
    assert_eq!(code, Some(ErrorCode::ChannelFull));
    peer.enqueue("small", b"x");
}

fn http_publish(server: &TestServer, queue: &str) -> (u16, Value) {
    let request = "POST /api/exchanges/%2F/amq.default/publish";
    let message = json!({"routing_key": queue, "payload": "x", "properties": {}});
    server.http(request, "", &message)
}

fn health(server: &TestServer, headers: &str) -> Value {
    server.get_with("/api/tanda/health", headers).1
}

#[test]
fn only_the_publishers_of_the_largest_queue_wait_and_they_learn_its_name() {
    let server = TestServer::start(&LIMITS);
    fill(&server);
    let (status, problem) = http_publish(&server, "large");
    assert!(
        status == 429 && problem.to_string().contains(NAMED),
        "{problem}"
    );
    assert_eq!(http_publish(&server, "small").0, 200);
    let push = json!({"queue": "large", "messages": [{"payload": of_text("x")}]});
    let error = &Peer::of(&server).run("queue.push", push)["messages"][0]["error"];
    assert!(
        error["code"] == "OVERLOADED" && error.to_string().contains(NAMED),
        "{error}"
    );
    let (mut amqp, mut fire) = (AmqpPeer::of(&server), FirePeer::of(&server));
    fire.publish("", "large", &Properties::default(), b"\x80", b"x");
    assert!(fire.is_paused());
    wait_until(|| {
        amqp.publish_with("", "large", PropertyValues::default(), b"x");
        server.get("/api/connections").1.to_string().contains(NAMED)
    });

    let named = health(&server, "Host: localhost");
    assert_eq!(
        (&named["status"], &named["alerts"][0]["queue"]),
        (&json!("restricted"), &json!("large"))
    );
    assert!(
        !health(&server, "Host: unknown.example")
            .to_string()
            .contains("large")
    );
    let finding = &server.get("/api/tanda/queues/large/explain").1["findings"][0];
    assert_eq!(finding["code"], "memory_restricted");
    assert_eq!(server.get("/api/health/checks/alarms").0, 200);
    assert_eq!(server.get("/api/healthchecks/node").1["status"], "ok");

    assert_eq!(server.delete("/api/queues/%2F/large"), 204);
    assert!(!fire.is_paused());
    // The session reads this after the publishes that waited.
    amqp.declare_exchange("resumed", "direct");
}

#[test]
fn a_restriction_outlasts_a_restart_and_its_name_needs_a_login() {
    let server = TestServer::start(&LIMITS);
    fill(&server);
    let key = "a-bootstrap-key-of-sufficient-length";
    let options = [
        ("memory.limit", "6MiB"),
        LIMITS[1],
        ("auth.bootstrap_apikey", key),
    ];
    let server = server.restart(&options);
    let anonymous = health(&server, "Host: localhost");
    assert_eq!(anonymous["status"], "restricted");
    assert!(!anonymous.to_string().contains("large"), "{anonymous}");
    let named = health(&server, &bearer(key));
    assert_eq!(named["alerts"][0]["queue"], "large");
}
