//! The two snapshot files: finding the valid one and overwriting the other.

use std::io::{self, Read};
use std::sync::Arc;

use tanda_wal::{Disk, DiskCall, DiskError, DiskFile, write_all_at};

use super::pieces::PIECE_BYTES;
use crate::stream::{StreamError, StreamHeader, StreamKind, StreamReader};

/// The file names in the shard's directory, written alternately.
pub(crate) const SNAPSHOT_FILES: [&str; 2] = ["snapshot-a", "snapshot-b"];

const FILE_BYTES_MIN: u64 = 1 << 20;

/// The file length for a snapshot of `bytes`: 50 % extra, so that a full disk does not stop the
/// snapshots that free space.
pub(super) fn file_bytes_for(bytes: u64) -> u64 {
    (bytes + bytes / 2).max(FILE_BYTES_MIN)
}

/// Files are truncated when they are this many times as long as needed.
const TRIM_FACTOR: u64 = 2;

/// Bytes written between syncs. Bounds each sync on disks without direct I/O.
const UNSYNCED_BYTES_MAX: u64 = 1 << 20;

/// Memory alignment required for direct I/O.
const ALIGNMENT: usize = 4096;

/// The snapshot that recovery uses.
pub(crate) struct StoredSnapshot<D: Disk> {
    /// Index into [`SNAPSHOT_FILES`].
    pub(crate) index: usize,
    pub(crate) header: StreamHeader,
    file: Arc<D::File>,
}

impl<D: Disk> StoredSnapshot<D> {
    pub(crate) fn name(&self) -> &'static str {
        name_of(self.index)
    }

    /// Makes the snapshot durable before the log depends on it. A killed process may have written
    /// it without syncing.
    pub(crate) fn sync(&self, disk: &D) -> Result<(), DiskError> {
        self.file
            .sync_data()
            .map_err(|error| DiskError::new(DiskCall::Sync, self.name(), error))?;
        disk.sync_dir()
            .map_err(|error| DiskError::new(DiskCall::SyncDir, "", error))
    }

    /// Opens the snapshot for reading from the beginning.
    pub(crate) fn read(&self) -> Result<StreamReader<FileReader<D::File>>, StreamError> {
        StreamReader::open(FileReader::new(Arc::clone(&self.file)))
    }
}

fn name_of(index: usize) -> &'static str {
    let [first, second] = SNAPSHOT_FILES;
    if index == 0 { first } else { second }
}

/// Opens a published snapshot on another thread.
pub(crate) struct Opener<D: Disk> {
    pub(crate) disk: Arc<D>,
    pub(crate) index: usize,
    pub(crate) sequence: u64,
}

impl<D: Disk> Opener<D> {
    pub(crate) fn name(&self) -> &'static str {
        name_of(self.index)
    }
}

/// The contents of the two files.
pub(crate) struct Scan<D: Disk> {
    /// The newest valid snapshot.
    pub(crate) found: Option<StoredSnapshot<D>>,
    /// The invalid files and their errors. One may be half written after a crash.
    pub(crate) invalid: Vec<(&'static str, StreamError)>,
}

impl<D: Disk> Scan<D> {
    /// Permanently invalidates the unusable files. They could become readable again later, after
    /// this process has freed the segments and pages they reference.
    ///
    /// # Errors
    /// The first file that cannot be written.
    pub(crate) fn invalidate_damaged(&self, disk: &D) -> Result<(), DiskError> {
        for (name, _) in &self.invalid {
            let failed = |call| move |error| DiskError::new(call, name, error);
            let file = disk.open(name).map_err(failed(DiskCall::Open))?;
            if file.len_bytes().map_err(failed(DiskCall::Len))? == 0 {
                continue;
            }
            invalidate(&file).map_err(failed(DiskCall::Write))?;
            file.sync_data().map_err(failed(DiskCall::Sync))?;
        }
        Ok(())
    }
}

/// Invalidates a snapshot by zeroing its header.
fn invalidate<F: DiskFile>(file: &F) -> io::Result<()> {
    write_all_at(file, 0, &[0; 64])
}

/// Finds the newest valid snapshot of this log, verifying each file completely.
///
/// # Errors
/// An I/O error on an existing file. Corruption is not an error here.
pub(crate) fn scan<D: Disk>(disk: &D, log_id: u128) -> Result<Scan<D>, DiskError> {
    let mut scan = Scan {
        found: None,
        invalid: Vec::new(),
    };
    for (index, name) in SNAPSHOT_FILES.into_iter().enumerate() {
        let file = match disk.open(name) {
            Ok(file) => Arc::new(file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(DiskError::new(DiskCall::Open, name, error)),
        };
        match verify(&file, log_id) {
            Ok(header) => {
                let newest = scan.found.as_ref().map(|found| found.header.sequence);
                if newest.is_none_or(|newest| newest < header.sequence) {
                    scan.found = Some(StoredSnapshot {
                        index,
                        header,
                        file,
                    });
                }
            }
            Err(StreamError::Io(error)) => {
                return Err(DiskError::new(DiskCall::Read, name, error));
            }
            Err(error) => scan.invalid.push((name, error)),
        }
    }
    Ok(scan)
}

fn verify<F: DiskFile>(file: &Arc<F>, log_id: u128) -> Result<StreamHeader, StreamError> {
    let mut stream = StreamReader::open(FileReader::new(Arc::clone(file)))?;
    let header = stream.header();
    let of_another = StreamError::Damaged {
        at: 0,
        problem: "it is not a snapshot of this log",
    };
    if header.kind != StreamKind::Snapshot || header.log_id != log_id {
        return Err(of_another);
    }
    while stream.next_record()?.is_some() {}
    Ok(header)
}

/// A file read from its beginning.
#[derive(Debug)]
pub(crate) struct FileReader<F> {
    file: Arc<F>,
    at: u64,
    buffer: Vec<u8>,
    taken: usize,
}

impl<F> FileReader<F> {
    pub(crate) const fn new(file: Arc<F>) -> Self {
        Self {
            file,
            at: 0,
            buffer: Vec::new(),
            taken: 0,
        }
    }
}

/// Bytes of one read.
const READ_BYTES: usize = 256 << 10;

impl<F: DiskFile> Read for FileReader<F> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.taken >= self.buffer.len() {
            self.buffer.resize(READ_BYTES, 0);
            let count = self.file.read_at(self.at, &mut self.buffer);
            self.buffer.truncate(*count.as_ref().unwrap_or(&0));
            self.at += count? as u64;
            self.taken = 0;
        }
        let rest = self.buffer.get(self.taken..).unwrap_or_default();
        let count = rest.len().min(into.len());
        if let (Some(to), Some(from)) = (into.get_mut(..count), rest.get(..count)) {
            to.copy_from_slice(from);
        }
        self.taken += count;
        Ok(count)
    }
}

/// The snapshot file being written. It moves with the background job.
pub(crate) struct SnapshotFile<D: Disk> {
    disk: Arc<D>,
    pub(crate) index: usize,
    file: Option<Arc<D::File>>,
    allocated: u64,
    pub(crate) written: u64,
    /// Up to here everything is synced.
    synced: u64,
    /// The file has only zeros from `written` up to here.
    erased: u64,
    /// A staging buffer for aligned writes.
    aligned: Vec<u8>,
}

impl<D: Disk> SnapshotFile<D> {
    pub(crate) const fn new(disk: Arc<D>, index: usize) -> Self {
        Self {
            disk,
            index,
            file: None,
            allocated: 0,
            written: 0,
            synced: 0,
            erased: 0,
            aligned: Vec::new(),
        }
    }

    fn name(&self) -> &'static str {
        name_of(self.index)
    }

    /// Writes the next bytes, and syncs when enough were written.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        let file = self.file()?;
        let end = self.written + bytes.len() as u64;
        if end > self.allocated {
            let file_bytes = file_bytes_for(end);
            // Fall back to allocating only what this snapshot needs.
            let allocated = file.allocate(file_bytes).map(|()| file_bytes);
            let allocated = allocated.or_else(|_| file.allocate(end).map(|()| end));
            self.allocated = allocated
                .map_err(|error| DiskError::new(DiskCall::Allocate, self.name(), error))?;
        }
        let at = self.written;
        let written = write_all_at(&*file, at, self.align(bytes));
        written.map_err(|error| DiskError::new(DiskCall::Write, self.name(), error))?;
        self.written = end;
        if end - self.synced >= UNSYNCED_BYTES_MAX {
            self.sync_data()?;
        }
        Ok(())
    }

    /// Writes the next zeros after the written bytes.
    pub(crate) fn erase(&mut self) -> Result<(), DiskError> {
        let file = self.file()?;
        let at = self.erased.max(self.written);
        let left = usize::try_from(self.allocated.saturating_sub(at)).unwrap_or(usize::MAX);
        let zeros = vec![0; left.min(PIECE_BYTES)];
        let written = write_all_at(&*file, at, self.align(&zeros));
        written.map_err(|error| DiskError::new(DiskCall::Write, self.name(), error))?;
        self.erased = at + zeros.len() as u64;
        if self.erased.is_multiple_of(UNSYNCED_BYTES_MAX) {
            self.sync_data()?;
        }
        Ok(())
    }

    /// Whether nothing of an earlier snapshot is left in the file.
    pub(super) const fn is_erased(&self) -> bool {
        self.file.is_some() && self.erased >= self.allocated
    }

    /// Extends the file to `bytes` if it is shorter, so that the space survives a power loss.
    pub(super) fn reserve(&mut self, bytes: u64) -> Result<(), DiskError> {
        let file = self.file()?;
        let missing = bytes.saturating_sub(self.allocated);
        if missing == 0 {
            return Ok(());
        }
        let allocated = match self.disk.free_bytes() {
            // A failed allocation may keep all the space that it found.
            Some(free) if free < missing => Err(io::ErrorKind::StorageFull.into()),
            Some(_) | None => file.allocate(bytes),
        };
        allocated.map_err(|error| DiskError::new(DiskCall::Allocate, self.name(), error))?;
        self.sync()
    }

    /// Truncates both files after the state has shrunk. This snapshot must be synced first, because
    /// truncation may destroy the older one.
    pub(crate) fn trim(&self) {
        let file_bytes = file_bytes_for(self.written);
        if self.allocated.max(self.other_bytes()) <= TRIM_FACTOR * file_bytes {
            return;
        }
        for name in SNAPSHOT_FILES {
            if let Ok(file) = self.disk.open(name)
                && file.len_bytes().is_ok_and(|len| len > file_bytes)
            {
                // A failed truncation only wastes space.
                file.set_len(file_bytes).ok();
            }
        }
    }

    fn other_bytes(&self) -> u64 {
        let other = self.disk.open(name_of(usize::from(self.index == 0)));
        other.and_then(|file| file.len_bytes()).unwrap_or(0)
    }

    /// Copies `bytes` to an aligned address.
    fn align(&mut self, bytes: &[u8]) -> &[u8] {
        self.aligned.clear();
        self.aligned.reserve(bytes.len() + ALIGNMENT - 1);
        let skip = self.aligned.as_ptr().align_offset(ALIGNMENT);
        let skip = skip.min(ALIGNMENT - 1);
        self.aligned.resize(skip, 0);
        self.aligned.extend_from_slice(bytes);
        self.aligned.get(skip..).unwrap_or_default()
    }

    /// Makes the file's content and name durable.
    pub(crate) fn sync(&mut self) -> Result<(), DiskError> {
        self.sync_data()?;
        self.sync_dir()
    }

    /// Makes the file's content durable.
    fn sync_data(&mut self) -> Result<(), DiskError> {
        let file = self.file()?;
        file.sync_data()
            .map_err(|error| DiskError::new(DiskCall::Sync, self.name(), error))?;
        self.synced = self.written;
        Ok(())
    }

    /// Makes the directory's file names durable.
    pub(crate) fn sync_dir(&self) -> Result<(), DiskError> {
        self.disk
            .sync_dir()
            .map_err(|error| DiskError::new(DiskCall::SyncDir, "", error))
    }

    /// Invalidates a snapshot whose sync failed. It is still readable from the page cache but will
    /// never be durable, so recovery after a kill must not use it.
    pub(crate) fn invalidate(&mut self) {
        if let Ok(file) = self.file()
            && invalidate(&*file).is_err()
        {
            // Nothing more can be done if even the write fails.
            self.file = None;
        }
    }

    fn file(&mut self) -> Result<Arc<D::File>, DiskError> {
        if let Some(file) = &self.file {
            return Ok(Arc::clone(file));
        }
        let name = self.name();
        let file = match self.disk.open(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self
                .disk
                .create(name)
                .map_err(|error| DiskError::new(DiskCall::Create, name, error))?,
            opened => opened.map_err(|error| DiskError::new(DiskCall::Open, name, error))?,
        };
        self.allocated = file
            .len_bytes()
            .map_err(|error| DiskError::new(DiskCall::Len, name, error))?;
        let file = Arc::new(file);
        self.file = Some(Arc::clone(&file));
        Ok(file)
    }
}
