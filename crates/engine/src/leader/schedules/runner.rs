//! Handles the schedules that are due. Their messages and their progress are one atomic record.

use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::schedule::{CLOCK_STEP_MS_MAX, Miss, MissCause, Progress};
use tanda_model::{Millis, PublishError};

use super::ScheduleScratch;
use super::message::{Occurrence, OccurrenceWriter};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::writer::Writer;
use crate::leader::inspect::activity::Activity;
use crate::leader::store::ledgers::Ledgers;
use crate::record::Kind;
use crate::record::image::{begin_counted, finish_counted};
use crate::record::schedule::put_fired;
use crate::state::messages::MessageChange;
use crate::state::queue::schedules::{Retry, Schedule, ScheduleChange};

/// The work of one pass. A schedule costs 1, and 1 more for each `COST_BYTES` of its message.
const PASS_COST: usize = 256;
const COST_BYTES: usize = 1 << 10;
const PARSE_COST: usize = 16;
const QUEUE_COST: usize = 4;
const RETRY_MS_MIN: u64 = 1_000;
const RETRY_MS_MAX: u64 = 30_000;
const _: () = assert!(RETRY_MS_MAX < CLOCK_STEP_MS_MAX, "a retry is not far ahead");

#[derive(derive_more::Constructor)]
pub(crate) struct ScheduleRunner<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    scratch: &'a mut ScheduleScratch,
}

impl ScheduleRunner<'_> {
    /// When the next pass is needed, in engine time.
    pub(crate) fn next_time(core: &LeaderCore) -> Option<Millis> {
        let wall = core.agenda().schedules.next_time()?;
        (wall != Millis::NEVER).then(|| core.config().wall_offset.to_own(wall))
    }

    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) {
        let (wall, mut left) = (self.core.config().wall_offset.to_wall(cx.now), PASS_COST);
        while left > 0
            && let Some(id) = self.core.agenda_mut().schedules.pop_due(wall)
        {
            left = left.saturating_sub(QUEUE_COST);
            let index = self.core.index_of(id);
            let Some(index) = index.filter(|it| self.core.placement(*it).is_here()) else {
                continue;
            };
            self.run_queue(cx, index, wall, &mut left);
            let Some(all) = self.core.queue(index).schedules.as_deref() else {
                continue;
            };
            // A queue with more work goes behind the others that are due.
            let at = match self.next_name(index, wall) {
                Some(_) => wall,
                None => all.first_due().map_or(Millis::NEVER, |(at, _)| *at),
            };
            self.core.agenda_mut().schedules.set(id, at);
        }
    }

    fn run_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex, wall: Millis, left: &mut usize) {
        if self.next_name(index, wall).is_none() {
            return;
        }
        let (mut record, mut count) = (Vec::new(), 0);
        let queue = self.core.queue(index).identity().id;
        begin_counted(&mut record, Kind::ScheduleFired, queue, cx.now);
        let mut step = Writer::new(self.core, self.inbound).begin_atomic(cx);
        while let Some((name, it)) = self.next_name(index, wall) {
            let parsed = self.scratch.parsed;
            let change = self.advance(&mut step.cx(), index, (&name, &it), wall);
            if let ScheduleChange::Fired(progress) = change {
                put_fired(&mut record, &name, progress);
                count += 1;
            }
            (self.core).apply(index, MessageChange::Schedule(&name, change));
            let cost = 1 + it.spec.heap_bytes() / COST_BYTES;
            *left = left.saturating_sub(cost + (self.scratch.parsed - parsed) * PARSE_COST);
            if *left == 0 {
                break;
            }
        }
        if count > 0 {
            finish_counted(&mut record, count);
            step.cx().journal.append(&record);
        }
        Writer::new(self.core, self.inbound).commit_atomic(step);
    }

    /// A schedule whose cursor or retry is far ahead, or else the one that has been due longest.
    fn next_name(&self, index: QueueIndex, wall: Millis) -> Option<(Arc<str>, Schedule)> {
        let all = self.core.queue(index).schedules.as_deref()?;
        let ahead = all.last_reached().filter(|it| is_far_ahead(it.0, wall));
        let (_, name) = ahead.or_else(|| all.first_due().filter(|it| it.0 <= wall))?;
        Some((Arc::clone(name), all.get(name)?.clone()))
    }

    /// Stores the latest occurrence, if it may. The change leaves the schedule due after `wall`.
    fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        (name, it): (&str, &Schedule),
        wall: Millis,
    ) -> ScheduleChange {
        let (spec, old) = (&*it.spec, it.progress);
        let miss = |at, cause| Some(Miss { at, cause });
        let Ok(times) = self.scratch.around(&spec.rule, wall, spec.delay_ms(name)) else {
            // A later release's zone data lacks the zone. The miss stays until a new `set`.
            return ScheduleChange::Fired(Progress {
                cursor: wall,
                next: Millis::NEVER,
                miss: miss(old.next, MissCause::Late),
                ..old
            });
        };
        let (at, next) = (times.start, times.end);
        let mut new = Progress { next, ..old };
        if is_far_ahead(old.cursor, wall) {
            (new.cursor, new.miss) = (wall, miss(wall, MissCause::ClockReset));
            return ScheduleChange::Fired(new);
        }
        // Only the retry was far ahead.
        if wall < old.next {
            return ScheduleChange::Fired(old);
        }
        // The zone's rules have changed since `next` was computed.
        if at <= old.cursor {
            return ScheduleChange::Fired(new);
        }
        new.cursor = at;
        let refused = it.retry.as_ref().map(|it| it.occurrence);
        let result = (at.until(wall) <= spec.catch_up_ms).then(|| {
            let mut writer = OccurrenceWriter::new(self.core, self.inbound, self.scratch);
            writer.store(cx, index, Occurrence { name, spec, at })
        });
        let has_skipped = at > old.next && refused.is_none();
        let is_stored = matches!(result, Some(Ok(ran)) if !ran.is_duplicate);
        if refused != Some(at) && (has_skipped || !is_stored) {
            Activity::rare_mut(self.core.queue_mut(index), cx.now).schedule_misses += 1;
        }
        match result {
            Some(Ok(_)) if is_stored => (new.last, new.miss) = (Some(at), None),
            Some(Ok(_)) => new.miss = miss(at, MissCause::Duplicate),
            Some(Err(error)) => return self.retry(index, it, (at, error), wall..next),
            None if refused.is_some() => new.miss = miss(at, MissCause::Refused),
            None => new.miss = miss(at, MissCause::Late),
        }
        ScheduleChange::Fired(new)
    }

    /// `times` runs from now to the next occurrence.
    fn retry(
        &mut self,
        index: QueueIndex,
        it: &Schedule,
        (occurrence, error): (Millis, PublishError),
        times: core::ops::Range<Millis>,
    ) -> ScheduleChange {
        if it.retry.as_ref().map(|it| it.occurrence) != Some(occurrence) {
            Ledgers::new(self.core).on_refused(&[index], 1, error);
        }
        let delay_ms = (occurrence.until(times.start) / 2).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
        ScheduleChange::Refused(Retry {
            occurrence,
            error,
            at: times.start.after_ms(delay_ms).min(times.end),
        })
    }
}

/// Whether only a wrong clock can have led to this cursor or retry.
pub(super) fn is_far_ahead(time: Millis, wall: Millis) -> bool {
    wall.until(time) > CLOCK_STEP_MS_MAX
}
