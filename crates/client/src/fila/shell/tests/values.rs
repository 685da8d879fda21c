//! Results and progress, which follow the names of the deliveries.

use std::sync::Arc;
use std::time::Duration;

use tanda_wire::cursor::Reader;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::DeliveryName;
use tanda_wire::fila::settle::{
    AckItem, ExtendItem, ExtendItemResult, ExtendLeaseResult, SettleValue,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::resume::resuming;
use super::*;
use crate::Delivery;

impl Sent {
    /// The JSON of each item, or nothing if the request has no values.
    fn values<'a, Item: Field<'a>>(&'a self) -> Vec<Option<&'a str>> {
        let mut reader = Reader::new(&self.body);
        let count = Vec::<Item>::read(&mut reader).unwrap().len();
        for _ in 0..count {
            DeliveryName::read(&mut reader).unwrap();
        }
        let mut values = Vec::new();
        while reader.offset() < self.body.len() {
            values.push(match SettleValue::read(&mut reader).unwrap() {
                SettleValue::Json(json) => Some(str::from_utf8(json).unwrap()),
                SettleValue::None | SettleValue::Missing(_) => None,
            });
        }
        values
    }
}

impl Peer {
    /// Accepts the next renewal, and returns its progress.
    async fn renew(&mut self) -> String {
        let sent = self.skip_to(Opcode::ExtendLease).await;
        let results = vec![ExtendItemResult {
            error_code: ErrorCode::Ok,
            lease_expires_at_ms: LEASED_AT_MS + 1_200_000,
        }];
        self.send(sent.id(), &ExtendLeaseResult { results }).await;
        sent.values::<ExtendItem<'_>>()[0].unwrap().to_owned()
    }
}

#[tokio::test(start_paused = true)]
async fn progress_is_sent_at_once_then_at_a_limited_rate_and_repeated() {
    let (client, mut peer, _network) = resuming(Client::builder(), 0).await;
    let (report, mut started) = mpsc::unbounded_channel();
    tokio::spawn(client.consumer().worker("q").run(move |delivery| {
        report.send(delivery).unwrap();
        std::future::pending::<Result<(), String>>()
    }));
    let request_id = peer.start_subscription().await;
    peer.deliver(request_id, 0..1).await;
    let delivery: Arc<Delivery> = started.recv().await.unwrap();
    let set = |value: u32| {
        *delivery.lease().progress() = Some(Arc::new(Ok(value.to_string())));
        delivery.lease().send_progress();
    };
    let start = Instant::now();
    let at = |value: String| (value, start.elapsed().as_millis());

    set(1);
    assert_eq!(at(peer.renew().await), ("1".into(), 0));
    for value in 2..10 {
        sleep(Duration::from_millis(1)).await;
        set(value);
    }
    assert_eq!(at(peer.renew().await), ("9".into(), 100));
    assert_eq!(at(peer.renew().await), ("9".into(), 5_100));
    peer.interrupt(request_id).await;
    let (value, elapsed_ms) = at(peer.renew().await);
    assert!(
        value == "9" && elapsed_ms < 6_000,
        "{value} at {elapsed_ms} ms"
    );
}

#[tokio::test(start_paused = true)]
async fn acknowledgements_share_a_request_unless_their_results_are_too_large() {
    let (client, mut peer, _network) = resuming(Client::builder(), 0).await;
    let (mut subscription, consume) = peer.open(client.consumer().subscribe("q")).await;
    peer.deliver(consume.id(), 0..4).await;
    let large = "7".repeat(64 << 10);
    let results = [None, Some("1"), Some(&*large), None];
    for (delivery, result) in subscription
        .next_batch(4)
        .await
        .unwrap()
        .into_iter()
        .zip(results)
    {
        if let Some(json) = result {
            delivery.result.set(Arc::new(Ok(json.to_owned()))).unwrap();
        }
        tokio::spawn(async move { delivery.ack().await });
    }
    for expected in [&results[..2], &results[2..3], &[]] {
        assert_eq!(
            peer.skip_to(Opcode::Ack).await.values::<AckItem<'_>>(),
            expected
        );
    }
}
