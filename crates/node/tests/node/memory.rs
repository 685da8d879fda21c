//! What a node does at its memory limit.

use crate::support::{CONSUMER, START, World, config, named, stored, sub};
use tanda_model::{MessageId, PublishError, PublishResult, Settlement};
use tanda_node::NodeConfig;
use tanda_wal::mem_disk::MemDisk;

const LIMIT_BYTES: u64 = 400 << 10;

#[test]
fn at_the_memory_limit_publishes_are_refused_until_memory_is_free() {
    let limited = NodeConfig {
        memory_limit_bytes: LIMIT_BYTES,
        ..config()
    };
    let mut world = World::reopened(MemDisk::new(1), START, limited);
    world.create(named("jobs"));
    let token = world.publish("jobs", &vec![vec![1; 10]; 100]);
    world.run_until_idle();
    let count = stored(&world.published(token).unwrap()).len();
    // A queue would be restricted before it reached the limit, so scripts take the memory.
    let (mut script_bytes, mut was_short) = (0, false);
    while !world.node.stats().memory_full {
        script_bytes += LIMIT_BYTES / 20;
        assert!(script_bytes <= LIMIT_BYTES, "never full");
        world.node.note_script_memory(script_bytes);
        // Memory is measured periodically.
        world.pass(200, 100);
        was_short |= world.node.memory_short() && !world.node.memory_full();
    }
    assert!(was_short, "not told before it was full");
    assert_eq!(
        world.node.stats().restrictions,
        [],
        "not the queue's memory"
    );
    assert!(world.node.memory_full());
    let refused = world.publish("jobs", &[b"too much".to_vec()]);
    world.run_until_idle();
    let answer = world.published(refused).unwrap();
    assert_eq!(answer, [PublishResult::Refused(PublishError::Storage)]);

    let consumer = sub(CONSUMER, 9);
    world.subscribe(consumer, "jobs", None);
    let mut acked = 0;
    while acked < count {
        world.run_until_idle();
        let ids: Vec<MessageId> = world.received(consumer).iter().map(|m| m.id).collect();
        assert!(!ids.is_empty(), "{acked} of {count}");
        acked += ids.len();
        let token = world.settle("jobs", &ids, Settlement::Ack);
        world.run_until_idle();
        assert!(world.settled(token).unwrap().iter().all(Result::is_ok));
    }
    assert_eq!(acked, count, "the refused one is not there");
    // The node recovers without any request.
    world.node.note_script_memory(0);
    while let Some(at) = world
        .node
        .next_deadline()
        .filter(|_| world.node.memory_short())
    {
        world.now = world.now.max(at);
        world.run();
    }
    assert!(!world.node.memory_full() && !world.node.memory_short());
    world.pass(1_000, 100);
    let token = world.publish("jobs", &[b"again".to_vec()]);
    world.run_until_idle();
    assert_eq!(stored(&world.published(token).unwrap()).len(), 1);
}
