//! Features that involve one connection work between clients of different nodes.

use tanda_client::amaquet::AmaquetClient;
use tanda_test_support::{
    PATIENCE,
    amqp::{AmqpPeer, short},
    wait_for,
};
use tanda_wire::amqp::queue;
use tokio::time::timeout;

use super::harness::Cluster;
use crate::cli::url::Running;

const DIRECT: &str = "amq.rabbitmq.reply-to";

pub(super) fn amqp(cluster: &Cluster, index: usize) -> AmqpPeer {
    AmqpPeer::open(&cluster.node(index).address("amqp"), "guest", "guest").unwrap()
}

#[test]
fn an_exclusive_queue_belongs_to_its_connection_and_ends_with_its_node() {
    let mut cluster = Cluster::start();
    let followers = cluster.followers();
    let (mut owner, mut other) = (amqp(&cluster, followers[0]), amqp(&cluster, followers[1]));
    let (queue, default) = (short("mine"), queue::Declare::default());
    owner.say(
        1,
        queue::Declare {
            queue,
            exclusive: true,
            ..default
        },
    );
    owner.expect("DeclareOk");
    owner.consume("mine", true).unwrap();
    let refusal = other.declare("mine").unwrap_err();
    assert!(refusal.contains("RESOURCE_LOCKED"), "{refusal}");
    other.publish("mine", "hello", None);
    assert_eq!(owner.delivery().unwrap().body, "hello");
    cluster.kill(followers[0]);
    wait_for("the queue to be deleted", || other.declare("mine").ok());
}

#[test]
fn a_consumer_with_a_url_stays_on_its_node_while_the_leader_changes() {
    let mut cluster = Cluster::start();
    cluster.retry(0, "cluster rebalance off");
    cluster.retry(0, "queue create q");
    let leader = cluster.leader_of("q");
    let (own, next) = ((leader + 1) % 3, (leader + 2) % 3);
    let url = format!("--url {}", cluster.node(own).http);
    let received = cluster.file("received", "");
    let mut command = cluster
        .node(own)
        .command(&format!("{url} consume q --exec"));
    command.arg(format!("cat >> {received}"));
    let _consumer = Running::start(command);
    let deliver = |cluster: &Cluster, text: &str| {
        cluster.retry(own, &format!("{url} send q {text}"));
        wait_for(text, || {
            std::fs::read_to_string(&received).unwrap().find(text)
        });
    };
    deliver(&cluster, "forwarded");
    cluster.retry(own, &format!("{url} cluster move q {}", cluster.id(next)));
    deliver(&cluster, "moved");
    cluster.kill(next);
    deliver(&cluster, "elected");
    cluster.assert_no_bug_logged();
}

#[tokio::test]
async fn direct_replies_and_events_reach_clients_of_other_nodes() {
    let cluster = Cluster::start();
    let mut server = amqp(&cluster, 1);
    server.declare("rpc").unwrap();
    server.consume("rpc", true).unwrap();
    for index in 0..3 {
        let mut client = amqp(&cluster, index);
        client.consume(DIRECT, true).unwrap();
        client.publish("rpc", "ping", Some(DIRECT));
        let reply_to = server.delivery().unwrap().reply_to.unwrap();
        server.publish(&reply_to, "pong", None);
        assert_eq!(client.delivery().unwrap().body, "pong");
    }
    let mut subscribers = Vec::new();
    for index in 0..3 {
        let client = AmaquetClient::connect(cluster.node(index).address("amaquet"));
        let client = client.await.unwrap();
        subscribers.push((client.subscribe("news", "all").await.unwrap(), client));
    }
    assert_eq!(
        subscribers[2]
            .1
            .publish("news", "all", "hello")
            .await
            .unwrap(),
        3
    );
    for (subscription, _) in &mut subscribers {
        let event = timeout(PATIENCE, subscription.next()).await.unwrap();
        assert_eq!(event.unwrap().unwrap().payload.as_str(), Some("hello"));
    }
}
