//! Surveys all files of a log and combines the results.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::assess::{self, ScannedSegment};
use super::file::{self, Placement, Reader};
use super::inventory::{Raw, open_all};
use super::report::{BatchReport, Fault, FileReport, FileState, SegmentReport};
use crate::disk::{Disk, DiskError, read_up_to};
use crate::format::{BATCH_HEADER_BYTES, BatchHeader, Seed, SlotState};
use crate::lsn::{Geometry, Lsn, in_memory};

/// The readable contents and the faults of a log.
pub struct Survey<D: Disk> {
    log_id: u128,
    geometry: Geometry,
    start: u64,
    files: Vec<FileReport>,
    handles: Vec<Option<Arc<D::File>>>,
    /// Index of each segment's file, by base position.
    by_base: BTreeMap<u64, usize>,
    faults: Vec<Fault>,
}

impl<D: Disk> Survey<D> {
    /// Reads all files of `disk`. Pass the data directory's `log_id` if it is readable; otherwise
    /// the most common ID in the files is used.
    ///
    /// # Errors
    /// The directory cannot be listed. All other problems are reported as faults.
    pub fn of(disk: &D, log_id: Option<u128>) -> Result<Self, DiskError> {
        let mut faults = Vec::new();
        let raw = open_all(disk, &mut faults)?;
        let headers = || raw.iter().filter_map(|it| it.header.as_ref());
        let log_id = log_id.or_else(|| most_frequent(headers().map(|it| it.log_id)));
        let shift =
            most_frequent(headers().map(|it| it.segment_shift)).filter(|it| SHIFTS.contains(it));
        let mut survey = Self {
            log_id: log_id.unwrap_or(0),
            geometry: Geometry::new(1 << shift.unwrap_or(DEFAULT_SHIFT)),
            start: 0,
            files: Vec::new(),
            handles: Vec::new(),
            by_base: BTreeMap::new(),
            faults,
        };
        let mut seen = Vec::new();
        for raw in raw {
            seen.extend(survey.scan_file(raw));
        }
        survey.assemble(seen);
        Ok(survey)
    }

    /// All files, by name.
    #[must_use]
    pub fn files(&self) -> &[FileReport] {
        &self.files
    }

    /// All faults, sorted by file.
    #[must_use]
    pub fn faults(&self) -> &[Fault] {
        &self.faults
    }

    /// Recovery reads nothing below this position.
    #[must_use]
    pub const fn start(&self) -> Lsn {
        Lsn(self.start)
    }

    /// The identity of the log.
    #[must_use]
    pub const fn log_id(&self) -> u128 {
        self.log_id
    }

    /// Size of a segment's window.
    #[must_use]
    pub const fn segment_bytes(&self) -> u64 {
        self.geometry.segment_bytes()
    }

    /// Maps a position to a file name and offset.
    #[must_use]
    pub fn place_of(&self, at: Lsn) -> Option<(&str, u64)> {
        let (base, file) = self.by_base.range(..=at.0).next_back()?;
        let report = self.files.get(*file)?;
        let offset = at.0 - base;
        (offset < report.bytes).then_some((report.name.as_str(), offset))
    }

    /// Visits the records of all intact batches, oldest first. `with_kept` includes the segments
    /// before the start of the log.
    pub fn replay(&self, with_kept: bool, visit: &mut dyn FnMut(Lsn, &[u8])) {
        for number in self.by_base.values() {
            let Some(report) = self.files.get(*number) else {
                continue;
            };
            let segment = match &report.state {
                FileState::Replayed(segment) => segment,
                FileState::Kept(segment) if with_kept => segment,
                FileState::Kept(_)
                | FileState::Spare
                | FileState::PassedOver(_)
                | FileState::Cold(_)
                | FileState::Unknown => continue,
            };
            let end = segment.end.unwrap_or(u64::MAX);
            for batch in report.batches.iter().filter(|batch| batch.position < end) {
                self.visit_batch(*number, segment, *batch, visit);
            }
        }
    }

    /// Returns a random-access reader that caches the last batch read.
    #[must_use]
    pub const fn reader(&self) -> SurveyReader<'_, D> {
        SurveyReader {
            survey: self,
            position: 0,
            batch: Vec::new(),
        }
    }

    /// Reads and re-verifies a batch, and returns it without padding.
    fn batch(&self, number: usize, segment: &SegmentReport, batch: BatchReport) -> Option<Vec<u8>> {
        let file = self.handles.get(number)?.as_ref()?;
        let mut bytes = vec![0; in_memory(batch.end - batch.position)];
        let offset = batch.position - segment.base;
        let filled = read_up_to(&**file, offset, &mut bytes).ok()?;
        bytes.truncate(filled);
        let seed = Seed::new(self.log_id, segment.epoch);
        let header = BatchHeader::decode(&bytes, seed, segment.epoch, batch.position).ok()?;
        header.body(seed, &bytes).ok()?;
        bytes.truncate(BATCH_HEADER_BYTES + header.body_bytes as usize);
        Some(bytes)
    }

    fn visit_batch(
        &self,
        number: usize,
        segment: &SegmentReport,
        batch: BatchReport,
        visit: &mut dyn FnMut(Lsn, &[u8]),
    ) {
        let seed = Seed::new(self.log_id, segment.epoch);
        let Some(bytes) = self.batch(number, segment, batch) else {
            return;
        };
        let header = BatchHeader::decode(&bytes, seed, segment.epoch, batch.position);
        let records = header.and_then(|header| header.body(seed, &bytes));
        for (at, record) in records.into_iter().flatten() {
            visit(Lsn(at), record);
        }
    }

    /// Scans one file and classifies it without regard to the others.
    fn scan_file(&mut self, raw: Raw<D::File>) -> Option<ScannedSegment> {
        let number = self.files.len();
        let mut report = FileReport {
            name: raw.name.clone(),
            bytes: raw.bytes,
            state: FileState::Unknown,
            batches: Vec::new(),
        };
        self.handles.push(raw.file.clone());
        let is_spare = raw.header.is_some_and(|it| it.state == SlotState::Spare);
        let seen = match &raw.file {
            Some(_) if is_spare => {
                report.state = FileState::Spare;
                None
            }
            Some(file) => self.segment(&raw, &**file, number),
            None => None,
        };
        if let Some(seen) = &seen {
            report.batches.clone_from(&seen.content.batches);
            report.state = match raw.is_cold {
                true => FileState::Cold(seen.report.clone()),
                false => FileState::Replayed(seen.report.clone()),
            };
        }
        self.files.push(report);
        seen
    }

    fn segment(
        &mut self,
        raw: &Raw<D::File>,
        file: &D::File,
        number: usize,
    ) -> Option<ScannedSegment> {
        let mut reader = Reader::new(file, raw.bytes);
        let report = match &raw.header {
            Some(header) => {
                if header.log_id != self.log_id {
                    self.faults.push(Fault::of(
                        &raw.name,
                        format!(
                            "it belongs to log {:032x}, not to log {:032x}; move it away",
                            header.log_id, self.log_id
                        ),
                    ));
                    return None;
                }
                self.header_report(header)?
            }
            None => self.batches_report(&mut reader)?,
        };
        let placement = Placement {
            log_id: self.log_id,
            epoch: report.epoch,
            base: report.base,
        };
        let content = file::read(&mut reader, placement);
        self.faults
            .extend(file::refused(&raw.name, &reader.refused));
        Some(ScannedSegment {
            number,
            name: raw.name.clone(),
            bytes: raw.bytes,
            allocated: raw.header.map_or(0, |header| header.file_bytes),
            is_cold: raw.is_cold,
            report,
            content,
        })
    }

    fn header_report(&self, header: &crate::format::SegmentHeader) -> Option<SegmentReport> {
        let SlotState::Live {
            index,
            span,
            previous_end,
            start,
        } = header.state
        else {
            return None;
        };
        // An index that overflows means that the header is invalid.
        index.0.checked_mul(self.segment_bytes())?;
        Some(SegmentReport {
            index: index.0,
            windows: span,
            epoch: header.epoch,
            base: self.geometry.base(index),
            previous_end: Some(previous_end),
            start,
            end: None,
            is_guessed: false,
        })
    }

    fn batches_report(&self, reader: &mut Reader<'_, D::File>) -> Option<SegmentReport> {
        let placement = file::guess(reader, self.log_id, self.segment_bytes())?;
        let windows = self.geometry.windows(reader.len_bytes()).max(1);
        Some(SegmentReport {
            index: self.geometry.index_of(placement.base).0,
            windows: u32::try_from(windows).ok()?,
            epoch: placement.epoch,
            base: placement.base,
            previous_end: None,
            start: 0,
            end: None,
            is_guessed: true,
        })
    }

    fn assemble(&mut self, seen: Vec<ScannedSegment>) {
        let verdict = assess::assess(self.geometry, seen, &mut self.faults);
        self.start = verdict.start;
        for (number, state) in verdict.states {
            if let Some(segment) = state.segment() {
                self.by_base.insert(segment.base, number);
            }
            if let Some(report) = self.files.get_mut(number) {
                report.state = state;
            }
        }
        self.faults.sort();
    }
}

/// See [`Survey::reader`].
pub struct SurveyReader<'a, D: Disk> {
    survey: &'a Survey<D>,
    position: u64,
    batch: Vec<u8>,
}

impl<D: Disk> SurveyReader<'_, D> {
    /// Returns `len` bytes at `at` if they are within the records of an intact batch.
    pub fn read(&mut self, at: Lsn, len: u32) -> Option<&[u8]> {
        let is_in = at.0 >= self.position && at.0 - self.position < self.batch.len() as u64;
        if !is_in {
            self.load(at)?;
        }
        let skip = usize::try_from(at.0.checked_sub(self.position)?).ok()?;
        let end = skip.checked_add(len as usize)?;
        (skip >= BATCH_HEADER_BYTES)
            .then(|| self.batch.get(skip..end))
            .flatten()
    }

    fn load(&mut self, at: Lsn) -> Option<()> {
        let survey = self.survey;
        let (_, number) = survey.by_base.range(..=at.0).next_back()?;
        let report = survey.files.get(*number)?;
        let after = report
            .batches
            .partition_point(|batch| batch.position <= at.0);
        let batch = report.batches.get(after.checked_sub(1)?)?;
        self.batch = survey.batch(*number, report.state.segment()?, *batch)?;
        self.position = batch.position;
        Some(())
    }
}

/// Returns the most frequent value.
fn most_frequent<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts: BTreeMap<T, u64> = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    let best = counts.into_iter().max_by_key(|(_, count)| *count);
    best.map(|(value, _)| value)
}

/// Valid segment sizes, as powers of two.
const SHIFTS: std::ops::RangeInclusive<u32> = 14..=30;
const DEFAULT_SHIFT: u32 = 26;
