//! Computes the weighted max-min shares of a window from its deliveries, and checks them.

use std::cell::LazyCell;
use std::fmt;
use std::ops::Range;

use tanda_model::Millis;

use super::counts::ShareCounts;
use super::levels::{Demand, Levels};
use super::scenario::Scenario;
use super::tenant::Tenant;
use super::worker::Delivery;
use crate::costs::throttle::ThrottleKey;
use crate::failure::{Violation, ensure};

/// The part of its share that a tenant must get.
const PART_MIN: f64 = 0.9;
/// If job times are hidden: the part that a tenant must get of what equal job times would give it.
/// This detects starvation. If concurrent jobs are settled in order, a tenant may get only a third.
const HIDDEN_PART_MIN: f64 = 0.2;
/// The turns that a capped tenant may have saved before the window (ADR 36).
const CREDIT_TURNS: f64 = 32.0;
/// With fairness by time or cost, it may instead have saved what it has missed in this time.
const CREDIT_MS_MAX: f64 = 2_000.0;
const BEHIND_GOES_FIRST: &str = "a capped tenant that is behind goes first";

pub(super) struct Window {
    start: Millis,
    samples: Vec<Sample>,
}

struct Sample {
    at: Millis,
    tenant: usize,
    job_ms: u64,
}

/// All amounts are in the queue's unit of fairness.
pub(super) struct Shares<'a> {
    scenario: &'a Scenario,
    samples: &'a [Sample],
    accounts: Vec<Account<'a>>,
    length_ms: u64,
    total: f64,
    /// The share of a tenant that has weight 1 and no cap.
    level: f64,
}

struct Account<'a> {
    tenant: &'a Tenant<'a>,
    weight: f64,
    received: f64,
    /// The most that its limit, ordering and throttle allow.
    cap: f64,
    /// The part of the window in which it could have started a job.
    eligible: f64,
    /// Its most expensive job, divided by its weight.
    longest_turn: f64,
}

impl Window {
    pub(super) const fn new(start: Millis) -> Self {
        Self {
            start,
            samples: Vec::new(),
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.samples.len()
    }

    pub(super) fn on_delivery(&mut self, delivery: &Delivery) {
        self.samples.push(Sample {
            at: delivery.received_at,
            tenant: delivery.job.tenant.into(),
            job_ms: delivery.job_ms,
        });
    }

    pub(super) fn shares<'a>(
        &'a self,
        now: Millis,
        scenario: &'a Scenario,
        tenants: &'a [Tenant<'a>],
    ) -> Shares<'a> {
        let mut sums = vec![[0_u64; 4]; tenants.len()];
        for sample in &self.samples {
            if let Some([jobs, ms, received, longest_ms]) = sums.get_mut(sample.tenant) {
                *jobs += 1;
                *longest_ms = sample.job_ms.max(*longest_ms);
                *ms += sample.job_ms;
                *received += scenario.queue.cost(sample.job_ms);
            }
        }
        let length_ms = self.start.until(now);
        let accounts =
            tenants
                .iter()
                .zip(sums)
                .map(|(tenant, [jobs, ms, received, longest_ms])| {
                    let eligible_ms: u64 = tenant
                        .eligible
                        .iter()
                        .map(|it| it.start.until(it.end))
                        .sum();
                    let mean = |sum: u64| sum.max(1) as f64 / jobs.max(1) as f64;
                    Account {
                        tenant,
                        weight: tenant.spec.weight as f64,
                        received: received as f64,
                        cap: tenant.rate_max(mean(ms)) * length_ms as f64 * mean(received),
                        eligible: eligible_ms as f64 / length_ms as f64,
                        longest_turn: scenario.queue.cost(longest_ms) as f64
                            / tenant.spec.weight as f64,
                    }
                });
        let accounts: Vec<_> = accounts.collect();
        let total = accounts.iter().map(|it| it.received).sum();
        Shares {
            scenario,
            samples: &self.samples,
            level: level(&accounts, total),
            accounts,
            length_ms,
            total,
        }
    }
}

impl Account<'_> {
    /// The most that the tenant could have used. The rest of its share belongs to the others.
    fn usable(&self) -> f64 {
        let has_waited = self.tenant.inactive.is_empty() && self.eligible > 1.0 - PART_MIN;
        if has_waited { self.cap } else { self.received }
    }
}

/// The share of weight 1 for a tenant that can start a job throughout the window.
fn level(accounts: &[Account<'_>], total: f64) -> f64 {
    let demands = accounts
        .iter()
        .map(|it| Demand::active(it.weight, it.usable() / total));
    total * Levels::new(demands.collect(), 1).share_of(&Demand::active(1.0, 1.0))
}

impl Shares<'_> {
    /// Whether the window is long enough that correct shares mean something.
    pub(super) fn may_pass(&self) -> bool {
        self.jobs_due_min() >= 10.0 && self.samples.len() as u64 >= 4 * self.scenario.prefetch()
    }

    /// Whether the window is so long that no round, job, buffer or throttle explains a wrong share,
    /// and no credit that the broker has dropped or that a tenant has saved in an earlier window.
    pub(super) fn may_fail(&self, violation: &Violation) -> bool {
        let Scenario { queue, tenants, .. } = self.scenario;
        let job_ms = tenants.iter().map(|it| it.job_ms).max().unwrap_or(0);
        let buffered = self.scenario.prefetch() * queue.cost(job_ms);
        let has_credit = violation.invariant == BEHIND_GOES_FIRST
            || self.accounts.iter().any(|it| it.tenant.was_held_back);
        self.jobs_due_min() >= 150.0
            && (!has_credit || self.outlasts_credit())
            && self.total >= 40.0 * buffered as f64
            && self.length_ms >= 150 * job_ms
            && queue
                .throttle
                .is_none_or(|it| self.length_ms >= 40 * it.1.window_ms)
    }

    /// Each tenant's lead after this window. With fairness by time, a tenant that has filled the
    /// buffers pays for those jobs later.
    pub(super) fn leads(&self) -> Vec<f64> {
        let Scenario { queue, .. } = self.scenario;
        let buffered = if queue.shares_time {
            self.scenario.prefetch()
        } else {
            0
        };
        let lead = |it: &Account<'_>| {
            let lead = it.tenant.lead + it.received - it.weight * self.level;
            lead.clamp(0.0, (buffered * it.tenant.spec.job_ms) as f64)
        };
        self.accounts.iter().map(lead).collect()
    }

    /// Whether the greatest credit is less than the part of a share that may be missing.
    fn outlasts_credit(&self) -> bool {
        let turns_min = CREDIT_TURNS / (1.0 - PART_MIN);
        match self.scenario.queue.shares_time {
            true => {
                self.jobs_due_min() >= turns_min
                    && self.length_ms as f64 >= CREDIT_MS_MAX / (1.0 - PART_MIN)
            }
            // A turn has as many jobs as the tenant's weight.
            false => self.level >= turns_min,
        }
    }

    /// The fewest jobs that any tenant's share would hold without a cap.
    fn jobs_due_min(&self) -> f64 {
        let cost = |it: &Account<'_>| self.scenario.queue.cost(it.tenant.spec.job_ms) as f64;
        let jobs = self
            .backlogged()
            .map(|it| it.weight * self.level / cost(it));
        jobs.fold(f64::INFINITY, f64::min)
    }

    pub(super) fn check(&self) -> Result<ShareCounts, Violation> {
        let mut counts = ShareCounts {
            windows: 1,
            ..ShareCounts::default()
        };
        let to_all = self.running_totals(|_| true);
        let levels = LazyCell::new(|| self.levels(&to_all));
        let to_served = self.running_totals(|it| it.received >= PART_MIN * it.weight * self.level);
        for account in self.backlogged() {
            let Account {
                tenant, received, ..
            } = account;
            let mut share = account.cap.min(account.weight * self.level);
            if account.eligible < 1.0 && *received < PART_MIN * share {
                share = share.min(self.share_while_active(account, &levels, &to_all));
            }
            if received + tenant.lead >= PART_MIN * share {
                counts.shares += 1;
                continue;
            }
            if self.scenario.hides_job_times() && *received >= self.hidden_part(account) * share {
                counts.hidden_shares += 1;
                continue;
            }
            let percent = 100.0 * received / share;
            let shortfall = format!(
                "tenant {} gets {percent:.0}% of its share of {share:.0}",
                tenant.number
            );
            ensure(
                account.eligible < 1.0,
                "every tenant gets its share",
                || shortfall.clone(),
            )?;
            let spans = self.spans(&tenant.eligible, &to_served);
            let passed = spans.iter().map(|it| it.end - it.start).sum::<u64>() as f64 / self.total;
            ensure(
                passed <= 1.0 - PART_MIN || self.passed_while_behind(account) <= 1.0 - PART_MIN,
                BEHIND_GOES_FIRST,
                || {
                    format!(
                        "{shortfall}, and is passed over for {:.0}% of the work",
                        100.0 * passed
                    )
                },
            )?;
            counts.capped_shares += 1;
        }
        Ok(counts)
    }

    /// The part of its share that a tenant must get if acknowledgements are delayed. A job that is
    /// acknowledged with a longer one can appear to be as long.
    fn hidden_part(&self, account: &Account<'_>) -> f64 {
        let longest_ms = self.scenario.tenants.iter().map(|it| it.job_ms).max();
        HIDDEN_PART_MIN * account.tenant.spec.job_ms as f64 / longest_ms.unwrap_or(1) as f64
    }

    /// The part of the work that went to tenants who had already received more for their weight,
    /// while this one could start a job. A lead of one job of each is none, because the window
    /// begins in the middle of a round.
    fn passed_while_behind(&self, account: &Account<'_>) -> f64 {
        let mut so_far = vec![0.0; self.accounts.len()];
        let periods = &account.tenant.eligible;
        // A token can become free just before the acknowledgement that frees the tenant's slot.
        let throttle = self
            .scenario
            .queue
            .throttle_limit(|it| it == ThrottleKey::None);
        let unordered_ms = u64::from(throttle.is_some());
        let mut passed = 0.0;
        for sample in self.samples {
            let own = so_far.get(usize::from(account.tenant.number)).copied();
            let Some((other, it)) = so_far
                .get_mut(sample.tenant)
                .zip(self.accounts.get(sample.tenant))
            else {
                continue;
            };
            let cost = self.scenario.queue.cost(sample.job_ms) as f64;
            let period = periods.get(periods.partition_point(|it| it.end <= sample.at));
            let is_behind = own < Some(*other - it.longest_turn - account.longest_turn);
            if is_behind && period.is_some_and(|it| it.start.after_ms(unordered_ms) <= sample.at) {
                passed += cost;
            }
            *other += cost / it.weight;
        }
        passed / self.total
    }

    fn levels(&self, totals: &[u64]) -> Levels {
        let demands = self.accounts.iter().map(|it| {
            let cap = if it.tenant.inactive.is_empty() {
                it.usable()
            } else {
                it.cap
            };
            self.demand(it, cap, totals)
        });
        Levels::new(demands.collect(), totals.last().copied().unwrap_or(0))
    }

    /// The level rises while tenants are inactive, which is of no use to an inactive or capped one.
    fn share_while_active(&self, account: &Account<'_>, levels: &Levels, totals: &[u64]) -> f64 {
        let Tenant { spec, inactive, .. } = account.tenant;
        // A tenant that becomes active may wait for one round.
        let turn = if self.scenario.queue.shares_time {
            spec.job_ms
        } else {
            spec.weight
        };
        // Tenants that catch up after a cooldown lower the level for all others.
        let left = (self.level / levels.share_of(&Demand::active(1.0, 1.0))).min(1.0);
        left * levels.share_of(&self.demand(account, account.cap, totals))
            - (turn * inactive.len() as u64) as f64
    }

    fn demand(&self, account: &Account<'_>, cap: f64, totals: &[u64]) -> Demand {
        Demand {
            weight: account.weight,
            cap: cap / self.total,
            inactive: self.spans(&account.tenant.inactive, totals),
        }
    }

    fn backlogged(&self) -> impl Iterator<Item = &Account<'_>> {
        self.accounts.iter().filter(|it| it.tenant.is_backlogged)
    }

    /// What the selected tenants had received before each delivery, and after the last.
    fn running_totals(&self, selects: impl Fn(&Account<'_>) -> bool) -> Vec<u64> {
        let totals = self.samples.iter().scan(0, |total, it| {
            if self.accounts.get(it.tenant).is_some_and(&selects) {
                *total += self.scenario.queue.cost(it.job_ms);
            }
            Some(*total)
        });
        [0].into_iter().chain(totals).collect()
    }

    /// The running totals at both ends of each period.
    fn spans(&self, periods: &[Range<Millis>], totals: &[u64]) -> Vec<Range<u64>> {
        let before = |time| totals.get(self.samples.partition_point(|it| it.at < time));
        periods
            .iter()
            .filter_map(|it| Some(*before(it.start)?..*before(it.end)?))
            .collect()
    }
}

impl fmt::Display for Shares<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} deliveries in {} ms",
            self.samples.len(),
            self.length_ms
        )?;
        for Account {
            tenant,
            weight,
            received,
            cap,
            ..
        } in &self.accounts
        {
            let Tenant { number, spec, .. } = tenant;
            let due = weight * self.level;
            write!(
                f,
                "\ntenant {number} gets {received} of {due:.0}, cap {cap:.0}: {spec:?}"
            )?;
        }
        Ok(())
    }
}
