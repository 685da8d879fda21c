//! Ends recovery by deriving the leader state from the replicated state.

use tanda_model::ids::QueueIndex;

use crate::leader::agenda::Agenda;
use crate::leader::attach::grace::Grace;
use crate::leader::catalog::TakenVersions;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::consumers::Consumers;
use crate::leader::consumers::turn::PassScratch;
use crate::leader::context::{Cx, Space};
use crate::leader::dead_letter::pending::DeadLettering;
use crate::leader::enqueue::blocked::Blocked;
use crate::leader::enqueue::key_limits::KeyLimits;
use crate::leader::enqueue::message_ids::MessageIds;
use crate::leader::enqueue::writer::StoreScratch;
use crate::leader::groups::orphans::OrphanSender;
use crate::leader::metrics::Monitor;
use crate::leader::paging::recovery::PageRecovery;
use crate::leader::policy::Policies;
use crate::leader::pressure::Pressure;
use crate::leader::queue::Queue;
use crate::leader::queue::leases::{Holder, Lease};
use crate::leader::quota::Quotas;
use crate::leader::routing::RouteScratch;
use crate::leader::script::Scripts;
use crate::leader::store::atomic::Atomic;
use crate::leader::watch::Watches;
use crate::record::page::encode_page_loaded;
use crate::state::lazy::Lazy;
use crate::state::queue::entries::{Entry, Slot};
use crate::{Engine, EngineConfig, Journal, Millis, ReplayError, Replica};

impl Engine {
    /// Makes a replica that has replayed its whole log the leader.
    ///
    /// # Errors
    /// The log contradicts itself, or holds messages of a queue that it does not describe, or a
    /// mixed page cannot be read.
    pub fn start(
        mut replica: Replica,
        now: Millis,
        journal: &mut dyn Journal,
    ) -> Result<Self, ReplayError> {
        let end = journal.end();
        replica.end_replay(end)?;
        let skipped_pages = replica.skipped_pages();
        let monitor = Monitor::new(now, replica.config.hasher());
        let [a, _, _, d] = replica.config.seed;
        let mut ids = MessageIds::new(a ^ d.rotate_left(32));
        ids.start_after(replica.newest_time());
        // The log has grown by more than one byte for each page id of earlier runs.
        replica.storage.last_page_id = replica.storage.last_page_id.max(end.0);
        let numbers_used = numbers_used(&replica.config, now, journal);
        // The tokens that the previous leader granted may still be used.
        let is_grantor = replica.config.has_groups && replica.config.group.is_meta();
        let (throttles, granted) = replica.throttles.finish(now, journal.order(), is_grantor);
        let mut engine = Self {
            policies: Policies::compile(&replica.state.parameters),
            quotas: Quotas::new(replica.state.quotas()),
            key_limits: KeyLimits::default(),
            state: replica.state.into_role(),
            storage: replica.storage,
            agenda: Agenda::new(&replica.config),
            consumers: Consumers::new(&replica.config, numbers_used),
            grace: Grace::default(),
            groups: Box::default(),
            blocked: Blocked::default(),
            pressure: Pressure::new(replica.config.memory_limit_bytes),
            watches: Watches::new(replica.config.hasher()),
            throttles,
            scripts: Scripts::default(),
            dead_lettering: DeadLettering::default(),
            deleted_queues: DeletedQueues::default(),
            snapshot: None,
            space: Space {
                is_full: false,
                lacks_only_memory: false,
                shortage: "storage or memory is full",
            },
            ids,
            taken: TakenVersions::default(),
            monitor,
            catalog_lsn: end,
            queue_bytes: 0,
            names_generated: numbers_used,
            is_preparing: false,
            record: Vec::new(),
            store: StoreScratch::default(),
            atomic: Atomic::default(),
            routes: RouteScratch::default(),
            pass: PassScratch::default(),
            config: replica.config,
        };
        let cx = &mut Cx {
            now,
            journal,
            out: &mut Vec::new(),
        };
        // Their messages may change from now on, and a later replay may manage to write them.
        for (queue, page) in skipped_pages {
            encode_page_loaded(&mut engine.record, queue, now, page);
            engine.append(cx);
        }
        engine.start_groups(cx, granted);
        engine.match_exchanges();
        for index in 0..engine.state.queues.end() {
            if engine.state.queues.get(index).is_some() {
                engine.start_queue(cx, index)?;
            }
        }
        for slot in replica.freed {
            cx.journal.free_page(slot);
        }
        engine.write_journaled(cx, replica.journaled);
        engine.run_overdue(cx);
        Ok(engine)
    }

    /// Does the work that became due while no engine ran.
    fn run_overdue(&mut self, cx: &mut Cx<'_>) {
        if !self.config.is_replicated {
            self.delete_transient(cx);
        }
        // A backup can hold a dead letter in its queue too, which then finds it in the targets.
        if !self.config.has_groups {
            OrphanSender(self).run(cx);
        }
        self.run_timers(cx);
        self.run_kv(cx);
        self.drop_overflows(cx);
        self.run_paging(cx, u32::MAX);
    }

    fn start_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Result<(), ReplayError> {
        (self.quotas).add_queue(self.state.queues.at_mut(index), &self.state.topology);
        self.on_queue_added(index);
        if self.placement(index).is_here() {
            return self.schedule_queue(cx, index, self.config.start_ms);
        }
        self.match_queue(cx, index);
        if !self.placement(index).is_frozen() {
            self.discard_messages(cx, index);
        }
        self.touch(index);
        Ok(())
    }

    /// Derives a queue's leader state. Its clients cannot act for the next `start_ms`.
    pub(crate) fn schedule_queue(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        start_ms: u64,
    ) -> Result<(), ReplayError> {
        self.match_queue(cx, index);
        self.state.queues.at_mut(index).body_lens = Lazy::default();
        let pager = self.pager();
        PageRecovery { pager, index }.run(cx)?;
        let (config, others) = (&self.config, self.queue_bytes);
        let is_hot = |bytes| config.is_hot(bytes, others + bytes);
        let serves_at = cx.now.after_ms(start_ms);
        schedule_all(
            self.state.queues.at_mut(index),
            (cx.now, serves_at),
            config,
            is_hot,
        );
        if self.config.is_replicated {
            self.await_clients(serves_at, index);
        }
        self.set_scripts(index);
        self.touch(index);
        Ok(())
    }

    /// Suspends `x-expires` deletion until [`Self::on_serving`], since no client can connect yet.
    pub const fn on_preparing(&mut self) {
        self.is_preparing = true;
    }

    /// Call when clients can connect. Restarts the `x-expires` timers, so that startup time does
    /// not count as idle.
    pub fn on_serving(&mut self, now: Millis) {
        self.is_preparing = false;
        let queues = self.state.queues.iter();
        let expiring = queues.filter(|(_, queue)| queue.unused_until().is_some());
        for index in expiring.map(|(index, _)| index).collect::<Vec<_>>() {
            // The timer fires early and is rearmed.
            self.state.queues.at_mut(index).used_at = now;
        }
    }

    /// Enforces declared length limits, since previously unacknowledged messages are ready again.
    fn drop_overflows(&mut self, cx: &mut Cx<'_>) {
        let limited = self.state.queues.iter().filter(|(_, queue)| {
            let policy = queue.config().amqp.as_ref();
            queue.placement().is_here() && policy.is_some_and(|policy| policy.is_limited())
        });
        let limited: Vec<QueueIndex> = limited.map(|(index, _)| index).collect();
        for index in limited {
            self.drop_overflow(cx, index);
            self.touch(index);
        }
    }
}

/// A bound for the consumer numbers and generated names of earlier leaders, whose clients are still
/// connected. The factor is odd, so that the low 32 bits of two leaders' numbers differ too.
fn numbers_used(config: &EngineConfig, now: Millis, journal: &dyn Journal) -> u64 {
    const PER_MS_OR_ENTRY: u64 = 1021;
    let steps = now.0.saturating_add(journal.order().0);
    u64::from(config.is_replicated) * steps.saturating_mul(PER_MS_OR_ENTRY)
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
    for (scheduled, slot) in queue.slots_in_order().into_iter().enumerate() {
        let position = queue.entries.at(slot).position;
        while let Some(page) = pages.next_if(|(first, ..)| *first < position) {
            schedule_page(queue, page);
        }
        // As before the restart, later messages stay eligible for pages.
        queue.saves_memory = is_hot(scheduled * size_of::<Entry>());
        if queue
            .due(slot)
            .is_some_and(|due| queue.resume_waiting(slot, due, now))
        {
            continue;
        }
        match inherited_lease(queue, slot, (now, serves_at), engine) {
            Some(lease) => queue.admit_leased(slot, lease),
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
    let config = queue.config();
    // On a single node, AMQP and FireMQ deliveries have ended with their connection. A message at
    // or behind an unclassified one was never delivered.
    if config.amqp.is_some() && !engine.is_replicated
        || queue.needs_script(slot)
        || queue.is_stopped(queue.entries.at(slot).position)
    {
        return None;
    }
    let is_due = queue.due(slot).is_none_or(|due| due <= now);

    let (expires_at, holder) = match queue.lease_end(slot) {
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
