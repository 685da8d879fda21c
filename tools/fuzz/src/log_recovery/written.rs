//! A log under test, and a model of what recovery must return.

use core::ops::Range;
use std::collections::BTreeSet;
use std::sync::Arc;

use tanda_wal::mem_disk::MemDisk;
use tanda_wal::{Config, Log, Lsn, OpenError};

use crate::damage::Harm;

/// Records in order, with their positions.
pub(super) type Records = Vec<(Lsn, Vec<u8>)>;

/// Longest record, in bytes: longer than a segment.
const RECORD_BYTES_MAX: usize = 20_000;

/// The smallest segments, and one spare file.
fn config() -> Config {
    Config {
        segment_bytes: 16 << 10,
        chunk_bytes: 8 << 10,
        cache_bytes: 16 << 10,
        read_cache_bytes: 8 << 10,
        read_ahead_bytes: 8 << 10,
        reserve_segments: 0,
        spare_segments_max: 2,
        ..Config::small(0x0074_616e_6461, 3)
    }
}

/// Opens the log on `disk` from position `from`.
pub(super) fn open(disk: &MemDisk, from: Lsn) -> Result<(Log<MemDisk>, Records), OpenError> {
    let mut records = Records::new();
    let disk = Arc::new(disk.clone());
    let mut log = Log::open(disk, config(), from, &mut |at, record| {
        records.push((at, record.to_vec()));
        Ok(())
    })?;
    log.assert_invariants();
    log.keep_segments(&BTreeSet::new())?;
    Ok((log, records))
}

/// Builds a record that starts with its number.
fn record(number: usize, len: usize) -> Vec<u8> {
    let number = u32::try_from(number).unwrap_or(u32::MAX);
    let mut bytes = number.to_le_bytes().to_vec();
    let [low, ..] = number.to_le_bytes();
    bytes.resize(len.max(4), low.wrapping_mul(31) | 1);
    bytes
}

pub(super) struct Written {
    disk: MemDisk,
    log: Option<Log<MemDisk>>,
    /// The records not lost in a crash.
    records: Records,
    /// The number of records ever appended, which makes each unique.
    appended: usize,
    /// The number of durable `records`.
    durable: usize,
    proven: Lsn,
    /// Index of the record at which the log starts.
    start: usize,
    from: Lsn,
}

impl Written {
    pub(super) fn new(seed: u64) -> Self {
        let mut written = Self {
            disk: MemDisk::new(seed),
            log: None,
            records: Records::new(),
            appended: 0,
            durable: 0,
            proven: Lsn(0),
            start: 0,
            from: Lsn(0),
        };
        written.reopen();
        written
    }

    /// The position to open the log from.
    pub(super) const fn from(&self) -> Lsn {
        self.from
    }

    pub(super) fn append(&mut self, len: u16) {
        let len = usize::from(len) % RECORD_BYTES_MAX;
        let bytes = record(self.appended, len);
        self.appended += 1;
        if let Some(at) = self.log.as_mut().and_then(|log| log.append(&bytes).ok()) {
            self.records.push((at, bytes));
        }
    }

    pub(super) fn flush(&mut self) {
        let Some(log) = self.log.as_mut() else {
            return;
        };
        while let Some(job) = log.take_flush() {
            if log.on_flushed(job.run()).is_err() {
                break;
            }
            log.assert_invariants();
        }
        let durable = log.durable();
        self.proven = log.proven();
        let is_durable = |(at, bytes): &&(Lsn, Vec<u8>)| at.0 + bytes.len() as u64 <= durable.0;
        self.durable = self.records.iter().take_while(is_durable).count();
    }

    pub(super) fn idle(&mut self) {
        if let Some(log) = self.log.as_mut() {
            log.on_idle();
        }
        self.flush();
    }

    /// Loses power after `calls` disk calls of a flush.
    pub(super) fn crash(&mut self, calls: u64) {
        self.disk.crash_after(calls);
        self.flush();
        self.log = None;
        self.disk = self.disk.restart();
        self.reopen();
    }

    pub(super) fn kill(&mut self) {
        self.log = None;
        self.disk = self.disk.kill();
        self.reopen();
    }

    pub(super) fn set_start(&mut self, which: u16) {
        let (Some(log), count) = (self.log.as_mut(), self.records.len()) else {
            return;
        };
        let which = usize::from(which) % count.max(1);
        let found = self.records.get(which).map(|(at, _)| *at);
        // Only proven positions may be referenced from outside the log.
        let Some(at) = found.filter(|at| which > self.start && *at < log.proven()) else {
            return;
        };
        log.set_start(at);
        (self.start, self.from) = (which, at);
    }

    /// Reopens the undamaged log.
    fn reopen(&mut self) {
        let (log, replayed) = match open(&self.disk, self.from) {
            Ok(opened) => opened,
            Err(error) => unreachable!("nothing is damaged: {error}"),
        };
        let run = self.run_of(&replayed);
        self.check_complete(&run, Harm::None);
        self.proven = log.proven();
        self.log = Some(log);
        self.records = replayed;
        self.durable = self.records.len();
        self.start = 0;
    }

    /// Copies the visible files to a new disk.
    pub(super) fn files(&self) -> MemDisk {
        let copy = MemDisk::new(0);
        for name in self.disk.names() {
            let content = self.disk.content(&name).unwrap_or_default();
            copy.set_content(&name, &content);
        }
        copy
    }

    /// Checks that `replayed` is a contiguous, unchanged run of the written records, and returns
    /// its range.
    pub(super) fn run_of(&self, replayed: &Records) -> Range<usize> {
        let Some((_, first)) = replayed.first() else {
            return self.start..self.start;
        };
        let begin = self.records.iter().position(|(_, bytes)| bytes == first);
        let Some(begin) = begin else {
            unreachable!("a record that was never written, or lost before: {first:02x?}");
        };
        let written = self.records.iter().skip(begin);
        let mut end = begin;
        for ((at, bytes), (_, expected)) in replayed.iter().zip(written) {
            assert!(*at >= self.from, "{at} is before {}", self.from);
            assert!(bytes == expected, "record {end} differs");
            end += 1;
        }
        assert_eq!(end - begin, replayed.len(), "more than was written");
        begin..end
    }

    /// Checks that no record is missing that must survive this much damage.
    pub(super) fn check_complete(&self, run: &Range<usize>, harm: Harm) {
        let needed = match harm {
            Harm::None | Harm::Names => self.durable,
            Harm::OnePlace => {
                let is_proven = |(at, _): &&(Lsn, Vec<u8>)| *at < self.proven;
                let proven = self.records.iter().take_while(is_proven).count();
                proven.min(self.durable)
            }
            Harm::Any => return,
        };
        assert!(
            run.start <= self.start && run.end >= needed.max(self.start),
            "{run:?} of {} records were recovered, expected {}..{needed}",
            self.records.len(),
            self.start
        );
    }

    /// Checks that the recovered log can be read, appended to and reopened.
    pub(super) fn check_still_usable(
        &self,
        disk: &MemDisk,
        mut log: Log<MemDisk>,
        found: &Records,
    ) {
        for (at, bytes) in found {
            let len = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            match log.read(*at, len) {
                Ok(read) => assert!(read == bytes, "{at} reads as something else"),
                Err(error) => unreachable!("{at} was just replayed: {error}"),
            }
        }
        let mut expected: Vec<Vec<u8>> = found.iter().map(|(_, bytes)| bytes.clone()).collect();
        for number in 0..3 {
            let bytes = record(self.appended + number, 5_000);
            assert!(log.append(&bytes).is_ok(), "a new log takes records");
            expected.push(bytes);
            while let Some(job) = log.take_flush() {
                assert!(log.on_flushed(job.run()).is_ok(), "the disk is sound");
                log.assert_invariants();
            }
        }
        drop(log);
        match open(&disk.kill(), self.from) {
            Ok((_, again)) => {
                let again = again.into_iter().map(|(_, bytes)| bytes);
                assert!(again.eq(expected), "the reopened log differs");
            }
            Err(error) => unreachable!("it was open before: {error}"),
        }
    }
}
