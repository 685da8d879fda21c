//! Fields that tools for RabbitMQ read: samples, the delivery limit and the state on each node.

use serde_json::{Value, json};
use tanda_test_support::{TestServer, wait_for};

use super::with_queues;

const RANGES: &str = "lengths_age=500&lengths_incr=1&msg_rates_age=500&msg_rates_incr=1";

fn values(details: &Value) -> Vec<u64> {
    let samples = details["samples"].as_array().unwrap();
    assert!(samples.is_sorted_by(|a, b| a["timestamp"].as_u64() > b["timestamp"].as_u64()));
    samples
        .iter()
        .map(|it| it["sample"].as_u64().unwrap())
        .collect()
}

#[test]
fn samples_show_earlier_values_until_the_queue_is_recreated() {
    let server = TestServer::start(&[]);
    with_queues(&server);
    let show = || server.get(&format!("/api/queues/%2F/jobs?{RANGES}")).1;
    let queue = wait_for("an earlier sample", || {
        Some(show()).filter(|it| values(&it["messages_details"]).get(1) == Some(&2))
    });
    assert_eq!(values(&queue["message_stats"]["publish_details"])[0], 2);
    assert_eq!(values(&queue["messages_delayed_details"])[1], 0);
    assert_eq!(server.delete("/api/queues/%2F/jobs/contents"), 204);
    let listed = &server.get(&format!("/api/queues/%2F?{RANGES}")).1[0];
    for queue in [listed, &show()] {
        let ready = &queue["messages_ready_details"];
        assert!(
            values(ready)[0] == 0 && values(ready).contains(&2),
            "{ready}"
        );
        assert!(ready["avg"].as_f64() > Some(0.0), "{ready}");
    }
    assert_eq!(server.delete("/api/queues/%2F/jobs"), 204);
    server.connect().create_queue("jobs");
    assert_eq!(values(&show()["messages_details"]).iter().max(), Some(&0));
}

#[test]
fn a_range_is_checked() {
    let server = TestServer::start(&[]);
    with_queues(&server);
    let huge = RANGES.replace("=1", &format!("={}", usize::MAX));
    for (query, status) in [
        ("lengths_age=501&lengths_incr=1", 400),
        ("msg_rates_age=60&msg_rates_incr=0", 400),
        ("lengths_age=-1&lengths_incr=1", 400),
        ("lengths_age=60", 200),
        (&huge, 200),
    ] {
        for path in ["/api/queues", "/api/queues/%2F/jobs"] {
            assert_eq!(server.get(&format!("{path}?{query}")).0, status, "{query}");
        }
    }
    assert_eq!(
        server.get("/api/queues/dev/jobs").1["messages_details"],
        json!({"rate": 0.0})
    );
}

#[test]
fn the_delivery_limit_is_the_effective_one() {
    let server = TestServer::start(&[]);
    let limit =
        |name: &str| server.get(&format!("/api/queues/%2F/{name}")).1["delivery_limit"].take();
    for kind in ["classic", "quorum"] {
        let queue = json!({"durable": true, "arguments": {"x-queue-type": kind}});
        assert_eq!(server.put(&format!("/api/queues/%2F/{kind}"), &queue), 201);
    }
    assert_eq!(["classic", "quorum"].map(limit), [Value::Null, json!(20)]);
    for (value, shown) in [(0, json!(0)), (-1, json!("unlimited"))] {
        let policy = json!({"pattern": "quorum", "definition": {"delivery-limit": value}});
        assert!(server.put("/api/policies/%2F/limit", &policy) < 300);
        assert_eq!(limit("quorum"), shown);
    }
    let change = json!({"delivery-limit": 3});
    assert_eq!(
        server
            .http("PATCH /api/tanda/queues/classic/settings", "", &change)
            .0,
        200
    );
    assert_eq!(limit("classic"), 3);
}

#[test]
fn a_virtual_host_runs_on_the_single_node() {
    let (_, vhost) = TestServer::start(&[]).get("/api/vhosts/%2F");
    assert_eq!(vhost["cluster_state"], json!({"tanda": "running"}));
}
