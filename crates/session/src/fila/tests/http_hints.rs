//! The extension that names the leader's HTTP listener.

use tanda_model::{OwnState, PublishResult, QueueEvent, QueueId};
use tanda_wire::cursor::Reader;
use tanda_wire::fila::consume::ConsumeOk;
use tanda_wire::fila::control::HandshakeOk;
use tanda_wire::fila::enqueue::{EnqueueItem, EnqueueResult};
use tanda_wire::fila::field::Field;
use tanda_wire::fila::{Capabilities, Opcode};

use super::batches::enqueue;
use super::{Peer, config, handshake, id, raw_frame, token};
use crate::test_cluster::view;
use crate::{Actor, Session};

const BOTH: Capabilities =
    Capabilities::from_bits(Capabilities::RESUME.bits() | Capabilities::HTTP_HINTS.bits());
/// A `Consume` of the queue `q` by the worker 7, which holds no delivery.
const CONSUME: &[u8] = b"\0\x01q\0\0\0\0\0\0\0\0\0\0\0\0\0\x07\0\0\0\x01\0\0\0\0";

/// An upgraded connection to node 1.
fn upgraded(listener: &'static str, leader: u64, offered: Capabilities) -> Peer {
    let session = Peer::accepted(config()).session.at_listener(listener);
    let mut peer = Peer::of(session.upgraded(Actor::ANYONE));
    let cluster = view(Some(leader), OwnState::Current);
    peer.session.on_cluster(peer.now, &cluster);
    peer.send(&handshake(1, offered));
    let answer: HandshakeOk = peer.frame().decode();
    assert_eq!(answer.server_capabilities & BOTH, offered);
    peer.request();
    peer
}

fn hint_of_enqueue(peer: &mut Peer) -> Option<String> {
    let item = EnqueueItem {
        queue: "q",
        ..EnqueueItem::default()
    };
    peer.send(&enqueue(1, &[(item, &[][..])]));
    let token = token(&peer.request());
    let results = vec![PublishResult::Stored(id(1, 1))];
    peer.queue_event(token, QueueEvent::Published(results));
    let seen = peer.frame();
    let hints = seen.decode::<EnqueueResult<'_>>().route_hints;
    hints.first().map(|it| it.leader_addr.to_owned())
}

fn hint_of_consume(peer: &mut Peer) -> Option<String> {
    peer.send(&raw_frame(Opcode::Consume.to_wire(), 0, 5, CONSUME));
    let token = token(&peer.request());
    peer.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
    let seen = peer.frame();
    assert_eq!(seen.header.opcode, Opcode::ConsumeOk);
    let mut reader = Reader::new(&seen.body);
    ConsumeOk::read(&mut reader).unwrap();
    (reader.remaining() > 0).then(|| <&str>::read(&mut reader).unwrap().to_owned())
}

#[test]
fn hints_name_the_http_listener_of_the_same_kind_on_another_node() {
    for (listener, leader, expected) in [
        ("fila", 1, None),
        ("fila", 2, Some("n2:15672")),
        ("fila tls", 2, Some("n2:15671")),
        ("fila tls", 3, None),
    ] {
        let mut peer = upgraded(listener, leader, BOTH);
        assert_eq!(hint_of_enqueue(&mut peer).as_deref(), expected);
        assert_eq!(hint_of_consume(&mut peer).as_deref(), expected);
    }
}

#[test]
fn a_client_without_the_capability_gets_the_published_frames() {
    let mut peer = upgraded("fila", 2, Capabilities::RESUME);
    assert_eq!(hint_of_enqueue(&mut peer).as_deref(), Some("n2:5555"));
    assert_eq!(hint_of_consume(&mut peer), None);
}

#[test]
fn a_fila_listener_ignores_the_capability() {
    let mut peer = Peer::accepted(config());
    let cluster = view(Some(2), OwnState::Current);
    peer.session.on_cluster(peer.now, &cluster);
    peer.send(&handshake(1, BOTH));
    let answer: HandshakeOk = peer.frame().decode();
    assert_eq!(answer.server_capabilities & BOTH, Capabilities::RESUME);
    peer.request();
    assert_eq!(hint_of_enqueue(&mut peer).as_deref(), Some("n2:5555"));
}
