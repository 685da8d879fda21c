//! Measures the disk, and evicts files from the page cache.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use super::load::per_second;

const MIB_PER_SYNC: u64 = 16;

/// Appends to a new file in `dir` for `time`, and returns the MiB per second. The file stays,
/// because freeing its blocks would slow the measurement that follows.
pub(super) fn synced_rate(dir: &Path, time: Duration) -> io::Result<f64> {
    let (mut file, mib) = (
        File::create_new(dir.join("disk-rate"))?,
        vec![b'x'; 1 << 20],
    );
    let (began, mut written) = (Instant::now(), 0);
    while began.elapsed() < time {
        (0..MIB_PER_SYNC).try_for_each(|_| file.write_all(&mib))?;
        file.sync_data()?;
        written += MIB_PER_SYNC;
    }
    Ok(per_second(written, began))
}

/// Removes the files below `dir` from the page cache.
pub(super) fn evict(dir: &Path) -> io::Result<()> {
    for entry in dir.read_dir()? {
        let path = entry?.path();
        if path.is_dir() {
            evict(&path)?;
        } else if path.is_file() {
            let file = File::open(path)?;
            // The kernel keeps pages that it has not written yet.
            file.sync_data()?;
            rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
    }
    Ok(())
}
