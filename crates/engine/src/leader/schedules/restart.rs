//! Finds where a schedule continues after it is created, changed or resumed.
//!
//! An occurrence is identified by its time without the spread's delay, so a new spread only moves
//! it.

use tanda_model::Millis;
use tanda_model::schedule::{Progress, ScheduleSpec};

use super::ScheduleScratch;
use super::runner::is_far_ahead;
use crate::state::queue::schedules::Schedule;

/// Each method fails with the text for the client if the new rule is invalid.
pub(super) struct Restart<'a> {
    pub(super) scratch: &'a mut ScheduleScratch,
    pub(super) name: &'a str,
    pub(super) wall: Millis,
}

impl Restart<'_> {
    /// Counts from now, but repeats nothing after a longer delay or a small step of the clock.
    pub(super) fn after_now(
        &mut self,
        spec: &ScheduleSpec,
        old: Option<&Schedule>,
    ) -> Result<Progress, String> {
        let delay_ms = spec.delay_ms(self.name);
        let mut progress = old.map(|it| it.progress).unwrap_or_default();
        // A deleted schedule of this name may have stored the occurrence that is still delayed.
        let unspread = old.is_none().then(|| self.wall.after_ms(delay_ms));
        let old = old.filter(|it| !is_far_ahead(it.progress.cursor, self.wall));
        progress.cursor = old.map_or(self.wall, |it| self.wall.max(it.progress.cursor));
        let passed = old.and_then(|it| {
            let time = Millis(self.pending(it)?.0.saturating_sub(1)).min(progress.cursor);
            let latest = self.scratch.around(&it.spec.rule, time, 0).ok()?.start;
            // An earlier rule may have stored an occurrence that the old rule lacks.
            let stored = it.progress.last.filter(|it| !is_far_ahead(*it, self.wall));
            let stored = stored.unwrap_or_default().min(time);
            Some(latest.max(stored).after_ms(delay_ms))
        });
        // The cursor stays behind this time, because one that is far ahead means a wrong clock.
        let from = progress.cursor.max(passed.or(unspread).unwrap_or_default());
        progress.next = self.scratch.around(&spec.rule, from, delay_ms)?.end;
        Ok(progress)
    }

    /// Like [`Self::after_now`], but keeps the pending occurrence if the new rule has it too.
    pub(super) fn changed(
        &mut self,
        spec: &ScheduleSpec,
        old: &Schedule,
    ) -> Result<Progress, String> {
        let mut progress = self.after_now(spec, Some(old))?;
        if let Some(pending) = self.pending(old)
            && self.scratch.around(&spec.rule, pending, 0)?.start == pending
        {
            progress.next = progress
                .next
                .min(pending.after_ms(spec.delay_ms(self.name)));
            progress.cursor = progress
                .cursor
                .min(Millis(progress.next.0.saturating_sub(1)));
        }
        Ok(progress)
    }

    /// The occurrence that the schedule waits for, without its delay.
    fn pending(&self, it: &Schedule) -> Option<Millis> {
        let Progress { cursor, next, .. } = it.progress;
        (cursor < next && next != Millis::NEVER)
            .then(|| Millis(next.0.saturating_sub(it.spec.delay_ms(self.name))))
    }
}
