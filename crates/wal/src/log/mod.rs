//! The state of the log, appending and statistics.
//!
//! Opening is in `recover`, committing in `commit`, reading in `read`.

mod commit;
mod keep;
mod read;
mod reader;

pub use keep::SegmentFile;
pub use reader::LogReader;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::cache::WriteCache;
use crate::cold::ColdNumbers;
use crate::config::{Config, RECORD_BYTES_MAX};
use crate::disk::{Disk, DiskError};
use crate::error::{AppendError, OpenError, Poisoned, ReplayError};
use crate::format::{BLOCK_BYTES, Claims, Seed};
use crate::lsn::{Geometry, Lsn, SegmentIndex};
use crate::read::ReadCache;
use crate::recover;
use crate::renewal::{FirstNumbers, Renewal};
use crate::segments::Segments;
use crate::slots::{Slot, Slots};
use crate::table;
use crate::tail::{Cursor, ReadBy, Tail};

/// The write-ahead log of one shard. See the crate documentation for an overview.
pub struct Log<D: Disk> {
    pub(crate) config: Config,
    pub(crate) geometry: Geometry,
    tail: Tail,
    cache: WriteCache,
    read_cache: ReadCache,
    corruption: Option<String>,
    segments: Segments<D::File>,
    /// `None` while a flush job is in flight.
    slots: Option<Box<Slots<D>>>,
    /// Files to recycle with the next job.
    freed: Vec<Slot<D::File>>,
    frees: Frees,
    cold: Cold,
    renewal: Renewal,
    first: FirstNumbers,
    disk: Arc<D>,
    lock: Arc<D::Lock>,
    durable: u64,
    in_flight_bytes: usize,
    uncached_bytes: u64,
    marks: Marks,
    space: Space,
    poison: Option<Poisoned>,
}

/// Positions recorded by durable batch headers.
#[derive(Clone, Copy, Debug, Default)]
struct Marks {
    /// A durable header claims that everything below is synced, so damage there is corruption.
    proven: u64,
    /// End of the newest durable batch that holds records.
    records_end: u64,
    /// The position that `proven` was requested to reach, even without records.
    wanted: u64,
    /// The start of the log according to a durable header.
    start_claimed: u64,
    /// Write a marker with the next flush if nothing else is written.
    marker_due: bool,
}

/// Pending requests to free segments.
#[derive(Debug, Default)]
struct Frees {
    windows: BTreeSet<u64>,
    /// `collect_free` has work to do.
    is_due: bool,
    /// The flush in flight removes an obsolete file.
    is_removing_obsolete: bool,
}

/// The state of cold segment writing.
struct Cold {
    numbers: Arc<ColdNumbers>,
    /// The cold segment being written.
    open: Option<u64>,
}

/// Disk space as of the last flush.
#[derive(Debug)]
struct Space {
    /// Why a file could not be created.
    alarm: Option<Arc<DiskError>>,
    /// A batch is waiting for a file that could not be created.
    stalled: bool,
    retry: bool,
    spare_count: usize,
    spare_bytes: u64,
}

/// The result of recovery.
pub(crate) struct Recovered<D: Disk> {
    pub(crate) slots: Slots<D>,
    pub(crate) segments: Segments<D::File>,
    pub(crate) epoch: u64,
    pub(crate) cursor: Cursor,
    /// The claims already on disk.
    pub(crate) claims: Claims,
    /// End of the newest batch that holds records.
    pub(crate) records_end: u64,
    /// The first unused cold segment number.
    pub(crate) next_cold: u64,
}

/// The recovery callback, called with the position and bytes of each record.
pub type Replay<'a> = dyn FnMut(Lsn, &[u8]) -> Result<(), ReplayError> + 'a;

/// Whether there is disk space for publishes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Room {
    /// Publishes can be accepted.
    Ok,
    /// No file can be created (see [`Log::room_error`]). Reject requests that add data; acks and
    /// reclamation continue in the reserve.
    PublishRefused,
}

/// Log statistics.
#[derive(Clone, Debug)]
pub struct LogStats {
    /// Segments in use: replayed, kept and cold.
    pub segments: usize,
    /// Bytes of all durable files, including spares.
    pub bytes_on_disk: u64,
    /// Free files ready for use.
    pub spare: usize,
    /// Bytes in the write and read caches.
    pub cached_bytes: usize,
    /// Appended and not yet durable.
    pub undurable_bytes: usize,
    /// See [`Log::durable`].
    pub durable: Lsn,
    /// The error that stopped the log, if any.
    pub poisoned: Option<Poisoned>,
}

impl<D: Disk> Log<D> {
    /// Opens the log in the directory of `disk`, or creates one if the directory is empty.
    ///
    /// Calls `replay` in order for every valid record from `from` (0 for all) or from
    /// [`Self::claimed_start`], whichever is later. A new epoch then begins in a new segment, into
    /// which the unproven tail is copied. On return every replayed record is durable, and nothing
    /// else from the old tail can reappear. The claimed start is unchanged until
    /// [`Self::set_start`].
    ///
    /// Records above [`Self::proven`] may get new positions; `replay` sees the new ones.
    ///
    /// Cold segments and segments before the start are held unread. The caller must call
    /// [`Self::keep_segments`] once, before any other method.
    ///
    /// # Errors
    /// See [`OpenError`]. Unreadable data is never treated as empty.
    pub fn open(
        disk: Arc<D>,
        config: Config,
        from: Lsn,
        replay: &mut Replay<'_>,
    ) -> Result<Self, OpenError> {
        config.validate().map_err(OpenError::Config)?;
        let recovered = recover::open(disk, &config, from, replay)?;
        Ok(Self::from_recovered(config, recovered))
    }

    fn from_recovered(config: Config, recovered: Recovered<D>) -> Self {
        let geometry = Geometry::new(config.segment_bytes);
        let Recovered {
            slots,
            segments,
            epoch,
            cursor,
            claims,
            records_end,
            next_cold,
        } = recovered;
        let durable = cursor.position;
        let seed = Seed::new(config.log_id, epoch);
        let chunks_max = config.cache_bytes / config.chunk_bytes + CHUNKS_BEYOND_CACHE;
        let tail_claims = Claims {
            synced: durable,
            start: claims.start,
        };
        Self {
            tail: Tail::new(
                geometry,
                seed,
                epoch,
                (config.chunk_bytes, chunks_max),
                tail_claims,
                cursor,
            ),
            cache: WriteCache::new(config.cache_bytes),
            read_cache: ReadCache::new(&config),
            corruption: None,
            segments,
            space: Space {
                alarm: slots.alarm(),
                stalled: false,
                retry: false,
                spare_count: slots.spare_count(),
                spare_bytes: slots.spare_bytes(),
            },
            disk: slots.disk(),
            lock: slots.lock(),
            slots: Some(Box::new(slots)),
            freed: Vec::new(),
            frees: Frees::default(),
            renewal: Renewal::None,
            first: FirstNumbers::default(),
            cold: Cold {
                numbers: Arc::new(ColdNumbers::new(next_cold)),
                open: None,
            },
            durable,
            in_flight_bytes: 0,
            uncached_bytes: 0,
            marks: Marks {
                proven: claims.synced,
                wanted: 0,
                records_end,
                start_claimed: claims.start,
                marker_due: false,
            },
            poison: None,
            geometry,
            config,
        }
    }

    /// Appends a record in memory and returns its position. Never blocks.
    ///
    /// The record is durable once [`Self::durable`] reaches the value of [`Self::end`] right after
    /// this call. Empty records are allowed. The caller must bound [`Self::pending_bytes`].
    ///
    /// Costs one copy of the record, and its checksum when the batch is sealed.
    ///
    /// # Errors
    /// `TooLarge` (nothing was appended) or `Poisoned` (reopen the log).
    #[inline]
    pub fn append(&mut self, record: &[u8]) -> Result<Lsn, AppendError> {
        self.append_for(&[record], ReadBy::Any)
    }

    /// Like [`Self::append`], for a record that is the concatenation of `parts`.
    ///
    /// # Errors
    /// See [`Self::append`].
    pub fn append_parts(&mut self, parts: &[impl AsRef<[u8]>]) -> Result<Lsn, AppendError> {
        self.append_for(parts, ReadBy::Any)
    }

    /// Like [`Self::append`], for a record that only recovery is expected to read. It does not keep
    /// its batch in the cache, but can still be read from disk.
    ///
    /// # Errors
    /// See [`Self::append`].
    #[inline]
    pub fn append_uncached(&mut self, record: &[u8]) -> Result<Lsn, AppendError> {
        self.uncached_bytes += record.len() as u64;
        self.append_for(&[record], ReadBy::Recovery)
    }

    /// Bytes given to [`Self::append_uncached`] since the log was opened.
    #[must_use]
    pub const fn uncached_bytes(&self) -> u64 {
        self.uncached_bytes
    }

    #[inline]
    fn append_for(
        &mut self,
        parts: &[impl AsRef<[u8]>],
        reader: ReadBy,
    ) -> Result<Lsn, AppendError> {
        let record_bytes = parts.iter().map(|part| part.as_ref().len()).sum();
        if record_bytes > RECORD_BYTES_MAX {
            return Err(AppendError::TooLarge { record_bytes });
        }
        if let Some(poison) = &self.poison {
            return Err(AppendError::Poisoned(poison.clone()));
        }
        Ok(Lsn(self.tail.append(parts, reader)))
    }

    /// The position after the newest record.
    #[must_use]
    pub fn end(&self) -> Lsn {
        Lsn(self.tail.end())
    }

    /// Everything below this position survives a crash. Never moves back; stops when poisoned.
    #[must_use]
    pub const fn durable(&self) -> Lsn {
        Lsn(self.durable)
    }

    /// Everything below this position is marked as synced by a durable batch header, so damage
    /// there is detected as corruption and positions there never change. Trails [`Self::durable`]
    /// by one commit or idle marker. Snapshots and other external references may only use positions
    /// below it.
    #[must_use]
    pub const fn proven(&self) -> Lsn {
        Lsn(self.marks.proven)
    }

    /// Bytes waiting for the next [`Self::take_flush`].
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        self.tail.pending_bytes()
    }

    /// Bytes in the flush job in flight, or 0.
    #[must_use]
    pub const fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    /// The segment window that contains `at`.
    #[must_use]
    pub const fn segment_of(&self, at: Lsn) -> SegmentIndex {
        self.geometry.index_of(at.0)
    }

    /// The oldest position that can be read.
    #[must_use]
    pub fn oldest(&self) -> Lsn {
        Lsn(self.segments.oldest().unwrap_or(self.durable))
    }

    /// Whether there is disk space for publishes.
    #[must_use]
    pub const fn room(&self) -> Room {
        if self.space.alarm.is_some() {
            Room::PublishRefused
        } else {
            Room::Ok
        }
    }

    /// The error that makes [`Self::room`] reject publishes, if any.
    #[must_use]
    pub fn room_error(&self) -> Option<&DiskError> {
        self.space.alarm.as_deref()
    }

    /// Whether `bytes` more can be written without the reserve. A record that waits for space
    /// blocks all later records, including the acks that would free space.
    ///
    /// Queries the disk only if the preallocated segment is too small.
    #[must_use]
    pub fn has_room_for(&self, bytes: usize) -> bool {
        let (bytes, payload_max) = (bytes as u64, self.segment_bytes() - 2 * BLOCK_BYTES);
        let undurable = self.tail.end().saturating_sub(self.durable) + bytes;
        if undurable <= payload_max - table::reserved_bytes(self.segment_bytes()) {
            return true;
        }
        // Crash recovery copies the unproven tail, and a jumbo segment does not fit in a spare
        // file.
        let copy = if bytes > payload_max { bytes } else { 0 };
        self.free_bytes() >= undurable + copy + self.config.keep_free_bytes
    }

    /// Asks the disk for its free space. Returns `u64::MAX` if that is unknown.
    #[must_use]
    pub fn free_bytes(&self) -> u64 {
        self.disk.free_bytes().unwrap_or(u64::MAX)
    }

    /// Whether less than half of the last reserve segment is left.
    #[must_use]
    pub const fn is_nearly_exhausted(&self) -> bool {
        self.space.alarm.is_some()
            && self.space.spare_count == 0
            && self.freed.is_empty()
            && self.tail.segment_room() < self.segment_bytes() / 2
    }

    /// The size of a segment.
    #[must_use]
    pub const fn segment_bytes(&self) -> u64 {
        self.config.segment_bytes
    }

    /// The configured size of the write and read caches together.
    #[must_use]
    pub const fn cache_bytes_max(&self) -> usize {
        self.config
            .cache_bytes
            .saturating_add(self.config.read_cache_bytes)
            .saturating_add(self.config.window_cache_bytes)
    }

    /// Frees the read cache if one large read keeps it above its limit.
    pub fn trim_read_cache(&mut self) {
        self.read_cache.trim();
    }

    /// The error that stopped the log, if any.
    #[must_use]
    pub const fn poisoned(&self) -> Option<&Poisoned> {
        self.poison.as_ref()
    }

    /// Returns the log's statistics.
    #[must_use]
    pub fn stats(&self) -> LogStats {
        LogStats {
            segments: self.segments.len(),
            bytes_on_disk: self.segments.file_bytes() + self.space.spare_bytes,
            spare: self.space.spare_count,
            cached_bytes: self.cache.bytes() + self.read_cache.bytes(),
            undurable_bytes: self.tail.pending_bytes() + self.in_flight_bytes,
            durable: self.durable(),
            poisoned: self.poison.clone(),
        }
    }

    /// Checks the internal invariants.
    ///
    /// # Panics
    /// If one is violated, which is a bug in this crate.
    pub fn assert_invariants(&self) {
        let end = self.tail.end();
        assert!(
            self.marks.proven <= self.durable,
            "proven {} beyond durable {}",
            self.marks.proven,
            self.durable
        );
        let is_pending = self.in_flight_bytes > 0 || self.tail.pending_bytes() > 0;
        assert!(
            is_pending || self.durable >= end || self.poison.is_some(),
            "nothing pending but durable {} is below the end {end}",
            self.durable
        );
        assert!(
            self.marks.start_claimed <= self.tail.claims.start,
            "start {} claimed but {} wanted",
            self.marks.start_claimed,
            self.tail.claims.start
        );
    }
}

/// Chunks kept for reuse in addition to those in the cache: one open, two for the flush in flight,
/// and one held by a slow reader.
const CHUNKS_BEYOND_CACHE: usize = 4;
