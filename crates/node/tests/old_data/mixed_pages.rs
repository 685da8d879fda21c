//! Mixed pages of each kind, in a snapshot and in the log after it.

use tanda_model::{Ordering, QueueSpec};
use tanda_wal::mem_disk::MemDisk;

use crate::old_data::config;
use crate::old_data::scenes::{Message, send};
use crate::support::{START, World, named};

const SLOT_BYTES: usize = 28 << 10;

pub(crate) fn scene() -> MemDisk {
    let mut config = config();
    (config.engine.hot_bytes, config.engine.pageable_hot) = (0, 0);
    let mut world = World::reopened(MemDisk::new(4), START, config);
    world.create(named("ready"));
    world.create(named("delayed"));
    world.create(QueueSpec {
        ordering: Ordering::Queue,
        ..named("behind")
    });
    fill(&mut world, "ready", 0);
    fill(&mut world, "delayed", 5_400_000);
    fill(&mut world, "behind", 0);
    world.node.store_mut().want_snapshot();
    world.pass(1_000, 100);
    assert!(world.node.store().published_snapshot().is_some());
    fill(&mut world, "behind", 0);
    assert_eq!(world.node.stats().pages, 4);
    // Recovery needs only the slots that the snapshot names.
    let disk = world.disk.kill();
    let pages = disk.content("index.pages").unwrap();
    disk.set_content("index.pages", &pages[..3 * SLOT_BYTES]);
    disk
}

fn fill(world: &mut World, queue: &str, delay_ms: u64) {
    for number in 0..70_u8 {
        let message = Message {
            key: ["a", "b"][usize::from(number % 2)],
            weight: u32::from(number / 10),
            delay_ms,
            payload: vec![number],
            ..Message::default()
        };
        send(world, queue, &[message]);
    }
    world.run_until_idle();
}
