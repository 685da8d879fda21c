//! Recovery of a node.

use std::io::ErrorKind;
use std::sync::Arc;

use tanda_engine::{Replica, named_snapshot};
use tanda_model::{Lsn, Millis};
use tanda_wal::{Disk, DiskCall, DiskError, Log};

use crate::delivery_journal::DeliveryJournal;
use crate::fetch::Fetcher;
use crate::pages::{PageError, PageFile, PageReader};
use crate::reclaim::Rates;
use crate::replay::Replay;
use crate::replay_pages::ReplayPages;
use crate::snapshot::files::{StoredSnapshot, scan};
use crate::snapshot::reserve::SnapshotReserve;
use crate::snapshot::{PublishedSnapshot, Schedule, Snapshots};
use crate::start::StartError;
use crate::store::Files;
use crate::stream::{StreamError, StreamHeader};
use crate::{Node, NodeConfig, OpenError, Store};

/// The progress of recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecoveryProgress {
    /// Records applied so far.
    pub records: u64,
    /// Bytes applied so far.
    pub bytes: u64,
    /// Position of the last record applied.
    pub at: Lsn,
}

impl<D: Disk> Node<D> {
    /// Recovers the node on `disk`, or creates one if the directory is empty.
    ///
    /// # Errors
    /// See [`OpenError`]. The caller must not serve or create a new node instead.
    pub fn open(disk: Arc<D>, config: NodeConfig, now: Millis) -> Result<Self, OpenError> {
        Self::open_with_progress(disk, config, || now, &mut |_| ())
    }

    /// Like [`Self::open`], but calls `progress` about every 16 MiB or 65,536 records, and at the
    /// end. `clock` is read after replay, so that a slow recovery does not shorten recovered
    /// leases.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open_with_progress(
        disk: Arc<D>,
        config: NodeConfig,
        clock: impl FnOnce() -> Millis,
        progress: &mut dyn FnMut(RecoveryProgress),
    ) -> Result<Self, OpenError> {
        let memory_limit_bytes = config.memory_limit_bytes;
        // Start after the newest recorded time, so that message IDs keep increasing and no message
        // appears to be enqueued in the future.
        let clock = |replica: &Replica| match replica.newest_time() {
            Millis(0) => clock(),
            newest => clock().max(newest.after_ms(1)),
        };
        let recovered = recover(disk, config, clock, progress)?;
        if recovered.store.entries.is_some() {
            return Err(OpenError::Clustered);
        }
        let at = recovered.progress.at;
        let started = Self::start(recovered.store, recovered.replica, memory_limit_bytes);
        let mut node = started.map_err(|error| match error {
            StartError::Page(error) => page_unread(error),
            StartError::State(error) => OpenError::Record {
                at,
                problem: error.problem,
            },
        })?;
        node.store.record_found_snapshot(recovered.newest_named);
        Ok(node)
    }
}

/// The result of recovery.
pub(crate) struct Recovered<D: Disk> {
    pub(crate) store: Store<D>,
    pub(crate) replica: Replica,
    pub(crate) progress: RecoveryProgress,
    /// The newest snapshot that a record refers to.
    pub(crate) newest_named: u64,
}

/// Loads the newest snapshot and replays the log after it.
pub(crate) fn recover<D: Disk>(
    disk: Arc<D>,
    config: NodeConfig,
    clock: impl FnOnce(&Replica) -> Millis,
    progress: &mut dyn FnMut(RecoveryProgress),
) -> Result<Recovered<D>, OpenError> {
    let (rates, schedule) = (Rates::of(&config), Schedule::of(&config));
    let page_bytes = tanda_engine::page_bytes(config.engine.page_messages);
    let (log_id, fetcher) = (config.log.log_id, Fetcher::new(&config));
    let (mut replay, mut reporter) = (
        Replay::new(config.for_engine()),
        ProgressReporter::default(),
    );
    let scanned = scan(&*disk, log_id).map_err(disk_failed)?;
    let mut loaded = Loaded::default();
    if let Some(found) = &scanned.found {
        found.sync(&*disk).map_err(disk_failed)?;
        let pages = PageReader::open(&*disk, log_id, page_bytes).map_err(disk_failed)?;
        loaded = load(found, &mut replay, &pages, &mut |bytes| {
            reporter.note(found.header.at, bytes, progress);
        })?;
    }
    let used = replay.replica.pages_in_use();
    let pages = PageFile::open(
        Arc::clone(&disk),
        log_id,
        page_bytes,
        &used,
        loaded.sequence,
    );
    let mut pages = pages.map_err(pages_failed)?;
    let mut records = Records {
        replay: &mut replay,
        pages: ReplayPages::new(&mut pages),
        snapshot: loaded.sequence,
        newest_named: 0,
    };
    let log = Log::open(
        Arc::clone(&disk),
        config.log,
        loaded.at,
        &mut |at, record| {
            records.apply(at, record)?;
            reporter.note(at, record.len(), progress);
            Ok(())
        },
    );
    let newest_named = records.newest_named;
    let mut log = log.map_err(|error| records.reason(error, &scanned.invalid))?;
    scanned.invalidate_damaged(&*disk).map_err(disk_failed)?;
    let needed = replay.replica.segments().map(|(segment, _)| segment);
    log.keep_segments(&needed.collect()).map_err(classify)?;
    progress(reporter.done);
    let delivery_journal = open_delivery_journal(&disk, log_id, &mut replay)?;
    let (replica, entries) = replay.finish(&mut pages, log.durable());
    let found = scanned.found.as_ref();
    let found = found.map(|found| (found.index, loaded.published(&found.header)));
    let now = clock(&replica);
    let files = Files {
        log,
        log_id,
        entries,
        pages,
        delivery_journal,
    };
    let reserve = SnapshotReserve::new(Arc::clone(&disk), replica.catalog_bytes());
    let snapshots = Snapshots::new(disk, schedule, found);
    let store = Store::new(files, snapshots, reserve, rates, fetcher, now);
    Ok(Recovered {
        store,
        replica,
        progress: reporter.done,
        newest_named,
    })
}

/// Applies the log records after the loaded snapshot.
struct Records<'a, D: Disk> {
    replay: &'a mut Replay,
    pages: ReplayPages<'a, D>,
    /// The number of the loaded snapshot.
    snapshot: u64,
    /// The newest snapshot that a record refers to.
    newest_named: u64,
}

impl<D: Disk> Records<'_, D> {
    fn apply(&mut self, at: Lsn, record: &[u8]) -> Result<(), tanda_wal::ReplayError> {
        let named = named_snapshot(record).unwrap_or(0);
        self.newest_named = self.newest_named.max(named);
        if self.newest_named > self.snapshot {
            return Err(tanda_wal::ReplayError("its snapshot is missing".into()));
        }
        let applied = self.replay.apply(at, record, &mut self.pages);
        applied.map_err(refusal)
    }

    /// Converts a log error to its root cause.
    fn reason(
        self,
        error: tanda_wal::OpenError,
        invalid: &[(&'static str, StreamError)],
    ) -> OpenError {
        if self.newest_named > self.snapshot {
            return snapshot_missing(self.newest_named, invalid);
        }
        // A cluster keeps entries from before its snapshot, which precede the record that names it.
        if self.snapshot == 0 && self.replay.lacks_beginning {
            return snapshot_gone("the log continues from a snapshot that is missing", invalid);
        }
        self.pages
            .unread
            .map_or_else(|| refused(error, invalid), page_unread)
    }
}

/// The loaded snapshot; all zero if there is none.
#[derive(Clone, Copy, Debug, Default)]
struct Loaded {
    sequence: u64,
    at: Lsn,
    bytes: u64,
}

impl Loaded {
    const fn published(self, header: &StreamHeader) -> PublishedSnapshot {
        PublishedSnapshot {
            sequence: self.sequence,
            at: self.at,
            taken_at: Millis(header.taken_at_ms),
            bytes: self.bytes,
            took_ms: 0,
        }
    }
}

/// Loads a snapshot into the engine.
fn load<D: Disk>(
    found: &StoredSnapshot<D>,
    replay: &mut Replay,
    pages: &PageReader<D::File>,
    note: &mut dyn FnMut(usize),
) -> Result<Loaded, OpenError> {
    let failed = |problem: String| OpenError::Snapshot {
        problem: format!("{}: {problem}", found.name()),
    };
    let unreadable = |error| match error {
        StreamError::Io(error) => disk_failed(DiskError::new(DiskCall::Read, found.name(), error)),
        error @ (StreamError::NotAStream
        | StreamError::Version(_)
        | StreamError::CutOff { .. }
        | StreamError::Damaged { .. }
        | StreamError::Trailing { .. }) => failed(error.to_string()),
    };
    let mut stream = found.read().map_err(unreadable)?;
    let header = stream.header();
    let mut loaded = Loaded {
        sequence: header.sequence,
        at: header.at,
        bytes: 0,
    };
    while let Some(record) = stream.next_record().map_err(unreadable)? {
        let mut unread = None;
        let read = &mut |slot, into: &mut Vec<u8>| {
            unread = pages.read(slot, into).err();
            unread.is_none()
        };
        let applied = replay.apply(header.at, record, read);
        applied.map_err(|error| unread.map_or_else(|| failed(error.problem), page_unread))?;
        loaded.bytes += record.len() as u64;
        note(record.len());
    }
    Ok(loaded)
}

/// Opens the delivery journal and applies it to an engine that has replayed the log.
fn open_delivery_journal<D: Disk>(
    disk: &Arc<D>,
    log_id: u128,
    replay: &mut Replay,
) -> Result<DeliveryJournal<D>, OpenError> {
    let opened = DeliveryJournal::open(Arc::clone(disk), log_id);
    let (delivery_journal, found) = opened.map_err(disk_failed)?;
    // A cluster's deliveries wait for their records, so its journal is older than the cluster.
    if replay.entries.is_some() {
        return Ok(delivery_journal);
    }
    match found.replay(&mut replay.replica) {
        Ok(()) => Ok(delivery_journal),
        Err(error) => Err(OpenError::Notes {
            problem: format!("deliveries.notes is invalid: {}", error.problem),
        }),
    }
}

/// An I/O error: the data is intact and opening can be retried.
const fn disk_failed(error: DiskError) -> OpenError {
    OpenError::Log(tanda_wal::OpenError::Disk(error))
}

fn page_unread(error: PageError) -> OpenError {
    match error {
        PageError::Disk(error) => disk_failed(error),
        PageError::Damaged(_) => OpenError::Pages {
            problem: error.to_string(),
        },
    }
}

fn pages_failed(error: DiskError) -> OpenError {
    let kind = error.source.kind();
    if kind == ErrorKind::NotFound || kind == ErrorKind::UnexpectedEof {
        return OpenError::Pages {
            problem: error.to_string(),
        };
    }
    disk_failed(error)
}

fn snapshot_missing(named: u64, invalid: &[(&'static str, StreamError)]) -> OpenError {
    let problem = format!("the log continues from snapshot {named}, which is missing");
    snapshot_gone(&problem, invalid)
}

/// Distinguishes a missing or invalid snapshot from a problem in the log itself.
fn refused(error: tanda_wal::OpenError, invalid: &[(&'static str, StreamError)]) -> OpenError {
    if matches!(error, tanda_wal::OpenError::StartsLater { .. }) {
        return snapshot_gone(&error.to_string(), invalid);
    }
    classify(error)
}

fn snapshot_gone(problem: &str, invalid: &[(&'static str, StreamError)]) -> OpenError {
    let mut problem = problem.to_owned();
    for (name, error) in invalid {
        problem.push_str(&format!("; {name} is invalid: {error}"));
    }
    OpenError::Snapshot { problem }
}

#[derive(Default)]
struct ProgressReporter {
    done: RecoveryProgress,
    reported: RecoveryProgress,
}

impl ProgressReporter {
    fn note(&mut self, at: Lsn, len: usize, progress: &mut dyn FnMut(RecoveryProgress)) {
        const REPORT_BYTES: u64 = 16 << 20;
        const REPORT_RECORDS: u64 = 65_536;
        self.done.records += 1;
        self.done.bytes += len as u64;
        self.done.at = at;
        if self.done.bytes - self.reported.bytes >= REPORT_BYTES
            || self.done.records - self.reported.records >= REPORT_RECORDS
        {
            self.reported = self.done;
            progress(self.done);
        }
    }
}

fn refusal(error: tanda_model::ReplayError) -> tanda_wal::ReplayError {
    tanda_wal::ReplayError(error.problem.into())
}

fn classify(error: tanda_wal::OpenError) -> OpenError {
    use tanda_wal::OpenError as LogError;
    match error {
        LogError::Replay { at, source } => OpenError::Record {
            at,
            problem: source.to_string(),
        },
        LogError::Corrupt(_)
        | LogError::MissingSegment { .. }
        | LogError::MissingKept { .. }
        | LogError::StartsLater { .. }
        | LogError::EndsEarly { .. } => OpenError::Corrupt(error),
        LogError::UnknownVersion { .. } => OpenError::NewerVersion(error),
        LogError::Config(_)
        | LogError::Locked
        | LogError::Disk(_)
        | LogError::WrongLog { .. }
        | LogError::SegmentBytesChanged { .. } => OpenError::Log(error),
    }
}
