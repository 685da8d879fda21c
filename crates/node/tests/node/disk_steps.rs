//! A crash at every disk call of a backup, a restore, a snapshot and the freeing of segments.

use std::sync::Arc;

use tanda_model::{MessageId, Millis, Settlement};
use tanda_node::{Node, NodeConfig, OpenError, Restore, RestoreError};
use tanda_wal::mem_disk::MemDisk;

use crate::node::backup::{ack, numbers, rest_of, restored, send, small};
use crate::node::salvage::copy_of;
use crate::support::{CONSUMER, START, World, config, named, stored, sub};

/// Returns all records of a backup, if it succeeds.
fn backup_of(world: &mut World) -> Option<Vec<Vec<u8>>> {
    world.node.store_mut().begin_backup().ok()?;
    world.pass(1_000, 100);
    let mut source = world.node.store_mut().take_backup()?.ok()?;
    rest_of(&mut source).ok()
}

#[test]
fn power_lost_at_any_disk_call_of_a_backup_costs_nothing() {
    let (mut steps, mut made) = (0, 0);
    for operations in 0.. {
        let mut world = World::reopened(MemDisk::new(operations), START, small());
        world.create(named("q"));
        send(&mut world, 0..120);
        assert_eq!(ack(&mut world, 1, 20).len(), 20);
        world.disk.crash_after(operations);
        let records = backup_of(&mut world);
        let was_down = world.disk.is_down();
        assert!(records.is_some() || was_down);
        let disk = world.disk.restart();
        drop(world);
        let mut world = World::reopened(disk, START.after_ms(1_000_000), small());
        let left = numbers(&ack(&mut world, 2, 10_000));
        assert_eq!(left, (20..120).collect::<Vec<_>>(), "after {operations}");
        if let Some(records) = records {
            let found = numbers(&ack(&mut restored(&records), 1, 10_000));
            assert_eq!(found, (20..120).collect::<Vec<_>>(), "after {operations}");
            made += 1;
        }
        if !was_down {
            break;
        }
        steps += 1;
    }
    assert!(steps > 10 && made > 0, "{steps} steps, {made} backups");
}

fn restore(disk: &MemDisk, records: &[Vec<u8>]) -> Result<(), RestoreError> {
    let mut log = Restore::begin(Arc::new(disk.clone()), small().log)?;
    for record in records {
        log.push(record)?;
    }
    log.finish()
}

#[test]
fn a_finished_restore_is_complete_and_an_unfinished_one_is_not_used() {
    let mut world = World::reopened(MemDisk::new(1), START, small());
    world.create(named("q"));
    send(&mut world, 0..120);
    let records = backup_of(&mut world).unwrap();
    let check = |disk: MemDisk| {
        let mut world = World::reopened(disk, START.after_ms(1_000_000), small());
        let found = numbers(&ack(&mut world, 1, 10_000));
        assert_eq!(found, (0..120).collect::<Vec<_>>());
    };
    let (mut parts, mut ended) = (0, 0);
    for seed in 0..4 {
        for operations in 0.. {
            let disk = MemDisk::new(seed);
            disk.crash_after(operations);
            let outcome = restore(&disk, &records);
            let was_down = disk.is_down();
            let disk = disk.restart();
            if outcome.is_ok() {
                check(disk);
                ended += 1;
            } else {
                // A second restore into that directory either finds a log or starts over.
                match restore(&disk, &records) {
                    Ok(()) => check(disk.crash()),
                    Err(RestoreError::NotEmpty) => parts += 1,
                    Err(error) => panic!("after {operations}: {error}"),
                }
            }
            if !was_down {
                break;
            }
        }
    }
    assert!(parts > 0 && ended >= 4, "{parts} parts, {ended} ended");
}

#[test]
fn recovery_syncs_its_snapshot_before_depending_on_it() {
    let mut unsynced = 0;
    for seed in 0..16 {
        for operations in 0.. {
            let mut world = World::reopened(MemDisk::new(seed), START, config());
            world.create(named("jobs"));
            for _ in 0..5 {
                world.publish("jobs", &vec![vec![1; 1_000]; 10]);
                world.run_until_idle();
            }
            world.node.store_mut().want_snapshot();
            let job = loop {
                world.now = world.now.after_ms(100);
                world.run();
                world.flush();
                if let Some(job) = world.node.take_background() {
                    break job;
                }
            };
            world.disk.crash_after(operations);
            let _outcome = job.run();
            let was_down = world.disk.is_down();
            // The process is killed during the snapshot, but the machine stays up.
            let (disk, now) = (world.disk.kill(), world.now);
            drop(world);
            let mut world = World::reopened(disk, now, config());
            let used = world.node.store().published_snapshot().is_some();
            unsynced += u32::from(was_down && used);
            // The log claims a start, then the power is lost.
            world.publish("jobs", &[vec![2; 1_000]]);
            world.run_until_idle();
            let (disk, now) = (world.disk.crash(), world.now);
            drop(world);
            let mut world = World::reopened(disk, now, config());
            assert_eq!(world.stats("jobs").counts.depth, 51, "{seed}, {operations}");
            if !was_down {
                break;
            }
        }
    }
    assert!(
        unsynced > 0,
        "no snapshot was used that had not been synced"
    );
}

#[test]
fn a_snapshot_that_recovery_could_not_read_is_never_used_later() {
    let mut world = World::reopened(MemDisk::new(1), START, config());
    world.create(named("jobs"));
    world.publish("jobs", &vec![vec![1; 1_000]; 10]);
    world.run_until_idle();
    world.node.store_mut().want_snapshot();
    let job = loop {
        world.now = world.now.after_ms(100);
        world.run();
        world.flush();
        if let Some(job) = world.node.take_background() {
            break job;
        }
    };
    // The snapshot is complete, but the process is killed before the log records it.
    let _outcome = job.run();
    let (disk, now) = (world.disk.kill(), world.now);
    drop(world);
    disk.rot("snapshot-a", 30);
    let mut world = World::reopened(disk, now, config());
    assert!(world.node.store().published_snapshot().is_none());
    // This process frees data that the snapshot may reference.
    world.publish("jobs", &[vec![2; 1_000]]);
    world.run_until_idle();
    world.disk.mend();
    let (disk, now) = (world.disk.kill(), world.now);
    drop(world);
    let mut world = World::reopened(disk, now, config());
    assert!(world.node.store().published_snapshot().is_none());
    assert_eq!(world.stats("jobs").counts.depth, 11);
}

#[test]
fn recovery_requires_the_snapshot_that_the_log_depends_on() {
    let mut world = World::reopened(MemDisk::new(1), START, config());
    world.create(named("jobs"));
    for round in 1..=2 {
        for _ in 0..30 {
            let token = world.publish("jobs", &vec![vec![1; 1_000]; 10]);
            world.run_until_idle();
            assert_eq!(stored(&world.published(token).unwrap()).len(), 10);
        }
        world.node.store_mut().want_snapshot();
        world.pass(2_000, 100);
        assert!(world.node.store().published_snapshot().unwrap().sequence >= round);
    }
    let disk = world.disk.crash();
    drop(world);
    for name in ["snapshot-a", "snapshot-b"] {
        let damaged = MemDisk::new(1);
        for name in disk.names() {
            damaged.set_content(&name, &disk.content(&name).unwrap());
        }
        damaged.damage(name, 30);
        let opened = Node::open(Arc::new(damaged), config(), START.after_ms(1_000_000));
        match opened.map(drop) {
            // The older one is not needed.
            Ok(()) => {}
            Err(error @ OpenError::Snapshot { .. }) => {
                let error = error.to_string();
                assert!(error.contains("snapshot"), "{error}");
                assert!(error.contains(&format!("{name} is invalid")), "{error}");
                return;
            }
            Err(error) => panic!("{error}"),
        }
    }
    panic!("neither of the two is needed");
}

#[test]
fn an_io_error_in_recovery_is_not_reported_as_corruption() {
    let mut world = World::reopened(MemDisk::new(1), START, small());
    world.create(named("q"));
    send(&mut world, 0..120);
    world.node.store_mut().want_snapshot();
    world.pass(2_000, 100);
    assert!(world.node.store().published_snapshot().is_some() && world.node.stats().pages > 5);
    // Pages of the snapshot are loaded, so recovery has to read them.
    assert_eq!(ack(&mut world, 1, 60).len(), 60);
    let (disk, now) = (world.disk.crash(), world.now);
    drop(world);
    for operations in 0.. {
        let copy = copy_of(&disk, None);
        copy.crash_after(operations);
        match Node::open(Arc::new(copy), small(), now) {
            Ok(_) => {
                assert!(operations > 20, "{operations} operations");
                return;
            }
            Err(OpenError::Log(tanda_wal::OpenError::Disk(_))) => {}
            Err(error) => panic!("after {operations}: {error}"),
        }
    }
}

/// Takes snapshots only on request.
fn no_snapshots() -> NodeConfig {
    NodeConfig {
        snapshot_bytes: 64 << 20,
        ..config()
    }
}

/// A log of several segments and a complete snapshot that a kill kept the log from recording. Only
/// the last ten messages of the first segments are still needed.
fn with_unnamed_snapshot(seed: u64) -> (MemDisk, Millis) {
    let mut world = World::reopened(MemDisk::new(seed), START, no_snapshots());
    world.create(named("q"));
    for _ in 0..30 {
        world.publish("q", &vec![vec![1; 1_000]; 10]);
        world.run_until_idle();
    }
    world.node.store_mut().want_snapshot();
    let job = loop {
        world.now = world.now.after_ms(100);
        world.run();
        world.flush();
        if let Some(job) = world.node.take_background() {
            break job;
        }
    };
    let _outcome = job.run();
    (world.disk.kill(), world.now)
}

#[test]
fn a_recovered_snapshot_is_required_once_segments_are_freed() {
    let (mut steps, mut refused) = (0, 0);
    for operations in 0.. {
        let (disk, now) = with_unnamed_snapshot(operations);
        disk.crash_after(operations);
        if let Ok(node) = Node::open(Arc::new(disk.clone()), no_snapshots(), now) {
            let mut world = World::of(node, disk.clone(), now);
            assert!(world.node.store().published_snapshot().is_some());
            // Acking all messages frees their segments.
            let left = ack(&mut world, 1, 300).len();
            assert!(left == 300 || disk.is_down());
            world.publish("q", &vec![vec![2; 1_000]; 10]);
            world.pass(3_000, 100);
        }
        let was_down = disk.is_down();
        let disk = disk.crash();
        let mut world = World::reopened(
            copy_of(&disk, None),
            now.after_ms(1_000_000),
            no_snapshots(),
        );
        let expected = world.stats("q").counts.depth;
        disk.damage("snapshot-a", 30);
        match Node::open(
            Arc::new(disk.clone()),
            no_snapshots(),
            now.after_ms(1_000_000),
        ) {
            Ok(node) => {
                let mut world = World::of(node, disk, now.after_ms(1_000_000));
                assert_eq!(world.stats("q").counts.depth, expected, "{operations}");
            }
            Err(OpenError::Snapshot { .. }) => refused += 1,
            Err(error) => panic!("{operations}: {error}"),
        }
        if !was_down {
            break;
        }
        steps += 1;
    }
    assert!(
        steps > 10 && refused > 0,
        "{steps} steps, {refused} refused"
    );
}

/// Leases enough messages to fill several segments and returns their IDs.
fn leased(world: &mut World) -> Vec<MessageId> {
    world.create(named("jobs"));
    let consumer = sub(CONSUMER, 9);
    world.subscribe(consumer, "jobs", None);
    let mut ids = Vec::new();
    for _ in 0..12 {
        let token = world.publish("jobs", &vec![vec![7; 20_000]; 1]);
        world.run_until_idle();
        ids.extend(stored(&world.published(token).unwrap()));
    }
    world.node.store_mut().want_snapshot();
    world.pass(3_000, 100);
    assert_eq!(world.received(consumer).len(), 12);
    ids
}

#[test]
fn a_segment_is_freed_only_after_its_last_ack_is_durable() {
    let (mut steps, mut kept) = (0, 0);
    for operations in 0.. {
        let mut world = World::reopened(MemDisk::new(operations), START, config());
        let ids = leased(&mut world);
        // Ack all but one message of the first segments, which schedules a sweep.
        world.settle("jobs", &ids[..3], Settlement::Ack);
        world.run();
        let job = world.node.take_flush().unwrap();
        // Before that is durable, ack messages of the next segments.
        let unflushed = world.settle("jobs", &ids[3..9], Settlement::Ack);
        let outcome = job.run();
        world.node.on_flushed(world.now, outcome);
        world.disk.crash_after(operations);
        world.run_until_idle();
        let was_confirmed = world.settled(unflushed).is_some();
        let was_down = world.disk.is_down();
        let disk = world.disk.restart();
        drop(world);
        let mut world = World::reopened(disk, START.after_ms(1_000_000), config());
        let consumer = sub(CONSUMER, 9);
        world.subscribe(consumer, "jobs", None);
        // Let the old leases expire.
        world.pass(40_000, 1_000);
        let found = world.received(consumer);
        assert!(found.iter().all(|it| it.payload == vec![7; 20_000]));
        let all = found.len() == 3 || found.len() == 9 && !was_confirmed;
        assert!(all, "{} are left, after {operations}", found.len());
        kept += usize::from(found.len() == 9);
        if !was_down {
            break;
        }
        steps += 1;
    }
    assert!(
        steps > 3 && kept > 0,
        "{steps} steps, {kept} without the acks"
    );
}
