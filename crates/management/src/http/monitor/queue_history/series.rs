//! The stored points of one queue. Only a change takes memory.

use tanda_model::Millis;

use super::{HOUR_MS, RETENTION_MS, point::Point};
use crate::http::monitor::sampler::Round;

/// How often expired points are removed.
const EXPIRY_INTERVAL_MS: u64 = 300_000;
/// The first spacing of a series that is too long: a little over two of the shortest intervals.
const SPACING_MS_MIN: u64 = 11_000;
/// The spacing before the last hour is at least this long, and this multiple of that in the hour.
const OLD_SPACING_MS_MIN: u64 = 300_000;
const OLD_SPACING_FACTOR: u64 = 64;

#[derive(Clone, Debug)]
pub(super) struct Series {
    /// The newest point, and then each older one as its difference from the one before.
    pub(super) bytes: Box<[u8]>,
    /// The last sample, which still had the values of the newest point.
    pub(super) seen_at: Millis,
}

impl Series {
    pub(super) fn new(point: &Point) -> Self {
        Self {
            bytes: encode([point]).into(),
            seen_at: Millis(point.at_ms),
        }
    }

    pub(super) fn record(&mut self, mut point: Point, round: &Round, bytes_max: usize) {
        let ((newest, older), now) = (self.split_newest(), Millis(point.at_ms));
        // While the source of a move still lists the queue, the target has a partial copy.
        if point.group != newest.group && self.seen_at >= round.previous_started_at {
            return;
        }
        point.follow(&newest, round.is_continuous(self.seen_at, now));
        let is_expiry_due =
            !older.is_empty() && now.0 / EXPIRY_INTERVAL_MS != self.seen_at.0 / EXPIRY_INTERVAL_MS;
        if point != newest.at(now.0) {
            let last_seen = Some(newest.at(self.seen_at.0)).filter(|it| *it != newest);
            let head = encode([&point].into_iter().chain(&last_seen).chain([&newest]));
            self.bytes = [head.as_slice(), older].concat().into();
        }
        self.seen_at = now;
        if is_expiry_due || self.bytes.len() > bytes_max {
            self.compact(bytes_max);
        }
    }

    /// The oldest first, up to the last sample.
    pub(super) fn points(&self) -> Vec<Point> {
        let mut points = self.stored();
        let newest = points.last().filter(|it| it.at_ms < self.seen_at.0);
        points.extend(newest.map(|it| it.at(self.seen_at.0)));
        points
    }

    pub(super) fn newest(&self) -> Point {
        self.split_newest().0
    }

    pub(super) fn has_changed(&self) -> bool {
        !self.split_newest().1.is_empty()
    }

    /// Whether the queue was deleted, or has been unavailable for longer than points are kept. A
    /// moving queue can be absent from one round.
    pub(super) fn is_obsolete(&self, round: &Round) -> bool {
        if self.seen_at >= round.previous_started_at {
            return false;
        }
        let group = self.newest().group;
        round
            .complete_groups
            .iter()
            .any(|it| u64::from(it.0) == group)
            || self.seen_at.until(round.started_at) > RETENTION_MS
    }

    /// Removes expired points, and lowers the resolution until a quarter of the space is free.
    fn compact(&mut self, bytes_max: usize) {
        let mut points = self.stored();
        let start_ms = self.seen_at.0.saturating_sub(RETENTION_MS);
        // The last expired point has the values at the start of the day.
        let expired = points.partition_point(|it| it.at_ms <= start_ms);
        points.drain(..expired.saturating_sub(1));
        let hour_ms = self.seen_at.0.saturating_sub(HOUR_MS);
        points = thinned(&points, hour_ms, 0);
        let (mut bytes, mut spacing_ms) = (encode(points.iter().rev()), SPACING_MS_MIN);
        while bytes.len() > bytes_max / 4 * 3 && points.len() > 2 {
            points = thinned(&points, hour_ms, spacing_ms);
            bytes = encode(points.iter().rev());
            spacing_ms = spacing_ms.saturating_mul(2);
        }
        self.bytes = bytes.as_slice().into();
    }

    fn split_newest(&self) -> (Point, &[u8]) {
        let mut rest = &*self.bytes;
        let newest = Point::decode(Point::default(), &mut rest);
        (newest.unwrap_or_default(), rest)
    }

    /// The oldest first.
    fn stored(&self) -> Vec<Point> {
        let (newest, mut rest) = self.split_newest();
        let all = std::iter::successors(Some(newest), |it| Point::decode(*it, &mut rest));
        let mut points: Vec<_> = all.collect();
        points.reverse();
        points
    }
}

fn encode<'a>(newest_first: impl IntoIterator<Item = &'a Point>) -> Vec<u8> {
    let (mut bytes, mut base) = (Vec::new(), Point::default());
    for point in newest_first {
        point.encode(base, &mut bytes);
        base = *point;
    }
    bytes
}

/// Drops each point whose neighbours are within `spacing_ms` of each other. Both ends of a long
/// quiet time thus remain. Points before `hour_ms` have a longer spacing.
fn thinned(points: &[Point], hour_ms: u64, spacing_ms: u64) -> Vec<Point> {
    let old_spacing_ms = OLD_SPACING_MS_MIN.max(spacing_ms.saturating_mul(OLD_SPACING_FACTOR));
    let mut kept: Vec<Point> = Vec::new();
    for point in points {
        let spacing_ms = if point.at_ms <= hour_ms {
            old_spacing_ms
        } else {
            spacing_ms
        };
        if let [.., before, _] = kept.as_slice()
            && point.at_ms.saturating_sub(before.at_ms) <= spacing_ms
        {
            kept.pop();
        }
        kept.push(*point);
    }
    kept
}
