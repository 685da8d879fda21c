//! Finds who has set the limit that a waiting job exceeds.

use std::time::Duration;

use tanda_engine::PolicyPreview;
use tanda_model::{
    ThrottleName, VhostId,
    admin::admin_call,
    manage::policy::ThrottleOverride,
    throttle::faults::{AboveLimitJob, ThrottleFaults},
};
use tanda_runtime::client::LocalClient;
use tokio::time::{Instant, timeout_at};

use super::condition::LimitSource;
use crate::http::monitor::Monitor;
use crate::{blocking, definitions::overrides, listing, settings};

/// The sources that are not found in this time stay unknown.
const TIME_MAX: Duration = Duration::from_secs(2);

/// Makes requests only for the queues that have such a job.
pub(super) async fn of_all(
    monitor: &Monitor,
    all: Vec<ThrottleFaults>,
) -> Vec<(ThrottleFaults, Option<LimitSource>)> {
    let snapshot = monitor.attention.snapshot();
    let end = Instant::now() + TIME_MAX;
    let mut found = Vec::new();
    for faults in all {
        let mut source = None;
        if let Some(job) = &faults.above_limit
            && let Some(vhost_name) = snapshot.vhosts.get(&faults.vhost)
            && Instant::now() < end
        {
            let search = Search {
                client: &monitor.deps.client,
                vhost: faults.vhost,
                vhost_name,
                job,
            };
            let asked = timeout_at(end, search.run(&faults.name));
            source = asked.await.unwrap_or_default();
        }
        found.push((faults, source));
    }
    found
}

struct Search<'a> {
    client: &'a LocalClient,
    vhost: VhostId,
    vhost_name: &'a str,
    job: &'a AboveLimitJob,
}

impl Search<'_> {
    async fn run(&self, queue: &str) -> Option<LimitSource> {
        let stored = listing::policies(&mut self.client.clone(), self.vhost)
            .await
            .ok()?;
        let compiled = blocking::run(move || PolicyPreview::new(&stored));
        let mut policies = compiled.await.ok()?.ok()?;
        if self.is_declared_by(queue, &mut policies).await? {
            return Some(LimitSource::Own);
        }
        for other in self.queues().await? {
            if self.is_declared_by(&other, &mut policies).await? {
                return Some(LimitSource::Queue(other));
            }
        }
        let all = overrides::list(self.client, Some(self.vhost), None)
            .await
            .ok()?;
        let has_limit = |it: &ThrottleOverride| {
            self.is_throttle(&it.throttle) && it.limits.contains(&self.job.limit)
        };
        all.values()
            .flatten()
            .any(has_limit)
            .then_some(LimitSource::Own)
    }

    /// The queues that have the throttle.
    async fn queues(&self) -> Option<Vec<String>> {
        let name = self.job.throttle.as_str();
        for vhost in [Some(self.vhost), None] {
            let request = admin_call::ThrottleStats {
                name: ThrottleName { name, vhost }.exact(),
                top_buckets: 0,
            };
            if let Ok(stats) = self.client.ask(request).await.ok()? {
                return Some(stats.queues);
            }
        }
        None
    }

    async fn is_declared_by(&self, queue: &str, policies: &mut PolicyPreview) -> Option<bool> {
        let own = settings::definition(&mut self.client.clone(), self.vhost, queue)
            .await
            .ok()?;
        let throttles = own.and_then(|it| policies.settings(queue, &it).throttles);
        let mut all = throttles.iter().flat_map(|it| it.iter());
        Some(all.any(|it| self.is_throttle(&it.name) && it.limits.contains(&self.job.limit)))
    }

    fn is_throttle(&self, name: &str) -> bool {
        ThrottleOverride::plain_name(name, self.vhost_name)
            == ThrottleOverride::plain_name(&self.job.throttle, self.vhost_name)
    }
}
