//! What consumers see when the leadership moves.

use std::time::Duration;

use tanda_client::{
    Client, Message,
    admin::{DeliveryDurability, QueueSettings},
};
use tanda_test_support::{
    PATIENCE,
    amqp::{AmqpPeer, Delivered, short},
    wait_for,
};
use tanda_wire::amqp::{confirm, queue};
use tokio::time::timeout;

use super::{across_nodes::amqp, harness::Cluster};

/// An AMQP consumer that holds an unacknowledged message, and a publisher on the same node.
struct Holder {
    consumer: AmqpPeer,
    publisher: AmqpPeer,
    held: Delivered,
}

impl Holder {
    fn start(cluster: &Cluster, index: usize) -> Self {
        let (mut consumer, mut publisher) = (amqp(cluster, index), amqp(cluster, index));
        let (queue, default) = (short("work"), queue::Declare::default());
        consumer.say(
            1,
            queue::Declare {
                queue,
                durable: true,
                ..default
            },
        );
        consumer.expect("DeclareOk");
        consumer.consume("work", false).unwrap();
        publisher.say(1, confirm::Select::default());
        publisher.expect("SelectOk");
        publisher.publish("work", "held", None);
        publisher.expect("Basic(Ack(");
        let held = consumer.delivery().unwrap();
        Self {
            consumer,
            publisher,
            held,
        }
    }

    /// Both connections still work, the message did not come again, and its ack counts.
    fn finish(mut self, cluster: &Cluster, index: usize) {
        self.publisher.publish("work", "next", None);
        self.publisher.expect("Basic(Ack(");
        let next = self.consumer.delivery().unwrap();
        assert_eq!((next.body.as_str(), next.is_redelivered), ("next", false));
        self.consumer.ack(&self.held);
        self.consumer.ack(&next);
        wait_for("the acks", || {
            let stats = cluster.node(index).json("queue show work")["counts"].take();
            (stats["depth"] == 0 && stats["in_flight"] == 0).then_some(())
        });
    }
}

#[test]
fn an_amqp_consumer_on_a_follower_survives_the_death_of_the_leader() {
    let mut cluster = Cluster::start();
    let (leader, follower) = (cluster.leader(), cluster.followers()[0]);
    let holder = Holder::start(&cluster, follower);
    let id = cluster.id(leader);
    cluster
        .node(follower)
        .ok(&format!("cluster move work {id}"));
    cluster.kill(leader);
    cluster.leader();
    // Each group has its own election, and a publish that goes to the dead leader is nacked.
    wait_for("a new leader in every group", || {
        let status = cluster.node(follower).json("cluster status");
        let mut groups = status["groups"].as_array()?.iter();
        let are_led = groups.all(|it| it["leader"].as_u64().is_some_and(|it| it != id));
        are_led.then_some(())
    });
    holder.finish(&cluster, follower);
    let line = format!("node {id} ({}) is unreachable", cluster.address(leader));
    cluster.wait_for_log(follower, &line);
}

#[tokio::test]
async fn a_drain_and_sigterm_lose_no_lease_and_redeliver_nothing() {
    let mut cluster = Cluster::start();
    for is_drain in [true, false] {
        let (leader, follower) = (cluster.leader(), cluster.followers()[0]);
        let holder = Holder::start(&cluster, follower);
        let client = Client::connect(&cluster.node(follower).addr).await.unwrap();
        // Without the grace, only a recorded lease keeps a message from the next consumer.
        let queue = format!("fast-{is_drain}");
        let settings = QueueSettings::new(&queue)
            .delivery_durability(DeliveryDurability::Fast)
            .reclaim_grace(Duration::from_millis(1))
            .visibility_timeout(PATIENCE * 10);
        client.admin().create_queue(&settings).await.unwrap();
        let held = send_and_receive(&client, &queue, "held").await;
        let id = cluster.id(leader);
        for queue in ["work", &queue] {
            cluster
                .node(follower)
                .ok(&format!("cluster move {queue} {id}"));
        }

        if is_drain {
            cluster.node(follower).ok(&format!("cluster drain {id}"));
            cluster
                .node(follower)
                .ok(&format!("cluster drain {id} --cancel"));
        } else {
            assert!(cluster.terminate(leader).success());
            assert!(!cluster.log(leader).contains("no other node took over"));
        }
        assert_ne!(cluster.leader(), leader);
        // The first client had followed the old leader, whose exit may cut a request off.
        let other = Client::connect(&cluster.node(follower).addr).await.unwrap();
        send_and_receive(&other, &queue, "next").await;
        held.ack().await.unwrap();
        holder.finish(&cluster, follower);
        cluster.node(follower).ok("queue delete work --yes");
    }
}

async fn send_and_receive(
    client: &Client,
    queue: &str,
    text: &'static str,
) -> tanda_client::Delivery {
    client
        .producer()
        .send(Message::to(queue).payload(text))
        .await
        .unwrap();
    let subscribe = client.consumer().subscribe(queue).messages_max(1);
    let mut subscription = subscribe.open().await.unwrap();
    let delivery = timeout(PATIENCE, subscription.next()).await.unwrap();
    let delivery = delivery.unwrap().unwrap();
    assert_eq!(
        (delivery.payload(), delivery.attempt()),
        (text.as_bytes(), 1)
    );
    delivery
}
