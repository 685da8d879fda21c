//! Changes a scenario to `fairness: cost`. A job's cost is proportional to its length, so the
//! shares are those of time fairness.

use tanda_model::ThrottleLimit;
use tanda_model::settings::{Changes, Setting};

use super::scenario::{Scenario, TenantSpec};
use crate::costs::COST_HEADER;
use crate::costs::throttle::Throttle;
use crate::failure::Check;
use crate::faultless::Client;
use crate::random::Random;
use crate::settings::Operation;

/// The test's own costs and limits are in milliseconds of work.
#[derive(Clone, Copy, Debug)]
pub(super) struct CostSpec {
    /// The cost of a millisecond for the broker.
    pub(super) unit: u64,
    /// The highest cost of a job.
    pub(super) max: u64,
    /// The throttle counts costs.
    pub(super) is_throttled: bool,
}

impl CostSpec {
    pub(super) fn add_to(scenario: &mut Scenario, random: &mut Random) {
        let Scenario { queue, tenants, .. } = scenario;
        let spec = Self {
            // Fairness charges a job at most a million.
            unit: random.one_of(&[1, 1, 20, 400]),
            max: tenants
                .iter()
                .map(TenantSpec::job_ms_max)
                .max()
                .unwrap_or(1),
            is_throttled: queue.throttle.is_some() && random.percent(75),
        };
        queue.shares_time = true;
        queue.costs = Some(spec);
        let Some((_, declared)) = &mut queue.throttle else {
            return;
        };
        if spec.is_throttled {
            // Every job must fit into half of the limit, which a bucket may get as its own.
            let cost = tenants.iter().map(|it| it.job_ms).min().unwrap_or(1);
            declared.max_deliveries = (declared.max_deliveries * cost).max(2 * spec.max);
        }
        for tenant in tenants.iter_mut().filter(|it| it.is_throttled).take(12) {
            let halves = declared.max_deliveries * random.one_of(&[1, 4]);
            let max = if spec.is_throttled { u64::MAX } else { 1_000 };
            tenant.bucket_limit = random.one_in(2).then_some(ThrottleLimit {
                max_deliveries: (halves / 2).clamp(1, max),
                ..*declared
            });
        }
    }

    /// The queue declares the throttle, because a consumer's has neither costs nor bucket limits.
    pub(super) fn apply(self, client: &mut Client<'_>, queue: &str, scenario: &Scenario) -> Check {
        let scale = |limit: ThrottleLimit| ThrottleLimit {
            max_deliveries: limit.max_deliveries * if self.is_throttled { self.unit } else { 1 },
            ..limit
        };
        let throttle = scenario.queue.throttle.map(|(key, limit)| Throttle {
            name: "api",
            key,
            limit: scale(limit),
            counts_cost: self.is_throttled,
        });
        let header = client.broker.canary.cost_header(COST_HEADER);
        let changes = Changes(vec![
            (Setting::CostHeader, Some(header.into())),
            (Setting::Fairness, Some("cost".into())),
            (
                Setting::Throttles,
                throttle.and_then(|it| Throttle::setting(&[it])),
            ),
        ]);
        client.apply(queue, &Operation::Update(changes))?;
        for (number, tenant) in scenario.tenants.iter().enumerate() {
            if let Some((throttle, own)) = throttle.zip(tenant.bucket_limit) {
                throttle.set_limit(client, &number.to_string(), Some(scale(own)))?;
            }
        }
        Ok(())
    }
}
