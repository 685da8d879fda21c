//! The directory of a member in format version 3, which every later release must open.
#![expect(clippy::disallowed_methods, reason = "the fixture is a real directory")]

use std::fs;
use std::path::{Path, PathBuf};

use tanda_model::ClusterChange;
use tanda_wal::mem_disk::MemDisk;

use crate::net::Net;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/v3")
}

#[test]
fn a_member_of_version_3_opens_whole() {
    let (mut net, disk) = (Net::new(3), MemDisk::new(1));
    for entry in fs::read_dir(directory()).unwrap().map(Result::unwrap) {
        disk.set_content(
            entry.file_name().to_str().unwrap(),
            &fs::read(entry.path()).unwrap(),
        );
    }
    net.now = net.now.after_ms(60_000);
    net.hosts[2].disk = disk;
    net.start(2);
    net.until_healthy();
    assert_eq!(net.view(2).nodes.len(), 1);
    net.assert_holds(2, 0..60);
}

/// The third node has a snapshot of its own, and every kind of record after it.
#[test]
#[ignore = "writes the fixture, which must not change once it is released"]
fn generate() {
    let mut net = Net::new(3);
    net.hosts
        .iter_mut()
        .for_each(|it| it.config.log_retention_bytes = 0);
    net.start_all();
    net.create(0);
    net.publish(0, 0..10);
    net.assert_converges();
    net.crash(2);
    net.publish(0, 10..40);
    net.publish(0, 40..50);
    net.pass(3_000);
    net.start(2);
    net.move_leader(2);
    net.publish(2, 50..60);
    for host in [0, 1] {
        assert_eq!(net.change(2, ClusterChange::Remove(net.id(host))), Ok(()));
    }
    net.pass(500);
    assert_eq!(net.view(2).snapshots_received, 1);
    let disk = net.hosts[2].disk.kill();
    fs::create_dir_all(directory()).unwrap();
    for name in disk.names() {
        fs::write(directory().join(&name), disk.content(&name).unwrap()).unwrap();
    }
}
