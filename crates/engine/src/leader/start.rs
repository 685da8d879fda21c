//! Ends recovery by deriving the leader state from the replicated state.

use super::admin::catalog::TakenVersions;
use super::atomic::Atomic;
use super::cleanup::DeletedQueues;
use super::dead_letter::pending::DeadLettering;
use super::delivery::PassScratch;
use super::delivery::consumers::Consumers;
use super::monitor::Monitor;
use super::policy::Policies;
use super::pressure::Pressure;
use super::publish::blocked::Blocked;
use super::publish::key_limits::KeyLimits;
use super::publish::message_ids::MessageIds;
use super::publish::store::StoreScratch;
use super::queue::Queue;
use super::queue::leases::Lease;
use super::quota::Quotas;
use super::routing::RouteScratch;
use super::script::Scripts;
use super::watch::Watches;
use super::{Agenda, Cx, Space};
use crate::api::ids::QueueIndex;
use crate::state::lazy::Lazy;
use crate::state::queue::entries::Slot;
use crate::{DeliveryDurability, Engine, Journal, Millis, ReplayError, Replica};

impl Engine {
    /// Makes a replica that has replayed its whole log the leader.
    ///
    /// # Errors
    /// The log contradicts itself, or holds messages of a queue that it does not describe.
    pub fn start(
        mut replica: Replica,
        now: Millis,
        journal: &mut dyn Journal,
    ) -> Result<Self, ReplayError> {
        let end = journal.end();
        replica.end_replay(end)?;
        let monitor = Monitor::new(now, replica.config.hasher());
        let [a, _, _, d] = replica.config.seed;
        let mut ids = MessageIds::new(a ^ d.rotate_left(32));
        ids.start_after(replica.newest_time());
        // The log has grown by more than one byte for each page id of earlier runs.
        replica.storage.last_page_id = replica.storage.last_page_id.max(end.0);
        let mut engine = Self {
            policies: Policies::compile(&replica.state.parameters),
            quotas: Quotas::new(replica.state.quotas()),
            key_limits: KeyLimits::default(),
            state: replica.state.into_role(),
            storage: replica.storage,
            agenda: Agenda::default(),
            consumers: Consumers::new(&replica.config),
            blocked: Blocked::default(),
            pressure: Pressure::new(replica.config.memory_limit_bytes),
            watches: Watches::new(replica.config.hasher()),
            throttles: replica.throttles.finish(now, end),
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
            names_generated: 0,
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
        engine.match_exchanges();
        for index in 0..engine.state.queues.end() {
            if let Some(queue) = engine.state.queues.get_mut(index) {
                engine.quotas.add_queue(queue, &engine.state.topology);
                engine.match_queue(cx, index);
                schedule_all(engine.state.queues.at_mut(index), now);
                engine.set_scripts(index);
                engine.touch(index);
            }
        }
        for slot in replica.freed {
            cx.journal.free_page(slot);
        }
        engine.write_journaled(cx, replica.journaled);
        engine.delete_transient(cx);
        engine.run_timers(cx);
        engine.run_kv(cx);
        engine.drop_overflows(cx);
        engine.write_pages(cx, u32::MAX);
        Ok(engine)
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
            policy.is_some_and(|policy| policy.is_limited())
        });
        let limited: Vec<QueueIndex> = limited.map(|(index, _)| index).collect();
        for index in limited {
            self.drop_overflow(cx, index);
            self.touch(index);
        }
    }
}

/// Builds the schedule of a queue. Messages and pages enter in position order, so that lanes get
/// their turns in the order of their first messages.
fn schedule_all(queue: &mut Queue, now: Millis) {
    queue.used_at = now;
    queue.body_lens = Lazy::default();
    let mut pages = Vec::new();
    for (lane, page) in queue.state.keys.pages() {
        queue.lanes.open(lane, queue.state.keys.at(lane));
        queue.lanes.attach(lane, page);
        pages.push((page.first, lane, page.count));
    }
    pages.sort_unstable();
    let mut pages = pages.into_iter().peekable();
    for slot in queue.slots_in_order() {
        let position = queue.entries.at(slot).position;
        while let Some((_, lane, count)) = pages.next_if(|(first, ..)| *first < position) {
            queue.lanes.page_is_ready(&queue.state.entries, lane, count);
        }
        if queue
            .due(slot)
            .is_some_and(|due| queue.resume_waiting(slot, due, now))
        {
            continue;
        }
        match inherited_lease(queue, slot, now) {
            Some(lease) => queue.admit_leased(slot, lease),
            None => queue.schedule(slot, now),
        }
    }
    for (_, lane, count) in pages {
        queue.lanes.page_is_ready(&queue.state.entries, lane, count);
    }
}

/// The lease that a consumer of the previous leader may still hold.
fn inherited_lease(queue: &Queue, slot: Slot, now: Millis) -> Option<Lease> {
    let config = queue.config();
    // AMQP and FireMQ deliveries end with their connection, and a message at or behind an
    // unclassified one was never delivered.
    if config.amqp.is_some()
        || queue.needs_script(slot)
        || queue.is_stopped(queue.entries.at(slot).position)
    {
        return None;
    }
    let is_due = queue.due(slot).is_none_or(|due| due <= now);
    let (expires_at, reclaim) = match queue.lease_end(slot) {
        Some(end) if end != Millis::NEVER => (end.max(now.after_ms(config.lease_ms)), false),
        _ if config.durability == DeliveryDurability::Fast && is_due => {
            (now.after_ms(config.reclaim_grace_ms), true)
        }
        _ => return None,
    };
    Some(Lease {
        slot,
        consumer: 0,
        since: now,
        expires_at,
        reclaim,
    })
}
