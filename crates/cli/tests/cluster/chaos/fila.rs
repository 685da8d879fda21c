//! Fila's clients, with the queues and the ledger of the single node's SIGKILL test.

use std::{sync::Arc, time::Duration};

use tanda_client::{Client, Message, Receipt, ReconnectPolicy};
use tokio::time::timeout;

use super::load::Shared;

/// After this long, a client that may use any node tries the next.
const TURN: Duration = Duration::from_secs(1);

async fn connect(shared: &Shared, node: usize) -> Option<Client> {
    let builder = Client::builder().address(shared.address(node, "fila")?);
    builder
        .reconnect(ReconnectPolicy::never())
        .connect()
        .await
        .ok()
}

/// Batches through one node.
pub(super) async fn produce_plain(shared: Arc<Shared>, node: usize) {
    let mut batch = 0;
    while shared.pace().await {
        let Some(client) = connect(&shared, node).await else {
            continue;
        };
        let mut is_confirmed = true;
        while is_confirmed && shared.pace().await {
            batch += 1;
            // The padding makes the nodes take snapshots.
            let payload = |n| format!("plain {node} {batch} {n:>500}");
            let payloads: Vec<String> = (0..=batch % 4).map(payload).collect();
            shared.fila.lock().unwrap().on_sent(&payloads);
            let messages = payloads
                .iter()
                .map(|it| Message::to("plain").payload(it.clone()));
            let results = client.producer().send_batch(messages.collect()).await;
            is_confirmed = results.iter().all(Result::is_ok);
            for (payload, result) in payloads.iter().zip(results) {
                if let Ok(receipt) = result {
                    shared
                        .fila
                        .lock()
                        .unwrap()
                        .on_confirmed(payload, receipt.id);
                }
            }
            if is_confirmed {
                shared.on_confirm("fila");
            }
        }
    }
}

/// Ordered messages and repeated keys. Each has an idempotency key and is sent until it is
/// confirmed.
pub(super) async fn produce_with_keys(shared: Arc<Shared>) {
    let mut sender = Sender {
        node: 0,
        client: None,
    };
    while shared.pace().await {
        let (group, payload) = shared.fila.lock().unwrap().next_ordered();
        let message = Message::to("ordered").header("group", group);
        let receipt = sender.send(&shared, message, &payload).await;
        shared
            .fila
            .lock()
            .unwrap()
            .on_confirmed(&payload, receipt.id);
        let key = shared.fila.lock().unwrap().next_key();
        let receipt = sender.send(&shared, Message::to("unique"), &key).await;
        let mut ledger = shared.fila.lock().unwrap();
        ledger.on_key_confirmed(&key, receipt.id, receipt.duplicate);
    }
}

struct Sender {
    node: usize,
    client: Option<Client>,
}

impl Sender {
    async fn send(&mut self, shared: &Shared, message: Message, key: &str) -> Receipt {
        let message = message.idempotency_key(key).payload(key.to_owned());
        loop {
            if let Some(producer) = self.client.as_ref().map(Client::producer)
                && let Ok(Ok(receipt)) = timeout(TURN, producer.send(message.clone())).await
            {
                return receipt;
            }
            shared.pace().await;
            self.node = (self.node + 1) % 3;
            self.client = timeout(TURN, connect(shared, self.node))
                .await
                .ok()
                .flatten();
        }
    }
}

/// The queue's only consumer. Each subscription ends before a lease that it took does, so a
/// message that an earlier one acked must not arrive.
pub(super) async fn consume(shared: Arc<Shared>, queue: &str) {
    for node in (0..3).cycle() {
        if !shared.pace().await {
            return;
        }
        drop(timeout(TURN, consume_at(&shared, node, queue)).await);
    }
}

async fn consume_at(shared: &Shared, node: usize, queue: &str) -> Option<()> {
    let client = connect(shared, node).await?;
    let consumer = client.consumer();
    let mut subscription = consumer.subscribe(queue).prefetch(64).open().await.ok()?;
    loop {
        let mut deliveries = subscription.next_batch(64).await.ok()?;
        deliveries.retain(|it| {
            let mut ledger = shared.fila.lock().unwrap();
            ledger
                .on_delivered(queue, it.id(), it.payload())
                .is_to_be_acked
        });
        for (delivery, result) in deliveries.iter().zip(consumer.ack_batch(&deliveries).await) {
            if result.is_ok() {
                shared.fila.lock().unwrap().on_acked(delivery.id());
            }
        }
    }
}
