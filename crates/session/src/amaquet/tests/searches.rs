//! Published commands whose number of steps depends on the stored data.

use tanda_model::KvReply;
use tanda_model::typed::{DataType, Detail};

use super::unavailable::{kv_event, object, operate, start};
use super::*;

/// Each search with the reply that continues it.
fn searches() -> [(Peer, KvReply); 3] {
    let queue = DataType::ReliableQueue;
    let [ack, nack] = ["ACK", "NACK"].map(|it| {
        (
            operate(it, queue, Detail::Unfinished),
            object(queue, 1, Detail::Unfinished),
        )
    });
    let (keys, cursor) = (Vec::new(), Some("1-2".into()));
    let page = KvReply::Scanned { keys, cursor };
    [ack, nack, (start("KEYS", "{}", page.clone()), page)]
}

fn answer(peer: &mut Peer, reply: KvReply) -> String {
    let event = kv_event(peer, reply);
    peer.event(event);
    peer.read().concat()
}

#[test]
fn a_search_ends_at_the_deadline() {
    for (mut peer, reply) in searches() {
        peer.pass_ms(29_999);
        assert_eq!(answer(&mut peer, reply.clone()), "");
        peer.pass_ms(1);
        assert!(answer(&mut peer, reply).contains("has reached its deadline"));
        assert!(peer.requests().is_empty());
    }
}

#[test]
fn cancel_ends_a_search() {
    for (mut peer, reply) in searches() {
        peer.say(Opcode::Cancel, 8, r#"{"request_id":7}"#);
        assert!(answer(&mut peer, reply).contains("was cancelled"));
        assert!(peer.requests().is_empty());
    }
}
