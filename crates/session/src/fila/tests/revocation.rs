//! In-flight deliveries when an API key or permission is revoked.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

use tanda_model::{
    ConnRequest, DeliveryBatch, MessageId, Permission, QueueEvent, QueueId, QueueRequest, Request,
    Settlement, SubRequest,
};
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::control::Ping;
use tanda_wire::fila::frame::FrameHeader;
use tanda_wire::fila::{ErrorCode, Opcode};

use super::authentication::{open_as, worker};
use super::{deliveries, parse};
use crate::Session;

#[test]
fn a_revocation_ends_subscriptions_and_deliveries_at_once() {
    let (mut keys, id) = worker();
    let mut peer = open_as("worker", &keys.table());
    let live = peer.subscribe(7);
    // An unwritten delivery, queued behind a reply.
    peer.call(5, &Ping {});
    peer.queue_event(live, QueueEvent::Delivery(deliveries(&[b"never", b"seen"])));
    peer.call(6, &Ping {});
    // A subscription that the engine has not answered.
    let consume = Consume {
        queue: "q2",
        ..Consume::default()
    };
    peer.call(8, &consume);
    let Request::Sub(wanted, SubRequest::Subscribe(_)) = peer.request() else {
        panic!("no Subscribe")
    };
    keys.revoke(&id);
    peer.session.on_keys(peer.now, &keys.table());
    peer.session.assert_invariants();
    let requests = peer.requests();
    assert_eq!(ended(&requests), [live, wanted.token]);
    let batch = deliveries(&[b"never", b"seen"]);
    assert_eq!(drained(&requests), batch.budget_bytes());
    assert_eq!(returned(&requests), unsent(&batch));
    let frames = peer.frames();
    let heads: Vec<_> = frames.iter().map(|frame| frame.header).collect();
    let expected = [(Opcode::Pong, 5), (Opcode::Pong, 6), (Opcode::Error, 7)];
    assert_eq!(
        heads,
        expected.map(|(opcode, id)| FrameHeader::new(opcode, id))
    );
    assert_eq!(frames[2].error().error_code, ErrorCode::Unauthorized);
    // In-flight deliveries are requeued, as are late ones.
    let late = deliveries(&[b"late"]);
    peer.queue_event(live, QueueEvent::Delivery(late.clone()));
    assert!(peer.frames().is_empty());
    assert_eq!(returned(&peer.requests()), unsent(&late));
    peer.queue_event(wanted.token, QueueEvent::Subscribed(1, QueueId(1)));
    peer.refusal(8, ErrorCode::Unauthorized);
}

#[test]
fn unsent_deliveries_do_not_outlast_the_lease_of_their_node() {
    // The lease continues, ends, or returns before the connection has noticed its end.
    for (start_ms, end_ms, is_sent) in [(0, 9, true), (0, 3, false), (4, 9, false)] {
        let mut peer = open_as("worker", &worker().0.table());
        let (live, batch) = (peer.subscribe(7), deliveries(&[b"a", b"b"]));
        peer.queue_event(live, QueueEvent::Delivery(batch.clone()));
        let (now, mut guard) = (peer.now, crate::LeaseGuard::default());
        assert!(guard.check(now, &(now..now.after_ms(3)), &mut peer.session));
        let lease = now.after_ms(start_ms)..now.after_ms(end_ms);
        assert!(guard.check(now.after_ms(5), &lease, &mut peer.session));
        assert_eq!(peer.session.has_unsent_deliveries(), is_sent);
        if !is_sent {
            assert_eq!(returned(&peer.requests()), unsent(&batch));
            peer.refusal(7, ErrorCode::NodeNotReady);
        }
    }
}

/// Only forbidden deliveries are withdrawn; the frames around them stay intact.
#[test]
fn revoking_a_permission_withdraws_its_deliveries() {
    let (mut keys, id) = worker();
    let mut peer = open_as("worker", &keys.table());
    let (lost, kept) = (peer.subscribe_to(7, "q"), peer.subscribe_to(8, "q2"));
    let of = |queue: &str, payload: &[u8]| DeliveryBatch {
        queue: queue.into(),
        consumer: 3,
        ..deliveries(&[payload])
    };
    // The first delivery is partly written, so it must be completed.
    let begun = of("q", b"begun");
    peer.queue_event(lost, QueueEvent::Delivery(begun));
    let head = peer.session.output().split_to(9);
    peer.session.on_written(head.len());
    let gone = [of("q", b"one"), of("q", b"two")];
    let stays = of("q2", b"stays");
    for (token, batch) in [(lost, &gone[0]), (kept, &stays), (lost, &gone[1])] {
        let batch = batch.clone();
        peer.queue_event(token, QueueEvent::Delivery(batch));
    }
    peer.call(5, &Ping {});
    peer.requests();
    keys.set_acl(&id, &[(Permission::Consume, "q2")]);
    peer.session.on_keys(peer.now, &keys.table());
    peer.session.assert_invariants();
    let requests = peer.requests();
    assert_eq!(ended(&requests), [lost]);
    assert_eq!(returned(&requests), gone.each_ref().map(unsent).concat());
    let rest = peer.session.output().split();
    peer.session.on_written(rest.len());
    peer.session.assert_invariants();
    let frames = parse(&[&*head, &*rest].concat());
    let heads: Vec<_> = frames.iter().map(|frame| frame.header).collect();
    let expected = [
        (Opcode::Delivery, 7),
        (Opcode::Delivery, 8),
        (Opcode::Pong, 5),
        (Opcode::Error, 7),
    ];
    assert_eq!(
        heads,
        expected.map(|(opcode, id)| FrameHeader::new(opcode, id))
    );
    assert_eq!(frames[3].error().error_code, ErrorCode::Forbidden);
}

/// The tokens of the unsubscribe requests.
fn ended(requests: &[Request]) -> Vec<u32> {
    let ended = requests.iter().filter_map(|request| match request {
        Request::Sub(sub, SubRequest::Unsubscribe(_)) => Some(sub.token),
        _ => None,
    });
    ended.collect()
}

/// Total bytes reported as drained.
fn drained(requests: &[Request]) -> u64 {
    let drained = requests.iter().map(|request| match request {
        Request::Conn(_, ConnRequest::Drained(bytes)) => *bytes,
        _ => 0,
    });
    drained.sum()
}

/// The settlements sent to the engine.
fn returned(requests: &[Request]) -> Vec<(MessageId, Settlement)> {
    let settled = requests.iter().filter_map(|request| match request {
        Request::Queue(_, QueueRequest::Settle(batch)) => Some(batch),
        _ => None,
    });
    let items = settled.flat_map(|batch| &batch.items);
    let items = items.map(|item| (item.id, item.settlement));
    items.collect()
}

/// The expected settlements for an unsent batch.
fn unsent(batch: &DeliveryBatch) -> Vec<(MessageId, Settlement)> {
    let items = batch.items.iter().map(|item| {
        let settlement = Settlement::Unsent {
            consumer: batch.consumer,
            deliveries: item.deliveries,
            redrives: item.redrives,
        };
        (item.id, settlement)
    });
    items.collect()
}
