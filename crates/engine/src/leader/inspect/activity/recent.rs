//! A histogram that also knows its last hour and its last day.

use serde::{Deserialize, Serialize};
use tanda_model::Millis;
use tanda_model::manage::times::Periods;
use tanda_model::stats::histogram::Histogram;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The two periods start at a multiple of these.
const HOUR_STEP_MS: u64 = HOUR_MS / 4;
const DAY_STEP_MS: u64 = 4 * HOUR_MS;

/// Small, because a queue has one for each of its recent tenants.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RecentTimes {
    total: Histogram,
    /// The start of the step that has the last duration.
    step_at: Millis,
    /// The starts of up to 14 earlier steps, each with the total at its end; oldest first.
    marks: Box<[(Millis, Histogram)]>,
}

impl RecentTimes {
    /// `bytes` is the owner's count of memory, which follows the change.
    #[inline]
    pub(super) fn add(&mut self, now: Millis, ms: u64, bytes: &mut usize) {
        if self.step_at.until(now) >= HOUR_STEP_MS {
            self.begin_step(now, bytes);
        }
        *bytes += self.total.add(ms);
    }

    /// Keeps the marks that are, or can become, the last before the start of a period.
    #[cold]
    fn begin_step(&mut self, now: Millis, bytes: &mut usize) {
        let ended_at = core::mem::replace(&mut self.step_at, start_of(now, 0, HOUR_STEP_MS));
        if self.is_empty() {
            return;
        }
        *bytes -= self.heap_bytes();
        let hour = start_of(now, HOUR_MS, HOUR_STEP_MS);
        let day = start_of(now, DAY_MS, DAY_STEP_MS);
        let all = core::mem::take(&mut self.marks).into_iter();
        let mut all = all.chain([(ended_at, self.total.clone())]).peekable();
        let mut kept = Vec::new();
        while let Some(mark) = all.next() {
            let next = all.peek().map_or(self.step_at, |it| it.0);
            if next >= hour || next >= day && next.0 / DAY_STEP_MS != mark.0.0 / DAY_STEP_MS {
                kept.push(mark);
            }
        }
        self.marks = kept.into();
        *bytes += self.heap_bytes();
    }

    pub(crate) fn read(&self, now: Millis) -> Periods {
        let since = |start| match self.marks.iter().rfind(|(at, _)| *at < start) {
            _ if self.step_at < start => Histogram::default(),
            Some((_, before)) => self.total.since(before),
            None => self.total.clone(),
        };
        Periods {
            total: self.total.clone(),
            last_hour: since(start_of(now, HOUR_MS, HOUR_STEP_MS)),
            last_day: since(start_of(now, DAY_MS, DAY_STEP_MS)),
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.total.heap_bytes() == 0
    }

    pub(super) fn heap_bytes(&self) -> usize {
        let marks = self.marks.iter().map(|(_, it)| it.heap_bytes());
        self.total.heap_bytes() + size_of_val(&*self.marks) + marks.sum::<usize>()
    }
}

const fn start_of(now: Millis, period_ms: u64, step_ms: u64) -> Millis {
    Millis(now.0.saturating_sub(period_ms) / step_ms * step_ms)
}
