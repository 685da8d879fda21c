//! Recovery after a lost connection.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "frames that are not named fail the test"
)]

use tanda_wire::firemq::consume::{Credit, Subscribe};
use tanda_wire::firemq::message::ToServer;
use tanda_wire::firemq::topology::{Bind, DeclareQueue};
use tanda_wire::firemq::{Op, ReplyCode};

use super::{Network, Peer, builder, connect, connect_with, message};
use crate::ReconnectPolicy;
use crate::fire::{
    Binding, Exchange, ExchangeKind, FireClient, Message, Published, Queue, RequestError,
    Subscription, SubscriptionError,
};

/// Declares an exchange, a queue that the server names `gen-1`, a binding and a subscription.
async fn declare(client: &FireClient, peer: &mut Peer) -> Subscription {
    let asking = tokio::spawn({
        let client = client.clone();
        async move {
            let exchange = Exchange::new("e", ExchangeKind::Topic);
            client.declare_exchange(exchange).await.unwrap();
            let queue = Queue::server_named().exclusive();
            let queue = client.declare_queue(queue).await.unwrap().name;
            let binding = Binding::to_queue("e", queue.as_str()).key("k");
            client.bind(binding).await.unwrap();
            client.subscribe(queue).prefetch(10).open().await.unwrap()
        }
    });
    peer.grant(Op::DeclareExchange).await;
    peer.grant_as(Op::DeclareQueue, "gen-1").await;
    peer.grant(Op::Bind).await;
    peer.grant(Op::Subscribe).await;
    asking.await.unwrap()
}

/// Expects the same topology to be redeclared, names the queue `name`, and returns the
/// subscription's credit.
async fn see_restored(peer: &mut Peer, name: &str) -> u64 {
    peer.grant(Op::DeclareExchange).await;
    let sent = peer.grant_as(Op::DeclareQueue, name).await;
    assert_eq!(DeclareQueue::decode(&sent.header).unwrap().name, "");
    let sent = peer.grant(Op::Bind).await;
    assert_eq!(Bind::decode(&sent.header).unwrap().queue, name);
    let sent = peer.grant(Op::Subscribe).await;
    let subscribe = Subscribe::decode(&sent.header).unwrap();
    assert_eq!(subscribe.queue, name);
    subscribe.credit
}

#[tokio::test(start_paused = true)]
async fn topology_is_restored_before_other_requests() {
    let (client, mut peer, network) = connect().await;
    let mut subscription = declare(&client, &mut peer).await;
    let lost = client.submit(message("lost")).await.unwrap();
    peer.published().await;
    drop(peer);
    // The client has seen the loss when this fails.
    assert!(lost.await.unwrap_err().outcome_unknown());
    let confirm = client.submit(message("meanwhile")).await.unwrap();
    network.refuse();
    let mut peer = network.fire_accept().await;
    assert_eq!(see_restored(&mut peer, "gen-2").await, 10);
    assert_eq!(peer.published().await.2, "meanwhile");
    peer.confirm(1).await;
    assert_eq!(confirm.await, Ok(Published::Taken));
    peer.deliver(1, 1..=1).await;
    let delivery = subscription.next().await.unwrap().unwrap();
    delivery.ack().unwrap();
    peer.expect(Op::Ack).await;
    assert_eq!(client.current_queue_name("gen-1"), "gen-2");

    // The original name stays valid, including as a routing key on the default exchange.
    let _confirm = client.submit(Message::to_queue("gen-1")).await.unwrap();
    assert_eq!(peer.published().await.1, "gen-2");
    let _confirm = client.submit(Message::to("e", "gen-1")).await.unwrap();
    assert_eq!(peer.published().await.1, "gen-1");
    let purging = tokio::spawn({
        let client = client.clone();
        async move { client.purge_queue("gen-1").await }
    });
    let sent = peer.grant(Op::PurgeQueue).await;
    assert!(matches!(sent.header(), ToServer::PurgeQueue(it) if it.name == "gen-2"));
    purging.await.unwrap().unwrap();

    // A second reconnect.
    drop(peer);
    let mut peer = network.fire_accept().await;
    see_restored(&mut peer, "gen-3").await;
}

#[tokio::test(start_paused = true)]
async fn deleted_topology_is_not_restored() {
    let (client, mut peer, network) = connect().await;
    let subscription = declare(&client, &mut peer).await;
    let asking = tokio::spawn({
        let client = client.clone();
        async move {
            subscription.unsubscribe().await;
            client.delete_queue("gen-1").await.unwrap();
            client.delete_exchange("e").await.unwrap();
        }
    });
    peer.grant(Op::Unsubscribe).await;
    peer.grant(Op::DeleteQueue).await;
    peer.grant(Op::DeleteExchange).await;
    asking.await.unwrap();
    drop(peer);
    let mut peer = network.fire_accept().await;
    let _confirm = client.submit(message("first")).await.unwrap();
    peer.published().await;
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_publish_fails_unless_marked_for_resending() {
    let (client, mut peer, network) = connect().await;
    let confirmed = client.submit(message("confirmed")).await.unwrap();
    let lost = client.submit(message("lost")).await.unwrap();
    let again = client
        .submit(message("again").resend_after_loss())
        .await
        .unwrap();
    for _ in 0..3 {
        peer.published().await;
    }
    peer.confirm(1).await;
    assert_eq!(confirmed.await, Ok(Published::Taken));
    drop(peer);
    let error = lost.await.unwrap_err();
    assert!(error.outcome_unknown() && error.retryable(), "{error}");
    let later = client.submit(message("later")).await.unwrap();
    let mut peer = network.fire_accept().await;
    // Sequence numbers restart on each connection.
    assert_eq!(
        peer.published().await,
        (1, "k".to_owned(), "again".to_owned())
    );
    assert_eq!(
        peer.published().await,
        (2, "k".to_owned(), "later".to_owned())
    );
    peer.confirm(2).await;
    assert_eq!(again.await, Ok(Published::Taken));
    assert_eq!(later.await, Ok(Published::Taken));
}

#[tokio::test(start_paused = true)]
async fn declarations_are_retried_and_other_requests_are_not() {
    let (client, mut peer, network) = connect().await;
    let declaring = tokio::spawn({
        let client = client.clone();
        async move { client.declare_queue(Queue::named("q")).await }
    });
    peer.expect(Op::DeclareQueue).await;
    let purging = tokio::spawn({
        let client = client.clone();
        async move { client.purge_queue("q").await }
    });
    peer.expect(Op::PurgeQueue).await;
    drop(peer);
    assert!(purging.await.unwrap().unwrap_err().outcome_unknown());
    let mut peer = network.fire_accept().await;
    peer.grant_as(Op::DeclareQueue, "q").await;
    assert_eq!(declaring.await.unwrap().unwrap().name, "q");
}

#[tokio::test(start_paused = true)]
async fn settling_a_stale_delivery_fails_and_sends_nothing() {
    let (client, mut peer, network) = connect().await;
    let mut subscription = declare(&client, &mut peer).await;
    peer.deliver(1, 1..=3).await;
    let stale = subscription.next().await.unwrap().unwrap();
    assert!(!stale.is_stale());
    drop(peer);
    let mut peer = network.fire_accept().await;
    // The application holds one delivery; two are unread.
    assert_eq!(see_restored(&mut peer, "gen-2").await, 7);
    peer.deliver(1, 1..=1).await;
    let fresh = subscription.next().await.unwrap().unwrap();
    assert!(stale.is_stale() && !fresh.is_stale());
    assert_eq!(stale.ack(), Err(RequestError::StaleDelivery));
    assert_eq!(stale.nack(), Err(RequestError::AlreadySettled));
    fresh.ack().unwrap();
    let acked = loop {
        let sent = peer.next().await.unwrap();
        match sent.header() {
            // Dropping the stale deliveries frees credit.
            ToServer::Credit(Credit { sub: 1, .. }) => {}
            ToServer::Ack(ack) => break ack.tag,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(acked, 1);
    let _confirm = client.submit(message("next")).await.unwrap();
    peer.published().await;
}

#[tokio::test(start_paused = true)]
async fn resources_locked_by_the_old_connection_are_retried() {
    let (client, mut peer, network) = connect().await;
    let _subscription = declare(&client, &mut peer).await;
    drop(peer);
    let mut peer = network.fire_accept().await;
    peer.grant(Op::DeclareExchange).await;
    // The broker needs up to 90 s to notice the old connection.
    for _ in 0..180 {
        peer.refuse(Op::DeclareQueue, ReplyCode::ResourceLocked)
            .await;
    }
    let _confirm = client.submit(message("meanwhile")).await.unwrap();
    peer.published().await;
    peer.grant_as(Op::DeclareQueue, "gen-2").await;
    peer.grant(Op::DeclareExchange).await;
    // The exchange vanishes with the old connection.
    peer.refuse(Op::Bind, ReplyCode::NotFound).await;
    peer.grant(Op::DeclareExchange).await;
    peer.grant(Op::Bind).await;
    peer.grant(Op::Subscribe).await;
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_outlasts_the_old_connection_ends_the_subscription() {
    let (client, mut peer, network) = connect().await;
    let (subscription, _) = tokio::join!(client.subscribe("q").open(), peer.grant(Op::Subscribe));
    let mut subscription = subscription.unwrap();
    drop(peer);
    let mut peer = network.fire_accept().await;
    for _ in 0..=210 {
        peer.refuse(Op::Subscribe, ReplyCode::ResourceLocked).await;
    }
    let error = subscription.next().await.unwrap().unwrap_err().to_string();
    assert!(error.contains("still locked 105 s"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn without_heartbeats_a_confirm_waits_only_while_the_server_answers_pings() {
    let (client, mut peer, _network) = connect().await;
    let confirm = client.submit(message("slow")).await.unwrap();
    peer.published().await;
    peer.expect(Op::Ping).await;
    peer.send(&tanda_wire::firemq::session::Pong {}).await;
    tokio::time::sleep(std::time::Duration::from_hours(1)).await;
    let _next = client.submit(message("lost")).await.unwrap();
    peer.published().await;
    let error = confirm.await.unwrap_err();
    assert!(error.to_string().contains("request_timeout"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_subscription_that_would_miss_messages_ends() {
    let (client, mut peer, network) = connect().await;
    let mut subscription = declare(&client, &mut peer).await;
    drop(peer);
    let mut peer = network.fire_accept().await;
    peer.refuse(Op::DeclareExchange, ReplyCode::PreconditionFailed)
        .await;
    peer.grant_as(Op::DeclareQueue, "gen-2").await;
    peer.refuse(Op::Bind, ReplyCode::NotFound).await;
    match subscription.next().await {
        Some(Err(SubscriptionError::NotRestored { what, refusal })) => {
            assert_eq!(
                &*what,
                "the binding \"k\" of exchange \"e\" to queue \"gen-1\""
            );
            assert_eq!(refusal.code, ReplyCode::NotFound);
        }
        other => panic!("{other:?}"),
    }
    let _confirm = client.submit(message("the rest goes on")).await.unwrap();
    peer.published().await;
    assert!(client.take_async_error().is_some());
}

#[tokio::test(start_paused = true)]
async fn without_reconnect_a_disconnect_fails_all_callers() {
    let (client, mut peer, _network): (_, _, Network) =
        connect_with(builder().reconnect(ReconnectPolicy::never())).await;
    let mut subscription = declare(&client, &mut peer).await;
    let confirm = client.submit(message("lost")).await.unwrap();
    peer.published().await;
    drop(peer);
    assert!(confirm.await.unwrap_err().outcome_unknown());
    assert!(matches!(
        subscription.next().await,
        Some(Err(SubscriptionError::ConnectionLost { .. }))
    ));
    let error = client.publish(message("late")).await.unwrap_err();
    assert!(!error.outcome_unknown(), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_client_disconnects_from_a_silent_server() {
    use tanda_wire::firemq::session::Welcome;
    let (network, dial) = Network::new();
    let mut peer = network.fire_peer();
    let answering = async {
        let sent = peer.hello().await;
        assert!(matches!(sent.header(), ToServer::Hello(hello) if hello.heartbeat == 4));
        let welcome = Welcome {
            ver: 1,
            max_frame: 1_000,
            heartbeat: 4,
            ..Welcome::default()
        };
        peer.send(&welcome).await;
    };
    let connecting = builder().heartbeat_s(4).connect_through(dial);
    let (client, ()) = tokio::join!(connecting, answering);
    let client = client.unwrap();
    for _ in 0..3 {
        peer.expect(Op::Ping).await;
    }
    assert!(peer.next().await.is_none(), "8 s without a word");
    let mut peer = network.fire_accept().await;
    let _confirm = client.submit(message("next")).await.unwrap();
    peer.published().await;
}
