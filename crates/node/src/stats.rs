//! Node statistics.

use tanda_engine::SegmentUse;
use tanda_model::Lsn;
use tanda_wal::{Disk, LogStats};

use crate::fetch::{ReadCounts, ReadFailure};
use crate::{Node, Pinned, PublishedSnapshot, Store};

/// Statistics of a node. Counters start at zero with the process.
#[derive(Clone, Debug)]
pub struct NodeStats {
    /// Log statistics.
    pub log: LogStats,
    /// Everything below this position survives a crash.
    pub durable: Lsn,
    /// The position after the newest record.
    pub end: Lsn,
    /// Effects that wait for the log.
    pub waiting_effects: usize,
    /// Approximate memory held by those effects.
    pub waiting_bytes: usize,
    /// Counter: events released to connections, deliveries included.
    pub released_events: u64,
    /// Counter: messages in released deliveries.
    pub released_messages: u64,
    /// Counter: unsent messages returned to the engine.
    pub returned_messages: u64,
    /// Counters of the reads of contents and pages.
    pub reads: ReadCounts,
    /// Counter: contents that could not be read back from the log.
    pub read_errors: u64,
    /// The last read error, with its position.
    pub last_read_error: Option<String>,
    /// Messages with unreadable contents that wait for a retry.
    pub unreadable_messages: usize,
    /// The snapshot that recovery would use.
    pub snapshot: Option<PublishedSnapshot>,
    /// Whether a snapshot is in progress.
    pub taking_snapshot: bool,
    /// Counter: snapshots that could not be written.
    pub snapshot_failures: u64,
    /// The last snapshot error.
    pub last_snapshot_error: Option<String>,
    /// Pages in the page file, including those that only a snapshot references.
    pub pages: usize,
    /// Size of the page file.
    pub page_file_bytes: u64,
    /// Counter: pages that could not be read or written.
    pub page_errors: u64,
    /// The last page error.
    pub last_page_error: Option<String>,
    /// Counter: failed writes to the delivery journal. Those deliveries waited for the log instead.
    pub note_errors: u64,
    /// The last delivery journal error.
    pub last_note_error: Option<String>,
    /// Total and live bytes of the segments that recovery does not replay, as of the last check.
    /// The difference is dead space pinned by live messages.
    pub pinned: Pinned,
    /// The oldest of these segments.
    pub oldest_kept_segment: Option<u64>,
    /// Bytes of closed segments and of the page file that no message needs.
    pub reclaimable_bytes: u64,
    /// Whether most of the kept segments have waited for reclaim for a minute.
    pub is_reclaim_behind: bool,
    /// Counter: messages whose contents were copied out of mostly dead segments, and their bytes.
    pub copied: SegmentUse,
    /// Counter: failed copy jobs.
    pub copy_failures: u64,
    /// The last copy error.
    pub last_copy_error: Option<String>,
    /// Approximate memory used by the index, the log's caches, buffers and scripts.
    pub memory_bytes: u64,
    /// The part of `memory_bytes` used by scripts.
    pub script_bytes: u64,
    /// The part of `memory_bytes` in the buffers of connections.
    pub connection_bytes: u64,
    /// The part of `memory_bytes` in large contents that connections are sending.
    pub outbound_bytes: u64,
    /// Publishes are rejected above this; 0 = no limit.
    pub memory_limit_bytes: u64,
    /// Whether the memory limit is reached.
    pub memory_full: bool,
    /// The queues and virtual hosts that are restricted for their memory use.
    pub restrictions: Vec<tanda_model::Restriction>,
    /// Whether the log cannot create a file. Publishes are rejected, but settling continues.
    pub storage_full: bool,
    /// The reason for `storage_full`.
    pub storage_problem: Option<String>,
    /// The log error that stopped the node, if any.
    pub failed: Option<String>,
}

/// The counters that the node keeps itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) released_events: u64,
    pub(crate) released_messages: u64,
    pub(crate) returned_messages: u64,
    pub(crate) read_errors: u64,
    pub(crate) last_read_error: Option<String>,
}

impl Counters {
    pub(crate) fn on_read_failed(&mut self, failure: ReadFailure) {
        self.read_errors += 1;
        self.last_read_error = Some(failure.message);
    }
}

impl<D: Disk> Node<D> {
    /// Returns the node's statistics. Allocates, so do not call it on every pass.
    #[must_use]
    pub fn stats(&self) -> NodeStats {
        let counters = self.counters.clone();
        NodeStats {
            memory_bytes: self.memory_bytes(),
            script_bytes: self.memory.script_bytes,
            connection_bytes: self.buffers.connection_bytes,
            outbound_bytes: self.engine.status().outbound_bytes(),
            memory_limit_bytes: self.memory.limit_bytes,
            memory_full: self.memory.is_full,
            restrictions: self.restrictions().cloned().collect(),
            waiting_effects: self.effects.len(),
            waiting_bytes: self.effects.bytes(),
            released_events: counters.released_events,
            released_messages: counters.released_messages,
            returned_messages: counters.returned_messages,
            read_errors: counters.read_errors,
            last_read_error: counters.last_read_error,
            unreadable_messages: self.withheld.iter().map(|u| u.batch.items.len()).sum(),
            ..NodeStats::of(&self.store)
        }
    }
}

impl NodeStats {
    /// Adds the amounts and errors of another group on the same node. Positions stay as they are.
    pub fn add(&mut self, other: Self) {
        macro_rules! sum {
            ($($($field:ident).+),*) => { $(self.$($field).+ += other.$($field).+;)* };
        }
        macro_rules! first {
            ($($field:ident),*) => { $(self.$field = self.$field.take().or(other.$field);)* };
        }
        // Every engine counts the buffers of the node's connections.
        self.memory_bytes = (self.memory_bytes + other.memory_bytes)
            .saturating_sub(self.connection_bytes.min(other.connection_bytes));
        self.connection_bytes = self.connection_bytes.max(other.connection_bytes);
        sum!(
            log.segments,
            log.bytes_on_disk,
            log.spare,
            log.cached_bytes,
            log.undurable_bytes
        );
        sum!(
            waiting_effects,
            waiting_bytes,
            released_events,
            released_messages,
            returned_messages
        );
        sum!(
            read_errors,
            unreadable_messages,
            snapshot_failures,
            page_errors,
            note_errors,
            copy_failures
        );
        sum!(reads.background, reads.blocking);
        sum!(pages, page_file_bytes, script_bytes, outbound_bytes);
        sum!(
            reclaimable_bytes,
            pinned.file_bytes,
            pinned.live_bytes,
            copied.messages,
            copied.bytes
        );
        first!(
            last_read_error,
            last_snapshot_error,
            last_page_error,
            last_note_error,
            last_copy_error
        );
        first!(storage_problem, failed);
        self.taking_snapshot |= other.taking_snapshot;
        self.is_reclaim_behind |= other.is_reclaim_behind;
        self.memory_full |= other.memory_full;
        self.storage_full |= other.storage_full;
        self.restrictions.extend(other.restrictions);
    }

    /// The statistics of a store, without those of an engine.
    pub(crate) fn of<D: Disk>(store: &Store<D>) -> Self {
        let owned = |(count, error): (u64, Option<&str>)| (count, error.map(str::to_owned));
        let (snapshot_failures, last_snapshot_error) = owned(store.snapshots.failures());
        let (note_errors, last_note_error) = owned(store.delivery_journal.errors());
        let (page_errors, last_page_error) = owned(store.pages.errors());
        let (copy_failures, last_copy_error) = owned(store.reclaim.failures());
        Self {
            snapshot: store.snapshots.published(),
            taking_snapshot: store.snapshots.is_taking(),
            snapshot_failures,
            last_snapshot_error,
            pages: store.pages.used(),
            page_file_bytes: store.pages.bytes(),
            page_errors,
            last_page_error,
            note_errors,
            last_note_error,
            pinned: store.reclaim.space.pinned,
            reclaimable_bytes: store.reclaim.space.dead_bytes + store.pages.dead_bytes(),
            is_reclaim_behind: store.reclaim.space.is_behind(store.now),
            oldest_kept_segment: store.oldest_kept(),
            copied: store.reclaim.copied,
            copy_failures,
            last_copy_error,
            log: store.log.stats(),
            reads: store.read_counts(),
            durable: store.durable(),
            end: store.end(),
            storage_full: store.is_full(),
            storage_problem: store.storage_problem(),
            failed: store.failed.clone(),
            memory_bytes: store.memory_bytes(),
            script_bytes: 0,
            connection_bytes: 0,
            outbound_bytes: 0,
            memory_limit_bytes: 0,
            memory_full: false,
            restrictions: Vec::new(),
            waiting_effects: 0,
            waiting_bytes: 0,
            released_events: 0,
            released_messages: 0,
            returned_messages: 0,
            read_errors: 0,
            last_read_error: None,
            unreadable_messages: 0,
        }
    }
}
