//! Measures the dead space in segment files, and chooses the files that a round empties.

use std::ops::Range;

use tanda_engine::SegmentUse;
use tanda_wal::SegmentFile;

use super::round::BATCH_MESSAGES;
use crate::ReclaimThresholds;

/// The most files that one round empties.
const ROUND_FILES_MAX: usize = 256;
/// Small files are merged once there are more than this.
const SMALL_FILES_MAX: usize = 4;
/// A cold file stores a length with each content.
const LENGTH_BYTES: u64 = 4;
/// The header, padding and checksum table of a small cold file, and the header of its batch. Its
/// copy would have them too.
const COLD_OVERHEAD_BYTES: u64 = (12 << 10) + 64;
/// Copying a cold file must halve it, so that no setting copies the same contents for ever.
const COLD_LIVE_PERCENT_MAX: u64 = 50;
/// Replaces both limits while disk space is scarce. Each freed byte costs at most three copied.
const SCARCE_LIVE_PERCENT_MAX: u64 = 75;

/// Disk usage of the segments that recovery does not replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pinned {
    /// Total size of the segment files.
    pub file_bytes: u64,
    /// Bytes of live message contents.
    pub live_bytes: u64,
}

/// A segment file and its live contents.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileUse {
    pub(crate) file: SegmentFile,
    pub(crate) needed: SegmentUse,
    /// Neither recovery nor another member needs the file's records.
    pub(crate) is_kept: bool,
    /// The published snapshot may refer to contents that have moved out of the file.
    pub(crate) awaits_snapshot: bool,
}

impl FileUse {
    pub(crate) const fn windows(&self) -> Range<u64> {
        self.file.index..self.file.index + self.file.windows
    }

    /// The size of the live contents in a cold file.
    pub(crate) fn live_bytes(&self) -> u64 {
        let bytes = self.needed.bytes + self.needed.messages * LENGTH_BYTES;
        bytes.min(self.file.bytes)
    }

    /// Whether the next snapshot frees the file.
    pub(crate) const fn is_emptied(&self) -> bool {
        self.awaits_snapshot && self.needed.messages == 0
    }

    fn dead_bytes(&self) -> u64 {
        self.file.bytes - self.live_bytes()
    }
}

/// The segment files at one moment, without the one that the log is writing.
pub(crate) struct Survey {
    pub(crate) files: Vec<FileUse>,
    pub(crate) thresholds: ReclaimThresholds,
    pub(crate) segment_bytes: u64,
    /// The kept files have more dead space than the disk has free above its alarm.
    pub(crate) is_space_scarce: bool,
}

impl Survey {
    pub(crate) fn pinned(&self) -> Pinned {
        let mut pinned = Pinned::default();
        for it in self.files.iter().filter(|it| it.is_kept) {
            pinned.file_bytes += it.file.bytes;
            pinned.live_bytes += it.needed.bytes.min(it.file.bytes);
        }
        pinned
    }

    pub(crate) fn dead_bytes(&self) -> u64 {
        self.files.iter().map(FileUse::dead_bytes).sum()
    }

    /// The size of the files that the next snapshot frees.
    pub(crate) fn emptied_bytes(&self) -> u64 {
        let emptied = self.files.iter().filter(|it| it.is_emptied());
        emptied.map(|it| it.file.bytes).sum()
    }

    /// The space that emptying all sparse files would gain.
    pub(crate) fn gain_bytes(&self) -> u64 {
        self.sparse().map(|it| it.dead_bytes()).sum()
    }

    /// The files that a round can empty.
    pub(crate) fn occupied(&self) -> impl Iterator<Item = FileUse> {
        let files = self.files.iter().copied();
        files.filter(|it| it.is_kept && it.needed.messages > 0)
    }

    fn sparse(&self) -> impl Iterator<Item = FileUse> {
        self.occupied().filter(|it| {
            let percent = match (self.is_space_scarce, it.file.is_cold) {
                (true, _) => SCARCE_LIVE_PERCENT_MAX,
                (false, true) => self.thresholds.live_percent_max.min(COLD_LIVE_PERCENT_MAX),
                (false, false) => self.thresholds.live_percent_max,
            };
            it.live_bytes() * 100 <= it.file.bytes * percent
                && (!it.file.is_cold || it.dead_bytes() > COLD_OVERHEAD_BYTES)
        })
    }

    /// Whether the dead space has reached the thresholds.
    pub(crate) fn has_enough_dead(&self) -> bool {
        let dead: u64 = self.occupied().map(|it| it.dead_bytes()).sum();
        let total: u64 = self.occupied().map(|it| it.file.bytes).sum();
        dead >= self.thresholds.dead_segments_min * self.segment_bytes
            && dead / self.thresholds.dead_percent_min.max(1) >= total / 100
    }

    /// The sparse files for one round, emptiest first.
    pub(crate) fn emptiest(&self, bytes_max: u64) -> Vec<FileUse> {
        let mut files: Vec<_> = self.sparse().collect();
        files.sort_by_key(FileUse::live_bytes);
        first_round(files, bytes_max)
    }

    /// The small files to merge. None is larger than the others together, so each merge doubles
    /// the size of a content's file, and the content is copied only a few times.
    pub(crate) fn mergeable(&self, bytes_max: u64) -> Vec<FileUse> {
        let is_small = |it: &FileUse| it.file.bytes <= self.segment_bytes / 2;
        let mut files: Vec<_> = self.occupied().filter(is_small).collect();
        if files.len() <= SMALL_FILES_MAX {
            return Vec::new();
        }
        files.sort_by_key(|it| it.file.bytes);
        let mut bytes = 0;
        let mut count = 0;
        for (index, it) in files.iter().enumerate().take(ROUND_FILES_MAX) {
            if it.file.bytes <= bytes {
                count = index + 1;
            }
            bytes += it.file.bytes;
            if count > 0 && bytes >= bytes_max {
                break;
            }
        }
        files.truncate(count);
        files
    }
}

/// The first of `files`, and those after it that fit in the same round.
pub(crate) fn first_round(
    files: impl IntoIterator<Item = FileUse>,
    bytes_max: u64,
) -> Vec<FileUse> {
    let mut total = SegmentUse::default();
    let fits = |it: &FileUse| {
        let is_first = total.messages == 0;
        total.messages += it.needed.messages;
        total.bytes += it.live_bytes();
        is_first || total.bytes <= bytes_max && total.messages <= BATCH_MESSAGES as u64
    };
    let files = files.into_iter().take(ROUND_FILES_MAX);
    files.take_while(fits).collect()
}
