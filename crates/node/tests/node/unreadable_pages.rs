//! A start that cannot read a page names the page file, and loses nothing.

use std::io::ErrorKind;
use std::sync::Arc;

use tanda_model::Settlement;
use tanda_node::{Node, NodeConfig, OpenError};
use tanda_wal::DiskCall;
use tanda_wal::mem_disk::{Fault, MemDisk};

use crate::support::{CONSUMER, START, World, config, named, publish_batch, sub};

const PAGE_FILE: &str = "index.pages";
/// Every second one is transient, and spills to the log.
const MESSAGES: usize = 200;

fn paged() -> NodeConfig {
    let mut config = config();
    config.engine.page_messages = 64;
    config.engine.hot_bytes = 0;
    config.engine.pageable_hot = 0;
    config
}

/// A snapshot refers to pages with spilled messages. The log then acknowledges `acked` messages.
fn with_spilled_messages(acked: u32) -> MemDisk {
    let mut world = World::reopened(MemDisk::new(1), START, paged());
    world.create(named("jobs"));
    for number in 0..MESSAGES {
        let mut batch = publish_batch("jobs", &[b"job".to_vec()]);
        batch.items[0].transient = number % 2 == 1;
        world.publish_all(batch);
        world.run_until_idle();
    }
    world.node.store_mut().want_snapshot();
    world.pass(1_000, 100);
    assert!(world.node.store().published_snapshot().is_some());
    assert!(world.node.stats().pages > 0);
    world.subscribe(sub(CONSUMER, 9), "jobs", Some(acked));
    world.run_until_idle();
    acknowledge(&mut world);
    world.disk.kill()
}

/// Acknowledges the deliveries so far, and returns their number.
fn acknowledge(world: &mut World) -> usize {
    let ids = Vec::from_iter(world.received(sub(CONSUMER, 9)).iter().map(|it| it.id));
    if !ids.is_empty() {
        world.settle("jobs", &ids, Settlement::Ack);
        world.run_until_idle();
    }
    ids.len()
}

fn drain(disk: &MemDisk) -> usize {
    let mut world = World::reopened(disk.kill(), START, paged());
    world.subscribe(sub(CONSUMER, 9), "jobs", None);
    world.run_until_idle();
    core::iter::from_fn(|| Some(acknowledge(&mut world)).filter(|it| *it > 0)).sum()
}

fn copy_of(disk: &MemDisk) -> MemDisk {
    let copy = MemDisk::new(2);
    for name in disk.names() {
        copy.set_content(&name, &disk.content(&name).unwrap());
    }
    copy
}

fn open_error(disk: &MemDisk) -> Option<OpenError> {
    Node::open(Arc::new(disk.clone()), paged(), START).err()
}

#[test]
fn a_failed_read_at_the_start_is_reported_as_such_and_the_next_start_succeeds() {
    for (acked, left) in [(0, MESSAGES / 2), (2, MESSAGES / 2 - 1)] {
        let original = with_spilled_messages(acked);
        let intact = copy_of(&original);
        assert!(open_error(&intact).is_none());
        let mut page_errors = 0;
        for nth in 1..=intact.calls(DiskCall::Read) {
            let disk = copy_of(&original);
            disk.inject(DiskCall::Read, nth, Fault::Fail(ErrorKind::Other));
            match open_error(&disk) {
                Some(OpenError::Log(tanda_wal::OpenError::Disk(error))) => {
                    if error.file == PAGE_FILE {
                        page_errors += 1;
                        assert_eq!(drain(&disk), left, "read {nth}");
                    }
                }
                Some(error) => panic!("read {nth}: {error}"),
                None => {}
            }
        }
        assert!(page_errors > 0, "{acked}");
    }
}

#[test]
fn a_damaged_page_with_spilled_messages_is_reported_as_damage() {
    for acked in [0, 2] {
        let disk = with_spilled_messages(acked);
        let inverted = Vec::from_iter(disk.content(PAGE_FILE).unwrap().iter().map(|it| !it));
        disk.set_content(PAGE_FILE, &inverted);
        let error = open_error(&disk).unwrap();
        assert!(matches!(error, OpenError::Pages { .. }), "{acked}: {error}");
        assert!(error.to_string().contains("index.pages is damaged"));
    }
}
