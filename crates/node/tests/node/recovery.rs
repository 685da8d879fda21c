//! The state of a node after a crash, and the errors that prevent it from starting.

use std::cell::Cell;
use std::sync::Arc;

use crate::support::{CONSUMER, START, World, config, named, stored, sub};
use tanda_model::{
    AdminReply, AdminRequest, DeclareQueue, DeliveryDurability, Settlement, VhostId,
};
use tanda_node::{Node, OpenError, RecoveryProgress};
use tanda_wal::mem_disk::{Fault, MemDisk};
use tanda_wal::{DiskCall, Log};

#[test]
fn recovery_restores_confirmed_messages_but_not_acked_ones() {
    let mut world = World::new();
    world.create(named("jobs"));
    let token = world.publish("jobs", &[b"one".to_vec(), b"two".to_vec(), b"six".to_vec()]);
    let consumer = sub(CONSUMER, 9);
    world.subscribe(consumer, "jobs", Some(1));
    world.run_until_idle();
    let ids = stored(&world.published(token).unwrap());
    let first = world.received(consumer);
    assert_eq!(first[0].id, ids[0]);
    let token = world.settle("jobs", &[ids[0]], Settlement::Ack);
    world.run_until_idle();
    assert!(world.settled(token).unwrap()[0].is_ok());
    // Never flushed, so never confirmed.
    world.publish("jobs", &[b"never".to_vec()]);

    let mut world = crate::support::crash_and_reopen(world, 1);
    world.subscribe(consumer, "jobs", None);
    world.run_until_idle();
    let payloads: Vec<Vec<u8>> = world
        .received(consumer)
        .into_iter()
        .map(|m| m.payload)
        .collect();
    assert_eq!(payloads, [b"two".to_vec(), b"six".to_vec()]);
    assert_eq!(world.stats("jobs").counts.in_flight, 2);
}

#[test]
fn the_clock_does_not_start_before_the_newest_record() {
    let mut world = World::new();
    world.pass(50_000, 50_000);
    world.create(named("jobs"));
    let token = world.publish("jobs", &[b"one".to_vec()]);
    world.run_until_idle();
    let id = stored(&world.published(token).unwrap())[0];
    let disk = world.disk.crash();
    let mut world = World::reopened(disk, START, config());
    assert!(world.node.clock_floor() > id.enqueued_at());
    let token = world.publish("jobs", &[b"two".to_vec()]);
    world.run_until_idle();
    assert!(stored(&world.published(token).unwrap())[0] > id);
}

/// Longer than any lease, grace period or queue expiry in these tests.
const SLOW_MS: u64 = 3_600_000;

#[test]
fn a_slow_recovery_does_not_shorten_leases() {
    for durability in [DeliveryDurability::Fast, DeliveryDurability::Committed] {
        let mut world = World::new();
        let mut queue = named("jobs");
        queue.durability = durability;
        world.create(queue);
        world.publish("jobs", &[b"one".to_vec()]);
        world.subscribe(sub(CONSUMER, 9), "jobs", Some(1));
        world.run_until_idle();
        let (disk, now) = (world.disk.crash(), Cell::new(world.now));
        let slowly = &mut |_| now.set(now.get().after_ms(SLOW_MS));
        let node = Node::open_with_progress(Arc::new(disk.clone()), config(), || now.get(), slowly);
        let mut world = World::of(node.unwrap(), disk, now.get());
        world.run_until_idle();
        assert_eq!(world.stats("jobs").counts.in_flight, 1, "{durability:?}");
    }
}

#[test]
fn a_queue_counts_as_unused_only_while_the_node_is_serving() {
    let queues = |world: &mut World| {
        let token = world.admin(AdminRequest::ListQueues(VhostId::DEFAULT));
        world.run_until_idle();
        match world.admin_reply(token) {
            Some(AdminReply::Queues(all)) => all.len(),
            other => panic!("no list: {other:?}"),
        }
    };
    let mut world = World::new();
    world.admin(AdminRequest::DeclareQueue(Box::new(DeclareQueue {
        name: "jobs".to_owned(),
        durable: true,
        args: [b"\x09x-expiresI", &1_000_u32.to_be_bytes()[..]]
            .concat()
            .into(),
        ..DeclareQueue::default()
    })));
    world.run_until_idle();
    let mut world = crate::support::crash_and_reopen(world, SLOW_MS);
    world.now = world.now.after_ms(SLOW_MS);
    // Loading definitions takes longer than the queue's expiry.
    world.node.on_preparing();
    world.pass(2_500, 500);
    world.node.on_serving(world.now);
    world.pass(999, 999);
    assert_eq!(queues(&mut world), 1);
    world.pass(1, 1);
    assert_eq!(queues(&mut world), 0);
}

#[test]
fn recovery_reports_its_progress() {
    let mut world = World::new();
    world.create(named("jobs"));
    world.publish("jobs", &[vec![1; 500]]);
    world.run_until_idle();
    let disk = Arc::new(world.disk.crash());
    let mut told: Vec<RecoveryProgress> = Vec::new();
    let node = Node::open_with_progress(disk, config(), || START, &mut |p| told.push(p)).unwrap();
    let last = told.last().unwrap();
    assert!(last.records >= 2);
    assert!(last.bytes >= 500);
    assert!(last.at < node.stats().end);
}

/// A disk with a few synced and proven messages.
fn disk_with_messages() -> MemDisk {
    let mut world = World::new();
    world.create(named("jobs"));
    for _ in 0..5 {
        world.publish("jobs", &[vec![0xAB; 3_000]]);
        world.run_until_idle();
    }
    world.pass(2_000, 100);
    world.disk.crash()
}

fn open(disk: MemDisk) -> Result<Node<MemDisk>, OpenError> {
    Node::open(Arc::new(disk), config(), START)
}

#[test]
fn a_damaged_log_is_refused() {
    let disk = disk_with_messages();
    let mut damaged = 0;
    for name in disk.names() {
        let mut content = disk.content(&name).unwrap();
        if let Some(at) = content.windows(100).position(|w| w == [0xAB; 100]) {
            content[at] ^= 1;
            disk.set_content(&name, &content);
            damaged += 1;
        }
    }
    assert!(damaged > 0);
    let error = open(disk.crash()).err().unwrap();
    assert!(matches!(error, OpenError::Corrupt(_)), "{error}");
    assert!(error.to_string().contains("tanda repair"), "{error}");
}

#[test]
fn a_log_of_a_newer_build_is_refused() {
    let disk = disk_with_messages();
    for name in disk.names() {
        let mut content = disk.content(&name).unwrap();
        if content.starts_with(b"TANDALOG") {
            // Another version also has another checksum.
            (content[8], content[92]) = (99, !content[92]);
            disk.set_content(&name, &content);
        }
    }
    let error = open(disk.crash()).err().unwrap();
    assert!(matches!(error, OpenError::NewerVersion(_)), "{error}");
}

#[test]
fn an_invalid_record_fails_recovery() {
    let disk = MemDisk::new(1);
    let mut log = Log::open(
        Arc::new(disk.clone()),
        config().log,
        tanda_wal::Lsn(0),
        &mut |_, _| Ok(()),
    )
    .unwrap();
    let at = log.append(&[0xFF; 40]).unwrap();
    let outcome = log.take_flush().unwrap().run();
    log.on_flushed(outcome).unwrap();
    drop(log);
    let error = open(disk.kill()).err().unwrap();
    let OpenError::Record { at: found, problem } = &error else {
        panic!("{error}");
    };
    assert!(found.0 >= at.0);
    assert!(!problem.is_empty());
}

#[test]
fn a_log_in_use_is_refused() {
    let world = World::new();
    let error = open(world.disk.clone()).err().unwrap();
    assert!(matches!(error, OpenError::Log(_)), "{error}");
    assert_eq!(world.node.failed(), None, "who has it goes on");
}

#[test]
fn a_snapshot_whose_sync_failed_is_not_used_after_a_kill() {
    let mut world = World::new();
    world.create(named("jobs"));
    for _ in 0..5 {
        world.publish("jobs", &vec![vec![1; 1_000]; 10]);
        world.run_until_idle();
    }
    assert!(world.node.store().published_snapshot().is_none());
    world.node.store_mut().want_snapshot();
    for _ in 0..100 {
        world.now = world.now.after_ms(100);
        world.run();
        world.flush();
        let other = std::io::ErrorKind::Other;
        if let Some(job) = world.node.take_background() {
            world.disk.inject(DiskCall::Sync, 1, Fault::Fail(other));
            let outcome = job.run();
            world.node.on_background(world.now, outcome);
            break;
        }
    }
    assert_eq!(world.node.store().snapshot_failures().0, 1);
    // The snapshot is readable, but no sync will ever make it durable.
    let (disk, now) = (world.disk.kill(), world.now);
    drop(world);
    let mut world = World::reopened(disk, now, config());
    assert_eq!(world.node.store().published_snapshot(), None);
    assert_eq!(world.stats("jobs").counts.depth, 50);
}
