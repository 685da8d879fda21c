//! Retries when the server is overloaded.

use std::time::Duration;

use tanda_wire::fila::queue_admin::ListQueuesResult;
use tokio::time::Instant;

use super::*;
use crate::OverloadRetry;

/// Answers the next request of this kind with `ChannelFull`.
async fn refuse(peer: &mut Peer, opcode: Opcode, retry_after_ms: &str) {
    let metadata = [("retry_after_ms", retry_after_ms)];
    peer.reject(opcode, ErrorCode::ChannelFull, &metadata).await;
}

#[tokio::test(start_paused = true)]
async fn a_rejected_message_is_retried_after_the_requested_delay() {
    let (client, mut peer, _network) = connect().await;
    let producer = client.producer();
    let begun = Instant::now();
    let sending = tokio::spawn(async move { producer.send(message("m")).await });
    refuse(&mut peer, Opcode::Enqueue, "700").await;
    refuse(&mut peer, Opcode::Enqueue, "1").await;
    assert_eq!(peer.confirm().await, [b"m"]);
    sending.await.unwrap().unwrap();
    // The requested 700 ms, then the policy's second delay, which exceeds the requested one.
    let waited = begun.elapsed();
    assert!(waited >= Duration::from_millis(800), "{waited:?}");
    assert!(waited < Duration::from_millis(900), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn all_messages_of_a_rejected_frame_are_retried() {
    let (client, mut peer, _network) = connect().await;
    let producer = client.producer();
    let careful = client.producer().overload_retry(OverloadRetry::off());
    let first = producer.submit(message("0")).await.unwrap();
    let second = careful.submit(message("1")).await.unwrap();
    let third = producer.submit(message("2")).await.unwrap();
    refuse(&mut peer, Opcode::Enqueue, "10").await;
    let error = second.await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::ChannelFull));
    assert!(error.retryable());
    assert_eq!(error.metadata().unwrap()["retry_after_ms"], "10");
    assert_eq!(peer.confirm().await, [b"0", b"2"]);
    first.await.unwrap();
    third.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_error_is_returned_after_the_last_retry() {
    let (client, mut peer, _network) = connect().await;
    let producer = client
        .producer()
        .overload_retry(OverloadRetry::default().tries_max(2));
    let sending = tokio::spawn(async move { producer.send(Message::to("q")).await });
    for _ in 0..3 {
        refuse(&mut peer, Opcode::Enqueue, "10").await;
    }
    let error = sending.await.unwrap().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::ChannelFull));
}

#[tokio::test(start_paused = true)]
async fn other_requests_are_retried_too() {
    let (client, mut peer, _network) = connect().await;
    let admin = client.admin();
    let listing = tokio::spawn(async move { admin.list_queues().await });
    refuse(&mut peer, Opcode::ListQueues, "10").await;
    peer.answer(&ListQueuesResult::default()).await;
    assert_eq!(listing.await.unwrap(), Ok(vec![]));

    let opening = tokio::spawn(client.consumer().subscribe("q").open());
    refuse(&mut peer, Opcode::Consume, "10").await;
    peer.answer(&CONSUME_OK).await;
    opening.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn refused_frames_are_repeated_in_order_before_later_sends() {
    let (client, mut peer, _network) = connect().await;
    let producer = client.producer().batching(false);
    let mut confirms = Vec::new();
    for payload in ["0", "1"] {
        confirms.push(producer.submit(message(payload)).await.unwrap());
    }
    refuse(&mut peer, Opcode::Enqueue, "700").await;
    refuse(&mut peer, Opcode::Enqueue, "1").await;
    tokio::time::sleep(Duration::from_millis(1)).await;
    for it in [message("2"), Message::to("other").payload("x")] {
        confirms.push(producer.submit(it).await.unwrap());
    }
    let closing = tokio::spawn(async move { client.close().await });
    for payload in [b"x", b"0", b"1", b"2"] {
        assert_eq!(peer.confirm().await, [payload]);
    }
    for confirm in confirms {
        confirm.await.unwrap();
    }
    closing.abort();
}

#[tokio::test(start_paused = true)]
async fn the_refused_sends_behind_one_without_further_retries_fail_too() {
    let (client, mut peer, _network) = connect().await;
    let policy = OverloadRetry::default().tries_max(1);
    let producer = client.producer().batching(false).overload_retry(policy);
    let first = producer.submit(message("0")).await.unwrap();
    let second = producer.submit(message("1")).await.unwrap();
    for _ in 0..3 {
        refuse(&mut peer, Opcode::Enqueue, "10").await;
    }
    for confirm in [first, second] {
        let error = confirm.await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::ChannelFull));
    }
    let _later = producer.submit(message("2")).await.unwrap();
    assert_eq!(peer.confirm().await, [b"2"]);
}
