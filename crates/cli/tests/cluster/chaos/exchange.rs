//! AMQP and FireMQ clients, which publish to and consume from one durable queue.

use std::{sync::Arc, thread};

use tanda_client::{
    ReconnectPolicy,
    fire::{FireClient, Message, Queue},
};
use tanda_test_support::amqp::AmqpPeer;
use tanda_wire::amqp::confirm;
use tokio::time::sleep;

use super::load::Shared;

const QUEUE: &str = "shared";

pub(super) async fn declare(address: &str) {
    let client = FireClient::connect(format!("fire://{address}"))
        .await
        .unwrap();
    client
        .declare_queue(Queue::named(QUEUE).durable())
        .await
        .unwrap();
}

async fn firemq(shared: &Shared, node: usize) -> Option<FireClient> {
    let builder = FireClient::builder(format!("fire://{}", shared.address(node, "firemq")?));
    builder
        .reconnect(ReconnectPolicy::never())
        .connect()
        .await
        .ok()
}

fn amqp(shared: &Shared, node: usize) -> Result<AmqpPeer, String> {
    thread::sleep(shared.pause);
    let address = shared.address(node, "amqp").ok_or("the node is down")?;
    AmqpPeer::open(&address, "guest", "guest")
}

fn on_confirmed(shared: &Shared, protocol: &'static str, item: u64) {
    shared.messages.lock().unwrap().confirmed.insert(item);
    shared.on_confirm(protocol);
}

fn on_received(shared: &Shared, body: &[u8]) {
    let item = str::from_utf8(body).unwrap().parse().unwrap();
    shared.messages.lock().unwrap().on_received(item);
}

pub(super) async fn publish_by_firemq(shared: Arc<Shared>, node: usize) {
    while shared.pace().await {
        let Some(client) = firemq(&shared, node).await else {
            continue;
        };
        while shared.pace().await {
            let item = shared.messages.lock().unwrap().next();
            let message = Message::to_queue(QUEUE).persistent().body(item.to_string());
            if client.publish(message).await.is_err() {
                break;
            }
            on_confirmed(&shared, "firemq", item);
        }
    }
}

pub(super) fn publish_by_amqp(shared: &Shared, node: usize) {
    let publish = || {
        let mut peer = amqp(shared, node)?;
        peer.say(1, confirm::Select::default());
        peer.try_expect("SelectOk")?;
        while shared.is_running() {
            let item = shared.messages.lock().unwrap().next();
            peer.publish(QUEUE, &item.to_string(), None);
            peer.try_expect("Basic(Ack(")?;
            on_confirmed(shared, "amqp", item);
            thread::sleep(shared.pause);
        }
        Ok::<(), String>(())
    };
    while shared.is_running() && publish().is_err() {}
}

pub(super) async fn consume_by_firemq(shared: Arc<Shared>, node: usize) {
    loop {
        sleep(shared.pause).await;
        if let Some(client) = firemq(&shared, node).await
            && let Ok(mut subscription) = client.subscribe(QUEUE).prefetch(20).open().await
        {
            while let Some(Ok(delivery)) = subscription.next().await {
                on_received(&shared, delivery.content().body());
                drop(delivery.ack());
            }
        }
    }
}

pub(super) fn consume_by_amqp(shared: &Shared, node: usize) {
    while shared.is_running() {
        if let Ok(mut peer) = amqp(shared, node)
            && peer.consume(QUEUE, false).is_ok()
        {
            while let Ok(delivery) = peer.delivery() {
                on_received(shared, delivery.body.as_bytes());
                peer.ack(&delivery);
            }
        }
    }
}
