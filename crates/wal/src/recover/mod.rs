//! Recovery: finds the valid records and a safe position to continue from.
//!
//! The order of steps matters: after a crash at any point, the next attempt must find the same
//! records. Nothing that the old log may need is overwritten until the new segment's header is
//! synced. See `docs/development/formats/log.md`, "Recovery".

mod carry;
mod chain;
mod inventory;
mod reader;
mod tail_scan;

use std::io::ErrorKind;
use std::sync::Arc;

use crate::config::Config;
use crate::disk::{Disk, DiskCall, DiskError, DiskFile, write_all_at};
use crate::error::{OpenError, ReplayError};
use crate::format::{Claims, SlotState};
use crate::log::{Recovered, Replay};
use crate::lsn::{Geometry, Lsn, SegmentIndex};
use crate::segments::{Segment, Segments};
use crate::slots::{Inventory, NoSlot, Slot, Slots, sync};
use crate::table;
use crate::tail::{Cursor, Window};
use chain::Live;
use inventory::Found;
pub use inventory::stored_segment_bytes;
use tail_scan::TailScan;

pub(crate) fn open<D: Disk>(
    disk: Arc<D>,
    config: &Config,
    from: Lsn,
    replay: &mut Replay<'_>,
) -> Result<Recovered<D>, OpenError> {
    let lock = Arc::new(take_lock(&*disk)?);
    let found = inventory::read(&*disk, config)?;
    let (live, spares) = chain::sort_files(found.files)?;
    let next = Inventory {
        lock,
        spares,
        next_number: found.next_number,
        epoch: found.epoch_max,
    };
    let mut recovered = match live.last() {
        None if !found.cold.is_empty() || from > Lsn(0) => {
            return Err(OpenError::EndsEarly {
                end: Lsn(0),
                needed: from,
            });
        }
        None => begin_log(disk, config, next)?,
        Some(_) => {
            let old = OldLog::read(config, live, from, replay)?;
            continue_log(disk, config, next, old, replay)?
        }
    };
    hold_cold(config, &mut recovered, found.cold);
    Ok(recovered)
}

/// Adds the cold segments to what was recovered.
fn hold_cold<D: Disk>(config: &Config, recovered: &mut Recovered<D>, cold: Vec<Found<D::File>>) {
    let geometry = Geometry::new(config.segment_bytes);
    for found in cold {
        if let Ok(live) = as_live(found, geometry) {
            let end = live.window.numbers().end & !geometry.cold_bit();
            recovered.next_cold = recovered.next_cold.max(end);
            recovered.segments.insert_cold(live.into_unread(geometry));
        }
    }
}

fn take_lock<D: Disk>(disk: &D) -> Result<D::Lock, OpenError> {
    disk.lock().map_err(|e| {
        if e.kind() == ErrorKind::WouldBlock {
            OpenError::Locked
        } else {
            OpenError::Disk(DiskError::new(DiskCall::Lock, "", e))
        }
    })
}

/// Starts a log in a directory without segments.
fn begin_log<D: Disk>(
    disk: Arc<D>,
    config: &Config,
    found: Inventory<D>,
) -> Result<Recovered<D>, OpenError> {
    let geometry = Geometry::new(config.segment_bytes);
    if found.epoch > 0 {
        // This spare was created by a running log, so the log's segments are missing.
        return Err(OpenError::MissingSegment {
            before: Lsn(0),
            named_by: found
                .spares
                .first()
                .map_or_else(String::new, |slot| slot.name.clone()),
        });
    }
    let mut slots = Slots::new(disk, config, found);
    let cursor = Cursor::for_batch(geometry, SegmentIndex(1), 0);
    let claims = Claims {
        synced: cursor.position,
        start: geometry.base(SegmentIndex(1)),
    };
    let slot = slots
        .take_slot(cursor.segment, geometry.segment_bytes())
        .map_err(no_slot)?;
    slots.set_epoch(FIRST_EPOCH);
    slots.begin(slot.clone(), cursor.segment, 0, claims.start)?;
    slots.create_spares()?;
    let mut segments = Segments::new(geometry);
    segments.push(Segment::new(geometry, cursor.segment, FIRST_EPOCH, slot));
    Ok(Recovered {
        slots,
        segments,
        epoch: FIRST_EPOCH,
        cursor,
        claims,
        records_end: cursor.position,
        next_cold: 1,
    })
}

/// An existing log whose proven records have been replayed.
struct OldLog<F> {
    newest: Live<F>,
    scan: TailScan,
    /// The unread segments before the start, then those with proven records, oldest first.
    segments: Segments<F>,
    passed_over: Vec<Live<F>>,
    /// Proven end of the log.
    proven_end: u64,
    /// The previously claimed start or, on a full replay, the base of the oldest segment with
    /// proven records.
    start: Option<u64>,
}

impl<F: DiskFile> OldLog<F> {
    fn read(
        config: &Config,
        live: Vec<Live<F>>,
        from: Lsn,
        replay: &mut Replay<'_>,
    ) -> Result<Self, OpenError> {
        let mut live = live;
        let Some(newest) = live.pop() else {
            return Err(OpenError::MissingSegment {
                before: Lsn(0),
                named_by: String::new(),
            });
        };
        let geometry = Geometry::new(config.segment_bytes);
        let scan = tail_scan::scan(&newest, config)?;
        if from > Lsn(0) && from.0 < scan.start {
            return Err(OpenError::StartsLater {
                start: Lsn(scan.start),
                from,
            });
        }
        let chain = chain::walk(geometry, live, &newest, scan.start.max(from.0))?;
        let has_proven = scan.proven > geometry.first_batch(newest.window.index);
        let proven_end = if has_proven {
            scan.proven
        } else {
            newest.previous_end
        };
        // If the newest segment has no proven batch, no record lies between the proven end and its
        // first batch.
        if from.0 > scan.proven.max(proven_end) {
            return Err(OpenError::EndsEarly {
                end: Lsn(proven_end),
                needed: from,
            });
        }
        let mut segments = Segments::new(geometry);
        for live in chain.held {
            segments.push(live.into_unread(geometry));
        }
        let mut replay = skip_before(from, replay);
        let mut start = None;
        for (link, end) in chain.links {
            start = start.or(Some(link.base));
            segments.push(reader::replay_segment(
                &link,
                end,
                false,
                config,
                &mut replay,
            )?);
        }
        if has_proven {
            let end = scan.proven;
            start = start.or(Some(newest.base));
            segments.push(reader::replay_segment(
                &newest,
                end,
                true,
                config,
                &mut replay,
            )?);
        }
        if from > Lsn(0) {
            // The caller's snapshot may still be lost, so keep the old start until a new one is
            // claimed.
            start = Some(scan.start);
        }
        Ok(Self {
            start,
            newest,
            scan,
            segments,
            passed_over: chain.passed_over,
            proven_end,
        })
    }
}

/// Wraps `replay` to skip the records before `from`.
fn skip_before(
    from: Lsn,
    replay: &mut Replay<'_>,
) -> impl FnMut(Lsn, &[u8]) -> Result<(), ReplayError> {
    move |at, record| {
        if at < from {
            return Ok(());
        }
        replay(at, record)
    }
}

/// Begins a new epoch after the old log and copies the unproven tail into it.
fn continue_log<D: Disk>(
    disk: Arc<D>,
    config: &Config,
    mut found: Inventory<D>,
    mut old: OldLog<D::File>,
    replay: &mut Replay<'_>,
) -> Result<Recovered<D>, OpenError> {
    let geometry = Geometry::new(config.segment_bytes);
    let epoch = found.epoch + 1;
    found.epoch = epoch;
    let later = sort_leftovers(config, &mut found, &mut old)?;
    let mut slots = Slots::new(disk, config, found);

    let index = SegmentIndex(old.newest.window.index.0 + u64::from(old.newest.window.span));
    let claims = Claims {
        synced: old.proven_end,
        start: old.start.unwrap_or_else(|| geometry.base(index)),
    };
    let moved = carry::Move {
        geometry,
        index,
        epoch,
        claims,
    };
    let new = carry::carry(&mut slots, config, &old, &moved)?;
    let mut segments = old.segments;
    retire(
        &mut slots,
        &mut segments,
        old.newest,
        old.scan.proven,
        geometry,
    );
    slots.recycle(later);
    slots.create_spares()?;

    let cursor = new.cursor;
    let records_end = if new.carried {
        cursor.position
    } else {
        old.proven_end
    };
    let newest = reader::replay_segment(&new.live, cursor.position, true, config, replay)?;
    slots.resume_at(cursor.position, newest.checksums.clone());
    segments.push(newest);
    Ok(Recovered {
        slots,
        segments,
        epoch,
        cursor,
        claims,
        records_end,
        next_cold: index.0,
    })
}

/// Adds the files that can be overwritten now to the spares. Returns those that must wait until the
/// new segment is active.
fn sort_leftovers<D: Disk>(
    config: &Config,
    found: &mut Inventory<D>,
    old: &mut OldLog<D::File>,
) -> Result<Vec<Slot<D::File>>, OpenError> {
    if !old.passed_over.is_empty() {
        // Only the newest segment's header excludes the skipped segments, and after a failed sync
        // it may exist only in the page cache. Rewrite it to make it durable.
        let slot = &old.newest.slot;
        write_all_at(&*slot.file, 0, &old.newest.header.encode())
            .map_err(|e| DiskError::new(DiskCall::Write, &slot.name, e))?;
        sync(slot)?;
    }
    let usable = std::mem::take(&mut old.passed_over);
    found
        .spares
        .extend(usable.into_iter().map(|live| live.slot));
    let (spares, odd) = std::mem::take(&mut found.spares)
        .into_iter()
        .partition(|slot| slot.bytes == config.segment_bytes);
    found.spares = spares;
    Ok(odd)
}

/// Frees the old newest segment, or truncates it to its proven part and writes its table.
fn retire<D: Disk>(
    slots: &mut Slots<D>,
    segments: &mut Segments<D::File>,
    newest: Live<D::File>,
    proven: u64,
    geometry: Geometry,
) {
    match segments.last_mut() {
        Some(last) if last.window == newest.window => {
            let needed = table::file_bytes_for(proven - geometry.base(newest.window.index));
            // Do not truncate on a full disk: once freed, the file replaces the reserve file that
            // recovery used.
            let is_cut = needed < last.slot.bytes && slots.has_room_for_spare();
            // A failed truncation only wastes space.
            if is_cut && last.slot.file.set_len(needed).is_ok() {
                last.slot.bytes = needed;
            }
            if let Some(checksums) = &last.checksums {
                // A missing table only slows reads down.
                table::write(&last.slot, checksums).ok();
            }
        }
        Some(_) | None => slots.recycle(vec![newest.slot]),
    }
}

fn no_slot(e: NoSlot) -> OpenError {
    match e {
        NoSlot::NoSpace(e) | NoSlot::Failed(e) => OpenError::Disk(e),
    }
}

const FIRST_EPOCH: u64 = 1;

/// Returns the segment in a slot file, or the slot if it is spare.
fn as_live<F>(found: Found<F>, geometry: Geometry) -> Result<Live<F>, Slot<F>> {
    match found.header.state {
        SlotState::Spare => Err(found.slot),
        SlotState::Live {
            index,
            span,
            previous_end,
            start,
        } => Ok(Live {
            window: Window { index, span },
            base: geometry.base(index),
            previous_end,
            start,
            header: found.header,
            slot: found.slot,
        }),
    }
}
