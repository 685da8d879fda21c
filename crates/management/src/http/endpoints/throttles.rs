//! Throttles and their buckets. A throttle can span virtual hosts, so reading one needs monitoring
//! access. A key with `admin:*` sees the queues, tenants and overrides of its virtual host only.

use axum::extract::{Path, RawQuery};
use tanda_api::throttle::{Bucket, LimitUsage, ScopedThrottle, ThrottleList, ThrottleState};
use tanda_model::{
    BucketStats, Feature, ThrottleName, ThrottleStats, ThrottleSummary, ThrottleUnit, VhostInfo,
    admin::admin_call,
    manage::throttles::{ListThrottles, ReadOverriddenBuckets, ShowThrottleVariant, Variant},
};

use crate::admin::Admin;
use crate::definitions::overrides::limit_json;
use crate::http::auth::AuthContext;
use crate::http::peers::Missing;
use crate::http::protocol::{Json, Problem, Query, bad_query, no_vhost};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::overrides::VhostOverrides;
use crate::http::views::throttles::{self, Access};

const PAGE_SIZE: usize = 100;
const BUCKETS_MAX: u32 = 100;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/tanda/throttles", "List throttles", list)
        .query(&[("cursor", "The `next_cursor` of the previous page")]);
    routes
        .get(
            "/api/tanda/throttles/{name}",
            "Show a throttle and its busiest buckets",
            show,
        )
        .query(&[
            (
                "vhost",
                "The virtual host, if several have a throttle of this name",
            ),
            (
                "key",
                "The key, if the declarations disagree, such as `header:to,fairness-key`",
            ),
            (
                "counts",
                "`deliveries` or `cost`, if they disagree. Without `key`, it selects no key",
            ),
        ]);
}

async fn list(
    state: Api,
    auth: AuthContext,
    RawQuery(query): RawQuery,
) -> Result<(Missing, Json<ThrottleList>), Problem> {
    auth.require_scoped_monitoring("ListThrottles")?;
    let access = Access::of(&state, &auth.principal).await?;
    let mut after = Query::read(query.as_deref())?
        .text("cursor")
        .map(str::to_owned);
    let mut missing = Missing::leaderless_groups(&state);
    // Each request visits all throttles, so a filtered list reads larger parts.
    let limit = if access.sees_all() {
        PAGE_SIZE + 1
    } else {
        10 * PAGE_SIZE
    };
    let (mut throttles, mut is_last) = (Vec::new(), false);
    while !is_last && throttles.len() <= PAGE_SIZE {
        let mut part = state.client.ask(ListThrottles { after, limit }).await?;
        is_last = part.len() < limit;
        after = part.last().map(|it| it.name.clone());
        part.retain(|it| access.includes(&it.name));
        throttles.append(&mut part);
    }
    let found = throttles.len();
    ThrottleSummary::truncate(&mut throttles, PAGE_SIZE);
    let has_more = !is_last || found > throttles.len();
    let last = throttles.last().filter(|_| has_more);
    let list = ThrottleList {
        next_cursor: last.map(|it| it.name.clone()),
        throttles: throttles
            .iter()
            .map(|it| scoped(it, &access.visible))
            .collect(),
    };
    missing.extend(Missing::leaderless_groups(&state));
    Ok((missing, Json(list)))
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<(Missing, Json<ThrottleState>), Problem> {
    auth.require_scoped_monitoring("ThrottleStats")?;
    let access = Access::of(&state, &auth.principal).await?;
    let vhosts = &access.visible;
    let id_of = |name: &str| {
        let found = vhosts.iter().find(|it| it.name == name);
        found.map(|it| it.id).ok_or_else(|| no_vhost(name))
    };
    let query = Query::read(query.as_deref())?;
    let vhost = query.text("vhost").map(id_of).transpose()?;
    let requested = match auth.principal.bound_vhost().map(|it| it.id) {
        None => ThrottleName { name: &name, vhost }.to_string(),
        vhost => ThrottleName { name: &name, vhost }.exact(),
    };
    let mut missing = Missing::leaderless_groups(&state);
    let stats = read(&state, requested, variant(&query)?).await?;
    let stats = stats.filter(|it| access.includes(&it.summary.name));
    let mut stats =
        stats.ok_or_else(|| Problem::not_found(format!("there is no throttle named {name:?}")))?;
    access.hide_other_vhosts(&state, &mut stats).await?;
    let mut throttle = ThrottleState {
        throttle: scoped(&stats.summary, vhosts),
        queue_count: stats.queues.len(),
        queues: stats.queues.into_iter().take(PAGE_SIZE).collect(),
        active_buckets: stats.active_buckets,
        buckets_at_limit: stats.buckets_at_limit,
        waiting: stats.waiting,
        buckets: stats.buckets.into_iter().map(bucket).collect(),
        overrides: Vec::new(),
        override_count: 0,
    };
    add_overrides(&state, stats.summary.name, vhosts, &mut throttle).await?;
    missing.extend(Missing::leaderless_groups(&state));
    Ok((missing, Json(throttle)))
}

fn variant(query: &Query<'_>) -> Result<Option<Variant>, Problem> {
    let counts = match (query.text("counts"), query.text("key")) {
        (None, None) => return Ok(None),
        (None | Some("deliveries"), _) => ThrottleUnit::Deliveries,
        (Some("cost"), _) => ThrottleUnit::Cost,
        (Some(other), _) => {
            let text = format!("counts is {other:?}; use deliveries or cost");
            return Err(bad_query(text));
        }
    };
    let key = query.text("key").unwrap_or_default().to_owned();
    Ok(Some(Variant { key, counts }))
}

async fn read(
    state: &ApiState,
    name: String,
    variant: Option<Variant>,
) -> Result<Option<ThrottleStats>, Problem> {
    let top_buckets = BUCKETS_MAX;
    let Some(variant) = variant else {
        let request = admin_call::ThrottleStats { name, top_buckets };
        return Ok(state.client.ask(request).await?.ok());
    };
    (state.client).require(Feature::ThrottleVariants, "selecting a throttle by its key")?;
    let request = ShowThrottleVariant {
        name,
        variant,
        top_buckets,
    };
    Ok(state.client.ask(request).await?.ok())
}

async fn add_overrides(
    state: &ApiState,
    qualified: String,
    vhosts: &[VhostInfo],
    throttle: &mut ThrottleState,
) -> Result<(), Problem> {
    let name = ThrottleName::parse(&qualified).name;
    let mut all = vhosts.iter().map(|it| VhostOverrides {
        client: &state.client,
        id: it.id,
        name: &it.name,
    });
    if let Some(vhost) = all.find(|it| it.targets(name).contains(&qualified)) {
        throttle.overrides = vhost.list(Some(name)).await?;
    }
    throttle.override_count = throttle.overrides.len();
    throttle.overrides.truncate(PAGE_SIZE);
    if throttle.overrides.is_empty() {
        return Ok(());
    }
    let request = ReadOverriddenBuckets {
        throttle: qualified,
        buckets: throttle
            .buckets
            .iter()
            .map(|it| it.values.clone())
            .collect(),
    };
    let usages = state.client.ask(request).await?;
    for (bucket, usage) in throttle
        .buckets
        .iter_mut()
        .zip(usages)
        .filter(|it| !it.0.shared)
    {
        let limits = usage.iter().map(|(limit, &counted)| LimitUsage {
            limit: limit_json(limit),
            counted,
        });
        bucket.effective_limits = limits.collect();
    }
    Ok(())
}

fn scoped(summary: &ThrottleSummary, vhosts: &[VhostInfo]) -> ScopedThrottle {
    let ThrottleName { name, vhost } = ThrottleName::parse(&summary.name);
    let mut throttle = throttles::describe(summary);
    throttle.name = name.to_owned();
    let vhost = vhosts.iter().find(|it| Some(it.id) == vhost);
    ScopedThrottle {
        vhost: vhost.map(|it| it.name.clone()),
        throttle,
    }
}

fn bucket(stats: BucketStats) -> Bucket {
    Bucket {
        shared: stats.shared,
        values: stats.values,
        counted: stats.counted,
        effective_limits: Vec::new(),
        waiting: stats.waiting,
        next_capacity_at_ms: Some(stats.next_room_at.0).filter(|at| *at > 0),
    }
}
