//! Watches a queue for invalid due times, and for jobs that are postponed again and again.

use std::collections::BTreeMap;

use tanda_model::cost::CostFaults;
use tanda_model::manage::work::{InvalidDueTimes, PostponedJob, TimingFaults};
use tanda_model::{MessageId, Millis};

use super::Activity;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// A sample is enough, because the jobs that finish leave it and the endless ones stay.
const OPERATIONS_MAX: usize = 64;
const POSTPONEMENTS_MIN: u64 = 5;

/// Allocated at a queue's first postponement or invalid due time.
#[derive(Debug, Default)]
pub(crate) struct TimingWatch {
    invalid_count: u64,
    invalid_at: Millis,
    has_valid_since: bool,
    postponed: BTreeMap<MessageId, Postponements>,
}

#[derive(Debug)]
struct Postponements {
    count: u64,
    first_at: Millis,
    due: Millis,
}

impl TimingWatch {
    pub(crate) fn on_invalid_due_time(queue: &mut Queue, now: Millis) {
        Activity::rare_mut(queue, now).invalid_due_headers += 1;
        let this = Activity::of(queue, now).timing.get_or_insert_default();
        this.invalid_count += 1;
        this.invalid_at = now;
        this.has_valid_since = false;
    }

    pub(crate) fn on_valid_due_time(queue: &mut Queue) {
        if let Some(this) = Self::of(&mut queue.activity) {
            this.has_valid_since = true;
        }
    }

    pub(crate) fn on_due_header_changed(queue: &mut Queue) {
        if let Some(this) = Self::of(&mut queue.activity) {
            this.invalid_count = 0;
        }
    }

    pub(crate) fn on_postponed(queue: &mut Queue, now: Millis, slot: Slot) {
        Activity::rare_mut(queue, now).postponed += 1;
        if queue
            .own_expiry(slot)
            .is_some_and(|it| it.ends_at != Millis::NEVER)
        {
            return;
        }
        let id = queue.entries.at(slot).id;
        let due = queue.due(slot).unwrap_or(now);
        let jobs = &mut Activity::of(queue, now)
            .timing
            .get_or_insert_default()
            .postponed;
        let job = jobs.entry(id).or_insert(Postponements {
            count: 0,
            first_at: now,
            due,
        });
        job.count += 1;
        job.due = due;
        // Jobs with one long postponement must not fill the sample.
        if jobs.len() > OPERATIONS_MAX
            && let Some((&id, _)) = jobs
                .iter()
                .max_by_key(|(_, it)| (it.count < POSTPONEMENTS_MIN, it.due))
        {
            jobs.remove(&id);
        }
    }

    /// Call before messages leave the queue.
    #[inline]
    pub(crate) fn on_departure(queue: &mut Queue, slots: &[Slot]) {
        if let Some(this) = Self::of(&mut queue.activity) {
            for slot in slots {
                this.postponed.remove(&queue.state.entries.at(*slot).id);
            }
        }
    }

    pub(crate) fn report(
        queue: &Queue,
        now: Millis,
        costs: Option<Box<CostFaults>>,
    ) -> Option<TimingFaults> {
        let unused = Self::default();
        let this = queue
            .activity
            .as_ref()
            .and_then(|it| it.timing.as_deref())
            .unwrap_or(&unused);
        let settings = queue.settings();
        let invalid_due_times = (this.invalid_count > 0).then(|| InvalidDueTimes {
            messages: this.invalid_count,
            ago_ms: this.invalid_at.until(now),
            has_valid_since: this.has_valid_since,
        });
        let jobs = this.postponed.iter().map(|(id, it)| PostponedJob {
            id: *id,
            count: it.count,
            age_ms: it.first_at.until(now),
        });
        let max_wait_ms = settings.expectations.as_ref().and_then(|it| it.max_wait_ms);
        let postponed = jobs
            .filter(|it| it.count >= POSTPONEMENTS_MIN)
            .max_by_key(|it| it.age_ms)
            .filter(|it| settings.message_ttl_ms.is_none() && Some(it.age_ms) > max_wait_ms);
        (invalid_due_times.is_some() || postponed.is_some() || costs.is_some()).then(|| {
            TimingFaults {
                vhost: queue.identity().vhost,
                name: queue.identity().name.clone(),
                invalid_due_times,
                postponed,
                costs,
            }
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.postponed.len() * 2 * size_of::<(MessageId, Postponements)>()
    }

    fn of(activity: &mut Option<Box<Activity>>) -> Option<&mut Self> {
        activity.as_mut()?.timing.as_deref_mut()
    }
}
