//! Derives a queue's schedule from its replicated state, after recovery or a move.

use tanda_model::ids::QueueIndex;
use tanda_model::settings::{QueueDefinition, Setting};
use tanda_model::{EngineConfig, Millis, RemainingGraces, ReplayError};

use crate::leader::agenda::receipts::QueuePair;
use crate::leader::attach::graces::Graces;
use crate::leader::attach::timers::Grace;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::recovery::PageRecovery;
use crate::leader::policy::Policies;
use crate::leader::queue::Queue;
use crate::leader::queue::leases::{Holder, Lease};
use crate::leader::queue::pages::residency::Residency;
use crate::leader::queue::retention::limits::BodyLens;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::script::{ScriptRuns, Scripts};
use crate::leader::store::access::QueueParts;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::job_batches::JobBatchLog;
use crate::leader::store::messages::Messages;
use crate::leader::throttle::kept::KeptThrottles;
use crate::state::lazy::Lazy;
use crate::state::queue::entries::{Entry, Slot};

/// Starts to serve a queue.
#[derive(derive_more::Constructor)]
pub(crate) struct Activator<'a> {
    core: &'a mut LeaderCore,
    policies: &'a mut Policies,
    scripts: &'a mut Scripts,
    grace: &'a mut Grace,
}

impl Activator<'_> {
    pub(crate) fn start_queue(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
    ) -> Result<(), ReplayError> {
        Accounting::new(self.core).on_started(index);

        if self.core.placement(index).is_here() {
            return self.schedule_queue(cx, index, self.core.config().start_ms);
        }
        let core = &mut *self.core.changing(index);
        Reconfigurer::new(core, self.policies).match_queue(cx, index);
        if !core.placement(index).is_frozen() {
            Messages::new(core).discard_later(index);
        }
        Ok(())
    }

    /// Derives a queue's leader state. Its clients cannot act for the next `start_ms`.
    fn schedule_queue(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        start_ms: u64,
    ) -> Result<(), ReplayError> {
        Reconfigurer::new(self.core, self.policies).match_queue(cx, index);
        // A freeze may have interrupted an update, or outlasted a policy.
        self.core.store.queue_mut(index).follow_durability();
        if self.core.queue(index).activity.is_none() {
            self.core.store.metrics_mut().reset_at = cx.now;
        }
        self.core.store.queue_mut(index).body_lens = Lazy::default();
        PageRecovery::new(self.core.pager(index)).run(cx)?;
        let others = self.core.queue_bytes();
        let QueueParts { queue, config, .. } = self.core.store.queue_parts(index);
        let is_hot = |bytes| config.is_hot(bytes, others + bytes);
        let serves_at = cx.now.after_ms(start_ms);
        schedule_all(queue, (cx.now, serves_at), config, is_hot);
        JobBatchLog::new(self.core, index).recount(cx);
        let QueueParts { queue, agenda, .. } = self.core.store.queue_parts(index);
        let target = queue.identity().id;
        if queue.schedules.is_some() {
            agenda.schedules.wake(target);
        }
        for source in queue.transit.sources() {
            agenda
                .receipts
                .on_received(QueuePair { target, source }, cx.now);
        }
        // The summary of a page has no sizes for each tenant.
        if queue.limits().needs_tenant_sizes() && queue.mixed.messages() > 0 {
            BodyLens::forget_all(queue);
            agenda.measure_later(queue);
        } else if queue.limits().counts_bytes()
            && !logs_all_body_lens(queue.definition())
            && queue.messages() > 0
        {
            agenda.measure_later(queue);
        }
        if self.core.config().is_replicated {
            KeptThrottles::new(self.core.gate(), index).inherit(cx.now);
            Graces::new(self.core, self.grace).await_clients(serves_at, index);
        }
        ScriptRuns::new(&mut self.core.changing(index), self.scripts).set_scripts(index);
        Ok(())
    }

    /// Starts to serve a queue that was frozen, and its dead-letter queue.
    pub(crate) fn thaw(&mut self, cx: &mut Cx<'_>, index: QueueIndex, graces: RemainingGraces) {
        for index in self.core.lookup().with_dead_letters(index) {
            self.core.queue_mut(index).consumers.forget_awaited();
            self.core.queue_mut(index).state.reset_for_schedule();
            if let Err(error) = self.schedule_queue(cx, index, 0) {
                // The queue would appear empty. Startup refuses the same state.
                return cx.journal.fail(error.problem);
            }
        }
        Graces::new(self.core, self.grace).resume_graces(graces, cx.now);
    }

    /// Starts to serve an empty queue that the meta group has placed here.
    pub(crate) fn start_created(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        for index in self.core.lookup().with_dead_letters(index) {
            Reconfigurer::new(&mut self.core.changing(index), self.policies).match_queue(cx, index);
        }
        ScriptRuns::new(self.core, self.scripts).set_scripts(index);
        self.core.note_use(index, cx.now);
    }
}

/// Builds the schedule of a queue. Messages and pages enter in position order, so that lanes get
/// their turns in the order of their first messages.
fn schedule_all(
    queue: &mut Queue,
    (now, serves_at): (Millis, Millis),
    engine: &EngineConfig,
    is_hot: impl Fn(usize) -> bool,
) {
    queue.used_at = now;
    let mut pages = Vec::new();
    for (lane, page) in queue.state.keys.pages() {
        queue.lanes.open(lane, queue.state.keys.at(lane));
        queue.lanes.attach(lane, page);
        pages.push((page.first, lane, page.count));
    }
    let lanes = queue.lanes.some(0, u32::MAX).0.map(|(lane, _)| lane);
    pages.extend(lanes.filter_map(|lane| Some((queue.lanes.first_in_mixed_page(lane)?, lane, 0))));
    pages.sort_unstable();
    let mut pages = pages.into_iter().peekable();
    let schedule_page = |queue: &mut Queue, (_, lane, count)| {
        queue.lanes.count_paged(lane, count);
        queue.lanes.schedule_paged(&queue.state.entries, lane);
    };
    for (scheduled, slot) in queue.entries.slots_in_order().into_iter().enumerate() {
        let position = queue.entries.at(slot).position;
        while let Some(page) = pages.next_if(|(first, ..)| *first < position) {
            schedule_page(queue, page);
        }
        // As before the restart, later messages stay eligible for pages.
        let is_long = Residency {
            queue,
            config: engine,
        }
        .is_long(scheduled);
        queue.saves_memory = is_long || is_hot(scheduled * size_of::<Entry>());
        if queue.resume_letter(slot, now, engine.has_groups) {
            continue;
        }
        match inherited_lease(queue, slot, (now, serves_at), engine) {
            Some(lease) => queue.admit_leased(lease),
            None => queue.schedule(slot, now),
        }
    }
    pages.for_each(|page| schedule_page(queue, page));
}

/// The lease that a consumer of the previous leader may still hold.
fn inherited_lease(
    queue: &Queue,
    slot: Slot,
    (now, serves_at): (Millis, Millis),
    engine: &EngineConfig,
) -> Option<Lease> {
    let config = queue.settings();
    // Without a reclaim grace, the deliveries of a fast queue have ended. A message at
    // or behind an unclassified one was never delivered.
    if queue.is_fast() && config.reclaim_grace_ms == 0
        || queue.needs_script(slot)
        || queue.is_stopped(queue.entries.at(slot).position)
    {
        return None;
    }
    let is_due = queue.due(slot).is_none_or(|due| due <= now);

    let (expires_at, holder) = match queue.logged_lease(slot).map(|it| it.end) {
        Some(end) if end != Millis::NEVER => (
            end.max(serves_at.after_ms(config.lease_ms)),
            Holder::UNKNOWN,
        ),
        Some(_) if engine.is_replicated => {
            return Some(Lease {
                since: now,
                ..Lease::unclaimed(slot, serves_at)
            });
        }
        _ if queue.is_fast() && is_due => {
            (serves_at.after_ms(config.reclaim_grace_ms), Holder::RECLAIM)
        }
        _ => return None,
    };
    Some(Lease {
        slot,
        consumer: 0,
        since: now,
        expires_at,
        holder,
    })
}

/// A message has no logged body length if it preceded the byte limit, or moved between a queue and
/// its automatic dead-letter queue.
fn logs_all_body_lens(queue: &QueueDefinition) -> bool {
    let is_as_declared = queue.replaced.iter().next().is_none();
    queue.has_argument(Setting::MaxLengthBytes) && is_as_declared && !queue.is_paired
}
