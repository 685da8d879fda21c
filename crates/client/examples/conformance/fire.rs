//! The FireMQ commands.

use std::time::{Duration, UNIX_EPOCH};

use data_encoding::BASE64;
use serde_json::{Value, json};
use tanda_client::fire::{
    Binding, DeclaredQueue, Delivery, Exchange, FireClient, FireClientBuilder, Message, Published,
    Queue, ReplyCode, RequestError, Subscribe, Subscription,
};

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done, results};
use crate::handles::{Cancellable, Handles};
use crate::token;
use crate::typed_value::{fields, object};

#[derive(Default)]
pub(crate) struct Clients {
    /// Each with its `resend` option.
    clients: Handles<(FireClient, bool)>,
    subscriptions: Handles<Cancellable<Subscription>>,
    deliveries: Handles<Delivery>,
}

impl Clients {
    pub(crate) fn owns(&self, command: Arguments<'_>) -> bool {
        self.clients.get(command.get("client")).is_ok()
            || self.subscriptions.get(command.get("sub")).is_ok()
    }

    pub(crate) async fn execute(&self, op: &str, command: Arguments<'_>) -> Reply {
        let delivery = || self.deliveries.get(command.get("delivery"));
        let subscription = || self.subscriptions.get(command.get("sub"));
        match op {
            "connect" => self.connect(command).await?,
            "ack" => delivery()?.ack()?,
            "nack" if command.flag("requeue") => delivery()?.nack()?,
            "nack" => delivery()?.reject()?,
            "next" => return self.next(&*subscription()?).await,
            "cancel" => {
                if let Some(subscription) = subscription()?.take().await {
                    subscription.unsubscribe().await;
                }
            }
            _ => return self.call(op, command).await,
        }
        Ok(done(()))
    }

    pub(crate) async fn close_all(&self) {
        for entry in self.clients.all() {
            entry.0.clone().close().await;
        }
    }

    async fn connect(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let builder = FireClient::builder(command.text("url"))
            .with(command.optional_text("name"), FireClientBuilder::name)
            .with(token::source(command), |it, source| {
                it.token(move || token::fetch(source.clone()))
            })
            .with(command.tls()?, FireClientBuilder::tls)
            .with(
                command.number("heartbeat_s"),
                FireClientBuilder::heartbeat_s,
            )
            .reconnect(command.reconnect())
            .on_state_change(command.state_listener());
        let entry = (Box::pin(builder.connect()).await?, command.flag("resend"));
        self.clients.insert(command.get("client"), entry);
        Ok(())
    }

    async fn call(&self, op: &str, command: Arguments<'_>) -> Reply {
        let (client, resend) = &*self.clients.get(command.get("client"))?;
        let one = || message(command.get("message"), *resend);
        match op {
            "close" => client.clone().close().await,
            "publish" if command.enabled("confirm") => {
                return outcome(client.publish(one()?).await);
            }
            "publish" => client.post(one()?).await?,
            "publish_many" => {
                let (mut confirms, mut outcomes) = (Vec::new(), Vec::new());
                for item in command.list("messages") {
                    confirms.push(client.submit(message(item, *resend)?).await?);
                }
                for confirm in confirms {
                    outcomes.push(outcome(confirm.await));
                }
                return Ok(results(outcomes));
            }
            "get" => {
                let delivery = client.get(command.text("queue")).await?;
                return Ok(delivery.map_or_else(|| json!({ "empty": true }), |it| self.keep(it)));
            }
            "subscribe" => {
                let subscribe = client.subscribe(command.text("queue"));
                let subscribe = subscribe.with(command.number("prefetch"), Subscribe::prefetch);
                let subscription = Cancellable::new(subscribe.open().await?);
                self.subscriptions.insert(command.get("sub"), subscription);
            }
            _ => return topology(client, op, command).await,
        }
        Ok(done(()))
    }

    async fn next(&self, shared: &Cancellable<Subscription>) -> Reply {
        let next = async { shared.subscription.lock().await.as_mut()?.next().await };
        match shared.unless_cancelled(next).await {
            Some(delivery) => Ok(self.keep(delivery?)),
            None => Ok(json!({ "end": true })),
        }
    }

    fn keep(&self, delivery: Delivery) -> Value {
        let props = delivery.properties();
        json!({
            "exchange": delivery.exchange(),
            "key": delivery.key(),
            "body": BASE64.encode(delivery.body()),
            "redelivered": delivery.redelivered(),
            "headers": object(delivery.headers()),
            "props": {
                "content_type": props.content_type,
                "content_encoding": props.content_encoding,
                "correlation_id": props.correlation_id,
                "reply_to": props.reply_to,
                "message_id": props.message_id,
                "type": props.kind,
                "user_id": props.user_id,
                "app_id": props.app_id,
                "expiration": props.expiration_ms,
                "timestamp": props.timestamp_s,
                "priority": props.priority,
            },
            "delivery": self.deliveries.add(delivery),
        })
    }
}

async fn topology(client: &FireClient, op: &str, command: Arguments<'_>) -> Reply {
    let (name, arguments) = (command.text("name"), fields(command.get("args"))?);
    let binding = |arguments| {
        let binding = match command.optional_text("to_exchange") {
            Some(destination) => Binding::to_exchange(command.text("exchange"), destination),
            None => Binding::to_queue(command.text("exchange"), command.text("queue")),
        };
        binding.key(command.text("key")).arguments(arguments)
    };
    let counted = |messages| json!({ "messages": messages });
    let (if_unused, if_empty) = (command.flag("if_unused"), command.flag("if_empty"));
    Ok(match op {
        "declare_exchange" => {
            let exchange = Exchange::with_type(name, command.text("type"))
                .when(command.flag("durable"), Exchange::durable)
                .when(command.disabled("durable"), Exchange::transient)
                .when(command.flag("auto_delete"), Exchange::auto_delete)
                .when(command.flag("internal"), Exchange::internal)
                .arguments(arguments);
            client.declare_exchange(exchange).await.map(done)
        }
        "declare_queue" => {
            let queue = Queue::named(name)
                .when(command.flag("durable"), Queue::durable)
                .when(command.disabled("durable"), Queue::transient)
                .when(command.flag("auto_delete"), Queue::auto_delete)
                .when(command.flag("exclusive"), Queue::exclusive)
                .arguments(arguments);
            client.declare_queue(queue).await.map(declared)
        }
        "check_exchange" => client.check_exchange(name).await.map(done),
        "check_queue" => client.check_queue(name).await.map(declared),
        "delete_exchange" if if_unused => client.delete_unused_exchange(name).await.map(done),
        "delete_exchange" => client.delete_exchange(name).await.map(done),
        "delete_queue" if if_unused && if_empty => client.delete_idle_queue(name).await.map(done),
        "delete_queue" if !if_unused && !if_empty => client.delete_queue(name).await.map(counted),
        "purge_queue" => client.purge_queue(name).await.map(counted),
        "bind" => client.bind(binding(arguments)).await.map(done),
        "unbind" => client.unbind(binding(arguments)).await.map(done),
        _ => return Err(Failure::unsupported(op)),
    }?)
}

fn declared(queue: DeclaredQueue) -> Value {
    let DeclaredQueue {
        name,
        messages,
        consumers,
    } = queue;
    json!({ "name": name, "messages": messages, "consumers": consumers })
}

fn message(message: Arguments<'_>, resend: bool) -> Result<Message, Failure> {
    let props = message.get("props");
    let timestamp = props.number("timestamp").map(Duration::from_secs);
    Ok(Message::to(message.text("exchange"), message.text("key"))
        .body(message.bytes("body")?)
        .headers(fields(message.get("headers"))?)
        .when(message.disabled("persistent"), Message::transient)
        .when(message.disabled("mandatory"), Message::allow_unroutable)
        .when(message.flag("mandatory"), Message::mandatory)
        .when(resend, Message::resend_after_loss)
        .with(props.optional_text("content_type"), Message::content_type)
        .with(
            props.optional_text("content_encoding"),
            Message::content_encoding,
        )
        .with(
            props.optional_text("correlation_id"),
            Message::correlation_id,
        )
        .with(props.optional_text("reply_to"), Message::reply_to)
        .with(props.optional_text("message_id"), Message::message_id)
        .with(props.optional_text("type"), Message::kind)
        .with(props.optional_text("user_id"), Message::user_id)
        .with(props.optional_text("app_id"), Message::app_id)
        .with(props.duration("expiration"), Message::expires_after)
        .with(timestamp.map(|it| UNIX_EPOCH + it), Message::timestamp)
        .with(props.number("priority"), Message::priority))
}

fn outcome(published: Result<Published, RequestError>) -> Reply {
    match published {
        Ok(published) => published.returned().map_or_else(
            || Ok(done(())),
            |it| Err(Failure::new("unroutable", &it.message).set("code", it.code.to_wire())),
        ),
        Err(error) if error.code() == Some(ReplyCode::NoRoute) => {
            Err(Failure::from(error).set("kind", "unroutable"))
        }
        // The broker refuses a publish only with a nack.
        Err(error @ RequestError::Refused(_)) => Err(Failure::from(error).set("kind", "nacked")),
        Err(error) => Err(error.into()),
    }
}
