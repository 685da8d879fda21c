//! Sets and lists the overrides of throttles.

use axum::{
    body::Bytes,
    extract::{Path, RawQuery},
    http::StatusCode,
};
use tanda_api::event::{Event, EventChange, EventKind};
use tanda_api::settings::SettingsDryRun;
use tanda_api::throttle::{SetThrottleLimits, ThrottleLimitsChanged, ThrottleOverrideList};
use tanda_model::{
    Permission as Granted, ThrottleLimit, ThrottleName, ThrottleSummary, VhostInfo,
    manage::policy::{SetThrottleOverride, ThrottleOverride},
};
use tanda_runtime::client::ThrottleQueues;
use tanda_session::{Permits, login::Permission};
use tanda_text::{counted, durations};

use crate::definitions::overrides::{self, limit_json};
use crate::definitions::policy::{cost_limits::counts_shared_cost, preview::OverridesChange};
use crate::http::auth::{
    AuthContext,
    scope::{HttpIdentity, audit_name},
};
use crate::http::buffered_body::BufferedBody;
use crate::http::principal::sees_all_queues;
use crate::http::protocol::{
    Answer, Json, Parameter, Problem, Query, bad, no_vhost, object, refused,
};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::overrides::{Usage, VhostOverrides};

const VHOST: Parameter = ("vhost", "The virtual host; by default, that of the caller");
const THROTTLE: Parameter = ("throttle", "Only the overrides of this throttle");
const ACTION: &str = "SetThrottleLimits";

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get(
            "/api/tanda/throttle-limits",
            "List the overrides of throttles",
            list,
        )
        .query(&[VHOST, THROTTLE]);
    routes
        .put(
            "/api/tanda/throttles/{name}/limits",
            "Override or restore the limits of a bucket",
            set,
        )
        .query(&[VHOST])
        .body::<SetThrottleLimits>();
    routes
        .post(
            "/api/tanda/throttles/{name}/limits/dry-run",
            "Try changing the limits of a bucket",
            dry_run,
        )
        .query(&[VHOST])
        .body::<SetThrottleLimits>();
}

async fn list(state: Api, auth: AuthContext, query: RawQuery) -> Answer<ThrottleOverrideList> {
    let query = Query::read_strictly(query.0.as_deref(), &[VHOST, THROTTLE])?;
    let name = query.text("vhost").unwrap_or_else(|| auth.default_vhost());
    auth.check(
        VhostOverrides::may_list(&auth.principal, name),
        "ListThrottleLimits",
        name,
    )?;
    let vhost = VhostOverrides {
        client: &state.client,
        id: vhosts::id_of(&state, name).await?,
        name,
    };
    let overrides = vhost.list(query.text("throttle")).await?;
    Ok(Json(ThrottleOverrideList { overrides }))
}

async fn set(
    state: Api,
    auth: AuthContext,
    Path(throttle): Path<String>,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<ThrottleLimitsChanged> {
    let query = Query::read_strictly(query.0.as_deref(), &[VHOST])?;
    let name = query.text("vhost").unwrap_or_else(|| auth.default_vhost());
    let Change {
        vhost,
        entry,
        target,
    } = Change::read(&state, &auth, name, &throttle, &body).await?;
    let request = SetThrottleOverride {
        vhost: vhost.id,
        entry: entry.clone(),
    };
    let previous =
        (state.client.ask(request).await?).map_err(|it| refused(it, || no_vhost(name)))?;
    let auth = auth.changing(event_of(name, &entry, &previous));
    auth.audit_success(
        ACTION,
        &audit_name(name, &format!("{throttle} {:?}", entry.bucket)),
    );
    let (mut others, mut dropped) = (Usage::new(), Vec::new());
    if let Some(target) = target {
        // The change is stored, so a failed read must not report it as failed.
        others = (vhost.usage(target.name, &entry.bucket).await).unwrap_or_default();
        let windows = Vec::from_iter(others.keys().chain(&entry.limits).map(|it| it.window_ms));
        let earlier = if previous.is_empty() {
            &target.limits
        } else {
            &previous
        };
        dropped.extend(
            earlier
                .iter()
                .filter(|it| !windows.contains(&it.window_ms))
                .map(limit_json),
        );
        others.retain(|it, _| !entry.limits.contains(it));
    }
    Ok(Json(ThrottleLimitsChanged {
        current: overrides::to_json(Some(name), &entry),
        previous_limits: previous.iter().map(limit_json).collect(),
        consumer_limits: others.keys().map(limit_json).collect(),
        dropped_limits: dropped,
    }))
}

async fn dry_run(
    state: Api,
    auth: AuthContext,
    Path(throttle): Path<String>,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<SettingsDryRun> {
    let query = Query::read_strictly(query.0.as_deref(), &[VHOST])?;
    let name = query.text("vhost").unwrap_or_else(|| auth.default_vhost());
    let Change { vhost, entry, .. } = Change::read(&state, &auth, name, &throttle, &body).await?;
    let declared = vhost.declared(&throttle).await?;
    // The search visits every queue that has jobs, which most throttles do not need.
    if !declared
        .iter()
        .any(|it| counts_shared_cost(it.counts, &it.key))
    {
        return Ok(Json(SettingsDryRun::default()));
    }
    let principal = &auth.principal;
    let is_visible =
        |queue: &str| sees_all_queues(principal) || principal.has_any_permission(name, queue);
    let info = VhostInfo {
        id: vhost.id,
        name: name.to_owned(),
    };
    let change = OverridesChange(vec![entry]);
    let mut losses = change.losses(vhost.client, &info, &is_visible).await?;
    losses.retain(|it| is_visible(&it.queue));
    Ok(Json(SettingsDryRun { losses }))
}

/// A valid and permitted request to set or delete an override.
struct Change<'a> {
    vhost: VhostOverrides<'a>,
    entry: ThrottleOverride,
    /// `None` for a deletion.
    target: Option<ThrottleSummary>,
}

impl<'a> Change<'a> {
    async fn read(
        state: &'a ApiState,
        auth: &AuthContext,
        name: &'a str,
        throttle: &str,
        body: &Bytes,
    ) -> Result<Self, Problem> {
        let may_set = auth.principal.can_set_policies(Some(name))
            && (!state.config.throttles_require_permission || may_name(auth, name, throttle));
        auth.check(may_set, ACTION, &audit_name(name, throttle))?;
        let mut entry = overrides::parse(name, throttle, object(body)?).map_err(bad)?;
        let vhost = VhostOverrides {
            client: &state.client,
            id: vhosts::id_of(state, name).await?,
            name,
        };
        check_queues(auth, vhost, throttle).await?;
        let target = match entry.limits.is_empty() {
            true => None,
            false => Some(find_target(vhost, &entry).await?),
        };
        entry.counts = target.as_ref().map(|it| it.counts);
        Ok(Self {
            vhost,
            entry,
            target,
        })
    }
}

fn event_of(vhost: &str, entry: &ThrottleOverride, previous: &[ThrottleLimit]) -> Event {
    let text = |limits: &[ThrottleLimit]| {
        let rates = limits.iter();
        let rates =
            rates.map(|it| format!("{}/{}", it.max_deliveries, durations::exact(it.window_ms)));
        Some(rates.collect::<Vec<_>>().join(", ")).filter(|it| !it.is_empty())
    };
    let verb = if entry.limits.is_empty() {
        "restored"
    } else {
        "overrode"
    };
    let mut summary = format!("{verb} the limits of the throttle {:?}", entry.throttle);
    if !entry.bucket.is_empty() {
        summary = format!("{summary} for {:?}", entry.bucket.join(", "));
    }
    Event {
        vhost: Some(vhost.to_owned()),
        changes: vec![EventChange {
            name: "limits".to_owned(),
            before: text(previous),
            after: text(&entry.limits),
        }],
        ..Event::new(EventKind::Override, summary)
    }
}

fn may_name(auth: &AuthContext, vhost: &str, throttle: &str) -> bool {
    let identity = &HttpIdentity::new(auth);
    let name = ThrottleOverride::plain_name(throttle, vhost);
    let permitted = Permits { identity, vhost }.authorize(Permission::Configure, "throttle", name);
    auth.principal.is_superadmin() || permitted.is_ok()
}

/// An override changes the rate of every queue that has the throttle.
async fn check_queues(
    auth: &AuthContext,
    vhost: VhostOverrides<'_>,
    throttle: &str,
) -> Result<(), Problem> {
    if auth.principal.is_superadmin() {
        return Ok(());
    }
    let may = |queue: &str| (auth.principal).has_permission(Granted::Admin, vhost.name, queue);
    for target in vhost.targets(throttle) {
        let queues = ThrottleQueues {
            client: vhost.client,
            throttle: ThrottleName::parse(&target),
        };
        let is_permitted = queues.are_permitted(vhost.id, may).await?;
        let checked = auth.check(is_permitted, ACTION, &audit_name(vhost.name, throttle));
        checked.map_err(|_denial| {
            let text = format!(
                "an override needs configure on every queue that has the throttle {throttle:?}"
            );
            Problem::new(
                StatusCode::FORBIDDEN,
                "forbidden",
                text,
                "ask an administrator",
            )
        })?;
    }
    Ok(())
}

/// A throttle that can have the bucket. Without one, the override would have no effect.
async fn find_target(
    vhost: VhostOverrides<'_>,
    entry: &ThrottleOverride,
) -> Result<ThrottleSummary, Problem> {
    let ThrottleOverride {
        throttle, bucket, ..
    } = entry;
    let mut declared = vhost.declared(throttle).await?;
    if let Some(unit) = entry.counts.filter(|_| !declared.is_empty()) {
        declared.retain(|it| it.counts == unit);
        if declared.is_empty() {
            return Err(bad(format!(
                "throttle {throttle:?} does not count {}; omit counts",
                unit.name()
            )));
        }
    }
    let mut fitting = declared.iter().filter(|it| it.key.len() == bucket.len());
    if let Some(first) = fitting.next() {
        return match fitting.all(|it| it.counts == first.counts) {
            true => Ok(first.clone()),
            false => Err(bad(format!(
                "some declarations of throttle {throttle:?} count deliveries, and others cost; \
                 choose one with counts"
            ))),
        };
    }
    Err(match declared.first() {
        Some(it) => bad(format!(
            "the key of throttle {throttle:?} has {}, but the bucket {bucket:?} has {}; give one \
             value for each part",
            counted(it.key.len() as u64, "part"),
            counted(bucket.len() as u64, "value"),
        )),
        None => Problem::new(
            StatusCode::NOT_FOUND,
            "throttle_not_found",
            format!(
                "virtual host {:?} has no throttle named {throttle:?}",
                vhost.name
            ),
            "declare it on a queue or in a policy first; a broker-wide throttle belongs to \"/\"",
        ),
    })
}
