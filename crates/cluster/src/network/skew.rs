//! Estimates how far another node's clock is ahead. A status that has waited, as during a pause of
//! either node, looks like skew, so the estimate moves only as far as all recent statuses agree.

use tanda_model::Millis;

const WINDOW_MS: u64 = 3_000;
/// A pause counts only this much, and so never fills a window.
const GAP_MS_MAX: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct ClockSkew {
    estimate_ms: i64,
    /// The reading of this window that is nearest to the estimate.
    nearest_ms: Option<i64>,
    window_ms: u64,
    read_at: Option<Millis>,
}

impl ClockSkew {
    pub(crate) const fn ms(&self) -> i64 {
        self.estimate_ms
    }

    pub(super) fn on_status(&mut self, now: Millis, clock: Millis) {
        let reading = clock.0.checked_signed_diff(now.0).unwrap_or(i64::MAX);
        let readings = self.nearest_ms.into_iter().chain([reading]);
        self.nearest_ms = readings.min_by_key(|it| it.abs_diff(self.estimate_ms));
        let gap_ms = self.read_at.replace(now).map(|it| it.until(now));
        self.window_ms += gap_ms.map_or(WINDOW_MS, |it| it.min(GAP_MS_MAX));
        if self.window_ms >= WINDOW_MS {
            self.estimate_ms = self.nearest_ms.take().unwrap_or(reading);
            self.window_ms = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The estimates for a status every 100 ms, with the time of its arrival and of its clock.
    fn estimates(times: impl Fn(u64) -> (u64, u64)) -> Vec<i64> {
        let mut skew = ClockSkew::default();
        let mut all = Vec::from_iter((0..400).map(|it| {
            let (arrival, clock) = times(it * 100);
            skew.on_status(Millis(100_000 + arrival), Millis(100_000 + clock));
            skew.ms()
        }));
        all.dedup();
        all
    }

    #[test]
    fn statuses_that_have_waited_are_no_skew() {
        for start in (100..4_000).step_by(100) {
            let arrival = |sent| match (start..start + 8_000).contains(&sent) {
                true => start + 8_000,
                false => sent,
            };
            assert_eq!(estimates(|sent| (arrival(sent), sent)), [0], "{start}");
        }
    }

    #[test]
    fn a_step_of_the_clock_is_found_in_both_directions() {
        let step = |sent| if sent > 9_000 { 7_000 } else { 0 };
        assert_eq!(estimates(|sent| (sent, sent + step(sent))), [0, 7_000]);
        assert_eq!(estimates(|sent| (sent, sent - step(sent))), [0, -7_000]);
    }
}
