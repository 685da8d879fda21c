//! Reports the times, running jobs and tenants of one queue. It never walks a backlog.

use std::collections::BTreeMap;

use tanda_model::manage::times::{
    LateAcks, QUEUE_ROWS_MAX, QueueRows, QueueTimes, RunningRow, TenantOrder, TenantRow,
};
use tanda_model::{LeaseMode, Millis};

use super::jobs::{ready_since, shortened};
use crate::leader::consumers::Consumers;
use crate::leader::queue::Queue;
use crate::leader::queue::activity::job_types::JobTypes;
use crate::leader::queue::activity::jobs::Jobs;
use crate::leader::queue::tenants::ack_pattern::Acks;

/// The leases, and the lanes, that one report visits.
const LEASES_MAX: usize = 32_768;
const LANES_MAX: u32 = 8192;
/// Costs in the units of a slice's budget.
const LEASES_PER_UNIT: usize = 4;
const ROW_COST: usize = 4;
/// A consumer's pattern counts for this long after its last window.
const PATTERN_MS: u64 = 600_000;

pub(super) struct TimeReports<'a> {
    pub(super) queue: &'a Queue,
    pub(super) now: Millis,
    /// Work done so far, in the units of a slice's budget.
    pub(super) spent: &'a mut usize,
}

impl TimeReports<'_> {
    pub(super) fn times(&mut self, types_max: usize) -> QueueTimes {
        let (queue, now) = (self.queue, self.now);
        let types = JobTypes::of(queue).map(|it| it.read(now, types_max));
        let (types, omitted_types) = types.unwrap_or_default();
        *self.spent += (types.len() + 1) * 2 * ROW_COST + omitted_types;
        QueueTimes {
            id: queue.identity().id,
            type_header: queue.settings().type_header.clone(),
            types,
            omitted_types,
            ..Jobs::of(queue).map_or_else(QueueTimes::default, |it| it.times(now))
        }
    }

    /// The oldest leases.
    pub(super) fn running(
        &mut self,
        consumers: &Consumers,
        limit: usize,
    ) -> Option<QueueRows<RunningRow>> {
        let (queue, limit) = (self.queue, limit.min(QUEUE_ROWS_MAX));
        let leases = queue.leases.iter().take(LEASES_MAX);
        let mut leases: Vec<_> = leases.map(|(id, it)| (it.since, *id, it)).collect();
        *self.spent += leases.len() / LEASES_PER_UNIT;
        if leases.len() > limit {
            leases.select_nth_unstable_by_key(limit, |it| (it.0, it.1));
            leases.truncate(limit);
        }
        leases.sort_unstable_by_key(|it| (it.0, it.1));
        let rows = leases.into_iter().map(|(since, id, lease)| RunningRow {
            id,
            key: shortened(queue.key_of(lease.slot)),
            job_type: JobTypes::of(queue).and_then(|it| Some(it.name_at(lease.slot)?.to_owned())),
            attempt: queue.entries.at(lease.slot).deliveries.max(1),
            age_ms: since.until(self.now),
            consumer: consumers.identify(lease.consumer),
        });
        let rows = rows.collect();
        self.rows(rows, queue.leases.len(), queue.leases.len() > LEASES_MAX)
    }

    /// The first tenants, or only the one of `key`.
    pub(super) fn tenants(
        &mut self,
        order: TenantOrder,
        key: Option<&str>,
    ) -> Option<QueueRows<TenantRow>> {
        let queue = self.queue;
        let (mut lanes, mut is_partial) = (Vec::new(), false);
        if let Some(key) = key {
            queue.keys.visit_lanes(key, |it, _| lanes.push(it));
        } else {
            let visited = (0..LANES_MAX).map_while(|it| Some((it, queue.keys.get(it)?)));
            lanes.extend(visited.filter(|(_, it)| it.held > 0).map(|it| it.0));
            is_partial = lanes.len() < queue.keys.len();
        }
        let mut all = BTreeMap::<&str, TenantRow>::new();
        for lane in lanes {
            let row = all.entry(&queue.keys.at(lane).name).or_default();
            self.add_lane(row, lane);
        }
        if let Some(jobs) = Jobs::of(queue).filter(|_| !queue.is_dead_letter()) {
            for (name, row) in jobs.tenants(self.now, key) {
                all.entry(name).or_default().add(&row);
            }
        }
        *self.spent += all.len() * ROW_COST;
        let rows = all.into_iter().map(|(key, row)| TenantRow {
            key: shortened(key),
            ..row
        });
        let mut rows: Vec<_> = rows.collect();
        let count = rows.len();
        order.sort(&mut rows);
        rows.truncate(QUEUE_ROWS_MAX);
        self.rows(rows, count, is_partial)
    }

    fn add_lane(&self, row: &mut TenantRow, lane: u32) {
        let queue = self.queue;
        let pending = u64::from(queue.lanes.at(lane).pending());
        row.in_flight += u64::from(queue.keys.at(lane).held).saturating_sub(pending);
        if queue.is_dead_letter() {
            row.dead_letters += pending;
        } else {
            row.waiting += pending;
            let waited_ms = ready_since(queue, lane).map_or(0, |it| it.until(self.now));
            row.oldest_wait_ms = row.oldest_wait_ms.max(waited_ms);
        }
    }

    /// `None` if the queue has nothing to report.
    fn rows<T>(&mut self, rows: Vec<T>, count: usize, is_partial: bool) -> Option<QueueRows<T>> {
        *self.spent += rows.len() * ROW_COST;
        let is_partial = is_partial || !self.queue.placement().is_here();
        (count > 0 || is_partial).then(|| QueueRows {
            vhost: self.queue.identity().vhost,
            name: self.queue.identity().name.clone(),
            omitted: (count - rows.len()) as u64,
            rows,
            is_partial,
        })
    }

    /// Only AMQP and FireMQ have cumulative acknowledgements, so only there are small groups a sign
    /// of a delay.
    pub(super) fn late_acks(&self, consumers: &Consumers) -> Option<LateAcks> {
        let queue = self.queue;
        let (number, acks, at) = queue.tenants.as_ref()?.late_acks()?;
        let consumer = consumers.at(consumers.index_of(number)?)?;
        let is_late = queue.settings().shares_time
            && at.until(self.now) <= PATTERN_MS
            && (acks == Acks::InLargeGroups || consumer.options.lease == LeaseMode::Connection);
        Some(LateAcks {
            vhost: queue.identity().vhost,
            name: queue.identity().name.clone(),
            consumer: consumers.identify(number).filter(|_| is_late)?,
        })
    }
}
