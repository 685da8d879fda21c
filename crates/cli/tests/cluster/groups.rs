//! Queues in different groups: their placement, their moves, and the work that spans them.

use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;
use tanda_api::cluster::Placement;
use tanda_client::{Client, Message, Subscription, Throttle};
use tanda_test_support::{PATIENCE, amqp::AmqpPeer, temp_path, wait_for};
use tanda_wire::amqp::{basic, confirm, tx};
use tokio::time::timeout;

use super::{across_nodes::amqp, harness::Cluster, status::get};
use crate::cli::broker::{Broker, run};

fn group_of(node: &Broker, queue: &str) -> u64 {
    // The status lacks the queues during an election.
    let list = || {
        let status: Value = serde_json::from_str(&node.run("cluster status --json").out).ok()?;
        status.get("queues").cloned()
    };
    let queues = wait_for("the groups of the queues", list);
    let mut queues = queues.as_array().unwrap().iter();
    queues.find(|it| it["name"] == queue).unwrap()["group"]
        .as_u64()
        .unwrap()
}

fn depth(node: &Broker, queue: &str) -> Value {
    node.json(&format!("queue show {queue}"))["counts"]["depth"].take()
}

/// Declares the queues `q0`, `q1` and `q2`, each in a group of its own.
fn declare_three(node: &Broker, options: &str) -> [&'static str; 3] {
    let queues = ["q0", "q1", "q2"];
    let groups = queues.map(|queue| {
        node.ok(&format!("queue declare {queue} {options}"));
        group_of(node, queue)
    });
    assert_eq!(BTreeSet::from(groups), BTreeSet::from([1, 2, 3]));
    queues
}

async fn next(subscription: &mut Subscription) -> tanda_client::Delivery {
    timeout(PATIENCE, subscription.next())
        .await
        .unwrap()
        .unwrap()
        .unwrap()
}

#[tokio::test]
async fn a_move_takes_one_queue_and_keeps_its_leases() {
    let cluster = Cluster::start();
    let node = cluster.node(0);
    let queues = declare_three(node, "");
    let before = queues.map(|it| cluster.leader_of(it));
    assert_eq!(BTreeSet::from(before).len(), 3);

    let client = Client::connect(&node.addr).await.unwrap();
    let (producer, mut subscriptions, mut held) = (client.producer(), Vec::new(), Vec::new());
    for queue in queues {
        producer
            .send(Message::to(queue).payload("held"))
            .await
            .unwrap();
        let mut subscription = client.consumer().subscribe(queue).open().await.unwrap();
        held.push(next(&mut subscription).await);
        subscriptions.push(subscription);
    }
    node.ok(&format!("cluster move q0 {}", cluster.id(before[1])));
    assert_eq!(
        queues.map(|it| cluster.leader_of(it)),
        [before[1], before[1], before[2]]
    );

    for ((queue, subscription), held) in queues.into_iter().zip(&mut subscriptions).zip(held) {
        producer
            .send(Message::to(queue).payload("next"))
            .await
            .unwrap();
        let delivery = next(subscription).await;
        assert_eq!((delivery.payload(), delivery.attempt()), (&b"next"[..], 1));
        held.ack().await.unwrap();
    }
}

#[test]
fn a_kill_during_the_copy_of_a_queue_loses_and_repeats_nothing() {
    const MESSAGES: u64 = 1_000;
    let mut cluster = Cluster::start();
    cluster.node(0).ok("cluster rebalance off");
    declare_three(cluster.node(0), "");
    let lines: String = (0..MESSAGES)
        .map(|it| format!("{it:020000}") + "\n")
        .collect();
    cluster.node(0).ok_with("send q0 --lines --quiet", &lines);
    let [source, target, other] = ["q0", "q1", "q2"].map(|it| cluster.leader_of(it));
    let line = format!("cluster move q0 {}", cluster.id(target));

    let command = cluster.node(other).command(&line);
    let moving = thread::spawn(|| run(command, b""));
    wait_for("a partial copy", || {
        // On a busy machine, the whole copy can pass between two polls.
        if moving.is_finished() {
            return Some(());
        }
        let body = get(cluster.node(other), "/api/tanda/cluster/queues")?;
        let placement: Placement = serde_json::from_str(&body).unwrap();
        let progress = placement
            .queues
            .into_iter()
            .find_map(|it| it.move_progress)?;
        assert_eq!(progress.messages, MESSAGES);
        (progress.messages_copied > 0).then_some(())
    });
    cluster.kill(source);
    moving.join().unwrap();
    cluster.start_node(source, &[]);
    cluster.wait_until_formed();

    // If the target now leads the source's group too, it has nothing to copy.
    let to = if cluster.leader_of("q0") == target {
        other
    } else {
        target
    };
    let before = group_of(cluster.node(other), "q0");
    cluster.retry(other, &format!("cluster move q0 {}", cluster.id(to)));
    let node = cluster.node(to);
    assert_ne!(group_of(node, "q0"), before);
    assert_eq!(depth(node, "q0"), MESSAGES);
    let received = node.ok(&format!("consume q0 --ack --raw --count {MESSAGES}"));
    assert!(received == lines, "the messages differ");
}

#[test]
fn a_growing_cluster_spreads_its_queues() {
    let mut cluster = Cluster::new(3);
    cluster.start_node(0, &["--cluster-join="]);
    cluster.wait_until_formed();
    let queues: Vec<_> = (0..6).map(|it| format!("q{it}")).collect();
    for queue in &queues {
        cluster.node(0).ok(&format!("queue create {queue}"));
        cluster.node(0).ok(&format!("send {queue} hello"));
    }
    cluster.start_all();
    wait_for("two queues on each node", || {
        let mut leaders: Vec<_> = queues.iter().map(|it| cluster.leader_of(it)).collect();
        leaders.sort_unstable();
        (leaders == [0, 0, 1, 1, 2, 2]).then_some(())
    });
    assert!(queues.iter().all(|it| depth(cluster.node(2), it) == 1));
}

#[test]
fn a_fanout_a_transaction_and_a_dead_letter_reach_other_groups() {
    let cluster = Cluster::start();
    let node = cluster.node(1);
    node.ok("exchange declare all --type fanout");
    let queues = declare_three(node, "--arg x-dead-letter-exchange=all");
    for queue in &queues[1..] {
        node.ok(&format!("exchange bind all {queue}"));
    }
    let mut peer = amqp(&cluster, 2);
    peer.say(1, tx::Select {});
    peer.expect("SelectOk");
    queues
        .into_iter()
        .for_each(|it| peer.publish(it, "first", None));
    peer.say(1, tx::Commit {});
    peer.expect("CommitOk");
    assert_eq!(queues.map(|it| depth(node, it)), [1, 1, 1]);

    let mut consumer = amqp(&cluster, 0);
    consumer.consume("q0", false).unwrap();
    consumer.delivery().unwrap();
    consumer.say(
        1,
        basic::Reject {
            delivery_tag: 1,
            requeue: false,
        },
    );
    wait_for("the dead letter", || {
        (queues.map(|it| depth(node, it)) == [0, 2, 2]).then_some(())
    });
}

#[test]
fn a_transaction_that_one_group_refuses_names_that_cause() {
    let broker = Broker::start_with(temp_path(), &["--shards", "2"]);
    let limit = "--arg x-max-length=1 --arg x-overflow=reject-publish";
    let mut number = 0;
    let mut declare_outside = |groups: &[u64]| {
        wait_for("a queue in another group", || {
            number += 1;
            let name = format!("queue{number}");
            broker.ok(&format!("queue declare {name} {limit}"));
            (!groups.contains(&group_of(&broker, &name))).then_some(name)
        })
    };
    // The meta group would refuse the transaction before any other group has a part of it.
    let full = declare_outside(&[0]);
    let other = declare_outside(&[0, group_of(&broker, &full)]);
    broker.ok(&format!("send {full} first"));
    let mut peer = AmqpPeer::open(&broker.address("amqp"), "guest", "guest").unwrap();
    peer.say(1, tx::Select {});
    peer.expect("SelectOk");
    peer.publish(&full, "second", None);
    peer.publish(&other, "second", None);
    peer.say(1, tx::Commit {});
    peer.expect("a queue refused a message");
}

#[tokio::test]
async fn a_throttle_counts_the_deliveries_of_all_groups() {
    let cluster = Cluster::start();
    let client = Client::connect(&cluster.node(0).addr).await.unwrap();
    let window = Duration::from_millis(500);
    let mut subscriptions = Vec::new();
    for queue in declare_three(cluster.node(0), "") {
        let subscribe = client.consumer().subscribe(queue);
        let throttle = Throttle::new("api").at_most(3).per(window);
        subscriptions.push((queue, subscribe.throttle(throttle).open().await.unwrap()));
    }
    let began = Instant::now();
    for (queue, _) in subscriptions.iter().cycle().take(12) {
        client.producer().send(Message::to(*queue)).await.unwrap();
    }
    for (_, subscription) in &mut subscriptions {
        for _ in 0..4 {
            next(subscription).await.ack().await.unwrap();
        }
    }
    // A throttle in each group would need one window, and a slow machine only takes longer.
    assert!(began.elapsed() >= 3 * window);
}

#[test]
fn a_group_without_a_quorum_stops_only_its_own_queues() {
    let mut cluster = Cluster::new(5);
    (0..3).for_each(|index| cluster.start_node(index, &[]));
    cluster.wait_until_formed();
    cluster.start_all();
    let (node, last) = (cluster.node(0), [cluster.id(3), cluster.id(4)]);
    node.ok("cluster rebalance off");
    cluster.wait_until_formed();
    let queues: Vec<_> = (0..5).map(|it| format!("q{it}")).collect();
    queues
        .iter()
        .for_each(|it| drop(node.ok(&format!("queue create {it}"))));
    let status = node.json("cluster status");
    let is_lost = |queue: &&String| {
        let group = usize::try_from(group_of(node, queue)).unwrap();
        let planned = &status["groups"][group - 1]["planned_replicas"];
        last.iter()
            .all(|id| planned.as_array().unwrap().contains(&(*id).into()))
    };
    let (lost, served): (Vec<_>, Vec<_>) = queues.iter().partition(is_lost);
    assert!(!lost.is_empty() && !served.is_empty(), "{status}");

    wait_for("readiness", || get(node, "/readyz"));
    cluster.kill(3);
    cluster.kill(4);
    let node = cluster.node(0);
    wait_for("the alert", || {
        node.run("health")
            .out
            .contains("has lost its quorum")
            .then_some(())
    });
    assert!(node.ok("cluster status").contains("no leader"));
    assert!(get(node, "/readyz").is_some());
    for queue in served {
        wait_for("a confirm", || {
            (node.run(&format!("send {queue} hello")).code == 0).then_some(())
        });
    }
    super::monitoring::assert_unavailable(node, lost[0], 2 * queues.len());
    node.ok("queue create new");
    node.ok("send new hello");
    cluster.start_all();
    lost.iter()
        .for_each(|it| drop(cluster.node(0).ok(&format!("send {it} hello"))));
}

#[test]
fn a_single_node_with_shards_keeps_its_messages_and_its_shards() {
    let node = Broker::start();
    node.ok("queue create old");
    node.ok("send old hello");
    let node = node.stop_and_start(&["--shards=3"]);
    let queues = ["q0", "q1", "q2"];
    let mut peer = AmqpPeer::open(&node.address("amqp"), "guest", "guest").unwrap();
    peer.say(1, confirm::Select::default());
    peer.expect("SelectOk");
    for queue in queues {
        node.ok(&format!("queue declare {queue}"));
        peer.publish(queue, "hello", None);
        peer.expect("Basic(Ack(");
    }
    assert!(BTreeSet::from(queues.map(|it| group_of(&node, it))).len() > 1);
    let node = node.stop_and_start(&["--shards=3"]);
    assert!(
        queues
            .into_iter()
            .chain(["old"])
            .all(|it| depth(&node, it) == 1)
    );
    let refusal = node.refuses_to_start(&["--shards=2"]);
    assert!(refusal.contains("set shards to at least 3"), "{refusal}");
}
