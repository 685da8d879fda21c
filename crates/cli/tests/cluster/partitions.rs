//! What the clients of a node see when its links fail.

use tanda_test_support::wait_for;

use super::{
    across_nodes::amqp,
    harness::{Cluster, Cut},
};

#[test]
fn a_node_uses_a_relay_without_one_link_and_closes_its_clients_without_any() {
    let cluster = Cluster::start();
    cluster.retry(0, "queue declare work");
    let leader = cluster.leader_of("work");
    let index = (leader + 1) % 3;
    cluster.cut(index, Cut::Peer(leader));
    wait_for("the warning", || {
        cluster
            .node(index)
            .run("health")
            .out
            .contains("only through node")
            .then_some(())
    });
    cluster.retry(index, "send work relayed");
    let mut consumer = wait_for("a subscription", || {
        let mut peer = amqp(&cluster, index);
        peer.consume("work", false).ok().map(|()| peer)
    });
    assert_eq!(consumer.delivery().unwrap().body, "relayed");

    let publisher = amqp(&cluster, index);
    cluster.cut(index, Cut::Both);
    for mut client in [consumer, publisher] {
        let close = wait_for("the close", || client.delivery().err());
        assert!(close.contains("connect to another node"), "{close}");
    }
}
