//! Contents that are larger than the log's caches.

use tanda_model::{PublishTarget, QueueId, QueueRequest, ReplyTo, Request, SettleBatch};

use crate::support::{
    CONSUMER, OTHER, PRODUCER, World, crash_and_reopen, named, publish_batch, span, sub,
};

const MIB: usize = 1 << 20;

fn payloads() -> Vec<Vec<u8>> {
    let large = |byte| vec![byte; MIB];
    vec![b"first".to_vec(), large(1), large(2), b"last".to_vec()]
}

#[test]
fn deliveries_of_a_large_content_share_one_counted_buffer() {
    let mut world = World::new();
    world.create(named("a"));
    world.create(named("b"));
    let mut batch = publish_batch("a", &[vec![7; MIB]]);
    batch.routes = [1, 3].map(QueueId).into();
    batch.items[0].target = PublishTarget::Queues(span(0, 2));
    let (conn, token) = (PRODUCER, 900);
    world.handle(Request::Queue(
        ReplyTo { conn, token },
        QueueRequest::Publish(batch),
    ));
    world.run_until_idle();
    let mut world = crash_and_reopen(world, 1);
    let before = world.node.stats().memory_bytes;

    let subs = [(sub(CONSUMER, 1), "a"), (sub(OTHER, 1), "b")];
    for (sub, queue) in subs {
        world.subscribe(sub, queue, None);
        world.run_until_idle();
    }
    let sending = world.node.stats().memory_bytes - before;
    assert!(
        (MIB as u64..MIB as u64 * 5 / 4).contains(&sending),
        "{sending}"
    );
    let [a, b] = subs.map(|(sub, _)| world.deliveries(sub).remove(0));
    let (a, b) = (a.content(&a.items[0]), b.content(&b.items[0]));
    assert_eq!(a.as_ptr(), b.as_ptr());
    assert!(a[6..] == vec![7; MIB]);
    assert!(world.node.stats().memory_bytes < before + MIB as u64 / 4);
}

#[test]
fn large_and_small_contents_of_one_request_keep_their_bytes_and_order() {
    for is_transaction in [false, true] {
        let mut world = World::new();
        world.create(named("jobs"));
        let batch = publish_batch("jobs", &payloads());
        let request = match is_transaction {
            true => QueueRequest::Transaction(batch, SettleBatch::default()),
            false => QueueRequest::Publish(batch),
        };
        let (conn, token) = (PRODUCER, 900);
        world.handle(Request::Queue(ReplyTo { conn, token }, request));
        // Before and after a restart, which ends the leases.
        for _ in 0..2 {
            let consumer = sub(CONSUMER, 1);
            world.subscribe(consumer, "jobs", None);
            let mut received = Vec::new();
            for _ in 0..4 {
                world.run_until_idle();
                received.extend(world.received(consumer).into_iter().map(|it| it.payload));
            }
            assert!(received == payloads());
            world = crash_and_reopen(world, 1);
            world.pass(120_000, 30_000);
        }
    }
}
