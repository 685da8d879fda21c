//! Frees the space of removed files in small steps, on one thread of the process (ADR-0022).

use std::{
    collections::VecDeque,
    fs::File,
    io,
    os::unix::fs::MetadataExt,
    sync::{
        Arc, LazyLock,
        mpsc::{Receiver, Sender, channel},
    },
    thread,
    time::{Duration, Instant},
};

use rustix::fs::{Mode, OFlags, openat};

use super::free_bytes;
use crate::host::open_files;

/// Discarding this much delays a sync by about as long as the sync takes.
const STEP_BYTES: u64 = 512 << 10;
/// After a step, the thread rests this many times as long as the step took.
const REST_PER_WORK: u32 = 4;
/// A file system with a journal discards later, so its steps seem to take no time.
const REST_MIN: Duration = Duration::from_millis(2);
/// This is also how late the thread may notice that the disk is short of space.
const REST_MAX: Duration = Duration::from_millis(20);
const FILES_MAX: u64 = 1024;
/// The waiting files take at most 1/N of the file descriptors.
const FILES_OF_LIMIT: u64 = 32;

/// Takes over the last handle of a file that was removed from `dir`, and keeps `name` until the
/// file is closed.
pub(super) fn gradually(name: Arc<str>, file: File, dir: &Arc<File>, free_bytes_min: u64) {
    static THREAD: LazyLock<Sender<Removed>> = LazyLock::new(|| {
        let (sender, files) = channel();
        let thread = thread::Builder::new().name("tanda-release".to_owned());
        // Without the thread, sending fails and closes the file.
        drop(thread.spawn(move || run(&files)));
        sender
    });
    if let Some(removed) = Removed::new(name, file, dir, free_bytes_min) {
        drop(THREAD.send(removed));
    }
}

fn run(files: &Receiver<Removed>) {
    for first in files {
        let mut waiting = VecDeque::from([first]);
        let files_max = FILES_MAX.min(open_files::limit() / FILES_OF_LIMIT);
        while !waiting.is_empty() {
            waiting.extend(files.try_iter());
            let began = Instant::now();
            step(&mut waiting, files_max);
            thread::sleep((began.elapsed() * REST_PER_WORK).clamp(REST_MIN, REST_MAX));
        }
    }
}

/// Closes the files that may not wait, and shortens the oldest of the others.
fn step(waiting: &mut VecDeque<Removed>, files_max: u64) {
    while let Some(mut oldest) = waiting.pop_front() {
        let others: u64 = waiting.iter().map(|it| it.bytes).sum();
        if (waiting.len() as u64) < files_max && oldest.may_wait(others) {
            if oldest.shorten().is_ok() && oldest.bytes > 0 {
                waiting.push_front(oldest);
            }
            return;
        }
    }
}

/// A file without a name. Dropping it, or the end of the process, frees all of its space.
struct Removed {
    file: File,
    _name: Arc<str>,
    bytes: u64,
    dir: Arc<File>,
    is_dir_synced: bool,
    free_bytes_min: u64,
}

impl Removed {
    /// Closes the file instead if its space is needed now.
    fn new(name: Arc<str>, file: File, dir: &Arc<File>, free_bytes_min: u64) -> Option<Self> {
        // A copy that was created with hard links must stay whole.
        let bytes = file.metadata().ok().filter(|it| it.nlink() == 0)?.len();
        let removed = Self {
            file,
            _name: name,
            bytes,
            dir: Arc::clone(dir),
            is_dir_synced: false,
            free_bytes_min,
        };
        removed.may_wait(0).then_some(removed)
    }

    /// The waiting files hold at most as much as the disk has free beyond the minimum.
    fn may_wait(&self, others_bytes: u64) -> bool {
        let needed = self
            .free_bytes_min
            .saturating_add(self.bytes + others_bytes);
        free_bytes(&self.dir).is_some_and(|free| free >= needed)
    }

    fn shorten(&mut self) -> io::Result<()> {
        if !self.is_dir_synced {
            // A crash must not bring the name back for a truncated file, which is corrupt.
            // A failure is reported once to each descriptor, so this is not the log's own.
            let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
            File::from(openat(&self.dir, ".", flags, Mode::empty())?).sync_all()?;
            self.is_dir_synced = true;
        }
        self.bytes = self.bytes.saturating_sub(STEP_BYTES);
        self.file.set_len(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tanda_test_support::TempDir;

    use super::*;

    fn removed(dir: &TempDir, free_bytes_min: u64) -> Option<Removed> {
        let file = File::create(dir.join("a")).unwrap();
        file.set_len(2 * STEP_BYTES).unwrap();
        fs::remove_file(dir.join("a")).unwrap();
        Removed::new(
            "a".into(),
            file,
            &Arc::new(File::open(dir.path()).unwrap()),
            free_bytes_min,
        )
    }

    fn three(dir: &TempDir) -> VecDeque<Removed> {
        (0..3).map(|_| removed(dir, 0).unwrap()).collect()
    }

    /// The steps that each file has left after one more.
    fn after_step(waiting: &mut VecDeque<Removed>, files_max: u64) -> Vec<u64> {
        step(waiting, files_max);
        waiting
            .iter()
            .map(|it| it.file.metadata().unwrap().len() / STEP_BYTES)
            .collect()
    }

    #[test]
    fn files_shrink_in_turn_unless_too_many_wait() {
        let dir = TempDir::new();
        let mut waiting = three(&dir);
        assert_eq!(after_step(&mut waiting, 3), [1, 2, 2]);
        assert_eq!(after_step(&mut waiting, 3), [2, 2]);
        assert_eq!(after_step(&mut waiting, 1), [1]);
        assert!(after_step(&mut waiting, 1).is_empty());
    }

    #[test]
    fn a_disk_that_is_or_becomes_short_gets_its_space_at_once() {
        let dir = TempDir::new();
        assert!(removed(&dir, u64::MAX).is_none());
        let mut waiting = three(&dir);
        waiting
            .iter_mut()
            .for_each(|it| it.free_bytes_min = u64::MAX);
        assert!(after_step(&mut waiting, 3).is_empty());
    }

    #[test]
    fn a_file_with_another_link_stays_whole() {
        let dir = TempDir::new();
        fs::write(dir.join("copy"), "").unwrap();
        fs::hard_link(dir.join("copy"), dir.join("a")).unwrap();
        assert!(removed(&dir, 0).is_none());
        assert_eq!(
            fs::metadata(dir.join("copy")).unwrap().len(),
            2 * STEP_BYTES
        );
    }
}
