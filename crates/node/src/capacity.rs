//! Whether the node has capacity for new messages, and the reason if it does not.

use tanda_engine::{ConnId, Millis, Restriction};
use tanda_wal::{Disk, DiskError};

use crate::Node;

impl<D: Disk> Node<D> {
    /// Whether more than two segments wait to be written. The caller then accepts no requests until
    /// a flush completes, so that a small volume raises its alarm before it must reject publishes.
    #[must_use]
    pub fn is_log_behind(&self) -> bool {
        let undurable = self.log.pending_bytes() + self.log.in_flight_bytes();
        undurable as u64 > 2 * self.log.segment_bytes()
    }

    /// Whether publishes are rejected because the log cannot create a file.
    #[must_use]
    pub fn storage_full(&self) -> bool {
        self.storage_error().is_some()
    }

    /// Why the log cannot create a file, if so: no space, no file descriptor, no permission.
    #[must_use]
    pub fn storage_error(&self) -> Option<&DiskError> {
        self.log.room_error()
    }

    /// [`Self::storage_error`] as a message for the operator.
    #[must_use]
    pub fn storage_problem(&self) -> Option<String> {
        let error = self.storage_error()?;
        let advice = if error.is_out_of_descriptors() {
            "; consume messages, or raise the limit of open files (ulimit -n)"
        } else {
            ""
        };
        Some(format!("{} ({error}){advice}", self.shortage()))
    }

    /// Reports whether free disk space is below the alarm threshold. While it is, the node frees
    /// dead segments and pages as early as it can.
    pub fn note_disk_low(&mut self, is_low: bool) {
        self.is_disk_low = is_low;
        self.snapshots.is_disk_short = is_low || self.storage_full();
    }

    /// See [`tanda_engine::Engine::restrictions`].
    pub fn restrictions(&self) -> impl Iterator<Item = &Restriction> {
        self.engine.restrictions()
    }

    /// See [`tanda_engine::Engine::restriction_changes`].
    #[must_use]
    pub const fn restriction_changes(&self) -> u64 {
        self.engine.restriction_changes()
    }

    /// See [`tanda_engine::Engine::is_blocked`].
    #[must_use]
    pub fn is_blocked(&self, conn: ConnId) -> bool {
        self.engine.is_blocked(conn)
    }

    /// Keeps memory out of the virtual hosts' shares without counting it as used. The simulator
    /// causes restrictions this way, since its queues are small.
    pub const fn reserve_memory(&mut self, bytes: u64) {
        self.memory.reserved_bytes = bytes;
    }

    /// Tells the engine how much of the memory in use belongs to no virtual host.
    pub(crate) fn update_restrictions(&mut self, used_bytes: u64) {
        let known = self.engine.tenant_memory_bytes() + self.log.stats().cached_bytes as u64;
        let caches = self.log.cache_bytes_max() as u64;
        let shared = self
            .memory
            .shared_bytes(caches, used_bytes.saturating_sub(known));
        let now = self.now;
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

    pub(crate) fn note_room(&mut self) {
        self.upkeep.note_room(self.now, !self.storage_full());
        self.note_disk_low(self.is_disk_low);
        self.note_refusal();
    }

    pub(crate) fn is_refusing(&self) -> bool {
        self.storage_full() || self.memory.is_full
    }

    pub(crate) fn note_refusal(&mut self) {
        self.engine.set_storage_full(self.is_refusing());
        self.engine.set_shortage(self.shortage());
        let only_memory = self.memory.is_full && !self.storage_full();
        self.engine.set_lacks_only_memory(only_memory);
    }

    /// The reason given when a publish is rejected.
    fn shortage(&self) -> &'static str {
        match self.storage_error() {
            Some(error) if error.is_out_of_descriptors() => "the broker is out of file descriptors",
            Some(error) if !error.is_no_space() => "the broker cannot create files",
            None if self.memory.is_full => "memory.limit is reached",
            Some(_) | None => "the disk is full",
        }
    }
}
