//! Copies the unproven tail into the first segment of the new epoch.
//!
//! After a failed sync the tail may exist only in the page cache, and another sync would not
//! persist it. Intact batches after a torn one could also become valid again once the hole is
//! overwritten. Copying under a new epoch solves both problems.

use super::chain::Live;
use super::reader::SegmentReader;
use super::{OldLog, no_slot};
use crate::config::Config;
use crate::disk::{Disk, DiskCall, DiskError, DiskFile, write_all_at};
use crate::error::OpenError;
use crate::format::{BATCH_HEADER_BYTES, BatchHeader, Claims, Seed, SlotState, Unsealed};
use crate::lsn::{Geometry, SegmentIndex, in_memory};
use crate::slots::{Slot, Slots, sync};
use crate::tail::Cursor;

/// The segment and epoch in which the log continues.
pub(super) struct Move {
    pub(super) geometry: Geometry,
    pub(super) index: SegmentIndex,
    pub(super) epoch: u64,
    pub(super) claims: Claims,
}

/// The new segment.
pub(super) struct Carried<F> {
    pub(super) live: Live<F>,
    /// Where the next batch goes.
    pub(super) cursor: Cursor,
    /// Whether anything was copied.
    pub(super) carried: bool,
}

/// Creates the new segment, copies the tail into it and activates it.
///
/// Each step is synced, in this order: a spare header that consumes the epoch, so that a retry uses
/// a higher one; the batches; the header that makes the file part of the log.
pub(super) fn carry<D: Disk>(
    slots: &mut Slots<D>,
    config: &Config,
    old: &OldLog<D::File>,
    to: &Move,
) -> Result<Carried<D::File>, OpenError> {
    let scan = &old.scan;
    let tail_bytes = if scan.has_unproven_records {
        scan.end - scan.proven
    } else {
        0
    };
    let mut cursor = Cursor::for_batch(to.geometry, to.index, tail_bytes);
    let file_bytes = cursor.segment_end - to.geometry.base(to.index);
    let slot = slots
        .take_slot(cursor.segment, file_bytes)
        .map_err(no_slot)?;
    if tail_bytes > 0 {
        slots.write_header(&slot, SlotState::Spare)?;
        cursor.position = copy_batches(&slot, config, old, to, cursor.position)?;
        sync(&slot)?;
    }
    Ok(Carried {
        live: Live {
            window: cursor.segment,
            base: to.geometry.base(to.index),
            previous_end: to.claims.synced,
            start: to.claims.start,
            header: slots.begin(
                slot.clone(),
                cursor.segment,
                to.claims.synced,
                to.claims.start,
            )?,
            slot,
        },
        cursor,
        carried: tail_bytes > 0,
    })
}

/// Copies the unproven batches with new headers, from position `at` on; returns the position
/// after the last.
fn copy_batches<F: DiskFile>(
    slot: &Slot<F>,
    config: &Config,
    old: &OldLog<F>,
    to: &Move,
    at: u64,
) -> Result<u64, OpenError> {
    let mut reader = SegmentReader::new(&old.newest, config);
    let seed = Seed::new(config.log_id, to.epoch);
    let base = to.geometry.base(to.index);
    let mut position = at;
    let mut bytes = Vec::new();
    for from in &old.scan.unproven {
        let (header, records) = reader.batch(*from)?.map_err(|bad| {
            // The batch was valid during the tail scan.
            old.newest.corrupt(*from, bad.describe().to_owned())
        })?;
        bytes.clear();
        bytes.resize(BATCH_HEADER_BYTES, 0);
        bytes.extend_from_slice(records.as_bytes());
        let used = bytes.len();
        bytes.resize(in_memory(header.total_bytes()), 0);
        let copy = Unsealed {
            bytes: &mut bytes,
            used,
            records: header.records,
        };
        BatchHeader::seal(seed, (to.epoch, position), to.claims, copy);
        write_all_at(&*slot.file, position - base, &bytes)
            .map_err(|e| DiskError::new(DiskCall::Write, &slot.name, e))?;
        position += header.total_bytes();
    }
    Ok(position)
}
