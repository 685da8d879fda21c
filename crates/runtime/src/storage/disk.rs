//! The real disk: one directory of files, accessed through system calls.
//!
//! This module chooses the fastest way to write. The log interprets the results.

mod release;
mod staging;

use std::{
    fs::{self, DirBuilder, File, OpenOptions, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use rustix::{fs::fstatvfs, io::Errno};
use tanda_wal::{Disk, DiskFile, write_all_at};

use crate::{
    host::{open_files, platform},
    storage::volume::Volume,
};

/// A directory on a real file system.
#[derive(Debug)]
pub struct RealDisk {
    path: PathBuf,
    /// The directory itself, for locking, fsync and free space.
    dir: Arc<File>,
    /// The names of the released files. Each lives until its file is closed.
    releasing: Mutex<Vec<Weak<str>>>,
}

/// The directory's lock. Released when dropped, or by the OS when the process dies.
#[derive(Debug)]
pub struct DirLock {
    _dir: File,
}

impl DirLock {
    /// Locks the directory at `path`. It is not an error if the file system cannot lock
    /// directories, because the identity file is locked as well.
    ///
    /// # Errors
    /// `WouldBlock` if another process holds the lock.
    pub fn take(path: &Path) -> io::Result<Self> {
        let dir = File::open(path)?;
        match dir.try_lock() {
            Ok(()) => {}
            Err(TryLockError::Error(error)) => {
                tracing::debug!(%error, "cannot lock a directory")
            }
            Err(TryLockError::WouldBlock) => {
                let text = format!(
                    "another tanda process uses the directory {}; stop it, or choose another \
                     --data-dir",
                    path.display()
                );
                return Err(io::Error::new(io::ErrorKind::WouldBlock, text));
            }
        }
        Ok(Self { _dir: dir })
    }
}

/// An open file of a [`RealDisk`].
#[derive(Debug)]
pub struct RealFile {
    file: File,
    /// The same file opened with `O_DIRECT`; `None` if the file system does not support it.
    direct: Option<File>,
    /// End offset of the batches, or the zeros ahead of them, written through this handle.
    written_to: AtomicU64,
}

/// Writes of at least this size bypass the page cache: copying through it accounted for half the
/// cost of a 1 KiB enqueue (ADR-0004). Log batches always bypass it.
const DIRECT_BYTES_MIN: usize = 64 << 10;
/// For batches up to this size, the sync mostly writes metadata unless zeros were written ahead
/// (ADR-0008).
const SMALL_BATCH_BYTES: usize = 16 << 10;
/// Bytes of zeros after a batch of one block, which is typical of a quiet broker. The commit waits
/// for them, so more would raise the tail latency.
const AHEAD_BYTES_MIN: usize = 32 << 10;
/// Bytes of zeros after a batch of several blocks, where fewer would lower the throughput.
const AHEAD_BYTES_MAX: usize = 256 << 10;
/// Required alignment of the offset, length and address of a direct write.
const DIRECT_ALIGNMENT: usize = 4096;

/// Maximum attempts of an interrupted `fallocate`. Some file systems undo its work on each signal.
const ALLOCATE_TRIES: usize = 8;

fn is_aligned(offset: u64, bytes: &[u8]) -> bool {
    offset.is_multiple_of(DIRECT_ALIGNMENT as u64)
        && bytes.len().is_multiple_of(DIRECT_ALIGNMENT)
        && bytes.as_ptr().align_offset(DIRECT_ALIGNMENT) == 0
}

impl RealDisk {
    /// Opens the directory, creating it with owner-only permissions if needed.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn open(path: &Path) -> io::Result<Self> {
        let is_new = !path.is_dir();
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let dir = File::open(path)?;
        if is_new && let Some(parent) = path.parent() {
            sync_parent(parent)?;
        }
        Ok(Self {
            path: path.to_owned(),
            dir: Arc::new(dir),
            releasing: Mutex::default(),
        })
    }

    /// The volume that holds the directory.
    pub(crate) fn volume(&self) -> io::Result<Volume> {
        let space = fstatvfs(&self.dir).ok().filter(|it| it.f_blocks > 0);
        let Some(space) = space else {
            return Ok(Volume::UNKNOWN);
        };
        let mut usable_bytes = space.f_bavail.saturating_mul(space.f_frsize);
        for name in self.list()? {
            usable_bytes = usable_bytes.saturating_add(fs::metadata(self.at(&name))?.len());
        }
        Ok(Volume {
            total_bytes: space.f_blocks.saturating_mul(space.f_frsize),
            usable_bytes,
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn at(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    fn with_direct(&self, name: &str, file: File) -> RealFile {
        // Without `O_DIRECT` support, everything goes through the page cache.
        RealFile {
            file,
            direct: platform::open_direct(&self.at(name)),
            written_to: AtomicU64::new(0),
        }
    }
}

pub(crate) fn file_names(path: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            // Tanda's file names are always UTF-8.
            names.extend(entry.file_name().into_string());
        }
    }
    Ok(names)
}

fn free_bytes(dir: &File) -> Option<u64> {
    // A file system without a size, such as ramfs, is not full.
    let space = fstatvfs(dir).ok().filter(|it| it.f_blocks > 0)?;
    space.f_bavail.checked_mul(space.f_frsize)
}

/// Makes the directory's entry in its parent durable.
fn sync_parent(parent: &Path) -> io::Result<()> {
    let parent = if parent.as_os_str().is_empty() {
        Path::new(".")
    } else {
        parent
    };
    match File::open(parent) {
        Ok(dir) => dir.sync_all(),
        // An unreadable parent cannot be synced; rely on the OS for the entry.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        Err(error) => Err(error),
    }
}

impl Disk for RealDisk {
    type File = RealFile;
    type Lock = DirLock;

    fn lock(&self) -> io::Result<DirLock> {
        DirLock::take(&self.path)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        file_names(&self.path)
    }

    fn create(&self, name: &str) -> io::Result<RealFile> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(self.at(name))?;
        platform::overwrite_in_place(&file);
        Ok(self.with_direct(name, file))
    }

    fn open(&self, name: &str) -> io::Result<RealFile> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.at(name))?;
        Ok(self.with_direct(name, file))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.at(name))
    }

    fn release(&self, name: &str, file: RealFile, free_bytes_min: u64) -> io::Result<()> {
        self.remove(name)?;
        let name: Arc<str> = name.into();
        self.releasing.lock().retain(|it| it.strong_count() > 0);
        self.releasing.lock().push(Arc::downgrade(&name));
        release::gradually(name, file.file, &self.dir, free_bytes_min);
        Ok(())
    }

    fn releasing(&self) -> Vec<String> {
        let names = self.releasing.lock();
        let names = names.iter().filter_map(Weak::upgrade);
        names.map(|it| it.to_string()).collect()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.at(from), self.at(to))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.dir.sync_all()
    }

    fn free_bytes(&self) -> Option<u64> {
        free_bytes(&self.dir)
    }

    fn check_descriptors(&self) -> io::Result<()> {
        open_files::check_headroom(&self.dir)
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(into, offset)
    }

    fn read_resident_at(&self, offset: u64, into: &mut [u8]) -> bool {
        platform::read_resident(&self.file, offset, into)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() >= DIRECT_BYTES_MIN {
            self.write_direct(offset, bytes)
        } else {
            self.file.write_at(bytes, offset)
        }
    }

    fn write_batch_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let is_new = self.written_to.fetch_max(end, Ordering::Relaxed) < end;
        if is_new && bytes.len() <= SMALL_BATCH_BYTES {
            return self.write_with_zeros(offset, bytes);
        }
        self.write_all_direct(offset, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn len_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn allocate(&self, len_bytes: u64) -> io::Result<()> {
        self.allocate_with(len_bytes, || platform::allocate(&self.file, len_bytes))
    }

    fn set_len(&self, len_bytes: u64) -> io::Result<()> {
        self.file.set_len(len_bytes)
    }
}

impl RealFile {
    /// Bypasses the page cache if possible.
    fn write_direct(&self, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        if let Some(direct) = self.direct.as_ref().filter(|_| is_aligned(offset, bytes)) {
            match staging::write_at(direct, bytes, offset) {
                // The device needs a larger alignment than `DIRECT_ALIGNMENT`.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
                outcome => return outcome,
            }
        }
        self.file.write_at(bytes, offset)
    }

    fn write_all_direct(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let count = match self.write_direct(offset, bytes) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            outcome => outcome?,
        };
        let rest = bytes.get(count..).unwrap_or_default();
        write_all_at(self, offset + count as u64, rest)
    }

    /// Writes a batch, and zeros where the next batches will go. The first write to an allocated
    /// block changes file metadata that its sync must also write; this way one sync pays that cost
    /// for several batches.
    fn write_with_zeros(&self, offset: u64, batch: &[u8]) -> io::Result<()> {
        let left = usize::try_from(self.len_bytes()?.saturating_sub(offset)).unwrap_or(usize::MAX);
        let zeros = if batch.len() <= DIRECT_ALIGNMENT {
            AHEAD_BYTES_MIN
        } else {
            AHEAD_BYTES_MAX
        };
        let len = left.clamp(batch.len(), batch.len() + zeros);
        // In the `quick` profile, `resize` can write one byte at a time.
        let mut buffer = vec![0_u8; len + DIRECT_ALIGNMENT];
        let start = buffer.as_ptr().align_offset(DIRECT_ALIGNMENT);
        buffer.truncate(start + len);
        #[expect(clippy::indexing_slicing, reason = "`len` includes the batch")]
        buffer[start..start + batch.len()].copy_from_slice(batch);
        self.write_all_direct(offset, buffer.get(start..).unwrap_or_default())?;
        self.written_to
            .store(offset + len as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Allocates by `fallocate`, or by writing zeros where that call does not work.
    fn allocate_with(
        &self,
        len_bytes: u64,
        mut fallocate: impl FnMut() -> Result<(), Errno>,
    ) -> io::Result<()> {
        for _ in 0..ALLOCATE_TRIES {
            match fallocate() {
                Err(Errno::INTR) => {}
                Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => break,
                outcome => return Ok(outcome?),
            }
        }
        self.fill_with_zeros(len_bytes)
    }

    /// Emulates `fallocate` on file systems that lack it.
    fn fill_with_zeros(&self, len_bytes: u64) -> io::Result<()> {
        const ZEROS: &[u8] = &[0; 64 << 10];
        let mut at = self.len_bytes()?;
        while at < len_bytes {
            let left = usize::try_from(len_bytes - at).unwrap_or(ZEROS.len());
            let zeros = ZEROS.get(..left).unwrap_or(ZEROS);
            self.file.write_all_at(zeros, at)?;
            at += zeros.len() as u64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::platform::portable;

    #[test]
    fn the_portable_calls_allocate_and_write_a_file() {
        let path = std::env::temp_dir().join(format!("tanda-portable-{}", std::process::id()));
        let mut file = RealDisk::open(&path).unwrap().create("a").unwrap();
        file.direct = portable::open_direct(&path.join("a"));
        let allocate = || portable::allocate(&file.file, 100_000);
        file.allocate_with(100_000, allocate).unwrap();
        file.write_batch_at(4096, &[7; 4096]).unwrap();
        file.sync_data().unwrap();
        let mut expected = vec![0; 100_000];
        expected[4096..8192].fill(7);
        assert!(fs::read(path.join("a")).unwrap() == expected);
        assert!(!portable::read_resident(&file.file, 4096, &mut [0]));
        assert!(
            !file.read_resident_at(99_999, &mut [0; 2]),
            "a short read is a miss"
        );
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn a_file_is_allocated_where_fallocate_is_missing_or_interrupted() {
        let path = std::env::temp_dir().join(format!("tanda-allocate-{}", std::process::id()));
        let file = RealDisk::open(&path).unwrap().create("a").unwrap();
        file.write_at(0, b"kept").unwrap();
        let errors = [Errno::NOSYS, Errno::OPNOTSUPP, Errno::INVAL, Errno::INTR];
        for (error, len_bytes) in errors.into_iter().zip([10, 100_000, 100_001, 200_000]) {
            file.allocate_with(len_bytes, || Err(error)).unwrap();
            assert_eq!(file.len_bytes().unwrap(), len_bytes, "{error}");
        }
        assert!(fs::read(path.join("a")).unwrap().starts_with(b"kept\0"));
        let mut answers = [Errno::INTR, Errno::NOSPC].into_iter();
        let full = file.allocate_with(300_000, || Err(answers.next().unwrap()));
        assert_eq!(full.unwrap_err().kind(), io::ErrorKind::StorageFull);
        fs::remove_dir_all(path).unwrap();
    }
}
