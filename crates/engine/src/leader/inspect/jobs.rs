//! Reports the outcomes of a queue, and the fairness keys whose jobs wait or run for longest.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use tanda_model::manage::controls::CONTROLLED_KEY_BYTES_MAX;
use tanda_model::manage::outcomes::{JobCounts, JobReport, Outcomes, RunningJob, Wait};
use tanda_model::{MessageId, Millis};

use crate::leader::inspect::activity::Activity;
use crate::leader::inspect::activity::jobs::{Jobs, due_since};
use crate::leader::inspect::activity::key_matches::KeyMatches;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::queue::leases::Lease;
use crate::leader::queue::tenants::TenantLimits;
use crate::storage::page_ref::PageRef;

/// The lanes, wait lists or leases that one search visits.
const VISITS_MAX: u32 = 4096;

pub(super) fn outcomes_of(queue: &Queue) -> Outcomes {
    let expectations = queue.settings().expectations.as_deref();
    Outcomes {
        ledger: queue.ledger().clone(),
        retrying: queue.delayed.retrying() + queue.paged.retrying(),
        jobs: Jobs::of(queue).map_or(JobCounts::ZERO, Jobs::counts),
        failures_in_row: Jobs::of(queue).map_or(0, Jobs::failures_in_row),
        refusal: Activity::rare(queue).refusal,
        unmatched_key: KeyMatches::first_unmatched(queue),
        expectations: expectations.copied().unwrap_or_default(),
    }
}

pub(super) struct JobSearch<'a> {
    pub(super) queue: &'a Queue,
    pub(super) now: Millis,
}

impl JobSearch<'_> {
    pub(super) fn report(&self) -> JobReport {
        let queue = self.queue;
        let oldest = self.leases().min_by_key(|(id, it)| (it.since, **id));
        JobReport {
            outcomes: outcomes_of(queue),
            keys: Jobs::of(queue).map_or_else(Vec::new, |it| it.by_key(queue, self.now)),
            longest_wait: self.longest_wait(),
            outranked: self.outranked(),
            oldest_job: oldest.map(|it| self.describe_job(it)),
            blocking_job: self.blocking_job(),
        }
    }

    fn longest_wait(&self) -> Option<Wait> {
        let queue = self.queue;
        let heads = queue.throttled.lists.heads(VISITS_MAX as usize);
        let throttled = heads.map(|slot| (due_since(queue, slot), queue.entries.at(slot).lane));
        let oldest = self.waiting_lanes().chain(throttled).min()?;
        Some(self.describe_wait(oldest))
    }

    fn outranked(&self) -> Option<Wait> {
        let (queue, keys) = (self.queue, &self.queue.keys);
        let priorities = queue.lanes.ring_fronts().map(|lane| keys.priority(lane));
        let highest = priorities
            .max()
            .filter(|_| !queue.settings().prioritizes_by_key)?;
        let lanes = self.waiting_lanes().filter(|(_, lane)| {
            keys.priority(*lane) < highest && !queue.lanes.at(*lane).is_blocked()
        });
        let idle = lanes.map(|(since, lane)| {
            let delivered_at = Jobs::of(queue).and_then(|it| it.delivered_at(&keys.at(lane).name));
            (since.max(delivered_at.unwrap_or(since)), lane)
        });
        let (since, lane) = idle.min()?;
        // A key whose own urgent messages go first is not outranked.
        let mut is_outranked = true;
        keys.visit_lanes(&keys.at(lane).name, |lane, key| {
            is_outranked &= key.priority < highest || !queue.lanes.has_ready_in(lane);
        });
        is_outranked.then(|| self.describe_wait((since, lane)))
    }

    /// Some lanes with ready messages, and since when the first message of each has been due.
    fn waiting_lanes(&self) -> impl Iterator<Item = (Millis, u32)> {
        let (queue, lanes) = (self.queue, &self.queue.lanes);
        let some = lanes.some(0, VISITS_MAX).0.map(|(lane, _)| lane);
        let all = some.chain(lanes.ring_fronts());
        all.filter_map(move |lane| Some((ready_since(queue, lane)?, lane)))
    }

    fn blocking_job(&self) -> Option<RunningJob> {
        let queue = self.queue;
        let tenants = queue.tenants.as_ref()?;
        let mut newest = BTreeMap::new();
        for (id, lease) in self.leases() {
            let known = newest
                .entry(queue.key_of(lease.slot))
                .or_insert((id, lease));
            if (lease.since, Reverse(id)) > (known.1.since, Reverse(known.0)) {
                *known = (id, lease);
            }
        }
        let is_blocked = |key: &str| {
            let limit = TenantLimits(queue).key_limit(key);
            let mut has_ready = false;
            if limit.is_some_and(|it| tenants.leases_of(queue, key) >= it) {
                (queue.keys).visit_lanes(key, |it, _| has_ready |= queue.lanes.has_ready_in(it));
            }
            has_ready
        };
        let blocking = newest.into_iter().filter(|(key, _)| is_blocked(key));
        let (_, job) = blocking.min_by_key(|(_, (_, lease))| lease.since)?;
        Some(self.describe_job(job))
    }

    fn leases(&self) -> impl Iterator<Item = (&MessageId, &Lease)> {
        self.queue.leases.iter().take(VISITS_MAX as usize)
    }

    fn describe_wait(&self, (since, lane): (Millis, u32)) -> Wait {
        let key = &self.queue.keys.at(lane).name;
        Wait {
            key: shortened(key),
            waited_ms: since.until(self.now),
            messages: self.queue.keys.held_by(key).0,
        }
    }

    pub(super) fn describe_job(&self, (id, lease): (&MessageId, &Lease)) -> RunningJob {
        RunningJob {
            id: *id,
            key: shortened(self.queue.key_of(lease.slot)),
            age_ms: lease.since.until(self.now),
            consumer: lease.consumer,
        }
    }
}

/// Since when the first ready message of a lane has been due. In a page, this includes its delay.
pub(super) fn ready_since(queue: &Queue, lane: u32) -> Option<Millis> {
    let lanes = &queue.lanes;
    match lanes
        .has_ready_in(lane)
        .then(|| lanes.head_of(&queue.entries, lane))?
    {
        Taken::Message(slot) => Some(due_since(queue, slot)),
        Taken::InPage(_) => {
            let page = lanes.page_to_load(queue, lane, Subset::All);
            Some(
                page.filter(|it| it.id_times != PageRef::ANY_TIME)?
                    .id_times
                    .0,
            )
        }
        Taken::Nothing => None,
    }
}

pub(super) fn shortened(key: &str) -> String {
    let len = key.floor_char_boundary(CONTROLLED_KEY_BYTES_MAX);
    key.get(..len).unwrap_or_default().to_owned()
}
