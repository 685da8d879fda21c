//! The capability `RESUME`, and graceful stops. The conformance suite has the usual cases.

use std::time::Duration;

use tanda_wire::cursor::Reader;
use tanda_wire::fila::REQUEUE_ERROR;
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::control::Disconnect;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::{DeliveryName, Resumption};
use tanda_wire::fila::settle::{AckResult, ExtendItemResult, ExtendLeaseResult, NackBatch};
use tokio::join;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::*;

impl Peer {
    async fn accept_resuming(&mut self, max_frame_size: u32) {
        self.expect(Opcode::Handshake).await;
        let bits = Capabilities::CREDIT_FLOW_CONTROL.bits() | Capabilities::RESUME.bits();
        let ok = HandshakeOk {
            max_frame_size,
            server_capabilities: Capabilities::from_bits(bits),
            ..handshake_ok()
        };
        self.send(0, &ok).await;
    }

    /// Interrupts a subscription, and accepts and returns its next `Consume`.
    pub(super) async fn interrupt(&mut self, request_id: u32) -> Sent {
        let metadata = [("resubscribe", "now")];
        self.error(request_id, ErrorCode::NodeNotReady, &metadata)
            .await;
        let sent = self.skip_to(Opcode::Consume).await;
        self.send(sent.id(), &CONSUME_OK).await;
        sent
    }

    pub(super) async fn skip_to(&mut self, opcode: Opcode) -> Sent {
        loop {
            let sent = self.next().await.unwrap();
            if sent.header.opcode == opcode {
                return sent;
            }
        }
    }
}

impl Sent {
    fn resumption(&self) -> Resumption {
        let mut reader = Reader::new(&self.body);
        Consume::read(&mut reader).unwrap();
        Resumption::read(&mut reader).unwrap()
    }
}

pub(super) async fn resuming(
    builder: ClientBuilder,
    max_frame_size: u32,
) -> (Client, Peer, Network) {
    let (network, dial) = Network::new();
    let mut peer = network.peer();
    let connecting = builder.name("").connect_through(dial);
    let (client, ()) = join!(connecting, peer.accept_resuming(max_frame_size));
    (client.unwrap(), peer, network)
}

/// Starts a worker with one handler at a time. Dropping a received sender ends its handler.
fn work(client: &Client, prefetch: u32) -> mpsc::UnboundedReceiver<oneshot::Sender<()>> {
    let (report, started) = mpsc::unbounded_channel();
    let worker = client.consumer().worker("q").prefetch(prefetch);
    tokio::spawn(worker.run(move |_| {
        let (finish, finished) = oneshot::channel();
        report.send(finish).unwrap();
        async { finished.await.or(Ok::<_, String>(())) }
    }));
    started
}

#[tokio::test(start_paused = true)]
async fn a_list_that_exceeds_a_frame_starts_a_new_worker() {
    let (client, mut peer, _network) = resuming(Client::builder(), 1_024).await;
    let (mut subscription, first) = peer.open(client.consumer().subscribe("q")).await;
    peer.deliver(first.id(), 0..40).await;
    let held = subscription.next_batch(40).await.unwrap();
    let second = peer.interrupt(first.id()).await.resumption();
    assert_ne!(second.worker, first.resumption().worker);
    assert_eq!((second.epoch, second.held.len()), (1, 0));

    let _settled = client.consumer().submit_acks(&held[..2]).await.unwrap();
    let ack = peer.skip_to(Opcode::Ack).await.body;
    let mut trailer = Reader::new(&ack[ack.len() - 2 * DeliveryName::SIZE_MIN..]);
    for _ in 0..2 {
        let name = DeliveryName::read(&mut trailer).unwrap();
        assert_eq!((name.worker, name.epoch), (first.resumption().worker, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_newest_dropped_deliveries_are_named() {
    let (client, mut peer, _network) = resuming(Client::builder(), 0).await;
    let subscribe = client.consumer().subscribe("q").unlimited();
    let (mut subscription, first) = peer.open(subscribe).await;
    peer.deliver(first.id(), 0..1_100).await;
    let _kept = subscription.next().await;
    drop(subscription.next_batch(1_099).await);
    let held = peer.interrupt(first.id()).await.resumption().held;
    let expected = [0].into_iter().chain(76..1_100).map(id);
    assert!(held.iter().map(|it| it.message_id).eq(expected));
}

#[tokio::test(start_paused = true)]
async fn only_interruptions_in_quick_succession_are_delayed() {
    let (client, mut peer, _network) = resuming(Client::builder(), 0).await;
    let (_subscription, mut sent) = peer.open(client.consumer().subscribe("q")).await;
    for (pause_ms, delay_ms) in [(0, 0), (0, 25), (0, 50), (1_000, 0)] {
        sleep(Duration::from_millis(pause_ms)).await;
        let start = Instant::now();
        sent = peer.interrupt(sent.id()).await;
        assert_eq!(start.elapsed().as_millis(), delay_ms);
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_worker_requeues_the_extra_delivery_of_a_resubscription() {
    let (client, mut peer, _network) = resuming(Client::builder(), 0).await;
    let mut started = work(&client, 1);
    let first = peer.start_subscription().await;
    peer.deliver(first, 0..1).await;
    let _running = started.recv().await;
    let second = peer.interrupt(first).await.id();
    peer.deliver(second, 1..2).await;
    let nack = peer.expect(Opcode::Nack).await;
    let item = NackBatch::decode_header(&nack.body).unwrap().next();
    let item = item.unwrap().unwrap();
    assert_eq!((item.message_id, item.error), (id(1), REQUEUE_ERROR));
    peer.expect(Opcode::ExtendLease).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiting_job_outlasts_a_long_outage_if_the_broker_renews_it() {
    let (client, mut peer, network) = resuming(Client::builder().log(|_| ()), 0).await;
    let mut started = work(&client, 2);
    let first = peer.start_subscription().await;
    peer.lease(first, 0..2, 3_000).await;
    let mut running = started.recv().await.unwrap();
    drop(peer);
    running.closed().await;
    sleep(Duration::from_secs(20)).await;
    let mut peer = network.peer();
    peer.accept_resuming(0).await;
    assert!(started.is_empty());
    let renew = async {
        loop {
            let sent = peer.skip_to(Opcode::ExtendLease).await;
            let results = vec![ExtendItemResult::default(); sent.body[3].into()];
            peer.send(sent.id(), &ExtendLeaseResult { results }).await;
        }
    };
    tokio::select! {
        _ = started.recv() => {}
        () = renew => {}
        () = sleep(Duration::from_secs(1)) => panic!("the job has not started"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_logs_no_failure_if_a_repeated_ack_finds_no_lease() {
    let (log, lines) = std::sync::mpsc::channel();
    let builder = Client::builder().log(move |it| drop(log.send(it.to_owned())));
    let (client, mut peer, network) = resuming(builder, 0).await;
    let mut started = work(&client, 1);
    let first = peer.start_subscription().await;
    peer.deliver(first, 0..1).await;
    drop(started.recv().await);
    peer.skip_to(Opcode::Ack).await;
    drop(peer);
    let mut peer = network.peer();
    peer.accept_resuming(0).await;
    let results = vec![ErrorCode::MessageNotFound];
    peer.answer(&AckResult { results }).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(lines.try_iter().find(|it| it.contains("settle")), None);
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_discards_no_reply() {
    let (client, mut peer, _network) = connect().await;
    let producer = client.producer();
    let confirm = producer.submit(message("answered")).await.unwrap();
    peer.confirm().await;
    drop(peer);
    let _unwritten = producer.submit(message("unwritten")).await.unwrap();
    confirm.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_server_that_stays_open_after_its_disconnect_is_left() {
    let (client, mut old, network) = resuming(Client::builder().log(|_| ()), 0).await;
    let confirm = client.producer().submit(message("m")).await.unwrap();
    old.expect(Opcode::Enqueue).await;
    old.send(0, &Disconnect {}).await;
    let start = Instant::now();
    // A proxy has chosen the stopping node again.
    let mut again = network.peer();
    again.expect(Opcode::Handshake).await;
    again.send(0, &Disconnect {}).await;
    let mut new = network.accepted().await;
    assert!(start.elapsed() < Duration::from_secs(1));
    assert!(old.next().await.is_none());
    assert_eq!(new.confirm().await, [b"m"]);
    confirm.await.unwrap();
}
