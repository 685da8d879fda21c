//! Segment size and disk thresholds for the volume of a data directory
//! (`docs/operations/recovery.md`).

const MIB: u64 = 1 << 20;

const SEGMENT_BYTES_MIN: u64 = 2 * MIB;
const SEGMENT_BYTES_MAX: u64 = 64 * MIB;
/// A new log can grow to at least this many segments.
const SEGMENTS_MIN: u64 = 32;
/// The segments of a data group are this much smaller than those of a node's first log.
pub(crate) const GROUP_SEGMENT_DIVISOR: u64 = 4;
/// An empty log holds its newest segment, the next one, and a reserve of two.
const EMPTY_SEGMENTS: u64 = 4;
/// Thresholds assume this much space if the volume is large enough, because another program may
/// have filled it only temporarily.
const ROOM_BYTES_MIN: u64 = 128 * MIB;
/// The alarm's margin above the reserve on a large volume.
const ALARM_MARGIN_BYTES_MAX: u64 = 256 * MIB;

/// The space of a file system, as one data directory sees it.
#[derive(Clone, Copy, Debug)]
pub struct Volume {
    pub(crate) total_bytes: u64,
    /// Free space and the directory's own files.
    pub(crate) usable_bytes: u64,
}

/// The size of a log's segments, and the space that its messages can take.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The size of each log segment.
    pub segment_bytes: u64,
    /// Free space while the log is empty.
    pub(crate) room_bytes: u64,
}

impl Volume {
    /// For a file system that does not report its size.
    pub const UNKNOWN: Self = Self {
        total_bytes: u64::MAX,
        usable_bytes: u64::MAX,
    };

    /// The segment size of a data group's new log. A node has several, each with its own reserve.
    pub(crate) fn group_segment_bytes(self) -> u64 {
        (self.layout(None).segment_bytes / GROUP_SEGMENT_DIVISOR).max(SEGMENT_BYTES_MIN)
    }

    /// The layout of a log whose segments have `stored_segment_bytes`, or of a new log.
    pub fn layout(self, stored_segment_bytes: Option<u64>) -> Layout {
        let fitting =
            (self.usable_bytes / SEGMENTS_MIN).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        let segment_bytes = stored_segment_bytes.unwrap_or_else(|| 1 << fitting.ilog2());
        let room = |bytes: u64| bytes.saturating_sub(segment_bytes.saturating_mul(EMPTY_SEGMENTS));
        Layout {
            segment_bytes,
            room_bytes: room(self.usable_bytes).max(room(self.total_bytes).min(ROOM_BYTES_MIN)),
        }
    }
}

impl Layout {
    /// `disk.reserve`, lowered from `default`. One segment lets a full disk be compacted.
    pub(crate) fn reserve_bytes(self, default: u64) -> u64 {
        let wanted = self.segment_bytes.max(self.room_bytes / 16);
        wanted.min(self.room_bytes / 4).min(default)
    }

    /// `disk.alarm` for this reserve: early enough to precede refusals, and at most half of what an
    /// empty log leaves free, so that it clears.
    pub(crate) fn alarm_bytes(self, reserve_bytes: u64) -> u64 {
        let above = |margin: u64| reserve_bytes.saturating_add(margin);
        let wanted = above(self.segment_bytes.saturating_mul(2)).max(self.room_bytes / 4);
        let clearing = above(self.room_bytes.saturating_sub(reserve_bytes) / 3);
        wanted.min(clearing).min(above(ALARM_MARGIN_BYTES_MAX))
    }

    /// `snapshot.bytes`, lowered from `default`, since the log between snapshots cannot be freed.
    pub(crate) fn snapshot_bytes(self, default: u64) -> u64 {
        self.segment_bytes.max(self.room_bytes / 8).min(default)
    }

    /// How many segments fill the volume.
    pub(crate) const fn segments_max(self) -> u64 {
        self.room_bytes / self.segment_bytes + EMPTY_SEGMENTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Segment, reserve, alarm and snapshot distance in MiB.
    fn sizes(total_mib: u64, usable_mib: u64, stored_mib: Option<u64>) -> [u64; 4] {
        let volume = Volume {
            total_bytes: total_mib * MIB,
            usable_bytes: usable_mib * MIB,
        };
        let layout = volume.layout(stored_mib.map(|mib| mib * MIB));
        let reserve = layout.reserve_bytes(64 * MIB);
        let (alarm, snapshot) = (
            layout.alarm_bytes(reserve),
            layout.snapshot_bytes(256 * MIB),
        );
        [layout.segment_bytes, reserve, alarm, snapshot].map(|bytes| bytes / MIB)
    }

    #[test]
    fn sizes_follow_the_volume_and_a_stored_segment_size_stays() {
        assert_eq!(sizes(200, 200, None), [4, 11, 46, 23]);
        assert_eq!(sizes(600, 600, None), [16, 33, 134, 67]);
        assert_eq!(sizes(1 << 20, 600, None), [16, 33, 134, 67]);
        assert_eq!(sizes(600, 600, Some(64)), [64, 64, 157, 64]);
        assert_eq!(sizes(4096, 4096, None), [64, 64, 320, 256]);
        assert_eq!(sizes(4096, 4096, Some(4)), [4, 64, 320, 256]);
        assert_eq!(Volume::UNKNOWN.layout(None).segment_bytes, 64 * MIB);
    }

    #[test]
    fn a_volume_that_is_full_at_the_start_still_gets_thresholds() {
        assert_eq!(sizes(4096, 256, Some(64)), [64, 32, 64, 64]);
    }

    #[test]
    fn the_alarm_of_an_empty_log_clears_on_every_volume() {
        for (volume_mib_min, stored) in [(40, None), (330, Some(64))] {
            for mib in volume_mib_min..5000 {
                let [segment, reserve, alarm, _] = sizes(mib, mib, stored);
                // Snapshot files and the delivery journal take the 4 MiB.
                let free = mib - 4 * segment - 4;
                assert!(reserve < alarm && alarm + alarm / 10 < free, "{mib} MiB");
            }
        }
    }
}
