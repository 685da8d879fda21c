//! An in-memory disk that can crash, fail and fill up, for tests and the simulator.
//!
//! Its behaviour depends only on the seed and the order of calls. It assumes only this of a real
//! disk:
//! - `sync_data` makes a file's content and length durable, and `sync_dir` the names. In a
//!   [`MemDisk::crash`] each unsynced 512-byte sector, length and name change survives at random,
//!   so writes are lost, torn and reordered.
//! - A sector is written atomically.
//! - After a failed `sync_data` the written data is still readable, but later syncs do not persist
//!   it (as on Linux, which marks the pages clean).
//! - Synced content is never lost. Use [`MemDisk::set_content`] to damage it.

mod content;
mod faults;
mod inode;
mod state;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::{Disk, DiskCall, DiskFile, EMFILE};
pub use faults::Fault;
use state::State;

/// A handle to an in-memory disk. Clones share the disk.
///
/// After [`Self::crash`], [`Self::kill`] or [`Self::restart`], file operations on older handles and
/// their files fail; use the returned handle. The control methods work on any handle.
#[derive(Clone)]
pub struct MemDisk {
    state: Arc<Mutex<State>>,
    generation: u64,
}

impl MemDisk {
    /// An empty disk without a size limit.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            state: Arc::new(Mutex::new(State::new(seed))),
            generation: 0,
        }
    }

    /// Simulates a power loss: unsynced data is lost, torn or kept according to the seed. Cancels
    /// pending faults and [`Self::crash_after`], and returns a new handle.
    #[must_use = "older handles no longer work"]
    pub fn crash(&self) -> Self {
        self.next_generation(State::lose_unsynced)
    }

    /// Simulates killing the process: all writes stay readable but unsynced. Returns a new handle.
    #[must_use = "older handles no longer work"]
    pub fn kill(&self) -> Self {
        self.next_generation(|_| {})
    }

    /// After this many more operations every operation fails, as if the machine had stopped, until
    /// [`Self::restart`].
    pub fn crash_after(&self, operations: u64) {
        self.lock_state().crash_after(operations);
    }

    /// Whether a [`Self::crash_after`] has triggered.
    #[must_use]
    pub fn is_down(&self) -> bool {
        self.lock_state().is_down()
    }

    /// Restores power. Equivalent to [`Self::crash`].
    #[must_use = "older handles no longer work"]
    pub fn restart(&self) -> Self {
        self.crash()
    }

    /// Injects `fault` into the `nth` call of this kind from now; 1 is the next call.
    pub fn inject(&self, call: DiskCall, nth: u64, fault: Fault) {
        self.lock_state().faults.inject(call, nth, fault);
    }

    /// Limits the total size of all files; `None` for no limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock_state().capacity = bytes;
    }

    /// [`Disk::check_descriptors`] fails while the disk has this many files; `None` for no limit.
    pub fn set_files_max(&self, files: Option<usize>) {
        self.lock_state().files_max = files;
    }

    /// Bytes of all files.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.lock_state().used_bytes()
    }

    /// Makes `sync_data` and `sync_dir` succeed without syncing, to verify that a test detects data
    /// loss.
    pub fn set_lying(&self, is_lying: bool) {
        self.lock_state().is_lying = is_lying;
    }

    /// Chooses the file offsets at which [`DiskFile::read_resident_at`] succeeds; by default none.
    pub fn set_resident(&self, is_resident: fn(u64) -> bool) {
        self.lock_state().is_resident = is_resident;
    }

    /// How many calls of this kind were made so far.
    #[must_use]
    pub fn calls(&self, call: DiskCall) -> u64 {
        self.lock_state().faults.calls(call)
    }

    /// How many calls of any kind were made so far.
    #[must_use]
    pub fn calls_total(&self) -> u64 {
        self.lock_state().faults.calls_total()
    }

    /// How many bytes were read so far.
    #[must_use]
    pub fn bytes_read(&self) -> u64 {
        self.lock_state().bytes_read
    }

    /// Names of the files, sorted.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.lock_state().names()
    }

    /// The content of a file as a reader sees it now.
    #[must_use]
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        self.lock_state().content(name)
    }

    /// Names of the files that contain `bytes`, sorted.
    #[must_use]
    pub fn names_containing(&self, bytes: &[u8]) -> Vec<String> {
        let is_match = |it: &[u8]| it.first() == bytes.first() && it == bytes;
        let mut names = self.names();
        names.retain(|name| {
            self.content(name)
                .is_some_and(|it| it.windows(bytes.len()).any(is_match))
        });
        names
    }

    /// Creates or replaces a synced file, for fixtures and for damaging a file.
    pub fn set_content(&self, name: &str, content: &[u8]) {
        self.lock_state().set_content(name, content);
    }

    /// Flips a bit of a file in place. Open handles see the change.
    pub fn damage(&self, name: &str, offset: usize) {
        self.lock_state().damage(name, offset);
    }

    /// Makes a byte read with a flipped bit until [`Self::mend`] or until it is rewritten.
    pub fn rot(&self, name: &str, offset: usize) {
        self.lock_state().rot(name, offset);
    }

    /// Undoes every [`Self::rot`].
    pub fn mend(&self) {
        self.lock_state().mend();
    }

    fn next_generation(&self, change: impl FnOnce(&mut State)) -> Self {
        let mut state = self.lock_state();
        change(&mut state);
        let generation = state.begin_generation();
        Self {
            state: Arc::clone(&self.state),
            generation,
        }
    }

    fn lock_state(&self) -> MutexGuard<'_, State> {
        // A panic in another test thread does not invalidate the state.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file of a [`MemDisk`].
pub struct MemFile {
    disk: MemDisk,
    inode: u64,
}

/// The lock of a [`MemDisk`]. Released on drop, crash or kill.
pub struct MemLock {
    disk: MemDisk,
}

impl Drop for MemLock {
    fn drop(&mut self) {
        self.disk.lock_state().unlock(self.disk.generation);
    }
}

impl Disk for MemDisk {
    type File = MemFile;
    type Lock = MemLock;

    fn lock(&self) -> io::Result<MemLock> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::Lock)?;
        state.lock()?;
        Ok(MemLock { disk: self.clone() })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::List)?;
        Ok(state.names())
    }

    fn create(&self, name: &str) -> io::Result<MemFile> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::Create)?;
        let inode = state.create(name)?;
        Ok(self.file(inode))
    }

    fn open(&self, name: &str) -> io::Result<MemFile> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::Open)?;
        let inode = state.find(name)?;
        Ok(self.file(inode))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::Remove)?;
        state.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::Rename)?;
        state.rename(from, to)
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.lock_state();
        state.begin(self.generation, DiskCall::SyncDir)?;
        state.sync_dir();
        Ok(())
    }

    fn free_bytes(&self) -> Option<u64> {
        self.lock_state().free_bytes()
    }

    fn check_descriptors(&self) -> io::Result<()> {
        let state = self.lock_state();
        match state.files_max {
            Some(max) if state.names().len() >= max => Err(io::Error::from_raw_os_error(EMFILE)),
            Some(_) | None => Ok(()),
        }
    }
}

impl MemDisk {
    fn file(&self, inode: u64) -> MemFile {
        MemFile {
            disk: self.clone(),
            inode,
        }
    }
}

impl DiskFile for MemFile {
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut state = self.disk.lock_state();
        let len = state.begin_sized(self.disk.generation, DiskCall::Read, into.len())?;
        let into = into.get_mut(..len).unwrap_or_default();
        let count = state.inode(self.inode)?.read(offset, into);
        state.bytes_read += count as u64;
        Ok(count)
    }

    fn read_resident_at(&self, offset: u64, into: &mut [u8]) -> bool {
        let mut state = self.disk.lock_state();
        (state.is_resident)(offset)
            && state.is_working(self.disk.generation)
            && state
                .inode(self.inode)
                .is_ok_and(|it| it.read(offset, into) == into.len())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.disk.lock_state();
        let len = state.begin_sized(self.disk.generation, DiskCall::Write, bytes.len())?;
        let bytes = bytes.get(..len).unwrap_or_default();
        state.reserve(self.inode, offset + len as u64)?;
        state.inode(self.inode)?.write(offset, bytes);
        Ok(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.disk.lock_state();
        let is_working = state.is_working(self.disk.generation);
        match state.begin(self.disk.generation, DiskCall::Sync) {
            Ok(()) if state.is_lying => Ok(()),
            Ok(()) => {
                state.inode(self.inode)?.sync();
                Ok(())
            }
            Err(e) => {
                // No sync is attempted once the machine is down.
                if is_working {
                    state.inode(self.inode)?.fail_sync();
                }
                Err(e)
            }
        }
    }

    fn len_bytes(&self) -> io::Result<u64> {
        let mut state = self.disk.lock_state();
        state.begin(self.disk.generation, DiskCall::Len)?;
        Ok(state.inode(self.inode)?.len_bytes())
    }

    fn allocate(&self, len_bytes: u64) -> io::Result<()> {
        let mut state = self.disk.lock_state();
        state.begin(self.disk.generation, DiskCall::Allocate)?;
        state.reserve(self.inode, len_bytes)?;
        state.inode(self.inode)?.allocate(len_bytes);
        Ok(())
    }

    fn set_len(&self, len_bytes: u64) -> io::Result<()> {
        let mut state = self.disk.lock_state();
        state.begin(self.disk.generation, DiskCall::SetLen)?;
        state.inode(self.inode)?.set_len(len_bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
