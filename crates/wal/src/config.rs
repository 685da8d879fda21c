//! Log configuration.

use crate::format::BLOCK_BYTES;
use crate::lsn::in_memory;

/// Maximum record size: a 256 MiB body plus 1 KiB for the caller's framing.
pub const RECORD_BYTES_MAX: usize = (256 << 20) + 1024;

/// Settings of one log; `Config::new` gives the defaults.
#[derive(Clone, Debug)]
pub struct Config {
    /// Random ID, generated once by the caller and stored in the data directory. Files with another
    /// ID are rejected.
    pub log_id: u128,
    /// The shard this log belongs to; checked like `log_id`.
    pub shard: u32,
    /// Size of a segment window and file: a power of two, 16 KiB to 1 GiB. It cannot change later,
    /// because it maps positions to segments.
    pub segment_bytes: u64,
    /// Size of a write buffer and so the largest batch of small records: a multiple of 4096, at
    /// most `segment_bytes`.
    pub chunk_bytes: usize,
    /// Maximum bytes of recently written data kept in memory for reads.
    pub cache_bytes: usize,
    /// Bytes of data and checksums read from disk that stay cached. The latest read always does.
    pub read_cache_bytes: usize,
    /// Size of the cache for parts of the log that are read densely but out of order.
    pub window_cache_bytes: usize,
    /// The largest read-ahead of a sequential reader.
    pub read_ahead_bytes: usize,
    /// Preallocated segments reserved for acks and reclamation on a full disk. Two suffice
    /// indefinitely: a snapshot frees one while the other is written.
    pub reserve_segments: usize,
    /// Free segment files kept for reuse; more are removed. At least `reserve_segments + 1`.
    pub spare_segments_max: usize,
    /// The disk is treated as full if a new spare file would leave fewer free bytes than this.
    pub keep_free_bytes: u64,
}

impl Config {
    /// Returns the defaults: 64 MiB segments, 1 MiB chunks and a 64 MiB cache.
    #[must_use]
    pub const fn new(log_id: u128, shard: u32) -> Self {
        Self {
            log_id,
            shard,
            segment_bytes: 64 << 20,
            chunk_bytes: 1 << 20,
            cache_bytes: 64 << 20,
            read_cache_bytes: 8 << 20,
            window_cache_bytes: 0,
            read_ahead_bytes: 256 << 10,
            reserve_segments: 2,
            spare_segments_max: 5,
            keep_free_bytes: 0,
        }
    }

    /// Sets the segment size, and lowers the chunk size if it would exceed it.
    pub fn set_segment_bytes(&mut self, segment_bytes: u64) {
        self.segment_bytes = segment_bytes;
        let chunk_bytes_max = usize::try_from(segment_bytes).unwrap_or(usize::MAX);
        self.chunk_bytes = self.chunk_bytes.min(chunk_bytes_max);
    }

    /// The smallest sensible settings, for tests and the simulator: 64 KiB segments.
    #[must_use]
    pub const fn small(log_id: u128, shard: u32) -> Self {
        Self {
            segment_bytes: 64 << 10,
            chunk_bytes: 16 << 10,
            cache_bytes: 64 << 10,
            read_cache_bytes: 32 << 10,
            read_ahead_bytes: 16 << 10,
            reserve_segments: 1,
            spare_segments_max: 4,
            ..Self::new(log_id, shard)
        }
    }

    /// Validates the settings.
    ///
    /// # Errors
    /// The first invalid setting.
    pub const fn validate(&self) -> Result<(), ConfigError> {
        if !self.segment_bytes.is_power_of_two()
            || self.segment_bytes < SEGMENT_BYTES_MIN
            || self.segment_bytes > SEGMENT_BYTES_MAX
        {
            return Err(ConfigError::SegmentBytes(self.segment_bytes));
        }
        if self.chunk_bytes == 0
            || !self.chunk_bytes.is_multiple_of(in_memory(BLOCK_BYTES))
            || self.chunk_bytes as u64 > self.segment_bytes
        {
            return Err(ConfigError::ChunkBytes(self.chunk_bytes));
        }
        if self.spare_segments_max <= self.reserve_segments {
            return Err(ConfigError::SpareSegments {
                spare_segments_max: self.spare_segments_max,
                reserve_segments: self.reserve_segments,
            });
        }
        Ok(())
    }
}

/// An invalid setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ConfigError {
    /// `segment_bytes` is not a power of two from 16 KiB to 1 GiB.
    #[error(
        "segment_bytes is {bytes}; use a power of two from {SEGMENT_BYTES_MIN} to \
         {SEGMENT_BYTES_MAX}",
        bytes = .0
    )]
    SegmentBytes(u64),
    /// `chunk_bytes` is not a multiple of 4096 between 4096 and `segment_bytes`.
    #[error(
        "chunk_bytes is {bytes}; use a multiple of {BLOCK_BYTES}, at most segment_bytes",
        bytes = .0
    )]
    ChunkBytes(usize),
    /// `spare_segments_max` must exceed `reserve_segments`.
    #[error(
        "spare_segments_max is {spare_segments_max}; it must be more than \
         reserve_segments, which is {reserve_segments}"
    )]
    SpareSegments {
        /// The configured maximum.
        spare_segments_max: usize,
        /// The configured reserve.
        reserve_segments: usize,
    },
}

const SEGMENT_BYTES_MIN: u64 = 16 << 10;
/// A whole batch must fit in memory.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;
