//! Relates the overrides of a virtual host to the throttles that are declared now.

use std::collections::BTreeMap;

use tanda_api::throttle as api;
use tanda_model::{
    BucketStats, KeyKind, ThrottleLimit, ThrottleName, ThrottleSummary, VhostId,
    manage::{
        policy::ThrottleOverride,
        throttles::{ListThrottles, ReadOverriddenBuckets},
    },
};
use tanda_runtime::client::{ClientError, LocalClient};

use crate::definitions::overrides;
use crate::http::principal::Principal;

const PAGE_THROTTLES: usize = 4096;

/// The limits of a bucket, with the amounts in their windows.
pub(crate) type Usage = BTreeMap<ThrottleLimit, u64>;

#[derive(Clone, Copy)]
pub(crate) struct VhostOverrides<'a> {
    pub(crate) client: &'a LocalClient,
    pub(crate) id: VhostId,
    pub(crate) name: &'a str,
}

impl VhostOverrides<'_> {
    /// The names of buckets reveal tenants, so access to the virtual host is not enough.
    pub(crate) fn may_list(principal: &Principal, vhost: &str) -> bool {
        principal.can_monitor_vhost(vhost) || principal.can_set_policies(Some(vhost))
    }

    pub(crate) async fn list(
        self,
        throttle: Option<&str>,
    ) -> Result<Vec<api::ThrottleOverride>, ClientError> {
        let throttle = throttle.map(|it| ThrottleOverride::plain_name(it, self.name));
        let mut all = self.with_value(None).await?;
        all.retain(|it| throttle.is_none_or(|name| name == it.throttle));
        Ok(all)
    }

    /// The overrides whose bucket has this fairness key. A header with the same value may mean
    /// something else.
    pub(crate) async fn of_tenant(
        self,
        key: &str,
    ) -> Result<Vec<api::ThrottleOverride>, ClientError> {
        let all = self.with_value(Some(key)).await?;
        let mut found = Vec::new();
        for namesakes in all.chunk_by(|a, b| a.throttle == b.throttle) {
            let name = namesakes.first().map_or("", |it| &it.throttle);
            let declared = self.declared(name).await?;
            let is_own = |entry: &&api::ThrottleOverride| {
                let mut parts = declared
                    .iter()
                    .flat_map(|it| it.key.iter().zip(&entry.bucket));
                parts.any(|(part, value)| part.kind == KeyKind::FairnessKey && value == key)
            };
            found.extend(namesakes.iter().filter(is_own).cloned());
        }
        Ok(found)
    }

    /// The throttles that the overrides of this name apply to.
    pub(crate) async fn declared(
        self,
        throttle: &str,
    ) -> Result<Vec<ThrottleSummary>, ClientError> {
        let mut all = Vec::new();
        let (targets, mut after) = (self.targets(throttle), None);
        loop {
            let limit = PAGE_THROTTLES;
            let page = self.client.ask(ListThrottles { after, limit }).await?;
            after = page
                .last()
                .filter(|_| page.len() >= limit)
                .map(|it| it.name.clone());
            all.extend(page.into_iter().filter(|it| targets.contains(&it.name)));
            if after.is_none() {
                return Ok(all);
            }
        }
    }

    pub(crate) fn targets(self, throttle: &str) -> Vec<String> {
        let plain = ThrottleOverride::plain_name(throttle, self.name);
        ThrottleOverride::targets(plain, self.id, self.name)
    }

    /// Empty unless the bucket has an override. `throttle` is a qualified name.
    pub(crate) async fn usage(
        self,
        throttle: String,
        bucket: &[String],
    ) -> Result<Usage, ClientError> {
        let buckets = vec![bucket.to_vec()];
        let request = ReadOverriddenBuckets { throttle, buckets };
        Ok(self.client.ask(request).await?.pop().unwrap_or_default())
    }

    /// For those of a queue's buckets that have an override, all limits in effect.
    pub(crate) async fn in_effect(
        self,
        buckets: Vec<(&str, &BucketStats)>,
    ) -> Result<Vec<ThrottleOverride>, ClientError> {
        let mut found = Vec::new();
        if buckets.is_empty() {
            return Ok(found);
        }
        let all = self.with_value(None).await?;
        for (name, bucket) in buckets {
            let plain = ThrottleOverride::plain_name(name, self.name);
            if bucket.shared
                || !all
                    .iter()
                    .any(|it| it.throttle == plain && it.bucket == bucket.values)
            {
                continue;
            }
            for vhost in [Some(self.id), None] {
                let qualified = ThrottleName { name, vhost }.to_string();
                let usage = self.usage(qualified, &bucket.values).await?;
                if !usage.is_empty() {
                    found.push(ThrottleOverride {
                        throttle: name.to_owned(),
                        bucket: bucket.values.clone(),
                        limits: usage.into_keys().collect(),
                        counts: None,
                    });
                    break;
                }
            }
        }
        Ok(found)
    }

    async fn with_value(
        self,
        value: Option<&str>,
    ) -> Result<Vec<api::ThrottleOverride>, ClientError> {
        let all = overrides::list(self.client, Some(self.id), value).await?;
        Ok(all
            .values()
            .flatten()
            .map(|it| overrides::to_json(Some(self.name), it))
            .collect())
    }
}
