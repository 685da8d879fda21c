//! Samples queues for the management API, one bounded slice per request.

use tanda_model::manage::browse::Load;
use tanda_model::manage::controls::ControlSummary;
use tanda_model::manage::monitor::{
    ControlSample, Depths, LedgerSample, QueueSample, Slice, TemporaryQueue,
};
use tanda_model::manage::outcomes::Outcomes;
use tanda_model::{Ledger, Millis, QueueLedger, VhostId};

use super::jobs::outcomes_of;
use crate::Journal;
use crate::leader::consumers::Consumers;
use crate::leader::inspect::activity::Activity;
use crate::leader::inspect::activity::trend::Level;
use crate::leader::metrics::Metrics;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::PageReader;
use crate::leader::queue::browse::overhead::{Overhead, Overheads};
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::tenants::{KeyPauses, TenantLimits};
use crate::state::queues::Queues;
use crate::storage::Storage;
use crate::storage::page_ref::PageRef;

/// The work of one slice, about a millisecond, in the units of the costs below.
pub(super) const SLICE_BUDGET: usize = 16 * 1024;
pub(super) const QUEUE_COST: usize = 16;
const PAGE_COST: usize = 2048;
const READ_COST: usize = 512;
/// Lanes, and heads of wait lists, searched for a queue's oldest message; each costs 1.
const LANES_MAX: u32 = 4096;
/// Leases whose sizes are added up; each costs 1.
const LEASES_MAX: usize = 256;

/// The queues that a walk visits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// This engine has their messages.
    Held,
    /// The meta group has only their names and settings.
    Directory,
}

pub(crate) struct Sampler<'a> {
    pub(crate) queues: &'a Queues<Queue>,
    pub(crate) monitor: &'a Metrics,
    pub(crate) group: tanda_model::GroupId,
    /// `None` if sizes include properties and headers.
    pub(crate) overheads: Option<&'a mut Overheads>,
    pub(crate) storage: &'a mut Storage,
    pub(crate) journal: &'a mut dyn Journal,
    /// Whether samples include their outcomes.
    pub(crate) has_outcomes: bool,
    /// Work done so far.
    pub(crate) spent: usize,
}

impl<'a> Sampler<'a> {
    pub(crate) fn sum(&mut self, from: u32) -> Slice<Depths> {
        let mut part = Depths::default();
        let next = self.walk(Scope::Held, from, |this, queue| {
            part = part + depths(queue, this.overhead(queue), this.trend(queue).0);
        });
        Slice { part, next }
    }

    pub(crate) fn slice(
        &mut self,
        scope: Scope,
        vhost: Option<VhostId>,
        from: u32,
    ) -> Slice<Vec<QueueSample>> {
        let left = self.queues.end().saturating_sub(from) as usize;
        let mut part = Vec::with_capacity(left.min(SLICE_BUDGET / QUEUE_COST));
        let next = self.walk(scope, from, |this, queue| {
            if vhost.is_none_or(|it| it == queue.identity().vhost) {
                part.push(this.sample(queue));
            }
        });
        part.shrink_to_fit();
        Slice { part, next }
    }

    pub(crate) fn controls(
        &mut self,
        vhost: Option<VhostId>,
        from: u32,
    ) -> Slice<Vec<ControlSample>> {
        let mut part = Vec::new();
        let next = self.walk(Scope::Held, from, |this, queue| {
            let identity = queue.identity();
            if vhost.is_some_and(|it| it != identity.vhost) {
                return;
            }

            let summary = ControlSummary {
                is_paused: queue.control(None).pause.is_some(),
                paused_keys: KeyPauses(queue).count(&mut this.spent) as u64,
                held: TenantLimits(queue).held_messages(),
                cancelled: Activity::rare(queue).cancelled,
            };
            if summary != ControlSummary::default() {
                part.push(((identity.vhost, identity.name.clone()), summary));
            }
        });
        Slice { part, next }
    }

    pub(crate) fn ledgers(
        &mut self,
        vhost: Option<VhostId>,
        from: u32,
    ) -> Slice<Vec<LedgerSample>> {
        let mut part = Vec::new();
        let next = self.walk(Scope::Held, from, |_, queue| {
            let identity = queue.identity();
            if vhost.is_none_or(|it| it == identity.vhost) && *queue.ledger() != Ledger::EMPTY {
                part.push(((identity.vhost, identity.name.clone()), ledger_of(queue)));
            }
        });
        Slice { part, next }
    }

    pub(crate) fn temporary(
        &mut self,
        consumers: &Consumers,
        from: u32,
    ) -> Slice<Vec<TemporaryQueue>> {
        let (queues, mut part) = (self.queues, Vec::new());
        let next = self.walk(Scope::Held, from, |this, queue| {
            let mut conns = Vec::from_iter(queue.consumers.owner());
            if conns.is_empty() && queue.definition().auto_delete {
                let all = queue
                    .consumers
                    .live()
                    .iter()
                    .filter_map(|it| consumers.at(*it));
                conns.extend(all.map(|it| it.sub.conn));
            }
            this.spent += conns.len();
            let index = queues.index_of(queue.identity().id);
            let paired = index.and_then(|it| queues.dead_letters_of(it));
            let messages = queue.messages() + paired.map_or(0, |it| queues.at(it).messages());
            if messages > 0 && !conns.is_empty() {
                for conn in &mut conns {
                    *conn = consumers.origin_of(*conn).map_or(*conn, |it| it.conn);
                }
                part.push(TemporaryQueue { messages, conns });
            }
        });
        Slice { part, next }
    }

    /// Visits queues until the budget is spent, and returns the index to continue at.
    fn walk(
        &mut self,
        scope: Scope,
        from: u32,
        mut visit: impl FnMut(&mut Self, &'a Queue),
    ) -> Option<u32> {
        let queues = self.queues;
        let is_in_scope = |it: &&Queue| it.is_listed() == (scope == Scope::Held);
        for index in from..queues.end() {
            if self.spent >= SLICE_BUDGET {
                return Some(index);
            }
            self.spent += 1;
            if let Some(queue) = queues.get(index).filter(is_in_scope) {
                self.spent += QUEUE_COST - 1;
                visit(self, queue);
            }
        }
        None
    }

    pub(crate) fn sample(&mut self, queue: &Queue) -> QueueSample {
        let (identity, own) = (queue.identity(), queue.definition());
        let (now, activity) = (self.monitor.now, queue.activity.as_deref());
        let (rates, utilisation) = self.trend(queue);
        let overhead = self.overhead(queue);
        let depths = depths(queue, overhead, rates);
        let outcomes = self.has_outcomes.then(|| outcomes_of(queue));
        QueueSample {
            group: queue.placement().group(self.group),
            id: identity.id,
            vhost: identity.vhost,
            name: identity.name.clone(),
            durable: own.durable,
            exclusive: own.exclusive,
            auto_delete: own.auto_delete,
            kind: own.queue_type.kind(),
            args: own.args.clone(),
            policy: queue.applied_policy(),
            depths,
            unacked_bytes: overhead.deduct(self.unacked(queue)).bytes.min(depths.bytes),
            in_memory: overhead.deduct(queue.transient.total()),
            spilled: overhead.deduct(queue.spilled()),
            memory_bytes: queue.memory_counted.max(size_of::<Queue>()) as u64,
            oldest_at: self.oldest_at(queue),
            active_at: queue.active_at.max(self.monitor.started_at),
            at: now,
            utilisation: if queue.consumers.live().is_empty() {
                0.0
            } else {
                utilisation
            },
            has_served_keys: activity.is_some_and(|it| it.has_served_keys()),
            readings: activity.map(|it| Box::new(it.meters.read(now))),
            outcomes: outcomes.filter(|it| *it != Outcomes::NONE).map(Box::new),
        }
    }

    /// What to deduct from the queue's content bytes.
    fn overhead(&mut self, queue: &Queue) -> Overhead {
        let known = self
            .overheads
            .as_mut()
            .and_then(|it| Some(it.of(self.queues.index_of(queue.identity().id)?, queue)));
        let Some(known) = known else {
            return Overhead::default();
        };
        if known.is_outdated(queue) {
            let (storage, journal) = (&mut *self.storage, &mut *self.journal);
            self.spent += READ_COST * known.measure(queue, PageReader { storage, journal }).max(1);
        }
        *known
    }

    fn trend(&self, queue: &Queue) -> ([f64; 3], f64) {
        let activity = queue.activity.as_ref();
        activity.map_or(([0.0; 3], 1.0), |it| {
            it.trend.read(self.monitor.now, Level::of(queue))
        })
    }

    fn unacked(&mut self, queue: &Queue) -> Load {
        let count = queue.leases.len().min(LEASES_MAX);
        self.spent += count;
        let leases = queue.leases.iter().take(count);
        let sizes = leases.map(|(_, it)| u64::from(queue.entries.at(it.slot).len));
        let estimate = sizes.sum::<u64>().saturating_mul(queue.in_flight()) / count.max(1) as u64;
        Load {
            messages: queue.in_flight(),
            bytes: estimate,
        }
    }

    fn oldest_at(&mut self, queue: &Queue) -> Option<Millis> {
        let in_lanes = self.oldest_in_lanes(queue);
        let heads = queue.throttled.lists.heads(LANES_MAX as usize);
        let times = heads.map(|slot| queue.entries.at(slot).id.enqueued_at());
        times.inspect(|_| self.spent += 1).chain(in_lanes).min()
    }

    fn oldest_in_lanes(&mut self, queue: &Queue) -> Option<Millis> {
        if queue.lanes.ready() == 0 {
            return None;
        }
        self.spent += queue.lanes.end().min(LANES_MAX as usize);
        let (lane, slot) = queue.lanes.scan_for_oldest(&queue.entries, LANES_MAX)?;
        if let Some(slot) = slot {
            return Some(queue.entries.at(slot).id.enqueued_at());
        }
        let page = queue.lanes.page_to_load(queue, lane, Subset::All)?;
        if page.id_times != PageRef::ANY_TIME {
            // The oldest ready message is also the oldest of its page.
            return Some(page.id_times.0);
        }
        // Only read the page: loading it would write a record.
        self.spent += PAGE_COST;
        if !self.journal.fetch_page(page.slot) {
            return None;
        }
        let (storage, journal) = (&mut *self.storage, &mut *self.journal);
        let found = PageReader { storage, journal }.read(queue, lane, page)?;
        let of_lane = found.iter().filter(|it| it.lane == lane);
        of_lane.map(|it| it.message.id.enqueued_at()).min()
    }
}

pub(super) fn ledger_of(queue: &Queue) -> QueueLedger {
    QueueLedger {
        length: queue.messages(),
        ledger: queue.ledger().clone(),
    }
}

fn depths(queue: &Queue, overhead: Overhead, rates: [f64; 3]) -> Depths {
    let (messages, bytes) = (queue.messages(), queue.bytes());
    Depths {
        bytes: overhead.deduct(Load { messages, bytes }).bytes,
        ..Depths::of(&queue.counts(), rates)
    }
}
