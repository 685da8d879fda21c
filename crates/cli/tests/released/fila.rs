//! Producing and consuming over Fila. Do not adapt this file to API changes.

use std::time::Duration;

use tanda_client::admin::QueueSettings;
use tanda_client::{
    Client, ErrorCode, KeyPart, Message, MessageId, OverloadRetry, Receipt, ReconnectPolicy,
    Throttle, Tls, TlsError, WhenThrottleKeyMissing,
};

use super::{MINUTE, Outcome};

pub(super) async fn program(address: &str) -> Outcome {
    let reconnect = ReconnectPolicy::default()
        .delays(Duration::from_millis(10), MINUTE)
        .attempts_max(3)
        .request_wait(MINUTE);
    let client = Client::builder()
        .address(address)
        .connect_timeout(MINUTE)
        .reconnect(reconnect)
        .overload_retry(OverloadRetry::default().tries_max(3))
        .keepalive(MINUTE, MINUTE)
        .body_bytes_max(1 << 20)
        .connect()
        .await?;
    client
        .admin()
        .create_queue(&QueueSettings::new("jobs"))
        .await?;
    let id = produce(&client).await?;
    consume(&client, id).await?;
    client.close().await;

    let tls = Tls::builder()
        .ca_pem("no PEM")
        .server_name("broker")
        .build();
    assert!(matches!(tls, Err(TlsError::Ca(_))));
    Ok(())
}

async fn produce(client: &Client) -> Result<MessageId, Box<dyn std::error::Error>> {
    let producer = client
        .producer()
        .overload_retry(OverloadRetry::off())
        .resend_after_loss(true)
        .gather(true);
    let message = || {
        Message::to("jobs")
            .header("customer", "a")
            .fairness_key("a")
            .weight(2)
            .idempotency_key("once")
            .payload("first")
    };
    let Receipt { id, duplicate } = producer.send(message()).await?;
    assert!(!duplicate);
    assert!(producer.submit(message()).await?.await?.duplicate);
    assert_eq!(id.to_string().parse::<MessageId>()?, id);
    assert_eq!(MessageId::from_bytes(*id.as_bytes()), id);

    let batch = vec![
        Message::to("jobs").delay(10 * MINUTE),
        Message::to("absent"),
    ];
    let results = producer.send_batch(batch).await;
    assert!(results[0].is_ok());
    let error = results[1].as_ref().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::QueueNotFound));
    assert!(!error.retryable() && !error.outcome_unknown());
    Ok(id)
}

async fn consume(client: &Client, id: MessageId) -> Outcome {
    let throttle = Throttle::new("api")
        .at_most(100)
        .per(MINUTE)
        .keyed_by([KeyPart::header("customer")])
        .when_missing(WhenThrottleKeyMissing::SharedBucket);
    throttle.check()?;
    let consumer = client.consumer();
    let mut jobs = consumer
        .subscribe("jobs")
        .prefetch(10)
        .buffer_bytes_max(1 << 20)
        .throttle(throttle)
        .open()
        .await?;
    let delivery = jobs.next().await.unwrap()?;
    assert_eq!((delivery.id(), delivery.queue()), (id, "jobs"));
    assert_eq!(delivery.header("customer"), Some("a"));
    assert_eq!(delivery.headers().iter().count(), 1);
    assert_eq!(delivery.payload(), b"first");
    assert_eq!((delivery.fairness_key(), delivery.weight()), ("a", 2));
    assert_eq!((delivery.attempt(), delivery.redrives()), (1, 0));
    assert!(delivery.extend_lease(MINUTE).await? > delivery.leased_at_ms());
    delivery
        .retry_after(Duration::from_millis(1), "busy")
        .await?;

    let again = jobs.next_batch(10).await?;
    assert_eq!(again[0].attempt(), 2);
    assert!(matches!(consumer.ack_batch(&again).await[..], [Ok(())]));
    assert!(again[0].ack().await.is_err());
    assert!(again[0].nack("late").await.is_err());
    jobs.cancel();
    Ok(())
}
