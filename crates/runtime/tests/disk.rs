//! The real disk.

use std::{
    fs::{self, File},
    sync::Arc,
};

use tanda_node::{Node, NodeConfig};
use tanda_runtime::{
    recovery::repair::{Inspection, RepairError},
    storage::{
        data_dir::{DataDir, DataDirError},
        disk::RealDisk,
    },
};
use tanda_test_support::{TempDir, TestServer};
use tanda_wal::{Disk, DiskFile};

const BLOCK: usize = 4096;

#[test]
fn concurrent_batches_around_the_size_of_a_huge_page_arrive_whole() {
    let dir = TempDir::new();
    let disk = RealDisk::open(dir.path()).unwrap();
    let write = |blocks: usize| {
        let (name, len) = (blocks.to_string(), blocks * BLOCK);
        let buffer = Vec::from_iter(0..251).repeat((len + BLOCK) / 251 + 1);
        let batch = &buffer[buffer.as_ptr().align_offset(BLOCK)..][..len];
        disk.create(&name)
            .unwrap()
            .write_batch_at(BLOCK as u64, batch)
            .unwrap();
        assert!(
            fs::read(dir.join(&name)).unwrap()[BLOCK..] == *batch,
            "{blocks}"
        );
    };
    [17, 512, 513, 1100].into_iter().for_each(write);
    std::thread::scope(|scope| {
        for blocks in 600..603 {
            scope.spawn(move || write(blocks));
        }
    });
}

#[test]
fn zeros_ahead_harm_no_batch_and_do_not_lengthen_the_file() {
    const FILE_BYTES: usize = 1 << 20;
    let dir = TempDir::new();
    let file = RealDisk::open(dir.path()).unwrap().create("a").unwrap();
    file.allocate(FILE_BYTES as u64).unwrap();
    // The second pass reuses the file.
    for first in [1, 100] {
        let mut expected = Vec::new();
        let blocks = [1, 4, 70, 1, 5, 2].into_iter().cycle();
        for (byte, blocks) in (first..first + 30).zip(blocks) {
            let len = (blocks * BLOCK).min(FILE_BYTES - expected.len());
            let buffer = vec![byte; len + BLOCK];
            // Every other batch is misaligned, so it cannot bypass the page cache.
            let start = buffer.as_ptr().align_offset(BLOCK) + usize::from(byte % 2);
            let batch = &buffer[start..start + len];
            file.write_batch_at(expected.len() as u64, batch).unwrap();
            expected.extend_from_slice(batch);
        }
        assert!(fs::read(dir.join("a")).unwrap() == expected);
    }
}

#[test]
fn the_size_of_a_batch_limits_the_zeros_ahead() {
    for (len, zeros) in [(BLOCK, 8 * BLOCK), (4 * BLOCK, 64 * BLOCK), (5 * BLOCK, 0)] {
        let dir = TempDir::new();
        let mut expected = vec![0xff; 20 * len];
        fs::write(dir.join("a"), &expected).unwrap();
        let file = RealDisk::open(dir.path()).unwrap().open("a").unwrap();
        expected[..len + zeros].fill(0);
        for at in (0..=zeros).step_by(len) {
            file.write_batch_at(at as u64, &vec![1; len]).unwrap();
            expected[at..at + len].fill(1);
            assert!(
                fs::read(dir.join("a")).unwrap() == expected,
                "{len} at {at}"
            );
        }
    }
}

#[test]
fn the_identity_file_is_locked_from_its_creation_on() {
    let dir = TempDir::new();
    let identity = || File::open(dir.join("identity")).unwrap();
    for _created_then_found in 0..2 {
        let data_dir = DataDir::open(dir.path()).unwrap();
        data_dir.shard().unwrap();
        assert!(identity().try_lock_shared().is_err());
    }
    let _inspection = Inspection::open(dir.path()).unwrap();
    assert!(identity().try_lock().is_err());
}

#[test]
fn a_lock_on_the_identity_file_alone_keeps_brokers_and_repairs_out() {
    let dir = TempDir::new();
    // Hold the lock as a process on another NFS client would, during and after the directory's
    // creation.
    let creating = File::create(dir.join("identity.new")).unwrap();
    creating.try_lock().unwrap();
    let is_in_use = || matches!(DataDir::open(dir.path()), Err(DataDirError::InUse { .. }));
    assert!(is_in_use());
    drop(creating);
    DataDir::open(dir.path()).unwrap().shard().unwrap();
    let running = File::open(dir.join("identity")).unwrap();
    running.try_lock().unwrap();
    assert!(is_in_use());
    let inspection = Inspection::open(dir.path());
    assert!(matches!(inspection, Err(RepairError::InUse(_))));
}

#[test]
fn an_existing_directory_keeps_its_segment_size() {
    const SEGMENT_BYTES: u64 = 1 << 20;
    let dir = TempDir::new();
    let data_dir = DataDir::open(dir.path()).unwrap();
    let mut config = NodeConfig::new(data_dir.log_id());
    config.log.set_segment_bytes(SEGMENT_BYTES);
    let disk = Arc::new(data_dir.shard().unwrap());
    drop(Node::open(disk, config, tanda_model::Millis(1)).unwrap());
    drop(data_dir);
    let server = TestServer::start_in(dir.path(), &[]);
    let mut peer = server.connect();
    peer.create_queue("jobs");
    for _ in 0..10 {
        peer.enqueue("jobs", &vec![1; 600_000]);
    }
    drop(peer);
    assert!(server.stop());
    let survey = Inspection::open(dir.path()).unwrap().survey().unwrap();
    assert_eq!(survey.segment_bytes(), SEGMENT_BYTES);
}
