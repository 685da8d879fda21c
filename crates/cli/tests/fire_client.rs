//! The Rust FireMQ client against the binary, including recovery from a broker crash.

use std::collections::BTreeSet;

use tanda_client::fire::{
    Binding, Delivery, Exchange, ExchangeKind, FireClient, Message, Published, Queue, ReplyCode,
    RequestError, Subscription, SubscriptionError,
};
use tanda_test_support::{BrokerProcess, PATIENCE, TempDir, wait_for};

use crate::cli::broker::serve;

/// A URL scheme, its listener, and the flag that disables the other listener.
#[derive(Clone, Copy)]
struct Transport {
    scheme: &'static str,
    listener: &'static str,
    disable_flag: &'static str,
}

const TCP: Transport = Transport {
    scheme: "fire",
    listener: "firemq",
    disable_flag: "--no-http",
};
const WEB_SOCKET: Transport = Transport {
    scheme: "ws",
    listener: "http",
    disable_flag: "--no-firemq",
};

/// A broker that restarts at the same address.
struct Broker {
    process: BrokerProcess,
    data_dir: TempDir,
    transport: Transport,
}

impl Broker {
    fn start(transport: Transport) -> Self {
        let data_dir = TempDir::new();
        let process = BrokerProcess::start(serve(data_dir.path()).arg(transport.disable_flag));
        Self {
            process: process.unwrap(),
            data_dir,
            transport,
        }
    }

    /// Sends SIGKILL and restarts on the same data.
    fn kill_and_restart(&mut self) {
        self.process.kill();
        let listener = self.transport.listener;
        let address = format!("--{listener}={}", self.process.address(listener));
        let mut command = serve(self.data_dir.path());
        command.args([self.transport.disable_flag, &address]);
        // Another test may have taken the port for a while.
        self.process = wait_for("the port", || BrokerProcess::start(&mut command).ok());
    }

    async fn client(&self) -> FireClient {
        let address = self.process.address(self.transport.listener);
        let url = format!("{}://{address}", self.transport.scheme);
        FireClient::connect(url).await.unwrap()
    }
}

async fn next(subscription: &mut Subscription) -> Delivery {
    let next = tokio::time::timeout(PATIENCE, subscription.next());
    next.await.unwrap().unwrap().unwrap()
}

#[tokio::test]
async fn publish_confirm_consume() {
    for transport in [TCP, WEB_SOCKET] {
        let broker = Broker::start(transport);
        let client = broker.client().await;
        publish_orders(&client).await;
        consume_orders(client).await;
    }
}

async fn publish_orders(client: &FireClient) {
    client
        .declare_exchange(Exchange::new("events", ExchangeKind::Topic).durable())
        .await
        .unwrap();
    let queue = client.declare_queue(Queue::named("q").durable()).await;
    assert_eq!(queue.unwrap().name, "q");
    client
        .bind(Binding::to_queue("events", "q").key("order.*"))
        .await
        .unwrap();

    let message = Message::to("events", "order.new")
        .persistent()
        .content_type("text/plain")
        .header("n", 7_u32);
    let mut confirms = Vec::new();
    for number in 0..1_000 {
        let message = message.clone().body(format!("{number}"));
        confirms.push(client.submit(message).await.unwrap());
    }
    for confirm in confirms {
        assert_eq!(confirm.await, Ok(Published::Taken));
    }
    let lost = Message::to("events", "nobody").mandatory().body("back");
    let published = client.publish(lost).await.unwrap();
    let returned = published.returned().unwrap();
    assert_eq!(returned.code, ReplyCode::NoRoute);
    assert_eq!(returned.content.body(), b"back");
}

async fn consume_orders(client: FireClient) {
    let mut subscription = client.subscribe("q").prefetch(10).open().await.unwrap();
    for number in 0..1_000 {
        let delivery = next(&mut subscription).await;
        assert_eq!(delivery.body(), number.to_string().as_bytes());
        assert_eq!(delivery.properties().content_type, "text/plain");
        assert_eq!(delivery.header("n"), Some(7_u32.into()));
        match number {
            999 => delivery.nack().unwrap(),
            _ => delivery.ack().unwrap(),
        }
    }
    let again = next(&mut subscription).await;
    assert!(again.redelivered());
    assert_eq!(again.body(), b"999");
    drop(again);
    subscription.unsubscribe().await;

    let error = client.check_queue("none").await.unwrap_err();
    assert_eq!(error.code(), Some(ReplyCode::NotFound));
    client
        .post(Message::to_queue("q").body("posted"))
        .await
        .unwrap();
    let got = client.get("q").await.unwrap().unwrap();
    assert_eq!(got.body(), b"posted");
    got.ack().unwrap();
    assert!(client.get("q").await.unwrap().is_none());
    client.close().await;
}

#[tokio::test]
async fn a_deleted_queue_cancels_its_subscription() {
    let broker = Broker::start(TCP);
    let client = broker.client().await;
    client.declare_queue(Queue::named("q")).await.unwrap();
    let mut subscription = client.subscribe("q").open().await.unwrap();
    let other = broker.client().await;
    other.delete_queue("q").await.unwrap();
    assert!(matches!(
        subscription.next().await,
        Some(Err(SubscriptionError::Cancelled(_)))
    ));
    assert!(subscription.next().await.is_none());
}

#[tokio::test]
async fn a_killed_broker_comes_back_with_all_that_was_declared() {
    for transport in [TCP, WEB_SOCKET] {
        outlive_a_kill(Broker::start(transport)).await;
    }
}

async fn outlive_a_kill(mut broker: Broker) {
    let client = broker.client().await;
    let exchange = Exchange::new("transient", ExchangeKind::Fanout).transient();
    client.declare_exchange(exchange).await.unwrap();
    client.declare_queue(Queue::named("kept")).await.unwrap();
    let own = client
        .declare_queue(Queue::server_named().exclusive())
        .await
        .unwrap()
        .name;
    for queue in ["kept", own.as_str()] {
        client
            .bind(Binding::to_queue("transient", queue))
            .await
            .unwrap();
    }
    let mut own_messages = client.subscribe(own.as_str()).open().await.unwrap();
    let message = |body: String| Message::to("transient", "").body(body);
    let confirmed = client.publish(message("before".to_owned())).await;
    assert_eq!(confirmed, Ok(Published::Taken));
    let stale = next(&mut own_messages).await;

    broker.kill_and_restart();
    // This publish may detect the lost connection, leaving its outcome unknown; the next one waits
    // for the reconnect.
    let mut taken = BTreeSet::from(["before".to_owned()]);
    while taken.len() < 3 {
        let body = format!("after {}", taken.len());
        match client.publish(message(body.clone())).await {
            Ok(_) => {
                taken.insert(body);
            }
            Err(error) => assert!(error.retryable(), "{error}"),
        }
    }
    // The exclusive queue was declared, bound and subscribed to again, under another name.
    let delivery = next(&mut own_messages).await;
    assert!(delivery.body().starts_with(b"after "));
    delivery.ack().unwrap();
    assert_eq!(stale.ack(), Err(RequestError::StaleDelivery));
    assert_ne!(client.current_queue_name(&own), own);
    assert_eq!(client.check_queue(own.as_str()).await.unwrap().consumers, 1);

    // Messages confirmed before the kill survived, and the binding routed the rest.
    let mut kept = client.subscribe("kept").open().await.unwrap();
    while !taken.is_empty() {
        let delivery = next(&mut kept).await;
        taken.remove(std::str::from_utf8(delivery.body()).unwrap());
        delivery.ack().unwrap();
    }
    client.close().await;
}

#[tokio::test]
async fn bodies_larger_than_all_buffers_go_over_a_web_socket() {
    let broker = Broker::start(WEB_SOCKET);
    let client = broker.client().await;
    client.declare_queue(Queue::named("q")).await.unwrap();
    let bodies = [1, 2, 3].map(|byte| vec![byte; 9 << 20]);
    for body in &bodies {
        let message = Message::to_queue("q").body(body.clone());
        client.post(message).await.unwrap();
    }
    let mut subscription = client.subscribe("q").open().await.unwrap();
    for body in bodies {
        assert!(next(&mut subscription).await.body() == body);
    }
}
