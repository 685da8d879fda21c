//! Disk space, files and writes follow the live messages, however those are scattered.

use tanda_model::{AdminRequest, VhostId};
use tanda_node::NodeConfig;
use tanda_wal::DiskCall;
use tanda_wal::mem_disk::MemDisk;

use crate::node::backup::{ack, numbers, send, small};
use crate::node::space::add_state;
use crate::support::{
    CONSUMER, START, World, config, crash_and_reopen_with, named, publish_batch, sub,
};

const SEGMENT_BYTES: u64 = 64 << 10;
const DAY_MS: u64 = 86_400_000;

fn world_with(config: NodeConfig) -> World {
    let mut world = World::reopened(MemDisk::new(1), START, config);
    world.create(named("q"));
    world
}

pub(crate) fn delete(world: &mut World, queue: &str) {
    world.admin(AdminRequest::DeleteQueue {
        vhost: VhostId::DEFAULT,
        name: queue.to_owned(),
    });
    world.run_until_idle();
}

/// Writes about one segment of messages that are gone at once.
fn churn(world: &mut World) {
    world.create(named("busy"));
    world.publish("busy", &vec![vec![7; 12_000]; 4]);
    delete(world, "busy");
}

fn cold_files(world: &World) -> usize {
    let names = world.disk.names();
    names.iter().filter(|it| it.ends_with(".cold")).count()
}

#[test]
fn scattered_survivors_are_copied_with_few_disk_calls() {
    const JOBS: u64 = 600;
    for (queues, days) in [(1, 1), (30, 1), (1, 24), (3, 24)] {
        let mut config = config();
        config.log.segment_bytes = 1 << 20;
        config.engine.pageable_hot = 100;
        let mut world = world_with(config.clone());
        (0..queues).for_each(|it| world.create(named(&format!("q{it}"))));
        for job in 0..JOBS {
            let payload = job.to_be_bytes().to_vec();
            let mut batch = publish_batch(&format!("q{}", job % queues), &[payload]);
            batch.items[0].delay_ms = (1 + job * 7 % days) * DAY_MS;
            world.publish_all(batch);
            world.publish("q", &[vec![7; 7_000]]);
        }
        world.pass(3_000, 100);
        assert!(queues > 3 || world.node.stats().pages > 0);
        let before = world.disk.calls_total();
        delete(&mut world, "q");
        world.pass(4_000, 50);
        let calls = world.disk.calls_total() - before;
        let stats = world.node.stats();
        assert!(stats.copied.messages > JOBS * 3 / 4, "{stats:?}");
        assert!(stats.pinned.file_bytes < 100_000, "{stats:?}");
        assert!(
            calls < JOBS / 4,
            "{calls} calls, {queues} queues, {days} days"
        );

        let mut world = crash_and_reopen_with(world, 25 * DAY_MS, config);
        let mut found = Vec::new();
        for queue in 0..queues {
            let sub = sub(CONSUMER, queue as u32);
            world.subscribe(sub, &format!("q{queue}"), None);
            world.run_until_idle();
            found.extend(world.received(sub).into_iter().map(|it| it.payload));
        }
        found.sort();
        assert!(found.into_iter().eq((0..JOBS).map(u64::to_be_bytes)));
    }
}

#[test]
fn small_cold_files_are_merged_and_then_left_alone() {
    let mut config = config();
    config.log.segment_bytes = 256 << 10;
    let mut world = world_with(config.clone());
    for _ in 0..40 {
        world.publish("q", &[vec![1; 9_000]]);
        (0..4).for_each(|_| churn(&mut world));
        world.pass(3_000, 100);
        assert!(cold_files(&world) <= 8, "{:?}", world.disk.names());
    }
    world.pass(5_000, 100);
    let copied = world.node.stats().copied.messages;
    assert!((40..4 * 40).contains(&copied), "{copied}");
    let writes = world.disk.calls(DiskCall::Write);
    world.pass(60_000, 500);
    assert_eq!(world.disk.calls(DiskCall::Write), writes);
    let mut world = crash_and_reopen_with(world, 1, config);
    assert!(ack(&mut world, 1, 100) == vec![vec![1; 9_000]; 40]);
}

#[test]
fn a_cold_file_is_not_copied_into_one_of_the_same_size() {
    let mut config = config();
    config.reclaim.dead_segments_min = 0;
    // The header of a batch takes the last of these contents into another block.
    for bytes in [4096, 8192]
        .into_iter()
        .flat_map(|it| (it - 96..it).step_by(16))
    {
        let mut world = world_with(config.clone());
        world.publish("q", &[vec![1; bytes]]);
        (0..4).for_each(|_| churn(&mut world));
        world.pass(6_000, 100);
        assert_eq!(world.node.stats().copied.messages, 1, "{bytes} bytes");
    }
}

#[test]
fn the_rate_limit_holds_until_the_disk_alarm_is_near() {
    for is_small in [false, true] {
        let mut world = world_with(NodeConfig {
            reclaim_bytes_per_second: 100,
            disk_alarm_bytes: 10 * SEGMENT_BYTES,
            ..config()
        });
        let alarm_at = world.disk.used_bytes() + 25 * SEGMENT_BYTES;
        let capacity = is_small.then_some(alarm_at + 10 * SEGMENT_BYTES);
        world.disk.set_capacity(capacity);
        let mut peak = 0;
        for number in 0..100 {
            send(&mut world, number..number + 1);
            churn(&mut world);
            world.pass(20, 10);
            peak = peak.max(world.disk.used_bytes());
        }
        assert_eq!(peak < alarm_at, is_small, "{peak} of {alarm_at}");
        world.pass(62_000, 1_000);
        let stats = world.node.stats();
        assert_eq!(stats.is_reclaim_behind, !is_small);
        assert_eq!(stats.reclaimable_bytes < 25 * SEGMENT_BYTES, is_small);
        assert!(numbers(&ack(&mut world, 1, 100)).into_iter().eq(0..100));
    }
}

#[test]
fn mostly_live_files_are_copied_only_when_space_is_scarce() {
    let mut world = world_with(config());
    world.create(named("busy"));
    for _ in 0..800 {
        world.publish("q", &[vec![1; 1_000]]);
        world.publish("busy", &[vec![2; 350]]);
    }
    delete(&mut world, "busy");
    world.pass(10_000, 100);
    assert_eq!(world.node.stats().copied.messages, 0);
    let used = world.disk.used_bytes();
    world.disk.set_capacity(Some(used + 3 * SEGMENT_BYTES));
    world.pass(30_000, 100);
    assert!(world.disk.used_bytes() < used - SEGMENT_BYTES);
    let copied = world.node.stats().copied;
    world.pass(30_000, 100);
    assert_eq!(world.node.stats().copied, copied);
    assert_eq!(ack(&mut world, 1, 1_000).len(), 800);
}

#[test]
fn a_damaged_content_pins_only_its_own_file() {
    let mut world = world_with(small());
    world.publish("q", &[b"damaged".to_vec()]);
    for number in 0..20 {
        churn(&mut world);
        send(&mut world, number..number + 1);
    }
    let content = world.disk.content("000001.seg").unwrap();
    let offset = content.windows(7).position(|it| it == b"damaged").unwrap();
    world.disk.damage("000001.seg", offset);
    world.pass(5_000, 100);
    assert!(world.node.store().damage().is_some());
    assert!(world.node.stats().pinned.file_bytes <= 2 * SEGMENT_BYTES);
}

#[test]
fn the_page_file_shrinks_although_its_last_pages_are_live() {
    let mut world = world_with(small());
    world.create(named("backlog"));
    world.publish("backlog", &vec![vec![1]; 3_000]);
    world.run_until_idle();
    // These fill their segments, so no round rewrites their pages.
    let live: Vec<_> = (0..80).map(|it| vec![it; 3_900]).collect();
    world.publish("q", &live);
    world.pass(5_000, 100);
    assert!(world.node.stats().page_file_bytes > 350 * 4096);
    delete(&mut world, "backlog");
    world.pass(10_000, 100);
    assert_eq!(world.node.stats().page_file_bytes, 64 * 4096);
    let mut world = crash_and_reopen_with(world, 1, small());
    assert!(ack(&mut world, 1, 100) == live);
}

#[test]
fn a_large_snapshot_is_not_repeated_for_each_pause_or_round() {
    let mut world = world_with(config());
    add_state(&mut world, 3_000_000);
    world.pass(120_000, 500);
    world.node.store_mut().want_snapshot();
    world.pass(1_000, 100);
    let before = world.node.store().published_snapshot();
    for number in 0..10 {
        send(&mut world, number..number + 1);
        churn(&mut world);
        world.pass(3_000, 100);
    }
    assert_eq!(world.node.store().published_snapshot(), before);
    world.pass(120_000, 500);
    assert!(world.node.stats().reclaimable_bytes < 2 * SEGMENT_BYTES);
}

#[test]
fn the_snapshot_shrinks_with_the_state() {
    let mut world = world_with(config());
    world.publish("q", &vec![vec![1; 100]; 5_000]);
    world.pass(10_000, 100);
    let bytes = |world: &World| world.node.store().published_snapshot().unwrap().bytes;
    assert!(bytes(&world) > 100_000);
    delete(&mut world, "q");
    world.pass(10_000, 100);
    assert!(bytes(&world) < 1_000);
}
