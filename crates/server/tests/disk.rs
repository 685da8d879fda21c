//! The real disk.

mod support;

use std::fs;

use support::TempDir;
use tanda_server::RealDisk;
use tanda_wal::{Disk, DiskFile};

const BLOCK: usize = 4096;

#[test]
fn zeros_ahead_harm_no_batch_and_do_not_lengthen_the_file() {
    const FILE_BYTES: usize = 1 << 20;
    let dir = TempDir::new();
    let file = RealDisk::open(dir.path()).unwrap().create("a").unwrap();
    file.allocate(FILE_BYTES as u64).unwrap();
    // The second time as a file that is used again.
    for first in [1, 100] {
        let mut expected = Vec::new();
        let blocks = [1, 4, 70, 1, 5, 2].into_iter().cycle();
        for (byte, blocks) in (first..first + 30).zip(blocks) {
            let len = (blocks * BLOCK).min(FILE_BYTES - expected.len());
            let buffer = vec![byte; len + BLOCK];
            // Each other one cannot go past the page cache.
            let start = buffer.as_ptr().align_offset(BLOCK) + usize::from(byte % 2);
            let batch = &buffer[start..start + len];
            file.write_batch_at(expected.len() as u64, batch).unwrap();
            expected.extend_from_slice(batch);
        }
        assert!(fs::read(dir.path().join("a")).unwrap() == expected);
    }
}
