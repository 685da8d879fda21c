//! Tracks how much a tenant may receive before fairness must serve another tenant of its queue.
//!
//! An amount is a charge in the unit of the queue's fairness, times [`SCALE`], divided by the
//! tenant's weight. Where the broker's charge is unknown, the credit is an upper bound.

use std::collections::BTreeMap;

use super::scenario::Fairness;
use super::stream::{StreamSpec, TENANTS};

pub(super) const WEIGHT_MAX: u32 = 4;
/// Every weight divides this number.
pub(super) const SCALE: u64 = 12;
/// `docs/reference/guarantees.md` promises this bound.
const CREDIT_TURNS_MAX: u64 = 32;

type Name = &'static str;

pub(super) struct Credit {
    fairness: Fairness,
    /// By queue, tenant and rival: what the tenant has received and the rival has not matched.
    leads: BTreeMap<(Name, Name, Name), u64>,
    /// By queue and tenant.
    received: BTreeMap<(Name, Name), u64>,
    /// By queue and tenant, the longest job that the broker has measured.
    longest_ms: BTreeMap<(Name, Name), u64>,
}

impl Credit {
    pub(super) const fn new(fairness: Fairness) -> Self {
        Self {
            fairness,
            leads: BTreeMap::new(),
            received: BTreeMap::new(),
            longest_ms: BTreeMap::new(),
        }
    }

    /// The credit of `rival` against `own`.
    pub(super) fn of(&self, rival: &StreamSpec, own: &StreamSpec) -> u64 {
        let lead = self.leads.get(&(own.queue, own.tenant, rival.tenant));
        let lead = lead.copied().unwrap_or(0);
        match self.fairness {
            Fairness::Deliveries => lead.min(CREDIT_TURNS_MAX * SCALE),
            // One costly or long job can be worth more than 32 of the rival's turns.
            Fairness::Cost | Fairness::Time => lead,
        }
    }

    pub(super) fn received(&self, stream: &StreamSpec) -> u64 {
        let total = self.received.get(&(stream.queue, stream.tenant));
        total.copied().unwrap_or(0)
    }

    pub(super) fn on_delivery(&mut self, job: &StreamSpec, cost: u64) {
        let charge = match self.fairness {
            Fairness::Deliveries => 1,
            Fairness::Cost => cost,
            Fairness::Time => return,
        };
        self.credit_rivals(job, charge);
        self.use_credit(job, charge);
    }

    /// Without an acknowledgement, a job costs its tenant's earlier average.
    pub(super) fn on_unmeasured(&mut self, job: &StreamSpec) {
        if self.fairness == Fairness::Time {
            let longest_ms = self.longest_ms.get(&(job.queue, job.tenant));
            self.credit_rivals(job, longest_ms.copied().unwrap_or(0));
            self.use_credit(job, 1);
        }
    }

    /// The broker charges the job between `least_ms` and its age.
    pub(super) fn on_settled(&mut self, job: &StreamSpec, age_ms: u64, least_ms: u64) {
        if self.fairness == Fairness::Time {
            self.on_measured(job, age_ms);
            self.use_credit(job, least_ms.max(1));
            // If the rivals' next jobs are not measured, many of them fit into this one's time.
            for rival in TENANTS.into_iter().filter(|it| *it != job.tenant) {
                let lead = self
                    .leads
                    .entry((job.queue, job.tenant, rival))
                    .or_default();
                *lead = (age_ms * SCALE / u64::from(job.weight)).max(*lead);
            }
        }
    }

    /// Only the time of a pool's jobs and of held jobs adds up to a lasting credit.
    pub(super) fn on_long_job(&mut self, job: &StreamSpec, age_ms: u64) {
        if self.fairness == Fairness::Time {
            self.on_measured(job, age_ms);
            self.credit_rivals(job, age_ms);
        }
    }

    /// Call when every queue has a new leader.
    pub(super) fn reset(&mut self) {
        self.leads.clear();
        self.longest_ms.clear();
    }

    fn on_measured(&mut self, job: &StreamSpec, age_ms: u64) {
        let longest_ms = self.longest_ms.entry((job.queue, job.tenant)).or_default();
        *longest_ms = age_ms.max(*longest_ms);
    }

    fn credit_rivals(&mut self, job: &StreamSpec, charge: u64) {
        for rival in TENANTS.into_iter().filter(|it| *it != job.tenant) {
            let lead = self.leads.entry((job.queue, job.tenant, rival));
            *lead.or_default() += charge * SCALE / u64::from(job.weight);
        }
    }

    fn use_credit(&mut self, job: &StreamSpec, charge: u64) {
        let amount = charge * SCALE / u64::from(job.weight);
        *self.received.entry((job.queue, job.tenant)).or_default() += amount;
        for other in TENANTS {
            let lead = self.leads.entry((job.queue, other, job.tenant));
            lead.and_modify(|it| *it = it.saturating_sub(amount));
        }
    }
}
