//! Tracks when `fairness: time` may keep a tenant waiting for longer than a phase.

use std::collections::{BTreeMap, BTreeSet};

use super::stream::{StreamSpec, TENANTS};

type Name = &'static str;

#[derive(Default)]
pub(super) struct WorkerTime {
    /// By queue, tenant and rival: the time of held jobs that the rival has not used since.
    leads_ms: BTreeMap<(Name, Name, Name), u64>,
    /// The queues and tenants for which the broker has measured a job.
    measured: BTreeSet<(Name, Name)>,
    /// The queues whose consumer sends no acknowledgements.
    pub(super) unmeasured: BTreeSet<Name>,
}

impl WorkerTime {
    pub(super) fn on_held(&mut self, job: &StreamSpec, ms: u64) {
        for rival in TENANTS {
            let key = (job.queue, job.tenant, rival);
            *self.leads_ms.entry(key).or_default() += ms;
        }
    }

    pub(super) fn on_settled(&mut self, job: &StreamSpec, ms: u64) {
        self.measured.insert((job.queue, job.tenant));
        for other in TENANTS {
            let lead = self.leads_ms.entry((job.queue, other, job.tenant));
            lead.and_modify(|it| *it = it.saturating_sub(ms.max(1)));
        }
    }

    /// Call when every queue has a new leader.
    pub(super) fn reset(&mut self) {
        self.leads_ms.clear();
        self.measured.clear();
    }

    /// Whether hundreds of the rival's jobs may be due before the next one of `own`. Without
    /// acknowledgements, each job costs its tenant's earlier average, and those differ widely.
    pub(super) fn may_wait_for(&self, own: &StreamSpec, rival: &StreamSpec) -> bool {
        let lead_ms = self.leads_ms.get(&(own.queue, own.tenant, rival.tenant));
        let has_old_average =
            self.unmeasured.contains(own.queue) && self.measured.contains(&(own.queue, own.tenant));
        own.queue == rival.queue
            && own.tenant != rival.tenant
            && (lead_ms.is_some_and(|it| *it > 0) || has_old_average)
    }
}
