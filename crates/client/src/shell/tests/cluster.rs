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
        let (mut a, dialed) = (cluster.listen("a"), cluster.clone());
        let dial = move |it: &str| NodeDial(dialed.clone(), it.to_owned());
        let (client, ()) = join!(builder.address(seeds).connect_to_nodes(dial), a.accept());
        (cluster, client.unwrap(), a)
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
