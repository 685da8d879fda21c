//! The node keeps settling when disk space runs out, and frees space so that alarms clear.

use tanda_model::{
    AdminReply, AdminRequest, MessageId, PublishError, PublishResult, Settlement, VhostId,
};
use tanda_node::NodeConfig;
use tanda_wal::mem_disk::MemDisk;

use crate::support::{CONSUMER, START, World, config, crash_and_reopen_with, named, stored, sub};

const SEGMENT_BYTES: u64 = 64 << 10;

/// The server's reserve, and no snapshot by the size of the log.
fn reserved() -> NodeConfig {
    let mut config = NodeConfig {
        snapshot_bytes: 1 << 40,
        ..config()
    };
    config.log.reserve_segments = 2;
    config.log.keep_free_bytes = SEGMENT_BYTES;
    config
}

fn world() -> World {
    World::reopened(MemDisk::new(1), START, reserved())
}

fn publish(world: &mut World, queue: &str, payloads: &[Vec<u8>]) -> Vec<PublishResult> {
    let token = world.publish(queue, payloads);
    world.run_until_idle();
    world.published(token).unwrap()
}

fn publish_until_refused(world: &mut World, queue: &str) {
    let refused = [PublishResult::Refused(PublishError::Storage)];
    assert!((0..1000).any(|_| publish(world, queue, &[vec![7; 4_000]]) == refused));
}

fn delete(world: &mut World, queue: &str) {
    let token = world.admin(AdminRequest::DeleteQueue {
        vhost: VhostId::DEFAULT,
        name: queue.to_owned(),
    });
    world.run_until_idle();
    let reply = world.admin_reply(token);
    assert!(
        matches!(reply, Some(AdminReply::Deleted(Ok(_)))),
        "{reply:?}"
    );
}

/// Leaves the disk without a free byte, as another program would.
fn fill_disk(world: &World) {
    world.disk.set_capacity(Some(world.disk.used_bytes()));
}

/// Adds runtime configuration that takes about `bytes` in a snapshot.
pub(crate) fn add_state(world: &mut World, bytes: usize) {
    for number in 0..bytes / 30_000 {
        let token = world.admin(AdminRequest::SetConfig {
            key: format!("key-{number}"),
            value: "x".repeat(30_000),
        });
        world.run_until_idle();
        world.admin_reply(token).unwrap();
    }
    assert!(world.node.stats().memory_bytes > bytes as u64 / 2);
}

/// Fills the disk while 200 messages are leased; returns their ids.
fn lease_and_fill(world: &mut World) -> Vec<MessageId> {
    world.create(named("jobs"));
    world.create(named("big"));
    let ids = stored(&publish(world, "jobs", &vec![vec![1]; 200]));
    world.subscribe(sub(CONSUMER, 9), "jobs", None);
    world.run_until_idle();
    fill_disk(world);
    publish_until_refused(world, "big");
    ids
}

#[test]
fn acks_continue_on_a_full_disk_after_the_state_outgrew_its_snapshot() {
    let mut world = world();
    add_state(&mut world, 1_500_000);
    // Each ack takes a block, and all of them several times the reserve.
    for (count, id) in lease_and_fill(&mut world).into_iter().enumerate() {
        let token = world.settle("jobs", &[id], Settlement::Ack);
        world.run_until_idle();
        assert!(world.settled(token).is_some(), "no answer to ack {count}");
    }
    assert_eq!(world.node.store().snapshot_failures(), (0, None));
    delete(&mut world, "big");
    world.pass(5_000, 100);
    assert!(!world.node.storage_full());
}

#[test]
fn restarts_on_a_full_disk_do_not_use_up_the_reserve() {
    let mut world = world();
    let ids = lease_and_fill(&mut world);
    for (restart, ids) in ids.chunks(50).enumerate() {
        // The segment that the last acks left behind becomes a spare file.
        world.pass(1_000, 100);
        world = crash_and_reopen_with(world, 1, reserved());
        fill_disk(&world);
        world.pass(2_000, 100);
        for id in ids {
            let token = world.settle("jobs", &[*id], Settlement::Ack);
            world.run_until_idle();
            assert!(world.settled(token).unwrap()[0].is_ok(), "{restart}");
        }
    }
}

#[test]
fn acks_do_not_use_up_the_reserve_while_a_slow_snapshot_is_written() {
    let mut world = world();
    let mut tokens = Vec::new();
    for (count, id) in lease_and_fill(&mut world).into_iter().enumerate() {
        tokens.push(world.settle("jobs", &[id], Settlement::Ack));
        world.run();
        world.flush();
        if count % 50 == 49 {
            world.background();
        }
    }
    world.pass(5_000, 100);
    assert!(tokens.into_iter().all(|it| world.settled(it).is_some()));
}

#[test]
fn a_message_that_the_disk_cannot_hold_is_refused_and_delays_nothing() {
    let mut world = world();
    world.create(named("jobs"));
    let used = world.disk.used_bytes();
    world.disk.set_capacity(Some(used + 4 * SEGMENT_BYTES));
    let answer = publish(&mut world, "jobs", &[vec![1; 400_000]]);
    assert_eq!(answer, [PublishResult::Refused(PublishError::Storage)]);
    assert_eq!(stored(&publish(&mut world, "jobs", &[vec![1]])).len(), 1);
}

#[test]
fn a_full_disk_recovers_although_every_segment_holds_a_live_message() {
    let mut world = world();
    world.create(named("few"));
    world.create(named("many"));
    let used = world.disk.used_bytes();
    world.disk.set_capacity(Some(used + 12 * SEGMENT_BYTES));
    while !world.node.storage_full() {
        publish(&mut world, "many", &[vec![2; 10_000]]);
        publish(&mut world, "few", &[vec![1]]);
    }
    let kept = world.stats("few").counts.depth;
    delete(&mut world, "many");
    world.pass(10_000, 100);
    assert!(!world.node.storage_full());
    assert!(world.disk.used_bytes() <= used + 3 * SEGMENT_BYTES);
    assert_eq!(world.stats("few").counts.depth, kept);
}

#[test]
fn a_deleted_queue_is_freed_when_disk_space_is_low() {
    let mut world = world();
    world.create(named("other"));
    let empty = world.disk.used_bytes();
    world.create(named("jobs"));
    for _ in 0..30 {
        publish(&mut world, "jobs", &vec![vec![1]; 1000]);
    }
    world.pass(5_000, 100);
    assert!(world.disk.used_bytes() > empty + (1 << 20));
    world.node.note_disk_low(true);
    delete(&mut world, "jobs");
    world.pass(5_000, 100);
    let used = world.disk.used_bytes();
    assert!(used <= empty + SEGMENT_BYTES, "{used} > {empty}");
    let snapshot = world.node.store().published_snapshot();
    world.pass(5_000, 100);
    assert_eq!(
        world.node.store().published_snapshot(),
        snapshot,
        "it comes to rest"
    );
}

#[test]
fn the_memory_alarm_clears_after_a_message_larger_than_the_limit() {
    let limited = NodeConfig {
        memory_limit_bytes: 400 << 10,
        ..config()
    };
    let mut world = World::reopened(MemDisk::new(1), START, limited);
    world.create(named("jobs"));
    let ids = stored(&publish(&mut world, "jobs", &[vec![1; 600_000]]));
    let consumer = sub(CONSUMER, 9);
    world.subscribe(consumer, "jobs", None);
    world.pass(1_000, 100);
    assert_eq!(world.received(consumer).len(), 1);
    world.settle("jobs", &ids, Settlement::Ack);
    world.pass(1_000, 100);
    assert!(!world.node.memory_short() && !world.node.memory_full());
}
