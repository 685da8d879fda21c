//! Sends *orphans*, the dead letters of deleted queues, until their targets have them.
//!
//! A deletion first logs the queue's waiting dead letters with their contents, so that they need
//! nothing of the queue. Each deleted queue has one batch in flight.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::call::{CallKind, Fate};
use tanda_model::ids::QueueIndex;

use super::Purpose;
use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::{BATCH_BYTES, BATCH_LETTERS};
use crate::leader::engine::Engine;
use crate::leader::queue::Queue;
use crate::record::catalog::CatalogRecord;
use crate::record::orphan::{Orphan, OrphanRecord};
use crate::state::orphans::Orphans;
use crate::{DeadLetterFate, DeadLetterReport, GroupId, Millis, QueueId};

const RETRY_MS: u64 = 200;
const BATCHES_IN_FLIGHT_MAX: usize = 16;
/// A group's orphans may use this fraction of the memory limit, within the bounds below.
const MEMORY_DIVISOR: usize = 8;
const BYTES_MIN: usize = 1 << 20;
const BYTES_MAX: usize = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct OrphanSchedule {
    /// The orphans that the log cannot hold: before cluster version 2, or on a full disk.
    unlogged: Orphans,
    /// The queues whose next batch can be sent at once.
    ready: VecDeque<QueueId>,
    /// The queues whose batch has failed, by the time of their next try.
    paused: VecDeque<(Millis, QueueId)>,
    in_flight: usize,
}

impl OrphanSchedule {
    pub(super) fn resume(logged: &Orphans) -> Self {
        let queues: BTreeSet<_> = logged.after(None).map(|it| it.queue).collect();
        Self {
            ready: queues.into_iter().collect(),
            ..Self::default()
        }
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.unlogged.memory_bytes()
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        Some(self.paused.front()?.0)
    }

    fn next_batch(&mut self, now: Millis, logged: &Orphans) -> Option<(QueueId, Vec<Orphan>)> {
        while let Some((_, id)) = self.paused.pop_front_if(|it| it.0 <= now) {
            self.ready.push_back(id);
        }
        while self.in_flight < BATCHES_IN_FLIGHT_MAX {
            let id = self.ready.pop_front()?;
            let all = logged.of_queue(id).chain(self.unlogged.of_queue(id));
            let batch = take_bytes(all.take(BATCH_LETTERS).cloned(), BATCH_BYTES);
            if !batch.is_empty() {
                self.in_flight += 1;
                return Some((id, batch));
            }
        }
        None
    }
}

/// Logs, sends and removes an engine's orphans.
pub(crate) struct OrphanSender<'a>(pub(crate) &'a mut Engine);

impl OrphanSender<'_> {
    /// Keeps the waiting dead letters of a queue that is being deleted. Returns their number.
    ///
    /// If a crash keeps these records but not the deletion, the targets recognize the repetitions.
    pub(crate) fn adopt(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> usize {
        // One queue leaves room for others.
        let (room, engine) = (self.room_bytes() / 2, &mut *self.0);
        let queue = engine.state.queues.at(index);
        let positions = queue.pending_dead_letters.waiting.positions(0);
        let orphans = take_bytes(positions.filter_map(|it| read(cx, queue, it)), room);
        let (id, count) = (queue.identity().id, orphans.len());
        let bytes = orphans.iter().map(Orphan::memory_bytes).sum();
        let may_log = engine.config.cluster_version >= 2 && cx.journal.has_room_for(bytes);
        for orphan in orphans {
            let record = OrphanRecord::Added(Box::new(orphan));
            if may_log {
                engine.commit(cx, CatalogRecord::Orphan(record));
            } else {
                engine.groups.orphans.unlogged.apply(record);
            }
        }
        engine.groups.departures.forget(id);
        if count > 0 {
            engine.groups.orphans.ready.push_back(id);
        }
        count
    }

    fn room_bytes(&self) -> usize {
        let limit = match usize::try_from(self.0.config.memory_limit_bytes) {
            Ok(limit @ 1..) => (limit / MEMORY_DIVISOR).clamp(BYTES_MIN, BYTES_MAX),
            Ok(0) | Err(_) => BYTES_MAX,
        };
        let used = self.0.state.orphans.memory_bytes() + self.0.groups.orphans.memory_bytes();
        limit.saturating_sub(used)
    }

    /// Sends the batches that are due.
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) {
        while let Some((id, batch)) =
            (self.0.groups.orphans).next_batch(cx.now, &self.0.state.orphans)
        {
            let letters = batch.iter().map(Orphan::letter).collect();
            if self.0.config.has_groups {
                let (call, purpose) = (CallKind::Relay(letters), Purpose::Orphans(id, batch));
                self.0.call(cx, GroupId::META, call, purpose);
            } else {
                // This node was restored from the backup of a cluster.
                let (fates, _) = self.0.route_letters(cx, letters);
                self.on_sent(cx, id, batch, fates.into_iter());
            }
        }
    }

    /// Keeps the orphans whose fate is unknown, and reports those that are dropped.
    pub(super) fn on_sent(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        batch: Vec<Orphan>,
        fates: impl Iterator<Item = Fate>,
    ) {
        let (engine, sent, mut positions) = (&mut *self.0, batch.len(), Vec::new());
        for (orphan, fate) in batch.into_iter().zip(fates) {
            positions.extend((fate != Fate::Unknown).then_some(orphan.position));
            if let Fate::Failed(problem) = fate {
                let report = DeadLetterReport {
                    vhost: engine.vhost_text(orphan.vhost),
                    queue: orphan.queue_name.into(),
                    problem,
                    fate: DeadLetterFate::Dropped,
                    count: 1,
                };
                engine.dead_lettering.reports.add(id, report);
            }
        }
        let schedule = &mut engine.groups.orphans;
        schedule.in_flight -= 1;
        if positions.len() == sent {
            schedule.ready.push_back(id);
        } else {
            schedule.paused.push_back((cx.now.after_ms(RETRY_MS), id));
        }
        let must_log = !positions.is_empty() && engine.state.orphans.of_queue(id).next().is_some();
        let record = OrphanRecord::Removed(id, positions);
        schedule.unlogged.apply(record.clone());
        if must_log {
            engine.commit(cx, CatalogRecord::Orphan(record));
        }
    }
}

/// The first orphans, up to the one that reaches `bytes_max`.
fn take_bytes(mut all: impl Iterator<Item = Orphan>, bytes_max: usize) -> Vec<Orphan> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    while bytes < bytes_max
        && let Some(orphan) = all.next()
    {
        bytes += orphan.memory_bytes();
        taken.push(orphan);
    }
    taken
}

/// `None` if the message is unreadable, or the policy that named the exchange was removed.
fn read(cx: &mut Cx<'_>, queue: &Queue, position: u64) -> Option<Orphan> {
    let (identity, rules) = (queue.identity(), queue.dead_letters.as_ref()?);
    let waiter = queue.pending_dead_letters.waiting.at(position)?;
    let (entry, mut content) = (queue.entries.at(waiter.slot), Vec::new());
    let is_read = queue.read_whole(cx, waiter.slot, &mut content).is_read();
    is_read.then(|| Orphan {
        queue: identity.id,
        position,
        vhost: identity.vhost,
        id: entry.id,
        form: entry.flags.form(),
        priority: queue.keys.priority(entry.lane),
        reason: waiter.reason.public(),
        queue_name: identity.name.to_string(),
        exchange: rules.exchange.to_string(),
        routing_key: rules.routing_key.as_deref().map(str::to_owned),
        content: content.into(),
    })
}
