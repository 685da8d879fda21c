//! Redirects, route hints and failover.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tanda_wire::fila::control::Handshake;
use tanda_wire::fila::enqueue::RouteHint;
use tokio::io::duplex;
use tokio::join;

use super::*;
use crate::driver::dial::TcpDial;
use crate::driver::nodes::Resolver;
use crate::{Dial, ReconnectPolicy, RequestError};

const TO_B: &[(&str, &str)] = &[("leader_addr", "b")];
const UNKNOWN: &[(&str, &str)] = &[("outcome", "unknown")];

/// The addresses that accept one connection; the others refuse.
#[derive(Clone, Default)]
struct Cluster(Arc<Mutex<BTreeMap<String, DuplexStream>>>);

struct NodeDial(Cluster, String);

impl Dial for NodeDial {
    type Stream = DuplexStream;

    async fn dial(&mut self) -> io::Result<DuplexStream> {
        let stream = self.0.0.lock().unwrap().remove(&self.1);
        stream.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
    }
}

impl Cluster {
    fn listen(&self, address: &str) -> Peer {
        let (ours, theirs) = duplex(1 << 16);
        self.0.lock().unwrap().insert(address.to_owned(), theirs);
        Peer::over(ours)
    }

    /// Connects a client to node `a`.
    async fn connect(builder: ClientBuilder, seeds: &str) -> (Self, Client, Peer) {
        let cluster = Self::default();
        let mut a = cluster.listen("a");
        let (client, ()) = join!(cluster.dial(builder.address(seeds)), a.accept());
        (cluster, client.unwrap(), a)
    }

    /// The name `all` resolves to the nodes `1`, `2` and `3`, and `slow` never resolves.
    async fn dial(&self, builder: ClientBuilder) -> Result<Client, crate::ConnectError> {
        let resolver: Resolver = |name| {
            Box::pin(async move {
                let ports = match &*name {
                    "slow" => std::future::pending().await,
                    "all" => 1..4,
                    _ => 0..1,
                };
                Ok(ports.map(|port| ([127, 0, 0, 1], port).into()).collect())
            })
        };
        let cluster = self.clone();
        let dial = move |tcp: TcpDial| {
            let port = tcp.resolved.map(|it| it.port()).filter(|it| *it > 0);
            NodeDial(
                cluster.clone(),
                port.map_or(tcp.address, |it| it.to_string()),
            )
        };
        builder.name("").connect_to_nodes(resolver, dial).await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Peer<S> {
    /// Answers the next frame with `NotLeader`. Returns false if the client has left instead.
    pub(super) async fn redirect(&mut self, address: &str) -> bool {
        let sent = self.next().await;
        let Some(sent) = sent.filter(|it| it.header.opcode == Opcode::Consume) else {
            return false;
        };
        let metadata = [("leader_addr", address)];
        self.error(sent.id(), ErrorCode::NotLeader, &metadata).await;
        true
    }

    /// Accepts the handshake as a node that has lost its cluster.
    async fn accept_unready(&mut self) {
        self.expect(Opcode::Handshake).await;
        let ok = HandshakeOk {
            negotiated_version: tanda_wire::fila::PROTOCOL_VERSION,
            node_id: 1,
            ..HandshakeOk::default()
        };
        self.send(0, &ok).await;
        self.reject(Opcode::Ping, ErrorCode::NodeNotReady, &[])
            .await;
    }

    async fn reject_all(&mut self, code: ErrorCode, metadata: &[(&str, &str)]) {
        while let Some(sent) = self.next().await {
            self.error(sent.id(), code, metadata).await;
        }
    }

    async fn confirm_with_hint(&mut self, request_id: u32) {
        let mut result = stored(0..1);
        result.route_hints.push(RouteHint {
            queue: "q",
            leader_node_id: 2,
            leader_addr: "b",
        });
        self.send(request_id, &result).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscription_follows_the_leader_with_the_same_key() {
    let builder = Client::builder().api_key("secret");
    let builder = builder.reconnect(ReconnectPolicy::never());
    let (cluster, client, mut a) = Cluster::connect(builder, "down,a").await;
    let mut b = cluster.listen("b");
    let (subscription, request_id) = join!(client.consumer().subscribe("q").open(), async {
        a.reject(Opcode::Consume, ErrorCode::NotLeader, TO_B).await;
        let sent = b.expect(Opcode::Handshake).await;
        assert_eq!(
            Handshake::decode(&sent.body).unwrap().api_key,
            Some("secret")
        );
        b.send(0, &handshake_ok()).await;
        b.start_subscription().await
    });
    a.expect(Opcode::Disconnect).await;

    // The leader hands over and exits at once.
    let mut c = cluster.listen("c");
    b.error(request_id, ErrorCode::NotLeader, &[("leader_addr", "c")])
        .await;
    b.expect(Opcode::CancelConsume).await;
    drop(b);
    c.accept().await;
    let request_id = c.start_subscription().await;
    c.deliver(request_id, 0..1).await;
    assert!(subscription.unwrap().next().await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_hint_moves_the_connection_once_its_requests_are_answered() {
    let (cluster, client, mut a) = Cluster::connect(Client::builder(), "a").await;
    let (producer, mut b) = (client.producer().batching(false), cluster.listen("b"));
    let send = || producer.send(Message::to("q"));
    let (first, second, ()) = join!(send(), send(), async {
        let first = a.expect(Opcode::Enqueue).await.id();
        let second = a.expect(Opcode::Enqueue).await.id();
        a.confirm_with_hint(first).await;
        b.accept().await;
        a.expect(Opcode::Disconnect).await;
        a.confirm_with_hint(second).await;
    });
    assert!(first.is_ok() && second.is_ok());
    assert!(join!(send(), b.confirm()).0.is_ok());
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_leader_fails_a_subscription_but_no_send() {
    let (_cluster, client, mut a) = Cluster::connect(Client::builder(), "a").await;
    let producer = client.producer();
    for _ in 0..2 {
        let (sent, ()) = join!(producer.send(Message::to("q")), async {
            let request_id = a.expect(Opcode::Enqueue).await.id();
            a.confirm_with_hint(request_id).await;
        });
        sent.unwrap();
    }
    tokio::spawn(async move { a.reject_all(ErrorCode::NotLeader, TO_B).await });
    let error = client.consumer().subscribe("q").open().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NotLeader));
    assert!(error.to_string().contains("b: cannot connect"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_request_without_effect_is_retried_on_another_seed() {
    for code in [ErrorCode::NodeNotReady, ErrorCode::AuthStateStale] {
        let (cluster, client, mut a) = Cluster::connect(Client::builder(), "a,b").await;
        let (producer, mut b) = (client.producer(), cluster.listen("b"));
        let (sent, _) = join!(producer.send(Message::to("q")), async {
            a.reject(Opcode::Enqueue, code, &[]).await;
            b.accept().await;
            b.confirm().await
        });
        sent.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_is_retried_only_with_an_idempotency_key_and_stays_unknown() {
    let (_cluster, client, mut a) = Cluster::connect(Client::builder(), "a").await;
    let producer = client.producer().resend_after_loss(true);
    let keyed = || producer.send(Message::to("q").idempotency_key("k"));
    let code = ErrorCode::NodeNotReady;
    let plain = producer.send(Message::to("q"));
    let (sent, ()) = join!(plain, a.reject(Opcode::Enqueue, code, UNKNOWN));
    assert!(matches!(sent, Err(RequestError::OutcomeUnknown(_))));
    let (sent, _) = join!(keyed(), async {
        a.reject(Opcode::Enqueue, code, UNKNOWN).await;
        a.confirm().await
    });
    sent.unwrap();
    tokio::spawn(async move {
        a.reject(Opcode::Enqueue, code, UNKNOWN).await;
        a.reject_all(code, &[]).await;
    });
    assert!(keyed().await.unwrap_err().outcome_unknown());
    assert!(!keyed().await.unwrap_err().outcome_unknown());
}

#[tokio::test(start_paused = true)]
async fn a_subscription_waits_for_a_leader_beyond_the_failover_wait() {
    let builder = Client::builder().failover_wait(Duration::from_millis(100));
    let (_cluster, client, mut a) = Cluster::connect(builder, "a").await;
    let (subscription, request_id) = join!(
        client.consumer().subscribe("q").open(),
        a.start_subscription()
    );
    a.error(request_id, ErrorCode::NodeNotReady, &[]).await;
    a.expect(Opcode::CancelConsume).await;
    for _ in 0..10 {
        a.reject(Opcode::Consume, ErrorCode::NodeNotReady, &[])
            .await;
    }
    let request_id = a.start_subscription().await;
    a.deliver(request_id, 0..1).await;
    assert!(subscription.unwrap().next().await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn subscriptions_with_different_leaders_have_their_own_connections() {
    let (cluster, client, mut a) = Cluster::connect(Client::builder(), "a").await;
    let (consumer, mut b) = (client.consumer(), cluster.listen("b"));
    let (near, on_a) = join!(consumer.subscribe("near").open(), a.start_subscription());
    let (far, on_b) = join!(consumer.subscribe("far").open(), async {
        a.reject(Opcode::Consume, ErrorCode::NotLeader, TO_B).await;
        b.accept().await;
        b.start_subscription().await
    });
    let (mut near, mut far) = (near.unwrap(), far.unwrap());
    b.deliver(on_b, 0..1).await;
    assert!(far.next().await.unwrap().is_ok());

    // A hint does not take the connection away from its subscription.
    let producer = client.producer();
    let (sent, ()) = join!(producer.send(Message::to("q")), async {
        let request_id = a.expect(Opcode::Enqueue).await.id();
        a.confirm_with_hint(request_id).await;
    });
    sent.unwrap();
    a.deliver(on_a, 1..2).await;
    assert!(near.next().await.unwrap().is_ok());

    drop(far);
    b.expect(Opcode::CancelConsume).await;
    b.expect(Opcode::Disconnect).await;
}

#[tokio::test(start_paused = true)]
async fn an_open_subscription_leaves_the_others_when_its_queue_moves() {
    let (cluster, client, mut a) = Cluster::connect(Client::builder(), "a").await;
    let (consumer, mut b) = (client.consumer(), cluster.listen("b"));
    let (stays, first) = join!(consumer.subscribe("stays").open(), a.start_subscription());
    let (moves, second) = join!(consumer.subscribe("moves").open(), a.start_subscription());
    a.error(second, ErrorCode::NotLeader, TO_B).await;
    b.accept().await;
    let second = b.start_subscription().await;
    b.deliver(second, 0..1).await;
    a.deliver(first, 1..2).await;
    assert!(moves.unwrap().next().await.unwrap().is_ok());
    assert!(stays.unwrap().next().await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn slow_silent_and_unready_nodes_are_passed_and_closed() {
    let cluster = Cluster::default();
    let [mut silent, mut stale, mut unready, mut ready] =
        ["a", "1", "2", "3"].map(|it| cluster.listen(it));
    let start = tokio::time::Instant::now();
    let (client, ()) = join!(
        cluster.dial(Client::builder().address("slow,down,a,all")),
        async {
            silent.expect(Opcode::Handshake).await;
            stale
                .reject(Opcode::Handshake, ErrorCode::AuthStateStale, &[])
                .await;
            unready.accept_unready().await;
            ready.accept().await;
        }
    );
    let _client = client.unwrap();
    assert!(silent.next().await.is_none() && unready.next().await.is_none());
    assert_eq!(start.elapsed(), Duration::from_millis(1_250));
}

#[tokio::test(start_paused = true)]
async fn an_unready_node_is_the_last_resort_and_a_reconnect_starts_after_it() {
    let cluster = Cluster::default();
    let mut first = cluster.listen("1");
    let (client, ()) = join!(cluster.dial(Client::builder().address("all")), async {
        first.accept_unready().await;
        first = cluster.listen("1");
        first.accept().await;
    });
    let _client = client.unwrap();
    let [_again, mut second] = ["1", "2"].map(|it| cluster.listen(it));
    drop(first);
    second.accept().await;
    assert!(cluster.0.lock().unwrap().contains_key("1"));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_reported_and_ends_the_round_unless_it_is_retryable() {
    for (code, untried) in [(ErrorCode::Unauthorized, 1), (ErrorCode::NodeNotReady, 0)] {
        let cluster = Cluster::default();
        let [mut a, _b] = ["a", "b"].map(|it| cluster.listen(it));
        let (client, ()) = join!(
            cluster.dial(Client::builder().address("down,a,b")),
            a.reject(Opcode::Handshake, code, &[])
        );
        assert!(matches!(client, Err(crate::ConnectError::Rejected(it)) if it.code == code));
        assert_eq!(cluster.0.lock().unwrap().len(), untried);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_request_ends_the_connection() {
    let builder = Client::builder().request_timeout(Duration::from_secs(1));
    let (_cluster, client, _a) = Cluster::connect(builder, "a").await;
    let error = client.producer().send(Message::to("q")).await.unwrap_err();
    assert!(
        error.outcome_unknown() && error.to_string().contains("within 1000 ms"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_unready_node_is_tried_again_while_another_is_silent() {
    let cluster = Cluster::default();
    let mut a = cluster.listen("a");
    let start = tokio::time::Instant::now();
    let (client, ()) = join!(cluster.dial(Client::builder().address("a,slow")), async {
        a.accept_unready().await;
        a = cluster.listen("a");
        a.accept().await;
    });
    client.unwrap();
    assert_eq!(start.elapsed(), Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_send_reaches_a_node_that_returns_late_in_its_wait() {
    let policy = ReconnectPolicy::default().delays(Duration::from_mins(1), Duration::from_mins(1));
    let (cluster, client, a) = Cluster::connect(Client::builder().reconnect(policy), "a").await;
    drop(a);
    tokio::time::sleep(Duration::from_secs(9)).await;
    let mut a = cluster.listen("a");
    let producer = client.producer();
    tokio::spawn(async move {
        a.accept().await;
        a.confirm().await;
    });
    producer.send(message("m")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_reconnect_tries_a_silent_load_balancer_twice() {
    let (cluster, _client, a) = Cluster::connect(Client::builder(), "a").await;
    let mut silent = cluster.listen("a");
    drop(a);
    silent.expect(Opcode::Handshake).await;
    let start = tokio::time::Instant::now();
    cluster.listen("a").accept().await;
    assert_eq!(start.elapsed(), Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_replaces_the_redirect_to_a_silent_one() {
    let (cluster, client, mut a) = Cluster::connect(Client::builder(), "a").await;
    let [_silent, mut c] = ["b", "c"].map(|it| cluster.listen(it));
    let start = tokio::time::Instant::now();
    tokio::spawn(async move {
        a.redirect("b").await;
        while a.redirect("c").await {}
    });
    let (subscription, _) = join!(client.consumer().subscribe("q").open(), async {
        c.accept().await;
        c.start_subscription().await
    });
    subscription.unwrap();
    assert!(start.elapsed() < Duration::from_secs(2));
}
