//! The extension with which a worker names its deliveries.

use tanda_model::{
    LeaseOwner, OwnState, QueueEvent, QueueRequest, Request, SettleQueue, SubRequest,
    SubscriptionEnd,
};
use tanda_wire::fila::control::HandshakeOk;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::{DeliveryName, HeldDelivery, Resumption};
use tanda_wire::fila::{Capabilities, ErrorCode, Opcode};

use super::{Peer, config, handshake, raw_frame};
use crate::Session;
use crate::test_cluster::view;

/// A `Consume` of the queue `q`, and an `Ack` of two of its messages.
const CONSUME: &[u8] = b"\0\x01q\0\0\0\0\0\0";
const ACK: &[u8] = b"\0\0\0\x02\0\x01qaaaaaaaaaaaaaaaa\0\x01qbbbbbbbbbbbbbbbb";

fn frame<'a>(opcode: Opcode, body: &[u8], trailer: &[impl Field<'a>]) -> Vec<u8> {
    let mut body = body.to_vec();
    trailer.iter().for_each(|it| it.write(&mut body).unwrap());
    raw_frame(opcode.to_wire(), 0, 5, &body)
}

fn resumption(worker: u64, count: usize) -> [Resumption; 1] {
    let delivery = HeldDelivery {
        message_id: [1; 16],
        epoch: 2,
        attempt_count: 4,
        redrive_count: 1,
    };
    let held = vec![delivery; count];
    let epoch = 3;
    [Resumption {
        worker,
        epoch,
        held,
    }]
}

fn names() -> [DeliveryName; 2] {
    [7, 0].map(|worker| DeliveryName {
        worker,
        epoch: 3,
        attempt_count: 4,
        redrive_count: 1,
    })
}

fn owner() -> LeaseOwner {
    let worker = 7.try_into().unwrap();
    LeaseOwner { worker, epoch: 3 }
}

fn settled_queues(peer: &mut Peer) -> Vec<SettleQueue> {
    let Request::Queue(_, QueueRequest::Settle(batch)) = peer.request() else {
        panic!("no settlement")
    };
    let names = batch.items.iter().filter_map(|it| it.queue.name());
    assert!(names.into_iter().all(|it| it.text(&batch.data) == "q"));
    batch.items.iter().map(|it| it.queue).collect()
}

#[test]
fn only_a_client_that_offers_the_capability_sees_it() {
    for offered in [Capabilities::NONE, Capabilities::RESUME] {
        let mut peer = Peer::accepted(config());
        peer.send(&handshake(1, offered));
        let answer: HandshakeOk = peer.frame().decode();
        assert_eq!(answer.server_capabilities & Capabilities::RESUME, offered);
    }
}

#[test]
fn a_subscription_names_its_owner_and_can_be_interrupted() {
    let mut peer = Peer::open_with(config(), Capabilities::RESUME);
    peer.send(&frame(Opcode::Consume, CONSUME, &resumption(7, 1)));
    let Request::Sub(sub, SubRequest::Resume(_, it)) = peer.request() else {
        panic!("no Resume")
    };
    assert_eq!(it.owner, owner());
    let held = Vec::from_iter(it.held.iter().map(|it| (it.epoch, it.attempt)));
    assert_eq!(held, [(2, SettleQueue::delivery(4, 1))]);
    let ended = QueueEvent::SubscriptionEnded(SubscriptionEnd::Interrupted);
    peer.queue_event(sub.token, ended);
    let frame = peer.frame();
    assert_eq!(frame.error().error_code, ErrorCode::NodeNotReady);
    assert_eq!(frame.error().meta("resubscribe"), Some("now"));
}

#[test]
fn each_settlement_keeps_its_delivery_when_acks_are_merged() {
    let mut peer = Peer::open_with(config(), Capabilities::RESUME);
    peer.send(&frame(Opcode::Ack, ACK, &names()).repeat(2));
    let named = settled_queues(&mut peer).into_iter().map(|it| {
        matches!(it, SettleQueue::Owned { owner: tag, attempt, .. }
            if (tag, attempt) == (owner().tag(), SettleQueue::delivery(4, 1)))
    });
    assert_eq!(Vec::from_iter(named), [true, false, true, false]);
}

#[test]
fn the_bytes_are_ignored_without_the_capability() {
    let mut peer = Peer::open();
    peer.send(&frame(Opcode::Ack, ACK, &names()));
    let queues = settled_queues(&mut peer);
    assert!(queues.iter().all(|it| matches!(it, SettleQueue::Name(_))));
    peer.send(&frame(Opcode::Consume, CONSUME, &resumption(7, 1)));
    let request = peer.request();
    assert!(matches!(request, Request::Sub(_, SubRequest::Subscribe(_))));
}

#[test]
fn a_node_without_a_cluster_version_forwards_the_names() {
    let mut peer = Peer::open_with(config(), Capabilities::RESUME);
    let cluster = view(Some(1), OwnState::Joining(String::new()));
    peer.session.on_cluster(peer.now, &cluster);
    peer.send(&frame(Opcode::Ack, ACK, &names()));
    let queues = settled_queues(&mut peer);
    assert!(
        queues
            .iter()
            .any(|it| matches!(it, SettleQueue::Owned { .. }))
    );
}

#[test]
fn wrong_names_fail_only_their_request() {
    let mut peer = Peer::open_with(config(), Capabilities::RESUME);
    let too_many = resumption(7, Resumption::HELD_MAX + 1);
    for (bytes, problem) in [
        (frame(Opcode::Ack, ACK, &names()[..1]), "malformed"),
        (frame(Opcode::Consume, CONSUME, &[7_u64]), "malformed"),
        (frame(Opcode::Consume, CONSUME, &resumption(0, 1)), "random"),
        (frame(Opcode::Consume, CONSUME, &too_many), "at most 65536"),
    ] {
        assert!(peer.expect_invalid(&bytes, 5).contains(problem));
    }
}
