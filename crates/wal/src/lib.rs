//! The segmented write-ahead log of one shard, on top of a [`Disk`].
//!
//! This crate handles positions, batches, segment files, group commit, recovery, reads and disk
//! space. Records are opaque to it, and it uses no clock, threads or real files.
//!
//! ```text
//!  append ──> open batch ──seal──> sealed batches ──take_flush──> FlushJob
//!    │        (chunks: the log's own buffers)                         │ run (sync thread):
//!    └─> Lsn                           │                              │ pwrite, fdatasync,
//!                      read <── write cache                           │ next segment, spares
//!                       └──evicted: read back, checked                v
//!                                                     on_flushed ──> durable
//! ```
//!
//! - [`Log::append`] copies a record into the open batch without blocking.
//! - [`Log::take_flush`] seals pending records into a [`FlushJob`]. One job at a time runs on the
//!   shard's sync thread, or inline in the simulator, while appends continue.
//! - [`Log::on_flushed`] advances [`Log::durable`]; effects up to there may be released.
//! - [`Log::read`] reads and verifies a record without the rest of its batch. [`Log::plan_reads`]
//!   does so on another thread.
//! - [`Log::open`] recovers: it truncates a torn tail, rejects corruption, replays every record and
//!   begins a new epoch.
//!
//! `docs/development/formats/log.md` specifies the on-disk format and recovery.
//!
//! A caller that writes snapshots opens the log at a snapshot's position and advances the start
//! with [`Log::set_start`]. Segments before the start stay readable until [`Log::free_segment`].
//! [`ColdWriter`] copies the live records out of mostly dead segments.

mod cache;
mod cold;
mod config;
mod disk;
mod error;
mod flush;
mod format;
pub mod inspect;
mod log;
mod lsn;
pub mod mem_disk;
mod read;
mod recover;
mod renewal;
mod segments;
mod slots;
mod table;
mod tail;

pub use cold::{ColdWriter, ColdWritten};
pub use config::{Config, ConfigError, RECORD_BYTES_MAX};
pub use disk::{Disk, DiskCall, DiskError, DiskFile, read_up_to, write_all_at};
pub use error::{AppendError, ColdError, Corruption, OpenError, Poisoned, ReadError, ReplayError};
pub use flush::{FlushJob, FlushOutcome};
pub use log::{Log, LogReader, LogStats, Replay, Room, SegmentFile};
pub use lsn::{Lsn, SegmentIndex};
pub use read::{RangeRead, ReadJob, ReadOutcome};
pub use recover::stored_segment_bytes;
pub use renewal::{ObsoleteFiles, Renewal};
