//! What operators see and do: the CLI, health checks, metrics and lists, on every node.

use serde_json::{Value, json};
use tanda_test_support::{amqp::AmqpPeer, wait_for};

use super::{across_nodes::amqp, harness::Cluster, status::get};
use crate::cli::{
    broker::Broker,
    other_broker::{Release, forward},
};

const QUORUM_CRITICAL: &str = "/api/health/checks/node-is-quorum-critical";

fn get_json(node: &Broker, path: &str) -> Value {
    serde_json::from_str(&get(node, path).unwrap()).unwrap()
}

#[test]
fn a_follower_describes_the_whole_cluster_and_carries_out_changes() {
    let cluster = Cluster::start();
    let (leader, followers) = (cluster.leader(), cluster.followers());
    let (node, id) = (cluster.node(followers[0]), cluster.id(followers[0]));
    node.ok("queue create jobs");
    node.ok("send jobs hello");
    let seeds = format!("127.0.0.1:1,{}", node.address("fila"));
    let consumed = node.ok(&format!(
        "consume jobs --ack --count 1 --raw --addr {seeds}"
    ));
    assert_eq!(consumed.trim(), "hello");
    purge_through_two_nodes(&cluster, leader, followers[0]);

    let mut consumer = amqp(&cluster, followers[1]);
    consumer.consume("jobs", false).unwrap();
    let consumer_node = format!("tanda@{}", cluster.id(followers[1]));
    assert!(node.ok("consumer list").contains(&consumer_node));
    let nodes = get_json(node, "/api/nodes");
    assert_eq!(nodes.as_array().unwrap().len(), 3);
    assert_eq!(nodes[0]["name"], format!("tanda@{id}"));
    assert_eq!([&nodes[0]["local"], &nodes[1]["local"]], [true, false]);
    let queue = get_json(node, "/api/queues/%2F/jobs");
    assert_eq!(
        queue["node"],
        format!("tanda@{}", cluster.id(cluster.leader_of("jobs")))
    );
    for index in 0..3 {
        let metrics = get(cluster.node(index), "/metrics").unwrap();
        assert!(metrics.contains("tanda_cluster_is_current 1"), "{metrics}");
        assert_eq!(metrics.contains("rabbitmq_queue_messages"), index == leader);
    }

    node.ok("vhost add shop");
    node.ok("permission set guest .* .* .* --vhost shop");
    let open = |index| {
        AmqpPeer::open_in(
            &cluster.node(index).address("amqp"),
            "guest",
            "guest",
            "shop",
        )
    };
    let mut peers = [0, 1, 2].map(|index| open(index).unwrap());
    node.ok("vhost delete shop --yes");
    for peer in &mut peers {
        peer.expect("is deleted");
    }

    node.ok(&format!("cluster move jobs {id}"));
    wait_for("the move", || {
        (cluster.leader_of("jobs") == followers[0]).then_some(())
    });
    assert_eq!(node.run(&format!("cluster move missing {id}")).code, 3);
    assert_eq!(node.run("cluster drain 99").code, 3);
    let drained = node.json(&format!("cluster drain {id}"));
    assert_eq!(drained, json!({"node": id, "draining": true}));
    wait_for("the drain", || {
        node.ok("cluster status").contains("drained").then_some(())
    });
    node.ok(&format!("cluster drain {id} --cancel"));
    node.ok("cluster rebalance pause 5m");
    assert!(get_json(node, "/api/tanda/cluster/rebalancing")["pause_ends_at_ms"].is_u64());
    wait_for("the pause", || {
        let status = node.ok("cluster status");
        status.contains("rebalancing is paused").then_some(())
    });
    assert!(node.ok("cluster finalize").contains("version 7 already"));
    wait_for_new_identity(&cluster);
    assert!(
        node.ok("cluster status")
            .contains(env!("CARGO_PKG_VERSION"))
    );
}

/// The CLI accepts the Fila address of one node with the HTTP address of another.
fn purge_through_two_nodes(cluster: &Cluster, fila_node: usize, http_node: usize) {
    let fila = forward(cluster.node(fila_node).address("fila"), Release::Current);
    let http = forward(cluster.node(http_node).address("http"), Release::Current);
    let line = format!("--http {http} queue purge jobs --yes --addr {fila}");
    cluster.node(http_node).ok(&line);
}

#[test]
fn a_node_without_a_quorum_is_alive_and_names_the_missing_nodes() {
    let mut cluster = Cluster::start();
    let (leader, followers) = (cluster.leader(), cluster.followers());
    let mut ids = [cluster.id(followers[0]), cluster.id(followers[1])];
    cluster.node(leader).ok("queue create jobs");
    wait_for("a spare node", || {
        get(cluster.node(leader), QUORUM_CRITICAL)
    });
    cluster.kill(followers[0]);
    let missing = format!("does not reach node {}.", ids[0]);
    wait_for("the warning", || {
        // It fails until the groups of that node have new leaders.
        let ran = cluster.node(leader).run("health");
        (ran.code == 0 && ran.out.contains(&missing)).then_some(())
    });
    assert_eq!(get(cluster.node(leader), QUORUM_CRITICAL), None);

    cluster.kill(followers[1]);
    let node = cluster.node(leader);
    ids.sort_unstable();
    let missing = format!("does not reach nodes {}, {}", ids[0], ids[1]);
    // The first request may still reach the old leader's engine.
    for command in ["queue explain jobs", "health"] {
        let ran = node.run(command);
        assert!(ran.code == 1 && ran.err.contains(&missing), "{ran:?}");
    }
    let status = node.run("cluster status");
    assert!(
        status.code == 0 && status.out.contains(&missing),
        "{status:?}"
    );
    assert!(status.err.contains("lacks the queues"), "{status:?}");
    assert!(get(node, "/healthz").is_some() && get(node, "/readyz").is_none());
    assert!(
        get(node, "/metrics")
            .unwrap()
            .contains("tanda_cluster_has_quorum 0")
    );
}

#[test]
fn a_single_node_says_that_it_is_no_cluster() {
    let node = Broker::start();
    assert!(node.ok("cluster status").contains("single node"));
    assert_eq!(node.json("cluster status")["clustered"], false);
    assert_eq!(node.run("cluster remove 1 --yes").code, 3);
    assert!(node.ok("cluster finalize").contains("single node"));
    assert!(get(&node, "/readyz").is_some());
    node.ok("health --wait-to-stop");
}

fn wait_for_new_identity(cluster: &Cluster) {
    wait_for("a directory that earlier releases refuse", || {
        let identity = std::fs::read_to_string(cluster.data_dir(0).join("identity")).unwrap();
        identity
            .starts_with("tanda data directory version 10\nlog ")
            .then_some(())
    });
}
