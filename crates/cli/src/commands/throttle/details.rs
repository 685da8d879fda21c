//! What Fila's frames do not say about a throttle: what it counts, and its overrides.

use tanda_api::{
    queue::ThrottleCounts,
    throttle::{Bucket, LimitUsage, ThrottleOverride, ThrottleOverrideList, ThrottleState},
};
use tanda_client::admin::BucketId;

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    resources::throttles::{listed_limits, vhost_query},
    text::{grouped, note},
};

#[derive(Default)]
pub(super) struct Details {
    pub(super) is_known: bool,
    pub(super) counts: ThrottleCounts,
    pub(super) overrides: Vec<ThrottleOverride>,
    /// The busiest buckets.
    buckets: Vec<Bucket>,
}

impl Details {
    /// Fila's address is enough for the commands, so the details may stay unknown.
    pub(super) async fn read(name: &str, target: &mut Target) -> Self {
        Self::fetch(name, target).await.unwrap_or_else(|error| {
            note(format_args!(
                "warning: overrides and counts are not shown: {error}"
            ));
            Self::default()
        })
    }

    async fn fetch(name: &str, target: &mut Target) -> Result<Self, Failure> {
        let vhost = target.take_vhost();
        let api = target.http()?;
        let name = segment(name);
        let path = format!(
            "/api/tanda/throttles/{name}{}",
            vhost_query(vhost.as_deref())
        );
        let mut state: ThrottleState = decode(&api.read(&path).await?)?;
        if state.override_count > state.overrides.len() {
            let query = vhost_query(state.overrides.first().and_then(|it| it.vhost.as_deref()));
            let path = format!("/api/tanda/throttle-limits{query}&throttle={name}");
            state.overrides = decode::<ThrottleOverrideList>(&api.read(&path).await?)?.overrides;
        }
        Ok(Self {
            is_known: true,
            counts: state.throttle.throttle.counts,
            overrides: state.overrides,
            buckets: state.buckets,
        })
    }

    fn override_of(&self, id: &BucketId) -> Option<&ThrottleOverride> {
        self.overrides.iter().find(|it| has_values(id, &it.bucket))
    }

    /// Empty unless the bucket has an override and is among the busiest.
    pub(super) fn effective_limits(&self, id: &BucketId) -> &[LimitUsage] {
        let bucket = self.buckets.iter().find(|it| has_values(id, &it.values));
        bucket.map_or(&[], |it| &it.effective_limits)
    }

    /// Like "12/600 in 1m"; `None` if the bucket has no override.
    pub(super) fn override_usage(&self, id: &BucketId) -> Option<String> {
        let own = self.override_of(id)?;
        let usage = self.effective_limits(id).iter();
        let usage: Vec<_> = usage
            .map(|it| format!("{}/{}", grouped(it.counted), listed_limits(&[it.limit])))
            .collect();
        Some(match usage.is_empty() {
            true => listed_limits(&own.limits),
            false => usage.join(", "),
        })
    }
}

fn has_values(id: &BucketId, values: &[String]) -> bool {
    matches!(id, BucketId::Values(own) if own == values)
}
