//! Pauses, the limits of fairness keys, cancellations and outcomes on three nodes.

use serde_json::{Value, json};
use tanda_test_support::{wait_for, wait_until};

use super::{backup, harness::Cluster, status::get};
use crate::cli::broker::Broker;

fn read(node: &Broker, path: &str) -> Value {
    let is_complete = |it: &String| !it.contains("\"down\"") && !it.contains("unavailable");
    serde_json::from_str(&wait_for(path, || get(node, path).filter(is_complete))).unwrap()
}

fn assert_controls(node: &Broker) {
    for kind in ["completed", "purged"] {
        let path = format!("/api/tanda/queues/q/messages/{kind}?by=idempotency_key&outcome=true");
        assert_eq!(read(node, &path)["outcome"]["kind"], kind);
    }
    let keys = &read(node, "/api/tanda/queues/q/controls")["fairness_keys"];
    assert_eq!(keys.as_array().unwrap().len(), 2, "{keys}");
    assert!(
        keys[0]["limit"] == 1 && keys[1]["pause"]["ends_at_ms"].is_u64(),
        "{keys}"
    );
    for it in [
        &read(node, "/api/queues?name=q")[0],
        &read(node, "/api/queues/%2F/q"),
    ] {
        let shown = json!([it["state"], it["paused_fairness_keys"], it["messages_held"]]);
        assert_eq!(shown, json!(["paused", 1, 4]));
        assert_eq!(it["messages"], 4);
    }
    assert_eq!(
        read(node, "/api/tanda/queues")["queues"][0]["controls"]["paused"],
        true
    );
    assert_eq!(
        read(node, "/api/tanda/queues/q/explain")["findings"][0]["code"],
        "paused"
    );
}

/// Leaves the queue as it was. A message that returns changes the counts of [`assert_controls`].
fn send_and_cancel(cluster: &Cluster, index: usize) {
    let node = cluster.node(index);
    let id = cluster.retry(index, "send q --tenant gone --delay 1h x");
    cluster.retry(index, "send q --tenant gone y z");
    node.ok(&format!("message release q {id}"));
    node.ok(&format!("message cancel q {id}"));
    let job = node.json("queue remove q --tenant gone --yes");
    assert_eq!(job["removed"], 2);
    for node in cluster.running().map(|it| cluster.node(it)) {
        let path = format!(
            "/api/tanda/queues/q/removals/{}",
            job["id"].as_str().unwrap()
        );
        assert_eq!(read(node, &path), job);
        let shown = read(node, &format!("/api/tanda/queues/q/messages/{}", id.trim()));
        assert_eq!(shown["history"]["events"][1]["event"], "cancelled");
    }
}

/// After a resume, a consumer gets one message of the limited key and none of the paused one.
fn assert_enforced(node: &Broker) {
    node.ok("queue resume q");
    let pop = || node.ok(&format!("amaquet queue.pop q --url {}", node.http));
    assert!(pop().contains("\"a\""));
    pop();
    assert_eq!(read(node, "/api/queues/%2F/q")["messages_held"], 3);
}

#[test]
fn controls_survive_a_move_a_killed_leader_and_a_backup() {
    let mut cluster = Cluster::start();
    backup::wait_until_settled(cluster.node(0), 3);
    for line in [
        "queue create q --dedup-window 1h",
        "send q --idempotency-key completed x",
        "consume q --ack --count 1",
        "send q --idempotency-key purged x",
        "queue purge q --yes",
        "queue pause q",
        "queue limit q --tenant a 1",
        "queue pause q --tenant b --for 1h",
        "queue pause q --tenant c",
        "send q --tenant a x y",
        "send q --tenant b x y",
    ] {
        cluster.retry(0, line);
    }
    let group = || read(cluster.node(0), "/api/tanda/cluster/queues")["queues"][0]["group"].take();
    let first = cluster.leader_of("q");
    // The move back must not revive the pause of `c`.
    for target in [(first + 1) % 3, first] {
        send_and_cancel(&cluster, target);
        let before = group();
        cluster.retry(0, &format!("cluster move q {}", cluster.id(target)));
        assert_ne!(group(), before);
        if target != first {
            cluster.retry(0, "queue resume q --tenant c");
        }
        cluster
            .running()
            .for_each(|it| assert_controls(cluster.node(it)));
    }
    let restored = backup::back_up_and_restore(cluster.node(first));
    assert_controls(&restored);
    assert_enforced(&restored);

    send_and_cancel(&cluster, first);
    cluster.kill(first);
    let next = cluster.leader_of("q");
    cluster
        .running()
        .for_each(|it| assert_controls(cluster.node(it)));
    wait_until(|| {
        let text = get(cluster.node(cluster.leader()), "/metrics").unwrap_or_default();
        let series = [
            ("paused", 1),
            ("paused_fairness_keys", 1),
            ("messages_held", 4),
        ];
        series.iter().all(|(name, value)| {
            text.contains(&format!(
                "tanda_queue_{name}{{vhost=\"/\",queue=\"q\"}} {value}"
            ))
        })
    });
    send_and_cancel(&cluster, next);
    assert_enforced(cluster.node(next));
    cluster.assert_no_bug_logged();
}
