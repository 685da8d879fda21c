//! Describes consumers to operators, at bounded cost.
//!
//! Deliveries do not count timed leases per consumer, so a description visits the queue's leases.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::consumers::{ConsumerInfo, ConsumerStatus, OldestUnacked};
use tanda_model::{ConsumerState, LeaseMode};

use crate::leader::consumers::budget::Shortage;
use crate::leader::consumers::conn::Conn;
use crate::leader::consumers::{Consumer, Consumers};
use crate::leader::queue::Queue;
use crate::state::queues::Queues;

/// Leases and unacknowledged entries that one [`Describer`] visits; takes about a millisecond.
const VISITS_MAX: usize = 64 << 10;

/// Describes consumers for one request.
pub(crate) struct Describer<'a> {
    queues: &'a Queues<Queue>,
    consumers: &'a Consumers,
    visits_left: usize,
    /// The queues whose leases were visited, and whether some were left out.
    visited: BTreeMap<QueueIndex, bool>,
    /// The leases found in those queues, by consumer number.
    leased: BTreeMap<u64, Held>,
}

/// A consumer's unacknowledged messages.
#[derive(Clone, Copy, Debug, Default)]
struct Held {
    count: u32,
    oldest: Option<OldestUnacked>,
    is_partial: bool,
}

impl<'a> Describer<'a> {
    pub(crate) const fn new(queues: &'a Queues<Queue>, consumers: &'a Consumers) -> Self {
        Self {
            queues,
            consumers,
            visits_left: VISITS_MAX,
            visited: BTreeMap::new(),
            leased: BTreeMap::new(),
        }
    }

    /// A queue's first `max` consumers, in subscription order.
    pub(crate) fn of_queue(&mut self, index: QueueIndex, max: usize) -> Vec<ConsumerInfo> {
        let first = self.queues.at(index).consumers.live().iter().take(max);
        first.filter_map(|it| self.describe(*it)).collect()
    }

    /// Whether the remaining budget suffices to describe the consumer completely.
    pub(crate) fn can_afford(&self, consumer: u32) -> bool {
        self.consumers.at(consumer).is_none_or(|it| {
            let visits = match it.options.lease {
                LeaseMode::Timed if self.visited.contains_key(&it.queue) => 0,
                LeaseMode::Timed => self.queues.at(it.queue).leases.len(),
                LeaseMode::Connection | LeaseMode::NoAck => it.holds.stale(),
            };
            visits <= self.visits_left
        })
    }

    /// Describes the consumer at an index, in any state.
    pub(crate) fn describe(&mut self, consumer: u32) -> Option<ConsumerInfo> {
        let it = self.consumers.at(consumer)?;
        let conn = self.consumers.conn(it.sub.conn)?;
        let queue = self.queues.get(it.queue)?;
        let options = &it.options;
        let held = match options.lease {
            LeaseMode::Timed => self.timed_leases(queue, it),
            LeaseMode::Connection | LeaseMode::NoAck => self.connection_leases(queue, it),
        };
        let generated_tag = || format!("c{}", it.number).into();
        Some(ConsumerInfo {
            number: it.number,
            tag: options.tag.clone().unwrap_or_else(generated_tag),
            vhost: queue.identity().vhost,
            queue: Arc::clone(&queue.identity().name),
            conn: conn.origin.map_or(it.sub.conn, |origin| origin.conn),
            channel: options.channel,
            lease: options.lease,
            prefetch: options.prefetch,
            shared_prefetch: options.pool.and_then(|pool| conn.pool_limit(pool)),
            priority: options.priority,
            exclusive: queue.consumers.exclusive() == Some(consumer),
            is_single_active: queue.consumers.active() == Some(consumer),
            ack_timeout_ms: options.ack_timeout_ms,
            status: match it.state {
                ConsumerState::Kept => ConsumerStatus::Cancelled,
                ConsumerState::Getter => ConsumerStatus::Fetching,
                ConsumerState::Live if !queue.consumers.may_serve(queue.settings(), consumer) => {
                    ConsumerStatus::Standby
                }
                ConsumerState::Live => capacity(it, conn),
            },
            unacked: held.count,
            oldest_unacked: held.oldest,
            is_partial: held.is_partial,
        })
    }

    fn connection_leases(&mut self, queue: &Queue, it: &Consumer) -> Held {
        let mut entries = it.holds.iter().take(self.visits_left + 1);
        let first = entries.find(|(at, slot)| {
            let is_held = queue.leases.is_held(&queue.entries, it.number, *at, *slot);
            self.visits_left = self.visits_left.saturating_sub(usize::from(!is_held));
            is_held
        });
        let oldest = first.map(|(since, slot)| OldestUnacked {
            id: queue.entries.at(slot).id,
            since,
        });
        Held {
            count: it.holds.len(),
            oldest,
            is_partial: oldest.is_none() && it.holds.len() > 0,
        }
    }

    fn timed_leases(&mut self, queue: &Queue, it: &Consumer) -> Held {
        let is_partial = *self.visited.entry(it.queue).or_insert_with(|| {
            for (id, lease) in queue.leases.iter().take(self.visits_left) {
                let held = self.leased.entry(lease.consumer).or_default();
                held.count += 1;
                let (id, since) = (*id, lease.since);
                if held.oldest.is_none_or(|it| (since, id) < (it.since, it.id)) {
                    held.oldest = Some(OldestUnacked { id, since });
                }
            }
            let left = self.visits_left.checked_sub(queue.leases.len());
            self.visits_left = left.unwrap_or(0);
            left.is_none()
        });
        let held = self.leased.get(&it.number).copied().unwrap_or_default();
        Held { is_partial, ..held }
    }
}

fn capacity(it: &Consumer, conn: &Conn) -> ConsumerStatus {
    if it.credit == Some(0) {
        ConsumerStatus::AtPrefetch
    } else if it.options.pool.is_some_and(|it| !conn.pool_has_room(it)) {
        ConsumerStatus::AtSharedPrefetch
    } else if conn.has_room() {
        match it.shortage {
            None => ConsumerStatus::Ready,
            Some(Shortage::Leases) => ConsumerStatus::AtUnackedShare,
            Some(Shortage::Connection) => ConsumerStatus::NotReading,
            Some(Shortage::Body) => ConsumerStatus::WaitsForMemory,
        }
    } else {
        ConsumerStatus::NotReading
    }
}
