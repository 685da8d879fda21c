//! The conversion between the broker's time and the wall clock's.

use crate::Millis;

/// How far the wall clock is ahead of one of the broker's clocks, in milliseconds. It is zero
/// unless a wall clock has been wrong (ADR 2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WallOffset(pub i64);

impl WallOffset {
    /// The clocks agree.
    pub const ZERO: Self = Self(0);

    /// Smaller differences are errors of measurement, which must not move timestamps.
    const TOLERANCE_MS: u64 = 1_000;

    /// The offset of a clock that reads `own` while the wall clock reads `wall`.
    #[must_use]
    pub const fn between(own: Millis, wall: Millis) -> Self {
        Self(wall.0.wrapping_sub(own.0).cast_signed())
    }

    /// The offset to use after a measurement: zero or `self`, if either is close enough.
    #[must_use]
    pub const fn updated(self, measured: Self) -> Self {
        if measured.0.unsigned_abs() < Self::TOLERANCE_MS {
            Self::ZERO
        } else if measured.0.abs_diff(self.0) < Self::TOLERANCE_MS {
            self
        } else {
            measured
        }
    }

    /// The wall time of `at`. Zero and [`Millis::NEVER`] are markers, and stay as they are.
    #[must_use]
    #[inline]
    pub const fn to_wall(self, at: Millis) -> Millis {
        match at {
            Millis(0) | Millis::NEVER => at,
            Millis(ms) => Millis((ms - 1).saturating_add_signed(self.0).saturating_add(1)),
        }
    }

    /// The inverse of [`Self::to_wall`].
    #[must_use]
    #[inline]
    pub const fn to_own(self, wall: Millis) -> Millis {
        Self(self.0.saturating_neg()).to_wall(wall)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_convert_both_ways_and_markers_stay() {
        for wall in [Millis(10), Millis(90_000)] {
            let offset = WallOffset::between(Millis(5_000), wall);
            assert_eq!(offset.to_wall(Millis(5_000)), wall);
            assert_eq!(offset.to_own(wall), Millis(5_000));
            assert_eq!(offset.to_wall(Millis(0)), Millis(0));
            assert_eq!(offset.to_wall(Millis::NEVER), Millis::NEVER);
        }
        assert_eq!(WallOffset(-9).to_wall(Millis(5)), Millis(1));
    }

    #[test]
    fn only_a_large_difference_changes_the_offset() {
        let updated = [-999, 4_001, 6_000].map(|it| WallOffset(5_000).updated(WallOffset(it)).0);
        assert_eq!(updated, [0, 5_000, 6_000]);
    }
}
