//! The outcome of requests when a session ends, and flow control.

use tanda_model::{
    AdminReply, ConnRequest, Event, Held, PublishBatch, QueueRequest, Request, SettleBatch,
    SettleItem, SettleQueue, Settlement, Span, SubRequest, Take,
};

use crate::cluster::{Client, Cluster};
use crate::requests::{batch_of, consumer, held, message, payload, pop, push, queue};

pub(crate) const NOTHING: [&str; 0] = [];

/// A cluster with the queue "q", and a client on a follower.
pub(crate) fn with_queue() -> (Cluster, Client) {
    let mut it = Cluster::new(1);
    let client = it.connect(1);
    assert_eq!(it.ask(client, client.declare(1, queue("q"))), ["0 ready"]);
    (it, client)
}

pub(crate) const fn leased(wait_ms: u64) -> Take {
    Take::Leased {
        max: 1,
        lease_ms: Some(60_000),
        wait_ms,
    }
}

#[test]
fn every_node_learns_the_delayed_messages_of_a_declared_queue() {
    let (mut it, c) = with_queue();
    it.fill("q", &["now"]);
    let mut later = message("", "q", "later");
    later.items[0].delay_ms = 86_400_000;
    assert_eq!(it.ask(c, c.publish(2, later)), ["published"]);
    for node in [0, 1] {
        let client = it.connect(node);
        let events = it.call(client, client.declare(3, queue("q")));
        let [Event::Admin { reply, .. }] = events.as_slice() else {
            panic!("{events:?}")
        };
        let AdminReply::QueueDeclared(Ok(declared)) = &**reply else {
            panic!("{reply:?}")
        };
        assert_eq!((declared.messages, declared.delayed), (2, 1), "{node}");
    }
}

#[test]
fn requests_wait_five_seconds_for_a_leader() {
    let (mut it, c) = with_queue();
    it.crash();
    it.step();
    it.send(c, c.publish(2, message("", "q", "a")));
    it.wait(4_000);
    it.elect(2);
    it.settle();
    assert_eq!(it.seen(c), ["published"]);

    it.crash();
    it.step();
    it.send(c, c.publish(3, message("", "q", "b")));
    it.wait(4_900);
    assert_eq!(it.seen(c), NOTHING);
    it.wait(200);
    assert_eq!(it.seen(c), ["3 NotExecuted"]);
    it.send(c, c.publish(4, message("", "q", "c")));
    it.step();
    assert_eq!(it.seen(c), ["4 NotExecuted"]);
    it.elect(0);
    it.step();
    assert_eq!(it.probe("q"), "1 ready");
}

#[test]
fn only_harmless_requests_are_resent_and_they_keep_their_order() {
    let (mut it, c) = with_queue();
    it.is_stalled = true;
    let unconfirmed = PublishBatch {
        confirm: false,
        ..message("", "q", "a")
    };
    it.send(c, c.publish(2, unconfirmed));
    it.send(c, c.declare(3, queue("r")));
    it.send(c, c.subscribe(4, consumer("r", Some(0))));
    it.send(c, Request::Sub(c.sub(4), SubRequest::Grant(1)));
    it.send(c, c.kv(5, push("x")));
    it.send(c, c.subscribe(6, consumer("r", None)));
    it.send(
        c,
        Request::Sub(c.sub(6), SubRequest::Unsubscribe(Held::Keep)),
    );
    it.settle();
    it.is_stalled = false;
    it.fail_over(2);
    let expected = [
        "2 Unknown",
        "5 Unknown",
        "0 ready",
        "subscribed",
        "subscribed",
    ];
    assert_eq!(it.seen(c), expected);
    it.fill("r", &["b", "c"]);
    assert_eq!(it.seen(c), ["b"]);
}

#[test]
fn a_late_reply_does_not_reach_the_next_session() {
    let (mut it, c) = with_queue();
    assert_eq!(it.ask(c, c.kv(2, push("x"))), ["Ok(Count(1))"]);
    it.is_stalled = true;
    assert_eq!(it.ask(c, c.kv(2, pop(0))), NOTHING);
    it.is_cut[1] = true;
    it.wait(2_500);
    assert_eq!(it.seen(c), ["2 Unknown"]);
    it.is_cut[1] = false;
    it.wait(300);
    it.is_stalled = false;
    it.settle();
    assert_eq!(it.seen(c), NOTHING);
    assert_eq!(it.ask(c, c.kv(2, pop(0))), ["x"], "the item was returned");
}

#[test]
fn an_ack_whose_reply_was_lost_has_an_unknown_outcome() {
    let (mut it, c) = with_queue();
    it.fill("q", &["a"]);
    let got = it.call(c, c.fetch(2, "q", leased(0)));
    let batch = SettleBatch {
        data: "q".into(),
        items: vec![SettleItem {
            queue: SettleQueue::Name(Span { start: 0, len: 1 }),
            id: batch_of(&got[0]).unwrap().items[0].id,
            settlement: Settlement::Ack,
        }],
        ..SettleBatch::default()
    };
    it.send(c, Request::Queue(c.reply(3), QueueRequest::Settle(batch)));
    it.wait(20);
    it.is_cut[1] = true;
    it.settle();
    it.is_cut[1] = false;
    it.wait(500);
    assert_eq!(it.seen(c), ["3 Unknown"]);
}

#[test]
fn a_release_whose_reply_was_lost_cannot_take_the_next_delivery() {
    let (mut it, c) = with_queue();
    let other = it.connect(2);
    it.fill("q", &["a"]);
    let got = it.call(c, c.fetch(2, "q", Take::default()));
    let batch = batch_of(&got[0]).unwrap();
    it.call(other, other.subscribe(1, consumer("q", None)));
    it.send(
        c,
        c.settle(3, vec![held(batch, &batch.items[0], Settlement::Release)]),
    );
    it.wait(20);
    it.is_cut[1] = true;
    it.settle();
    let again = it.take_events(other);
    let again = batch_of(&again[0]).unwrap();
    assert_eq!(again.items[0].deliveries, batch.items[0].deliveries);
    it.is_cut[1] = false;
    it.fail_over(1);
    assert_eq!(it.seen(c), ["settled 0 of 1"]);
    let ack = other.settle(2, vec![held(again, &again.items[0], Settlement::Ack)]);
    assert_eq!(it.ask(other, ack), ["settled 1 of 1"]);
}

#[test]
fn a_resent_settlement_cannot_end_a_later_lease_of_the_same_consumer() {
    for how in [
        Settlement::Requeue,
        Settlement::Release,
        Settlement::Nack { requeue: true },
    ] {
        let (mut it, c) = with_queue();
        it.fill("q", &["a", "b"]);
        let got = it.call(c, c.fetch(2, "q", Take::default()));
        it.call(c, c.fetch(2, "q", Take::default()));
        let batch = batch_of(&got[0]).unwrap();
        // When the get is resent, it finds the message that the settlement has requeued.
        it.send(c, c.fetch(3, "q", Take::default()));
        it.send(c, c.settle(4, vec![held(batch, &batch.items[0], how)]));
        it.wait(20);
        it.is_cut[1] = true;
        it.settle();
        it.is_cut[1] = false;
        it.wait(500);
        assert_eq!(it.seen(c)[1], "settled 0 of 1");
        assert_eq!(it.probe("q"), "0 ready");
    }
}

#[test]
fn blocked_requests_continue_after_a_handover_and_keep_their_deadlines() {
    let (mut it, c) = with_queue();
    let (d, local) = (it.connect(2), it.connect(0));
    it.send(c, c.fetch(2, "q", leased(60_000)));
    it.send(d, d.kv(2, pop(60_000)));
    it.wait(100);
    it.send(local, local.kv(2, pop(3_000)));
    it.wait(2_000);
    it.hand_over(1);
    it.wait(1_100);
    assert_eq!(it.seen(local), ["Err(TimedOut)"]);
    it.fill("q", &["a"]);
    it.call(local, local.kv(3, push("x")));
    assert_eq!([it.seen(c), it.seen(d)], [["a"], ["x"]]);
}

#[test]
fn a_cancelled_wait_stays_cancelled() {
    let (mut it, c) = with_queue();
    it.call(c, c.fetch(2, "q", leased(60_000)));
    it.is_cut[1] = true;
    it.call(c, Request::Conn(c.conn, ConnRequest::CancelWait(2)));
    it.is_cut[1] = false;
    it.fail_over(2);
    assert_eq!(it.seen(c), ["empty"]);
}

#[test]
fn what_was_popped_for_a_closed_connection_is_returned() {
    let (mut it, c) = with_queue();
    it.fill("q", &["a"]);
    it.call(c, c.kv(2, push("x")));
    it.send(c, c.kv(3, pop(0)));
    it.send(c, c.fetch(4, "q", leased(0)));
    it.step();
    assert_eq!(it.ask(c, c.disconnect()), NOTHING);
    let d = it.connect(2);
    assert_eq!(it.ask(d, d.kv(1, pop(0))), ["x"]);
    assert_eq!(it.ask(d, d.fetch(2, "q", leased(0))), ["a"]);
}

#[test]
fn a_session_survives_a_message_that_takes_seconds_to_arrive() {
    let (mut it, c) = with_queue();
    let large = "x".repeat(5 << 20);
    it.call(c, c.subscribe(2, consumer("q", None)));
    it.send(c, c.publish(3, message("", "q", &large)));
    let mut events = Vec::new();
    let began = it.now;
    while events.len() < 2 {
        it.packets_max = 0;
        it.wait(150);
        it.packets_max = 1;
        it.step();
        events.extend(it.take_events(c));
        assert!(began.until(it.now) < 60_000, "{} events", events.len());
    }
    assert!(began.until(it.now) > 5_000);
    let batch = batch_of(&events[1]).unwrap();
    assert!(payload(batch, &batch.items[0]) == large);
}

#[test]
fn a_stalled_leader_congests_the_forwarders_and_then_serves_them_in_turn() {
    let (mut it, c) = with_queue();
    let (local, now) = (it.connect(0), it.now);
    it.settle();
    let (batch, mut sent) = (message("", "q", &"x".repeat(100 << 10)), [0, 0]);
    let gateway = &mut it.lead.as_mut().unwrap().gateway;
    for client in [local, c] {
        let forwarder = &mut it.forwarders[client.node];
        while !forwarder.is_congested() {
            forwarder.on_request(now, client.publish(2, batch.clone()));
            sent[client.node] += 1;
            while let Some((_, packet)) = forwarder.take_upstream() {
                gateway.on_upstream(now, crate::cluster::node_id(client.node), packet);
            }
        }
        assert!(!forwarder.is_idle());
    }
    assert!(sent.iter().all(|it| (100..140).contains(it)), "{sent:?}");
    let nodes: Vec<_> = (0..20)
        .map(|_| {
            let conn = gateway.next_request().unwrap().conn().unwrap();
            gateway.origin_of(conn).unwrap().0
        })
        .collect();
    assert!(nodes.windows(2).all(|it| it[0] != it[1]), "{nodes:?}");
    it.wait(1_000);
    assert!(it.forwarders.iter().all(tanda_forward::Forwarder::is_idle));
}

#[test]
fn replayed_packets_are_ignored() {
    let mut it = Cluster::new(1);
    let c = it.connect(1);
    it.send(c, c.declare(1, queue("q")));
    it.send(c, c.publish(2, message("", "q", "a")));
    let mut packets = Vec::new();
    for _ in 0..10 {
        it.step();
        packets.extend(it.network.clone());
    }
    assert_eq!(it.seen(c), ["0 ready", "published"]);
    for ends_session in [false, true] {
        it.is_cut[1] = ends_session;
        it.wait(2_500);
        it.is_cut[1] = false;
        it.wait(300);
        it.send(c, c.kv(3, pop(500)));
        it.settle();
        it.network.extend(packets.clone());
        it.wait(600);
        assert_eq!(it.seen(c), ["Err(TimedOut)"]);
        assert_eq!(it.probe("q"), "1 ready");
    }
}
