//! The Fila commands for producing and consuming.

use std::time::Duration;

use data_encoding::BASE64;
use serde_json::{Value, json};
use tanda_client::{
    Client, ClientBuilder, Delivery, KeyPart, Message, Producer, Receipt, RequestError, Subscribe,
    Subscription, Throttle, WhenThrottleKeyMissing,
};

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done, results};
use crate::handles::{Cancellable, Handles};
use crate::token;
use crate::trace::Recorder;

#[derive(Default)]
pub(crate) struct Clients {
    clients: Handles<(Client, Producer, Recorder)>,
    subscriptions: Handles<Cancellable<Subscription>>,
    deliveries: Handles<Delivery>,
}

impl Clients {
    pub(crate) fn client(&self, command: Arguments<'_>) -> Result<Client, Failure> {
        Ok(self.clients.get(command.get("client"))?.0.clone())
    }

    pub(crate) async fn execute(&self, op: &str, command: Arguments<'_>) -> Reply {
        let delivery = || self.deliveries.get(command.get("delivery"));
        let subscription = || self.subscriptions.get(command.get("sub"));
        match op {
            "connect" => self.connect(command).await?,
            "close" => self.client(command)?.close().await,
            "subscribe" => self.subscribe(command).await?,
            "next" => return self.next(&*subscription()?).await,
            "cancel" => drop(subscription()?.take().await),
            "ack" => delivery()?.ack().await?,
            "reject" => delivery()?.reject(command.text("error")).await?,
            "postpone" | "cool_down" => postpone(&*delivery()?, op, command).await?,
            "spans" => return Ok(self.clients.get(command.get("client"))?.2.spans()),
            "nack" => match command.duration("retry_after_ms") {
                Some(delay) => {
                    delivery()?
                        .retry_after(delay, command.text("error"))
                        .await?
                }
                None => delivery()?.nack(command.text("error")).await?,
            },
            "extend" => {
                let by = command.duration("by_ms").unwrap_or_default();
                let expiry_ms = delivery()?.extend_lease(by).await?;
                return Ok(json!({ "lease_expires_at_ms": expiry_ms }));
            }
            _ => return send(&self.clients.get(command.get("client"))?.1, op, command).await,
        }
        Ok(done(()))
    }

    pub(crate) async fn close_all(&self) {
        for entry in self.clients.all() {
            entry.0.clone().close().await;
        }
    }

    async fn connect(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let recorder = Recorder::default();
        let builder = Client::builder()
            .address(command.texts("addresses").join(","))
            .with(command.optional_text("api_key"), ClientBuilder::api_key)
            .with(token::source(command), |it, source| {
                it.token(move || token::fetch(source.clone()))
            })
            .with(command.optional_text("name"), ClientBuilder::name)
            .with(
                command.optional_text("priority_header"),
                ClientBuilder::priority_header,
            )
            .with(
                command.optional_text("ttl_header"),
                ClientBuilder::ttl_header,
            )
            .when(command.flag("tracing"), |it| it.tracer_provider(&recorder))
            .with(command.tls()?, ClientBuilder::tls)
            .reconnect(command.reconnect())
            .on_state_change(command.state_listener());
        let client = Box::pin(builder.connect()).await?;
        let producer = client.producer().resend_after_loss(command.flag("resend"));
        self.clients
            .insert(command.get("client"), (client, producer, recorder));
        Ok(())
    }

    async fn subscribe(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let consumer = self.client(command)?.consumer();
        let mut subscribe = consumer
            .subscribe(command.text("queue"))
            .with(command.number("prefetch"), Subscribe::prefetch);
        for declaration in command.list("throttles") {
            subscribe = subscribe.throttle(throttle(declaration)?);
        }
        let subscription = Cancellable::new(subscribe.open().await?);
        self.subscriptions.insert(command.get("sub"), subscription);
        Ok(())
    }

    async fn next(&self, shared: &Cancellable<Subscription>) -> Reply {
        let next = async { shared.subscription.lock().await.as_mut()?.next().await };
        let Some(delivery) = shared.unless_cancelled(next).await.transpose()? else {
            return Ok(json!({ "end": true }));
        };
        let mut result = describe(&delivery);
        if let Some(fields) = result.as_object_mut() {
            fields.insert("delivery".to_owned(), self.deliveries.add(delivery));
        }
        Ok(result)
    }
}

/// `method` is `postpone` or `cool_down`.
pub(crate) async fn postpone(
    delivery: &Delivery,
    method: &str,
    command: Arguments<'_>,
) -> Result<(), RequestError> {
    let delay = command.duration("delay_ms").unwrap_or_default();
    match method {
        "cool_down" => delivery.cool_down(delay, command.text("text")).await,
        _ => delivery.postpone(delay, command.text("text")).await,
    }
}

async fn send(producer: &Producer, op: &str, command: Arguments<'_>) -> Reply {
    let messages = command.list("messages").map(message);
    let messages = messages.collect::<Result<Vec<_>, _>>()?;
    let mut outcomes = Vec::new();
    match op {
        "send" => return receipt(producer.send(message(command.get("message"))?).await),
        "send_batch" => outcomes = producer.send_batch(messages).await,
        "send_many" => {
            let mut confirms = Vec::new();
            for message in messages {
                confirms.push(producer.submit(message).await?);
            }
            for confirm in confirms {
                outcomes.push(confirm.await);
            }
        }
        _ => return Err(Failure::unsupported(op)),
    }
    Ok(results(outcomes.into_iter().map(receipt)))
}

fn receipt(sent: Result<Receipt, RequestError>) -> Reply {
    let receipt = sent?;
    Ok(json!({ "id": receipt.id.to_string(), "duplicate": receipt.duplicate }))
}

pub(crate) fn message(fields: Arguments<'_>) -> Result<Message, Failure> {
    let mut message = Message::to(fields.text("queue"))
        .payload(fields.bytes("payload")?)
        .with(fields.optional_text("fairness_key"), Message::fairness_key)
        .with(fields.number("weight"), Message::weight)
        .with(fields.duration("delay_ms"), Message::delay)
        .with(fields.checked("priority")?, Message::priority)
        .with(
            fields.checked("ttl_ms")?.map(Duration::from_millis),
            Message::ttl,
        )
        .with(
            fields.optional_text("idempotency_key"),
            Message::idempotency_key,
        );
    for (name, value) in fields.get("headers").0.as_object().into_iter().flatten() {
        message = message.header(name, value.as_str().unwrap_or_default());
    }
    match fields.0.get("json") {
        Some(value) => message.json(value).map_err(Failure::other),
        None => Ok(message),
    }
}

pub(crate) fn describe(delivery: &Delivery) -> Value {
    json!({
        "id": delivery.id().to_string(),
        "queue": delivery.queue(),
        "payload": BASE64.encode(delivery.payload()),
        "headers": delivery.headers().iter().collect::<Value>(),
        "fairness_key": delivery.fairness_key(),
        "weight": delivery.weight(),
        "attempt": delivery.attempt(),
        "redrives": delivery.redrives(),
        "enqueued_at_ms": delivery.enqueued_at_ms(),
        "leased_at_ms": delivery.leased_at_ms(),
        "lease_expires_at_ms": delivery.lease_expires_at_ms(),
    })
}

pub(crate) fn throttle(fields: Arguments<'_>) -> Result<Throttle, Failure> {
    let mut throttle = Throttle::new(fields.text("name")).keyed_by(key(fields, "key")?);
    if fields.text("when_key_missing") == "unthrottled" {
        throttle = throttle.when_missing(WhenThrottleKeyMissing::Unthrottled);
    }
    for limit in fields.list("limits") {
        throttle = throttle
            .at_most(limit.number("max_deliveries").unwrap_or(0))
            .per(limit.duration("window_ms").unwrap_or(Duration::ZERO));
    }
    Ok(throttle)
}

pub(crate) fn key(fields: Arguments<'_>, name: &str) -> Result<Vec<KeyPart>, Failure> {
    let parts = fields.list(name).map(|part| match part.text("kind") {
        "header" => Ok(KeyPart::header(part.text("name"))),
        "attribute" => Ok(KeyPart::attribute(part.text("name"))),
        "fairness_key" => Ok(KeyPart::FairnessKey),
        "idempotency_key" => Ok(KeyPart::IdempotencyKey),
        "payload_hash" => Ok(KeyPart::PayloadHash),
        "headers_hash" => Ok(KeyPart::HeadersHash),
        other => Err(Failure::unsupported(other)),
    });
    parts.collect()
}
