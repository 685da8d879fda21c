//! Once all messages are gone and their deduplication windows have passed, the disk holds only a
//! few segments, the settings and preallocated files.
//!
//! Source: `docs/development/formats/records.md`; `docs/development/formats/pages.md`;
//! `docs/development/formats/deliveries.md`; `docs/operations/recovery.md`.

use tanda_node::NodeStats;

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "a dead log shrinks";

/// The open segment, the previous one, and one begun when recovery copied the tail.
const SEGMENTS_MAX: usize = 3;
/// The page file keeps at most two growth steps of 64 slots.
const PAGE_FILE_BYTES_MAX: u64 = 2 * 64 * 4096;
/// The two areas of the delivery journal.
const JOURNAL_FILE_BYTES_MAX: u64 = 512 << 10;
/// A snapshot's file is preallocated.
const SNAPSHOT_FILE_BYTES_MAX: u64 = 1 << 20;
/// Snapshot overhead, and the settings of one queue with its dead-letter queue.
const SNAPSHOT_BYTES_MAX: u64 = 1024;
const QUEUE_BYTES_MAX: u64 = 1024;
/// A key with its permissions.
const KEY_BYTES_MAX: u64 = 256;

/// The state that does not depend on messages.
#[derive(Clone, Copy)]
pub(crate) struct Fixed<'a> {
    pub(crate) log: &'a tanda_wal::Config,
    pub(crate) queues: u64,
    pub(crate) keys: u64,
    /// The arguments and replaced values that queues keep for redeclarations.
    pub(crate) declared_bytes: u64,
}

pub(crate) fn when_empty(fixed: Fixed<'_>, stats: &NodeStats, files: &[(String, u64)]) -> Check {
    let segments = stats.log.segments;
    ensure(segments <= SEGMENTS_MAX, NAME, || {
        format!("{segments} segments hold nothing but settings, {SEGMENTS_MAX} at most: {stats:?}")
    })?;
    ensure(stats.pages == 0, NAME, || {
        format!("{} pages hold nothing", stats.pages)
    })?;
    let bytes = stats.snapshot.map_or(0, |snapshot| snapshot.bytes);
    let bytes_max = SNAPSHOT_BYTES_MAX
        + QUEUE_BYTES_MAX * fixed.queues
        + KEY_BYTES_MAX * fixed.keys
        + fixed.declared_bytes;
    ensure(bytes <= bytes_max, NAME, || {
        format!("a snapshot of settings has {bytes} bytes, {bytes_max} at most")
    })?;
    let is_segment = |(name, _): &&(String, u64)| name.ends_with(".seg");
    let count = files.iter().filter(is_segment).count();
    let count_max = SEGMENTS_MAX + fixed.log.spare_segments_max;
    ensure(count <= count_max, NAME, || {
        format!("{count} segment files, {count_max} at most: {files:?}")
    })?;
    for (name, bytes) in files {
        let most = match name.as_str() {
            "index.pages" => PAGE_FILE_BYTES_MAX,
            "deliveries.notes" => JOURNAL_FILE_BYTES_MAX,
            "snapshot-a" | "snapshot-b" => SNAPSHOT_FILE_BYTES_MAX,
            name if name.ends_with(".seg") => fixed.log.segment_bytes,
            _ => 0,
        };
        ensure(*bytes <= most, NAME, || {
            format!("{name} has {bytes} bytes, {most} at most: {files:?}")
        })?;
    }
    Ok(())
}
