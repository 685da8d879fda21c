//! Concurrent and forced removals on three nodes.

use serde_json::Value;
use tanda_test_support::{http, wait_for};

use super::{across_nodes::amqp, backup, harness::Cluster, status::get};

const QUEUE: &str = "/api/tanda/queues/q";

#[test]
fn a_tenant_cancels_running_jobs_while_every_node_runs_another_tenants_removal() {
    let mut cluster = Cluster::start();
    backup::wait_until_settled(cluster.node(0), 3);
    cluster.retry(0, "queue create q");
    let send = "send q --tenant slow --delay 1h";
    cluster.node(0).ok_with(send, &"x\n".repeat(500));
    let mut worker = amqp(&cluster, 0);
    worker.consume("q", false).unwrap();
    for node in cluster.running().map(|it| cluster.node(it)) {
        let request = format!("POST {QUEUE}/removals");
        let header = "Content-Type: application/json";
        let body = r#"{"filter": {"fairness_key": "slow"}, "rate": 1}"#;
        let slow = http::send(node.address("http"), &request, header, body);
        assert_eq!(slow.status, 201, "{slow:?}");
        node.ok("send q --tenant fast x");
        worker.delivery().unwrap();
        for (flag, counts) in [("", [0, 1]), ("--force", [1, 0])] {
            let job = node.json(&format!("queue remove q --tenant fast -y {flag}"));
            assert_eq!([&job["removed"], &job["skipped"]], counts);
        }
    }
    let list = read(&cluster, "removals");
    let all = list["removals"].as_array().unwrap().iter();
    assert_eq!(all.filter(|it| it["state"] == "running").count(), 3);

    cluster.kill(cluster.leader_of("q"));
    let page = read(&cluster, "messages?fairness_key=fast");
    assert_eq!(page["messages"], Value::Array(Vec::new()));

    // The silent node's removal may be the one that the user means.
    let node = cluster.node(cluster.leader_of("q"));
    let list = read(&cluster, "removals");
    let all = list["removals"].as_array().unwrap().iter();
    for it in all.filter(|it| it["state"] == "running").skip(1) {
        let id = it["id"].as_str().unwrap();
        node.ok(&format!("queue remove q --cancel --removal {id}"));
    }
    let ran = node.run("queue remove q --cancel");
    assert!(
        ran.code == 1 && ran.err.contains("may be running"),
        "{ran:?}"
    );
    cluster.assert_no_bug_logged();
}

fn read(cluster: &Cluster, route: &str) -> Value {
    let node = cluster.node(cluster.leader_of("q"));
    let text = wait_for(route, || get(node, &format!("{QUEUE}/{route}")));
    serde_json::from_str(&text).unwrap()
}
