//! Which rounds the shard syncs itself. A new shard assumes a slow disk.

use std::sync::atomic::Ordering;

use tanda_model::{
    ConnId, ConnRequest, Event, MessageId, PublishResult, QueueEvent, QueueRequest, Request,
    SettleBatch, SettleItem, SettleQueue, Settlement, Span, SubId, SubRequest, VhostId,
};

use super::{Bench, CONN, pop, publishing, reply};

fn lease(bench: &Bench) -> MessageId {
    let Event::Queue(_, QueueEvent::Published(results)) = bench.publish("q") else {
        panic!("no Published")
    };
    let PublishResult::Stored(id) = results[0] else {
        panic!("{results:?}")
    };
    bench.send(pop(CONN, 0));
    bench.event();
    id
}

fn ack(ids: &[MessageId]) -> Request {
    let item = |id: &MessageId| SettleItem {
        queue: SettleQueue::Name(Span { start: 0, len: 1 }),
        id: *id,
        settlement: Settlement::Ack,
    };
    let batch = SettleBatch {
        vhost: VhostId::DEFAULT,
        data: "q".into(),
        items: ids.iter().map(item).collect(),
    };
    Request::Queue(reply(3), QueueRequest::Settle(batch))
}

const fn credit(conn: ConnId) -> Request {
    Request::Sub(SubId { conn, token: 4 }, SubRequest::Grant(1))
}

/// Whether the shard itself syncs a round that can settle two leases.
fn syncs_inline(round: fn(&[MessageId]) -> Vec<Request>) -> bool {
    let bench = Bench::start();
    bench.create("q");
    let ids = [lease(&bench), lease(&bench)];
    let before = bench.offloaded.load(Ordering::SeqCst);
    bench.send_all(round(&ids));
    bench.event();
    let after = bench.offloaded.load(Ordering::SeqCst);
    bench.stop();
    after == before
}

#[test]
fn an_ack_with_its_credit_is_synced_like_one_request() {
    assert!(syncs_inline(|ids| vec![ack(&ids[..1]), credit(CONN)]));
    assert!(syncs_inline(|ids| {
        let drained = Request::Conn(CONN, ConnRequest::Drained(0));
        vec![credit(CONN), ack(&ids[..1]), drained]
    }));
}

#[test]
fn more_work_goes_to_the_sync_thread_on_a_slow_disk() {
    assert!(!syncs_inline(|ids| vec![ack(&ids[..1]), credit(ConnId(2))]));
    assert!(!syncs_inline(|ids| vec![ack(ids), credit(CONN)]));
    assert!(!syncs_inline(|_| vec![publishing("q"), credit(CONN)]));
}
