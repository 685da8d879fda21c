//! Finds one fairness key in the queues of a virtual host. It reads the counters of the key's
//! lanes, and never walks a backlog.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Slice;
use tanda_model::manage::tenant::{Backlog, KeyMatch, TenantSample, TenantSchedules};
use tanda_model::manage::work::SampleTenant;

use super::details::cause_of;
use super::key_lookup::KeyLookup;
use super::sampler::{QUEUE_COST, SLICE_BUDGET};
use super::tenant_backlog::BacklogCount;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::tenants::{KeyPauses, TenantLimits};
use crate::leader::schedules::message::fairness_key_of;
use crate::record::queue::DEAD_LETTER_SUFFIX;
use crate::state::queue::entries::{Flags, Slot};

/// The schedules of one queue that a sample examines.
const SCHEDULES_MAX: usize = 4096;
/// The costs of a schedule's headers and of a message's content, in the units of [`SLICE_BUDGET`].
const HEADERS_COST: usize = 4;
const READ_COST: usize = 256;
/// The automatic dead-letter queues of a slice that report a cause. Their reads are not charged,
/// so that they add no round trip.
const CAUSES_MAX: usize = 16;
/// The slots searched for any message in memory.
const SLOTS_MAX: u32 = 256;

/// Answers one request.
pub(super) struct TenantSearch<'a> {
    core: &'a LeaderCore,
    request: &'a SampleTenant,
    /// Work done so far, in the units of [`SLICE_BUDGET`].
    spent: usize,
    causes: usize,
}

impl<'a> TenantSearch<'a> {
    pub(super) const fn new(core: &'a LeaderCore, request: &'a SampleTenant) -> Self {
        Self {
            core,
            request,
            spent: 0,
            causes: 0,
        }
    }

    pub(super) fn slice(&mut self, cx: &mut Cx<'_>) -> Slice<Vec<TenantSample>> {
        let request = self.request;
        let mut indexes = request.from..self.core.queues().end();
        let mut part = Vec::new();
        let is_searched = |it: &Queue| it.is_listed() && it.identity().vhost == request.vhost;
        // Long keys take longer to hash.
        let key_bytes = request.key.len() + request.idempotency_key.as_ref().map_or(0, String::len);
        while self.spent < SLICE_BUDGET
            && let Some(index) = indexes.next()
        {
            self.spent += 1;
            let queues = self.core.queues();
            if queues.get(index).is_some_and(is_searched)
                && !queues.at(queues.dedup_owner(index)).definition().exclusive
            {
                self.spent += QUEUE_COST / 2 + key_bytes / 256;
                part.push(self.sample(cx, index));
            }
        }
        let next = indexes.next();
        Slice { part, next }
    }

    fn sample(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> TenantSample {
        let queue = self.core.queue(index);
        let key = &*self.request.key;
        let named = TenantSample {
            name: queue.identity().name.clone(),
            is_dead_letter_queue: queue.is_dead_letter(),
            is_moving: !queue.placement().is_here(),
            ..TenantSample::default()
        };
        if named.is_moving {
            return named;
        }
        let control = queue.control(Some(key));
        let messages = queue.keys.held_by(key).0;
        let cooldowns = queue.tenants.as_ref().map(|it| &it.cooldowns);
        let cooldown = cooldowns
            .filter(|it| it.restricts(key))
            .and_then(|it| it.report(cx.now, key, messages));
        TenantSample {
            backlog: (messages > 0).then(|| Box::new(self.backlog(cx, queue))),
            pause: KeyPauses(queue).of(key).map(|it| it.report(cx.now)),
            cooldown: cooldown.map(Box::new),
            limit: control.limit,
            weight: control.weight,
            max_in_flight: TenantLimits(queue).key_limit(key),
            schedules: self.schedules(queue),
            job_batches: queue.job_batches().counts_of(key),
            job: self.find_job(cx, index),
            ..named
        }
    }

    fn backlog(&mut self, cx: &mut Cx<'_>, queue: &Queue) -> Backlog {
        let mut count = BacklogCount::new(self.core, queue, cx.now);
        let (mut backlog, first) = count.of_key(&self.request.key);
        self.spent += QUEUE_COST / 2 + count.visited;
        let mut cause = |slot: Slot| cause_of(cx, queue, &Found::in_memory(queue, slot));
        if queue.is_dead_letter() || queue.identity().name.ends_with(DEAD_LETTER_SUFFIX) {
            self.causes += 1;
            backlog.is_dead = true;
            backlog.cause = first.filter(|_| self.causes <= CAUSES_MAX).and_then(cause);
        } else if backlog.consumers == 0 && queue.dead_letters.is_none() {
            // Only its messages show that a queue is a dead-letter target. With a consumer or a
            // dead-letter exchange, it is more likely a part of a retry loop.
            let any = first.or_else(|| queue.entries.live_slots(0, SLOTS_MAX).next());
            if let Some(slot) = any.filter(|it| queue.entries.at(*it).flags.has(Flags::ATTRIBUTES))
            {
                self.spent += READ_COST;
                let found = cause(slot);
                backlog.is_dead = found.is_some();
                backlog.cause = first.and(found);
            }
        }
        backlog
    }

    fn schedules(&mut self, queue: &Queue) -> TenantSchedules {
        let mut found = TenantSchedules::default();
        let mut rest = queue.schedules.iter().flat_map(|it| it.after(None));
        let mut last = None;
        for (name, it) in rest.by_ref().take(SCHEDULES_MAX) {
            last = Some(name);
            self.spent += 1 + HEADERS_COST * usize::from(it.spec.message.fairness_key.is_empty());
            if fairness_key_of(queue, name, &it.spec) == self.request.key {
                found.add(name, it.has_miss());
            }
        }
        found.next = rest.next().and(last).map(ToString::to_string);
        found
    }

    /// A dead letter's key stays with its source queue.
    fn find_job(&self, cx: &Cx<'_>, index: QueueIndex) -> KeyMatch {
        let Some(idempotency_key) = &self.request.idempotency_key else {
            return KeyMatch::Absent;
        };
        if let Some(source) = self.core.queues().source_of(index) {
            return match self.core.queue(source).settings().dedup_dead_letters {
                true => KeyMatch::Absent,
                false => KeyMatch::NotIndexed,
            };
        }
        KeyLookup::new(self.core, index, cx.now).match_of(&self.request.key, idempotency_key)
    }
}
