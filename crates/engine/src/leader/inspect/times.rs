//! Reports the times, running jobs and tenants of one queue. It never walks a backlog.

use tanda_model::manage::times::{
    LateAcks, QUEUE_ROWS_MAX, QueueRows, QueueTimes, RunningRow, TenantOrder, TenantRow,
};
use tanda_model::{LeaseMode, Millis};

use super::jobs::shortened;
use super::tenant_rows::TenantCount;
use crate::leader::consumers::Consumers;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::KeyPauses;
use crate::leader::queue::tenants::ack_pattern::Acks;

/// The leases that one report visits.
const LEASES_MAX: usize = 32_768;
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
        let types = JobTypes::of(queue).map(|it| it.read(now));
        let types = types.unwrap_or_default();
        *self.spent += (types.len() + 1) * 2 * ROW_COST;
        let mut times = QueueTimes {
            id: queue.identity().id,
            type_header: queue.settings().type_header.clone(),
            types,
            ..Jobs::of(queue).map_or_else(QueueTimes::default, |it| it.times(now))
        };
        times.limit_types(types_max);
        if types_max == 0 {
            times.types.clear();
        }
        times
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
        let mut count = TenantCount::new(self.queue, self.now);
        let mut rows = count.rows(key);
        *self.spent += count.spent + rows.len() * ROW_COST;
        let tenants = rows.len() + count.skipped_lanes;
        order.sort(&mut rows);
        rows.truncate(QUEUE_ROWS_MAX);
        self.rows(rows, tenants, count.is_partial)
    }

    /// The time since `reset_at`, if this leader counts the queue's jobs.
    pub(super) fn reset(&mut self, reset_at: Millis) -> Option<QueueRows<u64>> {
        let counts = self.queue.placement().is_here() && !self.queue.is_dead_letter();
        counts.then(|| self.rows(vec![reset_at.until(self.now)], 1, false))?
    }

    pub(super) fn paused(&mut self, keys: &[String]) -> Option<QueueRows<String>> {
        let pauses = KeyPauses(self.queue);
        if pauses.count(self.spent) == 0 {
            return None;
        }
        *self.spent += keys.len();
        let paused = keys.iter().filter(|it| pauses.of(it).is_some());
        let rows = Vec::from_iter(paused.cloned());
        let count = rows.len();
        self.rows(rows, count, false)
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
