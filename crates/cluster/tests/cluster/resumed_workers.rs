//! A delivery that is lost between the nodes returns when its worker subscribes again, and one
//! that a stopping worker leaves at its node returns to the next leader.

use tanda_cluster::TrafficClass;
use tanda_model::{
    ConnId, ConnRequest, DeliveryBatch, DeliveryItem, Event, LeaseMode, LeaseOwner, QueueEvent,
    QueueRequest, ReceivedDelivery, ReplyTo, Request, Resumption, SettleBatch, SettleItem, SubId,
    SubRequest, SubscribeSpec, SubscriptionEnd,
};

use crate::client::QUEUE;
use crate::early_election::report_closed;
use crate::net::Net;
use crate::settings::with_queue;

/// The worker's host. Host 1 leads the queue.
const HOST: usize = 2;

fn resume(net: &mut Net, host: usize, epoch: u32, held: &[DeliveryItem]) -> ConnId {
    let spec = SubscribeSpec {
        queue: QUEUE.to_owned(),
        credit: Some(9),
        lease: LeaseMode::Timed,
        ..SubscribeSpec::default()
    };
    let held = held.iter().map(|it| ReceivedDelivery {
        id: it.id,
        epoch: 1,
        attempt: it.attempts,
    });
    let worker = 7.try_into().unwrap();
    let resumption = Box::new(Resumption {
        owner: LeaseOwner { worker, epoch },
        held: held.collect(),
    });
    let conn = net.send(host, |ReplyTo { conn, token }| {
        Request::Sub(SubId { conn, token }, SubRequest::Resume(spec, resumption))
    });
    let event = net.next_event(host, conn);
    let is_subscribed = matches!(event, Event::Queue(_, QueueEvent::Subscribed(..)));
    assert!(is_subscribed, "{event:?}");
    conn
}

fn next_delivery(net: &mut Net, host: usize, conn: ConnId) -> Vec<DeliveryItem> {
    match net.next_event(host, conn) {
        Event::Queue(_, QueueEvent::Delivery(batch)) => batch.items,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_lost_delivery_returns_after_a_move_a_failover_and_a_lost_session() {
    let interruptions: [fn(&mut Net); 3] =
        [|net| net.move_queue(QUEUE, 0), |net| net.crash(1), |_| {}];
    for interruption in interruptions {
        let mut net = with_queue();
        let conn = resume(&mut net, HOST, 1, &[]);
        net.publish(0, 0..1);
        let held = next_delivery(&mut net, HOST, conn);
        net.drops = Box::new(|_, to, it| to == HOST && it.class == TrafficClass::Forwarding);
        net.publish(0, 1..2);
        net.pass(100);
        interruption(&mut net);
        let ended = net.next_event(HOST, conn);
        let Event::Queue(_, QueueEvent::SubscriptionEnded(SubscriptionEnd::Interrupted)) = ended
        else {
            panic!("{ended:?}");
        };
        net.drops = Box::new(|_, _, _| false);
        net.pass(1_500);

        let conn = resume(&mut net, HOST, 2, &held);
        net.pass(500);
        assert!(net.has_answer(HOST, conn), "the lease has not ended");
        let items = next_delivery(&mut net, HOST, conn);
        assert_eq!(Vec::from_iter(items.iter().map(|it| it.attempts)), [1]);
        assert_ne!(items[0].id, held[0].id);
    }
}

/// The worker stops with a delivery at its node, whose return reaches only the next leader.
fn assert_return_uses_no_attempt(request: fn(ReplyTo, DeliveryBatch) -> Request) {
    let changes: [fn(&mut Net); 2] = [|net| net.move_queue(QUEUE, 0), |net| net.crash(1)];
    for change in changes {
        let mut net = with_queue();
        let conn = resume(&mut net, HOST, 1, &[]);
        net.publish(0, 0..1);
        let Event::Queue(_, QueueEvent::Delivery(batch)) = net.next_event(HOST, conn) else {
            panic!("no delivery");
        };
        change(&mut net);
        assert!(format!("{:?}", net.answer(HOST, conn)).contains("Interrupted"));
        net.pass(1_500);

        net.send(HOST, |reply| request(reply, batch));
        net.pass(3_000);
        let again = net.lease(0, 1_000).unwrap();
        assert_eq!(again.items[0].attempts, 1);
    }
}

#[test]
fn a_delivery_to_a_cancelled_subscription_returns_after_a_move_and_a_failover() {
    assert_return_uses_no_attempt(|reply, batch| {
        let unsent = SettleBatch {
            items: vec![SettleItem::unsent(&batch, &batch.items[0])],
            ..SettleBatch::default()
        };
        Request::Queue(reply, QueueRequest::Settle(unsent))
    });
}

#[test]
fn a_delivery_to_a_closed_connection_returns_after_a_move_and_a_failover() {
    assert_return_uses_no_attempt(|reply, batch| {
        Request::Conn(reply.conn, ConnRequest::GotUndelivered(Box::new(batch)))
    });
}

#[test]
fn a_move_interrupts_a_connected_worker_and_keeps_its_lease() {
    let mut net = with_queue();
    let conn = resume(&mut net, HOST, 1, &[]);
    net.publish(0, 0..1);
    let held = next_delivery(&mut net, HOST, conn);
    net.move_queue(QUEUE, 0);
    assert!(format!("{:?}", net.next_event(HOST, conn)).contains("Interrupted"));
    let conn = resume(&mut net, HOST, 2, &held);
    net.pass(6_000);
    assert!(!net.has_answer(HOST, conn));
}

#[test]
fn a_node_whose_link_has_closed_gets_no_lease() {
    let mut net = with_queue();
    resume(&mut net, HOST, 1, &[]);
    net.crash(HOST);
    (0..2).for_each(|host| report_closed(&mut net, host, HOST));
    net.pass(300);
    net.publish(0, 0..1);
    assert!(net.lease(0, 1_000).is_some());
}
