//! The limits that an application declares for a queue.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::JobError;
use super::queues::source_of;

/// The limits for all workers of a queue together; see [`Jobs::queue`](super::Jobs::queue).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[must_use]
pub struct QueueLimits {
    rate: Option<Rate>,
    running_per_tenant: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rate {
    limit: u32,
    per: Duration,
    is_per_tenant: bool,
}

impl QueueLimits {
    /// Lets at most `limit` jobs start in any period `per`. A queue has one such rate.
    pub const fn rate(mut self, limit: u32, per: Duration) -> Self {
        self.rate = Some(Rate {
            limit,
            per,
            is_per_tenant: false,
        });
        self
    }

    /// Like [`rate`](Self::rate), but each tenant has its own count.
    pub const fn rate_per_tenant(mut self, limit: u32, per: Duration) -> Self {
        self.rate = Some(Rate {
            limit,
            per,
            is_per_tenant: true,
        });
        self
    }

    /// Sets the most jobs of one tenant that run at a time.
    pub const fn running_per_tenant(mut self, limit: u32) -> Self {
        self.running_per_tenant = Some(limit);
        self
    }

    pub(super) fn check(self, queue: &str) -> Result<(), JobError> {
        let problem = match self.rate {
            _ if queue.is_empty() => "the queue's name is empty; pass a name".to_owned(),
            _ if source_of(queue).is_some() => {
                format!("{queue:?} is a dead-letter queue; set its limits in a policy")
            }
            _ if self.running_per_tenant == Some(0) => {
                "running_per_tenant is 0; use a number above 0".to_owned()
            }
            Some(Rate { limit, per, .. }) if limit == 0 || per.is_zero() => {
                format!("the rate's limit is {limit} per {per:?}; both must be above 0")
            }
            Some(_) | None => return Ok(()),
        };
        Err(JobError::Invalid(problem))
    }

    /// The settings of a queue that has these throttles, of which the others stay.
    pub(super) fn settings(self, queue: &str, throttles: &[Value]) -> Map<String, Value> {
        let mut settings = Map::new();
        if let Some(rate) = self.rate {
            let own = json!({
                "name": format!("{queue}.rate"),
                "key": Vec::from_iter(rate.is_per_tenant.then_some("fairness-key")),
                "max_deliveries": rate.limit,
                "window_ms": u64::try_from(rate.per.as_millis().max(1)).unwrap_or(u64::MAX),
            });
            let is_other = |it: &&Value| it.get("name") != own.get("name");
            let all = throttles.iter().filter(is_other).chain([&own]).cloned();
            settings.insert("throttles".to_owned(), all.collect());
        }
        if let Some(limit) = self.running_per_tenant {
            settings.insert("max-in-flight-per-key".to_owned(), limit.into());
        }
        settings
    }
}
