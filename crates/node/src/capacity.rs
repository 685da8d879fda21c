//! Whether the node has capacity for new messages, and the reason if it does not.

use tanda_model::{ConnId, Millis, Restriction};
use tanda_wal::Disk;

use crate::Node;
use crate::store::shortage_of;

impl<D: Disk> Node<D> {
    /// See [`crate::Store::is_log_behind`].
    #[must_use]
    pub fn is_log_behind(&self) -> bool {
        self.store.is_log_behind()
    }

    /// Whether publishes are rejected because the log cannot create a file.
    #[must_use]
    pub fn storage_full(&self) -> bool {
        self.store.is_full()
    }

    /// See [`crate::Store::note_disk_low`].
    pub fn note_disk_low(&mut self, is_low: bool) {
        self.store.note_disk_low(is_low);
    }

    /// Reports whether most other members of the cluster lack disk space. Publishes are then
    /// rejected.
    pub fn note_followers_full(&mut self, are_full: bool) {
        if core::mem::replace(&mut self.are_followers_full, are_full) != are_full {
            self.note_refusal();
        }
    }

    /// See `Status::restrictions`.
    pub fn restrictions(&self) -> impl Iterator<Item = &Restriction> {
        self.engine.status().restrictions()
    }

    /// See `Status::restriction_changes`.
    #[must_use]
    pub fn restriction_changes(&self) -> u64 {
        self.engine.status().restriction_changes()
    }

    /// See `Status::is_blocked`.
    #[must_use]
    pub fn is_blocked(&self, conn: ConnId) -> bool {
        self.engine.status().is_blocked(conn)
    }

    /// Keeps memory out of the virtual hosts' shares without counting it as used. The simulator
    /// causes restrictions this way, since its queues are small.
    pub const fn reserve_memory(&mut self, bytes: u64) {
        self.memory.reserved_bytes = bytes;
    }

    /// Tells the engine how much of the memory in use belongs to no virtual host.
    pub(crate) fn update_restrictions(&mut self, used_bytes: u64) {
        let known = self.engine.status().vhost_memory_bytes() + self.store.memory_bytes();
        let caches = self.store.log.cache_bytes_max() as u64;
        let shared = self
            .memory
            .shared_bytes(caches, used_bytes.saturating_sub(known));
        let now = self.store.engine_now();
        self.with_engine(|engine, journal, out| {
            engine.on_memory_measured(now, journal, shared, out)
        });
    }

    /// When an idle node measures memory again, so that an alarm or a restriction can end.
    pub(crate) fn memory_deadline(&self) -> Option<Millis> {
        match self.restrictions().next() {
            Some(_) => self.memory.next_idle_measurement(),
            None => self.memory.next_deadline(),
        }
    }

    pub(crate) fn is_refusing(&self) -> bool {
        self.storage_full() || self.memory.is_full || self.are_followers_full
    }

    pub(crate) fn note_refusal(&mut self) {
        let (is_refusing, shortage) = (self.is_refusing(), self.shortage());
        self.engine.conditions().set_storage_full(is_refusing);
        self.engine.conditions().set_shortage(shortage);
        let only_memory = self.memory.is_full && !self.storage_full() && !self.are_followers_full;
        self.engine.conditions().set_lacks_only_memory(only_memory);
    }

    /// The reason given when a publish is rejected.
    fn shortage(&self) -> &'static str {
        match self.store.storage_error() {
            Some(error) => shortage_of(error),
            None if self.memory.is_full => "memory.limit is reached",
            None if self.are_followers_full => "the disks of the other nodes are full",
            None => "the disk is full",
        }
    }

    /// Measures memory use and rejects publishes above the limit.
    pub(crate) fn watch_memory(&mut self) {
        if !self.memory.is_due(self.store.now) {
            return;
        }
        let was_full = self.memory.is_full;
        if self.memory.is_short {
            // Buffers keep the size of the largest message after it has left.
            self.engine.release_buffers();
            self.store.log.trim_read_cache();
        }
        let buffers = self.buffer_bytes();
        let used = self.memory_bytes() - buffers + self.buffers.lasting(self.store.now, buffers);
        self.memory.note(self.store.now, used);
        if self.memory.is_full != was_full {
            self.note_refusal();
        }
        self.update_restrictions(used);
    }

    /// Reports the memory of the other groups in this process, which counts toward the limit.
    pub const fn note_other_memory(&mut self, bytes: u64) {
        self.memory.other_bytes = bytes;
    }

    /// Reports the memory used by the script host, which counts toward the node's limit.
    pub const fn note_script_memory(&mut self, bytes: u64) {
        self.memory.script_bytes = bytes;
    }

    /// Whether the memory limit is near. Publishes are still accepted, but publishers should be
    /// blocked.
    #[must_use]
    pub const fn memory_short(&self) -> bool {
        self.memory.is_short
    }

    /// Whether publishes are rejected because the memory limit is reached.
    #[must_use]
    pub const fn memory_full(&self) -> bool {
        self.memory.is_full
    }

    /// Approximate memory used by the index, the log's caches, buffers and scripts.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.engine.memory_bytes()
            + self.store.memory_bytes()
            + self.buffer_bytes()
            + self.memory.script_bytes
    }
}
