//! Salvages the readable data of a damaged directory into a new log.
//!
//! Loads the newest intact snapshot, if any, leniently applies every intact log batch, and writes
//! the resulting state with all contents inlined. The damaged directory is never modified.

mod entries;

use std::collections::BTreeSet;
use std::sync::Arc;

use tanda_engine::{
    AbsentQueue, Engine, Inlined, Merge, NullJournal, Replica, inline_contents, named_snapshot,
    page_bytes,
};
use tanda_model::{EngineConfig, GroupId, Lsn, Millis, PageSlot, ReplayError};
use tanda_wal::inspect::{Fault, Survey};
use tanda_wal::{Disk, DiskError, DiskFile};

use self::entries::{LenientEntries, Unwrapped};
use crate::pages::{PAGE_FILE, PageFile};
use crate::snapshot::files::{StoredSnapshot, scan};
use crate::{NodeConfig, Restore, RestoreError};

/// Messages per snapshot slice.
const SLICE_MESSAGES: usize = 4096;

/// The result of a salvage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Salvaged {
    /// Messages in the new log.
    pub messages: u64,
    /// Content bytes of those messages.
    pub bytes: u64,
    /// Known messages whose contents cannot be read.
    pub lost_contents: u64,
    /// Messages that were listed in pages that cannot be read.
    pub lost_pages: u64,
    /// Records that depend on lost records, with file and offset.
    pub skipped: Vec<Fault>,
    /// Names of the queues created for messages whose queue's record is lost.
    pub lost_queues: Vec<String>,
    /// Queues that are empty because the directory lacks their data group, or the group lacks them.
    pub absent_queues: Vec<AbsentQueue>,
    /// Names of the queues that a data group has and the meta group does not expect there.
    pub stray_queues: Vec<String>,
    /// The unreadable parts of the directory.
    pub faults: Vec<Fault>,
    /// The log position of the snapshot that was used.
    pub snapshot_at: Option<Lsn>,
}

/// An error that aborts a salvage.
#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    /// The damaged directory cannot be listed.
    #[error("{0}")]
    Disk(#[source] DiskError),
    /// The readable data is inconsistent.
    #[error("this build cannot apply the readable data: {problem}", problem = .0)]
    State(String),
    /// The new log cannot be written.
    #[error("the new directory cannot be written: {error}", error = .0)]
    Write(#[source] RestoreError),
}

impl Salvaged {
    /// Whether there were no faults and no losses.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.lost_contents == 0
            && self.lost_pages == 0
            && self.skipped.is_empty()
            && self.lost_queues.is_empty()
            && self.faults.is_empty()
    }
}

/// Writes the readable data of `from` as a new log in `to`, without modifying `from`. `log_id` is
/// the ID in the damaged data directory, if readable; `config` applies to the new log.
///
/// Acked messages reappear if their ack record is lost.
///
/// # Errors
/// See [`SalvageError`]. `to` is then unusable.
pub fn salvage<D: Disk, T: Disk>(
    from: &Arc<D>,
    log_id: Option<u128>,
    to: Arc<T>,
    config: NodeConfig,
) -> Result<Salvaged, SalvageError> {
    let survey = Survey::of(&**from, log_id).map_err(SalvageError::Disk)?;
    let mut log = Restore::begin(to, config.log).map_err(SalvageError::Write)?;
    let sink = &mut |record: &[u8]| log.push(record);
    let mut salvage = Salvage::new(config.engine, sink);
    salvage.read(GroupId::META, from, &survey)?;
    let salvaged = salvage.finish()?;
    log.finish().map_err(SalvageError::Write)?;
    Ok(salvaged)
}

/// A dry run of [`salvage`]. It reads everything, including all message contents.
///
/// # Errors
/// See [`SalvageError`].
pub fn examine<D: Disk>(
    from: &Arc<D>,
    survey: &Survey<D>,
    config: EngineConfig,
) -> Result<Salvaged, SalvageError> {
    let sink = &mut |_: &[u8]| Ok(());
    let mut salvage = Salvage::new(config, sink);
    salvage.read(GroupId::META, from, survey)?;
    salvage.finish()
}

/// Receives the salvaged records.
type Sink<'a> = dyn FnMut(&[u8]) -> Result<(), RestoreError> + 'a;

/// Salvages the logs of a node's groups, one at a time, into the records of a single node.
pub struct Salvage<'a> {
    config: EngineConfig,
    sink: &'a mut Sink<'a>,
    merge: Merge,
    salvaged: Salvaged,
}

impl<'a> Salvage<'a> {
    /// `sink` receives the records. Set `config.has_groups` if the node has data groups.
    #[must_use]
    pub fn new(config: EngineConfig, sink: &'a mut Sink<'a>) -> Self {
        Self {
            config,
            sink,
            merge: Merge::for_salvage(),
            salvaged: Salvaged::default(),
        }
    }

    /// Reads the log of one group. The meta group comes first.
    ///
    /// # Errors
    /// See [`SalvageError`].
    pub fn read<D: Disk>(
        &mut self,
        group: GroupId,
        from: &Arc<D>,
        survey: &Survey<D>,
    ) -> Result<(), SalvageError> {
        let mut found = Salvaged {
            faults: survey.faults().to_vec(),
            ..Salvaged::default()
        };
        let mut config = self.config.clone();
        config.group = group;
        config.segment_shift = survey.segment_bytes().trailing_zeros();
        let page_bytes = page_bytes(config.page_messages);
        let mut pages = open_pages(from, survey.log_id(), page_bytes);
        let mut replica = Replica::new(config.clone());
        let mut salvager = Salvager {
            replica: &mut replica,
            config,
            entries: LenientEntries::default(),
            pages: pages.as_mut(),
            page_slot_bytes: PageFile::<D>::slot_bytes(page_bytes),
            salvaged: &mut found,
        };
        let kept_too = salvager.snapshot(from, survey);
        salvager.log(survey, kept_too);
        found.lost_queues = replica.name_lost_queues();
        let newest = replica.newest_time();
        let mut engine = Engine::start(replica, newest, &mut NullJournal::default())
            .map_err(|error| SalvageError::State(error.problem))?;
        self.write(group, &mut engine, survey, newest)?;
        self.add(group, found);
        Ok(())
    }

    /// Writes the last records.
    ///
    /// # Errors
    /// `Write`.
    pub fn finish(mut self) -> Result<Salvaged, SalvageError> {
        self.salvaged.stray_queues = self.merge.strays().to_vec();
        let merged = self.merge.finish();
        for record in merged.records {
            (self.sink)(&record).map_err(SalvageError::Write)?;
        }
        self.salvaged.absent_queues = merged.absent;
        Ok(self.salvaged)
    }

    /// Writes the engine's state with all contents inlined.
    fn write<D: Disk>(
        &mut self,
        group: GroupId,
        engine: &mut Engine,
        survey: &Survey<D>,
        newest: Millis,
    ) -> Result<(), SalvageError> {
        let invalid = |error: ReplayError| SalvageError::State(error.problem);
        let mut bodies = survey.reader();
        let mut read = |at: Lsn, len: u32, into: &mut Vec<u8>| {
            let found = bodies.read(at, len);
            found.inspect(|bytes| (*bytes).clone_into(into)).is_some()
        };
        engine.begin_snapshot(newest, &NullJournal::default());
        let (mut records, mut inlined) = (Vec::new(), Vec::new());
        loop {
            let is_complete = engine.snapshot_slice(SLICE_MESSAGES, &mut records);
            for record in records.drain(..) {
                let Some(record) = self.merge.push(group, record).map_err(invalid)? else {
                    continue;
                };
                let Inlined {
                    messages,
                    bytes,
                    lost,
                } = inline_contents(&record, &mut read, &mut inlined).map_err(invalid)?;
                self.salvaged.messages += messages;
                self.salvaged.bytes += bytes;
                self.salvaged.lost_contents += lost;
                for record in inlined.drain(..) {
                    (self.sink)(&record).map_err(SalvageError::Write)?;
                }
            }
            if is_complete {
                return Ok(());
            }
        }
    }

    /// Adds the losses of one group.
    fn add(&mut self, group: GroupId, mut found: Salvaged) {
        if group.is_meta() {
            self.salvaged.snapshot_at = found.snapshot_at;
        } else {
            for fault in found.faults.iter_mut().chain(&mut found.skipped) {
                fault.file = format!("groups/{group}/shard-0/{}", fault.file);
            }
            // The meta group has the records of the others.
            found
                .lost_queues
                .retain(|it| self.merge.strays().contains(it));
        }
        self.salvaged.lost_pages += found.lost_pages;
        self.salvaged.skipped.append(&mut found.skipped);
        self.salvaged.lost_queues.append(&mut found.lost_queues);
        self.salvaged.faults.append(&mut found.faults);
    }
}

impl core::fmt::Debug for Salvage<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Salvage").finish_non_exhaustive()
    }
}

/// Replays the log of one group.
struct Salvager<'a, D: Disk> {
    replica: &'a mut Replica,
    config: EngineConfig,
    entries: LenientEntries,
    pages: Option<&'a mut PageFile<D>>,
    page_slot_bytes: u64,
    salvaged: &'a mut Salvaged,
}

impl<D: Disk> Salvager<'_, D> {
    /// Loads the newest intact snapshot. Returns `true` if the required snapshot is unusable, so
    /// that the segments before the start of the log must be read too.
    fn snapshot(&mut self, from: &Arc<D>, survey: &Survey<D>) -> bool {
        let scan = match scan(&**from, survey.log_id()) {
            Ok(scan) => scan,
            Err(error) => {
                let file = error.file.clone();
                self.fault(&file, 0, error.to_string());
                return true;
            }
        };
        // The log records which snapshot recovery needs. A half-written one is not recorded.
        let mut needed = 0;
        survey.replay(false, &mut |_, record| {
            needed = needed.max(named_snapshot(record).unwrap_or(0));
        });
        let available = scan.found.as_ref().map_or(0, |found| found.header.sequence);
        if available < needed {
            let detail = format!("the log continues from snapshot {needed}, which is missing");
            self.fault("", 0, detail);
            for (name, error) in &scan.invalid {
                self.fault(name, 0, error.to_string());
            }
        }
        if let Some(found) = scan.found {
            let name = found.name();
            if let Err(error) = self.load(&found, name) {
                self.fault(name, 0, error);
                return true;
            }
            self.salvaged.snapshot_at = Some(found.header.at);
        }
        available < needed
    }

    fn load(&mut self, found: &StoredSnapshot<D>, name: &str) -> Result<(), String> {
        let mut stream = found.read().map_err(|error| error.to_string())?;
        let mut number = 0;
        while let Some(record) = stream.next_record().map_err(|error| error.to_string())? {
            number += 1;
            if let Err(error) = self.on_record(Lsn::ZERO, record) {
                let detail = format!("record {number}: {}", error.problem);
                self.skip(name, 0, detail);
            }
        }
        Ok(())
    }

    /// Applies the intact batches of the log after the snapshot.
    fn log(&mut self, survey: &Survey<D>, kept_too: bool) {
        let from = self.salvaged.snapshot_at.unwrap_or(Lsn::ZERO);
        survey.replay(kept_too, &mut |at, record| {
            if at < from {
                return;
            }
            let result = self.on_record(at, record);
            self.note_result(survey, at, result);
            self.apply_committed(survey);
        });
        self.entries.end();
        self.apply_committed(survey);
        if self.entries.is_incomplete {
            let detail = "this node had received only a part of its cluster's state";
            self.fault("", 0, detail.to_owned());
        }
    }

    fn on_record(&mut self, at: Lsn, record: &[u8]) -> Result<(), ReplayError> {
        match self.entries.unwrap(at, record) {
            Unwrapped::Apply(at, record) => return self.apply(at, record),
            Unwrapped::Base { index, is_reset } => {
                if is_reset {
                    *self.replica = Replica::new(self.config.clone());
                }
                self.replica.set_order(Lsn(index.saturating_add(1)));
            }
            Unwrapped::Nothing => {}
        }
        Ok(())
    }

    fn apply_committed(&mut self, survey: &Survey<D>) {
        while let Some(entry) = self.entries.next_committed() {
            self.replica.set_order(Lsn(entry.index));
            let result = self.apply(entry.at, &entry.record);
            self.note_result(survey, entry.at, result);
        }
    }

    fn note_result(&mut self, survey: &Survey<D>, at: Lsn, result: Result<(), ReplayError>) {
        if let Err(error) = result {
            let (file, offset) = survey.place_of(at).unwrap_or_default();
            self.skip(file, offset, error.problem);
        }
    }

    fn apply(&mut self, at: Lsn, record: &[u8]) -> Result<(), ReplayError> {
        let (pages, faults) = (&mut self.pages, &mut self.salvaged.faults);
        let read = &mut |slot: PageSlot, into: &mut Vec<u8>| {
            let Some(pages) = pages else {
                return false;
            };
            let Err(error) = pages.read(slot, into) else {
                return true;
            };
            let offset = u64::from(slot.0) * self.page_slot_bytes;
            faults.push(fault(PAGE_FILE, offset, error.to_string()));
            false
        };
        self.salvaged.lost_pages += self.replica.replay_lenient(at, record, read)?;
        Ok(())
    }

    fn fault(&mut self, file: &str, offset: u64, detail: String) {
        self.salvaged.faults.push(fault(file, offset, detail));
    }

    fn skip(&mut self, file: &str, offset: u64, detail: String) {
        self.salvaged.skipped.push(fault(file, offset, detail));
    }
}

fn fault(file: &str, offset: u64, detail: String) -> Fault {
    Fault {
        file: file.to_owned(),
        offset,
        bytes: 0,
        detail,
    }
}

/// Opens the page file, if possible, with all slots in use.
fn open_pages<D: Disk>(disk: &Arc<D>, log_id: u128, page_bytes: usize) -> Option<PageFile<D>> {
    let bytes = disk.open(PAGE_FILE).ok()?.len_bytes().ok()?;
    let slots = bytes / PageFile::<D>::slot_bytes(page_bytes);
    let used: BTreeSet<PageSlot> = (0..u32::try_from(slots).ok()?).map(PageSlot).collect();
    PageFile::open(Arc::clone(disk), log_id, page_bytes, &used, 0).ok()
}
