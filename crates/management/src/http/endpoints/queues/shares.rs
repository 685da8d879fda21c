//! Computes the weighted max-min share of each fairness key, and the share that it has received.
//!
//! An amount is the deliveries or the cost per second, or a number of busy workers.

use std::collections::BTreeMap;

use tanda_api::queue::{Fairness, Stats};
use tanda_model::cost::CostReport;
use tanda_model::manage::shares::ShareReport;
use tanda_model::stats::meter::WINDOW_MS;

use super::fairness::KeyActivity;

/// An idle queue divides this amount, which is too small to reach any cap.
const CAPACITY_MIN: f64 = 1e-9;
/// If less of the total is unaccounted for, every key that has received anything is counted.
const ROUNDING: f64 = 0.01;

/// The shares of all keys, whichever of them a response lists.
pub(super) struct Shares {
    unit: Fairness,
    capacity: f64,
    tenants: BTreeMap<String, Tenant>,
}

#[derive(Default)]
struct Tenant {
    /// 0 for a key without messages.
    weight: f64,
    /// The highest priority with ready messages.
    priority: Option<u8>,
    ready: u64,
    limit: Option<u32>,
    is_at_limit: bool,
    delivery_rate: f64,
    /// The mean cost of recent jobs.
    job_cost: Option<f64>,
    /// What throttles allow in 1,000 seconds.
    rate_milli_max: Option<u64>,
    cost_milli_max: Option<u64>,
    received: Option<f64>,
    /// The most that the key could have used.
    cap: f64,
    due: f64,
}

impl Shares {
    pub(super) fn new(report: ShareReport, activity: &KeyActivity) -> Self {
        let costs = report.costs.unwrap_or_default();
        let mut shares = Self {
            unit: match report.worker_time {
                Some(_) => Fairness::Time,
                None if costs.shares_cost => Fairness::Cost,
                None => Fairness::Deliveries,
            },
            capacity: activity.served.all.rate(),
            tenants: BTreeMap::new(),
        };
        for lane in report.lanes {
            let it = shares.tenants.entry(lane.key).or_default();
            let priority = (lane.ready > 0).then_some(lane.priority);
            if priority >= it.priority {
                it.priority = priority;
                it.weight = lane.weight.into();
            }
            it.ready += lane.ready;
            it.limit = lane.limit;
            it.is_at_limit = lane.is_at_limit;
            it.rate_milli_max = lane.rate_milli_max;
            it.cost_milli_max = lane.cost_milli_max;
        }
        for (key, reading) in &activity.served.keys {
            let it = shares.tenants.entry(key.clone()).or_default();
            it.delivery_rate = reading.rate();
            it.received = (shares.unit == Fairness::Deliveries).then_some(it.delivery_rate);
        }
        shares.add_costs(costs);
        if let Some(time) = report.worker_time {
            shares.capacity = time.all as f64 / 1e6;
            for (key, workers) in time.keys {
                shares.tenants.entry(key).or_default().received = Some(workers as f64 / 1e6);
            }
        }
        shares.capacity = shares.capacity.max(CAPACITY_MIN);
        let unclaimed = shares.set_caps(activity);
        divide(
            shares.capacity - unclaimed,
            shares.tenants.values_mut().collect(),
        );
        shares
    }

    /// A key has an entry for each priority; its shares go to the first.
    pub(super) fn add_to(mut self, stats: &mut Stats) {
        stats.fairness = Some(self.unit);
        let share = |amount: f64| (amount / self.capacity).clamp(0.0, 1.0);
        for key in &mut stats.fairness_keys {
            if let Some(it) = self.tenants.remove(&key.key) {
                key.received_share = it.received.map(share);
                key.due_share = Some(share(it.due));
            }
        }
    }

    /// Call while the capacity is still the rate of deliveries.
    fn add_costs(&mut self, costs: CostReport) {
        let mean = |cost: f64, deliveries: f64| Some(cost / deliveries).filter(|it| it.is_normal());
        let total = costs.rate_milli as f64 / 1e3;
        for it in self.tenants.values_mut() {
            it.job_cost = mean(total, self.capacity);
        }
        for (key, rate_milli) in costs.keys {
            let it = self.tenants.entry(key).or_default();
            let rate = rate_milli as f64 / 1e3;
            it.job_cost = mean(rate, it.delivery_rate).or(it.job_cost);
            if costs.shares_cost {
                it.received = Some(rate);
            }
        }
        if costs.shares_cost {
            self.capacity = total;
        }
    }

    /// Returns the amount that went to keys which are neither counted nor in the queue.
    fn set_caps(&mut self, activity: &KeyActivity) -> f64 {
        let counted: f64 = self.tenants.values().filter_map(|it| it.received).sum();
        let rest = Some(self.capacity - counted)
            .filter(|it| *it > CAPACITY_MIN.max(ROUNDING * self.capacity))
            .unwrap_or(0.0);
        let uncounted = self.tenants.values().filter(|it| it.received.is_none());
        let weights: f64 = uncounted.map(|it| it.weight).sum();
        for (key, it) in &mut self.tenants {
            let used = (it.received).unwrap_or_else(|| rest * it.weight / weights.max(1.0));
            if rest == 0.0 {
                it.received = Some(used);
            }
            let leases = activity.jobs.key(key).map(|it| it.jobs.run);
            let lease_s = (leases.filter(|it| it.count > 0))
                .map(|it| it.total_ms as f64 / it.count as f64 / 1e3);
            it.cap = it.demand(&self.unit, used, lease_s);
        }
        if weights > 0.0 { 0.0 } else { rest }
    }
}

impl Tenant {
    /// What the key has used and its ready messages would add, within its limit and its throttles.
    fn demand(&self, unit: &Fairness, used: f64, lease_s: Option<f64>) -> f64 {
        if self.limit == Some(0) {
            return 0.0;
        }
        let limit = self.limit.map_or(f64::INFINITY, f64::from);
        let job_cost = self.job_cost.unwrap_or(1.0);
        let per_second = |milli: Option<u64>| milli.map_or(f64::INFINITY, |it| it as f64 / 1e3);
        let rate_max =
            per_second(self.rate_milli_max).min(per_second(self.cost_milli_max) / job_cost);
        let charge = if *unit == Fairness::Cost {
            job_cost
        } else {
            1.0
        };
        let (per_job, within_limit) = match (*unit == Fairness::Time, lease_s) {
            _ if self.ready == 0 => return used,
            (true, _) if used > 0.0 => (used / self.delivery_rate, limit),
            (true, _) => return limit,
            // Little's law
            (false, Some(lease_s)) => (charge, charge * limit / lease_s),
            (false, None) if self.is_at_limit => return used,
            (false, None) => (charge, f64::INFINITY),
        };
        let wanted = used + per_job * self.ready as f64 * 1e3 / WINDOW_MS as f64;
        wanted.min(per_job * rate_max).min(within_limit).max(used)
    }
}

/// Each priority divides what the higher ones leave, and a key leaves what exceeds its cap to the
/// others. A key without ready messages competes at the highest priority.
fn divide(mut left: f64, mut tenants: Vec<&mut Tenant>) {
    // The weight of a key that has left is unknown, so it keeps what it has used.
    for it in tenants.extract_if(.., |it| it.weight == 0.0) {
        it.due = it.cap;
        left -= it.due;
    }
    let highest = tenants.iter().filter_map(|it| it.priority).max();
    let priority = |it: &Tenant| it.priority.or(highest);
    let level = |it: &Tenant| it.cap / it.weight;
    tenants.sort_by(|a, b| {
        (priority(b).cmp(&priority(a))).then_with(|| level(a).total_cmp(&level(b)))
    });
    for peers in tenants.chunk_by_mut(|a, b| priority(a) == priority(b)) {
        let mut weights: f64 = peers.iter().map(|it| it.weight).sum();
        for it in peers {
            it.due = it.cap.min(left * it.weight / weights);
            left -= it.due;
            weights -= it.weight;
        }
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::Reading;
    use tanda_model::manage::monitor::Served;
    use tanda_model::manage::outcomes::KeyJobs;
    use tanda_model::manage::shares::{LaneDemand, WorkerTime};

    use super::*;

    /// The due percentages of three keys of weights 1, 1 and 2. They get 10, 30 and 60 deliveries a
    /// second, and a job of the first takes 200 ms.
    fn due(change: impl FnOnce(&mut ShareReport)) -> String {
        let lane = |(key, weight): (&str, u32)| LaneDemand {
            key: key.to_owned(),
            weight,
            ready: 10_000,
            ..LaneDemand::default()
        };
        let mut report = ShareReport {
            lanes: [("a", 1), ("b", 1), ("c", 2)].map(lane).into(),
            ..ShareReport::default()
        };
        change(&mut report);
        let rate = |it: u64| Reading {
            total: it,
            rate_milli: it * 1000,
        };
        let keys = [("a", 10), ("b", 30), ("c", 60)].map(|it| (it.0.to_owned(), rate(it.1)));
        let mut activity = KeyActivity {
            served: Served {
                keys: keys.into(),
                omitted: 0,
                all: rate(100),
            },
            jobs: Box::default(),
        };
        let first = activity.jobs.keys.push_mut(KeyJobs::default());
        first.key.push('a');
        first.jobs.run.add(200);
        let shares = Shares::new(report, &activity);
        let percent = |it: &Tenant| format!("{:.0}", 100.0 * it.due / shares.capacity);
        shares
            .tenants
            .values()
            .map(percent)
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn what_a_key_cannot_use_is_due_to_the_others() {
        assert_eq!(due(|_| ()), "25 25 50");
        assert_eq!(due(|it| it.lanes[0].limit = Some(0)), "0 33 67");
        assert_eq!(due(|it| it.lanes[0].limit = Some(3)), "15 28 57");
        assert_eq!(due(|it| it.lanes[0].ready = 0), "10 30 60");
        assert_eq!(due(|it| it.lanes[0].ready = 5), "11 30 59");
        assert_eq!(due(|it| _ = it.lanes.remove(0)), "10 30 60");
        let throttle = |it: &mut LaneDemand| it.rate_milli_max = Some(16_000);
        assert_eq!(due(|it| it.lanes.iter_mut().for_each(throttle)), "16 28 56");
        assert_eq!(due(|it| it.lanes[2].priority = 1), "0 0 100");
    }

    #[test]
    fn a_throttle_of_either_unit_caps_a_share_of_either_unit() {
        // A job of the first key costs 10.
        for shares_cost in [false, true] {
            for caps in [(Some(16_000), None), (None, Some(160_000))] {
                let shares = due(|it| {
                    let keys = [("a", 100_000), ("b", 1_800_000), ("c", 100_000)];
                    it.costs = Some(CostReport {
                        shares_cost,
                        rate_milli: 2_000_000,
                        keys: keys.map(|it| (it.0.to_owned(), it.1)).into(),
                        ..CostReport::default()
                    });
                    (it.lanes[0].rate_milli_max, it.lanes[0].cost_milli_max) = caps;
                });
                assert_eq!(shares, if shares_cost { "8 31 61" } else { "16 28 56" });
            }
        }
    }

    #[test]
    fn a_limit_caps_the_workers_of_a_key() {
        let shares = due(|it| {
            let keys = [("a", 2_000_000), ("b", 7_000_000), ("c", 1_000_000)];
            it.worker_time = Some(WorkerTime {
                all: 10_000_000,
                keys: keys.map(|it| (it.0.to_owned(), it.1)).into(),
            });
            it.lanes[2].limit = Some(2);
        });
        assert_eq!(shares, "40 40 20");
    }
}
