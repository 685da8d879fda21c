//! Recovery after a lost connection.

use std::time::Duration;

use tanda_wire::fila::consume::{Consume, Credit};
use tanda_wire::fila::control::{Disconnect, Ping};
use tanda_wire::fila::queue_admin::ListQueuesResult;
use tanda_wire::fila::settle::AckResult;

use super::*;
use crate::{
    ConnectError, ConnectionState, MessageId, ReconnectPolicy, RequestError, SubscriptionError,
};

#[tokio::test(start_paused = true)]
async fn a_send_fails_if_its_response_is_lost_and_the_next_succeeds() {
    let (client, mut peer, network) = connect().await;
    let producer = client.producer();
    let confirm = producer.submit(message("lost")).await.unwrap();
    peer.expect(Opcode::Enqueue).await;
    drop(peer);
    let error = confirm.await.unwrap_err();
    assert!(matches!(
        error,
        RequestError::ConnectionLost {
            outcome_unknown: true,
            ..
        }
    ));
    assert!(error.outcome_unknown());

    // Submitted while disconnected, so it waits.
    let confirm = producer.submit(message("next")).await.unwrap();
    let mut peer = network.accepted().await;
    assert_eq!(peer.confirm().await, [b"next"]);
    confirm.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_repeated_ack_that_finds_no_lease_has_an_unknown_outcome() {
    let (client, mut peer, network) = connect().await;
    let ids = [("q", MessageId::from_bytes(id(0)))];
    let repeated = client.consumer().submit_ack_ids(ids).await.unwrap();
    peer.expect(Opcode::Ack).await;
    let mut next = network.peer();
    drop(peer);
    // The client has noticed the loss by then, and has not reconnected yet.
    tokio::time::sleep(Duration::from_millis(1)).await;
    let fresh = client.consumer().submit_ack_ids(ids).await.unwrap();
    next.accept().await;
    let sent = next.expect(Opcode::Ack).await;
    let results = vec![ErrorCode::MessageNotFound; 2];
    next.send(sent.id(), &AckResult { results }).await;
    assert!(matches!(
        repeated.await[..],
        [Err(RequestError::OutcomeUnknown(_))]
    ));
    assert!(matches!(fresh.await[..], [Err(RequestError::Rejected(_))]));
}

#[tokio::test(start_paused = true)]
async fn the_listener_hears_each_change_of_state_once() {
    let (report, states) = std::sync::mpsc::channel();
    let builder = Client::builder().on_state_change(move |state| report.send(state).unwrap());
    let (client, peer, network) = connect_with(builder).await;
    network.refuse();
    drop(peer);
    let mut peer = network.accepted().await;
    let producer = client.producer();
    tokio::join!(producer.send(message("m")), peer.confirm())
        .0
        .unwrap();
    let close = async move { peer.expect(Opcode::Disconnect).await };
    tokio::join!(client.close(), close);
    let expected = [
        ConnectionState::Reconnecting,
        ConnectionState::Connected,
        ConnectionState::Closed,
    ];
    assert_eq!(states.try_iter().collect::<Vec<_>>(), expected);
    assert!(
        !producer
            .send(message("late"))
            .await
            .unwrap_err()
            .outcome_unknown()
    );
}

#[tokio::test(start_paused = true)]
async fn resending_requires_an_idempotency_key_and_opting_in() {
    let (client, mut peer, network) = connect().await;
    let plain = client.producer();
    let resending = client.producer().resend_after_loss(true);
    let without_key = resending.submit(message("without key")).await.unwrap();
    let with_key = resending
        .submit(message("with key").idempotency_key("k"))
        .await
        .unwrap();
    let not_asked = plain
        .submit(message("not asked").idempotency_key("k"))
        .await
        .unwrap();
    peer.expect(Opcode::Enqueue).await;
    drop(peer);
    assert!(without_key.await.unwrap_err().outcome_unknown());
    assert!(not_asked.await.unwrap_err().outcome_unknown());
    let mut peer = network.accepted().await;
    assert_eq!(peer.confirm().await, [b"with key"]);
    with_key.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn reads_are_retried_and_changes_are_not() {
    let (client, mut peer, network) = connect().await;
    let (reader, writer) = (client.admin(), client.admin());
    let reading = tokio::spawn(async move { reader.list_queues().await });
    let writing = tokio::spawn(async move { writer.delete_queue("q").await });
    peer.expect(Opcode::ListQueues).await;
    peer.expect(Opcode::DeleteQueue).await;
    drop(peer);
    assert!(writing.await.unwrap().unwrap_err().outcome_unknown());
    let mut peer = network.accepted().await;
    peer.answer(&ListQueuesResult::default()).await;
    assert_eq!(reading.await.unwrap(), Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_subscription_is_reopened_with_its_remaining_credit() {
    let (client, mut peer, network) = connect().await;
    let (mut subscription, sent) = peer
        .open(client.consumer().subscribe("q").prefetch(10))
        .await;
    let first_id = sent.id();
    peer.deliver(first_id, 0..4).await;
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(subscription.next().await.unwrap().unwrap());
    }
    drop(held.pop());
    drop(peer);

    let mut peer = network.accepted().await;
    let sent = peer.expect(Opcode::Consume).await;
    let request = Consume::decode(&sent.body).unwrap();
    // Three are unsettled.
    assert_eq!((request.queue, request.credit), ("q", 7));
    // Credit released before the subscription reopens is granted afterwards.
    drop(held);
    peer.send(sent.id(), &CONSUME_OK).await;
    let credit = peer.expect(Opcode::Credit).await;
    assert_eq!(credit.id(), sent.id());
    assert_eq!(Credit::decode(&credit.body).unwrap().additional_credit, 3);
    peer.deliver(sent.id(), 4..5).await;
    assert_eq!(subscription.next().await.unwrap().unwrap().payload(), b"4");
}

#[tokio::test(start_paused = true)]
async fn a_subscription_that_is_refused_after_a_reconnect_ends() {
    let (client, mut peer, network) = connect().await;
    let (mut subscription, _) = peer.open(client.consumer().subscribe("q")).await;
    drop(peer);
    let mut peer = network.accepted().await;
    let id = peer.expect(Opcode::Consume).await.id();
    peer.error(id, ErrorCode::QueueNotFound, &[]).await;
    match subscription.next().await {
        Some(Err(SubscriptionError::Rejected(rejection))) => {
            assert_eq!(rejection.code, ErrorCode::QueueNotFound);
        }
        other => panic!("{other:?}"),
    }
    assert!(subscription.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn requests_wait_for_a_connection_but_not_for_ever() {
    let policy = ReconnectPolicy::default().request_wait(Duration::from_secs(3));
    let (client, peer, network) = connect_with(Client::builder().reconnect(policy)).await;
    drop(peer);
    let producer = client.producer();
    // This request detects the disconnect.
    assert!(
        producer
            .send(message("lost"))
            .await
            .unwrap_err()
            .outcome_unknown()
    );
    let begun = tokio::time::Instant::now();
    let error = producer.send(message("waits")).await.unwrap_err();
    assert!(matches!(
        error,
        RequestError::ConnectionLost {
            outcome_unknown: false,
            ..
        }
    ));
    assert!(
        begun.elapsed() >= Duration::from_secs(3),
        "{:?}",
        begun.elapsed()
    );
    // Requests now fail immediately until the client reconnects.
    let begun = tokio::time::Instant::now();
    assert!(producer.send(message("refused")).await.is_err());
    assert_eq!(begun.elapsed(), Duration::ZERO);

    let mut peer = network.accepted().await;
    // The client accepts requests only after it has processed the handshake response.
    peer.send(0x8000_0001, &Ping {}).await;
    peer.expect(Opcode::Pong).await;
    let confirm = producer.submit(message("goes")).await.unwrap();
    assert_eq!(peer.confirm().await, [b"goes"]);
    confirm.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_client_gives_up_after_the_maximum_attempts() {
    let policy = ReconnectPolicy::default().attempts_max(2);
    let (client, mut peer, network) = connect_with(Client::builder().reconnect(policy)).await;
    let (mut subscription, _) = peer.open(client.consumer().subscribe("q")).await;
    drop(peer);
    network.refuse();
    network.refuse();
    match subscription.next().await {
        Some(Err(SubscriptionError::ConnectionLost { reason })) => {
            assert!(reason.contains("refused"), "{reason}");
        }
        other => panic!("{other:?}"),
    }
    assert!(client.producer().send(message("late")).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_revoked_key_closes_the_client_with_the_reason() {
    let (client, mut peer, network) = connect().await;
    let producer = client.producer();
    let confirm = producer.submit(message("m")).await.unwrap();
    peer.expect(Opcode::Enqueue).await;
    peer.error(0, ErrorCode::Unauthorized, &[]).await;
    drop(peer);
    let error = confirm.await.unwrap_err();
    assert!(error.outcome_unknown());
    assert!(error.to_string().contains(REASON), "{error}");
    let mut peer = network.peer();
    peer.expect(Opcode::Handshake).await;
    peer.error(0, ErrorCode::Unauthorized, &[]).await;
    let error = producer.send(message("late")).await.unwrap_err();
    assert!(
        matches!(error, RequestError::ConnectionLost { .. }),
        "{error}"
    );
    // The client does not reconnect.
    client.close().await;
    assert!(peer.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_client_that_never_reconnects_ends_with_its_connection() {
    let builder = Client::builder().reconnect(ReconnectPolicy::never());
    let (client, mut peer, _network) = connect_with(builder).await;
    let (mut subscription, _) = peer.open(client.consumer().subscribe("q")).await;
    drop(peer);
    assert!(matches!(
        subscription.next().await,
        Some(Err(SubscriptionError::ConnectionLost { .. }))
    ));
    assert!(subscription.next().await.is_none());
    assert!(client.admin().list_queues().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn the_client_disconnects_from_a_silent_server() {
    let (client, mut peer, network) = connect().await;
    let producer = client.producer();
    let confirm = producer.submit(message("m")).await.unwrap();
    peer.expect(Opcode::Enqueue).await;
    let begun = tokio::time::Instant::now();
    peer.expect(Opcode::Ping).await;
    assert_eq!(begun.elapsed().as_secs(), 15);
    assert!(confirm.await.unwrap_err().outcome_unknown());
    assert_eq!(begun.elapsed().as_secs(), 45);
    assert!(peer.next().await.is_none());
    network.peer().accept().await;
}

#[tokio::test(start_paused = true)]
async fn no_requests_are_sent_after_a_server_disconnect() {
    let (client, mut peer, network) = connect().await;
    let producer = client.producer();
    peer.send(0x8000_0001, &Disconnect {}).await;
    peer.send(0x8000_0002, &Ping {}).await;
    peer.expect(Opcode::Pong).await;
    let confirm = producer.submit(message("m")).await.unwrap();
    drop(peer);
    let mut peer = network.accepted().await;
    assert_eq!(peer.confirm().await, [b"m"]);
    confirm.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn closing_waits_for_in_flight_requests() {
    let (client, mut peer, _network) = connect().await;
    let producer = client.producer();
    let confirm = producer.submit(message("m")).await.unwrap();
    let closing = tokio::spawn(client.close());
    let sent = peer.expect(Opcode::Enqueue).await;
    peer.expect(Opcode::Disconnect).await;
    assert!(!closing.is_finished());
    peer.error(sent.id(), ErrorCode::QueueNotFound, &[]).await;
    assert_eq!(
        confirm.await.unwrap_err().code(),
        Some(ErrorCode::QueueNotFound)
    );
    closing.await.unwrap();
    assert!(peer.next().await.is_none());
    let error = producer.send(message("late")).await.unwrap_err();
    assert!(
        matches!(error, RequestError::ConnectionLost { .. }),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_failed_first_connection_reports_the_reason() {
    let (network, dial) = Network::new();
    network.refuse();
    let error = Client::builder().connect_through(dial).await.unwrap_err();
    assert!(matches!(error, ConnectError::Io(_)), "{error}");

    let (network, dial) = Network::new();
    let mut peer = network.peer();
    let connecting = tokio::spawn(Client::builder().connect_through(dial));
    peer.expect(Opcode::Handshake).await;
    peer.error(0, ErrorCode::Unauthorized, &[]).await;
    let error = connecting.await.unwrap().unwrap_err();
    assert!(error.to_string().contains(REASON), "{error}");
    assert!(!error.retryable());

    let (network, dial) = Network::new();
    drop(network.peer());
    let error = Client::builder().connect_through(dial).await.unwrap_err();
    assert!(matches!(error, ConnectError::Io(_)), "{error}");

    let (network, dial) = Network::new();
    let _silent = network.peer();
    let builder = Client::builder().connect_timeout(Duration::from_secs(2));
    let error = builder.connect_through(dial).await.unwrap_err();
    assert!(
        matches!(error, ConnectError::TimedOut { timeout_ms: 2_000 }),
        "{error}"
    );
}
