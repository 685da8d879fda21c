//! What the configuration creates at startup, and what a node serves without a quorum.

use serde_json::json;
use tanda_test_support::{amqp::AmqpPeer, wait_for};

use super::{across_nodes::amqp, harness::Cluster};
use crate::{
    cli::broker::Broker,
    kill9::keys::peer::{Outcome, Peer},
};

const KEY: &str = "the-bootstrap-key-of-the-cluster-under-test";

/// The refusal must contain `reason`.
fn assert_refuses_strangers(node: &Broker, reason: &str) {
    for command in ["queue create open", "user list"] {
        let refused = node.run(command);
        assert!(
            refused.code != 0 && refused.err.contains(reason),
            "{refused:?}"
        );
    }
    assert!(AmqpPeer::open(&node.address("amqp"), "guest", "guest").is_err());
}

#[test]
fn every_node_loads_the_configuration_before_its_first_client() {
    let mut cluster = Cluster::new(3);
    let definitions = json!({
        "vhosts": [{"name": "shop"}],
        "users": [{"name": "ada", "password": "lovelace", "tags": []}],
        "permissions": [{"user": "ada", "vhost": "shop",
            "configure": ".*", "write": ".*", "read": ".*"}],
        "queues": [{"name": "orders", "vhost": "shop", "durable": true}],
    });
    let file = cluster.file("definitions.json", &definitions.to_string());
    cluster.options = vec![
        format!("--load-definitions={file}"),
        "--fila-vhost=fila".to_owned(),
    ];
    cluster.start_node(1, &[]);
    let address = cluster.node(1).address("amqp");
    let early = std::thread::spawn(move || {
        AmqpPeer::open_in(&address, "ada", "lovelace", "shop")?.consume("orders", true)
    });
    cluster.start_all();
    early.join().unwrap().unwrap();
    for index in 0..3 {
        cluster
            .node(index)
            .ok(&format!("queue create from-{index}"));
        let log = cluster.log(index);
        assert!(log.contains("refused=0") && !log.contains("ERROR"), "{log}");
    }
}

#[test]
fn a_node_without_the_bootstrap_option_requires_credentials_also_without_a_quorum() {
    let mut cluster = Cluster::new(2);
    let key = cluster.file("key", KEY);
    cluster.start_node(1, &[]);
    cluster.start_node(0, &["--auth-bootstrap-apikey-file", &key]);
    assert_refuses_strangers(cluster.node(1), "key");
    cluster.wait_for_log(1, "is a voter");
    cluster
        .node(1)
        .ok(&format!("queue create orders --api-key-file {key}"));
    cluster.kill(0);
    cluster.kill(1);
    cluster.start_node(1, &[]);
    assert_refuses_strangers(cluster.node(1), "tanda cluster status");
    assert!(cluster.node(1).run("cluster status").err.contains("key"));
    let status = cluster
        .node(1)
        .run(&format!("cluster status --api-key-file {key}"));
    assert!(status.out.contains(&cluster.address(0)), "{status:?}");
}

#[tokio::test]
async fn a_later_bootstrap_key_closes_connections_without_credentials() {
    let mut cluster = Cluster::start();
    let mut guest = amqp(&cluster, 1);
    let mut anonymous = Peer::connect(&cluster.node(1).address("amaquet")).await;
    let add = || json!({"key": "count", "by": 1});
    assert!(matches!(
        anonymous.run("counter.add", add()).await,
        Outcome::Done(_)
    ));
    let key = cluster.file("key", KEY);
    cluster.kill(2);
    cluster.start_node(2, &["--auth-bootstrap-apikey-file", &key]);
    cluster.wait_for_log(2, "made the bootstrap key");
    assert_refuses_strangers(cluster.node(1), "key");
    guest.expect("authentication is now on");
    assert!(anonymous.is_closed().await);
}

#[tokio::test]
async fn a_restarted_node_without_a_quorum_reports_its_state() {
    let mut cluster = Cluster::start();
    let id = cluster.id(1);
    (0..3).for_each(|index| cluster.kill(index));
    cluster.start_node(1, &[]);
    let status = wait_for("the status", || cluster.status(1));
    assert_eq!(
        (status.members, status.reachable, status.is_current),
        (3, vec![id], false)
    );
    let client = tanda_client::Client::connect(&cluster.node(1).addr)
        .await
        .unwrap();
    assert_eq!(
        client.admin().cluster_status().await.unwrap().nodes.len(),
        3
    );
    let metrics = super::status::get(cluster.node(1), "/metrics").unwrap();
    assert!(metrics.contains("tanda_cluster_"), "{metrics}");
    assert_ne!(cluster.node(1).run("health").code, 0);
    cluster.start_all();
    cluster.node(1).ok("queue create orders");
}
