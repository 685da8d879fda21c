//! Exchanges, queues and deliveries over FireMQ. Do not adapt this file to API changes.

use tanda_client::ReconnectPolicy;
use tanda_client::fire::{
    Binding, DeclaredQueue, Exchange, ExchangeKind, Fields, FireClient, Message, Published, Queue,
    ReplyCode, Value,
};

use super::{MINUTE, Outcome};

pub(super) async fn program(address: &str) -> Outcome {
    let fire = FireClient::builder(format!("fire://{address}"))
        .name("released")
        .heartbeat_s(30)
        .connect_timeout(MINUTE)
        .reconnect(ReconnectPolicy::never())
        .publishes_max(100)
        .connect()
        .await?;
    fire.declare_exchange(Exchange::new("events", ExchangeKind::Topic).durable())
        .await?;
    let arguments = Fields::new().set("x-max-length", 100_u64);
    let DeclaredQueue {
        name,
        messages,
        consumers,
    } = fire
        .declare_queue(Queue::named("orders").durable().arguments(arguments))
        .await?;
    assert_eq!((name.as_str(), messages, consumers), ("orders", 0, 0));
    let binding = || Binding::to_queue("events", "orders").key("order.*");
    fire.bind(binding()).await?;

    deliver(&fire).await?;

    fire.unbind(binding()).await?;
    match fire
        .publish(Message::to("events", "order.new").mandatory().body("lost"))
        .await?
    {
        Published::Returned(returned) => {
            assert_eq!(returned.code, ReplyCode::NoRoute);
            assert_eq!(returned.content.body(), b"lost");
        }
        Published::Taken => panic!("no queue is bound"),
    }
    assert_eq!(fire.purge_queue("orders").await?, 0);
    assert_eq!(fire.delete_queue("orders").await?, 0);
    fire.delete_exchange("events").await?;
    let error = fire.check_queue("orders").await.unwrap_err();
    assert_eq!(error.code(), Some(ReplyCode::NotFound));
    assert!(!error.text().is_empty() && fire.complaint().is_none());
    fire.close().await;
    Ok(())
}

async fn deliver(fire: &FireClient) -> Outcome {
    let message = Message::to("events", "order.new")
        .persistent()
        .mandatory()
        .content_type("text/plain")
        .correlation_id("7")
        .reply_to("replies")
        .priority(1)
        .expires_after(10 * MINUTE)
        .header("region", "eu")
        .body("42");
    assert!(fire.publish(message).await?.returned().is_none());
    let first = fire.get("orders").await?.unwrap();
    assert!(!first.redelivered() && !first.is_stale());
    first.nack()?;

    let mut orders = fire
        .subscribe("orders")
        .prefetch(10)
        .tag("worker")
        .open()
        .await?;
    let delivery = orders.next().await.unwrap()?;
    assert!(delivery.redelivered());
    assert_eq!(
        (delivery.exchange(), delivery.key()),
        ("events", "order.new")
    );
    assert_eq!(delivery.content().body(), b"42");
    assert_eq!(delivery.properties().correlation_id, "7");
    assert_eq!(delivery.header("region"), Some(Value::Str("eu")));
    delivery.ack()?;
    orders.unsubscribe().await;

    let confirm = fire.submit(Message::to_queue("orders")).await?;
    assert!(matches!(confirm.await?, Published::Taken));
    assert!(fire.get_no_ack("orders").await?.is_some());
    Ok(())
}
