//! The publishers and consumers of each protocol. Each has its own thread, and works in batches.

use std::{collections::VecDeque, error::Error, ops::Range, sync::Arc, time::Duration};

use tanda_client::{
    Message, ReconnectPolicy,
    fire::{self, FireClient},
};
use tanda_test_support::amqp::{AmqpPeer, short};
use tanda_wire::amqp::{basic, confirm, tx};
use tokio::{runtime::Builder, time::timeout};

use super::{
    client::{Client, Ended},
    ledger::body,
};

/// Enough for the full rate when a busy machine takes a second for a round trip.
const PREFETCH: u16 = 5000;
/// A consumer acknowledges this many deliveries at once, or fewer when no more arrive.
const ACK_BATCH: u64 = 250;
const ACK_DELAY: Duration = Duration::from_millis(20);

pub(super) fn publish_by_fila(client: &Client) -> Ended {
    block_on(async {
        let (connection, queue) = (fila(client).await?, Arc::<str>::from(client.queue));
        while let Some(batch) = client.next_batch() {
            let message = |it| Message::to(Arc::clone(&queue)).payload(body(it));
            let messages = batch.clone().map(message).collect();
            let results = connection.producer().send_batch(messages).await;
            client.on_confirmed(batch.zip(&results).filter(|it| it.1.is_ok()).map(|it| it.0));
            results.into_iter().try_for_each(|it| it.map(drop))?;
        }
        Ok(())
    })
}

pub(super) fn consume_by_fila(client: &Client) -> Ended {
    block_on(async {
        let connection = fila(client).await?;
        let consumer = connection.consumer();
        let subscribe = consumer.subscribe(client.queue).prefetch(PREFETCH.into());
        let mut subscription = subscribe.open().await?;
        loop {
            let deliveries = subscription.next_batch(PREFETCH.into()).await?;
            if deliveries.is_empty() {
                return Ok(());
            }
            for delivery in &deliveries {
                client.on_received(delivery.payload());
            }
            drop(consumer.submit_acks(&deliveries).await?);
        }
    })
}

pub(super) fn publish_by_firemq(client: &Client) -> Ended {
    block_on(async {
        let connection = firemq(client).await?;
        while let Some(batch) = client.next_batch() {
            let mut confirms = Vec::new();
            for number in batch {
                let message = fire::Message::to_queue(client.queue).persistent();
                confirms.push((number, connection.submit(message.body(body(number))).await?));
            }
            for (number, confirm) in confirms {
                drop(confirm.await?);
                client.on_confirmed([number]);
            }
        }
        Ok(())
    })
}

pub(super) fn consume_by_firemq(client: &Client) -> Ended {
    block_on(async {
        let connection = firemq(client).await?;
        let subscribe = connection.subscribe(client.queue).prefetch(PREFETCH.into());
        let mut subscription = subscribe.open().await?;
        while let Some(first) = subscription.next().await {
            let mut last = first?;
            client.on_received(last.content().body());
            let rest = async {
                while let Some(Ok(next)) = subscription.next().await {
                    client.on_received(next.content().body());
                    last = next;
                }
            };
            drop(timeout(ACK_DELAY, rest).await);
            last.ack_all()?;
        }
        Ok(())
    })
}

pub(super) fn publish_by_amqp(client: &Client) -> Ended {
    publish_with_confirms(client, &publish_method(client, ""))
}

pub(super) fn route_by_amqp(client: &Client) -> Ended {
    publish_with_confirms(client, &publish_method(client, "amq.topic"))
}

pub(super) fn commit_by_amqp(client: &Client) -> Ended {
    let mut peer = amqp(client)?;
    peer.say(1, tx::Select {});
    peer.try_expect("SelectOk")?;
    while let Some(batch) = client.next_batch() {
        peer.publish_all(&publish_method(client, ""), batch.clone().map(body), None);
        peer.say(1, tx::Commit {});
        peer.try_expect("CommitOk")?;
        client.on_confirmed(batch);
    }
    Ok(())
}

pub(super) fn consume_by_amqp(client: &Client) -> Ended {
    let mut peer = amqp_consumer(client)?;
    loop {
        let delivery = peer.delivery()?;
        client.on_received(delivery.body.as_bytes());
        if delivery.tag.is_multiple_of(ACK_BATCH) || !peer.has_input() {
            let ack = basic::Ack {
                delivery_tag: delivery.tag,
                multiple: true,
            };
            peer.say(1, ack);
        }
    }
}

pub(super) fn reject_by_amqp(client: &Client) -> Ended {
    let mut peer = amqp_consumer(client)?;
    loop {
        let delivery = peer.delivery()?;
        let reject = basic::Reject {
            delivery_tag: delivery.tag,
            requeue: !delivery.is_redelivered,
        };
        peer.say(1, reject);
        client.on_progress();
    }
}

fn publish_with_confirms(client: &Client, method: &basic::Publish<'_>) -> Ended {
    publish_batches(client, |peer, numbers| {
        peer.publish_all(method, numbers.map(body), None);
    })
}

/// Waits for the confirms of each batch that `publish` sends.
pub(super) fn publish_batches(
    client: &Client,
    publish: impl Fn(&mut AmqpPeer, Range<usize>),
) -> Ended {
    let mut peer = amqp(client)?;
    peer.say(1, confirm::Select::default());
    peer.try_expect("SelectOk")?;
    let mut tags = 1_u64..;
    while let Some(batch) = client.next_batch() {
        publish(&mut peer, batch.clone());
        let mut unconfirmed: VecDeque<_> = batch.zip(&mut tags).collect();
        while !unconfirmed.is_empty() {
            let ack = peer.confirm()?;
            let last = unconfirmed.binary_search_by_key(&ack.delivery_tag, |it| it.1);
            let last = last.expect("the confirm names no unconfirmed message");
            let first = if ack.multiple { 0 } else { last };
            client.on_confirmed(unconfirmed.drain(first..=last).map(|it| it.0));
        }
    }
    Ok(())
}

fn publish_method(client: &Client, exchange: &'static str) -> basic::Publish<'static> {
    basic::Publish {
        exchange: short(exchange),
        routing_key: short(client.queue),
        ..basic::Publish::default()
    }
}

fn amqp_consumer(client: &Client) -> Result<AmqpPeer, String> {
    let mut peer = amqp_with_prefetch(client, PREFETCH)?;
    peer.consume(client.queue, false)?;
    Ok(peer)
}

pub(super) fn amqp_with_prefetch(client: &Client, prefetch_count: u16) -> Result<AmqpPeer, String> {
    let mut peer = amqp(client)?;
    let qos = basic::Qos {
        prefetch_count,
        ..basic::Qos::default()
    };
    peer.say(1, qos);
    peer.try_expect("QosOk")?;
    Ok(peer)
}

fn amqp(client: &Client) -> Result<AmqpPeer, String> {
    AmqpPeer::open(&client.address("amqp")?, "guest", "guest")
}

async fn fila(client: &Client) -> Result<tanda_client::Client, Box<dyn Error>> {
    let builder = tanda_client::Client::builder().address(client.address("fila")?);
    Ok(builder
        .reconnect(ReconnectPolicy::never())
        .connect()
        .await?)
}

async fn firemq(client: &Client) -> Result<FireClient, Box<dyn Error>> {
    let builder = FireClient::builder(format!("fire://{}", client.address("firemq")?));
    Ok(builder
        .reconnect(ReconnectPolicy::never())
        .connect()
        .await?)
}

fn block_on(role: impl Future<Output = Ended>) -> Ended {
    Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(role)
}
