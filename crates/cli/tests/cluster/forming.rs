//! Founding, joining, replacing and removing nodes.

use std::path::PathBuf;

use tanda_test_support::wait_for;

use super::harness::Cluster;
use crate::cli::broker::{Broker, run};

/// Creates the queue `orders` with one message.
fn store(node: &Broker) {
    node.ok("queue create orders");
    node.ok("send orders first");
}

fn assert_stored(node: &Broker) {
    assert_eq!(node.json("queue show orders")["counts"]["depth"], 1);
}

#[test]
fn nodes_start_in_any_order_and_restart_with_the_same_command() {
    let mut cluster = Cluster::new(3);
    cluster.start_node(2, &[]);
    let waiting = cluster.node(2).run("health");
    assert_ne!(waiting.code, 0);
    assert!(waiting.err.contains(&cluster.address(0)), "{waiting:?}");
    cluster.start_node(0, &[]);
    cluster.start_all();
    store(cluster.node(1));
    let ids = [0, 1, 2].map(|index| cluster.id(index));
    for index in 0..3 {
        assert!(cluster.terminate(index).success());
    }
    cluster.start_all();
    assert_eq!([0, 1, 2].map(|index| cluster.id(index)), ids);
    assert_stored(cluster.node(2));
}

#[test]
fn a_single_node_with_data_can_found_a_cluster_but_not_join_one() {
    let mut cluster = Cluster::new(3);
    store(&Broker::spawn(
        cluster.single_node_command(0),
        PathBuf::new(),
    ));
    let mut joining = cluster.command(0);
    joining.arg("--cluster-init=false");
    let refused = run(joining, b"");
    assert!(
        refused.code != 0 && refused.err.contains("--cluster-init"),
        "{refused:?}"
    );
    cluster.start_all();
    cluster.kill(0);
    cluster.leader();
    assert_stored(cluster.node(1));
    let refused = run(cluster.single_node_command(0), b"");
    assert!(
        refused.code != 0 && refused.err.contains("--cluster-listen"),
        "{refused:?}"
    );
}

#[test]
fn a_wrong_secret_or_listener_is_logged_once_and_admits_no_node() {
    let mut cluster = Cluster::new(2);
    cluster.start_node(0, &["--cluster-join="]);
    let secret = cluster.file("other", "hush-hush-hush-hush-hush-hush-hush");
    let peers = format!("{},{}", cluster.address(0), cluster.node(0).address("http"));
    cluster.start_node(
        1,
        &["--cluster-secret-file", &secret, "--cluster-join", &peers],
    );
    cluster.wait_for_log(1, "does not speak the cluster protocol");
    // The node redials many times while it holds this request.
    let refused = cluster.node(1).run("user list");
    assert!(
        refused.err.contains("does not serve clients yet"),
        "{refused:?}"
    );
    for index in 0..2 {
        cluster.wait_for_log(index, "different secrets");
        let log = cluster.log(index);
        assert_eq!(log.matches("different secrets").count(), 1, "{log}");
        assert!(
            !log.contains("hush") && !log.contains("under-test"),
            "{log}"
        );
    }
    assert_eq!(cluster.status(0).unwrap().members, 1);
}

#[test]
fn a_node_of_another_cluster_is_not_admitted() {
    let mut cluster = Cluster::start();
    store(cluster.node(0));
    cluster.wipe(2);
    cluster.start_node(2, &["--cluster-init", "--cluster-join="]);
    for index in 0..3 {
        cluster.wait_for_log(index, "belongs to cluster");
    }
    cluster.leader();
    assert_stored(cluster.node(1));
}

#[test]
fn a_wiped_founder_replaces_itself_and_founds_no_second_cluster() {
    let mut cluster = Cluster::start();
    store(cluster.node(0));
    let old = cluster.id(0);
    cluster.wipe(0);
    cluster.start_all();
    assert_ne!(cluster.id(0), old);
    // The new node is needed for the quorum.
    cluster.kill(1);
    cluster.leader();
    assert_stored(cluster.node(0));
}

#[test]
fn a_removed_node_stops_and_stays_out() {
    let mut cluster = Cluster::start();
    let (removed, other) = (cluster.leader(), cluster.followers()[0]);
    let id = cluster.id(removed);
    cluster
        .node(other)
        .ok(&format!("cluster remove {id} --yes"));
    assert!(!cluster.wait_for_exit(removed).success());
    assert!(cluster.log(removed).contains("removed"));
    wait_for("two members", || {
        cluster.status(other).filter(|it| it.members == 2)
    });
    store(cluster.node(other));
    // The others must be able to answer it, and its proxy no longer leads anywhere.
    let mut restart = cluster.command(removed);
    restart.env_remove("TANDA_CLUSTER_ADVERTISE");
    let refused = run(restart, b"");
    assert!(
        refused.code != 0 && refused.err.contains("removed"),
        "{refused:?}"
    );
}
