//! Requests in transit behind one that the publish rate has refused.

use std::sync::Arc;

use tanda_model::{QuotaTable, Resource, Subject};
use tanda_wire::fila::enqueue::EnqueueItem;
use tanda_wire::fila::{Capabilities, ErrorCode, Opcode};

use super::{Peer, batches, config, handshake, raw_frame};
use crate::Session;
use crate::quota::Ledger;

fn enqueue(peer: &mut Peer, request_id: u32, queue: &str) {
    let item = EnqueueItem {
        queue,
        ..EnqueueItem::default()
    };
    peer.send(&batches::enqueue(request_id, &[(item, &[])]));
}

/// A connection with a rate of 1, whose second request has been refused a second ago.
fn refused(capabilities: Capabilities) -> Peer {
    let mut table = QuotaTable::new();
    let quota = table.entry(Subject::Vhost("/".into())).or_default();
    quota.0.insert(Resource::PublishRate, 1);
    let ledger = Arc::new(Ledger::default());
    ledger.set_table(Arc::new(table));
    let mut peer = Peer::accepted(config());
    peer.session.use_quotas(&ledger);
    peer.send(&handshake(1, capabilities));
    enqueue(&mut peer, 1, "q");
    peer.frames();
    peer.requests();
    enqueue(&mut peer, 2, "q");
    peer.pass_ms(1_000);
    peer
}

#[test]
fn a_queue_accepts_nothing_until_the_client_knows_of_the_refusal() {
    let mut peer = refused(Capabilities::RESUME);
    let [refusal, ping] = peer.frames().try_into().unwrap();
    assert_eq!(refusal.error().error_code, ErrorCode::ChannelFull);
    assert_eq!(ping.header.opcode, Opcode::Ping);
    let pong = |id| raw_frame(Opcode::Pong.to_wire(), 0, id, &[]);
    peer.send(&pong(ping.header.request_id + 1));
    enqueue(&mut peer, 3, "q");
    assert!(peer.refusal(3, ErrorCode::ChannelFull).contains("rate"));
    assert!(peer.requests().is_empty());
    peer.send(&pong(ping.header.request_id));
    enqueue(&mut peer, 4, "q");
    peer.request();
}

#[test]
fn other_queues_are_not_refused() {
    let mut peer = refused(Capabilities::RESUME);
    enqueue(&mut peer, 3, "other");
    peer.request();
}

#[test]
fn a_client_of_the_published_protocol_gets_no_ping() {
    let mut peer = refused(Capabilities::NONE);
    peer.refusal(2, ErrorCode::ChannelFull);
    enqueue(&mut peer, 3, "q");
    peer.request();
}
